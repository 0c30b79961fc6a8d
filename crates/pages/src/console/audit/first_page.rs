//! The report's first page: the company, the period, and each claim with its check.

use bailiwick_core::places::name_domain;
use bailiwick_proto::v1::{AuditReport, GuaranteeCheck};
use maud::{Markup, html};

use crate::console::parts::{render_panel, render_state};
use crate::console::text::{capitalize, format_time, name_code, reveal_controls};

/// The words for one check. The claim is shown only if the check has passed.
struct CheckWording {
    name: &'static str,
    claim: &'static str,
    question: &'static str,
}

const CHECKS: [CheckWording; 3] = [
    CheckWording {
        name: "log",
        claim: "The log of decisions is intact.",
        question: "Was the log of decisions left unchanged?",
    },
    CheckWording {
        name: "replay",
        claim: "Each logged decision follows from the rules of its time.",
        question: "Did the decisions follow the rules of their time?",
    },
    CheckWording {
        name: "residency",
        claim: "No personal data were found abroad.",
        question: "Do personal data stay at home?",
    },
];

fn render_check(report: &AuditReport, wording: &CheckWording) -> Markup {
    let check = report.checks.iter().find(|check| check.name == wording.name);
    let result = check.map_or("not run", |check| &check.result);
    html! { li {
        b { @if result == "passed" { (wording.claim) } @else { (wording.question) } }
        (render_state(if result == "empty" { "nothing to check" } else { result }))
        @if let Some(check) = check { small { (format_time(&check.checked_at)) ". " (check.detail) } }
    } }
}

fn render_guarantee(guarantee: &GuaranteeCheck) -> Markup {
    html! { li {
        @if guarantee.holds {
            span { (guarantee.claim) " " span.muted { (guarantee.citation) } } (render_state("passed"))
        } @else {
            span { b { "Not guaranteed: " } "“" (guarantee.claim) "”" } (render_state("failed"))
            small { "Counterexample: " (guarantee.counterexample()) }
        }
    } }
}

fn render_subject(report: &AuditReport) -> Markup {
    html! { dl {
        dt { "Company" } dd { b { bdi { (report.company.as_deref().unwrap_or("Not stated")) } } }
        @if let Some(contact) = &report.contact { dt { "Contact" } dd { bdi { (contact) } } }
        dt { "Period" } dd { (report.from) " to " (report.to) ", in UTC" }
        @if let Some(day) = &report.first_day { dt { "In operation" } dd { "since " (day) } }
        dt { "Covers" } dd {
            (capitalize(&name_domain(&report.domain)))
            @if let Some(place) = &report.place { ", residents of " (name_code(place)) }
        }
        dt { "Made" } dd {
            (format_time(&report.made_at))
            @if let Some(author) = &report.author { ", at the request of " (reveal_controls(author)) }
        }
    } }
}

pub(super) fn render_first_page(report: &AuditReport) -> Markup {
    let is_signed = !report.checks.is_empty();
    html! { .first-page {
        (render_subject(report))
        (render_panel("Checks", html! {
            ul.rows { @for wording in &CHECKS { (render_check(report, wording)) } }
            p.muted {
                "The search abroad tests the system on the day of the check. It does not cover backups, or the transfers "
                "that the law allows when a person travels or moves. “Where which data are” names those countries."
            }
        }))
        @if is_signed {
            (render_panel("Guarantees", html! {
                @if let Some(unfinished) = report.checks.iter().find(|check| check.name == "guarantees") {
                    p { (render_state(&unfinished.result)) " " (unfinished.detail) }
                } @else if report.guarantees.is_empty() {
                    p { "No guarantee applies to this jurisdiction and period." }
                } @else {
                    p.muted {
                        "Each was checked for this report on every combination of inputs, under all rules of the period. "
                        "A user is in a jurisdiction if they live there or ask from there."
                    }
                    ul.rows { @for guarantee in &report.guarantees { (render_guarantee(guarantee)) } }
                }
            }))
            p.muted {
                "The file is signed; a printout is not. Get the domain's root certificate from the company, and run "
                code { "bailiwick audit verify-report FILE --root CERTIFICATE" }
            }
        } @else {
            p.muted { "This copy is not signed. The checks and the guarantees run when a report is signed." }
        }
    } }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::v1::ReportCheck;

    use super::*;

    #[test]
    fn a_broken_guarantee_shows_its_counterexample() {
        let broken = GuaranteeCheck {
            counterexample: Some("a user of age 14".into()),
            ..Default::default()
        };
        let line = render_guarantee(&broken).into_string();
        assert!(
            line.contains("Not guaranteed") && line.contains("age 14") && !line.contains("passed")
        );
    }

    #[test]
    fn only_a_passed_check_makes_its_claim_and_text_stays_text() {
        for result in ["passed", "failed", "incomplete", "empty", ""] {
            let check =
                ReportCheck { name: "log".into(), result: result.into(), ..Default::default() };
            let hostile = Some("<script>\n-->\n".to_owned());
            let report = AuditReport {
                company: hostile.clone(),
                contact: hostile.clone(),
                author: hostile,
                checks: vec![check],
                ..Default::default()
            };
            let page = render_first_page(&report).into_string();
            assert_eq!(
                CHECKS.map(|it| page.contains(it.claim)),
                [result == "passed", false, false]
            );
            assert!(!page.contains("<script") && !page.contains("-->"), "{page}");
        }
    }
}
