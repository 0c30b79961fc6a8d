//! The desk: one user's data, and the cases with their deadlines.

mod complaint;
mod requests;

use bailiwick_core::places::name_domain;
use bailiwick_languages::Language;
use bailiwick_proto::token_scope::TokenScope;
use bailiwick_proto::v1;
use bailiwick_proto::validate::trim_pasted_text;
use maud::{Markup, html};

use super::StaffView;
use super::diagnosis::describe_copy;
use super::parts::{render_home_options, render_intro, render_panel, render_state, render_table};
use super::text::{capitalize, format_time, name_age, name_code, reveal_controls};

fn describe_progress(erasure: &v1::Erasure) -> String {
    if erasure.done {
        "The erasure is complete.".to_owned()
    } else {
        format!("Copies in files remain for now. All must be gone by {:.10}.", erasure.due_at())
    }
}

fn describe_choices(choices: &v1::Consent) -> String {
    let consent = match choices.consent.as_str() {
        "granted" => "The person consents to a profile.",
        "parental" => "A parent consents to a profile.",
        "none" => "The person has not answered whether they consent to a profile.",
        "withdrawn" => "The person has withdrawn their consent to a profile.",
        _ => "The person refuses a profile.",
    };
    let purposes = choices.purposes.clone().unwrap_or_default();
    let mut sentences = vec![consent];
    if choices.toggle == "off" {
        sentences.push("Personalization is switched off.");
    }
    if purposes.advertising() == "off" {
        sentences.push("Personalized advertising is switched off.");
    }
    if purposes.notification() == "off" {
        sentences.push("Personalized notifications are switched off.");
    }
    sentences.join(" ")
}

fn describe_other_ids(summary: &v1::UserSummary) -> Option<String> {
    let guests = match summary.guests {
        _ if summary.is_guest => {
            return Some("This id is a guest that was merged into an account. An erasure also erases that account.".into());
        }
        0 => return None,
        1 => "1 guest was".to_owned(),
        guests => format!("{guests} guests were"),
    };
    Some(format!(
        "{guests} merged into this account. The figures, the export and an erasure include them."
    ))
}

fn describe_other_homes(summary: &v1::UserSummary) -> Vec<String> {
    let mut lines: Vec<_> = summary.former_homes.iter().map(|home| {
        let reach = if home.is_erasable {
            "The person has moved from there. An erasure here reaches them; for an export, ask the staff there."
        } else {
            "That is the person's home, or was. Ask the staff there to export or erase them."
        };
        format!("Data under this id are stored in {}. {reach}", name_domain(&home.domain))
    }).collect();
    let join = |domains: &[String]| {
        let names: Vec<_> = domains.iter().map(|domain| name_domain(domain)).collect();
        (!names.is_empty()).then(|| names.join(" and "))
    };
    lines.extend(
        join(&summary.unreachable)
            .map(|all| format!("No answer came from {all}. Look again later.")),
    );
    lines.extend(join(&summary.not_asked).map(|all| {
        format!("The policy forbids sending this id to {all}. If the person lived there before, ask the staff there.")
    }));
    lines
}

/// Returns what was found, one sentence a line. It names no user.
pub fn describe_user(summary: &v1::UserSummary) -> Vec<String> {
    let home = name_domain(&summary.domain);
    let erasure = summary.erasure.as_ref();
    let erasure = erasure.filter(|erasure| erasure.found != Some(false));
    let mut lines = vec![match (summary.found, erasure) {
        (true, _) if summary.consent.is_none() => {
            format!("Nothing of this person has reached {home}.")
        }
        (true, _) => format!("This person's data are stored in {home}."),
        (false, Some(_)) => format!("Nothing is stored about this person in {home} any more."),
        (false, None) => format!(
            "No such person in {home}. Check the home, and use the app's id, not an e-mail address."
        ),
    }];
    lines.extend(summary.copy.as_deref().map(describe_copy));
    lines.extend(summary.facts.iter().map(|it| {
        format!(
            "The app says: the home is {}, and the age is {}.",
            name_code(&it.home),
            name_age(&it.age_band)
        )
    }));
    lines.extend(summary.consent.iter().map(describe_choices));
    lines.extend(describe_other_ids(summary));
    lines.extend(describe_other_homes(summary));
    lines.extend(summary.visitor_slices.iter().map(|domain| {
        format!(
            "Events of a visit stay in {}. An erasure reaches them, and the export does not.",
            name_domain(domain)
        )
    }));
    lines.extend(
        summary
            .missing_nodes
            .iter()
            .map(|node| format!("The decisions of {node} are out of reach.")),
    );
    lines.extend(
        erasure.map(|it| {
            format!("Erased on {}. {}", format_time(&it.erased_at), describe_progress(it))
        }),
    );
    lines
}

fn render_case_table(title: &str, cases: &[v1::DeskCase]) -> Markup {
    let rows = html! { @for case in cases { tr {
        @let has_deadline = !["lookup", "tombstone"].contains(&case.kind.as_str());
        th.prose scope="row" {
            (capitalize(&case.kind))
            @if !case.found { span.muted { @match &case.note {
                Some(reason) => { ", not carried out: " (reveal_controls(reason)) }
                None => { ", no such person" }
            } } }
        }
        td.prose { (reveal_controls(case.reference())) }
        td { (name_code(&case.place)) }
        td { (format!("{:.10}", case.received_at)) }
        td { @if has_deadline { (format!("{:.10}", case.due_at)) } }
        td { (format_time(case.answered_at())) @if has_deadline && case.answered_at() > case.due_at.as_str() { " " (render_state("late")) } }
        td { (reveal_controls(case.by())) }
    } } };
    render_table(
        title,
        &["Case", "Reference", "Jurisdiction", "Arrived", "Due", "Answered", "By"],
        rows,
    )
}

