//! The faults of a cluster: each cause once, with its command, and before what follows from it.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_pages::console::review_layout;
use bailiwick_proto::v1;

use super::overview::ClusterOverview;
use super::{find_working_router, list_routers};
use crate::cluster::survey::ClusterSurvey;

const FIRST_AID: &str = "start each, check its UDP port (7000), or run `bailiwick doctor` there";

fn find_home(group: &v1::GroupStatus) -> Option<DomainId> {
    group.group.parse::<GroupId>().ok()?.pinned_to().cloned()
}

pub(super) fn is_group_of(group: &v1::GroupStatus, domain: &str) -> bool {
    find_home(group).is_some_and(|home| home.as_str() == domain)
}

pub(super) fn is_silent(status: &v1::ClusterStatus, member: &v1::MemberStatus) -> bool {
    let own = status.domains.iter().filter(|domain| domain.domain == member.domain());
    own.flat_map(|domain| &domain.nodes).any(|node| node.node == member.node && !node.reachable)
}

pub(super) fn lacks_quorum(status: &v1::ClusterStatus, group: &v1::GroupStatus) -> bool {
    let voters = || group.members.iter().filter(|member| member.role == "voter");
    let silent_count = voters().filter(|member| is_silent(status, member)).count();
    silent_count * 2 >= voters().count() || silent_count > 0 && group.changing
}

/// Returns whether silent nodes cost a users group of the domain its quorum.
pub(super) fn is_stalled(status: &v1::ClusterStatus, domain: &v1::DomainStatus) -> bool {
    domain.nodes.iter().any(|node| !node.reachable)
        && status
            .groups
            .iter()
            .any(|group| is_group_of(group, &domain.domain) && lacks_quorum(status, group))
}

