//! The import of a generation that another node built.
//!
//! Only the graph of such a generation is trusted. A node holds all vectors itself. So a slot counts only if its
//! vector is bit-identical to that of the node's own row. All other slots are dead from the start. The rows without a
//! slot stay in the mutable segment, or move there. The index therefore has the same content as before, however old
//! the file is.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use crate::columns::ColumnStore;
use crate::columns::attributes::Attributes;
use crate::error::AnnError;
use crate::generation::{BuildInput, FrozenIndex};
use crate::index::live::{IndexGeneration, IndexSnapshot, LiveIndex};
use crate::index::merge::{JournalGuard, MergeReport, collect_live_rows};
use crate::index::segment::{MutableSegment, SegmentEntry};
use crate::memory::bitmap::Bitmap;
use crate::space::{ROW_LIMIT, RowId};

/// Marks a row that is not in the input.
const NONE: u32 = u32::MAX;

impl LiveIndex {
    /// Replaces the frozen generation of this index by that of `other`, which was opened from a file. This takes the
    /// place of a merge. Searches then use the `ef` that `other` was tuned to.
    ///
    /// `rows` has the row in this index for each slot of `other`, if there is one, in the file's order. This takes
    /// long: call it from a background thread. Searches and writes continue meanwhile.
    ///
    /// # Errors
    /// [`AnnError::MergeInProgress`] if a merge is running. [`AnnError::SpaceMismatch`] for another vector space.
    /// [`AnnError::File`] if `rows` does not fit the file. [`AnnError::NoGain`] if a merge would have as much to do
    /// after the import as before. After an error, the index is as it was.
    pub fn import_generation(
        &self,
        other: Self,
        rows: &[Option<RowId>],
    ) -> Result<MergeReport, AnnError> {
        let _one_at_a_time = self.lock_merge()?;
        if other.space != self.space {
            let found = other.space.to_string();
            let expected = self.space.to_string();
            return Err(AnnError::SpaceMismatch { found, expected });
        }
        let began = Instant::now();
        let ef = other.ef();
        let frozen = renumber_rows(into_frozen_index(other)?, rows)?;
        let (journal, state) = JournalGuard::start(self);
        let input = collect_live_rows(&state, self.space.dimensions);
        let attributes = state.live_attributes()?;
        let columns = state.build_columns(&frozen.row_map)?;
        let frozen = FrozenIndex { columns, ..frozen };
        let generation = IndexGeneration::new(frozen, state.generation.number + 1);
        let kept = tombstone_mismatches(&generation, rows, &input);
        let carried: Vec<SegmentEntry<'_>> = segment_entries(&input, &attributes)
            .zip(&kept)
            .filter(|(_, k)| !**k)
            .map(|(e, _)| e)
            .collect();
        let alive = input.rows.len() - carried.len();
        let left = carried.len() + (rows.len() - alive);
        if left >= state.unmerged_changes() {
            return Err(AnnError::NoGain { left, before: state.unmerged_changes() });
        }
        let report =
            MergeReport { generation: generation.number, rows: alive, duration: began.elapsed() };
        self.install_generation(generation, &carried, state.segment.len());
        drop(journal);
        self.tuned_ef.store(ef, Ordering::Relaxed);
        Ok(report)
    }

    /// Returns an index with only the frozen generation of this one, which was opened from a file. `rows` is as for
    /// [`LiveIndex::import_generation`]. Nothing is compared, so the caller must then write each row that has changed.
    ///
    /// # Errors
    /// [`AnnError::File`] if `rows` does not fit the file.
    pub fn into_renumbered(self, rows: &[Option<RowId>]) -> Result<Self, AnnError> {
        let space = self.space.clone();
        let options = self.options.clone();
        let ef = self.ef();
        let frozen = renumber_rows(into_frozen_index(self)?, rows)?;
        let frozen = FrozenIndex { columns: ColumnStore::empty(rows.len())?, ..frozen };
        let segment = MutableSegment::new(space.dimensions);
        let mut state = IndexSnapshot::new(IndexGeneration::new(frozen, 1), segment);
        for (_, slot) in rows.iter().zip(0u32..).filter(|(row, _)| row.is_none()) {
            state.generation.tombstones.mark_deleted(slot, 0);
            state.live_len -= 1;
        }
        let index = Self::from_snapshot(space, options, state);
        index.tuned_ef.store(ef, Ordering::Relaxed);
        Ok(index)
    }

