//! The form that writes a rule. It has a control for each field that the pack's schema gives a rule.
//!
//! It reads the rule back from the text that it has written, so the sentence is true.

use bailiwick_core::policy::{
    AgeAssurance, AgeBound, AlgorithmVariant, ClosedEnum, LegalStatus, ListPurpose, PACK_FIELDS,
    PackFile, PackRule, ProcessingBasis, Service, describe_variant,
};
use maud::{Markup, html};
use toml::Value;

use crate::console::PageQuery;
use crate::console::parts::render_sentence;
use crate::console::text::capitalize;

const HEAD: &str = "schema = 2\npack = 'XX-YY'\ninherits = 'XX'\nversion = 1\ntitle = 'x'\neffective_from = 2000-01-01";
/// The other fields stand behind "More".
const USUAL_KEYS: [&str; 6] = ["service", "purpose", "below", "basis", "at_most", "cite"];
const YEARS_OFFERED_MAX: u8 = 25;

/// The kind of control for a field. A list has the words of the schema.
enum FieldControl {
    AnyOf(Vec<String>),
    OneOf(Vec<String>),
    Hours,
    Ratio,
    Share,
    Lines,
    Text,
}

struct RuleField {
    key: &'static str,
    label: &'static str,
    control: FieldControl,
}

fn list_words<T: ClosedEnum>() -> Vec<String> {
    T::ALL.iter().map(|word| word.as_str().to_owned()).collect()
}

fn list_ages() -> Vec<String> {
    let years = (1..=YEARS_OFFERED_MAX).rev().map(|years| years.to_string());
    std::iter::once("consent_age".to_owned()).chain(years).collect()
}

/// Returns the fields of a rule. One that this function does not know is a text, with the schema's words as its label.
fn list_fields() -> Vec<RuleField> {
    use FieldControl::*;
    let mut fields = Vec::new();
    for (path, meaning) in PACK_FIELDS {
        let Some(key) = path.strip_prefix("rules.").filter(|key| !key.contains('.')) else {
            continue;
        };
        let (label, control) = match key {
            "service" => ("Only on", AnyOf(list_words::<Service>())),
            "purpose" => ("Only in", AnyOf(list_words::<ListPurpose>())),
            "below" => ("For people below the age of", OneOf(list_ages())),
            "proof_needed" => {
                ("A higher age counts only if it is", OneOf(list_words::<AgeAssurance>()))
            }
            "hours" => ("Only at local hours", Hours),
            "basis" => ("A profile needs", OneOf(list_words::<ProcessingBasis>())),
            "without" => {
                ("Without that, recommendations may use", OneOf(list_words::<AlgorithmVariant>()))
            }
            "at_most" => {
                ("Recommendations may use at most", OneOf(list_words::<AlgorithmVariant>()))
            }
            "diversity_floor" => ("Minimum diversity of a result, 0 to 1", Ratio),
            "local_share" => ("Minimum share of a result", Share),
            "duties" => ("Further duties, one a line", Lines),
            "cite" => ("The law behind it", Text),
            "status" => ("The reading of the law", OneOf(list_words::<LegalStatus>())),
            _ => (*meaning, Text),
        };
        fields.push(RuleField { key, label, control });
    }
    fields
}

fn name_word(word: &str) -> String {
    let name = match word {
        "general" => "General services",
        "social" => "Social networks",
        "vlop" => "Very large platforms",
        "vod" => "Video on demand",
        "feed" => "Feeds",
        "notification" => "Notifications",
        "consent_age" => "Consent",
        "none" => "Stated or guessed",
        "parental_opt_in" => "A parent's consent",
        "opt_in" => "Consent",
        "opt_out" => "No objection",
        "free" => "Nothing",
        "differs" => "Lawyers disagree",
        "contextual" => "Context only (no profiling)",
        _ => word.parse().map_or(word, |variant| describe_variant(variant).name),
    };
    capitalize(name)
}

fn render_field(RuleField { key, label, control }: &RuleField) -> Markup {
    let preset = if *key == "status" { "firm" } else { "" };
    html! { @match control {
        FieldControl::AnyOf(words) => { fieldset.buttons.wide { legend { (label) }
            @for word in words { label { input type="checkbox" name={ (key) "." (word) }; (name_word(word)) } }
        } }
        FieldControl::OneOf(words) => { label { (label) select name=(key) {
            @if *key != "status" { option value="" { "—" } }
            @for word in words { option value=(word) selected[word == preset] { (name_word(word)) } }
        } } }
        FieldControl::Hours => { fieldset.buttons.wide { legend { (label) }
            label { "From" input name="hours.from" type="number" min="0" max="23"; }
            label { "Until" input name="hours.before" type="number" min="0" max="24"; }
        } }
        FieldControl::Ratio => { label { (label) input name=(key) type="number" min="0" max="1" step="0.01"; } }
        FieldControl::Share => { fieldset.buttons.wide { legend { (label) }
            label { "Share, 0 to 1" input name="local_share.share" type="number" min="0" max="1" step="0.01"; }
            label { "Comes from, such as EU" input name="local_share.origin" maxlength="8"; }
        } }
        FieldControl::Lines => { label.wide { (label) textarea name=(key) rows="2" {} } }
        FieldControl::Text => { label.wide { (label) input name=(key) maxlength="300" required[*key == "cite"]; } }
    } }
}

