//! Reports the state of the cluster to operators and routers.

mod problems;
mod warm_up;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::ids::{DomainId, GroupId, NodeId};
use bailiwick_core::placement::check_placement;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::{Mesh, RpcMethod};
use bailiwick_node_cluster::control::{ControlState, ControlView};
use bailiwick_node_cluster::replication::{HolderPlanner, PeerStatuses, RaftGroup, RaftGroups};
use bailiwick_node_users::crypto::KeyRing as _;
use bailiwick_proto::edge::node_server::Node;
use bailiwick_proto::peer::StatusRequest;
use bailiwick_proto::v1::cluster_server::Cluster;
use bailiwick_proto::v1::probe_server::Probe;
use bailiwick_proto::{edge, v1};
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use prost::Message as _;
use tonic::{Request, Response};

use super::ServiceContext;
use super::grpc::RpcResult;
use super::remote_domain::call_node;
use crate::domain_order::DomainOrder;
use crate::machine::{LocalMachine, Severity};

/// A peer that was not heard of for this long counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(4);
/// A node abroad may take this long to say how its groups are.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Bytes of an echo's answer.
const ECHO_BYTES_MAX: usize = 1 << 20;

/// Reports the state of the cluster to operators and routers.
pub struct ClusterService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) peer_statuses: Arc<PeerStatuses>,
    pub(crate) groups: RaftGroups,
    pub(crate) control: Arc<ControlState>,
    pub(crate) machine: Arc<LocalMachine>,
    pub(crate) order: Arc<DomainOrder>,
    /// True once the node has offered the cluster the packs of its `policies_dir`.
    pub(crate) has_stated_packs: AtomicBool,
    pub(crate) planner: Arc<HolderPlanner>,
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn status(
        &self,
        request: Request<v1::ClusterStatusRequest>,
    ) -> RpcResult<v1::ClusterStatus> {
        let (caller, _) = self.context.accept(request)?;
        caller.require_scope(TokenScope::ClusterAdmin)?;
        Ok(Response::new(self.cluster_status(STATUS_TIMEOUT).await))
    }
}

#[tonic::async_trait]
impl Probe for ClusterService {
    async fn echo(&self, request: Request<v1::EchoRequest>) -> RpcResult<v1::EchoResponse> {
        let bytes = usize::try_from(request.get_ref().answer_bytes).unwrap_or(usize::MAX);
        Ok(Response::new(v1::EchoResponse { payload: vec![0; bytes.min(ECHO_BYTES_MAX)] }))
    }
}

/// Routers call these without a user.
#[tonic::async_trait]
impl Node for ClusterService {
    async fn get_topology(
        &self,
        request: Request<edge::GetTopologyCall>,
    ) -> RpcResult<edge::Topology> {
        if let Some(PeerInfo { identity, .. }) = request.extensions().get()
            && identity.domain == *self.context.domain()
        {
            self.machine.note_router(&identity.name);
        }
        Ok(Response::new(self.topology(request.get_ref())))
    }

    async fn echo(&self, request: Request<v1::EchoRequest>) -> RpcResult<v1::EchoResponse> {
        Probe::echo(self, request).await
    }
}

impl ClusterService {
    /// Whether a node is this one, is connected, or was heard of lately.
    pub(crate) fn is_reachable(&self, node: &NodeId) -> bool {
        let heard = self.mesh.last_heard(node);
        *node == self.context.identity.node_id()
            || self.mesh.is_connected(node)
            || heard.is_some_and(|at| at.elapsed() < SILENCE_MAX)
    }

    /// Does the same, but waits until a node that has just stopped would no longer count.
    pub(crate) async fn stays_reachable(&self, node: &NodeId) -> bool {
        if self.is_reachable(node) {
            tokio::time::sleep(SILENCE_MAX + STATUS_TIMEOUT).await;
        }
        self.is_reachable(node)
    }

