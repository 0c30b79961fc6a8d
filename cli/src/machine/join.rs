//! `bailiwick join`: this machine makes its key, gets its certificate, writes its files and serves.
//!
//! Every step can be repeated. The mark of the invitation is written last, and with it the command only serves.

use std::fs::{self, Permissions};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use bailiwick_base::durable;
use bailiwick_base::secret::{self, FileError};
use bailiwick_ledger::{OWNERS_FILE, sha256_hex};
use bailiwick_net::certificates::{NewKey, write_credentials, write_revocations};
use bailiwick_net::resolve::find_name_problem;
use bailiwick_net::{ProcessIdentity, ProcessRole, TlsCredentials, TrustBundle};
use bailiwick_node::machine::ISSUER_DIR;
use bailiwick_proto::address::parse_edge_url;
use bailiwick_proto::edge::{Credentials, Founding, Invitation, JoinAnswer};

use super::enroll::{answer_founder, ask_issuer, check_validity};
use super::router_nodes::replace_router_nodes;
use crate::cluster::{fill_empty_seeds, restore_invited, split_router_line};
use crate::serve::{ProcessArgs, announce_readiness, prepare_process, serve_node, serve_router};
use crate::setup::invitation::line_to_invitation;
use crate::setup::settings::{
    IDENTITY_DIR, MachineLayout, PERMIT_FILE, POLICIES_DIR, TRUST_DIR, advertised_addresses,
    find_backup_place, parse_node_config, read_host_name, set_router_edge,
};
use crate::setup::{JWKS_FILE, OperationError, read_or_empty};

/// The file that names the invitation with which the folder was made.
const MARK_FILE: &str = "joined";
/// The machine's key until it has a certificate. The invitation admits only the first key that uses it.
const PENDING_KEY_FILE: &str = "joining.key";

#[derive(Debug, clap::Args)]
pub(crate) struct JoinArgs {
    /// The line of `bailiwick cluster invite`. With --invitation-file, it stays out of your shell's history.
    #[arg(required_unless_present_any = ["invitation_file", "host", "edge"], conflicts_with = "invitation_file")]
    line: Option<String>,
    /// A file with that line.
    #[arg(long)]
    invitation_file: Option<PathBuf>,
    #[command(flatten)]
    target: JoinTarget,
    /// Only write the files, for a service that starts afterwards.
    #[arg(long)]
    no_serve: bool,
    #[command(flatten)]
    process: ProcessArgs,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct JoinTarget {
    /// The folder for settings, certificates and keys. It must stay writable.
    #[arg(long, default_value = "/etc/bailiwick")]
    pub(crate) dir: PathBuf,
    /// The folder for a node's data, best on a disk of its own.
    #[arg(long, default_value = "/var/lib/bailiwick")]
    pub(crate) data_dir: PathBuf,
    /// The name under which others reach this machine. The default is the invitation's, or else the host name.
    /// It also corrects the name of a node that has joined, and then needs no line.
    #[arg(long)]
    pub(crate) host: Option<String>,
    /// The IP address to listen on. Without it, a node listens on all addresses, and a router, which has no TLS yet, on 127.0.0.1.
    #[arg(long)]
    pub(crate) bind: Option<IpAddr>,
    /// A router's own public address, such as https://paris.example.org. Without it, the domain's address applies.
    /// It also changes the address of a router that has joined, and then needs no line.
    #[arg(long, value_name = "URL", value_parser = parse_edge_url)]
    pub(crate) edge: Option<String>,
    /// False for `serve`, which sets its console up itself.
    #[arg(skip = true)]
    pub(crate) adds_console: bool,
}

fn write_file(path: &Path, text: &str) -> Result<(), FileError> {
    secret::replace_public_file(path, text.as_bytes())
}

/// Puts `host` into the addresses under `[advertise]`. The rest of the file stays as the operator has left it.
fn advertise_host(config: &Path, host: &str) -> Result<(), OperationError> {
    let before = read_or_empty(config)?;
    let mut text = before.clone();
    let table: toml::Table = text.parse().map_err(OperationError::refused)?;
    let section = text.find("[advertise]").unwrap_or(text.len());
    let advertised = table.get("advertise").and_then(toml::Value::as_table).into_iter().flatten();
    for old in advertised.filter_map(|(_, address)| address.as_str()) {
        let Some(port) = old.rsplit(':').next().and_then(|port| port.parse().ok()) else {
            continue;
        };
        let [new, _] = advertised_addresses(host, port)?;
        let rest = text.split_off(section);
        text += &rest.replacen(&format!("\"{old}\""), &format!("\"{new}\""), 1);
    }
    if text != before {
        write_file(config, &text)?;
        tracing::info!("{} now names the host {host}", config.display());
    }
    Ok(())
}

/// Kubernetes gives the files of a volume to a group at each mount, and the node refuses such keys.
fn close_secrets(dir: &Path) {
    let identity = dir.join(IDENTITY_DIR);
    let keys =
        fs::read_dir(dir.join("keys")).into_iter().flatten().flatten().map(|entry| entry.path());
    let others = [
        identity.join("key.pem"),
        identity.join(ISSUER_DIR).join("key.pem"),
        dir.join("cluster.key"),
        dir.join(PENDING_KEY_FILE),
    ];
    // A file that stays open is named by the start of the node.
    for path in keys.chain(others) {
        drop(fs::set_permissions(path, Permissions::from_mode(0o600)));
    }
}

impl JoinArgs {
    pub(crate) async fn run(mut self) -> Result<(), OperationError> {
        let stop = prepare_process(&self.process)?;
        let line = match (&self.line, &self.invitation_file) {
            (_, Some(file)) => Some(fs::read_to_string(file).map_err(FileError::io("read", file))?),
            (line, None) => line.clone(),
        };
        let (line, router_line) = match line.as_deref().map(split_router_line) {
            Some((line, router_line)) => (Some(line), router_line),
            None => (None, None),
        };
        let router = self.prepare_local_router(line, router_line)?;
        let role = match line {
            Some(line) => {
                let joining = stop.run_until_cancelled(self.target.write_files(line));
                let Some(joined) = joining.await else { return Ok(()) };
                joined?
            }
            None if self.target.edge.is_some() => {
                self.target.correct_edge().map(|()| ProcessRole::Router)?
            }
            None => self.target.correct_host().map(|()| ProcessRole::Node)?,
        };
        let config = self.target.dir.join(format!("{role}.toml"));
        match (self.no_serve, role) {
            (true, _) => Ok(()),
            (false, ProcessRole::Node) => match router {
                Some(router) => {
                    self.target.serve_with_router(&router, router_line, &self.process, &stop).await
                }
                None => Ok(serve_node(&config, &self.process, stop, announce_readiness).await?),
            },
            (false, _) => Ok(serve_router(&config, stop, announce_readiness).await?),
        }
    }

