//! The regulator's report, in the console and as a file.

mod figures;
mod first_page;
mod records;

use bailiwick_proto::token_scope::TokenScope;
use bailiwick_proto::v1::AuditReport;
use maud::{Markup, html};

use super::StaffView;
use super::parts::{NO_LEGAL_ADVICE, render_home_options, render_intro};
use crate::layout::render_file;

fn render_body(report: &AuditReport) -> Markup {
    html! {
        (first_page::render_first_page(report))
        p.muted {
            "Figures about lists and consents cover closed days. Groups of fewer than " (report.k_min)
            " people are withheld, also from totals."
        }
        @if !report.silent_nodes.is_empty() {
            p.alert { "Out of reach: " (report.silent_nodes.join(", ")) ". Their last counts may be missing." }
        }
        @for alert in &report.alerts { p.alert { b { "Alert: " } (figures::spell_out_alert(alert)) "." } }
        (figures::render_figures(report))
        (records::render_records(report))
        p.muted { (NO_LEGAL_ADVICE) }
    }
}

/// Renders the report as a file, ready to be signed.
pub fn render_audit_file(report: &AuditReport) -> String {
    render_file(
        "Report on the recommender",
        &html! {
            .intro { h1 { "Report on the recommender" } }
            #report { (render_body(report)) }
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
        (render_intro("Regulator", "The download runs all checks, and is signed. That can take half a minute."))
        #report {
            form {
                label { "Jurisdiction " select name="place" {
                    option value="" { "All residents" }
                    (render_home_options(&view.law, &view.list_own_places(), report.place()))
                } }
                label { "From " input name="from" type="date" value=(report.from); }
                label { "To " input name="to" type="date" value=(report.to); }
                button.button { "Show" }
                a.button href=(link(&last.first_of_month().to_string(), &last.to_string())) { "Last month" }
                button.button.primary #sign-report type="button" disabled { "Download the report" }
                a.button href={ (this) "&as=json" } { "As JSON" }
                output {}
            }
            @if report.company.is_none() {
                p.alert {
                    "The report names no company yet. "
                    @if view.login.scopes.contains(&TokenScope::ItemsWrite) { a href="/console/shop" { "Enter its name" } "." }
                    @else { "Ask your operator to enter its name." }
                }
            }
            (render_body(report))
        }
    })
}
