//! Long reads take turns, away from the threads that answer requests.

use std::sync::Arc;

use bailiwick_proto::failure::Failure;
use bailiwick_raft::store::blocking::BlockingExecutor;
use tokio::sync::Semaphore;

const CONCURRENT_SCANS: usize = 2;

/// Limits the threads and the memory that one kind of long read takes.
pub(crate) struct ScanQueue {
    offload: BlockingExecutor,
    turns: Arc<Semaphore>,
}

impl ScanQueue {
    pub(crate) fn new(offload: BlockingExecutor) -> Self {
        Self { offload, turns: Arc::new(Semaphore::new(CONCURRENT_SCANS)) }
    }

    /// Runs a scan that may fail.
    pub(crate) async fn try_scan<T: Send + 'static, E: Into<Failure> + Send + 'static>(
        &self,
        scan: impl FnOnce() -> Result<T, E> + Send + 'static,
    ) -> Result<T, Failure> {
        self.run_scan(scan).await?.map_err(Into::into)
    }

    /// Runs a scan. It keeps its turn even if its caller gives up.
    pub(crate) async fn run_scan<T: Send + 'static>(
        &self,
        scan: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        let scanned = self.offload.call(move || {
            let _turn = turn;
            scan()
        });
        scanned.await.map_err(Failure::broken)
    }
}
