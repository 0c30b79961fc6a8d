//! The router's view of the cluster: packs, nodes and the URLs of other routers. The packs are valid for a lease.

pub(crate) mod edges;
mod health;
pub(crate) mod node_client;
mod nodes_file;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::{ApplicablePolicy, PackFile, PackSet, PackSource};
use bailiwick_proto::{edge, v1};
use jiff::civil::Date;
use parking_lot::{Mutex, RwLock};
use ring::hmac;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::config::{NodeAddress, is_base_url};
use health::NodeHealth;
use node_client::NodeClient;
pub use nodes_file::NodesFile;

/// The most cached laws, one per pair of jurisdictions and date. A router sees few of them.
const CACHED_POLICIES_MAX: usize = 1024;
/// The longest lease that the router accepts.
const LEASE_MAX: Duration = Duration::from_secs(60);

/// Opens channels to nodes. A channel connects on first use, and reconnects after a lost connection.
pub trait NodeConnector: Send + Sync + 'static {
    /// Opens a channel to `node`, which must prove its identity.
    ///
    /// # Errors
    /// The reason why the channel can't be opened.
    fn open_channel(&self, node: &NodeAddress) -> Result<Channel, String>;

    /// Takes the revocations that a node of the domain `from` has told.
    fn learn_revocations(&self, _topology: &edge::Topology, _from: &DomainId) {}

    /// Takes the issuing node and the domains that a node of this domain has told.
    fn learn_trust(&self, _topology: &edge::Topology) {}
}

/// A node with its client and health.
pub(crate) struct UpstreamNode {
    pub(crate) endpoint: NodeAddress,
    pub(crate) client: NodeClient,
    pub(crate) health: NodeHealth,
}

impl UpstreamNode {
    pub(crate) fn domain(&self) -> &DomainId {
        &self.endpoint.site.domain
    }
}

/// A pack and its source text.
pub(crate) struct LoadedPack {
    pub(crate) file: PackFile,
    pub(crate) source: String,
}

/// The cluster at one version of its topology.
#[derive(Clone)]
pub(crate) struct ClusterView {
    version: u64,
    pub(crate) packs: PackSet,
    pub(crate) loaded_packs: Arc<[LoadedPack]>,
    /// The drafts of this domain that are open for comment.
    pub(crate) public_drafts: Arc<[v1::PolicyDraft]>,
    /// The suspensions that hold. Nodes heed them; `packs` is an upper bound without them.
    pub(crate) suspensions: Arc<[v1::PolicySuspension]>,
    /// The API keys as the nodes of this domain last told them, with their version.
    pub(crate) server_keys: Arc<(u64, Vec<v1::ServerKey>)>,
    /// The cluster's key for the locations of visits.
    pub(crate) location_key: Option<hmac::Key>,
    /// The time at which the router last asked for the keys, and got an answer.
    pub(crate) keys_asked_at: Option<Instant>,
    /// The time at which the router asked for this view.
    pub(crate) asked_at: Option<Instant>,
    /// The packs as the nodes of this domain last told them.
    own_packs: Option<PackSet>,
    /// The domain whose node told `version`.
    source_domain: Option<DomainId>,
    pub(crate) nodes: Vec<Arc<UpstreamNode>>,
    pub(crate) edge_urls: BTreeMap<DomainId, String>,
    /// The nodes of this domain as it last named them, without the seeds.
    pub(crate) registered_nodes: Vec<NodeAddress>,
    /// The time at which a node first told packs without a lease, if the router had none before.
    pub(crate) unconfirmed_since: Option<Instant>,
    lease_until: Option<Instant>,
    policy_cache: Arc<PolicyCache>,
}

/// The cache of resolved laws. Resolving is the expensive half of a decision.
#[derive(Default)]
struct PolicyCache(Mutex<HashMap<(Jurisdiction, Jurisdiction, Date), Arc<ApplicablePolicy>>>);

