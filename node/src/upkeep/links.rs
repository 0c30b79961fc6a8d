//! Repairs the false links of release 0.6 that no request has met.

use std::collections::BTreeSet;

use bailiwick_node_users::read::read_last_scan;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;

use super::Upkeep;
use super::expiry::COMMAND_TIMEOUT;
use crate::service::UserShard;

impl Upkeep {
    /// Repairs a group once its upgrade is finalized, since a node of 0.6 could link again before. Returns whether that
    /// is done. The next scan stores the answer, and the rows of a restored backup say whether they need it.
    pub(super) async fn check_links(&self, shard: &UserShard) -> Result<bool, Failure> {
        let reader = shard.group.reader();
        if reader.log_version() < LogVersion::CHECKED_LINKS {
            return Ok(false);
        }
        let is_checked = self.status().checked_groups.lock().contains(shard.group.id())
            || read_last_scan(reader)?.is_some_and(|last| last.has_checked_links);
        if !is_checked {
            self.parts.users.repair_group(shard).boxed().await?;
            self.status().checked_groups.lock().insert(shard.group.id().clone());
        }
        Ok(true)
    }

    /// Repairs all groups now, and tells the operator how many users the false links have concerned.
    pub(crate) async fn repair_links(&self) -> Result<Vec<String>, Failure> {
        let users = &self.parts.users;
        let mut concerned = BTreeSet::new();
        for shard in users.shards().list_confirmed(COMMAND_TIMEOUT).await? {
            concerned.extend(users.repair_group(&shard).boxed().await?);
        }
        if concerned.is_empty() {
            return Ok(Vec::new());
        }
        Ok(vec![format!(
            "An import of release 0.6 had linked {} users with other people. They are separate again, and their \
             permissions count as withdrawn until they answer again. See `From 0.6` in docs/guides/upgrades.md.",
            concerned.len()
        )])
    }
}
