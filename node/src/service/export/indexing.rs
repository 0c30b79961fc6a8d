//! Writes the indexes of this node's decision log, by which an export skips the files of other users.

use std::time::Duration;

use bailiwick_node_users::decision_log::{list_unindexed_files, write_index};
use bailiwick_proto::failure::Failure;
use tokio::time::{Instant, sleep};

use super::DecisionFinder;

const INDEX_INTERVAL: Duration = Duration::from_secs(60);

impl DecisionFinder {
    /// Indexes the files that lack an index, again and again. After an upgrade or a restore these are all files.
    pub(crate) async fn maintain_indexes(&self) {
        loop {
            sleep(INDEX_INTERVAL).await;
            if let Err(failure) = self.index_files().await {
                tracing::warn!(%failure, "the decision log can't be indexed");
            }
        }
    }

    async fn index_files(&self) -> Result<(), Failure> {
        let dir = self.dir.clone();
        let files = self.scans.run_scan(move || list_unindexed_files(&dir)).await?;
        for path in files.map_err(Failure::broken)? {
            let began = Instant::now();
            // The file may have expired meanwhile. If it is broken, an audit names it.
            if let Err(error) = self.scans.run_scan(move || write_index(&path)).await? {
                tracing::debug!(%error, "a file of the decision log has no index yet");
            }
            // A long backlog takes at most half a core.
            sleep(began.elapsed()).await;
        }
        Ok(())
    }
}
