//! `bailiwick backup` and `bailiwick restore`.

use std::collections::BTreeMap;
use std::future::ready;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_base::secret::FileError;
use bailiwick_node::backup::{BackupError, BackupReader, restore_node};
use bailiwick_node::config::{NodeConfig, RawConfig};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::{BackupOrder, KnownNode, RestoreOrder};
use clap::{Args, Subcommand};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

use super::OperatorSession;
use super::args::AccessArgs;
use crate::setup::settings::{rewrite_settings, set_users_groups};
use crate::setup::{OperationError, print_line, read_or_empty};

const LEDGER_COPY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    #[command(flatten)]
    access: AccessArgs,
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Copy a new snapshot of each group, and end when the backup has all up to now.
    Now {
        /// Begin again where the backup is gone or damaged, and copy all models and decisions again.
        #[arg(long)]
        full: bool,
    },
    /// Show the snapshots in the backup, and how far it reaches.
    List(OfflineArgs),
    /// Read the whole backup. The exit code is 1 if an object is missing, cut or changed.
    Verify(OfflineArgs),
    /// Make this domain the only writer of its backup. Any other writer stops, and a restore then brings this one's data.
    TakeOver {
        /// Go on although the present writer is alive. Its newer data, and its erasures, are then in no later restore.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
struct OfflineArgs {
    /// A node's configuration. With it, the command reads the backup itself and needs no running node.
    #[arg(long)]
    config: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The configuration of the node. It must be stopped, with an empty data directory.
    #[arg(long, default_value = "/etc/bailiwick/node.toml")]
    config: PathBuf,
    #[command(flatten)]
    options: RestoreOptions,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct RestoreOptions {
    /// Restore items and events as of this time, in RFC 3339. Later erasures, choices, blocks and policies still apply.
    #[arg(long)]
    until: Option<jiff::Timestamp>,
    /// Also restore the policies and the catalog of a cluster with several domains. Only the first domain to return
    /// does this.
    #[arg(long)]
    whole_cluster: bool,
    /// Restore without the objects that are missing or damaged, and say what is lost.
    #[arg(long)]
    skip_damaged: bool,
    /// Divide the users into this many user shards, and set `users_groups`. A restore needs a multiple of the backup's
    /// number. `serve` also accepts it at its first start.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) groups: Option<u16>,
    /// Only `serve` has this flag: a trial needs a folder with its own copy of pki/.
    #[arg(skip)]
    pub(crate) is_trial: bool,
}

impl RestoreOptions {
    /// Returns whether a flag is set that a new domain has no use for.
    pub(crate) fn needs_restore(&self) -> bool {
        self.until.is_some() || self.whole_cluster || self.skip_damaged
    }

    pub(super) fn to_order(&self, lost_ms: Option<i64>) -> RestoreOrder {
        RestoreOrder {
            lost_ms: lost_ms.filter(|_| !self.is_trial),
            is_trial: self.is_trial,
            until_ms: self.until.map(jiff::Timestamp::as_millisecond),
            whole_cluster: self.whole_cluster || self.is_trial,
            skips_damage: self.skip_damaged,
            groups: self.groups.map(u32::from),
        }
    }
}

/// Names the other domains' nodes in settings that know none: those of a first node, or of a try with an older `pki/`.
pub(crate) fn fill_empty_seeds(config: &Path, peers: &[KnownNode]) -> Result<(), OperationError> {
    let mut seeds = Vec::new();
    for node in peers {
        let name = node.name.as_str();
        let address = node.peer_address.as_str();
        seeds.push(toml::Value::from(BTreeMap::from([("name", name), ("peers", address)])));
    }
    let before = read_or_empty(config)?;
    let text =
        before.replacen("\nseeds = []", &format!("\nseeds = {}", toml::Value::from(seeds)), 1);
    if text != before {
        rewrite_settings(config, &text).map_err(FileError::io("write", config))?;
    }
    Ok(())
}

/// Restores the node of a `cluster invite --restore`. Once that is done, the line starts it like any other.
pub(crate) async fn restore_invited(
    config: &Path,
    order: RestoreOrder,
) -> Result<(), OperationError> {
    let loaded = load_config(config)?;
    match restore_node(&loaded, order).await {
        Err(BackupError::InUse(why)) => tracing::info!("nothing is restored: {why}"),
        restored => {
            for line in &restored? {
                tracing::info!("{line}");
            }
            adopt_groups(config, &loaded, order)?;
        }
    }
    Ok(())
}

/// Puts the number of groups that a restore has made into the node's configuration.
fn adopt_groups(
    path: &Path,
    loaded: &NodeConfig,
    order: RestoreOrder,
) -> Result<(), OperationError> {
    let changed = order.groups.filter(|count| *count != u32::from(loaded.users_groups));
    changed.map_or(Ok(()), |count| set_users_groups(path, count))
}

fn load_config(path: &Path) -> Result<NodeConfig, OperationError> {
    RawConfig::load(path).and_then(NodeConfig::try_from).map_err(OperationError::refused)
}

impl BackupArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let (order, config) = match self.command {
            BackupCommand::Now { full: false } => (BackupOrder::Now, None),
            BackupCommand::Now { full: true } => (BackupOrder::Full, None),
            BackupCommand::List(offline) => (BackupOrder::List, offline.config),
            BackupCommand::Verify(offline) => (BackupOrder::Verify, offline.config),
            BackupCommand::TakeOver { force } => {
                return OperatorSession::open(&self.access)?.take_backup(force).await;
            }
        };
        if let Some(config) = config {
            let reader = BackupReader::open(&load_config(&config)?).await?;
            let lines = if order == BackupOrder::List {
                reader.describe().await?
            } else {
                vec![reader.verify().await?]
            };
            for line in lines {
                print_line(line);
            }
            return Ok(());
        }
        for access in self.access.for_each_domain() {
            OperatorSession::open(&access)?.order_backup(order).await?;
        }
        Ok(())
    }
}

