//! A simulated cluster: nodes in three domains, a router in each domain, and their keys, packs and network.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{NewToken, TokenMinter, TokenVerifier};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::{DomainId, Jurisdiction, NodeName, Subject, UnixMillis};
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_core::time::DAY_MS;
use bailiwick_ledger::{OWNERS_FILE, OwnersFile};
use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_raft::types::LogVersion;
use bailiwick_router::{NodeAddress, RouterLimits, RouterParts, RoutingConfig};
use bailiwick_testkit::network::{Distance, LinkFaults, SimNetwork};
use bailiwick_testnode::{APP, ClusterFiles, DomainRoots, NodePlace, NodePlan};
use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::SimError;
use super::node::{BEGIN_MS, SimNode, read_clock};
use super::router::EmbeddedRouter;
use super::scale::{HUNDRED_NODES, TWELVE_DOMAINS, USERS_GROUPS};
use super::scenario::Scenario;
use super::staff::{FIRST_US_PERSON, first_keys};
use super::tap::LeakDetector;
use super::trace::SimTrace;
use super::wire::{SimLinks, SimNodeConnector};

/// The nodes: name, domain, region.
pub const NODES: [(&str, &str, &str); 7] = [
    ("eu-west-1", "eu", "eu-west"),
    ("eu-north-2", "eu", "eu-north"),
    ("eu-west-3", "eu", "eu-west"),
    ("us-east-1", "us", "us-east"),
    ("us-west-2", "us", "us-west"),
    ("us-east-3", "us", "us-east"),
    ("in-south-1", "in", "in-south"),
];

/// The nodes that `eu` also has where its groups move.
const MORE_NODES: [(&str, &str, &str); 2] =
    [("eu-north-4", "eu", "eu-north"), ("eu-south-5", "eu", "eu-south")];

/// The nodes that join `in` after the faults. Its only node could not lose its disk without them.
const SPARE_NODES: [(&str, &str, &str); 2] =
    [("in-west-2", "in", "in-west"), ("in-south-3", "in", "in-south")];

fn list_nodes(
    scenario: Scenario,
) -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let mut nodes = NODES.to_vec();
    match scenario {
        Scenario::Twins | Scenario::RankedTwins => {
            nodes.retain(|(name, domain, _)| *domain != "in" && name.ends_with('1'))
        }
        Scenario::DaysOfTwo | Scenario::LargeTwins => {
            nodes.retain(|(_, domain, _)| *domain != "in")
        }
        Scenario::Moves => nodes.extend(MORE_NODES),
        Scenario::HundredNodes => {
            nodes = HUNDRED_NODES.iter().map(|it| (&*it.name, it.domain, &*it.region)).collect();
        }
        _ => {}
    }
    nodes.into_iter()
}

/// The routers: name, domain, location.
pub const ROUTERS: [(&str, &str, &str); 3] =
    [("eu-edge-1", "eu", "EU-DE"), ("us-edge-1", "us", "US-CA"), ("in-edge-1", "in", "IN")];

macro_rules! packs {
    ($($name:literal),*) => {
        [$((
            $name,
            include_str!(concat!("../../../deploy/policies/", $name, ".toml")),
            include_str!(concat!("../../../crates/core/tests/first_release/packs/", $name, ".toml")),
        )),*]
    };
}

/// The packs of these places: the name, the text of today, and that of the first release.
const PACKS: [(&str, &str, &str); 7] =
    packs!["EU", "EU-DE", "US", "US-CA.2026", "US-CA.2027", "IN.2011", "IN.2027"];

/// The name of the cluster, and of the issuer of its tokens.
pub(super) const ISSUER: &str = "sim";
/// The kind of service for which the pack of the EU sets a share of local items.
const SERVICE: Service = Service::VideoOnDemand;
const TOKEN_LIFE_S: u64 = 3600;
/// Tokens are valid from this long before each day of the simulation, for clocks that are behind.
const TOKEN_BEGINS_S: i64 = 1800;
/// Small, so that snapshots, purges and new log segments happen all the time.
const SNAPSHOT_EVERY: u64 = 60;
const SEGMENT_BYTES: u64 = 64 << 10;
/// Short, so that faults hit expiry, conversion and rewrite.
const REWRITE_PERIOD: Duration = Duration::from_secs(3);

