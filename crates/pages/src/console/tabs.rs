//! The console's tabs, grouped by job.

use maud::{Markup, html};

use super::view::adapt_label;

struct TabGroup {
    job: &'static str,
    /// The path below `/console`, and the label.
    tabs: &'static [(&'static str, &'static str)],
}

const GROUPS: [TabGroup; 4] = [
    TabGroup {
        job: "System",
        tabs: &[("", "Overview"), ("/cluster", "Cluster"), ("/server-keys", "Server keys")],
    },
    TabGroup {
        job: "Selling",
        tabs: &[
            ("/upload", "Upload"),
            ("/products", "Products"),
            ("/report", "Report"),
            ("/shop", "Shop"),
        ],
    },
    TabGroup { job: "Privacy", tabs: &[("/requests", "Requests"), ("/audit", "Regulator")] },
    TabGroup {
        job: "Law",
        tabs: &[
            ("/places", "Places"),
            ("/drafts", "Drafts"),
            ("/try", "Try it"),
            ("/suspensions", "Suspensions"),
            ("/keys", "Keys"),
            ("/log", "Log"),
        ],
    },
];

/// Renders the tabs. The script adds the number of open requests, so that no page waits for the users groups.
pub(super) fn render_tabs(current: &str, waiting_drafts: usize, is_feed: bool) -> Markup {
    html! { @for TabGroup { job, tabs } in GROUPS {
        @let job = adapt_label(job, is_feed);
        .tab-group role="group" aria-label=(job) {
            span.label aria-hidden="true" { (job) }
            ul { @for &(path, label) in tabs { li {
                a href={ "/console" (path) } aria-current=[(label == current).then_some("page")] { (adapt_label(label, is_feed)) }
                @match path {
                    "/drafts" if waiting_drafts > 0 => { span.tab-count { (waiting_drafts) " to approve" } }
                    "/requests" => { span.tab-count #open-requests {} }
                    _ => {}
                }
            } } }
        }
    } }
}
