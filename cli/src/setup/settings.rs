//! The configuration that `join` writes: the domain's settings, and the files and addresses of this machine.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_base::secret::FileError;
use bailiwick_net::{ProcessIdentity, TlsCredentials};
use bailiwick_node::config::{NodeConfig, RawConfig};
use bailiwick_proto::address::{HostAddress, ParseEdgeError, is_edge_path, split_edge_url};
use bailiwick_proto::edge::{Invitation, KnownNode};
use toml::{Spanned, Table, Value};

use crate::setup::{JWKS_FILE, OperationError, read_or_empty};

const NODE_PORT: u16 = 7000;
pub(crate) const ROUTER_PORT: u16 = 8080;
pub(crate) const IDENTITY_DIR: &str = "identity";
pub(crate) const TRUST_DIR: &str = "trust";
pub(crate) const POLICIES_DIR: &str = "policies";
pub(crate) const PERMIT_FILE: &str = "may-found";

/// Returns the ports for peers, for routers and for health.
pub(crate) fn node_ports(first: u32) -> [u16; 3] {
    let first = u16::try_from(first).ok().filter(|port| *port > 0).unwrap_or(NODE_PORT);
    [0, 100, 200].map(|offset| first.saturating_add(offset))
}

/// Returns the addresses of a node for peers and for routers.
pub(crate) fn advertised_addresses(
    host: &str,
    first_port: u32,
) -> Result<[HostAddress; 2], OperationError> {
    let [peers, edge, _] = node_ports(first_port);
    let join = |port| {
        HostAddress::from_host(host, port).map_err(|_| {
            OperationError::refused(format!(
                "--host: `{host}` is no host name or IP address; a port goes into --port"
            ))
        })
    };
    Ok([join(peers)?, join(edge)?])
}

/// Returns the identity of the process that has joined into `dir`.
pub(crate) fn find_identity(dir: &Path) -> Option<ProcessIdentity> {
    Some(TlsCredentials::load(&dir.join(IDENTITY_DIR)).ok()?.identity().clone())
}

pub(crate) fn read_host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The places and addresses of one machine.
pub(crate) struct MachineLayout {
    pub(crate) dir: PathBuf,
    pub(crate) data_dir: PathBuf,
    pub(crate) host: String,
    pub(crate) bind: IpAddr,
}

fn table<const N: usize>(entries: [(&str, String); N]) -> Table {
    entries.into_iter().map(|(key, value)| (key.to_owned(), Value::from(value))).collect()
}

/// Adds `values` to the table `name`, unless the domain's settings have them.
fn fill_table(settings: &mut Table, name: &str, values: Table) {
    if let Some(own) = settings.entry(name).or_insert(Table::new().into()).as_table_mut() {
        for (key, value) in values {
            own.entry(key).or_insert(value);
        }
    }
}

impl MachineLayout {
    fn path(&self, name: &str) -> String {
        self.dir.join(name).to_string_lossy().into_owned()
    }

    /// The port that asks for no certificate stays on the machine, until a setting opens it.
    fn admin_address(&self, port: u16) -> String {
        SocketAddr::new(
            if self.bind.is_loopback() { self.bind } else { Ipv4Addr::LOCALHOST.into() },
            port,
        )
        .to_string()
    }

    fn read_settings(&self, invitation: &Invitation) -> Result<Table, OperationError> {
        let mut settings: Table = invitation.settings.parse().map_err(OperationError::refused)?;
        if !invitation.jwks.is_empty() {
            fill_table(&mut settings, "tokens", table([("jwks", self.path(JWKS_FILE))]));
        }
        Ok(settings)
    }

