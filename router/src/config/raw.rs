//! The configuration as written in the file, before any check.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bailiwick_net::config_file::read_config_file;
use bailiwick_net::token::RawTokens;
use serde::{Deserialize, Serialize};

use super::{ConfigErrors, ENV_PREFIX, make_config_fault};
use crate::console::RawConsole;

/// The configuration as written in the file. It names the files that hold secrets.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// The public port.
    #[serde(default = "RawConfig::listen")]
    pub listen: String,
    /// The admin port.
    #[serde(default = "RawConfig::admin_listen")]
    pub admin_listen: String,
    /// The jurisdiction where this router runs.
    pub location: String,
    /// Folder with the certificate and key of this process.
    pub identity: PathBuf,
    /// Folder with the trust bundle.
    pub trust: PathBuf,
    /// TLS on the public port. Without it the port takes clear text, for use behind a proxy or on loopback.
    #[serde(default)]
    pub tls: Option<RawTls>,
    /// The key set, issuers, audience and apps of accepted tokens.
    pub tokens: RawTokens,
    /// The nodes that are asked first for the topology.
    pub nodes: Vec<RawNode>,
    /// The public URLs of other domains' routers. The topology adds to them and replaces them.
    #[serde(default)]
    pub edges: BTreeMap<String, String>,
    /// The addresses or networks whose `X-Client-Jurisdiction` header is trusted.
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
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawTls {
    /// The chain, leaf first.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

/// A seed node. Its certificate must prove the same name, domain and region.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawNode {
    /// Its name.
    pub name: String,
    /// Its domain.
    pub domain: String,
    /// Its region.
    pub region: String,
    /// The `ip:port` of its service for routers.
    pub address: String,
}

/// The concurrency limits and timeouts. Each has a default.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RawLimits {
    /// The most concurrent requests. Further ones are rejected.
    pub concurrency_max: usize,
    /// The most open connections. Further ones are closed.
    pub connections_max: usize,
    /// The most open connections of one address, except trusted proxies. Half of `connections_max` if absent.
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
