//! The cluster: where each node stands, which groups it holds, who leads, and how far each replica is behind.

use bailiwick_core::time::DAY_SECONDS;
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::StaffView;
use super::parts::{render_intro, render_panel, render_table};
use super::regions::{RegionSummary, review_layout};
use super::text::{capitalize, reveal_controls};

fn render_node(node: &v1::NodeStatus) -> Markup {
    let state = match (node.reachable, node.ready, node.draining) {
        (false, ..) => "no answer",
        (_, false, _) => "not ready",
        (.., true) => "drained",
        _ => "ready",
    };
    html! { li {
        b { (node.node) } " " span.state data-state=(state) { (state) }
        @if let Some(left) = node.certificate_seconds_left { small { "Certificate: " (left / DAY_SECONDS) " days left" } }
        @if let Some(left) = node.issuer_seconds_left { small { "Issuing key: " (left / DAY_SECONDS) " days left" } }
    } }
}

/// Renders a domain as a border around its regions.
fn render_domain(domain: &v1::DomainStatus) -> Markup {
    let regions =
        std::collections::BTreeSet::from_iter(domain.nodes.iter().map(|node| &node.region));
    render_panel(
        &format!("Domain {}", domain.domain),
        html! { @for region in regions {
            h3.label { (region) }
            ul.machines { @for node in domain.nodes.iter().filter(|node| node.region == *region) { (render_node(node)) } }
        } },
    )
}

/// Renders the round trips between the regions, and the cost of losing each.
fn render_regions(regions: &[RegionSummary]) -> Markup {
    let mut columns = vec!["Region", "Its loss would stop"];
    columns.extend(regions.iter().map(|region| region.name.as_str()));
    let rows = html! { @for region in regions { tr {
        th scope="row" { (region.name) }
        td { (region.loss) }
        @for other in regions { td { @match region.round_trips_ms.get(&other.name) {
            Some(ms) => { (ms) " ms" }
            None => { span.muted { "—" } }
        } } }
    } } };
    render_panel(
        "Regions",
        render_table("The loss of each region, and its round trips", &columns, rows),
    )
}

fn render_group(group: &v1::GroupStatus, nodes: &[(&str, &str)]) -> Markup {
    let newest = group.members.iter().filter_map(|member| member.applied).max().unwrap_or_default();
    html! { tr {
        th scope="row" { (group.group) small { @if group.leader.is_some() { "term " (group.term) } @else { "no leader" } } }
        @for (domain, node) in nodes { td {
            @match group.members.iter().find(|member| member.node == *node && member.domain() == *domain) {
                None => { span.muted { "—" } }
                Some(member) => {
                    @let role = if member.leads { "leader" } else { &member.role };
                    span.state data-state=(role) { (role) }
                    small { @match member.applied.map(|applied| newest - applied) {
                        Some(0) => { "up to date" }
                        Some(lag) => { (lag) " behind" }
                        None => { "unknown" }
                    } }
                }
            }
        } }
    } }
}

/// Renders between which domains counts and models flow, and by which law.
pub(super) fn render_flows(flows: &[v1::LearningFlow]) -> Markup {
    let rows = html! { @for flow in flows { tr {
        th scope="row" { (flow.from) " to " (flow.to) }
        td.prose {
            (capitalize(&flow.describe_state()))
            @if let Some(problem) = &flow.problem { small { "The latest release was refused: " (reveal_controls(problem)) } }
        }
        td.prose { @for basis in &flow.legal_basis { p { (reveal_controls(basis)) } } }
    } } };
    html! { @if !flows.is_empty() {
        (render_panel("Counts and models between domains", render_table("Flows of counts and models", &["Flow", "State", "Legal basis"], rows)))
    } }
}

/// Renders the page. Its script loads `#cluster` again every two seconds.
pub fn render_cluster(
    view: &StaffView,
    status: &v1::ClusterStatus,
    flows: &[v1::LearningFlow],
) -> String {
    let located = || {
        status.domains.iter().flat_map(|domain| domain.nodes.iter().map(move |node| (domain, node)))
    };
    let nodes: Vec<_> =
        located().map(|(domain, node)| (domain.domain.as_str(), node.node.as_str())).collect();
    let columns: Vec<_> =
        ["Group"].into_iter().chain(nodes.iter().map(|(_, node)| *node)).collect();
    let rows = html! { @for group in &status.groups { (render_group(group, &nodes)) } };
    let layout = review_layout(status);
    view.render_page("Cluster", "Cluster", &html! {
        (render_intro(
            html! { "Where the data are, " em { "right now." } },
            "Each node's certificate says where it stands. A group of users has members only inside its domain.",
        ))
        #cluster {
            @for violation in &status.placement_violations { p.alert { (reveal_controls(violation)) } }
            @if status.placement_violations.is_empty() { p.alert.calm { "No group of users has a member outside its domain." } }
            @for (_, node) in located() { @for text in node.pending.iter().chain(&node.warnings) {
                p.alert { b { (node.node) ": " } (reveal_controls(text)) }
            } }
            @for fault in &layout.faults { p.alert { b { "To mend: " } (reveal_controls(fault)) } }
            @for note in &layout.notes { p { b { "Note: " } (reveal_controls(note)) } }
            .thirds { @for domain in &status.domains { (render_domain(domain)) } }
            @if !layout.regions.is_empty() { (render_regions(&layout.regions)) }
            (render_flows(flows))
            (render_panel("Groups", render_table("The members of each group", &columns, rows)))
        }
    })
}
