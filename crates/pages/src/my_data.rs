//! "My data": the page on which a user sees and controls what is stored.
//!
//! It is the same for all readers of a language. Its script takes the token from the link's fragment, which no server
//! gets, and calls the public API with it.

use bailiwick_languages::{Language, TextCatalog};
use bailiwick_proto::v1;
use maud::{DOCTYPE, Markup, html};

use crate::SiteKind;
use crate::assets::{LOGO, MY_DATA_SCRIPT, STYLE};
use crate::shop_identity::{load_texts, render_brand, render_contact};

fn render_sections(texts: &TextCatalog) -> Markup {
    let text = |name: &str| texts.find_in_section("data", name).unwrap_or_default();
    // A phone shows the first column first, so its screen begins with withdrawing and deleting.
    html! { .columns.mirrored {
        div {
            section.panel { h2 { (text("choices")) } ul.rows #choices {} }
            section.panel {
                h2 { (text("rights")) }
                ul.rows {
                    li { (text("erase_note")) button.button #erase { (text("erase")) } }
                    li { (text("reset_note")) button.button #reset { (text("reset")) } }
                    li { (text("download_note")) button.button #download { (text("download")) } }
                }
            }
            section.panel { h2 { (text("where")) } p #where {} }
        }
        div {
            section.panel {
                h2 { (text("likes")) } p #categories {} ul.rows #likes {} ul.rows #blocked {}
                form #add-interest {
                    label { (text("add_interest"))
                        input name="category" list="known-categories" autocomplete="off" required; }
                    datalist #known-categories {}
                    button.button { (text("add")) }
                }
            }
            section.panel { details { summary { h2 { (text("shown")) } } ul.rows #shown {} } }
            section.panel {
                h2 { (text("contest_heading")) }
                form #contest {
                    p #contested .muted {}
                    label { (text("contest_prompt"))
                        textarea name="text" rows="3" maxlength="2000" required {} }
                    button.button { (text("send")) }
                }
                ul.rows #complaints {}
            }
        }
    } }
}

/// Renders the page in a language, under the shop's name.
pub fn render_my_data(language: Language, shop: &v1::Shop) -> String {
    let texts = load_texts(language, shop);
    let title = texts.find_text("data.title");
    let for_script = texts.collect_sections(|section| {
        ["code", "data", "reason", "row", "unnamed"].contains(&section)
    });
    let for_script = serde_json::to_string(&for_script).unwrap_or_default();
    let page = html! {
        (DOCTYPE)
        html lang=(language.tag()) dir=(language.direction()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) @if !shop.name.is_empty() { " · " (shop.name) } }
                link rel="icon" href=(SiteKind::Production.locate(LOGO));
                link rel="stylesheet" href=(SiteKind::Production.locate(STYLE));
                script type="module" src=(SiteKind::Production.locate(MY_DATA_SCRIPT)) {}
            }
            body {
                @if !shop.name.is_empty() { header.masthead { (render_brand(shop)) } }
                main {
                    .console #my-data data-texts=(for_script) {
                        .intro { h1 { (title) } p #lead role="status" { (texts.find_text("data.loading")) } }
                        noscript { p.alert { (texts.find_text("data.needs_script")) } }
                        #sections hidden { (render_sections(&texts)) }
                    }
                    p #notice role="status" {}
                }
                footer { (render_contact(shop, &texts)) }
            }
        }
    };
    page.into_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_shows_only_texts_of_its_language() {
        for language in Language::list_all() {
            let texts = TextCatalog::new(language).collect_sections(|_| true);
            let page = render_my_data(language, &v1::Shop::default());
            let shown = page.split('<').filter_map(|part| Some(part.split_once('>')?.1));
            let shown: Vec<&str> = shown.filter(|text| !text.is_empty()).collect();
            assert_eq!(shown.len(), 20, "{language:?}");
            for text in shown {
                assert!(texts.values().any(|own| own == text), "{language:?}: {text}");
            }
            assert_eq!(page.contains(r#"dir="rtl""#), language.tag() == "ar");
        }
    }

    #[test]
    fn the_script_names_only_texts_that_exist() {
        let parts = MY_DATA_SCRIPT.text.split("formatText(\"").skip(1);
        let names: Vec<&str> = parts.filter_map(|part| part.split('"').next()).collect();
        assert!(names.len() > 20);
        for name in names {
            assert!(Language::ENGLISH.find_text(&format!("data.{name}")).is_some(), "{name}");
        }
    }

    #[test]
    fn the_shops_texts_stay_text_and_only_web_addresses_become_links() {
        let own = v1::ShopTexts { texts: [("data.title".into(), "\"><u>Mine".into())].into() };
        let script = Some("javascript://%0Aalert(1)".to_owned());
        let shop = v1::Shop {
            name: "<u>Bikes".into(),
            contact: Some("<u>Ada".into()),
            logo: script.clone(),
            link: script.clone(),
            privacy_notice: script,
            texts: [("en".into(), own)].into(),
            ..v1::Shop::default()
        };
        let page = render_my_data(Language::ENGLISH, &shop);
        assert!(!page.contains("<u>") && !page.contains("javascript:"));
        for text in ["Mine</h1>", "Bikes", "Ada"] {
            assert!(page.contains(&format!("&lt;u&gt;{text}")), "{text}");
        }
    }
}