pub(super) fn render_rule_form() -> Markup {
    let (usual, others): (Vec<_>, Vec<_>) =
        list_fields().into_iter().partition(|field| USUAL_KEYS.contains(&field.key));
    html! { form #rule {
        .inputs { @for field in &usual { (render_field(field)) } }
        details { summary { "More conditions and demands" } .inputs { @for field in &others { (render_field(field)) } } }
        #sentence aria-live="polite" {}
        button.button { "Add the rule" }
    } }
}

/// Returns a number, or else the text, which the pack's parser then judges.
fn text_to_value(text: &str) -> Value {
    let number = text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Float));
    number.unwrap_or_else(|_| text.into())
}

fn read_input<'a>(inputs: &'a PageQuery, name: &str) -> &'a str {
    inputs.get(name).map_or("", |text| text.trim())
}

/// Returns the value of a field, unless its controls are empty.
fn read_field(inputs: &PageQuery, RuleField { key, control, .. }: &RuleField) -> Option<Value> {
    let text = read_input(inputs, key);
    match control {
        FieldControl::AnyOf(words) => {
            let mut chosen = words.clone();
            chosen.retain(|word| inputs.contains_key(&format!("{key}.{word}")));
            (!chosen.is_empty()).then(|| chosen.into())
        }
        FieldControl::Hours => {
            let hours = ["hours.from", "hours.before"].map(|name| read_input(inputs, name));
            (hours != ["", ""]).then(|| Value::Array(hours.map(text_to_value).into()))
        }
        FieldControl::Share => {
            let origin = read_input(inputs, "local_share.origin").to_uppercase();
            let share = read_input(inputs, "local_share.share");
            let is_filled = !origin.is_empty() || !share.is_empty();
            is_filled.then(|| Value::Table([(origin, text_to_value(share))].into_iter().collect()))
        }
        FieldControl::Text if text.is_empty() && *key == "cite" => {
            Some("Name the law behind it.".into())
        }
        _ if text.is_empty() => None,
        FieldControl::OneOf(_) | FieldControl::Ratio => Some(text_to_value(text)),
        FieldControl::Lines => {
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            Some(lines.collect::<Vec<_>>().into())
        }
        FieldControl::Text => Some(text.into()),
    }
}

fn write_rule(inputs: &PageQuery) -> String {
    let mut rule = "\n\n[[rules]]\n".to_owned();
    for field in list_fields() {
        if let Some(value) = read_field(inputs, &field) {
            rule += &format!("{} = {value}\n", field.key);
        }
    }
    rule
}

/// Returns the inputs that give a rule.
fn rule_to_inputs(PackRule { conditions, terms, source }: &PackRule) -> PageQuery {
    let below = conditions.below.map(|bound| match bound {
        AgeBound::Years(years) => years.to_string(),
        AgeBound::ConsentAge => "consent_age".to_owned(),
    });
    let share = terms.local_share.0.iter().next();
    let single = [
        ("below", below),
        ("proof_needed", conditions.proof_needed.map(|it| it.to_string())),
        ("hours.from", conditions.hours.map(|it| it.from.to_string())),
        ("hours.before", conditions.hours.map(|it| it.before.to_string())),
        ("basis", terms.basis.map(|it| it.to_string())),
        ("without", terms.without.map(|it| it.to_string())),
        ("at_most", terms.at_most.map(|it| it.to_string())),
        ("diversity_floor", terms.diversity_floor.map(|it| it.to_string())),
        ("local_share.origin", share.map(|(origin, _)| origin.to_string())),
        ("local_share.share", share.map(|(_, share)| share.to_string())),
        ("duties", Some(terms.duties.join("\n")).filter(|lines| !lines.is_empty())),
        ("cite", Some(source.cite.clone())),
        ("status", Some(source.status.to_string())),
    ];
    let mut inputs: PageQuery =
        single.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?))).collect();
    for service in conditions.service.iter().flat_map(|set| set.iter()) {
        inputs.insert(format!("service.{service}"), "on".into());
    }
    for purpose in conditions.purpose.iter().flat_map(|set| set.iter()) {
        inputs.insert(format!("purpose.{purpose}"), "on".into());
    }
    inputs
}