impl PolicyCache {
    fn get_or_insert_with(
        &self,
        key: (Jurisdiction, Jurisdiction, Date),
        make: impl FnOnce() -> ApplicablePolicy,
    ) -> Arc<ApplicablePolicy> {
        let mut cached = self.0.lock();
        if let Some(law) = cached.get(&key) {
            return Arc::clone(law);
        }
        let law = Arc::new(make());
        if cached.len() >= CACHED_POLICIES_MAX {
            cached.clear();
        }
        cached.insert(key, Arc::clone(&law));
        law
    }
}

impl ClusterView {
    /// Returns the version whose packs a node of `domain` need not send again.
    pub(crate) fn known_version(&self, domain: &DomainId) -> Option<u64> {
        (self.source_domain.as_ref() == Some(domain)).then_some(self.version)
    }

    /// The time left of the lease. `None` if it has run out.
    pub(crate) fn lease_left(&self, now: Instant) -> Option<Duration> {
        self.lease_until.and_then(|until| until.checked_duration_since(now))
    }

    /// Resolves the law for a home and a location. Without a lease both count as STRICT, whatever the packs say.
    pub(crate) fn resolve_policy(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        on: Date,
        now: Instant,
    ) -> Arc<ApplicablePolicy> {
        if self.lease_left(now).is_none() {
            return Arc::new(PackSet::empty().resolve_policy(home, location, on));
        }
        self.resolve_last_known(home, location, on)
    }

    /// Does the same without a lease too. The result only tells where events may wait.
    pub(crate) fn resolve_last_known(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        on: Date,
    ) -> Arc<ApplicablePolicy> {
        let key = (home.clone(), location.clone(), on);
        self.policy_cache.get_or_insert_with(key, || self.packs.resolve_policy(home, location, on))
    }

    /// Returns whether the cluster has a domain.
    pub(crate) fn has_domain(&self, domain: &DomainId) -> bool {
        self.edge_urls.contains_key(domain) || self.nodes.iter().any(|node| node.domain() == domain)
    }

    /// The domains with at least one node that is up.
    pub(crate) fn reachable_domains(&self) -> BTreeSet<DomainId> {
        let living = self.nodes.iter().filter(|node| node.health.is_up());
        living.map(|node| node.domain().clone()).collect()
    }

    /// All domains with nodes, lowest latency first.
    pub(crate) fn domains_by_latency(&self) -> Vec<DomainId> {
        let mut best: BTreeMap<&DomainId, f64> = BTreeMap::new();
        for node in &self.nodes {
            let latency = node.health.latency_s();
            let least = best.entry(node.domain()).or_insert(latency);
            *least = least.min(latency);
        }
        let mut order: Vec<_> = best.into_iter().collect();
        order.sort_by(|a, b| a.1.total_cmp(&b.1));
        order.into_iter().map(|(domain, _)| domain.clone()).collect()
    }
}

/// Holds the current view. A new view replaces it atomically.
pub(crate) struct ClusterViewCell {
    pub(crate) connector: Box<dyn NodeConnector>,
    local_domain: DomainId,
    seeds: Vec<NodeAddress>,
    edge_urls: BTreeMap<DomainId, String>,
    current: RwLock<Arc<ClusterView>>,
    /// Held during a renewal. An answer without packs fits only the view that asked for it.
    pub(crate) renewal: tokio::sync::Mutex<()>,
}

impl ClusterViewCell {
    pub(crate) fn new(
        connector: Box<dyn NodeConnector>,
        local_domain: DomainId,
        seeds: Vec<NodeAddress>,
        edge_urls: BTreeMap<DomainId, String>,
    ) -> Self {
        let view = ClusterView {
            version: 0,
            packs: PackSet::empty(),
            loaded_packs: Arc::new([]),
            public_drafts: Arc::new([]),
            suspensions: Arc::new([]),
            server_keys: Arc::default(),
            location_key: None,
            keys_asked_at: None,
            asked_at: None,
            own_packs: None,
            source_domain: None,
            nodes: connect_nodes(&*connector, &seeds, &[]),
            edge_urls: edge_urls.clone(),
            registered_nodes: Vec::new(),
            unconfirmed_since: None,
            lease_until: None,
            policy_cache: Arc::default(),
        };
        let current = RwLock::new(Arc::new(view));
        Self { connector, local_domain, seeds, edge_urls, current, renewal: Default::default() }
    }

