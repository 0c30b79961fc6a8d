//! The problems of a node. `/readyz`, `bailiwick status` and the log all tell this one list.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, GroupId, NodeId};
use bailiwick_core::limits;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_users::crypto::KeyRing as _;
use bailiwick_proto::peer::Hello;
use bailiwick_raft::types::LogVersion;
use tokio::time::sleep;

use super::ClusterService;
use crate::machine::{NodeProblem, Severity};

/// A replica that was last confirmed longer ago than this, plus its group's travel time, has not caught up.
const CATCH_UP_AGE_MAX: Duration = Duration::from_secs(5);
/// A problem is logged once two looks in a row have found it. So a normal start logs none.
const LOOK_INTERVAL: Duration = Duration::from_secs(6);

fn is_behind(group: &RaftGroup) -> bool {
    group.staleness().is_none_or(|age| age > CATCH_UP_AGE_MAX + group.travel_time())
}

fn describe_lag(group: &RaftGroup) -> String {
    format!("group {} has not caught up: {}", group.id(), group.explain_lag())
}

/// Says what can't be done while a group that spans domains has no majority.
fn describe_barred(group: &GroupId) -> &'static str {
    match group {
        GroupId::Control => "no machine can join, leave or be revoked",
        _ => "items and rows can't be changed",
    }
}

impl ClusterService {
    /// Returns all that is wrong with this node, the causes first.
    pub fn find_problems(&self) -> Vec<NodeProblem> {
        if self.context.policy.is_closed(self.context.domain()) {
            let text = "this domain is closed: once `bailiwick cluster close` has ended, wipe this machine";
            return vec![NodeProblem::blocking("closed", text)];
        }
        let mut found = self.machine.find_problems();
        let hellos = self.peer_statuses.latest_hellos();
        let hellos: Vec<_> = hellos.iter().map(|(peer, (_, hello, _))| (peer, &**hello)).collect();
        found.extend(self.find_identity_problem());
        found.extend(self.find_other_cluster(&hellos));
        for (peer, hello) in hellos.iter().filter(|(peer, _)| peer.domain == *self.context.domain())
        {
            found.extend(self.compare_keys(peer, hello));
            found.extend(self.compare_settings(peer, hello));
        }
        found.extend(self.find_key_problems());
        found.extend(self.find_slowness());
        found.extend(self.find_start_problems());
        found.extend(self.find_cut_problems());
        found.sort_by_key(|problem| (problem.is_symptom(), problem.topic != "peers"));
        found
    }

    /// Returns the texts of this node's problems of one severity.
    pub fn describe_problems(&self, severity: Severity) -> Vec<String> {
        let found = self.find_problems().into_iter().filter(|problem| problem.severity == severity);
        found.map(|problem| problem.text).collect()
    }

    /// The reasons why this node is not ready, in words.
    pub fn unready_reasons(&self) -> Vec<String> {
        self.describe_problems(Severity::Blocking)
    }

    /// Returns whether this node keeps some group at the rules of a former release.
    pub(crate) fn holds_upgrade(&self) -> bool {
        let is_older = |reader: &bailiwick_raft::store::machine::StateReader| {
            reader.applied_state().last_applied.is_some()
                && reader.log_version() < LogVersion::NEWEST
        };
        self.machine.upgrade.is_held() && self.groups.iter().any(|group| is_older(group.reader()))
    }

    /// Once it has caught up, a node serves its domain without the groups that span domains.
    fn can_do_without(&self, group: &RaftGroup) -> bool {
        group.id().pinned_to().is_none()
            && self.order.leases.has_own_order()
            && self.machine.is_warm.load(Ordering::Relaxed)
    }

    fn find_key_problems(&self) -> impl Iterator<Item = NodeProblem> {
        let keys = &self.machine.keys;
        let own = keys.find_missing_key().map(|number| {
            let text = format!("this node lacks receipt key {number}: run `bailiwick cluster new-keys`, or copy its file");
            NodeProblem::blocking("receipt key", text)
        });
        let shared = keys.cluster.find_missing_secret().map(|domain| {
            let text = format!("this node lacks the cluster's secret from {domain}: if that domain is gone, run `bailiwick cluster new-keys`");
            NodeProblem::warning("secret", text)
        });
        own.into_iter().chain(shared)
    }