/// With this share of the time, the lists are built a second after an event.
const TWINS_LISTS_SHARE: f64 = 0.25;

/// The round trips between domains, from neighbors to opposite sides of the earth.
const ROUND_TRIPS_MS: std::ops::RangeInclusive<u64> = 10..=350;
/// The largest share of packets that a link between domains loses.
const LOSS_RATE_MAX: f64 = 0.05;

/// A simulated cluster.
pub struct SimCluster {
    /// The seed of all random choices.
    pub seed: u64,
    /// The trace of the run.
    pub trace: SimTrace,
    /// The nodes, by name.
    pub nodes: BTreeMap<NodeName, SimNode>,
    /// The nodes that have not joined yet.
    pub spare_nodes: Vec<SimNode>,
    /// The routers, by domain.
    pub routers: BTreeMap<String, Arc<EmbeddedRouter>>,
    /// The links between all processes.
    pub links: SimLinks,
    /// The tap on all links and disks.
    pub leak_detector: Arc<LeakDetector>,
    /// The tasks of routers and observers.
    pub tasks: TaskSupervisor,
    /// The start of the run.
    pub began: Instant,
    /// The issuer of all tokens.
    pub tokens: SimTokens,
    /// The roots that vouch for later receipt keys.
    pub roots: DomainRoots,
}

/// The issuer of a simulation's tokens. Clones share it.
#[derive(Clone)]
pub struct SimTokens {
    minter: Arc<TokenMinter>,
    began: Instant,
}

fn parse_node_name(text: &str) -> Result<NodeName, SimError> {
    text.parse().map_err(SimError::from_error)
}

/// Writes the keys and packs that exist before a node starts.
fn create_files(root: &Path, seed: u64, scenario: Scenario) -> Result<ClusterFiles, SimError> {
    let mut dice = ChaCha8Rng::seed_from_u64(seed ^ 0x6b65_7973);
    let draw_key = || {
        let mut key = [0; 32];
        dice.fill_bytes(&mut key);
        key
    };
    let mut domains = ROUTERS.map(|(_, domain, _)| domain).to_vec();
    if scenario == Scenario::HundredNodes {
        domains = TWELVE_DOMAINS.to_vec();
    }
    let files = ClusterFiles::create(root, ISSUER, &domains, SERVICE, draw_key);
    let files = files.map_err(SimError::from_error)?;
    write_law(root, scenario)?;
    Ok(files)
}

fn number_places(
    nodes: impl Iterator<Item = (&'static str, &'static str, &'static str)>,
) -> impl Iterator<Item = NodePlace<'static>> {
    (0..).zip(nodes).map(|(number, (name, domain, region))| NodePlace {
        number,
        name,
        domain,
        region,
    })
}

fn plan_node(
    files: &ClusterFiles,
    place: NodePlace<'_>,
    scenario: Scenario,
) -> Result<NodePlan, SimError> {
    let members: Vec<_> = number_places(list_nodes(scenario)).collect();
    let mut plan = files.plan_node(place, &members).map_err(SimError::from_error)?;
    // The observers of the twin worlds read the file that a regulator gets.
    plan.render_report = bailiwick_pages::console::render_audit_file;
    let config = &mut plan.config;
    config.edge_url = Some(domain_edge_url(place.domain));
    // The shop starts short runs. An automatic one would have all rounds.
    config.learning.schedule = RetrainingSchedule::NEVER;
    config.cluster.finalize_upgrades = true;
    if scenario == Scenario::HundredNodes {
        config.users_groups = USERS_GROUPS;
    } else if scenario.has_twins() {
        config.users_groups = if scenario == Scenario::LargeTwins { 2 } else { 1 };
        config.log_segment_bytes = SEGMENT_BYTES;
        config.learning.lists_share = TWINS_LISTS_SHARE;
    } else {
        config.users_groups = if scenario == Scenario::Moves { 3 } else { 1 };
        config.snapshot_every = SNAPSHOT_EVERY;
        config.log_segment_bytes = SEGMENT_BYTES;
        config.storage.rewrite_period = REWRITE_PERIOD;
    }
    Ok(plan)
}

