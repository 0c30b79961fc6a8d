//! The configuration of a node. It turns raw text into checked values, and reports all errors at once.

mod cluster;
mod learning;
mod ranking;
mod storage;

use std::net::SocketAddr;
use std::path::PathBuf;

use bailiwick_auth::{RawTokens, TokenSettings};
use bailiwick_base::config_file::read_config_file;
use bailiwick_core::ids::{DomainId, GroupId, NodeName};
use bailiwick_core::policy::Service;
use bailiwick_net::resolve::resolve_listen_address;
use bailiwick_proto::address::HostAddress;
use bailiwick_raft::store::StoreOptions;
use schemars::JsonSchema;
use serde::Deserialize;

pub use self::cluster::{ClusterSettings, RawCluster};
pub use self::learning::RawLearning;
pub use self::ranking::{RankingConfig, RawRanking, ValueBounds};
pub use self::storage::{RawStorage, StorageSettings};
use bailiwick_node_cluster::replication::SeedPeer;
use bailiwick_node_users::PlayWeighting;
use bailiwick_node_users::crypto::{KeyFolder, VaultTransit};

use crate::learning::LearningSettings;

/// The default number of users groups in a domain.
pub const USERS_GROUPS_DEFAULT: u16 = 2;
/// The default number of log entries after which a group makes a snapshot.
const SNAPSHOT_EVERY_DEFAULT: u64 = 10_000;
const SNAPSHOT_EVERY_MIN: u64 = 10;
const LOG_SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;
const LOG_SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// The settings of a node. None says where the node stands: only its certificate does.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// The folder for log, state, snapshots, models and decisions. Every write waits for a sync of its disk.
    #[schemars(example = &"/var/lib/bailiwick")]
    pub data_dir: PathBuf,
    /// The folder of the domain's keys. It can't be inside `data_dir`, so that a copied disk has no keys.
    #[schemars(example = &"/etc/bailiwick/keys")]
    pub keys_dir: PathBuf,
    /// The file with the cluster's secret, outside `data_dir` too.
    #[schemars(example = &"/etc/bailiwick/cluster.key")]
    pub cluster_key: PathBuf,
    /// The folder with `cert.pem` and `key.pem`. The node reads it again when it changes, and renews what `join` got.
    #[schemars(example = &"/etc/bailiwick/identity")]
    pub credentials_dir: PathBuf,
    /// The folder with `trust.toml`, the CAs that it names, and `owners.toml`. New CAs count without a restart.
    #[schemars(example = &"/etc/bailiwick/trust")]
    pub trust_dir: PathBuf,
    /// The folder with policy packs to propose at the start. A domain needs one node with it until it has policy keys.
    #[schemars(example = &"/usr/share/bailiwick/policies")]
    pub policies_dir: Option<PathBuf>,
    /// The addresses to listen on.
    pub listen: RawListen,
    /// The addresses that others dial, if they differ from `listen`. Host names are looked up at each dial.
    #[serde(default)]
    pub advertise: RawAdvertise,
    /// The peers to contact first. Without `cluster.founding_permit`, a new cluster begins once all have answered.
    #[serde(default)]
    pub seeds: Vec<RawSeed>,
    /// The number of Raft groups that share the domain's users, 1 to 256. Each stands on three nodes.
    /// `cluster init` sets 12. Once the domain exists, only `restore --groups` changes it.
    #[schemars(extend("default" = USERS_GROUPS_DEFAULT))]
    pub users_groups: Option<u16>,
    /// The public URL of the domain's routers. Other domains send its users there.
    #[schemars(example = &"https://eu.example.org")]
    pub edge: Option<String>,
    /// The tokens that count. Give all nodes and routers the same table, since each checks tokens itself.
    pub tokens: RawTokens,
    /// The page cache of each group's changed rows, in bytes. The system caches the files too, so a small one suffices.
    #[schemars(extend("default" = StoreOptions::default().cache_bytes))]
    pub state_cache_bytes: Option<u64>,
    /// The log entries between two snapshots of a group, at least 10. Fewer shorten a start and cost more writes.
    /// A snapshot also follows 16 MiB of changes.
    #[schemars(extend("default" = SNAPSHOT_EVERY_DEFAULT))]
    pub snapshot_every: Option<u64>,
    /// The size at which the log begins a new file, at least 64 KiB. The log frees room a whole file at a time.
    #[schemars(extend("default" = LOG_SEGMENT_BYTES_DEFAULT))]
    pub log_segment_bytes: Option<u64>,
    /// The settings for founding, voters, certificates and upgrades.
    #[serde(default)]
    pub cluster: RawCluster,
    /// Expiry, the daily rewrite, and the backup. Set the same values on all nodes of a domain.
    #[serde(default)]
    pub storage: RawStorage,
    /// Vault's transit engine, to wrap epoch keys. Without it they are stored in `keys_dir` unwrapped.
    pub vault: Option<VaultTransit>,
    /// Training. Any node may act for its domain, so set the same values on all.
    #[serde(default)]
    pub learning: RawLearning,
    /// The objectives for ranking besides relevance. The four weights together are at most 1.
    #[serde(default)]
    pub ranking: RawRanking,
}