    pub(crate) fn current(&self) -> Arc<ClusterView> {
        Arc::clone(&self.current.read())
    }

    /// Replaces the view with the answer of a node in `domain`. The lease counts from `asked`, when the request was
    /// sent. Returns false if the node grants no lease.
    ///
    /// The nodes of another domain keep the lease alive, and can make the packs stricter. They do not say where the
    /// nodes of this domain are, nor where users are sent with their tokens.
    pub(crate) fn apply_topology(
        &self,
        topology: edge::Topology,
        domain: &DomainId,
        asked: Instant,
    ) -> bool {
        if *domain == self.local_domain {
            self.connector.learn_trust(&topology);
        }
        // A node that has just started may not know the current packs, so it grants no lease. The router then
        // keeps its view until the current lease runs out.
        if topology.lease_ms == 0 {
            if *domain == self.local_domain {
                self.adopt_unconfirmed(topology);
            }
            return false;
        }
        let old = self.current();
        // A domain without nodes has no others to ask.
        let is_authority = *domain == self.local_domain
            || old.nodes.iter().all(|node| *node.domain() != self.local_domain);
        if !is_authority && old.own_packs.is_none() {
            return false;
        }
        let lease = Duration::from_millis(topology.lease_ms).min(LEASE_MAX);
        let mut view = ClusterView {
            version: topology.version,
            source_domain: Some(domain.clone()),
            nodes: self.merge_nodes(&topology.nodes, &old.nodes, is_authority),
            lease_until: Some(asked + lease),
            asked_at: Some(asked),
            ..ClusterView::clone(&old)
        };
        if let Some(key) = parse_location_key(&topology) {
            view.location_key = Some(key);
        }
        if is_authority {
            view.keys_asked_at = Some(asked);
            view.registered_nodes = self.parse_own_nodes(&topology.nodes);
            view.edge_urls = self.merge_edge_urls(topology.edges, &view.nodes);
            for node in &view.nodes {
                let site = &node.endpoint.site;
                let told = topology.nodes.iter().find(|told| {
                    told.name == site.name.as_str() && told.domain == site.domain.as_str()
                });
                // A seed that the cluster does not know may have been removed.
                node.health.set_draining(told.is_none_or(|told| told.draining));
            }
        }
        if old.known_version(domain) != Some(topology.version) {
            let (loaded_packs, packs) = read_packs(topology.packs, &topology.hosts);
            view.policy_cache = Arc::default();
            if let Some(own) = old.own_packs.as_ref()
                && !is_authority
            {
                view.packs = PackSet::for_rollout(own, &packs);
            } else {
                view.own_packs = Some(packs.clone());
                view.packs = packs;
                view.loaded_packs = loaded_packs.into();
                view.public_drafts = topology.public_drafts.into();
                view.suspensions = topology.suspensions.into();
                view.server_keys = Arc::new((topology.version, topology.server_keys));
            }
        }
        *self.current.write() = Arc::new(view);
        true
    }

    /// Takes the last knowledge of a node without a lease, unless the router ever had one. A router that starts while
    /// its domain lacks a quorum needs the API keys, and the homes of users.
    fn adopt_unconfirmed(&self, topology: edge::Topology) {
        let old = self.current();
        if old.own_packs.is_some() || topology.packs.is_empty() || old.version == topology.version {
            return;
        }
        let location_key = parse_location_key(&topology);
        let (_, packs) = read_packs(topology.packs, &topology.hosts);
        *self.current.write() = Arc::new(ClusterView {
            version: topology.version,
            packs,
            policy_cache: Arc::default(),
            server_keys: Arc::new((topology.version, topology.server_keys)),
            location_key,
            unconfirmed_since: Some(old.unconfirmed_since.unwrap_or_else(Instant::now)),
            ..ClusterView::clone(&old)
        });
        self.add_nodes(self.parse_own_nodes(&topology.nodes));
    }

