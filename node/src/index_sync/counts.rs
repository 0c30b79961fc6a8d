//! Counters of generation events on a node.

use std::sync::atomic::{AtomicU64, Ordering};

/// An event in the life of a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GenerationEvent {
    /// The generation was built here.
    Built,
    /// The generation was built here and published in the catalog's log.
    Published,
    /// The generation was fetched from a peer and imported.
    Fetched,
    /// The generation was opened from this node's own disk.
    Opened,
    /// The generation was not available, or brought nothing new.
    Failed,
}

impl GenerationEvent {
    /// All events.
    pub const ALL: [Self; 5] =
        [Self::Built, Self::Published, Self::Fetched, Self::Opened, Self::Failed];

    /// Returns the event's label in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Built => "built",
            Self::Published => "named",
            Self::Fetched => "fetched",
            Self::Opened => "opened",
            Self::Failed => "failed",
        }
    }

    fn counter_index(self) -> usize {
        match self {
            Self::Built => 0,
            Self::Published => 1,
            Self::Fetched => 2,
            Self::Opened => 3,
            Self::Failed => 4,
        }
    }
}

/// The number of events since the node started, by kind.
#[derive(Debug, Default)]
pub struct GenerationCounters([AtomicU64; GenerationEvent::ALL.len()]);

impl GenerationCounters {
    pub(super) fn increment(&self, event: GenerationEvent) {
        if let Some(count) = self.0.get(event.counter_index()) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the number of events of a kind.
    pub fn get(&self, event: GenerationEvent) -> u64 {
        self.0.get(event.counter_index()).map_or(0, |count| count.load(Ordering::Relaxed))
    }
}
