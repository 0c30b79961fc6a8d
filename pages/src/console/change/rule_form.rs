//! The form that writes a rule. It reads the rule back from the text that it has written, so the sentence is true.

use std::fmt::Write as _;

use bailiwick_core::policy::{AlgorithmVariant, ClosedEnum as _, PackFile, describe_variant};
use maud::{Markup, html};
use serde_json::json;

use crate::console::PageQuery;
use crate::console::parts::render_sentence;

const HEAD: &str = "schema = 2\npack = 'XX-YY'\ninherits = 'XX'\nversion = 1\ntitle = 'x'\neffective_from = 2000-01-01";
const PURPOSES: [(&str, &str); 4] = [
    ("", "All lists"),
    ("feed", "Feeds"),
    ("notification", "Notifications"),
    ("advertising", "Advertising"),
];
const SERVICES: [(&str, &str); 5] = [
    ("", "All services"),
    ("general", "General services"),
    ("social", "Social networks"),
    ("vlop", "Very large platforms"),
    ("vod", "Video on demand"),
];
const BASES: [(&str, &str); 3] =
    [("", "As it is"), ("opt_in", "The person's"), ("parental_opt_in", "A parent's")];

fn render_choice(label: &str, name: &str, choices: &[(&str, &str)]) -> Markup {
    html! { label { (label) select name=(name) { @for (value, text) in choices { option value=(value) { (text) } } } } }
}

pub(super) fn render_rule_form() -> Markup {
    html! { form #rule {
        label { "For people below the age of" input name="below" type="number" min="1" max="25" placeholder="any age"; }
        (render_choice("In", "purpose", &PURPOSES))
        (render_choice("On", "service", &SERVICES))
        label { "A list may use at most" select name="at_most" {
            option value="" { "No limit" }
            @for variant in AlgorithmVariant::ALL {
                @let is_usual = *variant == AlgorithmVariant::Contextual;
                option value=(variant) selected[is_usual] {
                    (describe_variant(*variant).name) @if is_usual { " (no profiling)" }
                }
            }
        } }
        (render_choice("Consent to a profile", "basis", &BASES))
        label { "The law behind it" input name="cite" maxlength="300" required; }
        #sentence .wide aria-live="polite" {}
        button.button { "Add the rule" }
    } }
}

/// A text of JSON is also one of TOML.
fn write_rule(fields: &PageQuery) -> String {
    let get = |name: &str| fields.get(name).map_or("", |it| it.trim());
    let mut rule = "\n\n[[rules]]\n".to_owned();
    for name in ["below", "purpose", "service", "basis", "at_most"]
        .into_iter()
        .filter(|it| !get(it).is_empty())
    {
        let value = match (name, get(name).parse::<u8>()) {
            ("below", Ok(years)) => json!(years),
            ("purpose" | "service", _) => json!([get(name)]),
            _ => json!(get(name)),
        };
        let _ = writeln!(rule, "{name} = {value}");
    }
    let cite = json!(
        Some(get("cite")).filter(|cite| !cite.is_empty()).unwrap_or("Name the law behind it.")
    );
    format!("{rule}cite = {cite}\nstatus = \"firm\"\n")
}

/// Renders the sentence of the form's rule with the rule's text, or what is wrong with it.
pub fn render_new_rule(fields: &PageQuery) -> String {
    let rule = write_rule(fields);
    let part = match PackFile::parse(&format!("{HEAD}{rule}")) {
        Ok(file) => {
            html! { div data-rule=(rule) { @for sentence in file.describe_rules() { (render_sentence(&sentence)) } } }
        }
        Err(errors) => {
            html! { @for error in &errors.0 { p.failure { "This is no rule yet: " (error.message) } } }
        }
    };
    part.into_string()
}
