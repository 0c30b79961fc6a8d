//! Checks that pinned data stays at home. No user's key and no text that a user wrote may be on a foreign disk, or on
//! a link that leaves home. If a key was never seen at home, the check proves nothing and says so.

use std::fs;
use std::path::{Path, PathBuf};

use bailiwick_core::ids::Subject;
use bailiwick_node_users::crypto::PersonId;

use crate::sim::SimError;
use crate::sim::cluster::{ISSUER, SimCluster};
use crate::sim::node::SimNode;
use crate::sim::observe::PromiseViolation;
use crate::write_history::HistoryEntries;

const NAME: &str = "pinned stays home";

/// Looks for the keys of these users from now on. `home` is their home domain.
///
/// # Errors
/// [`SimError`] if no node of their home runs.
pub fn watch_user_keys(cluster: &SimCluster, users: &[&str], home: &str) -> Result<(), SimError> {
    let core = cluster.nodes_in(home).find_map(|node| node.core());
    let core = core.ok_or_else(|| SimError::Component(format!("no node of {home} runs")))?;
    let issuer = ISSUER.parse().map_err(SimError::from_error)?;
    let domain = home.parse().map_err(SimError::from_error)?;
    for user in users {
        let subject: Subject = user.parse().map_err(SimError::from_error)?;
        let person = PersonId { issuer: &issuer, subject: &subject, home: &domain };
        let key = core.components().users.shards().user_key(person);
        cluster.leak_detector.watch_key(key.as_bytes(), home);
    }
    Ok(())
}

/// Searches all disks as they are now.
pub fn inspect_disks(cluster: &SimCluster) {
    for node in cluster.nodes.values() {
        for (path, bytes) in read_files(node) {
            cluster.leak_detector.inspect_disk(
                node.name(),
                node.domain(),
                &path.display().to_string(),
                &bytes,
            );
        }
    }
}

/// Returns the data that was found abroad, and the keys that were never seen at home.
pub fn check(cluster: &SimCluster, entries: &HistoryEntries) -> Vec<PromiseViolation> {
    inspect_disks(cluster);
    let (unseen, mut abroad) = cluster.leak_detector.unseen_keys_and_leaks();
    abroad.dedup();
    abroad.truncate(5);
    let mut found: Vec<PromiseViolation> =
        abroad.into_iter().map(|message| (NAME, message)).collect();
    let acted = entries.users.values().any(|writes| !writes.acknowledged.is_empty());
    if acted && !unseen.is_empty() {
        found.push(("void", format!("keys that were never seen at home: {unseen:?}")));
    }
    found
}

/// Returns all files of a node: those of its log, and those of its data directory.
pub fn read_files(node: &SimNode) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = node.disk().files();
    read_folder(node.data_dir(), &mut files);
    files
}

fn read_folder(folder: &Path, files: &mut Vec<(PathBuf, Vec<u8>)>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            read_folder(&path, files);
        } else if let Ok(bytes) = fs::read(&path) {
            files.push((path, bytes));
        }
    }
}
