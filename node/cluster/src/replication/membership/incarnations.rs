//! A node's incarnations in users groups.
//!
//! A node that leaves a group deletes its log and its vote. If it came back under the same Raft id, it could vote twice
//! in a term, or stand for entries that it no longer has. So each incarnation has a number, which is part of the id.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bailiwick_core::ids::GroupId;
use bailiwick_proto::store::{GroupStay, GroupStays};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::checked_file::{read_checked, write_checked};
use bailiwick_raft::types::RaftId;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use prost::Message as _;

use crate::replication::RaftGroups;

/// The last incarnation in each group, and the file that keeps them.
#[derive(Debug)]
pub struct IncarnationStore {
    file: PathBuf,
    incarnations: Mutex<GroupStays>,
    /// The group that leaders may send now. A node receives one at a time.
    pub offered: Mutex<Option<GroupId>>,
    /// Held while an incarnation begins or ends.
    pub change_lock: tokio::sync::Mutex<()>,
}

impl IncarnationStore {
    /// Creates the book of a data directory. It reads nothing yet.
    pub fn new(data_dir: &Path) -> Self {
        let (incarnations, offered, change_lock) = Default::default();
        Self { file: data_dir.join("stays"), incarnations, offered, change_lock }
    }

    /// Reads the file, once the node knows which member it is.
    pub fn load_incarnations(&self) -> Result<(), StoreError> {
        let incarnations = GroupStays::decode(&read_checked(&self.file)?.unwrap_or_default()[..]);
        let what = self.file.display().to_string();
        *self.incarnations.lock() =
            incarnations.map_err(|error| StoreError::Damaged { what, why: error.to_string() })?;
        Ok(())
    }

    /// Returns a group's latest incarnation on this node.
    pub fn last_incarnation(&self, group: &GroupId) -> GroupStay {
        self.incarnations.lock().groups.get(&group.to_string()).copied().unwrap_or_default()
    }

    /// Returns the groups that have left this node at some time.
    pub fn list_left_groups(&self) -> Vec<String> {
        self.incarnations.lock().groups.keys().cloned().collect()
    }

    /// Returns what a hello says: the Raft id of each replica that leaders may use, and the groups that are served.
    pub fn describe_incarnations(
        &self,
        groups: &RaftGroups,
    ) -> (BTreeMap<String, RaftId>, Vec<String>) {
        let offered = self.offered.lock().clone();
        let usable = groups.iter().filter(|group| {
            let has_entries = || group.raft().metrics().borrow_watched().last_log_index.is_some();
            group.id().pinned_to().is_some()
                && (offered.as_ref() == Some(group.id()) || has_entries())
        });
        let ids = usable.map(|group| (group.id().to_string(), *group.raft().node_id()));
        (ids.collect(), groups.users_groups().map(|group| group.id().to_string()).collect())
    }

    /// Stores an incarnation durably. Blocks on the disk.
    pub fn store_incarnation(
        &self,
        group: &GroupId,
        incarnation: GroupStay,
    ) -> Result<(), StoreError> {
        let mut incarnations = self.incarnations.lock().clone();
        incarnations.groups.insert(group.to_string(), incarnation);
        write_checked(&self.file, &incarnations.encode_to_vec())?;
        *self.incarnations.lock() = incarnations;
        Ok(())
    }
}
