//! The router's configuration, from a TOML file and the environment. It is checked as a whole before the router binds
//! a port.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{RawTokens, TokenSettings};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, NodeName, RegionId};
use bailiwick_core::placement::NodeLocation;
use bailiwick_net::resolve::resolve_listen_address;
use bailiwick_proto::address::{HostAddress, is_edge_path, parse_edge_url, split_edge_url};

pub use crate::admission::address_places::AddressPlaces;
use crate::config::console::ConsoleConfig;
use crate::topology::NodesFile;
use network::IpNetwork;

pub mod console;
pub mod network;
mod raw;

pub use raw::{RawConfig, RawLimits, RawNode, RawTls};

/// Variables named `BAILIWICK_ROUTER_<FIELD>` override the file; `__` stands between nested names.
pub const ENV_PREFIX: &str = "BAILIWICK_ROUTER_";
/// The longest timeout of a request.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// One error in a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFault {
    /// The field's path.
    pub field: String,
    /// The description of the error.
    pub problem: String,
}

/// All errors in a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigErrors(pub Vec<ConfigFault>);

impl ConfigErrors {
    /// Always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, fault) in self.0.iter().enumerate() {
            let line = if at == 0 { "" } else { "\n" };
            write!(f, "{line}{}: {}", fault.field, fault.problem)?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigErrors {}

fn make_config_fault(field: &str, problem: String) -> ConfigFault {
    ConfigFault { field: field.to_owned(), problem }
}

/// A checked configuration.
#[derive(Debug, Clone)]
pub struct RouterConfig {
    /// The public port.
    pub listen: SocketAddr,
    /// The admin port.
    pub admin_listen: SocketAddr,
    /// Folder with the certificate and key of this process.
    pub identity: PathBuf,
    /// Folder with the trust bundle.
    pub trust: PathBuf,
    /// Certificate and key of the public port.
    pub tls: Option<RawTls>,
    /// The key set, issuers, audience and apps of accepted tokens.
    pub tokens: TokenSettings,
    /// The routing configuration.
    pub routing: RoutingConfig,
    /// The console for staff.
    pub console: Option<ConsoleConfig>,
}

/// The configuration of a router, except its sockets and keys.
#[derive(Debug, Clone)]
pub struct RoutingConfig {
    /// The jurisdiction where this router runs.
    pub location: Jurisdiction,
    /// The nodes that are asked first for the topology.
    pub seeds: Vec<NodeAddress>,
    /// The file in which the router remembers further nodes.
    pub nodes_file: Option<NodesFile>,
    /// The public URLs of other domains' routers. The topology adds to them and replaces them.
    pub edge_urls: BTreeMap<DomainId, String>,
    /// The public URL of this router alone.
    pub own_edge_url: Option<String>,
    /// The peers whose `X-Client-Jurisdiction` header is trusted.
    pub trusted_proxies: Vec<IpNetwork>,
    /// The places of visitors' addresses.
    pub address_places: Option<Arc<AddressPlaces>>,
    /// The concurrency limits and timeouts.
    pub limits: RouterLimits,
}

impl RoutingConfig {
    /// Returns true if `peer` is a trusted proxy. An unknown peer is none, whatever the networks.
    pub(crate) fn is_trusted_proxy(&self, peer: Option<IpAddr>) -> bool {
        peer.is_some_and(|peer| self.trusted_proxies.iter().any(|network| network.contains(peer)))
    }
}

/// A node, and the address of its service for routers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeAddress {
    /// The name, domain and region that the node's certificate must prove.
    pub site: NodeLocation,
    /// The address of the service.
    pub address: HostAddress,
}

