//! The report's exact parts: the staff's work, where which data are, and the history of the law.

use bailiwick_core::places::name_domain;
use bailiwick_proto::v1::{AuditReport, PackChange};
use maud::{Markup, html};

use crate::console::cluster::render_flows;
use crate::console::parts::{render_panel, render_state, render_step, render_table};
use crate::console::text::{capitalize, format_time, name_suspension, reveal_controls};

fn render_requests(report: &AuditReport) -> Markup {
    let rows = html! { @for it in &report.requests { tr {
        th scope="row" { (capitalize(&it.kind)) }
        @for count in [it.received, it.answered, it.late] { td { (count) } }
        @for days in [it.days_median, it.days_max] { td { @if let Some(days) = days { (format!("{days:.1}")) } } }
    } } };
    render_panel(
        "Requests and complaints",
        html! {
            p.muted { "These reached the staff. People who export or erase their data themselves are not among them." }
            (render_table("Requests", &["Kind", "Arrived", "Answered", "Late", "Days, median", "Days, longest"], rows))
        },
    )
}

fn render_holdings(report: &AuditReport) -> Markup {
    let holdings = html! { @for it in &report.holdings { tr {
        th.prose scope="row" { (it.kind) } td { @if it.is_personal { "yes" } @else { "no" } }
        @if it.nodes.is_empty() { td colspan="3" { "Where the operator keeps them. Only the domain's key opens them." } }
        @else { td { (capitalize(&name_domain(&it.domain))) } td { (it.regions.join(", ")) } td { (it.nodes.len()) } }
    } } };
    let residents = html! { @for it in &report.residents { tr {
        th.prose scope="row" { (reveal_controls(&it.title)) }
        td.prose { (capitalize(&[&report.domain].into_iter().chain(&it.may_go_to).map(|it| name_domain(it)).collect::<Vec<_>>().join(", "))) }
        td.prose { (capitalize(&it.lawful_transfers)) }
        @for days in [it.events_days, it.profile_days, it.log_days] { td { (days) } }
    } } };
    render_panel(
        "Where which data are",
        html! {
            (render_table("Holdings", &["Data", "Personal", "Stored in", "Regions", "Nodes"], holdings))
            h3.label { "By the residents' law" }
            (render_table("Residents", &["Residents of", "May be stored in", "The law allows", "Events, days", "Profile, days", "Decisions, days"], residents))
        },
    )
}

fn render_change(change: &PackChange) -> Markup {
    html! { li {
        b { (reveal_controls(&change.title)) " got version " (change.version) ", in force from " (change.effective_from) "." }
        span.muted { (format_time(&change.at)) }
        @for (label, sentences) in [("Added", &change.added), ("Removed", &change.removed)] {
            @for sentence in sentences { p { span.label { (label) } " " (reveal_controls(sentence)) } }
        }
    } }
}

/// Renders the changes, and the steps of the staff. The nodes' own statements stand only in the JSON.
fn render_law(report: &AuditReport) -> Markup {
    let (initial, later): (Vec<_>, Vec<_>) = report.changes.iter().partition(|it| it.is_initial);
    let initial: Vec<_> =
        initial.iter().map(|it| format!("{} version {}", it.pack, it.version)).collect();
    let steps: Vec<_> = report.law.iter().filter(|entry| entry.person.is_some()).collect();
    let content = html! {
        @if !initial.is_empty() { p { "The domain began with these packs: " (initial.join(", ")) "." } }
        @if later.is_empty() { p.muted { "No pack got a new version in this period." } }
        ul.rows { @for change in later { (render_change(change)) } }
        @if !steps.is_empty() { h3.label { "What the staff signed" } }
        ul.rows { @for entry in steps { li {
            span { (entry.person()) " " (reveal_controls(&entry.summary)) }
            span.muted { (format_time(&entry.at)) }
        } } }
    };
    render_panel("The history of the policies", content)
}

pub(super) fn render_records(report: &AuditReport) -> Markup {
    html! {
        (render_requests(report))
        (render_holdings(report))
        (render_flows(&report.flows))
        (render_panel(&format!("Suspensions: {}", report.suspensions.len()), html! {
            ul.rows { @for it in &report.suspensions { li {
                span { (name_suspension(it)) ": " (reveal_controls(&it.reason)) } (render_state(&it.state)) (render_step(it.by.as_ref()))
            } } }
        }))
        (render_law(report))
    }
}
