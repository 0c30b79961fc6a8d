//! The flags together with what the folder remembers, and the settings that follow from both.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::PathBuf;

use bailiwick_base::secret::FileError;
use bailiwick_cli_client::ServeFolder;
use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_node::backup::{check_empty, is_new_copy, is_trial};
use bailiwick_router::NodesFile;
use toml::Value;

use super::StandaloneArgs;
use super::ports::choose_console_port;
use super::settings_file::SettingsFile;
use crate::cluster::{LocalOperator, TrialMark};
use crate::setup::OperationError;
use crate::setup::places::{find_domain, find_hosted_packs};
use crate::setup::settings::{
    IDENTITY_DIR, ROUTER_PORT, advertised_addresses, find_identity, node_ports, read_host_name,
};

const NODE_PORT_OFFSET: u16 = 2000;

pub(super) struct ServePlan {
    pub(super) args: StandaloneArgs,
    pub(super) folder: ServeFolder,
    pub(super) operator: LocalOperator,
    pub(super) location: Jurisdiction,
    pub(super) domain: DomainId,
    pub(super) hosted: BTreeSet<Jurisdiction>,
    /// The router's public port.
    pub(super) listen: SocketAddr,
    /// The address of the node's ports, which demand a certificate.
    pub(super) node_ip: IpAddr,
    pub(super) host: String,
    /// True at the first start of a copied folder.
    pub(super) is_new_copy: bool,
    has_tls: bool,
}

pub(super) struct ProcessSettings {
    pub(super) node: SettingsFile,
    pub(super) router: SettingsFile,
    /// The place from which the folder was moved or copied.
    former_root: Option<PathBuf>,
}

impl ProcessSettings {
    pub(super) fn read(folder: &ServeFolder) -> Result<Self, OperationError> {
        let mut node = SettingsFile::read(folder.node_config())?;
        let mut router = SettingsFile::read(folder.router_config())?;
        let former_root = node.follow_root("trust_dir", folder.root());
        router.follow_root("trust", folder.root());
        Ok(Self { node, router, former_root })
    }

    pub(super) fn find_location(&self) -> Option<Jurisdiction> {
        self.router.find_text("location")?.parse().ok()
    }

    fn find_listen(&self) -> Option<SocketAddr> {
        self.router.find_text("listen")?.to_socket_addrs().ok()?.min()
    }

    fn find_node_ip(&self) -> Option<IpAddr> {
        Some(self.node.find_text("listen.edge")?.to_socket_addrs().ok()?.min()?.ip())
    }

    /// Returns the address of the public port. Without TLS, only `--bind` opens a new one to other machines.
    fn choose_public_ip(&self, args: &StandaloneArgs, node_ip: IpAddr) -> IpAddr {
        let former = self.find_listen().map_or(Ipv4Addr::LOCALHOST.into(), |listen| listen.ip());
        let adds_tls = args.tls_key.is_some() && !self.router.table.contains_key("tls");
        match args.bind {
            Some(ip) => ip,
            None if adds_tls && former.is_loopback() => node_ip,
            None => former,
        }
    }

    fn find_host(&self) -> Option<&str> {
        self.node.find_text("advertise.edge")?.rsplit_once(':').map(|(host, _)| host)
    }
}

/// The router dials its node under this name too. So the host name counts only if it leads to this machine alone.
fn choose_host(bind: IpAddr) -> String {
    if !bind.is_unspecified() {
        return bind.to_string();
    }
    let name = read_host_name();
    if is_own_host(&name) { name } else { Ipv4Addr::LOCALHOST.to_string() }
}

pub(super) fn is_own_host(name: &str) -> bool {
    let found = (name, 0).to_socket_addrs().into_iter().flatten();
    let found: BTreeSet<_> = found.filter(SocketAddr::is_ipv4).collect();
    found.len() == 1 && found.iter().all(|address| UdpSocket::bind(address).is_ok())
}

fn format_local(port: u16) -> String {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port)).to_string()
}