/// Writes the packs, and the first policy keys of `eu`. An upgrade begins with the packs of the first release.
fn write_law(root: &Path, scenario: Scenario) -> Result<(), SimError> {
    let dir = root.join("policies");
    for (pack, text, first_text) in PACKS {
        fs::write(dir.join(format!("{pack}.toml")), text)?;
        if scenario == Scenario::Upgrade {
            fs::write(dir.join(format!("{pack}.first.toml")), first_text)?;
        }
    }
    let mut owners = OwnersFile {
        domains: [("eu".parse().map_err(SimError::from_error)?, first_keys(0))].into(),
    };
    if scenario.has_twins() {
        owners
            .domains
            .insert("us".parse().map_err(SimError::from_error)?, first_keys(FIRST_US_PERSON));
    }
    Ok(fs::write(root.join(OWNERS_FILE), toml::to_string(&owners).map_err(SimError::from_error)?)?)
}

impl SimTokens {
    /// Mints a token of an adult who uses a general app.
    ///
    /// # Errors
    /// [`SimError`] if a name is not valid.
    pub fn mint(&self, subject: &str, home: &str, scopes: &str) -> Result<String, SimError> {
        let days = (read_clock(self.began).0 - BEGIN_MS) / DAY_MS;
        let begins = UnixMillis(BEGIN_MS + days * DAY_MS - TOKEN_BEGINS_S * 1000);
        self.minter
            .mint(&Self::describe_adult(subject, home, scopes)?, begins)
            .map_err(SimError::from_error)
    }

    /// Mints a token that is issued at this moment.
    pub(super) fn mint_now(
        &self,
        subject: &str,
        home: &str,
        scopes: &str,
        age_band: AgeBand,
    ) -> Result<String, SimError> {
        let token = NewToken { age_band, ..Self::describe_adult(subject, home, scopes)? };
        self.minter.mint(&token, read_clock(self.began)).map_err(SimError::from_error)
    }

    fn describe_adult(subject: &str, home: &str, scopes: &str) -> Result<NewToken, SimError> {
        let scopes: Result<_, _> = scopes.split_whitespace().map(str::parse).collect();
        Ok(NewToken {
            subject: subject.parse::<Subject>().map_err(SimError::from_error)?,
            home: home.parse::<Jurisdiction>().map_err(SimError::from_error)?,
            azp: APP.to_owned(),
            age_band: AgeBand::Adult,
            scopes: scopes.map_err(SimError::from_error)?,
            child: None,
            lifetime_s: TOKEN_LIFE_S,
        })
    }
}

impl SimCluster {
    /// Creates a cluster in the empty folder `root`. Its nodes do not run yet.
    ///
    /// # Errors
    /// [`SimError`] if a file can't be written.
    pub fn new(seed: u64, scenario: Scenario, root: &Path) -> Result<Self, SimError> {
        let files = create_files(root, seed, scenario)?;
        let places = list_nodes(scenario)
            .chain(SPARE_NODES)
            .chain(ROUTERS)
            .map(|(n, d, _)| Ok((parse_node_name(n)?, d.to_owned())));
        let places: Result<BTreeMap<_, _>, SimError> = places.collect();
        let leak_detector = Arc::new(LeakDetector::new(places?, root));
        let net = SimNetwork::new(seed, LinkFaults::default());
        let detector = Arc::clone(&leak_detector);
        net.set_frame_tap(Box::new(move |from, to, bytes| {
            detector.inspect_traffic(&from.name, &to.name, bytes)
        }));
        let links = SimLinks::new(seed, net, Arc::clone(&leak_detector));
        let trace = SimTrace::new(root);
        let began = Instant::now();
        let mut nodes = BTreeMap::new();
        let mut spare_nodes = Vec::new();
        for place in number_places(list_nodes(scenario).chain(SPARE_NODES)) {
            let at = place.number;
            let is_spare = SPARE_NODES.contains(&(place.name, place.domain, place.region));
            let plan = plan_node(&files, place, scenario)?;
            let is_old = at % 2 == 0 && !is_spare;
            let log_version =
                if is_old { scenario.first_log_version() } else { LogVersion::NEWEST };
            let of = seed.wrapping_mul(0x9e37_79b9).wrapping_add(u64::from(at) << 32);
            let node = SimNode::new(plan, log_version, of, began, links.clone());
            if is_spare {
                spare_nodes.push(node);
            } else {
                nodes.insert(node.name().clone(), node);
            }
        }
        let tasks = TaskSupervisor::new();
        let routers = open_routers(&files, scenario, &nodes, &links, began, &tasks)?;
        let tokens = SimTokens { minter: files.minter, began };
        Ok(Self {
            seed,
            trace,
            nodes,
            spare_nodes,
            routers,
            links,
            leak_detector,
            tasks,
            began,
            tokens,
            roots: files.roots,
        })
    }

