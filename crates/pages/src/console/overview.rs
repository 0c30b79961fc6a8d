//! The console's first page: what waits for the reader, the health, the traffic and the results.

use std::time::Duration;

use bailiwick_proto::v1;
use maud::{Markup, html};

use super::StaffView;
use super::cluster::render_faults;
use super::diagnosis::{ClusterFault, DirectAnswers, format_age, list_faults};
use super::law::places::render_alerts;
use super::parts::{render_intro, render_panel, render_state};
use super::report::numbers::format_count;
use super::report::plots::{PlotColumn, render_scaled_columns};
use super::report::weeks::render_weeks;
use super::text::capitalize;

/// The upper bounds of the times by which a router counts its lists.
pub const LIST_TIME_BOUNDS_MS: [u64; 11] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000];

/// The lists of one router since its start.
#[derive(Default)]
pub struct ListTraffic {
    pub uptime: Duration,
    /// A count for each of [`LIST_TIME_BOUNDS_MS`], and one for the slower lists.
    pub answered: Vec<u64>,
    /// The requests that were refused, failed or were given up.
    pub failed: u64,
}

/// An answer that a part of the page needs.
pub enum OverviewPart<T> {
    Shown(T),
    /// The reader lacks the scope.
    Barred,
    /// The cluster gave this problem.
    Failed(String),
}

/// The content of the page, beyond the law.
pub struct OverviewParts {
    pub cluster: OverviewPart<v1::ClusterStatus>,
    /// The report of the last 15 days.
    pub report: OverviewPart<v1::Report>,
    pub cases: OverviewPart<v1::DeskCases>,
    /// Only a reader of the cluster's status sees it.
    pub traffic: ListTraffic,
}

fn name_bucket(index: usize) -> String {
    match LIST_TIME_BOUNDS_MS.get(index) {
        Some(bound) => format!("≤ {bound} ms"),
        None => "> 2 s".to_owned(),
    }
}

impl ListTraffic {
    /// Returns the bucket within which this share of the answers came.
    fn find_quantile(&self, share: f64) -> usize {
        let wanted = share * self.answered.iter().sum::<u64>() as f64;
        let mut faster = 0;
        for (index, count) in self.answered.iter().enumerate() {
            faster += count;
            if faster as f64 >= wanted {
                return index;
            }
        }
        LIST_TIME_BOUNDS_MS.len()
    }
}

fn render_traffic(traffic: &ListTraffic) -> Markup {
    let lists: u64 = traffic.answered.iter().sum();
    let mut columns = Vec::new();
    for (index, &count) in traffic.answered.iter().enumerate() {
        columns.push(PlotColumn {
            at: index as i32,
            name: name_bucket(index),
            count,
            is_earlier: false,
        });
    }
    let content = html! {
        p.muted { "At this router, since it started " (format_age(traffic.uptime.as_secs())) " ago." }
        @if lists + traffic.failed == 0 { p { "No app has asked for recommendations yet." } } @else {
            .figures {
                p { strong { (format_count(lists)) } "answered" }
                p { strong { (format_count(traffic.failed)) } "refused or failed" }
                @if lists > 0 {
                    p { strong { (name_bucket(traffic.find_quantile(0.5))) } "half of the answers" }
                    p { strong { (name_bucket(traffic.find_quantile(0.99))) } "99 of 100" }
                }
            }
            @let ticks = [0, LIST_TIME_BOUNDS_MS.len() / 2, LIST_TIME_BOUNDS_MS.len()].map(name_bucket);
            (render_scaled_columns(&columns, columns.len() as i32, &ticks))
        }
    };
    render_panel("Results", content)
}

