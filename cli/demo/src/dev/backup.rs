//! `dev --backup` and `dev --restore`. Unlike any other backup, this folder also holds the keys.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_cli_client::dev::StateLayout;
use bailiwick_node::backup::{BackupPlace, BackupSettings, restore_node};
use bailiwick_node::config::{NodeConfig, RawConfig};
use bailiwick_proto::edge::RestoreOrder;

use super::{ClusterPlan, DevError};

const KEYS_DIR: &str = "keys";
const KEYS_INTERVAL: Duration = Duration::from_secs(1);
/// The entries of the state that no node's backup has.
const COPIED_ENTRIES: [&str; 3] = ["pki", "loaded.json", "tokens"];

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return match fs::read(from) {
            Ok(bytes) if fs::read(to).is_ok_and(|saved| saved == bytes) => Ok(()),
            Ok(bytes) => durable::replace_file(to, FileAccess::Private, &bytes),
            // A file that is being replaced may be gone by now.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        };
    }
    durable::create_private_dir(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        entry.and_then(|entry| copy_tree(&entry.path(), &to.join(entry.file_name())))
    })
}

fn copy_entries(from: &Path, to: &Path) -> Result<(), DevError> {
    durable::create_private_dir(to).map_err(DevError::io_error("create", to))?;
    let mut present = COPIED_ENTRIES.iter().filter(|name| from.join(name).exists());
    present
        .try_for_each(|name| copy_tree(&from.join(name), &to.join(name)))
        .map_err(DevError::io_error("write to", to))
}

/// Copies the keys to the folder of a backup, unless it holds those of another cluster.
pub(super) fn save_keys(layout: &StateLayout, folder: &Path) -> Result<(), DevError> {
    let saved = StateLayout::new(&folder.join(KEYS_DIR));
    if fs::read(saved.cluster_key_file())
        .is_ok_and(|key| Some(key) != fs::read(layout.cluster_key_file()).ok())
    {
        let shown = folder.display();
        return Err(DevError::Config(format!(
            "--backup: {shown} holds the backup of another cluster; use --restore, or another folder"
        )));
    }
    copy_entries(layout.root(), saved.root())
}

/// Copies new keys, such as those of `cluster new-epoch`. Runs until it is cancelled.
pub(super) async fn follow_keys(layout: &StateLayout, folder: Option<&PathBuf>) -> ! {
    loop {
        tokio::time::sleep(KEYS_INTERVAL).await;
        if let Some(folder) = folder {
            // A folder that refuses shows in `status`.
            let _ = save_keys(layout, folder);
        }
    }
}

/// Checks that a restore has its keys, and overwrites no cluster.
pub(super) fn check_restore(layout: &StateLayout, folder: &Path) -> Result<(), DevError> {
    if StateLayout::new(&folder.join(KEYS_DIR)).require_cluster().is_err() {
        return Err(DevError::Config(format!(
            "--restore: {} is no folder of `dev --backup`",
            folder.display()
        )));
    }
    if layout.pki_dir().exists() {
        let shown = layout.root().display();
        return Err(DevError::Config(format!(
            "--restore: {shown} holds a cluster, and a restore overwrites nothing; choose another --dir"
        )));
    }
    Ok(())
}

pub(super) fn restore_keys(layout: &StateLayout, folder: &Path) -> Result<(), DevError> {
    copy_entries(&folder.join(KEYS_DIR), layout.root())
}

/// Restores the first node of each domain. The others join empty.
pub(super) async fn restore_domains(plan: &ClusterPlan, folder: &Path) -> Result<(), DevError> {
    for (number, node) in plan.domains.iter().filter_map(|domain| domain.nodes.first()).enumerate()
    {
        let config = RawConfig::load(&node.config).and_then(NodeConfig::try_from);
        let mut config = config.map_err(|error| DevError::Config(error.to_string()))?;
        let place = BackupPlace::Folder(folder.to_owned());
        config.storage.backup =
            Some(BackupSettings { place, kept_days: 0, interval: Default::default() });
        let restored = restore_node(
            &config,
            RestoreOrder {
                whole_cluster: number == 0,
                groups: Some(config.users_groups.into()),
                ..RestoreOrder::default()
            },
        )
        .await;
        let lines = restored.map_err(|error| {
            DevError::Config(format!("--restore: domain {}: {error}", node.domain))
        })?;
        for line in lines.iter().filter(|line| line.contains(" up to ")) {
            eprintln!("{line}");
        }
    }
    Ok(())
}