/// Does the same, unless the form can't hold all of the rule.
pub(super) fn find_inputs(rule: &PackRule) -> Option<PageQuery> {
    let inputs = rule_to_inputs(rule);
    let file = PackFile::parse(&format!("{HEAD}{}", write_rule(&inputs))).ok()?;
    let written = file.rules().first()?;
    let has_choice = inputs.get("below").is_none_or(|age| list_ages().contains(age));
    (has_choice && written.conditions == rule.conditions && written.terms == rule.terms)
        .then_some(inputs)
}

/// Renders the sentence of the form's rule with the rule's text, or what is wrong with it.
pub fn render_new_rule(inputs: &PageQuery) -> String {
    let rule = write_rule(inputs);
    let part = match PackFile::parse(&format!("{HEAD}{rule}")) {
        Ok(file) => {
            html! { div data-rule=(rule) { @for sentence in file.describe_rules() { (render_sentence(&sentence)) } } }
        }
        Err(errors) => html! { @for error in &errors.0 {
            @let field = list_fields().into_iter().find(|field| error.field.contains(field.key));
            p.failure { "This is no rule yet. " @if let Some(field) = field { "“" (field.label) "”: " } (error.message) }
        } },
    };
    part.into_string()
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    /// Draws the inputs of one field, as a browser sends them.
    fn draw_inputs(
        RuleField { key, control, .. }: RuleField,
    ) -> BoxedStrategy<Vec<(String, String)>> {
        let ratio = (1..100).prop_map(|percent| (f64::from(percent) / 100.0).to_string());
        let text = "[a-z§<>&\"'#=\\[\\]\\\\\u{7f}ü日]{1,20}";
        let single = match control {
            FieldControl::AnyOf(words) => {
                let chosen = prop::sample::subsequence(words.clone(), 1..=words.len());
                let to_inputs = move |words: Vec<String>| {
                    words.iter().map(|word| (format!("{key}.{word}"), "on".into())).collect()
                };
                return chosen.prop_map(to_inputs).boxed();
            }
            FieldControl::Hours => {
                let to_inputs = |(from, before): (u8, u8)| {
                    vec![
                        ("hours.from".into(), from.to_string()),
                        ("hours.before".into(), before.to_string()),
                    ]
                };
                return (0..24_u8, 0..=24_u8).prop_map(to_inputs).boxed();
            }
            FieldControl::Share => {
                let to_inputs = |share| {
                    vec![
                        ("local_share.origin".into(), "EU".into()),
                        ("local_share.share".into(), share),
                    ]
                };
                return ratio.prop_map(to_inputs).boxed();
            }
            FieldControl::OneOf(words) => prop::sample::select(words).boxed(),
            FieldControl::Ratio => ratio.boxed(),
            FieldControl::Lines => {
                prop::collection::vec(text, 1..4).prop_map(|lines| lines.join("\n")).boxed()
            }
            FieldControl::Text => text.boxed(),
        };
        single.prop_map(move |value| vec![(key.to_owned(), value)]).boxed()
    }

    fn draw_form() -> impl Strategy<Value = PageQuery> {
        let mut fields = Vec::new();
        for field in list_fields() {
            let is_required = ["cite", "status"].contains(&field.key);
            let inputs = draw_inputs(field);
            fields.push(if is_required {
                inputs
            } else {
                prop_oneof![inputs, Just(Vec::new())].boxed()
            });
        }
        fields.prop_map(|fields| fields.concat().into_iter().collect())
    }

    /// Returns true for the inputs that the form must refuse.
    fn is_nonsense(inputs: &PageQuery) -> bool {
        let has = |name: &str| inputs.contains_key(name);
        let demands =
            ["basis", "without", "at_most", "diversity_floor", "local_share.share", "duties"];
        let reaches_feeds =
            has("purpose.feed") || !inputs.keys().any(|name| name.starts_with("purpose."));
        !demands.into_iter().any(has)
            || has("proof_needed") && !has("below")
            || has("hours.from") && inputs["hours.from"] == inputs["hours.before"]
            || reaches_feeds && inputs.values().any(|word| word == "silent")
    }

    proptest! {
        #[test]
        fn every_rule_of_the_form_is_a_valid_pack_and_reads_back_as_it_was_entered(inputs in draw_form()) {
            let is_offered = render_new_rule(&inputs).contains("data-rule");
            prop_assert_eq!(is_offered, !is_nonsense(&inputs));
            if is_offered {
                let file = PackFile::parse(&format!("{HEAD}{}", write_rule(&inputs))).unwrap();
                prop_assert_eq!(file.rules().len(), 1);
                prop_assert_eq!(rule_to_inputs(&file.rules()[0]), inputs);
            }
        }
    }
}
