//! The setup of a folder: `init`, then `invite` and `join` for the node and the router, then `key create`.
//!
//! Only these steps read the root key, so they run in a process that ends before the serving begins. Each can be
//! repeated.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use bailiwick_base::secret::{self, FileError};
use bailiwick_base::{TaskSupervisor, durable};
use bailiwick_node::start::Node;
use tokio_util::sync::CancellationToken;

use super::plan::ServePlan;
use super::wait_until_ready;
use crate::cluster::{LocalInvitee, TrialMark};
use crate::machine::JoinTarget;
use crate::serve::{STOP_TIMEOUT, load_node_config, start_node};
use crate::setup::OperationError;
use crate::setup::places::write_hosted_packs;
use crate::setup::settings::find_identity;

/// A restored node builds its state first.
const READY_WAIT_MAX: Duration = Duration::from_secs(600);

impl ServePlan {
    /// Runs this command again with `--no-serve`, and waits for its end.
    pub(super) async fn set_up_in_child(&self) -> Result<(), OperationError> {
        let program = std::env::current_exe().map_err(OperationError::refused)?;
        let mut child = tokio::process::Command::new(&program)
            .args(
                crate::local_secrets::read_arguments()
                    .skip(1)
                    .filter(|word| word != "--with-parent"),
            )
            .args(["--no-serve", "--with-parent"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .map_err(FileError::io("run", &program))?;
        // `wait` would close the pipe, which tells the child to stop.
        let _pipe = child.stdin.take();
        if child.wait().await.map_err(FileError::io("run", &program))?.success() {
            return Ok(());
        }
        Err(OperationError::refused("the setup has not finished: the same command goes on with it"))
    }

    pub(super) async fn set_up_folder(
        &self,
        stop: &CancellationToken,
    ) -> Result<(), OperationError> {
        eprintln!("Setting up domain {} in {} …", self.domain, self.folder.root().display());
        if !self.has_data() {
            self.join_node().await?;
        }
        self.save_settings()?;
        let tasks = TaskSupervisor::new();
        let config = load_node_config(&self.folder.node_config())?;
        let node = start_node(config, &self.args.process, stop, &tasks).await?;
        let key = tokio::select! {
            key = self.join_router(&node) => key,
            fatal = tasks.wait_fatal_error() => return Err(OperationError::refused(fatal.reason)),
        };
        node.stop(STOP_TIMEOUT).await;
        Ok(secret::replace(&self.folder.operator_key_file(), format!("{}\n", key?).as_bytes())?)
    }

    async fn join_node(&self) -> Result<(), OperationError> {
        let Self { args, folder, operator, .. } = self;
        if !operator.has_domain() {
            operator.create_domain(&args.cluster, args.restore_options.groups)?;
        }
        if !args.restore {
            write_hosted_packs(&operator.trust_dir(), &self.domain, &self.hosted)?;
        }
        if !args.trial {
            TrialMark::new(&folder.pki_dir()).remove()?;
        }
        self.save_settings()?;
        let node = self.describe_invitee(&folder.node_dir(), self.node_port())?;
        let restore = args.restore.then(|| args.restore_options.clone());
        let line = operator.invite_first_node(node, restore).await?;
        let _ = std::fs::remove_file(folder.operator_key_file());
        for dir in [folder.keys_dir(), folder.data_dir()] {
            durable::create_private_dir(&dir).map_err(FileError::io("create", &dir))?;
        }
        self.join_into(folder.node_dir(), self.node_ip, &line).await?;
        if args.restore && !self.has_data() {
            return Err(OperationError::refused(
                "a node of the domain still writes the backup: stop it first, or add --trial",
            ));
        }
        Ok(())
    }

    /// Takes the steps that need the running node. Returns the operator's server key.
    async fn join_router(&self, node: &Node) -> Result<String, OperationError> {
        wait_until_ready(node.admin_address(), READY_WAIT_MAX).await?;
        let router = self.describe_invitee(&self.folder.router_dir(), self.listen.port())?;
        let line = self.operator.invite_router(router, &self.location).await?;
        self.join_into(self.folder.router_dir(), self.listen.ip(), &line).await?;
        self.save_settings()?;
        self.operator.create_operator_key().await
    }

    fn describe_invitee(&self, dir: &Path, port: u16) -> Result<LocalInvitee, OperationError> {
        let joined = find_identity(&self.folder.node_dir()).map(|node| node.region);
        let region = match joined.or_else(|| self.args.region.clone()) {
            Some(region) => region,
            None => self
                .location
                .as_str()
                .to_ascii_lowercase()
                .parse()
                .map_err(OperationError::refused)?,
        };
        let name = find_identity(dir).map(|own| own.name);
        Ok(LocalInvitee { region, name, host: self.host.clone(), port })
    }

    async fn join_into(&self, dir: PathBuf, ip: IpAddr, line: &str) -> Result<(), OperationError> {
        let data_dir = self.folder.data_dir();
        let target = JoinTarget {
            dir,
            data_dir,
            host: None,
            bind: Some(ip),
            edge: None,
            adds_console: false,
        };
        target.write_files(line).await.map(drop)
    }
}