    /// Adds nodes of this domain. They stay until the domain names its nodes with a lease.
    pub(crate) fn add_nodes(&self, mut nodes: Vec<NodeAddress>) {
        let mut view = ClusterView::clone(&self.current());
        nodes.retain(|new| {
            new.site.domain == self.local_domain
                && view.nodes.iter().all(|old| old.endpoint != *new)
        });
        view.nodes.extend(connect_nodes(&*self.connector, &nodes, &[]));
        *self.current.write() = Arc::new(view);
    }

    fn parse_own_nodes(&self, named: &[edge::TopologyNode]) -> Vec<NodeAddress> {
        let nodes = named.iter().filter_map(parse_node_address);
        nodes.filter(|node| node.site.domain == self.local_domain).collect()
    }

    fn merge_nodes(
        &self,
        named: &[edge::TopologyNode],
        old: &[Arc<UpstreamNode>],
        is_authority: bool,
    ) -> Vec<Arc<UpstreamNode>> {
        let mut wanted: Vec<NodeAddress> = named.iter().filter_map(parse_node_address).collect();
        if !is_authority {
            wanted.retain(|node| node.site.domain != self.local_domain);
            let own = old.iter().filter(|node| *node.domain() == self.local_domain);
            wanted.extend(own.map(|node| node.endpoint.clone()));
        }
        // Seed nodes stay in the list, even if the topology omits them or names another address. After a restart
        // of all nodes, a node may still report the old addresses of the others.
        let mut others: Vec<_> =
            self.seeds.iter().filter(|s| !wanted.contains(s)).cloned().collect();
        // A closed domain must not seem to be only down.
        others.retain(|seed| {
            seed.site.domain == self.local_domain
                || wanted.iter().any(|node| node.site.domain == seed.site.domain)
        });
        wanted.extend(others);
        connect_nodes(&*self.connector, &wanted, old)
    }

    fn merge_edge_urls(
        &self,
        named: BTreeMap<String, String>,
        nodes: &[Arc<UpstreamNode>],
    ) -> BTreeMap<DomainId, String> {
        // The settings may still name a domain that has closed.
        let mut edge_urls = self.edge_urls.clone();
        edge_urls.retain(|domain, _| {
            *domain == self.local_domain || nodes.iter().any(|node| node.domain() == domain)
        });
        for (domain, url) in named {
            match domain.parse() {
                Ok(domain) if is_base_url(&url) => drop(edge_urls.insert(domain, url)),
                _ => tracing::warn!(domain, "the topology names an edge that is not a URL"),
            }
        }
        edge_urls
    }
}

/// A node before release 0.8 sends no key.
fn parse_location_key(topology: &edge::Topology) -> Option<hmac::Key> {
    let key = &topology.location_key;
    (!key.is_empty()).then(|| hmac::Key::new(hmac::HMAC_SHA256, key))
}

fn parse_node_address(node: &edge::TopologyNode) -> Option<NodeAddress> {
    let site = NodeLocation {
        name: node.name.parse().ok()?,
        domain: node.domain.parse().ok()?,
        region: node.region.parse().ok()?,
    };
    Some(NodeAddress { site, address: node.address.parse().ok()? })
}

/// Opens channels to the `wanted` nodes. A node with an unchanged address keeps its channel and health.
fn connect_nodes(
    connector: &dyn NodeConnector,
    wanted: &[NodeAddress],
    old: &[Arc<UpstreamNode>],
) -> Vec<Arc<UpstreamNode>> {
    let mut nodes = Vec::with_capacity(wanted.len());
    for at in wanted {
        if let Some(kept) = old.iter().find(|node| node.endpoint == *at) {
            nodes.push(Arc::clone(kept));
            continue;
        }
        match connector.open_channel(at) {
            Ok(channel) => {
                let client = NodeClient::new(channel);
                let node =
                    UpstreamNode { endpoint: at.clone(), client, health: NodeHealth::default() };
                nodes.push(Arc::new(node));
            }
            Err(error) => tracing::error!(node = %at.site.name, error, "no channel to a node"),
        }
    }
    nodes
}

