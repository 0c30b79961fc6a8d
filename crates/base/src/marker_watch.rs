//! Notices known byte strings in data that pass by. The audit of residency watches links and the log with it.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use memchr::memmem;
use parking_lot::Mutex;

const WATCH_TIME: Duration = Duration::from_secs(600);
const MARKERS_MAX: usize = 1024;

/// The watch over the log of this process.
pub static LOG_WATCH: MarkerWatch = MarkerWatch::new();

/// Remembers which markers it has seen, and nothing else. Without markers it costs one atomic read.
#[derive(Debug, Default)]
pub struct MarkerWatch {
    has_markers: AtomicBool,
    /// The start of each marker's watch, and whether it was seen.
    markers: Mutex<BTreeMap<Vec<u8>, (Instant, bool)>>,
}

impl MarkerWatch {
    const fn new() -> Self {
        Self { has_markers: AtomicBool::new(false), markers: Mutex::new(BTreeMap::new()) }
    }

    /// Watches for a marker during the next ten minutes.
    pub fn watch_for(&self, marker: &[u8]) {
        let mut markers = self.markers.lock();
        if markers.len() < MARKERS_MAX {
            markers.entry(marker.into()).or_insert((Instant::now(), false));
        }
        self.has_markers.store(true, Ordering::Relaxed);
    }

    /// Returns whether there is a marker to look for.
    pub fn is_watching(&self) -> bool {
        self.has_markers.load(Ordering::Relaxed)
    }

    /// Looks for the markers in some bytes.
    pub fn observe(&self, bytes: &[u8]) {
        if !self.is_watching() {
            return;
        }
        let mut markers = self.markers.lock();
        markers.retain(|marker, (began, was_seen)| {
            *was_seen |= memmem::find(bytes, marker).is_some();
            began.elapsed() < WATCH_TIME
        });
        self.has_markers.store(!markers.is_empty(), Ordering::Relaxed);
    }

    /// Returns whether a marker was seen, or `None` if it is not watched.
    pub fn was_seen(&self, marker: &[u8]) -> Option<bool> {
        self.markers.lock().get(marker).map(|(_, was_seen)| *was_seen)
    }
}

/// A writer whose lines pass [`LOG_WATCH`].
#[derive(Debug)]
pub struct WatchedLog<W>(pub W);

impl<W: io::Write> io::Write for WatchedLog<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LOG_WATCH.observe(line);
        self.0.write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_passes_during_the_watch_counts() {
        let watch = MarkerWatch::default();
        watch.observe(b"too early: one");
        for marker in &[b"one", b"two"] {
            watch.watch_for(*marker);
        }
        watch.observe(b"here is two, and six");
        watch.watch_for(b"two");
        let seen = [b"one", b"two", b"six"].map(|marker| watch.was_seen(marker));
        assert_eq!(seen, [Some(false), Some(true), None]);
    }
}
