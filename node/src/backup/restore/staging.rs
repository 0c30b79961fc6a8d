//! Builds a restored data directory aside and then moves it into place, so that a restore is all or nothing.

use std::path::Path;

use bailiwick_base::durable;
use bailiwick_net::ProcessIdentity;
use bailiwick_proto::edge::RestoreOrder;
use bailiwick_proto::store::LocalClaim;
use bailiwick_raft::store::data_dir::remove_tree;

use super::NodeRestore;
use crate::backup::BackupError;
use crate::backup::claim::write_local;
use crate::backup::recovery_point::MARKS_DIR;
use crate::config::NodeConfig;
use crate::machine::WATERMARKS_FILE;

/// The folder of the data directory in which the node is put together.
const STAGING_DIR: &str = "restore.part";
/// The entry that makes a directory a node's. Moving it commits the restore.
const COMMIT_ENTRY: &str = "meta";
/// The entries of a restored directory, in the order in which they move.
const RESTORED_ENTRIES: [&str; 6] =
    ["log", "snapshots", "models", "decisions", MARKS_DIR, COMMIT_ENTRY];

/// Checks that a directory holds no node's data.
pub fn check_empty(data_dir: &Path) -> Result<(), BackupError> {
    if RESTORED_ENTRIES.iter().any(|name| data_dir.join(name).exists()) {
        return Err(BackupError::InUse(format!(
            "{} holds a node's data, and a restore overwrites nothing: stop the node, and move them away",
            data_dir.display()
        )));
    }
    Ok(())
}

/// Restores a node's empty data directory from the backup that its configuration names. Returns the lines for the operator.
///
/// # Errors
/// [`BackupError`]. The data directory is then as before.
pub async fn restore_node(
    config: &NodeConfig,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    restore_node_as(config, None, options).await
}

/// Does the same as [`restore_node`]. A simulated node has no certificate files, so it states its `identity`.
///
/// # Errors
/// [`BackupError`]. The data directory is then as before.
pub async fn restore_node_as(
    config: &NodeConfig,
    identity: Option<ProcessIdentity>,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    let data_dir = &config.data_dir;
    let staging = data_dir.join(STAGING_DIR);

    undo_interrupted_commit(&staging, data_dir)?;
    check_empty(data_dir)?;
    remove(&staging)?;
    remove(&data_dir.join(WATERMARKS_FILE))?;

    let report = match stage(&staging, config, identity, options).await {
        Ok(report) => report,
        Err(error) => {
            // The operator needs the first error. The next restore removes what is left here.
            let _ = remove(&staging);
            return Err(error);
        }
    };

    commit(&staging, data_dir)?;
    Ok(report)
}

/// Fills the staging directory, and gives the node a claim on the backup.
async fn stage(
    staging: &Path,
    config: &NodeConfig,
    identity: Option<ProcessIdentity>,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    let claim = LocalClaim {
        id: rand::random(),
        takes_over: !options.is_trial,
        is_trial: options.is_trial,
        is_copy: false,
        dir_birth_ns: None,
    };

    let restore = NodeRestore::open(staging, config, identity, options).await?;
    let report = restore.run().await?;
    write_local(&config.data_dir, claim)?;

    Ok(report)
}

fn commit(staging: &Path, data_dir: &Path) -> Result<(), BackupError> {
    for name in RESTORED_ENTRIES {
        let staged = staging.join(name);
        if staged.exists() {
            durable::rename_file(&staged, &data_dir.join(name))
                .map_err(BackupError::io("move", &staged))?;
        }
    }

    remove(staging)
}

/// Removes the entries that a restore had already moved when it was killed.
fn undo_interrupted_commit(staging: &Path, data_dir: &Path) -> Result<(), BackupError> {
    if staging.join(COMMIT_ENTRY).exists() && !data_dir.join(COMMIT_ENTRY).exists() {
        for name in RESTORED_ENTRIES {
            remove(&data_dir.join(name))?;
        }
    }
    Ok(())
}

fn remove(path: &Path) -> Result<(), BackupError> {
    remove_tree(path).map_err(BackupError::io("remove", path))
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;
    use std::{fs, io};

    use super::*;

    #[test]
    fn a_failed_commit_names_its_path_and_cause_and_is_undone() {
        let root = tempfile::tempdir().unwrap();
        let data_dir = root.path();
        let staging = data_dir.join(STAGING_DIR);
        for name in RESTORED_ENTRIES {
            fs::create_dir_all(staging.join(name)).unwrap();
        }
        fs::create_dir_all(data_dir.join("models/in-the-way")).unwrap();

        let error = commit(&staging, data_dir).unwrap_err();
        assert!(error.to_string().contains("restore.part/models"), "{error}");
        let cause = error.source().unwrap().downcast_ref::<io::Error>().unwrap();
        assert_eq!(cause.kind(), io::ErrorKind::DirectoryNotEmpty);

        check_empty(data_dir).unwrap_err();
        undo_interrupted_commit(&staging, data_dir).unwrap();
        check_empty(data_dir).unwrap();
    }
}