    /// Returns the router that shares the node's process, if the line or the folder has one.
    fn prepare_local_router(
        &mut self,
        line: Option<&str>,
        router_line: Option<&str>,
    ) -> Result<Option<JoinTarget>, OperationError> {
        match (line, router_line) {
            (_, Some(_)) if self.no_serve => Err(OperationError::refused(
                "--no-serve: this line's router can join only while its node runs. For two services, invite them apart",
            )),
            (_, Some(router_line)) => {
                // A line that is cut off must not use the node's invitation up.
                line_to_invitation(router_line)?;
                Ok(Some(self.target.split_off_router()))
            }
            (None, None) if self.target.has_local_router() => {
                let router = self.target.split_off_router();
                router.correct_edge()?;
                Ok(Some(router))
            }
            _ => Ok(None),
        }
    }
}

impl JoinTarget {
    fn correct_host(&self) -> Result<(), OperationError> {
        let config = self.dir.join("node.toml");
        if !config.exists() {
            return Err(OperationError::refused(format!(
                "no node has joined in {}: give the line of `bailiwick cluster invite`, or name its --dir",
                self.dir.display()
            )));
        }
        self.host.iter().try_for_each(|host| advertise_host(&config, host))
    }

    fn correct_edge(&self) -> Result<(), OperationError> {
        let config = self.dir.join("router.toml");
        if !config.exists() {
            return Err(OperationError::refused(format!(
                "no router has joined in {}: give the line of `bailiwick cluster invite --role router`, or name its --dir",
                self.dir.display()
            )));
        }
        self.edge.iter().try_for_each(|url| set_router_edge(&config, url))
    }

