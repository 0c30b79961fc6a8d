//! Small parts that several pages share.

use std::collections::BTreeMap;

use bailiwick_core::places::list_parts;
use bailiwick_core::policy::{
    AlgorithmVariant, LawSentence, LegalStatus, PackFile, describe_variant,
};
use bailiwick_proto::v1;
use maud::{Markup, Render, html};

use super::LawView;
use super::text::{format_time, name_code, name_place, reveal_controls, variant_to_shade};

pub(super) fn render_intro(title: impl Render, lead: impl Render) -> Markup {
    html! { .intro { h1 { (title) } p { (lead) } } }
}

pub(super) fn render_panel(title: &str, content: impl Render) -> Markup {
    html! { section.panel { h2 { (title) } (content) } }
}

pub(super) fn render_state(state: &str) -> Markup {
    html! { span.state data-state=(state) { (state) } }
}

pub(super) fn render_variant(variant: AlgorithmVariant) -> Markup {
    let name = describe_variant(variant).name;
    let shade = variant_to_shade(variant);
    html! { span.variant data-shade=(shade) title=(variant) { (name) } }
}

/// Renders a variant by its code. Any other text stays as it is.
pub(super) fn render_named_variant(code: &str) -> Markup {
    code.parse().map_or_else(|_| html! { (code) }, render_variant)
}

pub(super) fn render_step(step: Option<&v1::PolicyStep>) -> Markup {
    html! { @if let Some(step) = step { small { (step.person) ", " (format_time(&step.at)) } } }
}

pub(super) const NO_LEGAL_ADVICE: &str =
    "The packs are a reading of the law, and no legal advice. Have counsel confirm them.";

/// Renders a table that scrolls sideways on a narrow screen.
pub(super) fn render_table(label: &str, columns: &[&str], rows: impl Render) -> Markup {
    html! {
        .scroller role="group" aria-label=(label) tabindex="0" {
            table { thead { tr { @for column in columns { th.label scope="col" { (column) } } } } tbody { (rows) } }
        }
    }
}

pub(super) fn render_sentence(sentence: &LawSentence) -> Markup {
    let text = reveal_controls(&sentence.text);
    html! {
        p { @match text.split_once(": ") {
            Some((conditions, terms)) => { b { (conditions) ": " } (terms) }
            None => { (text) }
        } }
        cite { (reveal_controls(&sentence.cite)) }
        @if sentence.status == LegalStatus::Disputed { " " span.state { "readings differ" } }
    }
}

pub(super) fn render_source(file: &PackFile) -> Markup {
    html! {
        details {
            summary { "The whole file" } pre { @for line in file.text().lines() { (reveal_controls(line)) "\n" } }
        }
    }
}

pub(super) fn render_place_options(places: &[&PackFile], chosen: &str) -> Markup {
    html! { @for file in places {
        option value=(file.pack()) selected[file.pack().as_str() == chosen] {
            (name_place(file)) " (" (file.pack()) ")"
        }
    } }
}

/// Renders the places, and then their countries and states that have no pack of their own.
pub(super) fn render_home_options(law: &LawView, places: &[&PackFile], chosen: &str) -> Markup {
    let list_others = |whole: &PackFile| {
        let parts = list_parts(whole.pack().as_str()).into_iter();
        let others = parts.filter(|code| law.find_current(code).is_none());
        others.map(|code| (name_code(&code), code)).collect::<BTreeMap<_, _>>()
    };
    html! {
        (render_place_options(places, chosen))
        @for whole in places {
            @let others = list_others(whole);
            @if !others.is_empty() { optgroup label={ (name_place(whole)) ", without a pack of their own" } {
                @for (name, code) in others { option value=(code) selected[code == chosen] { (name) " (" (code) ")" } }
            } }
        }
    }
}

/// Renders the fields for the reason and the citation of a draft.
pub(super) fn render_grounds(is_required: bool) -> Markup {
    html! {
        label { "Reason" input name="reason" maxlength="1000" required[is_required]; }
        label { "Citation" input name="citation" maxlength="300" required[is_required]; }
    }
}

/// A form whose content the browser signs. The cluster checks the rights; the form only explains them early.
#[derive(Default)]
pub(super) struct SigningForm<'a> {
    /// The name of the action in `signing.js`.
    pub(super) action: &'a str,
    pub(super) button: &'a str,
    pub(super) hidden_fields: &'a [(&'a str, &'a str)],
    pub(super) role: Option<&'a str>,
    /// The only person who may sign.
    pub(super) only: Option<&'a str>,
    /// The people who may not sign, with blanks between them.
    pub(super) except: Option<&'a str>,
    /// A question to confirm, for an action that can't be undone.
    pub(super) question: Option<&'a str>,
}

impl SigningForm<'_> {
    pub(super) fn render_around(&self, fields: impl Render) -> Markup {
        html! {
            form method="post" data-sign=(self.action) data-role=[self.role] data-only=[self.only]
                data-except=[self.except] data-question=[self.question] {
                @for (name, value) in self.hidden_fields { input type="hidden" name=(name) value=(value); }
                (fields)
                button.button.primary[self.question.is_none()] disabled { (self.button) }
                output {}
            }
        }
    }
}
