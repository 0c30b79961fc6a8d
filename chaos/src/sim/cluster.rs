//! A simulated cluster: nodes in three domains, a router in each domain, and their keys, packs and network.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{NewToken, TokenMinter, TokenSettings, TokenVerifier};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::{Issuer, Jurisdiction, NodeName, Subject, UnixMillis};
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_ledger::{OWNERS_FILE, OwnersFile};
use bailiwick_net::trust::DomainTrust;
use bailiwick_net::{ProcessIdentity, ProcessRole, TrustBundle};
use bailiwick_node::config::{NodeConfig, RankingConfig, StorageSettings};
use bailiwick_node::learning::{LearningSettings, RetrainingSchedule};
use bailiwick_node_cluster::replication::SeedPeer;
use bailiwick_node_users::crypto::{SecretKey, keys};
use bailiwick_raft::types::LogVersion;
use bailiwick_router::{NodeAddress, RouterLimits, RouterParts, RoutingConfig};
use bailiwick_testkit::network::{LinkFaults, SimNetwork};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::{RngCore as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::SimError;
use super::node::{BEGIN_MS, SimNode, SimNodeSetup, read_clock};
use super::router::EmbeddedRouter;
use super::scenario::Scenario;
use super::staff::first_keys;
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
    NODES.into_iter().chain(MORE_NODES.into_iter().filter(move |_| scenario == Scenario::Moves))
}

/// The routers: name, domain, location.
pub const ROUTERS: [(&str, &str, &str); 3] =
    [("eu-edge-1", "eu", "EU-DE"), ("us-edge-1", "us", "US-CA"), ("in-edge-1", "in", "IN")];

macro_rules! packs {
    ($($name:literal),*) => {
        [$((
            $name,
            include_str!(concat!("../../../deploy/policies/", $name, ".toml")),
            include_str!(concat!("../../../core/tests/first_release/packs/", $name, ".toml")),
        )),*]
    };
}

/// The packs of these places: the name, the text of today, and that of the first release.
const PACKS: [(&str, &str, &str); 7] =
    packs!["EU", "EU-DE", "US", "US-CA.2026", "US-CA.2027", "IN.2011", "IN.2027"];

const CLUSTER: &str = "sim";
pub(super) const ISSUER: &str = "sim";
const AUDIENCE: &str = "bailiwick";
pub(super) const APP: &str = "demo";
/// The kind of service for which the pack of the EU sets a share of local items.
const SERVICE: Service = Service::VideoOnDemand;
const TOKEN_LIFE_S: u64 = 3600;
/// Tokens are valid from this long before the simulation, for clocks that are behind.
const TOKEN_BEGINS_S: i64 = 1800;
/// Small, so that snapshots, purges and new log segments happen all the time.
const SNAPSHOT_EVERY: u64 = 60;
const SEGMENT_BYTES: u64 = 64 << 10;
/// Short, so that faults hit expiry, conversion and rewrite.
const REWRITE_PERIOD: Duration = Duration::from_secs(3);
const STATE_CACHE_BYTES: u64 = 1 << 20;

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
}

/// The issuer of a simulation's tokens. Clones share it.
#[derive(Clone)]
pub struct SimTokens(Arc<TokenMinter>);

fn parse_node_name(text: &str) -> Result<NodeName, SimError> {
    text.parse().map_err(SimError::from_error)
}

/// Writes the signing key of all tokens. It protects nothing. It is always the same, so that traces are too.
fn write_signing_key(file: &Path) -> Result<(), SimError> {
    let prefix = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    let der = [&prefix[..], &[7; 32]].concat();
    let text = STANDARD.encode(der);
    fs::write(file, format!("-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----\n"))?;
    Ok(fs::set_permissions(file, fs::Permissions::from_mode(0o600))?)
}

/// The keys, packs and settings that exist before a node starts.
struct SimEnvironment {
    scenario: Scenario,
    root: PathBuf,
    bundle: Arc<TrustBundle>,
    tokens: TokenSettings,
    minter: TokenMinter,
}

impl SimEnvironment {
    fn create(root: &Path, seed: u64, scenario: Scenario) -> Result<Self, SimError> {
        let mut dice = ChaCha8Rng::seed_from_u64(seed ^ 0x6b65_7973);
        let mut bundle = TrustBundle {
            cluster: CLUSTER.parse().map_err(SimError::from_error)?,
            domains: BTreeMap::new(),
        };
        for (_, domain, _) in ROUTERS {
            let receipt_key = create_domain_keys(&root.join("keys").join(domain), &mut dice)?;
            let trust = DomainTrust { ca: Vec::new(), receipt_key };
            bundle.domains.insert(domain.parse().map_err(SimError::from_error)?, trust);
        }
        keys::create_cluster_secret(&root.join("cluster.key")).map_err(SimError::from_error)?;
        overwrite_key(&root.join("cluster.key"), &mut dice)?;
        write_law(root, scenario)?;
        let key = root.join("signing.pem");
        write_signing_key(&key)?;
        let issuer: Issuer = ISSUER.parse().map_err(SimError::from_error)?;
        let minter =
            TokenMinter::open(&key, issuer.clone(), AUDIENCE).map_err(SimError::from_error)?;
        let jwks = root.join("jwks.json");
        minter.write_jwks(&jwks).map_err(SimError::from_error)?;
        let tokens = TokenSettings::from_key_file(jwks, issuer, [(APP.to_owned(), SERVICE)].into());
        Ok(Self { scenario, root: root.to_owned(), bundle: Arc::new(bundle), tokens, minter })
    }

