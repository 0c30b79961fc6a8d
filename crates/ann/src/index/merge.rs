//! The merge. It builds a new frozen generation that includes the fresh vectors, while searches continue.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use crate::error::AnnError;
use crate::generation::{BuildInput, FrozenIndex};
use crate::index::live::{IndexGeneration, IndexSnapshot, LiveIndex};
use crate::index::segment::{MutableSegment, SegmentEntry};
use crate::memory::matrix::Matrix;
use crate::space::RowId;

/// The result of a merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MergeReport {
    /// The number of the new generation.
    pub generation: u64,
    /// The number of rows in it.
    pub rows: usize,
    /// Wall time of the merge.
    pub duration: Duration,
}

/// A guard that ends the journal when the merge ends, for whatever reason.
pub(crate) struct JournalGuard<'a>(&'a LiveIndex);

impl<'a> JournalGuard<'a> {
    /// Starts the journal. Also returns the state at that moment.
    pub(crate) fn start(index: &'a LiveIndex) -> (Self, Arc<IndexSnapshot>) {
        let mut writer = index.lock_writer();
        writer.journal = Some(Vec::new());
        (Self(index), index.state.load_full())
    }
}

impl Drop for JournalGuard<'_> {
    fn drop(&mut self) {
        self.0.lock_writer().journal = None;
    }
}

impl LiveIndex {
    /// Returns whether a merge is due. It is if the mutable segment has grown enough to slow searches down, or if
    /// many frozen rows are dead.
    #[must_use]
    pub fn needs_merge(&self) -> bool {
        let state = self.state.load();
        let all = state.total_len();
        state.segment.len() >= self.options.merge_rows_min
            || (all - state.live_len) * 5 > all.max(1024)
    }

    /// Returns the number of rows that a merge would take care of: those in the mutable segment, and the dead ones.
    #[must_use]
    pub fn unmerged_changes(&self) -> usize {
        self.state.load().unmerged_changes()
    }

    /// Returns whether the mutable segment is at least half full.
    #[must_use]
    pub fn is_half_full(&self) -> bool {
        self.unmerged_len() >= self.options.unmerged_max / 2
    }

    /// Merges the mutable segment into a new generation and swaps it in. This takes long: call it from a background
    /// thread. Searches and writes continue meanwhile. Rows that are written meanwhile stay in the mutable segment.
    ///
    /// # Errors
    /// [`AnnError::MergeInProgress`] if another merge is running. [`AnnError::Build`] if the builder failed. After an
    /// error, the index is as it was.
    pub fn merge(&self) -> Result<MergeReport, AnnError> {
        let _one_at_a_time = self.lock_merge()?;
        let began = Instant::now();
        let (journal, state) = JournalGuard::start(self);
        let input = collect_live_rows(&state, self.space.dimensions);
        let older = &state.generation.frozen;
        let rows = input.rows.len();
        let frozen = FrozenIndex::build(&self.space, input, older, &self.options)?;
        let columns = state.build_columns(&frozen.row_map)?;
        let frozen = FrozenIndex { columns, ..frozen };
        let generation = IndexGeneration::new(frozen, state.generation.number + 1);
        let report = MergeReport { generation: generation.number, rows, duration: began.elapsed() };
        self.install_generation(generation, &[], state.segment.len());
        drop(journal);
        Ok(report)
    }

    /// Takes the merge lock. Only its holder may replace the generation.
    pub(crate) fn lock_merge(&self) -> Result<MutexGuard<'_, ()>, AnnError> {
        self.merge_lock.try_lock().ok_or(AnnError::MergeInProgress)
    }

    /// Makes `generation` the current one. It has the rows that were live when the journal began, except those in
    /// `carried`. Those rows include the first `taken` vectors of the segment.
    pub(crate) fn install_generation(
        &self,
        generation: IndexGeneration,
        carried: &[SegmentEntry<'_>],
        taken: usize,
    ) {
        let mut writer = self.lock_writer();
        let state = self.state.load();
        let written: HashSet<RowId> = writer.journal.iter().flatten().copied().collect();
        for &row in &written {
            let slot = generation.frozen.row_map.slot_of_row(row);
            _ = slot.is_some_and(|slot| generation.tombstones.mark_deleted(slot, 0));
        }
        let carried = carried.iter().filter(|entry| !written.contains(&entry.row)).copied();
        let left = carried.chain(state.segment.live_entries(taken, state.sequence));
        let segment = MutableSegment::from_entries(self.space.dimensions, left);
        writer.journal = None;
        // Sequence numbers start again with the new tombstones, so they never run out.
        let next = IndexSnapshot {
            generation: Arc::new(generation),
            segment,
            schema: Arc::clone(&state.schema),
            sequence: 0,
            live_len: state.live_len,
        };
        self.state.store(Arc::new(next));
    }
}

impl IndexSnapshot {
    /// Returns the number of stored vectors, including dead ones.
    fn total_len(&self) -> usize {
        self.generation.frozen.row_map.len() + self.segment.len()
    }

    pub(crate) fn unmerged_changes(&self) -> usize {
        self.segment.len() + (self.total_len() - self.live_len)
    }
}

/// The rows that are live in `state`, with their vectors.
pub(crate) fn collect_live_rows(state: &IndexSnapshot, dimensions: usize) -> BuildInput {
    let frozen = &state.generation.frozen;
    let mut input = BuildInput {
        rows: Vec::with_capacity(state.live_len),
        vectors: Matrix::with_capacity(dimensions, state.live_len),
        nodes: Vec::with_capacity(frozen.row_map.len()),
    };
    let mut buffer = Vec::new();
    for (&row, slot) in frozen.row_map.rows().iter().zip(0u32..) {
        if state.generation.is_live_at(slot, state.sequence) {
            let node = frozen.row_map.node_of_slot(slot);
            input.rows.push(row);
            input.vectors.push(frozen.node_vector(node, &mut buffer));
            input.nodes.push(node);
        }
    }
    for entry in state.segment.live_entries(0, state.sequence) {
        input.rows.push(entry.row);
        input.vectors.push(entry.vector);
    }
    input
}