    fn topology(&self, call: &edge::GetTopologyCall) -> edge::Topology {
        let view = self.control.view();
        let lease = self.context.policy.lease_left();
        let nodes = view.nodes.values().map(|node| edge::TopologyNode {
            name: node.site.name.to_string(),
            domain: node.site.domain.to_string(),
            region: node.site.region.to_string(),
            address: node.edge_address.to_string(),
            reachable: self.is_reachable(&node.site.node_id()),
            draining: view.ledger.is_draining(&node.site.node_id())
                || self.sends_routers_on(&node.site.node_id()),
        });
        let mut topology = edge::Topology {
            version: view.version(),
            nodes: nodes.collect(),
            edges: edge_urls(&view),
            users_groups: users_groups(&view),
            lease_ms: u64::try_from(lease.as_millis()).unwrap_or(u64::MAX),
            revocations: view.ledger.revocations().to_vec(),
            domains: self.machine.trust.current().to_entries(),
            issuer: view.issuer_of(self.context.domain()),
            ..edge::Topology::default()
        };
        if call.known_version != topology.version {
            // For an older router, a pack that it can't read would make the whole place STRICT.
            topology.packs = view.ledger.pack_sources(call.pack_schema.max(1));
            topology.server_keys = view.ledger.list_minters().collect();
            let hosts = view.ledger.list_hosts().into_iter();
            topology.hosts =
                hosts.map(|(pack, host)| (pack.to_string(), host.to_string())).collect();
            let today = self.context.now().utc_date().unwrap_or_default();
            topology.public_drafts = view.ledger.report_public_drafts(self.context.domain(), today);
            let holding =
                view.ledger.report_suspensions().into_iter().filter(|s| s.state != "lifted");
            topology.suspensions =
                holding.map(|s| v1::PolicySuspension { by: None, ..s }).collect();
        }
        topology
    }

    /// Returns the age of the last backup that has all groups.
    pub(crate) fn backup_age_seconds(&self) -> Option<i64> {
        let written_at = self.machine.upkeep.last_backup(&self.groups)?;
        Some((self.context.now().0 - written_at.0).max(0) / 1000)
    }

    fn own_status(&self) -> v1::NodeStatus {
        let (identity, machine, now) = (&self.context.identity, &self.machine, self.context.now());
        let chain =
            machine.certificates.as_ref().map(|own| own.credentials.details()).unwrap_or_default();
        let pending = self.unready_reasons();
        v1::NodeStatus {
            node: identity.name.to_string(),
            region: identity.region.to_string(),
            reachable: true,
            ready: pending.is_empty(),
            pending,
            warnings: self.describe_problems(Severity::Warning),
            draining: self.control.view().ledger.is_draining(&identity.node_id()),
            certificate_seconds_left: chain.first().map(|own| own.seconds_left(now)),
            certified_by: chain
                .get(1)
                .map(|issuer| bailiwick_ledger::sha256_hex(&issuer.public_key)),
            issuer_seconds_left: machine
                .load_issuer()
                .map(|issuer| issuer.details.seconds_left(now)),
            key_epoch: Some(machine.key_ring.current_epoch()),
            newest_key_epoch: Some(machine.key_ring.newest_epoch()),
            holds_upgrade: self.holds_upgrade(),
            routers: machine.list_routers(),
            backup_age_seconds: self.backup_age_seconds(),
        }
    }

    /// The state of this node and of the groups that run on it.
    #[must_use]
    pub fn local_status(&self) -> v1::ClusterStatus {
        let identity = &self.context.identity;
        v1::ClusterStatus {
            cluster: identity.cluster.to_string(),
            domains: vec![v1::DomainStatus {
                domain: identity.domain.to_string(),
                edge: None,
                nodes: vec![self.own_status()],
            }],
            groups: self.groups.iter().map(|group| group_status(&group)).collect(),
            placement_violations: self.placement_violations(),
            warnings: Vec::new(),
        }
    }

    pub(crate) async fn cluster_status(&self, within: Duration) -> v1::ClusterStatus {
        let view = self.control.view();
        let others = view.nodes.keys().filter(|node| **node != self.context.identity.node_id());
        let fetched = join_all(others.map(|node| self.fetch_status(node, within))).await;
        let mut answers: BTreeMap<_, _> = fetched.into_iter().flatten().collect();
        answers.insert(self.context.identity.node_id(), self.local_status());
        let domains = view.domains.keys().map(|domain| self.domain_status(&view, domain, &answers));
        let domains = domains.collect();
        let mut warnings = view.ledger.list_warnings(self.context.now());
        warnings.extend(self.machine.config.tokens.list_warnings());
        warnings.extend(self.machine.upkeep.describe_versions());
        let without_edge =
            view.domains.iter().filter(|(_, own)| own.edge_url.is_none() && view.domains.len() > 1);
        warnings.extend(without_edge.map(|(domain, _)| {
            format!(
                "domain {domain} names no edge, so its users can't consent or erase abroad; set `edge` in its nodes' settings"
            )
        }));
        let mut whole =
            v1::ClusterStatus { domains, warnings, ..merge_statuses(answers.values().cloned()) };
        whole.groups.iter_mut().for_each(|group| mark_empty_learners(group, &answers));
        // A group whose holders are all silent must not vanish from the list.
        for group in view.users_groups(self.context.domain()).map(|id| id.to_string()) {
            if whole.groups.iter().all(|known| known.group != group) {
                whole.groups.push(v1::GroupStatus { group, ..v1::GroupStatus::default() });
            }
        }
        whole
    }

