//! `bailiwick status`: the cluster in words.

mod causes;
mod overview;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bailiwick_core::time::DAY_SECONDS;
use bailiwick_pages::console::{RegionSummary, reveal_controls, review_layout};
use bailiwick_proto::v1;

use self::causes::{
    format_domain_flag, is_silent, is_stalled, lacks_quorum, list_faults, name_groups,
};
use self::overview::{ClusterOverview, fetch_overview};
use super::args::AccessArgs;
use crate::setup::{OperationError, print_line};

/// A router renews its lease each second.
const ROUTER_SILENCE_S_MAX: u64 = 5;
/// A note tells of an issuing key with fewer days left.
const ISSUER_DAYS_MIN: i64 = 120;

fn describe_node(node: &v1::NodeStatus) -> String {
    let state = match (node.reachable, node.ready, node.draining) {
        (false, ..) => "no answer",
        (_, false, _) => "not ready",
        (.., true) => "drained",
        _ => "ready",
    };
    let days = |what: &str, seconds: Option<i64>| {
        seconds.map(|seconds| format!("{what} {} days left", seconds / DAY_SECONDS))
    };
    let facts = [
        days("certificate", node.certificate_seconds_left),
        days("issuing key", node.issuer_seconds_left),
        node.key_epoch.map(|epoch| format!("key epoch {epoch}")),
    ];
    let facts = facts.into_iter().flatten().collect::<Vec<_>>().join(", ");
    format!("  {:<18} {:<12} {state:<10} {facts}", node.node, node.region).trim_end().to_owned()
}

/// Returns the seconds since each router of a domain last called any of its nodes.
fn list_routers(domain: &v1::DomainStatus) -> BTreeMap<&str, u64> {
    let mut routers = BTreeMap::new();
    for (name, &silence) in domain.nodes.iter().flat_map(|node| &node.routers) {
        let least = routers.entry(name.as_str()).or_insert(silence);
        *least = silence.min(*least);
    }
    routers
}

/// Returns a router that has just called a node of its domain.
pub(super) fn find_working_router(domain: &v1::DomainStatus) -> Option<&str> {
    let mut routers = list_routers(domain).into_iter();
    routers.find(|(_, silence)| *silence <= ROUTER_SILENCE_S_MAX).map(|(name, _)| name)
}

fn find_backup_age(domain: &v1::DomainStatus) -> Option<i64> {
    domain.nodes.iter().filter_map(|node| node.backup_age_seconds).max()
}

fn describe_missing_backup(domain: &v1::DomainStatus) -> Option<String> {
    let state = if domain.nodes.iter().any(|node| node.makes_backup) {
        "has yet to finish a backup; `bailiwick backup now` tries at once"
    } else {
        "has no backup; `backup` in its nodes' table `[storage]` names the place of one"
    };
    find_backup_age(domain).is_none().then(|| format!("domain {} {state}", domain.domain))
}

fn describe_group(status: &v1::ClusterStatus, group: &v1::GroupStatus) -> String {
    let count = |role: &str| group.members.iter().filter(|member| member.role == role).count();
    let changing = if group.changing { "changing " } else { "" };
    let applied = || group.members.iter().filter_map(|member| member.applied);
    let lag = applied().max().unwrap_or_default() - applied().min().unwrap_or_default();
    let is_leader_silent = group.members.iter().any(|it| it.leads && is_silent(status, it));
    let leader = group
        .leader
        .as_ref()
        .filter(|_| !is_leader_silent)
        .map_or_else(|| "no leader".to_owned(), |leader| format!("led by {leader}"));
    format!(
        "  {:<18} {leader}; {changing}voters {}, learners {}, lag {lag}{}",
        group.group,
        count("voter"),
        count("learner"),
        describe_holders(group)
    )
}

/// Names the nodes of a users group, and tells how far a learner has come.
fn describe_holders(group: &v1::GroupStatus) -> String {
    let newest = group.members.iter().filter_map(|member| member.applied).max().unwrap_or_default();
    let describe = |member: &v1::MemberStatus| match (member.role.as_str(), member.applied) {
        ("voter", _) => member.node.clone(),
        (_, None) => format!("{} (waits for the snapshot)", member.node),
        (_, Some(applied)) => format!("{} (learner, at entry {applied} of {newest})", member.node),
    };
    let holders = group.members.iter().map(describe).collect::<Vec<_>>().join(", ");
    if group.group.starts_with("users-") && !holders.is_empty() {
        format!("; on {holders}")
    } else {
        String::new()
    }
}