    pub(crate) fn build_node_config(
        &self,
        invitation: &Invitation,
        seeds: &[&KnownNode],
    ) -> Result<Table, OperationError> {
        let mut config = self.read_settings(invitation)?;
        config.extend(table([
            ("data_dir", self.data_dir.to_string_lossy().into_owned()),
            ("keys_dir", self.path("keys")),
            ("cluster_key", self.path("cluster.key")),
            ("credentials_dir", self.path(IDENTITY_DIR)),
            ("trust_dir", self.path(TRUST_DIR)),
        ]));
        if invitation.founding.is_some() {
            config.entry("policies_dir").or_insert(self.path(POLICIES_DIR).into());
        }
        let [peers, edge, admin] = node_ports(invitation.port);
        let listen = |port| SocketAddr::new(self.bind, port).to_string();
        fill_table(
            &mut config,
            "listen",
            table([
                ("peers", listen(peers)),
                ("edge", listen(edge)),
                ("admin", self.admin_address(admin)),
            ]),
        );
        let [peers, edge] =
            advertised_addresses(&self.host, invitation.port)?.map(|address| address.to_string());
        fill_table(&mut config, "advertise", table([("peers", peers), ("edge", edge)]));
        fill_table(&mut config, "cluster", table([("founding_permit", self.path(PERMIT_FILE))]));
        let seeds = seeds
            .iter()
            .map(|node| table([("name", node.name.clone()), ("peers", node.peer_address.clone())]));
        config.insert("seeds".into(), seeds.collect::<Vec<_>>().into());
        Ok(config)
    }

    pub(crate) fn build_router_config(
        &self,
        invitation: &Invitation,
        nodes: &[&KnownNode],
        has_console: bool,
    ) -> Result<Table, OperationError> {
        let port =
            u16::try_from(invitation.port).ok().filter(|port| *port > 0).unwrap_or(ROUTER_PORT);
        let admin = self.admin_address(port.saturating_add(1000));
        let mut config = table([
            ("listen", SocketAddr::new(self.bind, port).to_string()),
            ("admin_listen", admin.clone()),
            ("location", invitation.location.clone()),
            ("identity", self.path(IDENTITY_DIR)),
            ("trust", self.path(TRUST_DIR)),
        ]);
        if has_console {
            let mut console = table([("url", format!("http://{admin}"))]);
            console.insert("links".into(), true.into());
            config.insert("console".into(), console.into());
        }
        config.extend(self.read_settings(invitation)?.remove_entry("tokens"));
        let nodes = nodes.iter().map(|node| {
            let KnownNode { name, domain, region, edge_address, .. } = KnownNode::clone(node);
            table([
                ("name", name),
                ("domain", domain),
                ("region", region),
                ("address", edge_address),
            ])
        });
        config.insert("nodes".into(), nodes.collect::<Vec<_>>().into());
        Ok(config)
    }
}

pub(crate) fn parse_node_config(config: Table) -> Result<NodeConfig, OperationError> {
    let raw: RawConfig = config.try_into().map_err(OperationError::refused)?;
    raw.try_into().map_err(OperationError::refused)
}

/// Sets `users_groups` in a node's configuration, or in a domain's settings. The rest of the file stays as it is, and
/// so do its owner and its mode.
pub(crate) fn set_users_groups(path: &Path, count: u32) -> Result<(), OperationError> {
    let refuse = |error: &dyn std::fmt::Display| {
        let shown = path.display();
        OperationError::refused(format!(
            "{shown}: {error}; set `users_groups = {count}` there by hand"
        ))
    };
    let mut text = read_or_empty(path)?.trim_start_matches('\u{feff}').to_owned();
    match find_users_groups(&text).map_err(|error| refuse(&error))? {
        Some(found) if *found.get_ref() == count => return Ok(()),
        Some(found) => text.replace_range(found.span(), &count.to_string()),
        None => text.insert_str(0, &format!("users_groups = {count}\n")),
    }
    rewrite_settings(path, &text).map_err(|error| refuse(&error))
}

/// Sets `edge` in a router's settings. The rest of the file stays as it is.
pub(crate) fn set_router_edge(path: &Path, url: &str) -> Result<(), OperationError> {
    #[derive(serde::Deserialize)]
    struct EdgeSetting {
        edge: Option<Spanned<String>>,
    }
    let mut text = read_or_empty(path)?.trim_start_matches('\u{feff}').to_owned();
    let found: EdgeSetting = toml::from_str(&text)
        .map_err(|error| OperationError::refused(format!("{}: {error}", path.display())))?;
    let value = Value::from(url).to_string();
    match found.edge {
        Some(found) if found.get_ref() == url => return Ok(()),
        Some(found) => text.replace_range(found.span(), &value),
        None => text.insert_str(0, &format!("edge = {value}\n")),
    }
    Ok(rewrite_settings(path, &text).map_err(FileError::io("write", path))?)
}

