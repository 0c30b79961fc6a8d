//! The plan of the development cluster: identities, ports and configurations.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use bailiwick_base::durable;
use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};
use bailiwick_core::ids::{ClusterName, DomainId, Jurisdiction, NodeName, RegionId};
use bailiwick_net::pki::{self, CertificateLifetimes};
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_node_users::crypto::{SecretKey, keys};

use super::args::RunArgs;
use super::error::DevError;
use super::ports::{PortAllocator, PortBlock};
use super::{configs, packs, staff};
use crate::dev::netns::Netns;

const CLUSTER_NAME: &str = "dev";

/// The domains, each with the location of its router and the regions of its nodes.
pub(super) const DOMAINS: [(&str, &str, [&str; 3]); 3] = [
    ("eu", "EU-DE", ["eu-west", "eu-north", "eu-west"]),
    ("us", "US-CA", ["us-east", "us-west", "us-east"]),
    ("in", "IN", ["in-south", "in-south", "in-south"]),
];

/// A node to run.
#[derive(Debug, Clone)]
pub struct NodePlan {
    pub name: String,
    pub domain: String,
    pub region: String,
    /// Its folder.
    pub dir: PathBuf,
    /// Its configuration.
    pub config: PathBuf,
    /// The UDP address for peers.
    pub peer_address: SocketAddr,
    /// The TCP address for routers.
    pub edge_address: SocketAddr,
    /// The TCP address for operators.
    pub admin_address: SocketAddr,
    /// The network namespace of the process. `None` means loopback, which it shares with all others.
    pub netns: Option<Netns>,
}

/// A router to run.
#[derive(Debug, Clone)]
pub struct RouterPlan {
    pub domain: String,
    pub location: String,
    /// Its folder.
    pub dir: PathBuf,
    /// Its configuration.
    pub config: PathBuf,
    /// The address of the public API.
    pub listen_address: SocketAddr,
    /// The TCP address for operators.
    pub admin_address: SocketAddr,
    /// The network namespace of the process. `None` means loopback, which it shares with all others.
    pub netns: Option<Netns>,
}

impl RouterPlan {
    pub(super) fn jurisdiction(&self) -> Result<Jurisdiction, DevError> {
        self.location.parse().map_err(|error| DevError::Config(format!("location: {error}")))
    }

    /// Returns the URL of the public API.
    pub fn url(&self) -> String {
        format!("http://{}", self.listen_address)
    }
}

/// A domain's router and nodes.
#[derive(Debug, Clone)]
pub struct DomainPlan {
    pub router: RouterPlan,
    pub nodes: Vec<NodePlan>,
}

/// All processes of a cluster, by domain.
#[derive(Debug)]
pub struct ClusterPlan {
    pub domains: Vec<DomainPlan>,
    /// The address of the shop: the first router's, or with `--processes` one of its own.
    pub shop_address: SocketAddr,
    /// The section for `--issuer` in each configuration. It may be empty.
    pub(super) provider_section: String,
    _ports: PortBlock,
}

impl ClusterPlan {
    /// All nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &NodePlan> {
        self.domains.iter().flat_map(|domain| &domain.nodes)
    }

    /// All routers.
    pub fn routers(&self) -> impl Iterator<Item = &RouterPlan> {
        self.domains.iter().map(|domain| &domain.router)
    }

    /// The router of a domain.
    pub fn router(&self, domain: &str) -> Option<&RouterPlan> {
        self.routers().find(|router| router.domain == domain)
    }
}