    /// The status that another node reports, or `None` if it does not answer.
    async fn fetch_status(
        &self,
        node: &NodeId,
        within: Duration,
    ) -> Option<(NodeId, v1::ClusterStatus)> {
        if !self.is_reachable(node) {
            return None;
        }
        let request = StatusRequest { format: 1 };
        let asked = call_node(&self.mesh, node, RpcMethod::NodeStatus, &request, within).await;
        Some((node.clone(), drop_hearsay(node, v1::ClusterStatus::decode(asked?).ok()?)))
    }

    fn domain_status(
        &self,
        view: &ControlView,
        domain: &DomainId,
        answers: &BTreeMap<NodeId, v1::ClusterStatus>,
    ) -> v1::DomainStatus {
        let nodes = view.nodes.values().filter(|node| node.site.domain == *domain);
        let status = |node: &bailiwick_node_cluster::control::NodeRecord| {
            let name = &node.site.node_id();
            let told = node_status(
                name,
                node.site.region.as_str(),
                self.is_reachable(name),
                answers.get(name),
            );
            v1::NodeStatus { draining: view.ledger.is_draining(name), ..told }
        };
        v1::DomainStatus {
            domain: domain.to_string(),
            edge: view.domains.get(domain).and_then(|record| record.edge_url.clone()),
            nodes: nodes.map(status).collect(),
        }
    }

    /// Members that stand where their group's data may not; there never are any.
    fn placement_violations(&self) -> Vec<String> {
        let mut found = BTreeSet::new();
        for group in self.groups.iter() {
            let metrics = group.raft().metrics().borrow_watched().clone();
            for (_, member) in metrics.membership_config.membership().nodes() {
                if let Err(refusal) =
                    check_placement(group.id(), member.name.as_str(), &member.domain)
                {
                    found.insert(refusal.to_string());
                }
            }
        }
        found.into_iter().collect()
    }
}

/// The state of a node by its own answer. Nodes of version 0.1 do not name themselves in it: they
/// count as ready when they answer.
fn node_status(
    node: &NodeId,
    region: &str,
    reachable: bool,
    answer: Option<&v1::ClusterStatus>,
) -> v1::NodeStatus {
    let own = answer.and_then(|status| status.domains.first()?.nodes.first());
    let (ready, pending) = match (answer, own) {
        (_, Some(own)) => (own.ready, own.pending.clone()),
        (Some(_), None) => (true, Vec::new()),
        (None, None) => (false, vec!["it does not answer".to_owned()]),
    };
    v1::NodeStatus {
        node: node.name.to_string(),
        region: region.to_owned(),
        reachable,
        ready,
        pending,
        ..own.cloned().unwrap_or_default()
    }
}

/// Drops what `sender` can't know: the users groups of other domains, and the logs of other members.
/// Operators recover and remove by this status, so another domain must not steer it.
fn drop_hearsay(sender: &NodeId, mut status: v1::ClusterStatus) -> v1::ClusterStatus {
    status.groups.retain(|told| {
        let id = told.group.parse::<GroupId>();
        id.is_ok_and(|id| id.pinned_to().is_none_or(|home| *home == sender.domain))
    });
    for member in status.groups.iter_mut().flat_map(|group| &mut group.members) {
        if member.node != sender.name.as_str() || member.domain() != sender.domain.as_str() {
            (member.last_term, member.last_index, member.staleness_ms) = (None, None, None);
        }
    }
    status
}