impl ServePlan {
    pub(super) fn new(mut args: StandaloneArgs) -> Result<Self, OperationError> {
        args.restore_options.is_trial = args.trial;
        let root = std::path::absolute(&args.dir).map_err(FileError::io("find", &args.dir))?;
        let folder = ServeFolder::new(&root.canonicalize().unwrap_or(root));
        // A trial that fails must not leave a folder whose commands reach the real cluster.
        if args.trial && folder.pki_dir().is_dir() && check_empty(&folder.data_dir()).is_ok() {
            TrialMark::new(&folder.pki_dir()).write()?;
        }
        let stored = ProcessSettings::read(&folder)?;
        let location = args.location.clone().or_else(|| stored.find_location());
        let location = location.ok_or_else(|| {
            OperationError::refused(
                "name the jurisdiction where this machine runs, as in --location DE",
            )
        })?;
        let domain = match find_identity(&folder.node_dir()) {
            Some(node) if args.location.is_none() => node.domain,
            _ => find_domain(&location)?,
        };
        let former = stored.find_listen();
        let former_ip = stored.find_node_ip().or(former.map(|listen| listen.ip()));
        let former_ip = former_ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let node_ip = args.bind.unwrap_or(former_ip);
        let port = args.port.or(former.map(|listen| listen.port())).unwrap_or(ROUTER_PORT);
        let listen = SocketAddr::new(stored.choose_public_ip(&args, node_ip), port);
        // The former name may not lead to a new address.
        let former_host = stored.find_host().filter(|_| node_ip == former_ip);
        let host = args.host.as_deref().or(former_host);
        // An earlier release has left no mark in data/, and a snapshot of a file system keeps the mark true.
        let has_original = stored.former_root.as_ref().is_some_and(|former| {
            check_empty(&ServeFolder::new(former).data_dir()).is_err()
                && former.canonicalize().is_ok_and(|real| real != folder.root())
        });
        Ok(Self {
            is_new_copy: has_original || is_new_copy(&folder.data_dir()),
            has_tls: args.tls_key.is_some() || stored.router.find_text("tls.key").is_some(),
            operator: LocalOperator::new(&folder.pki_dir(), &domain),
            hosted: find_hosted_packs(&domain, &args.host_places)?,
            host: host.map_or_else(|| choose_host(node_ip), str::to_owned),
            location: location.to_canonical(),
            args,
            folder,
            domain,
            listen,
            node_ip,
        })
    }

    pub(super) fn node_port(&self) -> u16 {
        self.listen.port().saturating_add(NODE_PORT_OFFSET)
    }

    pub(super) fn has_data(&self) -> bool {
        check_empty(&self.folder.data_dir()).is_err()
    }

    pub(super) fn is_set_up(&self) -> bool {
        self.has_data() && self.folder.operator_key_file().exists()
    }

    /// Returns the router's URL for a caller on this machine.
    pub(super) fn format_local_url(&self, has_tls: bool) -> String {
        let mut address = self.listen;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        format!("{}://{address}", if has_tls { "https" } else { "http" })
    }

    /// Applies the flags that hold for all nodes of the domain.
    pub(super) fn edit_domain(&self, file: &mut SettingsFile) {
        if let Some(edge) = &self.args.edge {
            file.set_value("edge", edge.as_str());
        } else if (self.args.trial && !self.is_set_up()) || self.has_copied_edge(file) {
            // The copied settings name the real edge, and clients would go there.
            file.set_value("edge", self.format_local_url(self.has_tls));
        }
        if self.args.trial && is_trial(&self.folder.data_dir()) {
            file.remove_backup();
        } else if let Some(place) = &self.args.backup {
            file.set_value("storage.backup", place.to_string());
        }
        self.edit_service(file);
        if let (Some(issuer), None) = (&self.args.issuer, file.find_text("tokens.issuer")) {
            file.set_value("tokens.issuer", issuer.as_str());
        }
    }

    /// Returns whether a file has the edge of this folder's original.
    fn has_copied_edge(&self, file: &SettingsFile) -> bool {
        self.is_new_copy && !self.args.moved && file.find_text("edge").is_some()
    }