/// Creates missing identities, keys and packs. Writes the configurations again each time, with free ports.
pub(super) fn prepare_cluster(
    layout: &StateLayout,
    args: &RunArgs,
) -> Result<ClusterPlan, DevError> {
    check_netns(&args.places)?;
    create_missing_keys(layout)?;
    staff::write_owners(layout, args.policy_wait)?;
    packs::write_packs(layout)?;
    let mut domains = Vec::new();
    let mut block = PortBlock::claim()?;
    for (index, (domain, location, regions)) in (0..).zip(DOMAINS) {
        let mut ports = PortAllocator::new(Netns::find_by_domain(&args.places, domain), &mut block);
        let router = plan_router(layout, domain, location, args.base_port, index, &mut ports)?;
        let mut nodes = Vec::new();
        let count = if index == 0 { args.nodes.into() } else { regions.len() };
        for (number, region) in (1..).zip(regions.into_iter().cycle().take(count)) {
            nodes.push(plan_node(layout, domain, region, number, &mut ports)?);
        }
        domains.push(DomainPlan { router, nodes });
    }
    let shop_address = match domains.first() {
        Some(first) if !args.processes => first.router.listen_address,
        _ => block.take_address()?,
    };
    let provider_section = configs::format_provider_section(args)?;
    let plan = ClusterPlan { domains, shop_address, provider_section, _ports: block };
    for domain in &plan.domains {
        for node in &domain.nodes {
            write_file(
                &node.config,
                &(configs::format_node_config(layout, &plan, domain, node, args.groups)
                    + &configs::format_storage_section(args)
                    + args.node_tables),
            )?;
        }
        write_roster(layout, domain)?;
        write_file(
            &domain.router.config,
            &configs::format_router_config(layout, &plan, &domain.router),
        )?;
    }
    Ok(plan)
}

/// Creates the keys of the tokens, the cluster and each domain, unless they exist.
///
/// # Errors
/// [`DevError`] if a key can't be made or written.
pub fn create_missing_keys(layout: &StateLayout) -> Result<(), DevError> {
    DevTokenMinter::open(layout)?;
    durable::create_dir(&layout.pki_dir())
        .map_err(DevError::io_error("create", &layout.pki_dir()))?;
    if !layout.cluster_key_file().exists() {
        keys::create_cluster_secret(&layout.cluster_key_file())?;
    }
    for (domain, _, _) in DOMAINS {
        create_domain(layout, domain)?;
    }
    Ok(())
}

/// Checks that either all domains have a network namespace, or none. Loopback and namespaces can't reach each other.
pub(super) fn check_netns(netns_list: &[Netns]) -> Result<(), DevError> {
    let named: BTreeSet<&str> = netns_list.iter().map(|netns| netns.domain.as_str()).collect();
    let all: BTreeSet<&str> = DOMAINS.iter().map(|(domain, _, _)| *domain).collect();
    if netns_list.is_empty() || (named == all && netns_list.len() == all.len()) {
        return Ok(());
    }
    let all = all.into_iter().collect::<Vec<_>>().join(", ");
    Err(DevError::Config(format!("--place: give each of {all} one jurisdiction, or none of them")))
}

/// Checks that the namespaces exist, and that the routers' ports are free.
pub(super) fn check_addresses(args: &RunArgs) -> Result<(), DevError> {
    for Netns { namespace, .. } in &args.places {
        fs::metadata(namespace).map_err(DevError::io_error("find", namespace))?;
    }
    if args.base_port != 0 && args.places.is_empty() {
        for port in (args.base_port..=u16::MAX).take(DOMAINS.len()) {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            TcpListener::bind(address)
                .map_err(|source| DevError::PortUnusable { address, source })?;
        }
    }
    Ok(())
}

fn create_domain(layout: &StateLayout, domain: &str) -> Result<(), DevError> {
    if layout.domain_keys_dir(domain).exists() {
        return Ok(());
    }
    let files = pki::init_domain(
        &layout.pki_dir(),
        &cluster_name(),
        &parse_domain_id(domain)?,
        CertificateLifetimes::default(),
    )?;
    let seed = bailiwick_base::secret::read(&files.receipt_key)?;
    let seed: [u8; 32] = seed
        .expose()
        .try_into()
        .map_err(|_| DevError::Config("the receipt key is not 32 bytes".into()))?;
    keys::create_with_receipt_seed(&layout.domain_keys_dir(domain), &SecretKey::new(seed))?;
    Ok(())
}

fn cluster_name() -> ClusterName {
    // INVARIANT: the constant is a valid label; a test starts a cluster with it.
    ClusterName::new(CLUSTER_NAME).unwrap_or_else(|_| unreachable!("a constant label"))
}

pub(super) fn parse_domain_id(text: &str) -> Result<DomainId, DevError> {
    DomainId::new(text).map_err(|error| DevError::Config(error.to_string()))
}

