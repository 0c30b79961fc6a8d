//! The configuration as written in the file, before any check.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bailiwick_auth::RawTokens;
use bailiwick_base::config_file::read_config_file;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConfigErrors, ENV_PREFIX, make_config_fault};
use crate::config::console::RawConsole;

/// The settings of a router. Its certificate says in which domain it stands.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// The public port. The default keeps a router without TLS off the network.
    #[serde(default = "RawConfig::listen")]
    pub listen: String,
    /// The port for `/livez`, `/readyz`, `/metrics` and the console.
    #[serde(default = "RawConfig::admin_listen")]
    pub admin_listen: String,
    /// The jurisdiction where this router runs. A request counts as made there, unless its location is known or signed.
    #[schemars(example = &"EU-DE")]
    pub location: String,
    /// The folder with `cert.pem` and `key.pem`. The router reads it again when it changes, and renews what `join` got.
    #[schemars(example = &"/etc/bailiwick/identity")]
    pub identity: PathBuf,
    /// The folder with `trust.toml` and the CAs that it names. Further domains come from the nodes.
    #[schemars(example = &"/etc/bailiwick/trust")]
    pub trust: PathBuf,
    /// TLS on the public port. Without it the port accepts clear text, for use behind a proxy or on loopback.
    #[serde(default)]
    pub tls: Option<RawTls>,
    /// The tokens that count. Give all nodes and routers the same table, since each checks tokens itself.
    pub tokens: RawTokens,
    /// The nodes that are asked first for the topology.
    pub nodes: Vec<RawNode>,
    /// The public URL of this router alone. Without it, the router stands behind the `edge` of its domain's nodes.
    #[schemars(example = &"https://paris.example.org")]
    #[serde(default)]
    pub edge: Option<String>,
    /// The public URLs of other domains' routers, until the nodes name them.
    #[schemars(example = BTreeMap::from([("us", "https://us.example.org")]))]
    #[serde(default)]
    pub edges: BTreeMap<String, String>,
    /// An MMDB file with the locations of addresses, which is read again when it changes. The states of the US need one
    /// of cities.
    #[schemars(example = &"/var/lib/GeoIP/GeoLite2-City.mmdb")]
    #[serde(default)]
    pub mmdb: Option<PathBuf>,
    /// The proxies whose `X-Client-Jurisdiction` and `X-Forwarded-For` set the location. From anybody else,
    /// the first only adds rules, and the second is ignored.
    #[schemars(example = ["10.0.0.0/8"])]
    #[serde(default)]
    pub trusted_proxies: Vec<String>,
    /// The concurrency limits and timeouts.
    #[serde(default)]
    pub limits: RawLimits,
    /// The console for staff, on the admin port.
    #[serde(default)]
    pub console: Option<RawConsole>,
}

/// Certificate and key of the public port, both PEM.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawTls {
    /// The chain as PEM, leaf first. Both files are read again when they change.
    #[schemars(example = &"/etc/bailiwick/public.pem")]
    pub certificate: PathBuf,
    /// The private key as PEM.
    #[schemars(example = &"/etc/bailiwick/public.key")]
    pub key: PathBuf,
    /// A private root as PEM. Without it, a chain that leads to no root of the system causes a warning.
    #[schemars(example = &"/etc/bailiwick/company-root.pem")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<PathBuf>,
}

/// A seed node. Its certificate must prove the same name, domain and region.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawNode {
    /// The name that its certificate must prove.
    #[schemars(example = &"eu-west-1")]
    pub name: String,
    /// The domain that its certificate must prove.
    #[schemars(example = &"eu")]
    pub domain: String,
    /// The region that its certificate must prove.
    #[schemars(example = &"eu-west")]
    pub region: String,
    /// The address of its port for routers. A host name is looked up at each dial.
    #[schemars(example = &"eu-west-1.example.org:7100")]
    pub address: String,
}

/// The concurrency limits and timeouts. Each has a default.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RawLimits {
    /// The most concurrent requests. Further ones are rejected.
    pub concurrency_max: usize,
    /// The most open connections. Further ones are closed.
    pub connections_max: usize,
    /// The most open connections of one address, except trusted proxies. Half of `connections_max` if absent.
    #[schemars(example = 2048)]
    pub connections_per_peer_max: Option<usize>,
    /// The timeout of a request if the client sets none.
    pub request_timeout_ms: u64,
    /// The timeout for the head of a request, and for a TLS handshake.
    pub header_timeout_ms: u64,
    /// The timeout for a body. In an upload of items it applies to each pause.
    pub body_timeout_ms: u64,
    /// The time that an HTTP/1.1 connection may rest between two requests. A load balancer in front must close its
    /// connections earlier, or it sends some requests into closed ones.
    pub idle_timeout_ms: u64,
    /// The time for a client to take each 256 KiB of an answer.
    pub write_timeout_ms: u64,
    /// The time for which a stopping router reports "not ready" and still serves, until balancers have noticed.
    pub stop_delay_ms: u64,
}

impl Default for RawLimits {
    fn default() -> Self {
        Self {
            concurrency_max: 1024,
            connections_max: 4096,
            connections_per_peer_max: None,
            request_timeout_ms: 1000,
            header_timeout_ms: 5000,
            body_timeout_ms: 10_000,
            idle_timeout_ms: 75_000,
            write_timeout_ms: 30_000,
            stop_delay_ms: 0,
        }
    }
}

impl RawConfig {
    fn listen() -> String {
        "127.0.0.1:8080".to_owned()
    }

    fn admin_listen() -> String {
        "127.0.0.1:9080".to_owned()
    }

    /// Reads `file`. Environment variables override it.
    ///
    /// # Errors
    /// [`ConfigErrors`] for a field that is unknown, missing or of the wrong type.
    #[inline] // The large reader is then compiled with the command line, which is not optimized for speed.
    pub fn read(file: &Path) -> Result<Self, ConfigErrors> {
        if !file.is_file() {
            let problem = "there is no such file".to_owned();
            return Err(ConfigErrors(vec![make_config_fault(
                &file.display().to_string(),
                problem,
            )]));
        }
        read_config_file(file, ENV_PREFIX).map_err(|errors| {
            let faults = errors.into_iter();
            ConfigErrors(
                faults.map(|e| make_config_fault(&e.path.join("."), e.kind.to_string())).collect(),
            )
        })
    }
}