/// Parses the packs. A version at fault does not count.
fn read_packs(
    sources: Vec<String>,
    hosts: &BTreeMap<String, String>,
) -> (Vec<LoadedPack>, PackSet) {
    let mut loaded_packs = Vec::new();
    let mut candidates = Vec::new();
    for source in sources {
        match PackFile::parse(&source) {
            Ok(file) => {
                candidates.push(PackSource::Read(Arc::new(file.clone())));
                loaded_packs.push(LoadedPack { file, source });
            }
            Err(errors) => {
                tracing::error!(%errors, "a pack can't be read");
                candidates.extend(PackFile::guess_id(&source).map(PackSource::Unreadable));
            }
        }
    }
    let (packs, faults) = PackSet::compile_lenient(candidates);
    for fault in faults {
        tracing::error!(%fault, "a pack is at fault");
    }
    let parse = |(pack, host): (&String, &String)| pack.parse().ok().zip(host.parse().ok());
    (loaded_packs, packs.with_hosts(hosts.iter().filter_map(parse).collect()))
}

#[cfg(test)]
mod tests {
    use tonic::transport::Endpoint;

    use super::*;

    struct Lazily;

    impl NodeConnector for Lazily {
        fn open_channel(&self, _: &NodeAddress) -> Result<Channel, String> {
            Ok(Endpoint::from_static("http://127.0.0.1:1").connect_lazy())
        }
    }

    fn topology_node(name: &str, address: &str) -> edge::TopologyNode {
        let (domain, _) = name.split_once('-').unwrap();
        edge::TopologyNode {
            name: name.into(),
            domain: domain.into(),
            region: domain.into(),
            address: address.into(),
            ..edge::TopologyNode::default()
        }
    }

    fn open_view(seed: &edge::TopologyNode) -> ClusterViewCell {
        let seeds = vec![parse_node_address(seed).unwrap()];
        let local_domain = "eu".parse().unwrap();
        ClusterViewCell::new(Box::new(Lazily), local_domain, seeds, BTreeMap::new())
    }

    /// Applies the answer of a node in `domain`. Returns the addresses of all nodes and the URLs of all edges.
    fn apply(
        cluster_view: &ClusterViewCell,
        domain: &str,
        nodes: &[edge::TopologyNode],
        edge: &str,
    ) -> (Vec<String>, Vec<String>) {
        let topology = edge::Topology {
            version: 1,
            nodes: nodes.to_vec(),
            edges: [("eu".to_owned(), edge.to_owned())].into(),
            lease_ms: 1000,
            ..edge::Topology::default()
        };
        let domain = domain.parse().unwrap();
        assert!(cluster_view.apply_topology(topology, &domain, Instant::now()));
        let view = cluster_view.current();
        let addresses = view.nodes.iter().map(|node| node.endpoint.address.to_string()).collect();
        (addresses, view.edge_urls.values().cloned().collect())
    }

    #[tokio::test]
    async fn a_foreign_node_moves_neither_the_edges_nor_the_nodes_of_this_domain() {
        let own = topology_node("eu-1", "127.0.0.1:1");
        let cluster_view = open_view(&own);
        let known = apply(&cluster_view, "eu", &[own], "http://eu.example");
        assert_eq!(known, (vec!["127.0.0.1:1".to_owned()], vec!["http://eu.example".to_owned()]));
        let named = [topology_node("eu-1", "127.0.0.1:9"), topology_node("us-1", "127.0.0.1:2")];
        let (nodes, edges) = apply(&cluster_view, "us", &named, "http://elsewhere.example");
        assert_eq!(nodes, ["127.0.0.1:2", "127.0.0.1:1"]);
        assert_eq!(edges, ["http://eu.example"]);
    }