/// The addresses to listen on, as text.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawListen {
    /// The UDP address for the nodes of all domains. It asks for a certificate.
    #[schemars(example = &"10.0.1.11:7000")]
    pub peers: String,
    /// The TCP address for routers, operators and joining machines. It asks for a certificate.
    #[schemars(example = &"10.0.1.11:7100")]
    pub edge: String,
    /// The TCP address for `/livez`, `/readyz` and `/metrics`. It asks for nothing, and tells of no user.
    #[schemars(example = &"127.0.0.1:7200")]
    pub admin: String,
}

/// The addresses that others must use, as text.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawAdvertise {
    /// The address of `listen.peers` for other nodes. Set it behind NAT, or if the machine's address may change.
    #[schemars(example = &"eu-west-1.example.org:7000")]
    pub peers: Option<String>,
    /// The address of `listen.edge` for routers and operators.
    #[schemars(example = &"eu-west-1.example.org:7100")]
    pub edge: Option<String>,
}

/// A peer to contact first.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawSeed {
    /// The name in the peer's certificate. Names may repeat in different domains.
    #[schemars(example = &"eu-west-2")]
    pub name: String,
    /// The address where the peer listens for other nodes.
    #[schemars(example = &"eu-west-2.example.org:7000")]
    pub peers: String,
}

/// The checked configuration.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The folder for log, state and snapshots.
    pub data_dir: PathBuf,
    /// The folder of the domain's keys.
    pub keys_dir: PathBuf,
    /// The file with the cluster's secret.
    pub cluster_key: PathBuf,
    /// The folder with `cert.pem` and `key.pem`.
    pub credentials_dir: PathBuf,
    /// The folder with `trust.toml` and the CAs that it names.
    pub trust_dir: PathBuf,
    /// The folder with policy packs to propose at the start.
    pub policies_dir: Option<PathBuf>,
    /// The UDP address for peers.
    pub listen_peers: SocketAddr,
    /// The TCP address for routers.
    pub listen_edge: SocketAddr,
    /// The TCP address for operators.
    pub listen_admin: SocketAddr,
    /// The address that peers must use, if it differs from the bound one.
    pub advertise_peers: Option<HostAddress>,
    /// The address that routers must use, if it differs from the bound one.
    pub advertise_edge: Option<HostAddress>,
    /// The peers to contact first.
    pub seeds: Vec<SeedPeer>,
    /// The number of users groups in the domain.
    pub users_groups: u16,
    /// The public URL of the domain's routers.
    pub edge_url: Option<String>,
    /// The router of `bailiwick serve`. Links to *My data* begin with it while the domain has no public URL.
    pub local_edge_url: Option<String>,
    /// The settings that decide which tokens are accepted.
    pub tokens: TokenSettings,
    /// The kind of service of requests without a token.
    pub anonymous_service: Service,
    /// The size of the state's page cache, in bytes.
    pub state_cache_bytes: Option<u64>,
    /// The number of log entries after which a group makes a snapshot and purges its log.
    pub snapshot_every: u64,
    /// The size in bytes at which the log begins a new segment.
    pub log_segment_bytes: u64,
    /// The settings for learning.
    pub learning: LearningSettings,
    /// The objectives for ranking besides relevance.
    pub ranking: RankingConfig,
    /// The way in which popularity counts plays.
    pub play_weighting: PlayWeighting,
    /// The settings of the cluster's life.
    pub cluster: ClusterSettings,
    /// The settings of expiry, rewrite and backup.
    pub storage: StorageSettings,
}