/// Replaces a file's text. Its owner and its mode stay, since root may edit the settings of a service.
pub(crate) fn rewrite_settings(path: &Path, text: &str) -> std::io::Result<()> {
    let before = path.metadata()?;
    durable::replace_file(path, FileAccess::Private, text.as_bytes())?;
    std::fs::set_permissions(path, before.permissions())?;
    std::os::unix::fs::chown(path, Some(before.uid()), Some(before.gid()))
}

/// Reads the public URL of a domain's routers.
pub(crate) fn parse_edge(text: &str) -> Result<String, ParseEdgeError> {
    let (origin, path) = split_edge_url(text);
    let is_web = reqwest::Url::parse(origin)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.query().is_none());
    if is_web && is_edge_path(path) { Ok(format!("{origin}{path}")) } else { Err(ParseEdgeError) }
}

/// Returns the setting `users_groups`, with its place in the text.
pub(crate) fn find_users_groups(text: &str) -> Result<Option<Spanned<u32>>, toml::de::Error> {
    #[derive(serde::Deserialize)]
    struct GroupsSetting {
        users_groups: Option<Spanned<u32>>,
    }
    toml::from_str(text).map(|found: GroupsSetting| found.users_groups)
}

/// Returns the setting `storage.backup`.
pub(crate) fn find_backup_place(text: &str) -> Result<Option<Value>, OperationError> {
    let settings: Table = text.parse().map_err(OperationError::refused)?;
    Ok(settings.get("storage").and_then(|storage| storage.get("backup")).cloned())
}

/// Checks that a node would start with a domain's settings.
pub(crate) fn check_settings(settings: &str, has_jwks: bool) -> Result<(), OperationError> {
    let settings = settings.to_owned();
    let jwks = if has_jwks { "{}".into() } else { String::new() };
    let layout = MachineLayout {
        dir: PathBuf::new(),
        data_dir: PathBuf::new(),
        host: "node".into(),
        bind: Ipv4Addr::LOCALHOST.into(),
    };
    parse_node_config(
        layout.build_node_config(&Invitation { settings, jwks, ..Invitation::default() }, &[])?,
    )
    .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_that_joins_has_a_console_and_can_change_its_address() {
        let folder = tempfile::tempdir().unwrap();
        let layout = MachineLayout {
            dir: folder.path().into(),
            data_dir: PathBuf::new(),
            host: "router".into(),
            bind: Ipv4Addr::new(127, 0, 0, 2).into(),
        };
        let settings = "[tokens]\nissuer = 'https://login.example'".into();
        let invitation = Invitation { settings, ..Invitation::default() };
        let config = layout.build_router_config(&invitation, &[], true).unwrap();
        let path = folder.path().join("router.toml");
        std::fs::write(&path, config.to_string()).unwrap();
        for url in ["https://paris.example", "https://lyon.example"] {
            set_router_edge(&path, url).unwrap();
            let raw = bailiwick_router::RawConfig::read(&path).unwrap();
            assert_eq!(raw.edge.as_deref(), Some(url));
            bailiwick_router::ConsoleConfig::try_from(&raw.console.unwrap()).unwrap();
        }
    }

    #[test]
    fn the_number_of_groups_is_set_and_the_rest_of_the_file_stays() {
        let folder = tempfile::tempdir().unwrap();
        let set_twelve = |before: &str| {
            let path = folder.path().join("node.toml");
            std::fs::write(&path, before).unwrap();
            set_users_groups(&path, 12).unwrap();
            std::fs::read_to_string(path).unwrap()
        };
        assert_eq!(
            set_twelve("\u{feff}# users_groups = 2\r\nusers_groups=2 # ours\r\n"),
            "# users_groups = 2\r\nusers_groups=12 # ours\r\n"
        );
        assert_eq!(set_twelve("[tokens]\n"), "users_groups = 12\n[tokens]\n");
    }
}