    #[tokio::test]
    async fn a_router_without_nodes_of_its_own_learns_from_others() {
        let foreign = topology_node("us-1", "127.0.0.1:2");
        let cluster_view = open_view(&foreign);
        let (_, edges) = apply(&cluster_view, "us", &[foreign], "http://eu.example");
        assert_eq!(edges, ["http://eu.example"]);
    }

    #[tokio::test]
    async fn the_seed_and_the_edge_of_a_closed_domain_are_forgotten() {
        let seeds = vec![parse_node_address(&topology_node("us-1", "127.0.0.1:2")).unwrap()];
        let edges = [("us".parse().unwrap(), "http://us.example".to_owned())].into();
        let cluster_view =
            ClusterViewCell::new(Box::new(Lazily), "eu".parse().unwrap(), seeds, edges);
        apply(&cluster_view, "eu", &[topology_node("eu-1", "127.0.0.1:1")], "http://eu.example");
        assert!(!cluster_view.current().has_domain(&"us".parse().unwrap()));
    }

    /// A regression test. After a power cut all nodes had restarted at new addresses. The first node to answer still
    /// reported the old ones, and the router called those for ever.
    #[tokio::test]
    async fn where_nodes_were_before_does_not_displace_where_the_configuration_says() {
        let cluster_view = open_view(&topology_node("eu-1", "127.0.0.1:2"));
        let addresses = |address: &str| {
            apply(&cluster_view, "eu", &[topology_node("eu-1", address)], "http://eu.example").0
        };
        assert_eq!(addresses("127.0.0.1:1"), ["127.0.0.1:1", "127.0.0.1:2"]);
        assert_eq!(addresses("127.0.0.1:2"), ["127.0.0.1:2"]);
    }

    #[tokio::test]
    async fn a_foreign_node_does_not_move_the_home_of_a_place() {
        let cluster_view = open_view(&topology_node("eu-1", "127.0.0.1:1"));
        let home_after = |domain: &str, version| {
            let pack = include_str!("../../../deploy/policies/EU.toml");
            let packs = vec![pack.replace("domain = \"eu\"", &format!("domain = \"{domain}\""))];
            let topology =
                edge::Topology { version, packs, lease_ms: 60_000, ..Default::default() };
            cluster_view.apply_topology(topology, &domain.parse().unwrap(), Instant::now());
            let place = "EU".parse().unwrap();
            let day = jiff::civil::date(2026, 7, 1);
            let now = Instant::now();
            cluster_view
                .current()
                .resolve_policy(&place, &place, day, now)
                .home
                .domain
                .clone()
                .map(String::from)
        };
        assert_eq!(home_after("us", 1), None);
        assert_eq!(home_after("eu", 1).as_deref(), Some("eu"));
        assert_eq!(home_after("us", 2), None);
        assert_eq!(home_after("eu", 2).as_deref(), Some("eu"));
    }

    #[tokio::test]
    async fn a_router_that_starts_without_a_quorum_learns_homes_and_keys_and_stays_strict() {
        let cluster_view = open_view(&topology_node("eu-1", "127.0.0.1:1"));
        let topology = edge::Topology {
            version: 1,
            packs: vec![include_str!("../../../deploy/policies/EU.toml").to_owned()],
            server_keys: vec![v1::ServerKey::default()],
            ..Default::default()
        };
        let place = "EU".parse().unwrap();
        let day = jiff::civil::date(2026, 7, 1);
        for (domain, is_taken) in [("us", false), ("eu", true)] {
            let now = Instant::now();
            assert!(!cluster_view.apply_topology(topology.clone(), &domain.parse().unwrap(), now));
            let view = cluster_view.current();
            assert_eq!(
                view.resolve_last_known(&place, &place, day).home.domain.is_some(),
                is_taken
            );
            assert_eq!(view.server_keys.1.len(), usize::from(is_taken));
            assert_eq!(view.resolve_policy(&place, &place, day, now).home.domain, None);
        }
    }
}