    fn find_cut_problems(&self) -> Vec<NodeProblem> {
        let behind = self.groups.iter().filter(|group| is_behind(group)).filter_map(|group| {
            let is_arriving = group.id().pinned_to().is_some() && !group.is_served();
            match group.find_obstacle() {
                Some(_) if is_arriving || self.can_do_without(&group) => Some(describe_lag(&group)),
                None if self.can_do_without(&group) => Some(format!(
                    "group {} has no majority here, and is served as it last was, so {}; if its other nodes run, open the UDP ports (7000) both ways",
                    group.id(), describe_barred(group.id())
                )),
                _ => None,
            }
        });
        let view = self.control.view();
        let is_missing = |domain: &&DomainId| {
            *domain != self.context.domain()
                && self.order.leases.left_of(domain).is_zero()
                && !self.context.policy.lease_left().is_zero()
        };
        let missing = view.domains.keys().filter(is_missing);
        let missing = missing.map(|domain| {
            format!("domain {domain} does not confirm its policies, so its jurisdictions are STRICT here")
        });
        behind.chain(missing).map(|text| NodeProblem::warning("cut", text)).collect()
    }

    fn find_start_problems(&self) -> Vec<NodeProblem> {
        let behind = self
            .groups
            .iter_served()
            .filter(|group| is_behind(group) && !self.can_do_without(group));
        let (stuck, waiting): (Vec<_>, Vec<_>) =
            behind.partition(|group| group.find_obstacle().is_some());
        let mut found: Vec<_> = stuck
            .iter()
            .map(|group| NodeProblem::blocking("obstacle", describe_lag(group)))
            .collect();
        if let Some((first, others)) = waiting.split_first() {
            let text = match others.len() {
                0 => describe_lag(first),
                count => format!("{} (further groups: {count})", describe_lag(first)),
            };
            found.push(NodeProblem::blocking("groups", text));
        }
        let view = self.control.view();
        let skew = self.peer_statuses.median_clock_skew_ms();
        let own = self.context.identity.node_id();
        let mut peers = view.nodes.keys().filter(|node| **node != own).peekable();
        let has_peers = peers.peek().is_some() || !self.machine.config.seeds.is_empty();
        let is_heard = if view.nodes.is_empty() {
            !self.peer_statuses.latest_hellos().is_empty()
        } else {
            peers.any(|node| self.is_reachable(node))
        };
        let checks = [
            (
                !found.is_empty() && has_peers && !is_heard,
                "peers",
                "no peer answers: start them, and open the UDP ports (7000) both ways",
            ),
            (!view.nodes.contains_key(&own), "registry", "this node is not registered"),
            (
                !self.has_stated_packs.load(Ordering::Relaxed),
                "packs",
                "this node has not stated its packs yet",
            ),
            (view.packs.packs().next().is_none(), "packs", "no policy pack is known"),
            (
                self.context.policy.lease_left().is_zero(),
                "lease",
                "the lease on the policy packs has run out",
            ),
        ];
        found.extend(
            checks
                .into_iter()
                .filter(|(holds, ..)| *holds)
                .map(|(_, topic, text)| NodeProblem::blocking(topic, text)),
        );
        if found.is_empty() && (self.is_warming_up() || self.order.awaits_leases()) {
            found.push(NodeProblem::blocking("groups", "this node has just started"));
        }
        if skew.abs() > limits::CLOCK_SKEW_MS_MAX {
            let text = format!("this node's clock is {} ms off its peers': set it by NTP", -skew);
            found.push(NodeProblem::blocking("clock", text));
        }
        found
    }

