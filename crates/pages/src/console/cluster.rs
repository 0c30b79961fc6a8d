//! The cluster: where each node stands, which groups it holds, who leads, and how far each replica is behind.

use bailiwick_core::ids::GroupId;
use bailiwick_core::time::DAY_SECONDS;
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::StaffView;
use super::diagnosis::{
    ClusterFault, DirectAnswers, ROUTER_SILENCE_S_MAX, find_backup_age, format_age, is_healthy,
    is_silent, list_faults, list_notes, list_routers, name_groups,
};
use super::parts::{render_intro, render_panel, render_state, render_table};
use super::regions::{RegionSummary, review_layout};
use super::text::{capitalize, reveal_controls};

/// Renders a finding. Its commands stand between backticks.
fn render_finding(text: &str) -> Markup {
    html! { @for (index, part) in reveal_controls(text).split('`').enumerate() {
        @if index % 2 == 1 { code { (part) } } @else { (part) }
    } }
}

pub(super) fn render_faults(faults: &[ClusterFault]) -> Markup {
    html! { @for fault in faults { .alert.failure {
        @if let Some(effect) = fault.describe_effect() { p { b { (effect) } } }
        p { b { "To mend: " } (render_finding(&fault.text)) }
    } } }
}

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
        }
        h3.label { "Routers, addresses and backup" }
        ul.machines {
            @for (name, silence) in list_routers(domain) { li {
                b { (reveal_controls(name)) } " " (render_state(if silence <= ROUTER_SILENCE_S_MAX { "ready" } else { "no answer" }))
            } }
            @for edge in &domain.edges { li {
                (reveal_controls(&edge.url)) " " (render_state(if edge.is_down { "no answer" } else { "ready" }))
            } }
            li { @match find_backup_age(domain) {
                // Rounded, so that the page does not change each second.
                Some(..120) => { "The last good backup is under 2 min old." }
                Some(age) => { "The last good backup is " (format_age(age.unsigned_abs())) " old." }
                None => { "No backup is known." }
            } }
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

fn render_group(
    status: &v1::ClusterStatus,
    group: &v1::GroupStatus,
    nodes: &[(&str, &str)],
) -> Markup {
    let newest = group.members.iter().filter_map(|member| member.applied).max().unwrap_or_default();
    html! { tr {
        th scope="row" { (group.group) small { @if group.leader.is_some() { "term " (group.term) } @else { "no leader" } } }
        @for (domain, node) in nodes { td {
            @match group.members.iter().find(|member| member.node == *node && member.domain() == *domain) {
                None => { span.muted { "—" } }
                Some(member) if is_silent(status, member) => { (render_state("no answer")) }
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
    let mut groups: Vec<_> = status.groups.iter().collect();
    groups.sort_by_key(|group| group.group.parse::<GroupId>().ok());
    let (healthy, troubled): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|it| is_healthy(status, it));
    let render_groups = |label, groups: &[&v1::GroupStatus]| {
        render_table(
            label,
            &columns,
            html! { @for group in groups { (render_group(status, group, &nodes)) } },
        )
    };
    let faults = list_faults(status, &view.status.domain, &DirectAnswers::default());
    let regions = review_layout(status).regions;
    let notes = list_notes(status);
    view.render_page("Cluster", "Cluster", &html! {
        (render_intro("Cluster", "The machines of each domain, and what needs mending. The page keeps itself current."))
        #cluster {
            (render_faults(&faults))
            @if faults.is_empty() { p.alert.calm { "The cluster is well. No user shard has a replica outside its domain." } }
            .thirds { @for domain in &status.domains { (render_domain(domain)) } }
            @if !regions.is_empty() { (render_regions(&regions)) }
            (render_flows(flows))
            (render_panel("Groups", html! {
                @if !troubled.is_empty() { (render_groups("The groups that need attention", &troubled)) }
                details {
                    summary { "Healthy: " @if healthy.is_empty() { "none" } @else { (name_groups(&healthy)) } }
                    (render_groups("The healthy groups", &healthy))
                }
            }))
            @if !notes.is_empty() { (render_panel("Notes", html! { ul.rows { @for note in &notes { li { p { (render_finding(note)) } } } } })) }
        }
    })
}