impl OperatorSession {
    /// Waits until the backup has a revocation, or says that it does not. A restore would undo it until then.
    pub(super) async fn back_up_ledger(&self) {
        let Ok(survey) = self.fetch_report().await else { return };
        if survey.statuses_in(self.domain()).all(|node| node.backup_age_seconds.is_none()) {
            return;
        }
        let order = Action::Backup(BackupOrder::Ledger.into());
        let calls = self.own_nodes(&survey).map(|node| self.send_to(node, order.clone()));
        let is_copied = calls
            .collect::<FuturesUnordered<_>>()
            .any(|answer| ready(answer.is_ok_and(|lines| !lines.is_empty())));
        if timeout(LEDGER_COPY_TIMEOUT, is_copied).await != Ok(true) {
            eprintln!(
                "warning: the backup does not have this yet, so a restore would undo it; see `bailiwick status`, and run `bailiwick backup now`"
            );
        }
    }

    async fn take_backup(&self, force: bool) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        let question = Action::Backup(BackupOrder::Rival.into());
        // If the backup can't be read, the takeover itself says why, or mends it.
        let answer = self.send_to(self.find_working_node(&survey, None)?, question).await;
        if !force && let Some(rival) = answer.unwrap_or_default().first() {
            return Err(OperationError::refused(format!(
                "the backup's writer is {rival}, so it seems to be alive. A restore after a takeover lacks its newer data \
                 and its erasures. If this domain has the real data, add --force"
            )));
        }
        self.apply_everywhere(&survey, &Action::TakeBackup(rand::random())).await?;
        if survey.statuses_in(self.domain()).all(|node| !node.makes_backup && node.copy.is_some()) {
            return Ok(());
        }
        self.order_backup(BackupOrder::Full).await
    }

    async fn order_backup(&self, order: BackupOrder) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        print_line(format_args!("Domain {}", self.domain()));
        let writes = matches!(order, BackupOrder::Now | BackupOrder::Full);
        if writes {
            self.apply_everywhere(&survey, &Action::Backup(order.into())).await?;
        }
        let shown = if writes { BackupOrder::List } else { order };
        self.apply_at(self.find_working_node(&survey, None)?, Action::Backup(shown.into())).await
    }
}

impl RestoreArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let options = self.options.to_order(None);
        let loaded = load_config(&self.config)?;
        for line in restore_node(&loaded, options).await? {
            print_line(line);
        }
        adopt_groups(&self.config, &loaded, options)?;
        if let Some(count) = options.groups {
            print_line(format_args!(
                "Set `users_groups = {count}` in the domain's settings.toml in pki/, and on its other nodes.\n\
                 Copy the backup now, and keep the copy until `bailiwick backup now` has passed."
            ));
        }
        print_line(
            "Start this node, and then invite the others. No node of the lost domain may run again.",
        );
        Ok(())
    }
}