/// Renders the part of the desk that shows one user.
pub fn render_user(request: &v1::DeskRequest, summary: &v1::UserSummary) -> String {
    let user = reveal_controls(trim_pasted_text(&request.user));
    let more = if summary.has_more { "+" } else { "" };
    let figures = [
        (summary.events, more, "events"),
        (summary.profile_items, "", "items in the profile"),
        (summary.interests, "", "interests"),
        (summary.blocked, "", "blocked items"),
        (summary.decisions, more, "decisions"),
    ];
    let has_certificate = summary.erasure.as_ref().is_some_and(|it| it.found != Some(false));
    let part = html! {
        h3 { (user) }
        @for line in describe_user(summary) { p { (line) } }
        @if summary.found { .figures { @for (count, more, label) in figures { p { strong { (count) (more) } (label) } } } }
        .buttons {
            button.button.primary[summary.found] data-action="letter" { "Download the letter" }
            @if summary.found {
                button.button data-action="export" { "Download the export" }
                button.button data-action="erase" data-question={ "Erase “" (user) "”? This can't be undone." } { "Erase" }
            } @else if !has_certificate {
                button.button.primary data-action="keep" { "Keep the request open" }
            }
            @if has_certificate && summary.copy.is_none() { button.button.primary data-action="certificate" { "Download the certificate" } }
        }
        (requests::render_changes(summary))
        details { summary { "This person's cases" } (render_case_table("This person's cases", &summary.cases)) }
    };
    part.into_string()
}

fn render_open_case(view: &StaffView, case: &v1::DeskCase) -> Markup {
    html! { li {
        span { b { (capitalize(&case.kind)) " " (reveal_controls(case.reference())) } " from " (name_code(&case.place)) ", " (format_time(&case.received_at)) }
        span { "Due " (format!("{:.10}", case.due_at)) @if case.due_at < view.law.today.to_string() { " " (render_state("late")) } }
        @match &case.complaint {
            Some(complaint) => {
                blockquote.quoted { @for line in complaint.text.lines() { (reveal_controls(line)) "\n" } }
                (complaint::render_contested_card(complaint))
            }
            None if case.kind == "complaint" => { p.muted { "The text is gone: the person was erased." } }
            None => { (requests::render_open_request(case)) }
        }
        @if case.kind == "complaint" {
            form data-case=(case.id) {
                label { "Answer" textarea name="answer" rows="2" maxlength="2000" required {} }
                button.button { "Send and close" }
            }
        }
    } }
}

/// Renders the page. It also works while the shop can't be read.
pub fn render_desk(view: &StaffView, cases: &v1::DeskCases, shop: Option<&v1::Shop>) -> String {
    let is_resident = |file: &&bailiwick_core::policy::PackFile| {
        let home = view.law.packs.resolve_place(file.pack(), view.law.today).domain;
        home.is_some_and(|home| home.as_str() == view.status.domain)
    };
    let homes: Vec<_> = view.law.list_places().into_iter().filter(is_resident).collect();
    let arrival_fields = html! {
        label { "Home" select name="home" { (render_home_options(&view.law, &homes, view.law.location.as_str())) } }
        label { "The request arrived on" input name="received" type="date" max=(view.law.today); }
    };
    view.render_page("Requests", "Requests", &html! {
        (render_intro(
            "Requests",
            "Check who asks before you act. Each look and each step is recorded with your name.",
        ))
        .stack {
            @if shop.is_some_and(|shop| shop.name.is_empty()) {
                p.alert {
                    "Letters and certificates have no sender yet. "
                    @if view.login.scopes.contains(&TokenScope::ItemsWrite) { a href="/console/shop" { "Enter the shop's name" } "." }
                    @else { "Ask your operator to enter the shop's name." }
                }
            }
            (render_panel("Find a person", html! {
                form #find-user method="post" {
                    label { "The person's id in the app" input name="user" autocomplete="off" required; }
                    (arrival_fields)
                    label { "Reference, if any" input name="reference" maxlength="100" autocomplete="off"; }
                    label { "Language of the letter" select #language {
                        option value="" { "That of the home" }
                        @for language in Language::list_all() { option value=(language.tag()) lang=(language.tag()) { (language.native_name()) } }
                    } }
                    label { "Issuer, if asked for" input name="issuer" autocomplete="off"; }
                    button.button.primary { "Find" }
                }
                #user aria-live="polite" {}
                (requests::render_intake(&arrival_fields))
            }))
            #cases {
                (render_panel(&format!("Open: {}", cases.open_count), html! {
                    @if cases.open.is_empty() { p.muted { "No complaint waits, and no request." } }
                    ul.rows { @for case in &cases.open { (render_open_case(view, case)) } }
                }))
                (render_panel("Answered", render_case_table("Answered", &cases.answered)))
            }
        }
    })
}