    fn edit_service(&self, file: &mut SettingsFile) {
        if let Some(service) = self.args.service {
            file.set_value("tokens.service", service.to_string());
        }
    }

    /// Returns the settings with the flags applied. An address that was set by hand stays until its flag changes.
    pub(super) fn build_settings(&self) -> Result<ProcessSettings, OperationError> {
        let stored = ProcessSettings::read(&self.folder)?;
        let has_new_listen = stored.find_listen() != Some(self.listen);
        let has_new_ports = stored.find_listen().map(|it| it.port()) != Some(self.listen.port())
            || stored.find_node_ip() != Some(self.node_ip);
        let has_new_host = stored.find_host() != Some(self.host.as_str());
        let ProcessSettings { mut node, mut router, former_root } = stored;
        self.edit_domain(&mut node);
        self.edit_service(&mut router);
        if self.has_copied_edge(&router) {
            router.table.remove("edge");
        }
        if has_new_ports {
            let [peers, edge, admin] = node_ports(self.node_port().into());
            node.set_value("listen.peers", SocketAddr::new(self.node_ip, peers).to_string());
            node.set_value("listen.edge", SocketAddr::new(self.node_ip, edge).to_string());
            node.set_value("listen.admin", format_local(admin));
        }
        if has_new_listen {
            router.set_value("listen", self.listen.to_string());
        }
        if has_new_ports || has_new_host {
            let [peers, edge] = advertised_addresses(&self.host, self.node_port().into())?;
            node.set_value("advertise.peers", peers.to_string());
            node.set_value("advertise.edge", edge.to_string());
        }
        if has_new_ports || !router.table.contains_key("console") {
            self.edit_console(&mut router);
        }
        if let (Some(certificate), Some(key)) = (&self.args.tls_certificate, &self.args.tls_key) {
            router.set_value("tls.certificate", certificate.display().to_string());
            router.set_value("tls.key", key.display().to_string());
        }
        if let Some(root) = &self.args.tls_root {
            router.set_value("tls.root", root.display().to_string());
        }
        if let Some(url) = &self.args.console {
            router.set_value("console.url", url.as_str());
        }
        Ok(ProcessSettings { node, router, former_root })
    }

    fn edit_console(&self, router: &mut SettingsFile) {
        let address = format_local(choose_console_port(self.listen.port()));
        if !router.table.contains_key("console") {
            router.set_value("console.links", true);
        }
        if router.find_text("console.url").is_none_or(|url| url.starts_with("http:")) {
            router.set_value("console.url", format!("http://{address}"));
        }
        router.set_value("admin_listen", address);
    }

    /// Writes the flags into those settings that exist: the node's, the router's, and those of later invitations.
    pub(super) fn save_settings(&self) -> Result<(), OperationError> {
        let ProcessSettings { node, mut router, .. } = self.build_settings()?;
        if self.is_new_copy {
            // The router would go on calling the original's node.
            NodesFile::from_identity_dir(&self.folder.router_dir().join(IDENTITY_DIR))
                .write_nodes(&[])?;
        }
        let own = find_identity(&self.folder.node_dir());
        if let (Some(own), Some(edge)) = (own, node.find_text("advertise.edge")) {
            let seeds = router.table.get_mut("nodes").and_then(Value::as_array_mut);
            for seed in seeds.into_iter().flatten().filter_map(Value::as_table_mut) {
                let has =
                    |key: &str, text: &str| seed.get(key).and_then(Value::as_str) == Some(text);
                if has("name", own.name.as_str()) && has("domain", own.domain.as_str()) {
                    seed.insert("address".to_owned(), edge.into());
                }
            }
            if self.operator.has_domain() {
                self.operator.record_address(&own.name, edge)?;
            }
        }
        let mut shared = SettingsFile::read(self.operator.settings_file())?;
        self.edit_domain(&mut shared);
        [shared, node, router].iter().try_for_each(SettingsFile::save_changes)
    }
}
