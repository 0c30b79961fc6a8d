//! The ranges of keys in which a scan has found only deleted rows.
//!
//! A deleted row stays as a marker until the next snapshot. A state machine that deletes a range in steps would walk
//! over all markers of its earlier steps each time, so its work would grow with the square of the rows. With these
//! ranges a scan jumps over them.
//!
//! INVARIANT: a range has no living row, so a jump changes no result. That matters, because replicas take their
//! snapshots at different times, and so have different markers and ranges.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

/// A scan walks over fewer markers faster than it starts again behind them.
const RUN_MARKERS_MIN: usize = 16;
/// With more runs, all are forgotten. The next scans find the long ones again.
const RUNS_MAX: usize = 1 << 14;

/// Some markers in a row. No living row lies strictly between `first` and `last`.
pub(super) struct DeletedRun {
    first: Bytes,
    last: Bytes,
    is_worth_keeping: bool,
    markers: usize,
}

impl DeletedRun {
    pub(super) fn new(key: Bytes) -> Self {
        Self { first: key.clone(), last: key, is_worth_keeping: false, markers: 0 }
    }
}

/// The known runs of one group, each from its first key to its last. They don't overlap.
#[derive(Debug, Default)]
pub(super) struct DeletedRuns(BTreeMap<Bytes, Bytes>);

impl DeletedRuns {
    /// Returns the run that begins at `key` or before, and ends behind it.
    fn find_run(&self, key: &[u8]) -> Option<(&Bytes, &Bytes)> {
        let up_to_key = (Bound::Unbounded, Bound::Included(key));
        self.0.range::<[u8], _>(up_to_key).next_back().filter(|(_, last)| key < &last[..])
    }

    /// Adds the next marker of a scan to `run`. If it lies in a known run, returns the key at which the scan goes on.
    pub(super) fn extend_run(&self, run: &mut DeletedRun, marker: Bytes) -> Option<Bytes> {
        run.markers += 1;
        run.is_worth_keeping |= run.markers >= RUN_MARKERS_MIN;
        let Some((first, last)) = self.find_run(&marker) else {
            run.last = marker;
            return None;
        };
        if *first < run.first {
            run.first = first.clone();
        }
        run.last = last.clone();
        run.is_worth_keeping = true;
        Some(last.clone())
    }

    /// Keeps a run that has ended, in place of those that it covers.
    pub(super) fn keep_run(&mut self, run: DeletedRun) {
        if !run.is_worth_keeping {
            return;
        }
        let covered = self.0.range(run.first.clone()..run.last.clone());
        for first in covered.map(|(first, _)| first.clone()).collect::<Vec<_>>() {
            self.0.remove(&first);
        }
        self.insert(run.first, run.last);
    }

    /// Splits the run in which a new row lies.
    pub(super) fn note_row(&mut self, key: &Bytes) {
        if let Some((first, last)) = self.find_run(key)
            && first != key
        {
            let last = last.clone();
            self.0.insert(first.clone(), key.clone());
            self.insert(key.clone(), last);
        }
    }

    fn insert(&mut self, first: Bytes, last: Bytes) {
        if self.0.len() >= RUNS_MAX {
            self.0.clear();
        }
        self.0.insert(first, last);
    }
}
