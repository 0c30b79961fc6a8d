//! The regulator's report, in the console and as a file.

mod figures;
mod records;

use bailiwick_core::places::name_domain;
use bailiwick_proto::v1::AuditReport;
use maud::{Markup, html};

use super::StaffView;
use super::parts::{NO_LEGAL_ADVICE, render_home_options, render_intro};
use super::text::{capitalize, format_time, name_code};
use crate::layout::render_file;

fn describe_scope(report: &AuditReport) -> String {
    let AuditReport { from, to, k_min, .. } = report;
    let place = report
        .place
        .as_ref()
        .map(|place| format!(", residents of {}", name_code(place)))
        .unwrap_or_default();
    format!(
        "{}{place}, {from} to {to}. Made on {}. Figures about users cover closed days. Groups of fewer than \
         {k_min} people are withheld, also from totals.",
        capitalize(&name_domain(&report.domain)),
        format_time(&report.made_at),
    )
}

fn render_body(report: &AuditReport) -> Markup {
    html! {
        @if !report.silent_nodes.is_empty() {
            p.alert { "Out of reach: " (report.silent_nodes.join(", ")) ". Their last counts may be missing." }
        }
        @for alert in &report.alerts { p.alert { b { "Alert: " } (figures::spell_out_alert(alert)) "." } }
        (figures::render_figures(report))
        (records::render_records(report))
        p.muted { (NO_LEGAL_ADVICE) }
    }
}

/// Renders the reports of some domains as one file.
pub fn render_audit_file(reports: &[AuditReport]) -> String {
    render_file(
        "Report on the recommender",
        &html! {
            .intro { h1 { "Report on the recommender" } }
            #report { @for report in reports { p { b { (describe_scope(report)) } } (render_body(report)) } }
        },
    )
}

/// Renders the page.
pub fn render_audit(view: &StaffView, report: &AuditReport) -> String {
    let last = view.law.today.first_of_month().yesterday().unwrap_or_default();
    let link = |from: &str, to: &str| {
        format!("/console/audit?place={}&from={from}&to={to}", report.place())
    };
    let this = link(&report.from, &report.to);
    view.render_page("Regulator", "Regulator", &html! {
        (render_intro(html! { "What a regulator " em { "would ask." } }, describe_scope(report)))
        #report {
            form {
                label { "Place " select name="place" {
                    option value="" { "All residents" }
                    (render_home_options(&view.law, &view.list_own_places(), report.place()))
                } }
                label { "From " input name="from" type="date" value=(report.from); }
                label { "To " input name="to" type="date" value=(report.to); }
                button.button { "Show" }
                a.button href=(link(&last.first_of_month().to_string(), &last.to_string())) { "Last month" }
                a.button.primary href={ (this) "&as=html" } { "Download the report" }
                a.button href={ (this) "&as=json" } { "As JSON" }
            }
            (render_body(report))
        }
    })
}
