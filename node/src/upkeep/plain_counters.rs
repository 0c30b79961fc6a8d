//! Seals the counters that logs before version 14 have left in plain text.

use std::sync::Arc;

use bailiwick_node_users::decode_anonymous_outcome;
use bailiwick_node_users::read::list_plain_counters;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::types::LogVersion;

use super::Upkeep;
use super::expiry::COMMAND_TIMEOUT;
use crate::service::UserShard;

impl Upkeep {
    /// Seals all plain counters of a group. The rows themselves say what is left, so it also follows a restore.
    pub(super) async fn seal_counters(self: &Arc<Self>, shard: &UserShard) -> Result<(), Failure> {
        if shard.group.reader().log_version() < LogVersion::COUNT_RELEASE {
            return Ok(());
        }
        let mut after = Vec::new();
        loop {
            let reader = shard.group.reader().clone();
            let keys =
                self.run_blocking(move |_| Ok(list_plain_counters(&reader, &after)?)).await?;
            let Some(last) = keys.last() else { return Ok(()) };
            after = last.clone();
            let command = shard.builder.seal_counters(
                shard.group.reader(),
                keys,
                |item| self.parts.catalog.view().is_sensitive_id(item),
                self.now(),
            )?;
            let command = self.parts.context.open_local(&command)?.clone();
            let committed = shard.group.propose(command, COMMAND_TIMEOUT).await?;
            // Another command may have begun the day. The next look goes on.
            decode_anonymous_outcome(&committed.outcome).map_err(Failure::unavailable)?;
        }
    }
}
