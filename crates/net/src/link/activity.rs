//! The activity of a peer: its connections to this process, when it was last heard, and the counters of its bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::metrics::{ConnectionGauge, NetMetrics};

/// The activity of one peer. The peer's links and incoming streams share it.
#[derive(Debug)]
pub(crate) struct PeerActivity {
    pub(crate) metrics: Arc<NetMetrics>,
    /// The number of open connections that the peer has dialed.
    pub(crate) incoming_connections: ConnectionGauge,
    /// Is notified of each new one.
    pub(crate) has_dialed: Notify,
    epoch: Instant,
    /// Milliseconds after `epoch`, plus one. Zero means never.
    last_heard_ms: AtomicU64,
}

impl PeerActivity {
    pub(crate) fn new(metrics: Arc<NetMetrics>) -> Self {
        Self {
            metrics,
            incoming_connections: ConnectionGauge::default(),
            has_dialed: Notify::new(),
            epoch: Instant::now(),
            last_heard_ms: AtomicU64::new(0),
        }
    }

    /// Records that a frame arrived from the peer.
    pub(crate) fn record_received(&self, frame: &[u8]) {
        self.metrics.count_received_frame(frame.len());
        self.metrics.received_markers.observe(frame);
        let ms = u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX - 1);
        self.last_heard_ms.store(ms + 1, Ordering::Relaxed);
    }

    pub(crate) fn last_heard(&self) -> Option<Instant> {
        let ms = self.last_heard_ms.load(Ordering::Relaxed).checked_sub(1)?;
        self.epoch.checked_add(Duration::from_millis(ms))
    }
}
