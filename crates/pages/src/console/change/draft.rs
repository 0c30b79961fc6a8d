//! One draft: the change, its effect, and the next step.

use bailiwick_core::policy::PackFile;
use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::StaffView;
use crate::console::law::diff::{
    preview_version, render_differences, render_successor, render_term_changes,
};
use crate::console::parts::{
    SigningForm, render_intro, render_panel, render_source, render_state, render_step,
};
use crate::console::text::{capitalize, format_time, format_wait, shorten_id};

/// Renders a draft. `file` is the version that it brings or withdraws, and `base` is the version before that one.
pub fn render_draft(
    view: &StaffView,
    draft: &v1::PolicyDraft,
    file: Option<&PackFile>,
    base: Option<&PackFile>,
) -> String {
    let title = capitalize(&draft.title);
    let is_open = view.is_open(draft);
    let (old, new) = if draft.kind == "withdraw" { (file, base) } else { (base, file) };
    let terms = match file {
        Some(file) if is_open && draft.kind == "pack" => {
            preview_version(&view.law, file).ok().map(|preview| preview.list_changes())
        }
        _ => None,
    };
    let is_moving = matches!(draft.state.as_str(), "spreading" | "scheduled");
    view.render_page("Drafts", &title, &html! {
        (render_intro(&title, html! {
            (render_state(&draft.state)) " Draft " code { (shorten_id(&draft.id)) }
            @if draft.tightening { " is a tightening." } @else { " is not stricter everywhere." }
            @if draft.public && is_open { " It is open for comment." }
        }))
        @if let Some(reason) = &draft.lapse_reason { p.alert { "It did not start: " (reason) "." } }
        @if let (Some(file), Some(_)) = (file, &terms) { (render_successor(&view.law, file)) }
        .columns data-changes-at=[is_moving.then(|| if draft.state == "spreading" { "" } else { draft.starts_at() })] {
            div {
                @if is_open { (render_panel("Its effect", html! {
                    #effect data-path={ "/console/drafts/" (draft.id) "/effect" } {
                        p.muted { "Checking the guarantees, and replaying the decisions of the last days…" }
                    }
                })) }
                (render_panel("The change", html! {
                    (render_stated_grounds(draft))
                    (render_differences(old, new))
                    @if let Some(terms) = &terms {
                        details { summary { "The terms that change" } (render_term_changes(terms)) }
                    }
                    @if let Some(file) = file { (render_source(file)) }
                }))
            }
            div {
                (render_panel("Progress", html! { (render_progress(view, draft, file)) (render_next_step(draft)) (render_objection(draft)) }))
                (render_panel("Other steps", render_other_steps(draft, is_open)))
            }
        }
    })
}

pub(in crate::console) fn render_stated_grounds(draft: &v1::PolicyDraft) -> Markup {
    html! {
        @if draft.reason.is_some() || draft.citation.is_some() {
            blockquote { p { (draft.reason()) } cite { (draft.citation()) } }
        }
    }
}

fn render_progress(view: &StaffView, draft: &v1::PolicyDraft, file: Option<&PackFile>) -> Markup {
    let steps_done = match draft.state.as_str() {
        "draft" | "discarded" => 1,
        "submitted" => 2,
        "approved" => 3,
        "scheduled" | "spreading" | "lapsed" => 4,
        _ => 5,
    };
    let first_day = file.filter(|_| draft.kind == "pack").map(PackFile::effective_from);
    let start = match &draft.starts_at {
        _ if let Some(day) = first_day.filter(|day| *day > view.law.today) => {
            let wait = if draft.tightening {
                String::new()
            } else {
                format!(" It also waits {} after this step.", format_wait(view.status.wait_seconds))
            };
            format!(
                "It starts on {}. On the day before, both it and the former policy apply.{wait}",
                day.strftime("%-d %B %Y")
            )
        }
        Some(at) => format!("Start: {}", format_time(at)),
        None if draft.tightening => "It then starts at once".to_owned(),
        None => format!("It then waits {}", format_wait(view.status.wait_seconds)),
    };
    let steps = [
        ("Written", render_step(draft.author.as_ref())),
        ("Submitted", html! {}),
        (
            "Approved",
            html! {
                small { (draft.approvals.len()) " given, " (draft.approvals_needed) " needed" }
                @for approval in &draft.approvals { (render_step(Some(approval))) }
            },
        ),
        ("Activated", html! { small { (start) } }),
        ("In force on all nodes", html! {}),
    ];
    html! { ol.timeline { @for (index, (title, detail)) in steps.iter().enumerate() {
        li.done[index < steps_done] { h3 { @if index >= steps_done { span.spoken { "Not yet: " } } (title) } (detail) }
    } } }
}

fn render_next_step(draft: &v1::PolicyDraft) -> Markup {
    let signers: Vec<_> =
        draft.author.iter().chain(&draft.approvals).map(|step| step.person.as_str()).collect();
    let except = signers.join(" ");
    let form = SigningForm { hidden_fields: &[("draft", &draft.id)], ..SigningForm::default() };
    let approval = SigningForm {
        action: "approve",
        button: "Sign the approval",
        role: Some("approver"),
        except: Some(&except),
        ..form
    };
    match (draft.state.as_str(), &draft.review_due) {
        ("draft", _) => SigningForm {
            action: "submit",
            button: "Submit for approval",
            only: signers.first().copied(),
            ..form
        }
        .render_around(
            html! { label { input type="checkbox" name="public"; "Open it for public comment" } },
        ),
        ("submitted", _) => approval.render_around(""),
        ("approved", _) => {
            SigningForm { action: "activate", button: "Activate", ..form }.render_around("")
        }
        ("spreading", _) => {
            html! { p.muted { "Both the old and the new version apply until all nodes know the change." } }
        }
        (_, Some(due)) => SigningForm { button: "Sign the review", ..approval }.render_around(
            html! { p { "A second approver reviews it by " (format_time(due)) "." } },
        ),
        _ => html! {},
    }
}

/// Renders the reviewer's other choice: the draft of the withdrawal, filled in.
fn render_objection(draft: &v1::PolicyDraft) -> Markup {
    let (Some(version), Some(_)) = (draft.version, &draft.review_due) else { return html! {} };
    let withdrawal = SigningForm {
        action: "withdraw",
        button: "Draft the withdrawal",
        hidden_fields: &[("pack", draft.pack()), ("version", &version.to_string())],
        role: Some("author"),
        ..SigningForm::default()
    };
    let citation = format!("Review of draft {}", shorten_id(&draft.id));
    html! { details { summary { "Object" } (withdrawal.render_around(html! {
        p { "The change applies until it is withdrawn. That is a loosening, so it needs two approvers, and then waits." }
        label { "Reason" input name="reason" maxlength="1000" required value="The reviewer objects to this version."; }
        label { "Citation" input name="citation" maxlength="300" required value=(citation); }
    })) } }
}

fn render_other_steps(draft: &v1::PolicyDraft, is_open: bool) -> Markup {
    let discard = SigningForm {
        action: "discard",
        button: "Discard the draft",
        hidden_fields: &[("draft", &draft.id)],
        question: Some("Discard this draft, with its approvals?"),
        ..SigningForm::default()
    };
    html! {
        .buttons {
            @if draft.version.is_some() { a.button href={ "/console/packs/" (draft.pack()) } { "Open the pack" } }
            @if draft.source.is_some() { a.button href={ "/console/drafts/new?draft=" (draft.id) } { "Edit a copy" } }
            a.button href={ "/console/suspensions?place=" (draft.pack()) } { "Suspend" }
        }
        @if is_open { (discard.render_around("")) }
    }
}