/// The concurrency limits and timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouterLimits {
    /// The most concurrent requests.
    pub concurrency_max: usize,
    /// The most open connections.
    pub connections_max: usize,
    /// The most open connections of one address. Trusted proxies may open more.
    pub connections_per_peer_max: usize,
    /// The timeout of a request if the client sets none.
    pub request_timeout: Duration,
    /// The timeout for the headers of a request.
    pub header_timeout: Duration,
    /// The timeout for a body.
    pub body_timeout: Duration,
    /// The time that an HTTP/1.1 connection may rest between two requests.
    pub idle_timeout: Duration,
    /// The time for a client to take each 256 KiB of an answer.
    pub write_timeout: Duration,
    /// The time for which a stopping router still serves.
    pub stop_delay: Duration,
}

impl Default for RouterLimits {
    fn default() -> Self {
        let mut validator = ConfigValidator::default();
        validator.validate_limits(&RawLimits::default())
    }
}

#[derive(Default)]
struct ConfigValidator(Vec<ConfigFault>);

impl ConfigValidator {
    fn parse_field<T: std::str::FromStr>(&mut self, field: &str, text: &str) -> Option<T>
    where
        T::Err: fmt::Display,
    {
        text.parse()
            .map_err(|e: T::Err| self.0.push(make_config_fault(field, format!("`{text}`: {e}"))))
            .ok()
    }

    fn parse_listen_address(&mut self, field: &str, text: &str) -> Option<SocketAddr> {
        resolve_listen_address(text)
            .map_err(|problem| self.0.push(make_config_fault(field, problem)))
            .ok()
    }

    fn require(&mut self, field: &str, found: bool, problem: &str) {
        if !found {
            self.0.push(make_config_fault(field, problem.to_owned()));
        }
    }

    fn validate_tokens(&mut self, raw: &RawTokens) -> TokenSettings {
        TokenSettings::try_from(raw).unwrap_or_else(|problems| {
            for found in &problems {
                self.require(&found.field, false, &found.problem);
            }
            TokenSettings::default()
        })
    }

    fn validate_node(&mut self, at: usize, raw: &RawNode) -> Option<NodeAddress> {
        let field = |name: &str| format!("nodes[{at}].{name}");
        let name = self.parse_field::<NodeName>(&field("name"), &raw.name);
        let domain = self.parse_field::<DomainId>(&field("domain"), &raw.domain);
        let region = self.parse_field::<RegionId>(&field("region"), &raw.region);
        let address = self.parse_field(&field("address"), &raw.address);
        let site = NodeLocation { name: name?, domain: domain?, region: region? };
        Some(NodeAddress { site, address: address? })
    }

    fn validate_edge_urls(&mut self, raw: &BTreeMap<String, String>) -> BTreeMap<DomainId, String> {
        let mut edge_urls = BTreeMap::new();
        for (domain, url) in raw {
            let field = format!("edges.{domain}");
            self.require(&field, is_base_url(url), "expected a URL such as https://eu.example.org");
            if let Some(domain) = self.parse_field(&field, domain) {
                edge_urls.insert(domain, url.clone());
            }
        }
        edge_urls
    }

    fn validate_own_edge(&mut self, text: &str) -> Option<String> {
        parse_edge_url(text).map_err(|error| self.require("edge", false, &error.to_string())).ok()
    }

    fn validate_limits(&mut self, raw: &RawLimits) -> RouterLimits {
        let mut millis = |field: &str, ms: u64, max: u64| {
            let fits = (1..=max).contains(&ms);
            let problem = format!("it must be 1 to {max}");
            self.require(&format!("limits.{field}"), fits, &problem);
            Duration::from_millis(ms)
        };
        let half = raw.connections_max.div_ceil(2);
        let limits = RouterLimits {
            concurrency_max: raw.concurrency_max,
            connections_max: raw.connections_max,
            connections_per_peer_max: raw.connections_per_peer_max.unwrap_or(half),
            request_timeout: millis("request_timeout_ms", raw.request_timeout_ms, 60_000),
            header_timeout: millis("header_timeout_ms", raw.header_timeout_ms, 60_000),
            body_timeout: millis("body_timeout_ms", raw.body_timeout_ms, 60_000),
            idle_timeout: millis("idle_timeout_ms", raw.idle_timeout_ms, 3_600_000),
            write_timeout: millis("write_timeout_ms", raw.write_timeout_ms, 3_600_000),
            stop_delay: Duration::from_millis(raw.stop_delay_ms),
        };
        self.require("limits.stop_delay_ms", raw.stop_delay_ms <= 60_000, "it must be 0 to 60000");
        self.require("limits.concurrency_max", raw.concurrency_max > 0, "it must be at least 1");
        self.require("limits.connections_max", raw.connections_max > 0, "it must be at least 1");
        let per_peer = raw.connections_per_peer_max != Some(0);
        self.require("limits.connections_per_peer_max", per_peer, "it must be at least 1");
        limits
    }