fn issue_certificate(
    layout: &StateLayout,
    domain: &str,
    region: &str,
    role: ProcessRole,
    name: &str,
    out: &Path,
) -> Result<(), DevError> {
    if out.exists() {
        return Ok(());
    }
    let invalid_id = |error: bailiwick_core::ids::IdError| DevError::Config(error.to_string());
    let identity = ProcessIdentity {
        cluster: cluster_name(),
        domain: parse_domain_id(domain)?,
        region: RegionId::new(region).map_err(invalid_id)?,
        role,
        name: NodeName::new(name).map_err(invalid_id)?,
    };
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    pki::issue_certificate(
        &layout.pki_dir(),
        &identity,
        &names,
        out,
        CertificateLifetimes::default(),
    )?;
    Ok(())
}

fn plan_node(
    layout: &StateLayout,
    domain: &str,
    region: &str,
    number: u16,
    ports: &mut PortAllocator<'_>,
) -> Result<NodePlan, DevError> {
    let name = format!("{region}-{number}");
    let dir = layout.node_dir(&name);
    durable::create_dir(&dir).map_err(DevError::io_error("create", &dir))?;
    issue_certificate(layout, domain, region, ProcessRole::Node, &name, &dir.join("identity"))?;
    Ok(NodePlan {
        name,
        domain: domain.into(),
        region: region.into(),
        config: dir.join("node.toml"),
        dir,
        peer_address: ports.take_address()?,
        edge_address: ports.take_address()?,
        admin_address: ports.take_address()?,
        netns: ports.netns.cloned(),
    })
}

fn plan_router(
    layout: &StateLayout,
    domain: &str,
    location: &str,
    base_port: u16,
    index: u16,
    ports: &mut PortAllocator<'_>,
) -> Result<RouterPlan, DevError> {
    let dir = layout.router_dir(domain);
    durable::create_dir(&dir).map_err(DevError::io_error("create", &dir))?;
    let region = format!("{domain}-edge");
    issue_certificate(
        layout,
        domain,
        &region,
        ProcessRole::Router,
        &format!("{domain}-router"),
        &dir.join("identity"),
    )?;
    let listen_address = match base_port {
        0 => ports.take_address()?,
        port => SocketAddr::from((ports.ip_address(), port.saturating_add(index))),
    };
    Ok(RouterPlan {
        domain: domain.into(),
        location: location.into(),
        config: dir.join("router.toml"),
        dir,
        listen_address,
        admin_address: ports.take_address()?,
        netns: ports.netns.cloned(),
    })
}

/// Tells `bailiwick cluster` and `bailiwick backup` the nodes' new ports.
fn write_roster(layout: &StateLayout, domain: &DomainPlan) -> Result<(), DevError> {
    let path = layout.pki_dir().join(&domain.router.domain).join("roster.toml");
    let mut roster: toml::Table =
        fs::read_to_string(&path).unwrap_or_default().parse().unwrap_or_default();
    let nodes = domain.nodes.iter().map(|node| {
        let entries = [
            ("region", node.region.clone()),
            ("peers", node.peer_address.to_string()),
            ("edge", node.edge_address.to_string()),
        ];
        (
            node.name.clone(),
            toml::Table::from_iter(entries.map(|(key, value)| (key.to_owned(), value.into())))
                .into(),
        )
    });
    roster.insert("nodes".into(), toml::Table::from_iter(nodes).into());
    write_file(&path, &roster.to_string())
}

fn write_file(path: &Path, text: &str) -> Result<(), DevError> {
    fs::write(path, text).map_err(DevError::io_error("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_domain_has_one_place_or_none_has() {
        let netns = |domain: &str| format!("{domain}=10.77.1.1@/run/netns/x").parse().unwrap();
        let check = |domains: &[&str]| {
            check_netns(&domains.iter().map(|domain| netns(domain)).collect::<Vec<_>>())
        };
        assert!(check(&[]).is_ok() && check(&["us", "in", "eu"]).is_ok());
        for wrong in [&["eu"][..], &["eu", "us", "mars"], &["eu", "us", "in", "in"]] {
            assert!(check(wrong).unwrap_err().to_string().contains("--place"), "{wrong:?}");
        }
    }
}
