//! `bailiwick status`: the cluster in words.

use std::collections::BTreeMap;

use bailiwick_core::time::DAY_SECONDS;
use bailiwick_pages::console::reveal_controls;
use bailiwick_proto::v1;

use super::OperatorSession;
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line};

/// The reasons why nodes can't start, by domain and node.
type StartFailures = BTreeMap<(String, String), String>;

/// A router renews its lease each second.
const ROUTER_SILENCE_S_MAX: u64 = 5;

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
    let facts = Vec::from_iter(facts.into_iter().flatten()).join(", ");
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

fn describe_group(group: &v1::GroupStatus) -> String {
    let count = |role: &str| group.members.iter().filter(|member| member.role == role).count();
    let changing = if group.changing { "changing " } else { "" };
    let applied = || group.members.iter().filter_map(|member| member.applied);
    let lag = applied().max().unwrap_or_default() - applied().min().unwrap_or_default();
    let leader = group
        .leader
        .as_ref()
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
    let holders = Vec::from_iter(group.members.iter().map(describe)).join(", ");
    if group.group.starts_with("users-") && !holders.is_empty() {
        format!("; on {holders}")
    } else {
        String::new()
    }
}

/// Returns the faults, each with its remedy.
fn list_faults(status: &v1::ClusterStatus, start_failures: &StartFailures) -> Vec<String> {
    let mut faults = status.placement_violations.clone();
    let nodes = status
        .domains
        .iter()
        .flat_map(|domain| domain.nodes.iter().map(move |node| (&domain.domain, node)));
    for (domain, node) in nodes {
        let name = &node.node;
        if node.reachable {
            faults.extend(
                node.pending.iter().chain(&node.warnings).map(|text| format!("{name}: {text}")),
            );
        } else if let Some(why) = start_failures.get(&(domain.clone(), name.clone())) {
            faults.push(format!("{name}: {why}"));
        } else {
            faults.push(format!(
                "{name} does not answer its peers: check that its UDP port (7000) is open, read its log or /readyz, or run `bailiwick doctor` there; if it is lost, `bailiwick cluster replace {name}`"
            ));
        }
    }
    for domain in &status.domains {
        let routers = list_routers(domain);
        if !routers.is_empty() && routers.values().all(|silence| *silence > ROUTER_SILENCE_S_MAX) {
            faults.push(format!("no router of {} calls its nodes: start one", domain.domain));
        }
    }
    for group in &status.groups {
        let voters = Vec::from_iter(group.members.iter().filter(|member| member.role == "voter"));
        let is_silent = |member: &v1::MemberStatus| {
            let mut nodes = status
                .domains
                .iter()
                .filter(|domain| domain.domain == member.domain())
                .flat_map(|domain| &domain.nodes);
            nodes.any(|node| node.node == member.node && !node.reachable)
        };
        let silent_count = voters.iter().filter(|member| is_silent(member)).count();
        if group.members.is_empty() {
            faults.push(super::survey::describe_missing_holders(group));
        } else if silent_count > 0 && (silent_count * 2 >= voters.len() || group.changing) {
            faults.push(format!("{} has no quorum: start its voters; if they are lost, see `bailiwick cluster recover`", group.group));
        }
    }
    faults
}

/// Returns what is worth knowing, although nothing is broken.
fn list_notes(status: &v1::ClusterStatus) -> Vec<String> {
    let mut notes = status.warnings.clone();
    for domain in &status.domains {
        if domain.nodes.len() < 3 {
            notes.push(format!(
                "domain {} has fewer than three nodes, so the loss of one can stop it",
                domain.domain
            ));
        }
        if find_backup_age(domain).is_none() {
            notes.push(format!("domain {} has no backup; `backup` in its nodes' table `[storage]` names the place of one", domain.domain));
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

fn describe_cluster(status: &v1::ClusterStatus, faults: &[String]) -> Vec<String> {
    let nodes = || status.domains.iter().flat_map(|domain| &domain.nodes);
    let ready = nodes().filter(|node| node.ready).count();
    let all = nodes().count();
    let verdict = if faults.is_empty() { "is well" } else { "needs attention" };
    let mut lines =
        vec![format!("Cluster {} {verdict}: {ready} of {all} nodes are ready.", status.cluster)];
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
    lines.extend(status.groups.iter().map(describe_group));
    if status.placement_violations.is_empty() {
        lines.push(
            "  Every member of a users group stands in that group's domain, by its certificate."
                .into(),
        );
    }
    for (title, texts) in [("To mend", faults), ("Notes", &list_notes(status))] {
        if !texts.is_empty() {
            lines.extend([String::new(), title.to_owned()]);
            lines.extend(texts.iter().map(|text| format!("  {text}")));
        }
    }
    lines
}

impl OperatorSession {
    /// A node that can't start is silent to its peers, but may answer its operator.
    async fn add_start_failures(&self, survey: &mut ClusterSurvey) -> StartFailures {
        let known = Vec::from_iter(self.own_nodes(survey).cloned());
        let own = survey.status.domains.iter_mut().filter(|own| own.domain == self.domain());
        let silent = own
            .flat_map(|own| &mut own.nodes)
            .filter(|node| !node.ready && node.key_epoch.is_none());
        let asked = silent.map(|node| async {
            let known = known.iter().find(|known| known.name == node.node)?;
            let why = format!("it can't start: {}", self.fetch_start_failure(known).await?);
            node.pending = vec![why.clone()];
            Some(((self.domain().to_owned(), node.node.clone()), why))
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    pub(super) async fn show_status(&self, is_json: bool) -> Result<(), OperationError> {
        let mut survey = self.fetch_report().await?;
        let start_failures = self.add_start_failures(&mut survey).await;
        let mut faults = list_faults(&survey.status, &start_failures);
        if survey.status.domains.is_empty() {
            faults.push(format!(
                "{} has not joined a cluster yet: wait, check that the UDP ports (7000) of all nodes are open, or read its log",
                survey.source
            ));
        }
        if is_json {
            print_line(serde_json::json!(survey.status))
        } else {
            // Nodes of other domains have written some of the texts.
            describe_cluster(&survey.status, &faults)
                .iter()
                .for_each(|line| print_line(reveal_controls(line)))
        }
        match faults.len() {
            0 => Ok(()),
            count => Err(OperationError::refused(format!("things to mend: {count}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_quorum_is_told_with_the_way_back() {
        let voter = |node: &str| serde_json::json!({"node": node, "domain": "eu", "role": "voter"});
        let status: v1::ClusterStatus = serde_json::from_value(serde_json::json!({
            "cluster": "shop",
            "domains": [{"domain": "eu", "nodes": [
                {"node": "a", "reachable": true, "ready": true, "certificate_seconds_left": 3 * DAY_SECONDS + 5},
                {"node": "b"},
                {"node": "c"},
            ]}],
            "groups": [{"group": "users-eu-0", "members": [voter("a"), voter("b"), voter("c")]}],
        }))
        .unwrap();
        let text =
            describe_cluster(&status, &list_faults(&status, &StartFailures::new())).join("\n");
        for words in [
            "1 of 3 nodes",
            "certificate 3 days left",
            "cluster replace b",
            "users-eu-0 has no quorum",
        ] {
            assert!(text.contains(words), "{text}");
        }
    }
}
