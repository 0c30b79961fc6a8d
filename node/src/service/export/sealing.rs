//! Hands the heads of this node's decision log to the domain.

use std::time::Duration;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::policy::LimitKind;
use bailiwick_node_users::decision_log::folder::{
    LogExpiry, LogFileName, list_logs, measure_files,
};
use bailiwick_node_users::decision_log::{count_sealed, extend_digest, read_unsealed};
use bailiwick_node_users::read::read_log_heads;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::LogHead;
use bailiwick_proto::store::users_command::Change;
use bailiwick_raft::types::LogVersion;

use super::DecisionFinder;

/// A node can change its newest decisions for this long.
const SEAL_INTERVAL: Duration = Duration::from_secs(15);

/// Returns the text that a domain signs for a head.
pub(in crate::service) fn describe_head(file: &str, length: u64, digest: &[u8]) -> String {
    format!("head {file} {length} {}", data_encoding::HEXLOWER.encode(digest))
}

impl DecisionFinder {
    /// Seals what is new, again and again.
    pub(crate) async fn maintain_heads(&self) {
        loop {
            tokio::time::sleep(SEAL_INTERVAL).await;
            if let Err(failure) = self.seal_files().await {
                tracing::debug!(%failure, "the decision log is not sealed yet");
            }
        }
    }

    pub(in crate::service) fn find_expiry(&self) -> LogExpiry {
        let context = &self.users.context;
        let now = self.users.context.now();
        let days = context.policy.find_longest_days(LimitKind::LogDays, now);
        LogExpiry { now, log_days_max: days }
    }

    pub(super) async fn seal_files(&self) -> Result<(), Failure> {
        self.users.context.require_policy_lease()?;
        let mut sealed = self.sealed_lengths.lock().await;
        let dir = self.dir.clone();
        let lengths =
            self.scans.run_scan(move || measure_files(&dir)).await?.map_err(Failure::broken)?;
        sealed.retain(|file, _| lengths.contains_key(file));
        for (file, length) in lengths {
            if let Some(name) = LogFileName::parse_records(&file)
                && sealed.get(&file) != Some(&length)
            {
                self.seal_file(&file, name).await?;
                sealed.insert(file, length);
            }
        }
        Ok(())
    }

    async fn seal_file(&self, file: &str, name: LogFileName) -> Result<(), Failure> {
        let shard = self.users.shards.first();
        let expiry = self.find_expiry();
        let heads = shard
            .group
            .read(|rows| read_log_heads(rows, file))
            .await?
            .remove(file)
            .unwrap_or_default();
        shard.group.require_log_version(LogVersion::RIGHTS)?;
        let dir = self.dir.clone();
        let path = file.to_owned();
        let offset = count_sealed(&heads);
        let read = move || {
            let (log, name) = path.split_once('/')?;
            let bytes = read_unsealed(&list_logs(&dir).ok()?.get(log)?.join(name), offset).ok()?;
            Some((u32::try_from(bytes.len()).ok().filter(|it| *it > 0)?, sha256_of(&bytes)))
        };
        // A broken file is left as it is, and an audit names it.
        let new = self.scans.run_scan(read).await?;
        let Some((length, sha256)) = new else { return Ok(()) };
        if expiry.has_expired(file) {
            return Ok(());
        }
        let digest = extend_digest(&heads.digest, &sha256);
        let text = describe_head(file, offset + u64::from(length), &digest);
        let head = LogHead {
            file: file.to_owned(),
            offset,
            length,
            sha256: sha256.into(),
            signature: self.users.context.keys.signer.sign_for_audit(&[text.as_bytes()]),
            expires_ms: expiry.find_end(name).0,
        };
        self.users.commit_plain(&shard, Change::LogHead(head)).await.map(drop)
    }
}
