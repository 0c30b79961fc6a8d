//! The console's tabs, grouped by job.

use std::collections::BTreeSet;

use bailiwick_proto::token_scope::TokenScope;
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
        tabs: &[("", "Overview"), ("/cluster", "Cluster"), ("/server-keys", "API keys")],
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
        job: "Policy",
        tabs: &[
            ("/places", "Jurisdictions"),
            ("/drafts", "Drafts"),
            ("/try", "Try it"),
            ("/suspensions", "Suspensions"),
            ("/keys", "Keys"),
            ("/log", "Log"),
        ],
    },
];

/// Returns the scope that a page needs beside `policy:read`.
fn find_scope(path: &str) -> Option<TokenScope> {
    match path {
        "/cluster" | "/server-keys" => Some(TokenScope::ClusterAdmin),
        "/upload" | "/products" | "/shop" => Some(TokenScope::ItemsWrite),
        "/report" => Some(TokenScope::ReportsRead),
        "/requests" => Some(TokenScope::PrivacyRequests),
        "/audit" => Some(TokenScope::AuditRead),
        _ => None,
    }
}

/// Renders the tabs. The script adds the number of open requests, so that no page waits for the users groups.
pub(super) fn render_tabs(
    current: &str,
    waiting_drafts: usize,
    is_feed: bool,
    scopes: &BTreeSet<TokenScope>,
) -> Markup {
    let is_usable = |(path, _): &&(&str, &str)| match *path {
        "/upload" if scopes.contains(&TokenScope::Import) => true,
        "/report" if scopes.contains(&TokenScope::ClusterAdmin) => true,
        _ => find_scope(path).is_none_or(|scope| scopes.contains(&scope)),
    };
    let groups = GROUPS.iter().filter(|group| group.tabs.iter().any(|tab| is_usable(&tab)));
    html! { @for TabGroup { job, tabs } in groups {
        @let job = adapt_label(job, is_feed);
        .tab-group role="group" aria-label=(job) {
            span.label aria-hidden="true" { (job) }
            ul { @for &(path, label) in tabs.iter().filter(is_usable) { li {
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
