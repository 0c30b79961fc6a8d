//! The editor of a pack file, and the checks that run while a person types.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{FieldChange, PACK_FIELDS, PackFile, StrictnessChange};
use maud::html;

use super::rule_form::render_rule_form;
use crate::console::law::diff::{
    VersionPreview, preview_version, render_changed_sentences, render_successor,
    render_term_changes,
};
use crate::console::parts::{SigningForm, render_grounds, render_intro, render_panel};
use crate::console::text::{name_code, name_place};
use crate::console::{LawView, StaffView};

const PROBLEMS_SHOWN_MAX: usize = 20;

/// Renders the editor, with the next version of `base` or with the outline of a new pack.
pub fn render_editor(view: &StaffView, base: Option<&PackFile>) -> String {
    match base {
        Some(file) => {
            let subject = format!("the next pack of {}.", name_place(file));
            render_source_form(view, &subject, &write_next_version(view, file))
        }
        None => render_source_form(view, "a new pack.", &outline_pack(&view.law)),
    }
}

/// Renders the editor for a place that has lived under the pack of a larger one.
pub fn render_first_editor(view: &StaffView, place: &Jurisdiction) -> String {
    let law = &view.law;
    let name = name_code(place.as_str());
    let larger = place.prefixes().filter(|code| law.find_current(code).is_some());
    let parent = larger.max_by_key(|code| code.len()).unwrap_or_default();
    // A part with a pack of its own keeps its codes.
    let mut codes = place.list_other_codes();
    for file in law.list_places().into_iter().filter(|file| !place.is_within(file.pack())) {
        codes.retain(|code| code != file.pack() && !file.codes().contains(code));
    }
    let source = format!(
        "schema = 2\npack = \"{place}\"\nversion = 1\ntitle = \"{name}\"\ninherits = \"{parent}\"\n\
         codes = {}\neffective_from = {}\n",
        serde_json::json!(codes.iter().map(Jurisdiction::as_str).collect::<Vec<_>>()),
        law.today
    );
    render_source_form(view, &format!("the first pack of {name}."), &source)
}

fn render_source_form(view: &StaffView, subject: &str, source: &str) -> String {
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
            div { (render_panel("Add a rule", render_rule_form())) .panel { (form.render_around(html! {
                label for="source" { "The pack file" }
                textarea #source name="source" rows="14" spellcheck="false" autocapitalize="off" required { (source) }
                (render_grounds(false))
            })) } }
            div {
                (render_panel("Checks", html! { #check aria-live="polite" {} }))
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
        "schema = 2\npack = \"{parent}-XX\"\nversion = 1\ntitle = \"\"\ninherits = \"{parent}\"\n\
         effective_from = {}\n\n\
         [[rules]]\nbelow = 18\nat_most = \"contextual\"\ncite = \"\"\nstatus = \"firm\"\n",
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