    /// Reads the frozen generation from now on where `saved` has it, which is the mapped file of this very generation.
    /// That frees the generation's memory, and changes no answer.
    ///
    /// # Errors
    /// [`AnnError::MergeInProgress`] if a merge is running. [`AnnError::File`] if the file has other rows.
    pub fn switch_to_saved(&self, saved: Self) -> Result<(), AnnError> {
        let _one_at_a_time = self.lock_merge()?;
        let frozen = into_frozen_index(saved)?;
        // This reference keeps the old tables alive, so that no request has to free them.
        let old = Arc::clone(&self.state.load().generation);
        if frozen.row_map.rows() != old.frozen.row_map.rows() {
            return Err(row_mapping_error("it is of another generation"));
        }

        let _writer = self.lock_writer();
        let tombstones = old.tombstones.clone();
        let generation = Arc::new(IndexGeneration { frozen, tombstones, number: old.number });
        let state = IndexSnapshot { generation, ..IndexSnapshot::clone(&self.state.load()) };
        self.state.store(Arc::new(state));
        Ok(())
    }
}

fn row_mapping_error(why: &str) -> AnnError {
    AnnError::File { why: why.to_owned() }
}

/// Takes the generation out of an index that has no other user.
fn into_frozen_index(index: LiveIndex) -> Result<FrozenIndex, AnnError> {
    let shared = || AnnError::Build { why: "the imported index is still in use".to_owned() };
    let state = Arc::into_inner(index.state.into_inner()).ok_or_else(shared)?;
    Ok(Arc::into_inner(state.generation).ok_or_else(shared)?.frozen)
}

/// Gives the generation the rows of this index. A slot without a row here gets a number that no other slot has. It is
/// dead in any case.
fn renumber_rows(frozen: FrozenIndex, rows: &[Option<RowId>]) -> Result<FrozenIndex, AnnError> {
    if rows.len() != frozen.row_map.len() {
        return Err(row_mapping_error("its note does not match its rows"));
    }
    let taken: Bitmap = rows.iter().flatten().copied().filter(|row| *row < ROW_LIMIT).collect();
    if taken.len() != rows.iter().flatten().count() {
        return Err(row_mapping_error("its note names a row twice"));
    }
    let mut free = (0..ROW_LIMIT).filter(|row| !taken.contains(*row));
    let mut number = |row: &Option<RowId>| row.or_else(|| free.next());
    let numbers: Option<Vec<RowId>> = rows.iter().map(&mut number).collect();
    let numbers = numbers.ok_or_else(|| row_mapping_error("it has too many rows"))?;
    frozen.with_rows(&numbers)
}

/// Deletes each slot that has no row here, or whose vector differs from that of its row in `input`. Returns for each
/// row of `input` whether it has a slot.
#[expect(clippy::indexing_slicing, reason = "`at` reaches to the highest row of the input")]
fn tombstone_mismatches(
    generation: &IndexGeneration,
    rows: &[Option<RowId>],
    input: &BuildInput,
) -> Vec<bool> {
    let length = input.rows.iter().max().map_or(0, |&row| row as usize + 1);
    let mut at = vec![NONE; length];
    for (&row, place) in input.rows.iter().zip(0u32..) {
        at[row as usize] = place;
    }
    let mut kept = vec![false; input.rows.len()];
    let row_map = &generation.frozen.row_map;
    let mut buffer = Vec::new();
    for (row, slot) in rows.iter().zip(0u32..) {
        let place = row.and_then(|row| at.get(row as usize)).copied().unwrap_or(NONE) as usize;
        let found = generation.frozen.node_vector(row_map.node_of_slot(slot), &mut buffer);
        match kept.get_mut(place) {
            Some(kept) if input.vectors.row(place) == found => *kept = true,
            _ => _ = generation.tombstones.mark_deleted(slot, 0),
        }
    }
    kept
}

fn segment_entries<'a>(
    input: &'a BuildInput,
    attributes: &'a [Option<Arc<Attributes>>],
) -> impl Iterator<Item = SegmentEntry<'a>> {
    let rows = input.rows.iter().zip(input.vectors.iter()).zip(attributes);
    let entry =
        |((&row, vector), own)| SegmentEntry { row, vector, attributes: Option::as_ref(own) };
    rows.map(entry)
}