fn describe_regions(regions: &[RegionSummary]) -> Vec<String> {
    let mut lines = Vec::new();
    for RegionSummary { name, round_trips_ms, loss } in regions {
        lines.push(format!("{name:<18} its loss would stop {loss}"));
        let trips: Vec<_> = round_trips_ms.iter().map(|(to, ms)| format!("{to} {ms} ms")).collect();
        if !trips.is_empty() {
            lines.push(format!("{:<18} round trips: {}", "", trips.join(", ")));
        }
    }
    lines
}

/// Returns what is worth knowing, although nothing is broken.
fn list_notes(overview: &ClusterOverview) -> Vec<String> {
    let status = &overview.survey.status;
    let mut notes = status.warnings.clone();
    for domain in &overview.with_former_issuers {
        notes.push(format!(
            "former issuing keys still count: `bailiwick cluster revoke --former-issuers{}`",
            format_domain_flag(status, domain)
        ));
    }
    for domain in &status.domains {
        if domain.nodes.len() < 3 {
            notes.push(format!(
                "domain {} has fewer than three nodes, so the loss of one can stop it",
                domain.domain
            ));
        }
        if domain.nodes.iter().all(|node| !node.reachable) {
            continue;
        }
        notes.extend(describe_missing_backup(domain));
        let issuer_days =
            domain.nodes.iter().filter_map(|node| Some(node.issuer_seconds_left? / DAY_SECONDS));
        if let Some(days) = issuer_days.max().filter(|days| *days < ISSUER_DAYS_MIN) {
            notes.push(format!("the issuing key ends in {days} days: `bailiwick cluster issuer` makes one for three years, with --domain {}", domain.domain));
        }
        if list_routers(domain).is_empty() {
            notes
                .push(format!("no router of {} has called, so apps can't reach it", domain.domain));
        }
        if domain.nodes.iter().any(|node| node.holds_upgrade) {
            notes.push(format!("domain {} keeps the former release's rules until `bailiwick cluster finalize-upgrade`", domain.domain));
        }
    }
    notes
}

fn add_section(lines: &mut Vec<String>, title: &str, texts: &[String]) {
    if !texts.is_empty() {
        lines.extend([String::new(), title.to_owned()]);
        lines.extend(texts.iter().map(|text| format!("  {text}")));
    }
}

fn describe_cluster(overview: &ClusterOverview, faults: &[String]) -> Vec<String> {
    let status = &overview.survey.status;
    let nodes = || status.domains.iter().flat_map(|domain| &domain.nodes);
    let ready = nodes().filter(|node| node.ready).count();
    let all = nodes().count();
    let verdict = if faults.is_empty() { "is well" } else { "needs attention" };
    let mut lines =
        vec![format!("Cluster {} {verdict}: {ready} of {all} nodes are ready.", status.cluster)];
    add_section(&mut lines, "To mend", faults);
    for domain in &status.domains {
        lines.extend([String::new(), format!("Domain {}", domain.domain)]);
        lines.extend(domain.nodes.iter().map(describe_node));
        lines.extend(list_routers(domain).into_iter().map(|(name, silence)| match silence {
            0..=ROUTER_SILENCE_S_MAX => format!("  {name:<18} router"),
            _ => format!("  {name:<18} router       silent for {silence} s"),
        }));
        lines.extend(
            find_backup_age(domain).map(|age| format!("  The last good backup is {age} s old.")),
        );
    }
    lines.extend([String::new(), "Groups".to_owned()]);
    let (stalled, working): (Vec<_>, Vec<_>) =
        status.groups.iter().partition(|group| lacks_quorum(status, group));
    if !stalled.is_empty() {
        lines.push(format!("  No quorum: {}.", name_groups(&stalled)));
    }
    if status.domains.iter().any(|domain| is_stalled(status, domain)) {
        // The rest can wait, and would push the cause off the screen.
        if !working.is_empty() {
            lines.push(format!("  With a quorum: {}.", name_groups(&working)));
        }
        return lines;
    }
    lines.extend(working.iter().map(|group| describe_group(status, group)));
    if status.placement_violations.is_empty() {
        lines.push(
            "  Every member of a users group stands in that group's domain, by its certificate."
                .into(),
        );
    }
    let layout = review_layout(status);
    add_section(&mut lines, "Regions", &describe_regions(&layout.regions));
    add_section(&mut lines, "Notes", &[layout.notes, list_notes(overview)].concat());
    lines
}

pub(super) async fn show_status(access: AccessArgs, is_json: bool) -> Result<(), OperationError> {
    let overview = fetch_overview(access).await?;
    let faults = list_faults(&overview);
    if is_json {
        print_line(serde_json::json!(overview.survey.status))
    } else {
        // Nodes of other domains have written some of the texts.
        for line in &describe_cluster(&overview, &faults) {
            print_line(reveal_controls(line));
        }
    }
    match faults.len() {
        0 => Ok(()),
        count => Err(OperationError::refused(format!("things to mend: {count}"))),
    }
}