    /// Draws the distance between each two domains that have a router.
    pub(super) fn draw_distances(&self) -> Result<(), SimError> {
        let mut dice = ChaCha8Rng::seed_from_u64(self.seed ^ 0x6661_7221);
        let mut earlier: Vec<DomainId> = Vec::new();
        for (_, domain, _) in ROUTERS {
            let domain = domain.parse().map_err(SimError::from_error)?;
            for other in &earlier {
                let distance = Distance {
                    round_trip: Duration::from_millis(dice.random_range(ROUND_TRIPS_MS)),
                    loss_rate: dice.random_range(0.0..LOSS_RATE_MAX),
                };
                self.trace.add_line(format_args!("{other} to {domain}: {distance:.3?}"));
                self.links.node_network().set_distance(other, &domain, distance);
            }
            earlier.push(domain);
        }
        Ok(())
    }

    /// Returns the nodes of a domain.
    pub fn nodes_in(&self, domain: &str) -> impl Iterator<Item = &SimNode> {
        self.nodes.values().filter(move |node| node.domain() == domain)
    }
}

fn node_to_address(node: &SimNode) -> NodeAddress {
    let plan = node.setup();
    NodeAddress { site: plan.identity.to_node_location(), address: plan.config.listen_edge.into() }
}

/// Returns the public address of a domain.
pub(super) fn domain_edge_url(domain: &str) -> String {
    format!("http://{domain}.edge.sim")
}

/// Returns the address that a router has for itself. That of `us` stands behind its domain's, as all of a former
/// release do.
pub(super) fn own_edge_url(router: &str, scenario: Scenario) -> Option<String> {
    let is_new = scenario.first_log_version() == LogVersion::NEWEST;
    (is_new && router != "us-edge-1").then(|| format!("http://{router}.sim"))
}

fn open_routers(
    files: &ClusterFiles,
    scenario: Scenario,
    nodes: &BTreeMap<NodeName, SimNode>,
    links: &SimLinks,
    began: Instant,
    tasks: &TaskSupervisor,
) -> Result<BTreeMap<String, Arc<EmbeddedRouter>>, SimError> {
    let mut routers = BTreeMap::new();
    for (number, (router, domain, location)) in (0..).zip(ROUTERS) {
        let Some(node) = nodes.values().find(|node| node.domain() == domain) else { continue };
        let region = node.setup().identity.region.as_str();
        let peer = files.certify_router(NodePlace { number, name: router, domain, region });
        let tokens = TokenVerifier::open(files.tokens.clone()).map_err(SimError::from_error)?;
        let parts = RouterParts {
            local_domain: domain.parse().map_err(SimError::from_error)?,
            routing: RoutingConfig {
                location: location.parse().map_err(SimError::from_error)?,
                seeds: nodes.values().map(node_to_address).collect(),
                edge_urls: BTreeMap::new(),
                own_edge_url: own_edge_url(router, scenario),
                nodes_file: None,
                address_places: None,
                trusted_proxies: Vec::new(),
                limits: RouterLimits::default(),
            },
            tokens: Arc::new(tokens),
            connector: Box::new(SimNodeConnector {
                wires: links.clone(),
                router: peer.map_err(SimError::from_error)?,
            }),
            clock: Arc::new(move || read_clock(began)),
        };
        routers
            .insert(domain.to_owned(), Arc::new(EmbeddedRouter::open(parts, &tasks.child(router))));
    }
    Ok(routers)
}