    fn validate_file(&mut self, field: &str, path: &Path) {
        let problem = match std::fs::File::open(path) {
            Ok(_) => return,
            Err(error) => format!("{}: {error}", path.display()),
        };
        self.0.push(make_config_fault(field, problem));
    }
}

/// Returns true for a URL with a scheme and a host only. A path or query would break the path that is appended.
pub(crate) fn is_base_url(text: &str) -> bool {
    text.parse::<http::Uri>().is_ok_and(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
            && uri.query().is_none()
            && is_edge_path(split_edge_url(text).1)
    })
}

impl TryFrom<RawConfig> for RouterConfig {
    type Error = ConfigErrors;

    /// Checks every field, and that the files it names can be opened.
    fn try_from(raw: RawConfig) -> Result<Self, ConfigErrors> {
        let mut validator = ConfigValidator::default();
        let listen = validator.parse_listen_address("listen", &raw.listen);
        let admin_listen = validator.parse_listen_address("admin_listen", &raw.admin_listen);
        let location = validator.parse_field("location", &raw.location);
        let tokens = validator.validate_tokens(&raw.tokens);
        validator.require("nodes", !raw.nodes.is_empty(), "name at least one node");
        let numbered = raw.nodes.iter().enumerate();
        let seeds = numbered.filter_map(|(at, node)| validator.validate_node(at, node)).collect();
        let edge_urls = validator.validate_edge_urls(&raw.edges);
        let own_edge_url = raw.edge.as_deref().and_then(|url| validator.validate_own_edge(url));
        let networks = raw.trusted_proxies.iter();
        let trusted_proxies =
            networks.filter_map(|text| validator.parse_field("trusted_proxies", text)).collect();
        let address_places = raw.mmdb.map(AddressPlaces::open).and_then(|opened| {
            opened.map_err(|problem| validator.require("mmdb", false, &problem)).ok().map(Arc::new)
        });
        let limits = validator.validate_limits(&raw.limits);
        for file in raw.tokens.key_files() {
            validator.validate_file("tokens.jwks", file);
        }
        validator.validate_file("identity", &raw.identity);
        validator.validate_file("trust", &raw.trust);
        if let Some(tls) = &raw.tls {
            validator.validate_file("tls.certificate", &tls.certificate);
            validator.validate_file("tls.key", &tls.key);
        }
        let console = raw.console.as_ref().map(ConsoleConfig::try_from);
        let console = console.and_then(|read| read.map_err(|fault| validator.0.push(fault)).ok());
        let nodes_file = Some(NodesFile::from_identity_dir(&raw.identity));
        match (listen, admin_listen, location) {
            (Some(listen), Some(admin_listen), Some(location)) if validator.0.is_empty() => {
                Ok(Self {
                    listen,
                    admin_listen,
                    identity: raw.identity,
                    trust: raw.trust,
                    tls: raw.tls,
                    tokens,
                    console,
                    routing: RoutingConfig {
                        location,
                        seeds,
                        nodes_file,
                        edge_urls,
                        own_edge_url,
                        trusted_proxies,
                        address_places,
                        limits,
                    },
                })
            }
            _ => Err(ConfigErrors(validator.0)),
        }
    }
}