impl NodeConfig {
    /// Returns the groups of a node in that domain.
    pub fn list_groups(&self, domain: &DomainId) -> Vec<GroupId> {
        let users =
            (0..self.users_groups).map(|number| GroupId::Users { domain: domain.clone(), number });
        [GroupId::Control, GroupId::Catalog(0)].into_iter().chain(users).collect()
    }

    /// Returns the files of the domain's keys.
    pub fn key_folder(&self) -> KeyFolder {
        let vault = self.cluster.vault.clone();
        KeyFolder { dir: self.keys_dir.clone(), cluster_key: self.cluster_key.clone(), vault }
    }
}

/// All errors of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the configuration has {} errors:\n{}", .0.len(), .0.join("\n"))]
pub struct ConfigErrors(pub Vec<String>);

impl RawConfig {
    /// Reads a TOML file. Environment variables that begin with `BAILIWICK_NODE_` override it.
    ///
    /// # Errors
    /// [`ConfigErrors`], which name the fields.
    #[inline] // The large reader is then compiled with the command line, which is not optimized for speed.
    pub fn load(path: &std::path::Path) -> Result<Self, ConfigErrors> {
        read_config_file(path, "BAILIWICK_NODE_").map_err(|errors| {
            let one_line = |error: String| format!("  {}", error.replace("\n  from ", ", from "));
            ConfigErrors(errors.into_iter().map(|error| one_line(error.to_string())).collect())
        })
    }
}

/// Collects errors while fields are parsed.
#[derive(Default)]
struct ErrorCollector(Vec<String>);

impl ErrorCollector {
    fn ok_or_record<T, E: std::fmt::Display>(
        &mut self,
        field: &str,
        found: Result<T, E>,
    ) -> Option<T> {
        found.map_err(|error| self.0.push(format!("  {field}: {error}"))).ok()
    }
}

fn parse_address(errors: &mut ErrorCollector, field: &str, text: &str) -> Option<HostAddress> {
    errors.ok_or_record(field, text.parse().map_err(|error| format!("`{text}`: {error}")))
}

fn parse_listen_address(
    errors: &mut ErrorCollector,
    field: &str,
    text: &str,
) -> Option<SocketAddr> {
    errors.ok_or_record(field, resolve_listen_address(text))
}

fn parse_seeds(errors: &mut ErrorCollector, raw: Vec<RawSeed>) -> Vec<SeedPeer> {
    let mut seeds = Vec::new();
    for (at, seed) in raw.into_iter().enumerate() {
        let name = errors.ok_or_record(&format!("seeds[{at}].name"), seed.name.parse::<NodeName>());
        let peer_address = parse_address(errors, &format!("seeds[{at}].peers"), &seed.peers);
        if let (Some(name), Some(peer_address)) = (name, peer_address) {
            seeds.push(SeedPeer { name, peer_address });
        }
    }
    seeds
}

