//! The editor of a pack file, and the checks that run while a person types.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::places::is_known_place;
use bailiwick_core::policy::{FieldChange, PACK_FIELDS, PackFile, StrictnessChange};
use maud::{Markup, html};

use super::outline::render_head_form;
use super::rule_form::render_rule_form;
use crate::console::law::diff::{
    VersionPreview, preview_version, render_changed_sentences, render_successor,
    render_term_changes,
};
use crate::console::parts::{SigningForm, render_grounds, render_intro, render_panel};
use crate::console::text::{name_code, name_place};
use crate::console::{LawView, StaffView};

const PROBLEMS_SHOWN_MAX: usize = 20;
/// A pack without a parent needs a rule for everybody.
const FIRST_RULE: &str = r#"
[[rules]]
basis = "opt_in"
without = "contextual"
at_most = "profile_std"
cite = "Our own precaution: no profile without consent"
status = "firm"
"#;

/// Renders the editor, with the next version of `base` or with the outline of a new pack.
pub fn render_editor(view: &StaffView, base: Option<&PackFile>) -> String {
    match base {
        Some(file) => {
            let subject = format!("the next pack of {}.", name_place(file));
            render_source_form(view, &subject, Some(file.pack()), &write_next_version(view, file))
        }
        None => render_source_form(view, "a new pack.", None, &outline_pack(&view.law)),
    }
}

/// Renders the editor for a place without a pack of its own.
pub fn render_first_editor(view: &StaffView, place: &Jurisdiction) -> String {
    let law = &view.law;
    let name = name_code(place.as_str());
    let larger = place.prefixes().filter(|code| law.find_current(code).is_some());
    let (lineage, rules) = match larger.max_by_key(|code| code.len()) {
        Some(parent) => (format!("inherits = \"{parent}\""), ""),
        None => (format!("domain = \"{}\"", view.status.domain), FIRST_RULE),
    };
    // A part with a pack of its own keeps its codes.
    let mut codes = place.list_other_codes();
    for file in law.list_places().into_iter().filter(|file| !place.is_within(file.pack())) {
        codes.retain(|code| code != file.pack() && !file.codes().contains(code));
    }
    let source = format!(
        "schema = 2\npack = \"{place}\"\nversion = 1\ntitle = \"{name}\"\n{lineage}\n\
         codes = {}\neffective_from = {}\n{rules}",
        serde_json::json!(codes.iter().map(Jurisdiction::as_str).collect::<Vec<_>>()),
        law.today
    );
    render_source_form(view, &format!("the first pack of {name}."), Some(place), &source)
}

/// Says what must happen before the domain can change the policy of a place.
fn render_ownership(view: &StaffView, place: &Jurisdiction) -> Markup {
    let name = name_code(place.as_str());
    let wholes = place.prefixes().filter_map(|code| code.parse().ok());
    let owner = wholes.filter_map(|whole| view.find_owner(&whole)).next();
    let is_claimed = view.status.drafts.iter().any(|draft| {
        let covers = draft.pack().parse().is_ok_and(|claimed| place.is_within(&claimed));
        draft.kind == "claim" && draft.state == "active" && covers
    });
    let claim = SigningForm {
        action: "claim",
        button: "Draft the claim",
        hidden_fields: &[("place", place.as_str())],
        role: Some("author"),
        ..SigningForm::default()
    };
    html! { @match owner {
        Some(owner) if owner != view.status.domain => {
            p.alert { "Only the staff of domain " (owner) " can change the policy of " (name) "." }
        }
        None if !is_claimed => { (render_panel(&format!("Claim {name} first"), html! {
            p.muted { "No domain owns it, unless your operator has claimed it in owners.toml. A claim needs two approvers." }
            (claim.render_around(render_grounds(true)))
        })) }
        _ => {}
    } }
}

