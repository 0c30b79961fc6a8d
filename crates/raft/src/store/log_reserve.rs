//! The room on the disk that snapshots leave to the log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes of the disk that snapshots leave free. On a full disk the log can't go on, which ends the node. Clones
/// share the value, so a simulated disk can fill up while a snapshot is written.
#[derive(Debug, Clone)]
pub struct LogReserve(Arc<AtomicU64>);

impl Default for LogReserve {
    /// The free room is checked every 4 MiB of a snapshot. Meanwhile the log needs far less than the rest.
    fn default() -> Self {
        Self::new(16 << 20)
    }
}

impl LogReserve {
    /// Creates a reserve of `bytes`.
    pub fn new(bytes: u64) -> Self {
        Self(Arc::new(AtomicU64::new(bytes)))
    }

    /// Returns the bytes that must stay free.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Changes the reserve, also for snapshots that are being written.
    pub fn set_bytes(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}
