//! The log of statements about the law.

use bailiwick_proto::v1;
use maud::html;

use crate::console::StaffView;
use crate::console::parts::render_intro;
use crate::console::text::format_time;

/// Renders one page of the log, newest first. `older` is the last position of the page before it.
pub fn render_log(view: &StaffView, entries: &[v1::LawLogEntry], older: Option<u64>) -> String {
    let rows = html! { @for entry in entries.iter().rev() { li {
        small { (format_time(&entry.at)) " · " (entry.domain) " · no. " (entry.position) }
        @match &entry.person {
            Some(person) => { details {
                summary { b { (person) } " " (entry.summary) }
                pre { (entry.statement()) "\n\nkey: " (entry.key()) "\nsignature: " (entry.signature()) }
            } }
            None => { span.muted { "The nodes " (entry.summary) } }
        }
    } } };
    view.render_page("Log", "Log", &html! {
        (render_intro(
            "Log",
            "The statements of all domains. Open one to see the text that was signed.",
        ))
        .panel {
            ol.rows.log { (rows) }
            @if let Some(older) = older { .buttons { a.button href={ "?until=" (older) } { "Older statements" } } }
        }
    })
}