/// Returns what is wrong with the machines, as far as the reader may know.
fn list_problems(view: &StaffView, cluster: &OverviewPart<v1::ClusterStatus>) -> Vec<ClusterFault> {
    if let OverviewPart::Shown(status) = cluster {
        return list_faults(status, &view.status.domain, &DirectAnswers::default());
    }
    let mut problems = Vec::new();
    for node in view.status.nodes.iter().filter(|node| node.position.is_none()) {
        let text =
            format!("{} of domain {} does not answer: tell your operator", node.node, node.domain);
        problems.push(ClusterFault::new(text));
    }
    if let OverviewPart::Failed(problem) = cluster {
        problems.push(ClusterFault::new(problem.clone()));
    }
    problems
}

fn render_health(view: &StaffView, parts: &OverviewParts) -> Markup {
    let nodes = &view.status.nodes;
    let answering = nodes.iter().filter(|node| node.position.is_some()).count();
    let content = html! {
        .figures { p { strong { (answering) " of " (nodes.len()) } "nodes answer" } }
        @if !matches!(parts.cluster, OverviewPart::Barred) { a href="/console/cluster" { "See the nodes" } }
    };
    render_panel("Health", content)
}

/// Returns one line for each thing that waits for the domain's staff.
fn list_tasks(view: &StaffView, cases: &OverviewPart<v1::DeskCases>) -> Vec<Markup> {
    let mut tasks = Vec::new();
    for draft in &view.status.drafts {
        let step = match draft.state.as_str() {
            "draft" => "Submit",
            "submitted" => "Approve",
            "approved" => "Activate",
            _ if draft.review_due.is_some() => "Review",
            _ => continue,
        };
        let state = render_state(&draft.state);
        tasks.push(
            html! { a href={ "/console/drafts/" (draft.id) } { (step) " " (draft.title) } (state) },
        );
    }
    if !view.status.keys.is_empty() {
        for key in &view.waiting_keys {
            tasks.push(html! { a href="/console/keys" { "Sign the key of " (key.person) } });
        }
    }
    match cases {
        OverviewPart::Shown(cases) if cases.open_count > 0 => tasks.push(html! {
            a href="/console/requests" { "Open requests and complaints: " (cases.open_count) }
            @if let Some(first) = cases.open.first() { small { "The first is due on " (format!("{:.10}", first.due_at)) } }
        }),
        OverviewPart::Failed(problem) => tasks.push(html! { "The requests can't be read. " (problem) }),
        OverviewPart::Shown(_) | OverviewPart::Barred => {}
    }
    let own = format!("domain {} ", view.status.domain);
    let warnings = view.status.warnings.iter();
    let warnings = warnings.filter(|text| !text.starts_with("domain ") || text.starts_with(&own));
    tasks.extend(warnings.map(|warning| html! { (capitalize(warning)) "." }));
    tasks
}

/// Renders the page.
pub fn render_overview(view: &StaffView, parts: &OverviewParts) -> String {
    let problems = list_problems(view, &parts.cluster);
    let tasks = list_tasks(view, &parts.cases);
    let verdict = match (&parts.cluster, problems.is_empty()) {
        (_, false) => "The cluster needs attention.",
        (OverviewPart::Barred, true) => "All nodes answer.",
        (_, true) => "The cluster is well.",
    };
    view.render_page("Overview", "Overview", &html! {
        (render_intro("Overview", verdict))
        (render_faults(&problems))
        (render_alerts(&view.law))
        #overview .stack {
            .thirds {
                (render_panel("Waiting", html! {
                    @if tasks.is_empty() { p.muted { "Nothing waits for you." } }
                    ul.rows { @for task in &tasks { li { (task) } } }
                    a href="/console/drafts" { "Write a rule" }
                }))
                (render_health(view, parts))
                @if matches!(parts.cluster, OverviewPart::Shown(_)) { (render_traffic(&parts.traffic)) }
            }
            @match &parts.report {
                OverviewPart::Shown(report) => { (render_weeks(report, view.is_feed)) }
                OverviewPart::Failed(problem) => { p.alert { "The results can't be read. " (problem) } }
                OverviewPart::Barred => {}
            }
        }
    })
}
