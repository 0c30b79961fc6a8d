//! The effect of a draft on guarantees, on logged decisions and on the worked cases.

use bailiwick_proto::v1;
use maud::html;

use crate::console::law::diff::render_ended_guarantee;
use crate::console::parts::{render_named_variant, render_table};

/// A longer list of cases begins folded.
const OPEN_CASES_MAX: usize = 5;

/// Says how much the draft's shorter times would delete. `None` if they delete nothing.
pub fn describe_expiring(effect: &v1::DraftEffect) -> Option<String> {
    let Some(v1::ExpiringData { events, profiles, is_estimate }) = effect.expiring else {
        return Some("The data that shorter times would delete could not be counted.".into());
    };
    let about = if is_estimate { "About " } else { "" };
    (events > 0 || profiles > 0).then(|| {
        format!(
            "{about}{events} events and {profiles} unused profiles would expire after the second approval. That can't be undone."
        )
    })
}

/// Renders a part of the draft's page. It comes on its own, since the replay can take seconds.
pub fn render_effect(effect: &v1::DraftEffect) -> String {
    let changed: u64 = effect.changed_decisions.iter().map(|group| group.count).sum();
    let part = html! {
        @for warning in &effect.warnings { p.alert { (warning) } }
        @for ended in &effect.ended_guarantees { (render_ended_guarantee(&ended.claim, ended.counterexample())) }
        .figures {
            p {
                strong {
                    (changed)
                } " of " (effect.decisions) " decisions of the last " (effect.days) " days would differ"
            }
            p {
                strong {
                    (effect.changed_cases.len())
                } " of " (effect.cases) " worked cases change, as of " (effect.as_of)
            }
        }
        @if let Some(warning) = describe_expiring(effect) {
            p.alert { (warning) }
        }
        p.muted { "Groups of fewer than " code { "k_min" } " users are left out." }
        @if !effect.incomplete_nodes.is_empty() {
            p.alert { "The counts lack decisions of " (effect.incomplete_nodes.join(", ")) "." }
        }
        @if changed > 0 {
            (render_table("Changed decisions", &["Home", "Before", "After", "Decisions"], html! {
                @for group in &effect.changed_decisions { tr {
                    th scope="row" { (group.place) }
                    td { (render_named_variant(&group.before)) }
                    td { (render_named_variant(&group.after)) @if group.before == group.after { ", on other terms" } }
                    td { (group.count) }
                } }
            }))
        }
        @if !effect.changed_cases.is_empty() { details open[effect.changed_cases.len() <= OPEN_CASES_MAX] {
            summary { "The cases that change" }
            ul.rows { @for case in &effect.changed_cases { li {
                p { b { (case.case_id) } " " (case.request) }
                pre.diff { del { "- " (case.before) } ins { "+ " (case.after) } }
            } } }
        } }
    };
    part.into_string()
}