    fn build_node_setup(&self, at: u8, node: (&str, &str, &str)) -> Result<SimNodeSetup, SimError> {
        let (named, domain, region) = node;
        let identity = ProcessIdentity {
            cluster: self.bundle.cluster.clone(),
            domain: domain.parse().map_err(SimError::from_error)?,
            region: region.parse().map_err(SimError::from_error)?,
            role: ProcessRole::Node,
            name: parse_node_name(named)?,
        };
        let seeds =
            (0..).zip(list_nodes(self.scenario)).filter(|(_, (other, _, _))| *other != named);
        let seeds: Result<Vec<SeedPeer>, SimError> = seeds
            .map(|(at, (other, _, _))| {
                Ok(SeedPeer {
                    name: parse_node_name(other)?,
                    peer_address: peer_address(at).into(),
                })
            })
            .collect();
        let config = NodeConfig {
            data_dir: self.root.join("nodes").join(named),
            keys_dir: self.root.join("keys").join(domain),
            cluster_key: self.root.join("cluster.key"),
            credentials_dir: PathBuf::new(),
            trust_dir: self.root.clone(),
            policies_dir: Some(self.root.join("policies")),
            listen_peers: peer_address(at),
            listen_edge: edge_address(at),
            listen_admin: edge_address(at),
            advertise_peers: None,
            advertise_edge: None,
            seeds: seeds?,
            users_groups: if self.scenario == Scenario::Moves { 3 } else { 1 },
            edge_url: Some(format!("http://{domain}.edge.sim")),
            tokens: self.tokens.clone(),
            anonymous_service: SERVICE,
            state_cache_bytes: Some(STATE_CACHE_BYTES),
            snapshot_every: SNAPSHOT_EVERY,
            log_segment_bytes: SEGMENT_BYTES,
            // The shop starts short runs. An automatic one would have all rounds.
            learning: LearningSettings {
                schedule: RetrainingSchedule::NEVER,
                ..Default::default()
            },
            ranking: RankingConfig::default(),
            cluster: bailiwick_node::config::ClusterSettings {
                finalize_upgrades: true,
                ..Default::default()
            },
            storage: StorageSettings { rewrite_period: REWRITE_PERIOD, backup: None },
        };
        let bundle = Arc::clone(&self.bundle);
        Ok(SimNodeSetup {
            identity,
            peer_address: peer_address(at),
            edge_address: edge_address(at),
            config,
            bundle,
            first_log_version: LogVersion::NEWEST,
        })
    }
}

/// Writes the packs, and the first policy keys of `eu`. An upgrade begins with the packs of the first release.
fn write_law(root: &Path, scenario: Scenario) -> Result<(), SimError> {
    let dir = root.join("policies");
    fs::create_dir(&dir)?;
    for (pack, text, first_text) in PACKS {
        fs::write(dir.join(format!("{pack}.toml")), text)?;
        if scenario == Scenario::Upgrade {
            fs::write(dir.join(format!("{pack}.first.toml")), first_text)?;
        }
    }
    let owners = OwnersFile {
        domains: [("eu".parse().map_err(SimError::from_error)?, first_keys())].into(),
    };
    Ok(fs::write(root.join(OWNERS_FILE), toml::to_string(&owners).map_err(SimError::from_error)?)?)
}

/// Creates a domain's keys, and replaces them by keys from the seed. Returns the public key of its receipts.
fn create_domain_keys(folder: &Path, dice: &mut ChaCha8Rng) -> Result<[u8; 32], SimError> {
    let mut seed = [0; 32];
    dice.fill_bytes(&mut seed);
    let public = keys::create_with_receipt_seed(folder, &SecretKey::new(seed))
        .map_err(SimError::from_error)?;
    overwrite_key(&folder.join("epoch-1.key"), dice)?;
    overwrite_key(&folder.join("row.key"), dice)?;
    Ok(public)
}

fn overwrite_key(file: &Path, dice: &mut ChaCha8Rng) -> Result<(), SimError> {
    let mut key = [0; 32];
    dice.fill_bytes(&mut key);
    Ok(fs::write(file, key)?)
}

fn peer_address(at: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, at + 1)), 7000)
}

