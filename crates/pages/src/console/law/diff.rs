//! The differences between two versions: in sentences, in lines, and in strictness.

use std::time::Duration;

use bailiwick_core::policy::{
    FieldChange, PackFile, PackSet, PackSetError, PackSource, PlaceChange, StrictnessChange,
    describe_gaps, diff_sets, list_ended_guarantees,
};
use jiff::civil::Date;
use maud::{Markup, html};
use similar::{ChangeTag, TextDiff};

use crate::console::LawView;
use crate::console::parts::{render_sentence, render_state};
use crate::console::text::{reveal_controls, spell_out_signals};

/// After this time the comparison of lines becomes coarser. It stays right.
const DIFF_TIME_MAX: Duration = Duration::from_millis(200);
const CONTEXT_LINES: usize = 2;
const PLACES_NAMED_MAX: usize = 8;

pub(in crate::console) fn render_differences(
    old: Option<&PackFile>,
    new: Option<&PackFile>,
) -> Markup {
    let [was, is] = [old, new].map(|file| {
        file.map_or("", PackFile::text).trim_start_matches('\u{feff}').lines().collect::<Vec<_>>()
    });
    let diff = TextDiff::configure().timeout(DIFF_TIME_MAX).diff_slices(&was, &is);
    html! {
        (render_changed_sentences(old, new))
        @for group in diff.grouped_ops(CONTEXT_LINES) { pre.diff {
            @for change in group.iter().flat_map(|operation| diff.iter_changes(operation)) {
                @let line = format!("{} {}", change.tag(), reveal_controls(change.value()));
                @match change.tag() {
                    ChangeTag::Equal => { span { (line) } }
                    ChangeTag::Delete => { del { (line) } }
                    ChangeTag::Insert => { ins { (line) } }
                }
            }
        } }
    }
}

pub(in crate::console) fn render_changed_sentences(
    old: Option<&PackFile>,
    new: Option<&PackFile>,
) -> Markup {
    html! { ul.sentences { @for (label, own, other) in [("Removed", old, new), ("Added", new, old)] {
        @for sentence in own.iter().flat_map(|own| own.describe_entries_beyond(other)) {
            li data-change=(label) { span.label { (label) } (render_sentence(&sentence)) }
        }
    } } }
}

/// Warns if a stored version starts after `file`, since the change then ends on that day.
pub(in crate::console) fn render_successor(law: &LawView, file: &PackFile) -> Markup {
    let later = law.packs.packs().filter(|other| {
        other.pack() == file.pack() && other.effective_from() > file.effective_from()
    });
    html! { @if let Some(next) = later.min_by_key(|other| other.effective_from()) { p.alert {
        "Version " (next.version()) " replaces this one from " (next.effective_from()) ". "
        "To keep the change, also draft a version for that day."
    } } }
}

/// The law without and with a further version.
pub(in crate::console) struct VersionPreview {
    old: PackSet,
    new: PackSet,
    today: Date,
}

impl VersionPreview {
    pub(in crate::console) fn list_changes(&self) -> Vec<PlaceChange> {
        diff_sets(&self.old, &self.new, self.today)
    }

    pub(in crate::console) fn render_warnings(&self) -> Markup {
        html! {
            @for warning in describe_gaps(&self.old, &self.new, self.today) { p.alert { (warning) } }
            @for (guarantee, example) in list_ended_guarantees(&self.old, &self.new, self.today) {
                (render_ended_guarantee(&guarantee.describe_claim(), &example))
            }
        }
    }
}

pub(in crate::console) fn render_ended_guarantee(claim: &str, counterexample: &str) -> Markup {
    html! { p.alert { b { "This ends a guarantee: " } (claim) br; b { "Counterexample: " } (counterexample) } }
}

/// Compiles the law with and without a further version. Faults that the packs had before don't count.
pub(in crate::console) fn preview_version(
    law: &LawView,
    file: &PackFile,
) -> Result<VersionPreview, Vec<PackSetError>> {
    let [(old, known), (new, mut faults)] = [None, Some(file)].map(|added| {
        PackSet::compile_lenient(
            law.packs.packs().chain(added).map(|file| PackSource::Read(file.clone().into())),
        )
    });
    faults.retain(|fault| !known.contains(fault));
    if faults.is_empty() { Ok(VersionPreview { old, new, today: law.today }) } else { Err(faults) }
}

pub(in crate::console) fn render_term_changes(changes: &[PlaceChange]) -> Markup {
    html! { @for change in changes {
        @let places: Vec<_> = change.places.iter().take(PLACES_NAMED_MAX).map(|place| place.as_str()).collect();
        h3.label { (places.join(", ")) @if change.places.len() > places.len() { " and more" } ", from " (change.from) }
        ul.rows { @for FieldChange { field, change, old, new, example } in &change.fields { li {
            code { (field) }
            (render_state(if *change == StrictnessChange::Tightening { "stricter" } else { "not stricter" }))
            small { (spell_out_signals(old)) " → " b { (spell_out_signals(new)) } }
            @if let Some(example) = example { small { "For example: " (example) } }
        } } }
    } }
}
