//! Reports the state of the cluster to operators and routers.

mod lagging;
mod merge;
mod problems;
mod warm_up;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_core::placement::check_placement;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::{Mesh, rpc};
use bailiwick_node_cluster::control::{ControlState, ControlView};
use bailiwick_node_cluster::replication::{HolderPlanner, PeerStatuses, RaftGroup, RaftGroups};
use bailiwick_node_ranking::catalog::ItemCatalog;
use bailiwick_node_users::crypto::KeyRing as _;
use bailiwick_node_users::event_buffer::EventBuffer;
use bailiwick_proto::edge::node_server::Node;
use bailiwick_proto::peer::StatusRequest;
use bailiwick_proto::v1::cluster_server::Cluster;
use bailiwick_proto::v1::probe_server::Probe;
use bailiwick_proto::{edge, v1};
use openraft::async_runtime::WatchReceiver as _;
use tonic::{Request, Response};

use self::merge::{drop_hearsay, mark_empty_learners, merge_statuses, node_status};
use super::ServiceContext;
use super::grpc::RpcResult;
use crate::domain_order::DomainOrder;
use crate::join::join_all;
use crate::machine::{LocalMachine, NodeProblem, Severity};
use crate::service::grpc_service::grpc_service;

/// A peer that was not heard of for this long counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(4);
/// A node may work this long to say how its groups are. The mesh adds the way there and back.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Bytes of an echo's answer.
const ECHO_BYTES_MAX: usize = 1 << 20;

/// A revoked router's calls may arrive for this long, until the revocation has reached each node.
const REVOCATION_DELAY_MS: i64 = 5000;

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
    pub(crate) catalog: Arc<ItemCatalog>,
    pub(crate) planner: Arc<HolderPlanner>,
    pub(crate) event_buffer: Arc<EventBuffer>,
}

grpc_service!(
    /// Answers `/v1/cluster`.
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
);

grpc_service!(
    /// Answers `/v1/probe`.
    impl Probe for ClusterService {
        async fn echo(&self, request: Request<v1::EchoRequest>) -> RpcResult<v1::EchoResponse> {
            let bytes = usize::try_from(request.get_ref().answer_bytes).unwrap_or(usize::MAX);
            Ok(Response::new(v1::EchoResponse { payload: vec![0; bytes.min(ECHO_BYTES_MAX)] }))
        }
    }
);