/// Names groups in few words, such as `control, 12 users groups of eu`.
pub(super) fn name_groups(groups: &[&v1::GroupStatus]) -> String {
    let mut by_home = BTreeMap::<_, Vec<&str>>::new();
    for group in groups {
        by_home.entry(find_home(group)).or_default().push(&group.group);
    }
    let parts = by_home.iter().map(|(home, names)| match home {
        Some(home) if names.len() > 2 => format!("{} users groups of {home}", names.len()),
        _ => names.join(", "),
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Returns the faults, each with its remedy.
pub(super) fn list_faults(overview: &ClusterOverview) -> Vec<String> {
    let ClusterOverview { domain: own, survey, start_failures, .. } = overview;
    let status = &survey.status;
    let mut faults = status.placement_violations.clone();
    faults.extend(start_failures.iter().map(|((_, name), why)| format!("{name}: {why}")));
    let lost_quorums = describe_lost_quorums(status, own);
    // `replace` refuses without a quorum.
    let can_replace = lost_quorums.is_empty();
    let (silent, answering): (Vec<_>, Vec<_>) = status
        .domains
        .iter()
        .partition(|it| !it.nodes.is_empty() && it.nodes.iter().all(|node| !node.reachable));
    for v1::DomainStatus { domain, nodes, .. } in silent {
        if nodes.iter().all(|node| overview.has_start_failure(domain, node)) {
            continue;
        }
        faults.push(format!(
            "no node of {domain} answers: {FIRST_AID}; if all are lost, restore the domain, or see `bailiwick cluster close --domain {domain} --through {own}`"
        ));
    }
    faults.extend(overview.cut_off.iter().map(|domain| {
        format!("domain {domain} runs, but {own} does not reach it: check the link, and open the UDP ports (7000) both ways")
    }));
    faults.extend(lost_quorums);
    for domain in answering {
        let nodes =
            domain.nodes.iter().filter(|it| !overview.has_start_failure(&domain.domain, it));
        let (reachable, silent): (Vec<_>, Vec<_>) = nodes.partition(|node| node.reachable);
        if can_replace {
            faults
                .extend(silent.iter().map(|it| describe_silence(survey, &domain.domain, &it.node)));
        }
        faults.extend(describe_problems(&reachable, is_stalled(status, domain)));
        if !list_routers(domain).is_empty() && find_working_router(domain).is_none() {
            faults.push(format!(
                "no router of {} calls its nodes: start one, or run `bailiwick doctor` on its machine",
                domain.domain
            ));
        }
    }
    faults.extend(review_layout(status).faults);
    for (domain, source) in &overview.outsiders {
        faults.push(if status.domains.is_empty() {
            format!("{source} has not joined a cluster yet: wait, check that the UDP ports (7000) of all nodes are open, or read its log")
        } else {
            format!("domain {domain} is closed, or has yet to join: `bailiwick doctor` on {source} tells which")
        });
    }
    faults
}

/// In a folder of several domains, a command must name one.
pub(super) fn format_domain_flag(status: &v1::ClusterStatus, domain: &str) -> String {
    if status.domains.len() > 1 { format!(" --domain {domain}") } else { String::new() }
}

/// Returns one fault for each domain that has to recover groups.
fn describe_lost_quorums(status: &v1::ClusterStatus, own: &str) -> Vec<String> {
    let stalled = status.groups.iter().filter(|group| lacks_quorum(status, group));
    let (unheld, stalled): (Vec<_>, Vec<_>) = stalled.partition(|it| it.members.is_empty());
    if !unheld.is_empty() {
        let groups = name_groups(&unheld);
        return vec![format!(
            "no node that answers holds {groups}: start the silent nodes; if all are lost, restore the domain"
        )];
    }
    let first_home = stalled.iter().find_map(|group| find_home(group));
    let mut by_domain = BTreeMap::<_, Vec<_>>::new();
    for group in stalled {
        let home = find_home(group).or(first_home.clone());
        by_domain.entry(home.map_or(own.to_owned(), |it| it.to_string())).or_default().push(group);
    }
    by_domain.iter().map(|(domain, groups)| describe_recovery(status, domain, groups)).collect()
}

fn describe_recovery(
    status: &v1::ClusterStatus,
    domain: &str,
    groups: &[&v1::GroupStatus],
) -> String {
    let silent = groups.iter().flat_map(|group| &group.members).filter(|it| is_silent(status, it));
    let names: BTreeSet<_> = silent
        .map(|member| {
            if member.domain() == domain {
                member.node.clone()
            } else {
                format!("{}/{}", member.domain(), member.node)
            }
        })
        .collect();
    let names: Vec<_> = names.into_iter().collect();
    format!(
        "there is no quorum without {}: {FIRST_AID}; if they are lost for good, `bailiwick cluster recover --lost {}{}`",
        names.join(", "),
        names.join(","),
        format_domain_flag(status, domain)
    )
}

fn describe_silence(survey: &ClusterSurvey, domain: &str, name: &str) -> String {
    let flag = format_domain_flag(&survey.status, domain);
    let mut text = format!(
        "{name} does not answer its peers: start it, check its UDP port (7000), or run `bailiwick doctor` there; if it is lost, `bailiwick cluster replace {name}{flag}`"
    );
    let known = survey.report.nodes.iter().find(|it| it.domain == domain && it.name == name);
    if known
        .zip(survey.report.issuer.as_ref())
        .is_some_and(|(node, issuer)| node.edge_address == issuer.address)
    {
        text.push_str("; it has the issuing key: if it stays away, run `bailiwick cluster issuer`");
    }
    text
}

/// One problem, and the nodes that tell it.
struct SharedProblem<'a> {
    text: &'a String,
    is_symptom: bool,
    nodes: Vec<&'a str>,
}

fn describe_problems(nodes: &[&v1::NodeStatus], hides_symptoms: bool) -> Vec<String> {
    let mut problems: Vec<SharedProblem<'_>> = Vec::new();
    for node in nodes {
        for text in node.pending.iter().chain(&node.warnings) {
            let is_symptom = node.symptoms.contains(text);
            match problems.iter_mut().find(|known| known.text == text) {
                Some(known) => known.nodes.push(&node.node),
                None if is_symptom && hides_symptoms => {}
                None => problems.push(SharedProblem { text, is_symptom, nodes: vec![&node.node] }),
            }
        }
    }
    problems.sort_by_key(|problem| problem.is_symptom);
    problems.iter().map(|it| format!("{}: {}", it.nodes.join(", "), it.text)).collect()
}
