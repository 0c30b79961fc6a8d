//! The page Shop: the company that shoppers see, and its own texts in each language.

use std::collections::BTreeMap;

use bailiwick_core::places::name_domain;
use bailiwick_languages::{Language, TextCatalog};
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::parts::{render_intro, render_panel, render_table};
use super::text::format_time;
use super::{PageQuery, StaffView};

fn render_company(shop: &v1::Shop) -> Markup {
    html! {
        label { "Name of the company" input name="name" value=(shop.name) maxlength="200" required; }
        label { "Home page" input name="link" type="url" value=(shop.link()) placeholder="https://"; }
        label { "Logo" input name="logo" type="url" value=(shop.logo()) placeholder="https://"; }
        label { "Privacy notice" input name="privacy_notice" type="url" value=(shop.privacy_notice()) placeholder="https://"; }
        label { "Contact for questions about personal data" textarea name="contact" rows="3" { (shop.contact()) } }
        label { "Supervisory authority" textarea name="authority" rows="3" { (shop.authority()) } }
        small { "Only the name is required. Anybody can read these fields." }
    }
}

fn render_private_attributes(shop: &v1::Shop) -> Markup {
    html! {
        label {
            "Attributes that visitors must not see, one a line"
            textarea name="private_attributes" rows="3" spellcheck="false" { (shop.private_attributes.join("\n")) }
        }
        small #public-attributes aria-live="polite" {}
        small { "Staff, API keys and the filters of your rows still use them. An import adds the new attributes of its file. Delete a name to show that attribute. All domains share this list." }
    }
}

fn name_group(key: &str) -> &'static str {
    match key.split('.').next().unwrap_or_default() {
        "row" => "Row and consent question",
        "by_shop" | "reason" | "unnamed" => "Reasons",
        "parameter" | "variant" | "code" => "Explanations of recommendations",
        "data" => "My data",
        "letter" => "Letter",
        "certificate" => "Certificate",
        _ => "Shared words",
    }
}

fn render_texts(shop: &v1::Shop, language: Language) -> Markup {
    let own = shop.texts.get(language.tag()).cloned().unwrap_or_default().texts;
    let built_in = TextCatalog::new(language).collect_sections(|_| true);
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for key in built_in.keys() {
        groups.entry(name_group(key)).or_default().push(key);
    }
    html! {
        nav.buttons aria-label="Languages" { @for other in Language::list_all() {
            a.button.primary[other == language] href={ "/console/shop?language=" (other.tag()) } lang=(other.tag())
                aria-current=[(other == language).then_some("page")] { (other.native_name()) }
        } }
        p.muted {
            "An empty field keeps the built-in text. A model wrote the translations, so have a lawyer read the consent question."
        }
        @for (group, keys) in &groups { details {
            @let replaced = keys.iter().filter(|key| own.contains_key(key.as_str())).count();
            summary { (group) @if replaced > 0 { " · " (replaced) " replaced" } }
            @for key in keys { label lang=(language.tag()) dir=(language.direction()) {
                (language.find_text(key).unwrap_or_default()) " " code { (key) }
                textarea data-key=(key) rows="1" { @if let Some(text) = own.get(key.as_str()) { (text) } }
            } }
        } }
    }
}

fn render_history(changes: &[v1::ShopChange]) -> Markup {
    let rows = html! { @for change in changes { tr {
        td { (format_time(&change.at)) }
        td { (change.by) }
        td { (change.fields.join(", ")) }
    } } };
    render_table("Changes of the shop", &["When", "Who", "What"], rows)
}

/// Renders the page. The parameter `language` chooses the texts.
pub fn render_shop_form(view: &StaffView, shop: &v1::Shop, query: &PageQuery) -> String {
    let language = Language::from_preferences(query.get("language").map(String::as_str), None);
    let lead = format!(
        "Rows, My data, letters and reports in {} show these details. Each domain has its own.",
        name_domain(&view.status.domain)
    );
    let content = html! {
        (render_intro(super::view::adapt_label("Shop", view.is_feed), &lead))
        form #shop-form method="post" data-language=(language.tag()) {
            .columns.mirrored {
                div {
                    (render_panel("Company", render_company(shop)))
                    (render_panel("Private attributes", render_private_attributes(shop)))
                }
                (render_panel("Your own texts", render_texts(shop, language)))
            }
            .save-bar { button.button.primary { "Save" } output {} }
        }
        @if let Some(history) = shop.history.as_ref().filter(|it| !it.changes.is_empty()) {
            (render_panel("Last changes", render_history(&history.changes)))
        }
    };
    view.render_page("Shop", "Shop", &content)
}