fn parse_tokens(errors: &mut ErrorCollector, raw: RawTokens) -> Option<(TokenSettings, Service)> {
    let settings = TokenSettings::try_from(&raw).map_err(|problems| {
        errors
            .0
            .extend(problems.iter().map(|found| format!("  {}: {}", found.field, found.problem)));
    });
    let service = settings.as_ref().map_or(Service::General, TokenSettings::service);
    let anonymous = raw.anonymous_service.unwrap_or_else(|| service.to_string());
    let anonymous = errors.ok_or_record("tokens.anonymous_service", anonymous.parse())?;
    Some((settings.ok()?, anonymous))
}

impl TryFrom<RawConfig> for NodeConfig {
    type Error = ConfigErrors;

    fn try_from(raw: RawConfig) -> Result<Self, ConfigErrors> {
        let mut errors = ErrorCollector::default();
        let listen_peers = parse_listen_address(&mut errors, "listen.peers", &raw.listen.peers);
        let listen_edge = parse_listen_address(&mut errors, "listen.edge", &raw.listen.edge);
        let listen_admin = parse_listen_address(&mut errors, "listen.admin", &raw.listen.admin);
        let mut parse_advertised = |field: &str, text: Option<String>| {
            text.and_then(|text| parse_address(&mut errors, field, &text))
        };
        let advertise_peers = parse_advertised("advertise.peers", raw.advertise.peers);
        let advertise_edge = parse_advertised("advertise.edge", raw.advertise.edge);
        let seeds = parse_seeds(&mut errors, raw.seeds);
        let tokens = parse_tokens(&mut errors, raw.tokens);
        let users_groups = raw.users_groups.unwrap_or(USERS_GROUPS_DEFAULT);
        if users_groups == 0 || users_groups > 256 {
            errors.0.push(format!("  users_groups: {users_groups} is not 1 to 256"));
        }
        let snapshot_every = raw.snapshot_every.unwrap_or(SNAPSHOT_EVERY_DEFAULT);
        if snapshot_every < SNAPSHOT_EVERY_MIN {
            errors.0.push(format!(
                "  snapshot_every: {snapshot_every} entries are fewer than {SNAPSHOT_EVERY_MIN}"
            ));
        }
        let log_segment_bytes = raw.log_segment_bytes.unwrap_or(LOG_SEGMENT_BYTES_DEFAULT);
        if log_segment_bytes < LOG_SEGMENT_BYTES_MIN {
            errors.0.push(format!(
                "  log_segment_bytes: {log_segment_bytes} are fewer than {LOG_SEGMENT_BYTES_MIN}"
            ));
        }
        let learning = learning::parse_learning(&mut errors, &raw.learning);
        let ranking = RankingConfig::from_raw(&mut errors, &raw.ranking);
        let play_weighting = if raw.ranking.weigh_plays == Some(false) {
            PlayWeighting::Alike
        } else {
            PlayWeighting::ByShare
        };
        let cluster = cluster::parse_cluster(&mut errors, raw.cluster, raw.vault);
        let storage = storage::parse_storage(&mut errors, raw.storage);
        match (listen_peers, listen_edge, listen_admin, tokens, errors.0.is_empty()) {
            (
                Some(listen_peers),
                Some(listen_edge),
                Some(listen_admin),
                Some((tokens, anonymous_service)),
                true,
            ) => Ok(Self {
                data_dir: raw.data_dir,
                keys_dir: raw.keys_dir,
                cluster_key: raw.cluster_key,
                credentials_dir: raw.credentials_dir,
                trust_dir: raw.trust_dir,
                policies_dir: raw.policies_dir,
                listen_peers,
                listen_edge,
                listen_admin,
                advertise_peers,
                advertise_edge,
                seeds,
                users_groups,
                edge_url: raw.edge,
                local_edge_url: None,
                tokens,
                anonymous_service,
                state_cache_bytes: raw.state_cache_bytes,
                snapshot_every,
                log_segment_bytes,
                learning,
                ranking,
                play_weighting,
                cluster,
                storage,
            }),
            _ => Err(ConfigErrors(errors.0)),
        }
    }
}
