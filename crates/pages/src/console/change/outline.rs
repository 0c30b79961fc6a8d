//! The parts of the editor that show a pack's start, consent age and rules, and change them in its file.

use bailiwick_core::policy::PackFile;
use maud::{Markup, html};
use serde_json::json;
use toml_edit::{Datetime, DocumentMut, InlineTable, Item, value};

use super::rule_form::find_inputs;
use crate::console::parts::render_sentence;
use crate::console::{LawView, PageQuery};

pub(super) fn render_head_form(law: &LawView) -> Markup {
    html! { form #pack-head { .inputs {
        label { "It starts on" input type="date" name="effective_from" min=(law.today); }
        label { "A child consents alone from" input type="number" name="consent_age" min="1" max="25" placeholder="as inherited"; }
        label.wide { "The source of that age" input name="consent_cite" maxlength="300"; }
    } } }
}

/// Renders the rules of a file, each with its buttons. It also hands the script the values of the start and the age.
pub fn render_outline(source: &str) -> String {
    let Ok(file) = PackFile::parse(source) else {
        return html! { p.muted { "The rules show once the file passes its checks." } }
            .into_string();
    };
    let age = file.consent_age();
    let head = json!({
        "effective_from": file.effective_from().to_string(),
        "consent_age": age.map(|age| age.years),
        "consent_cite": age.map(|age| &age.source.cite),
    });
    let sentences = file.describe_rules().into_iter().skip(usize::from(age.is_some()));
    let part = html! { div data-head=(head) {
        @if file.rules().is_empty() { p.muted { "It has no rule of its own yet." } }
        ul.sentences { @for (position, (rule, sentence)) in file.rules().iter().zip(sentences).enumerate() { li {
            (render_sentence(&sentence))
            // The rules of schema 1 are derived from other keys.
            @if file.schema() > 1 { .buttons {
                @if let Some(inputs) = find_inputs(rule) {
                    button.button data-position=(position) data-inputs=(json!(inputs)) aria-label={ "Edit rule " (position + 1) } { "Edit" }
                }
                button.button data-position=(position) aria-label={ "Remove rule " (position + 1) } { "Remove" }
            } }
        } } }
    } };
    part.into_string()
}

fn set_consent_age(pack: &mut DocumentMut, years: &str, cite: &str) -> Option<()> {
    if years.is_empty() {
        pack.remove("consent_age");
        return Some(());
    }
    let age = pack.entry("consent_age").or_insert(value(InlineTable::new())).as_table_like_mut()?;
    age.insert("years", value(years.parse::<i64>().ok()?));
    age.insert("cite", value(cite.trim()));
    age.entry("status").or_insert(value("firm"));
    Some(())
}

fn remove_rule(pack: &mut DocumentMut, position: usize) -> Option<()> {
    match pack.get_mut("rules")? {
        Item::ArrayOfTables(rules) if position < rules.len() => drop(rules.remove(position)),
        other => drop(other.as_array_mut().filter(|it| position < it.len())?.remove(position)),
    }
    Some(())
}

/// Returns a pack's file after the changes of a form. Its comments and its other lines stay.
///
/// # Errors
/// The reason, as a part of a sentence.
pub fn edit_pack(source: &str, change: &PageQuery) -> Result<String, &'static str> {
    let parsed = source.trim_start_matches('\u{feff}').parse();
    let mut pack: DocumentMut = parsed.map_err(|_| "mend the line that Checks names first")?;
    if let Some(day) = change.get("effective_from") {
        let day: Datetime = day.parse().map_err(|_| "choose the day on which it starts")?;
        pack.insert("effective_from", value(day));
    }
    if let Some(years) = change.get("consent_age") {
        let cite = change.get("consent_cite").map_or("", String::as_str);
        set_consent_age(&mut pack, years, cite)
            .ok_or("the age of consent must be in whole years")?;
    }
    if let Some(position) = change.get("remove") {
        let removed = position.parse().ok().and_then(|position| remove_rule(&mut pack, position));
        removed.ok_or("it has no such rule any more")?;
    }
    let text = pack.to_string();
    Ok(change.get("add").map_or(text.clone(), |rule| format!("{}{rule}", text.trim_end())))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACK: &str = "# Ours\nschema = 2\npack = 'EU-AT'\ninherits = 'EU'\nversion = 1\ntitle = 'Austria'\n\
        effective_from = 2027-01-01\n\n[[rules]]\nbelow = 16\nat_most = 'contextual'\ncite = 'one'\nstatus = 'firm'\n\n\
        # Second\n[[rules]]\nlocal_share = { EU = 0.3, AT = 0.1 }\ncite = 'two'\nstatus = 'firm'\n";

    fn apply_change(source: &str, change: &[(&str, &str)]) -> Result<String, &'static str> {
        edit_pack(
            source,
            &change.iter().map(|(key, text)| ((*key).into(), (*text).into())).collect(),
        )
    }

    #[test]
    fn the_forms_change_only_what_they_name() {
        let cite = "Act \"7\", domain = 'us'";
        let change = [
            ("effective_from", "2027-07-01"),
            ("consent_age", "14"),
            ("consent_cite", cite),
            ("remove", "0"),
        ];
        let text = apply_change(PACK, &change).unwrap();
        let file = PackFile::parse(&text).unwrap();
        assert_eq!(file.effective_from().to_string(), "2027-07-01");
        assert_eq!(file.consent_age().unwrap().years, 14);
        assert_eq!((file.rules().len(), file.rules()[0].source.cite.as_str()), (1, "two"));
        assert!(text.starts_with("# Ours") && text.contains("# Second"), "{text}");
        assert!(!apply_change(&text, &[("consent_age", "")]).unwrap().contains("consent_age"));
        for change in [("remove", "2"), ("effective_from", ""), ("consent_age", "1.5")] {
            apply_change(PACK, &[change]).unwrap_err();
        }
    }

    #[test]
    fn a_rule_that_the_form_would_cut_can_only_be_removed() {
        let part = render_outline(PACK);
        assert!(part.contains("Edit rule 1") && part.contains("Remove rule 2"), "{part}");
        assert!(!part.contains("Edit rule 2"), "{part}");
    }
}
