//! The progress of a reader, for another thread to show.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of rows that the current pass over a file has read. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct ReadProgress(Arc<AtomicU64>);

impl ReadProgress {
    /// Returns the number of rows.
    pub fn row_count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set_row_count(&self, rows: u64) {
        self.0.store(rows, Ordering::Relaxed);
    }
}
