//! The forms of a request that stays open while staff look for its user.

use bailiwick_proto::v1;
use maud::{Markup, html};

/// Renders the form for a new request. `arrival_fields` ask for its home and its day.
pub(super) fn render_intake(arrival_fields: &Markup) -> Markup {
    html! { details {
        summary { "Record a request whose person is not found yet" }
        form #new-request method="post" {
            label { "The person asks for" select name="kind" { option value="access" { "Access" } option value="erasure" { "Erasure" }
                option value="objection" { "An end of profiling" } option value="withdrawal" { "Withdrawal of consent" }
                option value="correction" { "Correction" } } }
            (arrival_fields)
            label { "Reference, such as a ticket" input name="reference" maxlength="100" autocomplete="off" required; }
            label.whole { "Note" textarea name="note" rows="2" maxlength="2000" {} }
            p.muted.whole { "The note is deleted when the request is closed. The reference stays, so put no name into it." }
            button.button.primary { "Record the request" }
        }
    } }
}

/// Renders the choices that staff can record for a user. A refusal also holds for one who is erased, or has yet to come.
pub(super) fn render_changes(summary: &v1::UserSummary) -> Markup {
    let v1::Interests { categories, creators, languages, .. } =
        summary.declared_interests.clone().unwrap_or_default();
    let lists = [
        ("categories", "Categories", categories),
        ("creators", "Creators", creators),
        ("languages", "Languages", languages),
    ];
    html! {
        .buttons {
            button.button data-action="objection" data-question="Stop profiling this person? Only they can start it again." { "Record an objection" }
            button.button data-action="withdrawal" data-question="Withdraw this person's consent? Only they can give it again." { "Record a withdrawal" }
        }
        @if summary.found { details { summary { "Correct the interests" } form #interests {
            @for (name, label, values) in lists { label { (label) ", one a line" textarea name=(name) rows="3" { (values.join("\n")) } } }
            button.button type="button" data-action="correction" { "Save the correction" }
        } } }
    }
}

pub(super) fn render_open_request(case: &v1::DeskCase) -> Markup {
    html! {
        @if case.found { p.muted { "This did not finish. Find the person, and try again." } }
        @if let Some(reference) = &case.reference {
            form method="post" {
                input type="hidden" name="kind" value=(case.kind);
                input type="hidden" name="home" value=(case.home());
                input type="hidden" name="received" value=(format!("{:.10}", case.received_at));
                input type="hidden" name="reference" value=(reference);
                label { "Note" textarea name="note" rows="2" maxlength="2000" { (case.note()) } }
                .buttons {
                    button.button.primary type="button" name="resume" { "Look for the person" }
                    button.button { "Save the note" }
                }
            }
        }
        details {
            summary { "Close it without carrying it out" }
            form method="post" data-case=(case.id) {
                label { "The reason. It stays, so name no person" input name="answer" maxlength="2000" required; }
                button.button { "Close the request" }
            }
        }
    }
}
