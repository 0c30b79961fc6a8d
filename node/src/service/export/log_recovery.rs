//! Brings the decision log of a lost node back from the backup. From then on it is like a log that was handed over.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::decision_log::folder::{MEMBERS_FILE, safe_join};

use super::DecisionFinder;
use crate::backup::{BackupError, BackupStore};
use crate::join::join_all;

const SEARCH_PAUSE: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(300);

/// A file of a recovered log. It lists the length that the backup had of each file, so that an audit can tell what was
/// lost with the node from what has gone missing since.
pub(in crate::service) const RECOVERED_FILE: &str = "from-backup";

/// Reads the content of [`RECOVERED_FILE`].
pub(in crate::service) fn parse_recovered(bytes: &[u8]) -> BTreeMap<String, u64> {
    let parse_line = |line: &str| {
        let (name, length) = line.rsplit_once(' ')?;
        Some((name.to_owned(), length.parse().ok()?))
    };
    String::from_utf8_lossy(bytes).lines().filter_map(parse_line).collect()
}

impl DecisionFinder {
    /// Looks for the logs of lost nodes, again and again, while this node leads the group with the heads.
    pub(crate) async fn maintain_lost_logs(&self) {
        let mut pause = SEARCH_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            if !self.users.shards.first().group.is_leader() {
                continue;
            }
            pause = SEARCH_PAUSE;
            if let Err(error) = self.recover_logs().await {
                tracing::warn!(%error, "a lost node's decision log can't be read from the backup");
                pause = RETRY_PAUSE;
            }
        }
    }

    /// Returns the log names of the domain's former members that left after `since`.
    pub(in crate::service) fn list_retired_logs(&self, since: UnixMillis) -> BTreeSet<String> {
        let view = self.control.view();
        let retired = view.ledger.list_retired_since(since);
        let own = retired.filter(|(_, node)| node.domain == *self.users.context.domain());
        own.map(|(id, node)| format!("{}.{id}", node.name)).collect()
    }

    /// Copies each log of a former member that no node has. After a success, it does nothing until another member leaves.
    pub(in crate::service) async fn recover_logs(&self) -> Result<(), BackupError> {
        let Some(backup) = &self.backup else { return Ok(()) };
        let expiry = self.find_expiry();
        let kept_ms = (i64::from(expiry.log_days_max) + 1) * DAY_MS;
        let retired = self.list_retired_logs(expiry.now.plus_ms(-kept_ms));
        let mut settled = self.settled_logs.lock().await;
        if retired.is_subset(&settled) {
            return Ok(());
        }
        let nodes = self.users.remote_domains.domain_nodes(self.users.context.domain());
        let lists: Vec<_> = nodes.iter().map(|node| self.fetch_lengths(node)).collect();
        let mut missing = retired.clone();
        for list in join_all(lists).await {
            // A silent node may have a longer copy than the backup.
            let Ok(lengths) = list else { return Ok(()) };
            missing.retain(|log| !lengths.contains_key(&format!("{log}/{MEMBERS_FILE}")));
        }
        // One damaged log must not keep the others away.
        let mut outcome = Ok(());
        for log in &missing {
            outcome = outcome.and(self.recover_log(backup, log).await);
        }
        outcome.map(|()| *settled = retired)
    }

    async fn recover_log(&self, backup: &BackupStore, log: &str) -> Result<(), BackupError> {
        let mut lengths = backup.measure_decision_log(log).await?;
        let expiry = self.find_expiry();
        lengths.retain(|name, _| !expiry.has_expired(name));
        let Some(members_length) = lengths.remove(MEMBERS_FILE) else { return Ok(()) };
        lengths.remove(RECOVERED_FILE);
        for (name, &length) in &lengths {
            let path = self.dir.join(log).join(name);
            if !path.metadata().is_ok_and(|file| file.len() == length) {
                let bytes = backup.read_decision_file(log, name, length).await?;
                self.store_file(log, name, bytes).await?;
            }
        }
        let lines: String =
            lengths.iter().map(|(name, length)| format!("{name} {length}\n")).collect();
        self.store_file(log, RECOVERED_FILE, lines.into_bytes()).await?;
        // A log counts once it has this file.
        let members = backup.read_decision_file(log, MEMBERS_FILE, members_length).await?;
        self.store_file(log, MEMBERS_FILE, members).await?;
        tracing::info!(log, "a lost node's decision log was read from the backup");
        Ok(())
    }

    async fn store_file(&self, log: &str, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        let Some(path) = safe_join(&self.dir, &format!("{log}/{name}")) else { return Ok(()) };
        let folder = self.dir.join(log);
        let store = move || {
            durable::create_private_dir(&folder)?;
            durable::replace_file(&path, FileAccess::Private, &bytes)
        };
        let stored = self.scans.run_scan(store).await.map_err(BackupError::other)?;
        stored.map_err(BackupError::other)
    }
}