    /// Joins with a line, and restores if the line says so. Returns the role that the folder then has.
    pub(crate) async fn write_files(&self, line: &str) -> Result<ProcessRole, OperationError> {
        let (invitation, invited) = line_to_invitation(line)?;
        let role = invited
            .identity()
            .role
            .invited_as()
            .ok_or_else(|| OperationError::refused("the line invites nobody"))?;
        if self.edge.is_some() && role != ProcessRole::Router {
            return Err(OperationError::refused(
                "--edge is the address of a router, and this line invites a node: leave it out",
            ));
        }
        let joiner = Joiner {
            target: self,
            layout: self.choose_layout(&invitation, role)?,
            identity: ProcessIdentity { role, ..invited.identity().clone() },
            invitation,
        };
        let config = joiner.config_file();
        let mark = joiner.layout.dir.join(MARK_FILE);
        let key =
            invited.details().first().map(|own| sha256_hex(&own.public_key)).unwrap_or_default();
        close_secrets(&joiner.layout.dir);
        if read_or_empty(&mark)?.trim() != key {
            joiner.enroll(invited).await?;
            write_file(&mark, &key)?;
            let _ = fs::remove_file(joiner.layout.dir.join(PENDING_KEY_FILE));
            tracing::info!(
                "{} has joined; `bailiwick {role} --config {}` starts it",
                joiner.identity.name,
                config.display()
            );
        }
        if let (Some(host), ProcessRole::Node) = (&self.host, role) {
            advertise_host(&config, host)?;
        }
        if self.edge.is_some() {
            self.correct_edge()?;
        }
        if let Some(Founding { restore: Some(order), nodes, .. }) = joiner.invitation.founding {
            fill_empty_seeds(&config, &nodes)?;
            restore_invited(&config, order).await?;
        }
        Ok(role)
    }

    fn choose_layout(
        &self,
        invitation: &Invitation,
        role: ProcessRole,
    ) -> Result<MachineLayout, OperationError> {
        let absolute = |path: &Path| std::path::absolute(path).map_err(FileError::io("find", path));
        let dir = absolute(&self.dir)?;
        let data_dir = absolute(&self.data_dir)?;
        if dir.starts_with(&data_dir) {
            return Err(OperationError::refused(
                "--dir can't be inside --data-dir, or a copy of the data would have the keys",
            ));
        }
        let told =
            self.host.clone().or(Some(invitation.host.clone()).filter(|host| !host.is_empty()));
        let host = told.unwrap_or_else(read_host_name);
        // A node's ports demand a certificate, while a router's would carry keys and histories in clear text.
        let default_ip =
            if role == ProcessRole::Node { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        Ok(MachineLayout { dir, data_dir, host, bind: self.bind.unwrap_or(default_ip.into()) })
    }
}

struct Joiner<'a> {
    target: &'a JoinTarget,
    layout: MachineLayout,
    identity: ProcessIdentity,
    invitation: Invitation,
}

impl Joiner<'_> {
    fn config_file(&self) -> PathBuf {
        self.layout.dir.join(format!("{}.toml", self.identity.role))
    }

    /// A router stores nothing under its name, so it may join its domain again under another one.
    fn can_take_folder_of(&self, former: &ProcessIdentity) -> bool {
        let mut former = former.clone();
        if former.role == ProcessRole::Router {
            former.name = self.identity.name.clone();
            former.region = self.identity.region.clone();
        }
        former == self.identity
    }

    /// Checks all that could fail here, before the invitation is used up. Returns the trust so far.
    async fn check_machine(&self) -> Result<TrustBundle, OperationError> {
        let dir = &self.layout.dir;
        let trust = self.layout.dir.join(TRUST_DIR);
        durable::create_dir(dir).map_err(FileError::io("create", dir))?;
        let other = TlsCredentials::load(&dir.join(IDENTITY_DIR))
            .ok()
            .filter(|own| !self.can_take_folder_of(own.identity()));
        if let Some(other) = other {
            return Err(OperationError::refused(format!(
                "{} belongs to {}: name another --dir, or empty it",
                dir.display(),
                other.identity()
            )));
        }
        if self.identity.role == ProcessRole::Node {
            let data = &self.layout.data_dir;
            if self.invitation.founding.as_ref().is_some_and(|founding| founding.restore.is_some())
            {
                bailiwick_node::backup::check_empty(data)?;
            }
            durable::create_private_dir(data).map_err(FileError::io("create", data))?;
            tempfile::tempfile_in(data).map_err(FileError::io("write into", data))?;
            let [own, _] = advertised_addresses(&self.layout.host, self.invitation.port)?;
            if let Some(problem) = find_name_problem(&own).await {
                tracing::warn!("{problem}; or join with --host");
            }
        }
        let known = if trust.is_dir() {
            TrustBundle::load(&trust)?
        } else {
            TrustBundle { cluster: self.identity.cluster.clone(), domains: Default::default() }
        };
        Ok(known.with_entries(self.invitation.domain.as_slice())?)
    }