/// One status of what nodes say of their own groups. The newest log knows the leader and the members;
/// how far a member has applied, the member itself knows best.
fn merge_statuses(all: impl IntoIterator<Item = v1::ClusterStatus>) -> v1::ClusterStatus {
    let mut whole = v1::ClusterStatus::default();
    let mut groups: BTreeMap<String, v1::GroupStatus> = BTreeMap::new();
    let mut violations = BTreeSet::new();
    for status in all {
        whole.cluster = status.cluster;
        violations.extend(status.placement_violations);
        for told in status.groups {
            match groups.entry(told.group.clone()) {
                Entry::Vacant(entry) => drop(entry.insert(told)),
                Entry::Occupied(entry) => merge_group_status(entry.into_mut(), told),
            }
        }
    }
    whole.groups = groups.into_values().collect();
    whole.placement_violations = violations.into_iter().collect();
    whole
}

fn merge_group_status(known: &mut v1::GroupStatus, mut told: v1::GroupStatus) {
    let rank = |group: &v1::GroupStatus| {
        // A former holder that has missed its own removal can be in the same term as the present ones.
        let log = group.members.iter().map(|member| (member.last_term, member.last_index)).max();
        (log, group.term, group.leader.is_some())
    };
    if rank(&told) > rank(known) {
        std::mem::swap(known, &mut told);
    }
    for member in &mut known.members {
        // Release 0.1 names no domain.
        let is_same_domain =
            |other: &v1::MemberStatus| other.domain.iter().zip(&member.domain).all(|(a, b)| a == b);
        let same =
            told.members.iter().find(|other| other.node == member.node && is_same_domain(other));
        let Some(same) = same else { continue };
        member.applied = member.applied.max(same.applied);
        if member.last_index.is_none() {
            (member.last_term, member.last_index, member.staleness_ms) =
                (same.last_term, same.last_index, same.staleness_ms);
        }
    }
    known.log_version = known.log_version.max(told.log_version);
}

/// A learner that waits for its snapshot knows no members, so it can't name its place. It must not count as silent.
fn mark_empty_learners(group: &mut v1::GroupStatus, answers: &BTreeMap<NodeId, v1::ClusterStatus>) {
    let is_empty = |told: &v1::GroupStatus| told.group == group.group && told.members.is_empty();
    for (node, _) in answers.iter().filter(|(_, status)| status.groups.iter().any(is_empty)) {
        for member in group.members.iter_mut().filter(|member| member.role == "learner") {
            if member.node == node.name.as_str() && member.domain() == node.domain.as_str() {
                member.last_index.get_or_insert(0);
            }
        }
    }
}

fn edge_urls(view: &ControlView) -> BTreeMap<String, String> {
    let urls = view.domains.iter();
    urls.filter_map(|(domain, record)| Some((domain.to_string(), record.edge_url.clone()?)))
        .collect()
}

fn users_groups(view: &ControlView) -> BTreeMap<String, u32> {
    view.domains.iter().map(|(d, record)| (d.to_string(), record.users_groups.into())).collect()
}