fn render_source_form(
    view: &StaffView,
    subject: &str,
    place: Option<&Jurisdiction>,
    source: &str,
) -> String {
    let form = SigningForm {
        action: "pack",
        button: "Sign the draft",
        role: Some("author"),
        ..SigningForm::default()
    };
    view.render_page("Drafts", "New draft", &html! {
        (render_intro(
            html! { "Write " em { (subject) } },
            "A draft changes nothing yet. You see its effect before you submit it.",
        ))
        .columns.editor {
            div {
                @if let Some(place) = place { (render_ownership(view, place)) }
                (render_panel("This version", html! { (render_head_form(&view.law)) #outline {} }))
                (render_panel("Add a rule", render_rule_form()))
                (render_panel("Checks", html! { #check aria-live="polite" {} }))
            }
            div {
                .panel { (form.render_around(html! {
                    label for="source" { "The pack file, which the form writes" }
                    textarea #source name="source" rows="16" spellcheck="false" autocapitalize="off" required { (source) }
                    (render_grounds(false))
                })) }
                .panel { details {
                    summary { "The keys of a pack" }
                    dl.fields { @for (key, meaning) in PACK_FIELDS { dt { code { (key) } } dd { (meaning) } } }
                } }
            }
        }
    })
}

fn outline_pack(law: &LawView) -> String {
    let parent = law.location.prefixes().min_by_key(|code| code.len()).unwrap_or_default();
    format!(
        "schema = 2\npack = \"\"\nversion = 1\ntitle = \"\"\ninherits = \"{parent}\"\n\
         effective_from = {}\n",
        law.today
    )
}

/// Gives a file the next free number, and a first day that is not past. Its other lines stay.
fn write_next_version(view: &StaffView, file: &PackFile) -> String {
    let used = view.status.packs.iter().filter(|stored| stored.pack == file.pack().as_str());
    let next = used.map(|stored| stored.version).max().unwrap_or(0).saturating_add(1);
    let rewrite = |line: &str| match line.split_once('=').map(|(key, _)| key.trim()) {
        Some("version") => format!("version = {next}\n"),
        Some("effective_from") => {
            format!("effective_from = {}\n", file.effective_from().max(view.law.today))
        }
        _ => format!("{line}\n"),
    };
    file.text().trim_start_matches('\u{feff}').lines().map(rewrite).collect()
}

/// Returns a slip that the console refuses in a new draft, although the ledger takes such a pack.
pub fn find_entry_problem(law: &LawView, file: &PackFile) -> Option<String> {
    let code = file.pack().as_str();
    if law.find_current(code).is_none() && !is_known_place(code) {
        return Some(format!(
            "pack: {code} names no jurisdiction, so its rules would apply to nobody; choose the jurisdiction from the list under Drafts"
        ));
    }
    let first_day = file.effective_from();
    (first_day < law.today).then(|| {
        format!(
            "effective_from: {first_day} has passed; choose today, {}, or a later start",
            law.today
        )
    })
}

/// A fault in words, with its line if it stands in the edited file.
type SourceProblem = (Option<usize>, String);

fn check_source(
    law: &LawView,
    source: &str,
) -> Result<(PackFile, VersionPreview), Vec<SourceProblem>> {
    let file = PackFile::parse(source).map_err(|errors| {
        errors
            .0
            .iter()
            .map(|error| {
                let text = format!("{}: {}", error.field, error.message);
                (Some(error.line), text.trim_start_matches(": ").to_owned())
            })
            .collect::<Vec<_>>()
    })?;
    if let Some(problem) = find_entry_problem(law, &file) {
        return Err(vec![(None, problem)]);
    }
    let preview = preview_version(law, &file).map_err(|faults| {
        faults
            .iter()
            .map(|fault| {
                let is_here = fault.pack == file.pack().as_str() && fault.version == file.version();
                (is_here.then_some(fault.line), fault.to_string())
            })
            .collect::<Vec<_>>()
    })?;
    Ok((file, preview))
}

/// Renders the part of the editor that tells the faults of `source`, or what it would change.
pub fn render_check(law: &LawView, source: &str) -> String {
    let part = match check_source(law, source) {
        Err(problems) => html! {
            p.alert { b { "The file can't be used yet." } }
            ul.rows { @for (line, text) in problems.iter().take(PROBLEMS_SHOWN_MAX) { li {
                @if let Some(line) = line { button.button data-line=(line) { "Line " (line) } }
                p { (text) }
            } } }
        },
        Ok((file, preview)) => html! {
            @let changes = preview.list_changes();
            (preview.render_warnings())
            @match FieldChange::combine_all(changes.iter().flat_map(|change| &change.fields)) {
                StrictnessChange::Same => { p.alert.calm { b { "The file is sound. " } "It changes no answer." } }
                StrictnessChange::Tightening => { p.alert.calm { b { "A tightening. " } "It needs one approver." } }
                _ => {
                    p.alert { b { "Not stricter everywhere. " } "It needs a reason, a citation and two approvers." }
                }
            }
            (render_successor(law, &file))
            (render_changed_sentences(law.find_current(file.pack().as_str()), Some(&file)))
            (render_term_changes(&changes))
        },
    };
    part.into_string()
}
