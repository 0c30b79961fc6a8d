//! `bailiwick status`: the cluster in words.

mod overview;
#[cfg(test)]
mod tests;

use std::io::IsTerminal as _;

use bailiwick_core::time::DAY_SECONDS;
pub(super) use bailiwick_pages::console::diagnosis::find_working_router;
use bailiwick_pages::console::diagnosis::{
    self, ClusterFault, ROUTER_SILENCE_S_MAX, describe_copy, find_backup_age, format_domain_flag,
    is_healthy, is_silent, is_stalled, lacks_quorum, list_routers, name_groups,
};
use bailiwick_pages::console::{RegionSummary, reveal_controls, review_layout};
use bailiwick_proto::v1;

use self::overview::{ClusterOverview, fetch_overview};
use super::args::AccessArgs;
use crate::setup::{OperationError, print_line};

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

fn list_faults(overview: &ClusterOverview) -> Vec<ClusterFault> {
    let status = &overview.survey.status;
    let mut faults = diagnosis::list_faults(status, &overview.domain, &overview.direct);
    for (domain, source) in &overview.outsiders {
        faults.push(ClusterFault::new(if status.domains.is_empty() {
            format!("{source} has not joined a cluster yet: wait, check that the UDP ports (7000) of all nodes are open, or read its log")
        } else {
            format!("domain {domain} is closed, or has yet to join: `bailiwick doctor` on {source} tells which")
        }));
    }
    faults
}

fn list_notes(overview: &ClusterOverview) -> Vec<String> {
    let status = &overview.survey.status;
    let mut notes = diagnosis::list_notes(status);
    for domain in &overview.with_former_issuers {
        notes.push(format!(
            "former issuing keys still count: `bailiwick cluster revoke --former-issuers{}`",
            format_domain_flag(status, domain)
        ));
    }
    notes
}

fn add_section(lines: &mut Vec<String>, title: &str, texts: &[String]) {
    if !texts.is_empty() {
        lines.extend([String::new(), title.to_owned()]);
        lines.extend(texts.iter().map(|text| format!("  {text}")));
    }
}

/// With `folds_groups`, the healthy groups share one line.
fn describe_cluster(
    overview: &ClusterOverview,
    faults: &[ClusterFault],
    folds_groups: bool,
) -> Vec<String> {
    let status = &overview.survey.status;
    let nodes = || status.domains.iter().flat_map(|domain| &domain.nodes);
    let ready = nodes().filter(|node| node.ready).count();
    let all = nodes().count();
    let verdict = if faults.is_empty() { "is well" } else { "needs attention" };
    let mut lines =
        vec![format!("Cluster {} {verdict}: {ready} of {all} nodes are ready.", status.cluster)];
    lines.extend(nodes().find_map(|node| node.copy.as_deref()).map(describe_copy));
    let mut to_mend = Vec::new();
    for fault in faults {
        to_mend.push(fault.text.clone());
        to_mend.extend(fault.describe_effect().map(|effect| format!("  {effect}")));
    }
    add_section(&mut lines, "To mend", &to_mend);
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
    let (folded, listed): (Vec<_>, Vec<_>) =
        working.into_iter().partition(|group| folds_groups && is_healthy(status, group));
    if !folded.is_empty() {
        let names = name_groups(&folded);
        lines.push(format!("  Healthy: {names}. `bailiwick status | cat` lists each."));
    }
    lines.extend(listed.iter().map(|group| describe_group(status, group)));
    if status.placement_violations.is_empty() {
        lines.push(
            "  Every replica of a user shard is in that shard's domain, according to its node's certificate."
                .into(),
        );
    }
    add_section(&mut lines, "Regions", &describe_regions(&review_layout(status).regions));
    add_section(&mut lines, "Notes", &list_notes(overview));
    lines
}

pub(super) async fn show_status(access: AccessArgs, is_json: bool) -> Result<(), OperationError> {
    let overview = fetch_overview(access).await?;
    let faults = list_faults(&overview);
    if is_json {
        print_line(serde_json::json!(overview.survey.status))
    } else {
        // Nodes of other domains have written some of the texts.
        for line in &describe_cluster(&overview, &faults, std::io::stdout().is_terminal()) {
            print_line(reveal_controls(line));
        }
    }
    match faults.len() {
        0 => Ok(()),
        count => Err(OperationError::refused(format!("things to mend: {count}"))),
    }
}