fn group_status(group: &RaftGroup) -> v1::GroupStatus {
    let metrics = group.raft().metrics().borrow_watched().clone();
    let membership = metrics.membership_config.membership();
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let replication = metrics.replication.clone().unwrap_or_default();
    let applied = |id: &u64| {
        if *id == metrics.id {
            metrics.last_applied.as_ref().map(|log| log.index)
        } else {
            replication.get(id).and_then(|log| log.as_ref()).map(|log| log.index)
        }
    };
    let last = group.raft().data_metrics().borrow_watched().last_log;
    let staleness_ms = group.staleness().and_then(|age| u64::try_from(age.as_millis()).ok());
    let members = membership.nodes().map(|(id, member)| v1::MemberStatus {
        leads: metrics.current_leader == Some(*id),
        last_term: last.filter(|_| *id == metrics.id).map(|last| last.leader_id.term),
        last_index: last.filter(|_| *id == metrics.id).map(|last| last.index),
        staleness_ms: staleness_ms.filter(|_| *id == metrics.id),
        node: member.name.to_string(),
        domain: Some(member.domain.to_string()),
        role: if voters.contains(id) { "voter" } else { "learner" }.into(),
        applied: applied(id),
    });
    v1::GroupStatus {
        group: group.id().to_string(),
        leader: group.leader().map(|(_, node)| node.name.to_string()),
        term: metrics.current_term,
        changing: membership.get_joint_config().len() > 1,
        log_version: Some(group.reader().log_version().number()),
        members: members.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(term: u64, leader: Option<&str>, members: &[(&str, Option<u64>)]) -> v1::ClusterStatus {
        let member = |(node, applied): &(&str, Option<u64>)| v1::MemberStatus {
            node: (*node).into(),
            domain: None,
            role: "voter".into(),
            applied: *applied,
            ..Default::default()
        };
        let group = v1::GroupStatus {
            group: "control".into(),
            leader: leader.map(str::to_owned),
            term,
            log_version: None,
            changing: false,
            members: members.iter().map(member).collect(),
        };
        v1::ClusterStatus { groups: vec![group], ..v1::ClusterStatus::default() }
    }

    #[test]
    fn a_node_is_ready_when_it_says_so() {
        let name: NodeId = "eu/a".parse().unwrap();
        let state = |answer: Option<&v1::ClusterStatus>| {
            let status = node_status(&name, "r", true, answer);
            (status.ready, status.pending)
        };
        let own = v1::NodeStatus { pending: vec!["wait".into()], ..v1::NodeStatus::default() };
        let domain = v1::DomainStatus { nodes: vec![own], ..v1::DomainStatus::default() };
        let waiting = v1::ClusterStatus { domains: vec![domain], ..v1::ClusterStatus::default() };
        assert_eq!(state(Some(&waiting)), (false, vec!["wait".to_owned()]));
        assert_eq!(state(Some(&told(1, None, &[]))), (true, vec![]));
        assert_eq!(state(None), (false, vec!["it does not answer".to_owned()]));
    }

    #[test]
    fn a_node_speaks_neither_for_another_domain_s_users_nor_for_another_s_log() {
        let member = |domain| serde_json::json!({"node": "a", "domain": domain, "last_index": 9});
        let group = |id| serde_json::json!({"group": id, "members": [member("eu"), member("us")]});
        let told = serde_json::json!({"groups": [group("users-eu-0"), group("control")]});
        let kept = drop_hearsay(&"us/a".parse().unwrap(), serde_json::from_value(told).unwrap());
        let logs = kept.groups.iter().flat_map(|group| &group.members).map(|it| it.last_index);
        assert_eq!(
            (kept.groups[0].group.as_str(), Vec::from_iter(logs)),
            ("control", vec![None, Some(9)])
        );
    }

    #[test]
    fn a_former_holder_that_has_missed_its_removal_does_not_hide_the_new_one() {
        let with_log = |members: &[_], index| {
            let mut status = told(3, Some("a"), members);
            let own = &mut status.groups[0].members[1];
            (own.last_term, own.last_index) = (Some(3), Some(index));
            status
        };
        let former = with_log(&[("a", None), ("c", None)], 5);
        let whole = merge_statuses([former, with_log(&[("a", None), ("d", None)], 9)]);
        assert_eq!(whole.groups[0].members[1].node, "d");
    }

    #[test]
    fn a_learner_that_answers_without_a_log_is_not_silent() {
        let mut group = told(3, None, &[("d", None), ("e", None)]).groups.remove(0);
        for member in &mut group.members {
            (member.role, member.domain) = ("learner".into(), Some("eu".into()));
        }
        mark_empty_learners(&mut group, &[("eu/d".parse().unwrap(), told(0, None, &[]))].into());
        assert_eq!(Vec::from_iter(group.members.iter().map(|it| it.last_index)), [Some(0), None]);
    }

    #[test]
    fn the_newest_term_knows_the_members_and_each_member_its_own_place() {
        let whole = merge_statuses([
            told(0, None, &[]),
            told(3, None, &[("a", Some(5)), ("b", None)]),
            told(4, Some("a"), &[("a", Some(9)), ("b", None), ("c", Some(2))]),
            told(3, Some("b"), &[("a", None), ("b", Some(7)), ("d", Some(1))]),
        ]);
        assert_eq!(whole.groups.len(), 1);
        let group = &whole.groups[0];
        assert_eq!((group.term, group.leader.as_deref()), (4, Some("a")));
        let applied: Vec<_> = group.members.iter().map(|m| (m.node.as_str(), m.applied)).collect();
        assert_eq!(applied, [("a", Some(9)), ("b", Some(7)), ("c", Some(2))]);
    }
}