    async fn enroll(&self, invited: TlsCredentials) -> Result<(), OperationError> {
        check_validity(&invited)?;
        let bundle = self.check_machine().await?;
        let pending = self.layout.dir.join(PENDING_KEY_FILE);
        if !pending.exists() {
            secret::replace(&pending, &NewKey::generate()?.private_key())?;
        }
        let key = NewKey::from_der(secret::read(&pending)?.expose())?;
        let answer = match &self.invitation.founding {
            Some(founding) => {
                let config =
                    parse_node_config(self.layout.build_node_config(&self.invitation, &[])?)?;
                answer_founder(
                    founding,
                    &self.identity,
                    &key.public_key(),
                    config.cluster.certificate_lifetime,
                )?
            }
            None => {
                ask_issuer(&self.invitation, invited, &bundle, &key, self.target.edge.as_deref())
                    .await?
            }
        };
        bundle.with_entries(&answer.domains)?.save(&self.layout.dir.join(TRUST_DIR))?;
        self.set_wrong_settings_aside()?;
        self.write_config(&answer).await?;
        let credentials =
            Credentials { key: key.private_key(), ..answer.credentials.unwrap_or_default() };
        write_credentials(&self.layout.dir.join(IDENTITY_DIR), &credentials)?;
        write_revocations(
            &self.layout.dir.join(IDENTITY_DIR),
            self.invitation.revocations.clone(),
        )?;
        Ok(self
            .invitation
            .founding
            .as_ref()
            .map_or(Ok(()), |founding| self.prepare_founding(founding))?)
    }

    /// Writes the keys and the settings. A machine that joins again keeps its settings, except a router's nodes.
    async fn write_config(&self, answer: &JoinAnswer) -> Result<(), OperationError> {
        let own = &self.identity;
        let invitation = &self.invitation;
        let mut nodes: Vec<_> = answer
            .nodes
            .iter()
            .filter(|node| node.name != own.name.as_str() || node.domain != own.domain.as_str())
            .collect();
        nodes.sort_by_key(|node| node.domain != own.domain.as_str());
        let config = match own.role {
            ProcessRole::Node => self.layout.build_node_config(invitation, &nodes)?,
            _ => self.layout.build_router_config(invitation, &nodes, self.target.adds_console)?,
        };
        if let Some(secrets) = &answer.secrets {
            parse_node_config(config.clone())?.key_folder().import_secrets(secrets).await?;
        }
        if !invitation.jwks.is_empty() {
            write_file(&self.layout.dir.join(JWKS_FILE), &invitation.jwks)?;
        }
        if !self.config_file().exists() {
            write_file(
                &self.config_file(),
                &format!("# `bailiwick config {}` explains every setting.\n{config}", own.role),
            )?;
            self.explain_opening();
        } else if own.role == ProcessRole::Router {
            replace_router_nodes(&self.config_file(), &config, &nodes)?;
        }
        Ok(())
    }

    /// Says how to open the public port of a new router, unless a flag or a variable has chosen its address.
    fn explain_opening(&self) {
        let is_chosen =
            self.target.bind.is_some() || std::env::var_os("BAILIWICK_ROUTER_LISTEN").is_some();
        if self.identity.role == ProcessRole::Router && !is_chosen {
            eprintln!(
                "Only this machine reaches the router. To open it, add the table [tls] to {}, and change `listen` there to 0.0.0.0. Behind a proxy with TLS, join with --bind 0.0.0.0.",
                self.config_file().display()
            );
        }
    }

    /// Lets a restore use the place in its line. A try that has failed leaves settings with the wrong one.
    fn set_wrong_settings_aside(&self) -> Result<(), OperationError> {
        let config = self.config_file();
        let restores = self.invitation.founding.as_ref().is_some_and(|it| it.restore.is_some());
        if !restores || !config.exists() {
            return Ok(());
        }
        let told = find_backup_place(&self.invitation.settings)?;
        if told.is_some() && told != find_backup_place(&read_or_empty(&config)?)? {
            let former = config.with_extension("former");
            fs::rename(&config, &former).map_err(FileError::io("move", &config))?;
            tracing::warn!(
                "the settings named another backup, and are now in {}",
                former.display()
            );
        }
        Ok(())
    }

    fn prepare_founding(&self, founding: &Founding) -> Result<(), FileError> {
        let dir = &self.layout.dir;
        let policies = self.layout.dir.join(POLICIES_DIR);
        write_credentials(
            &dir.join(IDENTITY_DIR).join(ISSUER_DIR),
            &founding.issuer.clone().unwrap_or_default(),
        )?;
        if !founding.owners.is_empty() {
            write_file(&dir.join(TRUST_DIR).join(OWNERS_FILE), &founding.owners)?;
        }
        // Packs that the operator has put there stay as they are.
        if !policies.exists() {
            fs::create_dir(&policies).map_err(FileError::io("create", &policies))?;
            bailiwick_ledger::DEFAULT_PACK_FILES
                .iter()
                .try_for_each(|(name, text)| write_file(&policies.join(name), text))?;
        }
        if founding.restore.is_some() {
            return Ok(());
        }
        write_file(
            &dir.join(PERMIT_FILE),
            "The node deletes this file once it has founded its groups.\n",
        )
    }
}