fn edge_address(at: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, at + 1)), 7001)
}

impl SimTokens {
    /// Mints a token of an adult who uses a general app.
    ///
    /// # Errors
    /// [`SimError`] if a name is not valid.
    pub fn mint(&self, subject: &str, home: &str, scopes: &str) -> Result<String, SimError> {
        let scopes: Result<_, _> = scopes.split_whitespace().map(str::parse).collect();
        let token = NewToken {
            subject: subject.parse::<Subject>().map_err(SimError::from_error)?,
            home: home.parse::<Jurisdiction>().map_err(SimError::from_error)?,
            azp: APP.to_owned(),
            age_band: AgeBand::Adult,
            scopes: scopes.map_err(SimError::from_error)?,
            child: None,
            lifetime_s: TOKEN_LIFE_S,
        };
        let begins = UnixMillis(BEGIN_MS - TOKEN_BEGINS_S * 1000);
        self.0.mint(&token, begins).map_err(SimError::from_error)
    }
}

impl SimCluster {
    /// Creates a cluster in the empty folder `root`. Its nodes do not run yet.
    ///
    /// # Errors
    /// [`SimError`] if a file can't be written.
    pub fn new(seed: u64, scenario: Scenario, root: &Path) -> Result<Self, SimError> {
        let environment = SimEnvironment::create(root, seed, scenario)?;
        let places = list_nodes(scenario)
            .chain(SPARE_NODES)
            .chain(ROUTERS)
            .map(|(n, d, _)| Ok((parse_node_name(n)?, d.to_owned())));
        let places: Result<BTreeMap<_, _>, SimError> = places.collect();
        let leak_detector = Arc::new(LeakDetector::new(places?));
        let net = SimNetwork::new(seed, LinkFaults::default());
        let detector = Arc::clone(&leak_detector);
        net.set_frame_tap(Box::new(move |from, to, bytes| {
            detector.inspect_traffic(&from.name, &to.name, bytes)
        }));
        let links = SimLinks::new(seed, net, Arc::clone(&leak_detector));
        let (trace, began) = (SimTrace::new(root), Instant::now());
        let (mut nodes, mut spare_nodes) = (BTreeMap::new(), Vec::new());
        for (at, place) in (0..).zip(list_nodes(scenario).chain(SPARE_NODES)) {
            let mut setup = environment.build_node_setup(at, place)?;
            let is_spare = SPARE_NODES.contains(&place);
            if at % 2 == 0 && !is_spare {
                setup.first_log_version = scenario.first_log_version();
            }
            let of = seed.wrapping_mul(0x9e37_79b9).wrapping_add(u64::from(at) << 32);
            let node = SimNode::new(setup, of, began, links.clone());
            if is_spare {
                spare_nodes.push(node);
            } else {
                nodes.insert(node.name().clone(), node);
            }
        }
        let tasks = TaskSupervisor::new();
        let routers = open_routers(&environment, &nodes, &links, began, &tasks)?;
        let tokens = SimTokens(Arc::new(environment.minter));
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
        })
    }

    /// Returns the nodes of a domain.
    pub fn nodes_in(&self, domain: &str) -> impl Iterator<Item = &SimNode> {
        self.nodes.values().filter(move |node| node.domain() == domain)
    }
}

fn open_routers(
    environment: &SimEnvironment,
    nodes: &BTreeMap<NodeName, SimNode>,
    links: &SimLinks,
    began: Instant,
    tasks: &TaskSupervisor,
) -> Result<BTreeMap<String, Arc<EmbeddedRouter>>, SimError> {
    let address = |node: &SimNode| {
        let identity = &node.setup().identity;
        let (name, domain) = (identity.name.clone(), identity.domain.clone());
        let site = NodeLocation { name, domain, region: identity.region.clone() };
        NodeAddress { site, address: node.setup().edge_address.into() }
    };
    let mut routers = BTreeMap::new();
    for (router, domain, location) in ROUTERS {
        let clock = move || read_clock(began);
        let tokens =
            TokenVerifier::open(environment.tokens.clone()).map_err(SimError::from_error)?;
        let parts = RouterParts {
            local_domain: domain.parse().map_err(SimError::from_error)?,
            routing: RoutingConfig {
                location: location.parse().map_err(SimError::from_error)?,
                seeds: nodes.values().map(address).collect(),
                edge_urls: BTreeMap::new(),
                address_places: None,
                trusted_proxies: Vec::new(),
                limits: RouterLimits::default(),
            },
            tokens: Arc::new(tokens),
            connector: Box::new(SimNodeConnector {
                wires: links.clone(),
                router: parse_node_name(router)?,
            }),
            clock: Arc::new(clock),
        };
        routers
            .insert(domain.to_owned(), Arc::new(EmbeddedRouter::open(parts, &tasks.child(router))));
    }
    Ok(routers)
}