    /// A node that has lost its place gets no more entries, so its peers tell it.
    pub(crate) fn has_lost_its_name(&self) -> bool {
        let own = self.context.identity.node_id();
        let control = self.groups.get(&GroupId::Control);
        let raft_id = control.map(|group| *group.raft().node_id()).unwrap_or_default();
        let telling =
            self.peer_statuses.select_peers(|it| it.retired_ids.contains(&raft_id).then_some(()));
        self.control.view().ledger.retired_ids(&own).any(|id| id == raft_id)
            || telling.iter().any(|((), peer)| peer.domain == own.domain)
    }

    fn find_identity_problem(&self) -> Option<NodeProblem> {
        let text = format!(
            "this node was removed, or another one has taken the name {}: stop this one, and invite it under a new name",
            self.context.identity.name
        );
        self.has_lost_its_name().then(|| NodeProblem::blocking("name", text))
    }

    /// The side that most peers disagree with is the wrong one.
    fn find_other_cluster(&self, hellos: &[(&NodeId, &Hello)]) -> Option<NodeProblem> {
        let own = self.control.view().cluster_id;
        let founded = hellos.iter().filter(|(_, hello)| own != 0 && hello.cluster_id != 0);
        let (same, others): (Vec<_>, Vec<_>) =
            founded.partition(|(_, hello)| hello.cluster_id == own);
        let (peer, _) = others.first()?;
        Some(if others.len() > same.len() + 1 {
            NodeProblem::blocking(
                "cluster",
                "the data directory is another cluster's: start this node with an empty one",
            )
        } else {
            NodeProblem::warning(
                "cluster",
                format!("{peer} has the data of another cluster: wipe the node that is wrong"),
            )
        })
    }

    fn compare_keys(&self, peer: &NodeId, hello: &Hello) -> Option<NodeProblem> {
        let own = self.machine.key_ring.check_values();
        let (epoch, _) =
            hello.epoch_checks.iter().find(|(epoch, check)| own.get(epoch) != Some(check))?;
        let text = if own.contains_key(epoch) {
            format!(
                "the key of epoch {epoch} differs from that of {peer}: put the right file into keys_dir, and restart"
            )
        } else {
            format!(
                "{peer} has key epoch {epoch}, and this node lacks it: run `bailiwick cluster new-epoch`, or copy its file"
            )
        };
        let is_in_use =
            *epoch <= hello.epoch_in_use && *epoch > self.machine.key_ring.current_epoch();
        Some(if is_in_use {
            NodeProblem::blocking("epoch", text)
        } else {
            NodeProblem::warning("epoch", text)
        })
    }

    fn compare_settings(&self, peer: &NodeId, hello: &Hello) -> Option<NodeProblem> {
        let differs = |(name, hash): &(&String, &Vec<u8>)| {
            hello.setting_hashes.get(*name).is_some_and(|other| other != *hash)
        };
        let names: Vec<_> = self
            .machine
            .setting_hashes
            .iter()
            .filter(differs)
            .map(|(name, _)| name.as_str())
            .collect();
        // Another release may hash the same settings in another way.
        (!names.is_empty() && hello.cluster_version == LogVersion::NEWEST.number()).then(|| {
            let text = format!(
                "the settings of {peer} differ in {}: make them equal, and restart",
                names.join(", ")
            );
            NodeProblem::warning("settings", text)
        })
    }

    /// Logs each problem that lasts, and its end. Runs until it is cancelled.
    pub(crate) async fn log_problems(self: Arc<Self>) {
        let mut seen = BTreeSet::new();
        let mut logged = BTreeSet::new();
        loop {
            sleep(LOOK_INTERVAL).await;
            let found = self.find_problems();
            let topics: BTreeSet<&str> = found.iter().map(|problem| problem.topic).collect();
            for problem in
                found.iter().filter(|it| seen.contains(it.topic) && !logged.contains(it.topic))
            {
                tracing::warn!(topic = problem.topic, "{}", problem.text);
            }
            for topic in logged.difference(&topics) {
                tracing::info!(topic, "a problem has ended");
            }
            logged = seen.intersection(&topics).copied().collect();
            seen = topics;
        }
    }
}