grpc_service!(
    /// Routers call these without a user.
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
);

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
        // A removed node hears of no further change.
        let lease = if self.has_lost_its_name() {
            Duration::ZERO
        } else {
            self.context.policy.lease_left()
        };
        let lagging = self.list_lagging_nodes(&view);
        let nodes = view.nodes.values().map(|node| edge::TopologyNode {
            name: node.site.name.to_string(),
            domain: node.site.domain.to_string(),
            region: node.site.region.to_string(),
            address: node.edge_address.to_string(),
            reachable: self.is_reachable(&node.site.node_id()),
            draining: view.ledger.is_draining(&node.site.node_id())
                || lagging.contains(&node.site.node_id())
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
            location_key: self.context.keys.cluster.current_keys().locations.expose_secret().into(),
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

    /// Returns the milliseconds to the nearest linked node of each other region, by `domain/region`.
    fn list_round_trips(&self) -> BTreeMap<String, u32> {
        let own = &self.context.identity;
        let mut round_trips = BTreeMap::new();
        for site in self.control.view().sites() {
            if site.domain == own.domain && site.region == own.region {
                continue;
            }
            let Some(round_trip) = self.mesh.round_trip_to(&site.node_id()) else { continue };
            let ms = u32::try_from(round_trip.as_millis()).unwrap_or(u32::MAX);
            let least = round_trips.entry(format!("{}/{}", site.domain, site.region)).or_insert(ms);
            *least = ms.min(*least);
        }
        round_trips
    }

    fn own_status(&self, reader: &DomainId) -> v1::NodeStatus {
        let identity = &self.context.identity;
        let machine = &self.machine;
        let now = self.context.now();
        let chain =
            machine.certificates.as_ref().map(|own| own.credentials.details()).unwrap_or_default();
        let mut problems = self.find_problems();
        problems.retain(|problem| *reader == identity.domain || !problem.is_about_users());
        let select = |is_wanted: fn(&NodeProblem) -> bool| {
            problems.iter().filter(|it| is_wanted(it)).map(|it| it.text.clone()).collect::<Vec<_>>()
        };
        let pending = select(|it| it.severity == Severity::Blocking);
        let mut warnings = select(|it| it.severity == Severity::Warning);
        if *reader == identity.domain {
            warnings.extend(machine.upkeep.former_backups.find_advice());
        }
        v1::NodeStatus {
            node: identity.name.to_string(),
            region: identity.region.to_string(),
            reachable: true,
            ready: pending.is_empty(),
            pending,
            warnings,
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
            routers: self.list_routers(),
            backup_age_seconds: self.backup_age_seconds(),
            makes_backup: machine.config.storage.backup.is_some(),
            symptoms: select(NodeProblem::is_symptom),
            round_trips_ms: self.list_round_trips(),
            silent_seconds: None,
            copy: self.context.find_copy_kind(),
            has_buffered_events: *reader == identity.domain
                && self.event_buffer.usage().batches > 0,
        }
    }

    /// The state of this node and of the groups that run on it, as far as the domain `reader` may know it.
    pub fn local_status(&self, reader: &DomainId) -> v1::ClusterStatus {
        let identity = &self.context.identity;
        v1::ClusterStatus {
            cluster: identity.cluster.to_string(),
            domains: vec![v1::DomainStatus {
                domain: identity.domain.to_string(),
                edge: None,
                nodes: vec![self.own_status(reader)],
                edges: Vec::new(),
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
        answers.insert(self.context.identity.node_id(), self.local_status(self.context.domain()));
        let domains = view.domains.keys().map(|domain| self.domain_status(&view, domain, &answers));
        let domains = domains.collect();
        let mut warnings = view.ledger.list_warnings(self.context.now());
        let tokens = &self.machine.config.tokens;
        warnings.extend(tokens.find_guest_advice());
        warnings
            .extend(tokens.find_users_advice(view.ledger.list_server_keys(self.context.domain())));
        warnings.extend(self.machine.upkeep.describe_versions());
        warnings.extend(self.machine.upkeep.describe_conditions());
        let mut whole =
            v1::ClusterStatus { domains, warnings, ..merge_statuses(answers.values().cloned()) };
        for group in &mut whole.groups {
            mark_empty_learners(group, &answers);
        }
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
        let status = self.mesh.call::<rpc::NodeStatus>(node, &request, within).await.ok()?;
        Some((node.clone(), drop_hearsay(node, status)))
    }

    /// Returns the seconds since each router's last call. A revoked router is left out until it has joined again.
    fn list_routers(&self) -> BTreeMap<String, u64> {
        let mut routers = self.machine.list_routers();
        let now = self.context.now();

        for revocation in self.control.view().ledger.revocations() {
            if revocation.domain == self.context.domain().as_str()
                && let Some(&silence_s) = routers.get(&revocation.name)
                && now.0 - silence_s as i64 * 1000 <= revocation.at_ms + REVOCATION_DELAY_MS
            {
                routers.remove(&revocation.name);
            }
        }
        routers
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
            let heard = self.mesh.last_heard(name).filter(|_| !told.reachable);
            let silent_seconds = heard.map(|at| at.elapsed().as_secs());
            v1::NodeStatus { draining: view.ledger.is_draining(name), silent_seconds, ..told }
        };
        v1::DomainStatus {
            domain: domain.to_string(),
            edge: view.domains.get(domain).and_then(|record| record.edge_url.clone()),
            nodes: nodes.map(status).collect(),
            edges: crate::operations::list_domain_edges(&view.ledger, domain, answers),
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
    let members = membership.nodes().map(|(id, member)| {
        let is_own = *id == metrics.id;
        let last = if is_own { last } else { None };
        v1::MemberStatus {
            leads: metrics.current_leader == Some(*id),
            last_term: last.map(|last| last.leader_id.term),
            last_index: last.map(|last| last.index),
            staleness_ms: if is_own { staleness_ms } else { None },
            node: member.name.to_string(),
            domain: Some(member.domain.to_string()),
            role: if voters.contains(id) { "voter" } else { "learner" }.into(),
            applied: applied(id),
        }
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
