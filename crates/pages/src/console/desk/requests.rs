//! The forms of a request that stays open while staff look for its user.

use bailiwick_proto::v1;
use maud::{Markup, html};

/// Renders the form for a new request. `arrival_fields` ask for its home and its day.
pub(super) fn render_intake(arrival_fields: &Markup) -> Markup {
    html! { details {
        summary { "Record a request whose person is not found yet" }
        form #new-request method="post" {
            label { "The person asks for" select name="kind" { option value="access" { "Access" } option value="erasure" { "Erasure" } } }
            (arrival_fields)
            label { "Reference, such as a ticket" input name="reference" maxlength="100" autocomplete="off" required; }
            label.whole { "Note" textarea name="note" rows="2" maxlength="2000" {} }
            p.muted.whole { "The note is deleted when the request is closed. The reference stays, so put no name into it." }
            button.button.primary { "Record the request" }
        }
    } }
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
