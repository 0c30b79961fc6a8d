//! The mapping between rows, slots and nodes.

use std::collections::HashMap;
use std::ops::Range;

use crate::error::AnnError;
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::table::AlignedTable;
use crate::quantized::score::prefetch_line;
use crate::space::{ROW_LIMIT, RowId};

const NONE: u32 = u32::MAX;

/// The rows of a generation, in node order. A *slot* is a row's position in that order.
#[derive(Debug)]
pub(crate) struct RowMap {
    rows: AlignedTable<RowId>,
    /// The slots of node `n` are `first_slots[n]..first_slots[n + 1]`. `None` if each node has just one slot.
    first_slots: Option<AlignedTable<u32>>,
    slot_by_row: SlotByRow,
}

/// The slot of each row.
#[derive(Debug)]
enum SlotByRow {
    /// A table by row number. Rows are usually dense.
    Dense(AlignedTable<u32>),
    Sparse(HashMap<RowId, u32>),
}

impl RowMap {
    /// Maps rows that are in node order. `sizes` has the number of rows of each node.
    ///
    /// # Errors
    /// [`AnnError::Memory`] if the memory is not available.
    pub(crate) fn new(rows: &[RowId], sizes: &[usize]) -> Result<Self, AnnError> {
        let mut end = 0_usize;
        let ends = sizes.iter().map(|size| {
            end += size;
            u32::try_from(end).unwrap_or(NONE)
        });
        let several = sizes.iter().any(|&size| size != 1);
        let bounds: Vec<u32> = std::iter::once(0).chain(ends).collect();
        let first_slots = several
            .then(|| HugePageBuf::from_slice(&bounds).map(AlignedTable::from))
            .transpose()?;
        Ok(Self {
            rows: HugePageBuf::from_slice(rows)?.into(),
            first_slots,
            slot_by_row: SlotByRow::new(rows)?,
        })
    }

    /// Builds the map of `nodes` nodes from the tables of a file: the rows, [`RowMap::slot_bounds`] and
    /// [`RowMap::slots_by_row`]. The last two are empty if the map has none. Returns `None` if the tables contradict
    /// each other.
    pub(crate) fn from_tables(
        rows: AlignedTable<RowId>,
        bounds: AlignedTable<u32>,
        slots_by_row: AlignedTable<u32>,
        nodes: usize,
    ) -> Option<Self> {
        let one_to_one = bounds.is_empty() && rows.len() == nodes;
        let several = || has_valid_bounds(&bounds, rows.len()) && bounds.len() == nodes + 1;
        let length = SlotByRow::table_len(&rows);
        let dense = SlotByRow::is_dense(length, rows.len());
        let agree =
            slots_by_row.len() == if dense { length } else { 0 } && length <= ROW_LIMIT as usize;
        if !agree || !(one_to_one || several()) {
            return None;
        }
        let slot_by_row =
            if dense { SlotByRow::Dense(slots_by_row) } else { SlotByRow::from_sparse_rows(&rows) };
        slot_by_row.has_exactly_rows(&rows).then(|| Self {
            first_slots: (!one_to_one).then_some(bounds),
            rows,
            slot_by_row,
        })
    }

    /// Returns the same slots with other rows. There must be as many, and all must differ.
    ///
    /// # Errors
    /// [`AnnError::Memory`] if the memory is not available.
    pub(crate) fn with_rows(self, rows: &[RowId]) -> Result<Self, AnnError> {
        debug_assert_eq!(rows.len(), self.rows.len());
        let slot_by_row = SlotByRow::new(rows)?;
        Ok(Self {
            slot_by_row,
            rows: HugePageBuf::from_slice(rows)?.into(),
            first_slots: self.first_slots,
        })
    }

    /// The first slot of each node, and the end of the last node's slots. `None` if each node has just one.
    pub(crate) fn slot_bounds(&self) -> Option<&[u32]> {
        self.first_slots.as_deref()
    }

    /// The slot of each row up to the greatest, if rows are dense.
    pub(crate) fn slots_by_row(&self) -> Option<&[u32]> {
        match &self.slot_by_row {
            SlotByRow::Dense(table) => Some(table),
            SlotByRow::Sparse(_) => None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn rows(&self) -> &[RowId] {
        &self.rows
    }

    #[inline]
    pub(crate) fn row_of_slot(&self, slot: u32) -> Option<RowId> {
        self.rows.get(slot as usize).copied()
    }

    #[inline]
    pub(crate) fn slot_of_row(&self, row: RowId) -> Option<u32> {
        match &self.slot_by_row {
            SlotByRow::Dense(table) => {
                table.get(row as usize).copied().filter(|&slot| slot != NONE)
            }
            SlotByRow::Sparse(map) => map.get(&row).copied(),
        }
    }

    /// Returns whether each node has just one row. A slot then has the number of its node.
    #[inline]
    pub(crate) fn is_one_to_one(&self) -> bool {
        self.first_slots.is_none()
    }

    #[inline]
    pub(crate) fn slots_of_node(&self, node: u32) -> Range<u32> {
        let Some(first) = &self.first_slots else { return node..node + 1 };
        let bound = |at: usize| first.get(at).copied().unwrap_or_default();
        bound(node as usize)..bound(node as usize + 1)
    }

    /// Prefetches the row of a node. If nodes have several rows, that is only a guess.
    #[inline]
    pub(crate) fn prefetch_row(&self, node: u32) {
        prefetch_line(&self.rows, node as usize);
    }

    #[inline]
    pub(crate) fn node_of_slot(&self, slot: u32) -> u32 {
        let Some(first) = &self.first_slots else { return slot };
        let after = first.partition_point(|&f| f <= slot);
        u32::try_from(after.saturating_sub(1)).unwrap_or(NONE)
    }
}

/// Returns whether these bounds divide `slots` slots. They must rise from 0 to `slots`, each above the one before.
fn has_valid_bounds(bounds: &[u32], slots: usize) -> bool {
    let ends = bounds.first() == Some(&0) && bounds.last().map(|&b| b as usize) == Some(slots);
    ends && bounds.windows(2).all(|w| matches!(w, [from, to] if from < to))
}

impl SlotByRow {
    #[expect(clippy::indexing_slicing, reason = "the table reaches to the highest row")]
    fn new(rows: &[RowId]) -> Result<Self, AnnError> {
        let length = Self::table_len(rows);
        if !Self::is_dense(length, rows.len()) {
            return Ok(Self::from_sparse_rows(rows));
        }
        let mut table = HugePageBuf::zeros(length)?;
        table.fill(NONE);
        for (&row, slot) in rows.iter().zip(0..) {
            table[row as usize] = slot;
        }
        Ok(Self::Dense(table.into()))
    }

    fn from_sparse_rows(rows: &[RowId]) -> Self {
        Self::Sparse(rows.iter().copied().zip(0..).collect())
    }

    /// The length of a table of the slots by row.
    fn table_len(rows: &[RowId]) -> usize {
        rows.iter().max().map_or(0, |&row| row as usize + 1)
    }

    /// Returns whether a table of that length is worth its memory.
    fn is_dense(length: usize, rows: usize) -> bool {
        length <= rows * 4 + 4096
    }

    /// Returns whether the map has exactly these rows, each once.
    fn has_exactly_rows(&self, rows: &[RowId]) -> bool {
        match self {
            Self::Dense(table) => {
                let place = |row: RowId| table.get(row as usize).copied();
                rows.iter().zip(0..).all(|(&row, slot)| place(row) == Some(slot))
                    && table.iter().filter(|&&slot| slot != NONE).count() == rows.len()
            }
            Self::Sparse(map) => map.len() == rows.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rows: &[RowId], sizes: &[usize]) {
        let map = RowMap::new(rows, sizes).unwrap();
        let nodes =
            sizes.iter().zip(0u32..).flat_map(|(&size, node)| std::iter::repeat_n(node, size));
        for ((slot, &row), node) in (0u32..).zip(rows).zip(nodes) {
            assert_eq!((map.row_of_slot(slot), map.slot_of_row(row)), (Some(row), Some(slot)));
            assert_eq!(map.node_of_slot(slot), node);
            assert!(map.slots_of_node(node).contains(&slot));
        }
        assert_eq!(map.slot_of_row(12_345), None);
        assert_eq!(map.is_one_to_one(), sizes.iter().all(|&s| s == 1));
        let again = stored(
            rows,
            map.slot_bounds().unwrap_or_default(),
            map.slots_by_row().unwrap_or_default(),
            sizes.len(),
        );
        assert_eq!(again.unwrap().slots_by_row(), map.slots_by_row());
    }

    fn stored(
        rows: &[RowId],
        bounds: &[u32],
        slots_by_row: &[u32],
        nodes: usize,
    ) -> Option<RowMap> {
        let table = |values: &[u32]| AlignedTable::from(HugePageBuf::from_slice(values).unwrap());
        RowMap::from_tables(table(rows), table(bounds), table(slots_by_row), nodes)
    }

    #[test]
    fn tables_that_contradict_each_other_are_refused() {
        assert!(stored(&[1, 0], &[], &[1, 0], 2).is_some());
        assert!(stored(&[1, 0], &[0, 2], &[1, 0], 1).is_some());
        assert!(stored(&[1, 0], &[], &[1, 0], 1).is_none(), "other nodes");
        assert!(stored(&[1, 0], &[0, 1], &[1, 0], 1).is_none(), "bounds of less");
        assert!(stored(&[1, 0], &[0, 0, 2], &[1, 0], 2).is_none(), "a node without a row");
        assert!(stored(&[1, 0], &[0, 2, 2], &[1, 0], 2).is_none(), "a node without a row");
        assert!(stored(&[1, 0], &[], &[0, 1], 2).is_none(), "rows elsewhere");
        assert!(stored(&[1, 1], &[], &[NONE, 1], 2).is_none(), "a row twice");
        assert!(stored(&[2, 0], &[], &[1, 0, 0], 2).is_none(), "a row that is none");
        assert!(stored(&[1, 0], &[], &[], 2).is_none(), "no places");
        assert!(stored(&[0, 2_000_000], &[], &[], 2).is_some());
        assert!(stored(&[2_000_000, 2_000_000], &[], &[], 2).is_none(), "a row twice");
        assert!(stored(&[0, ROW_LIMIT], &[], &[], 2).is_none(), "a row too large");
    }

    #[test]
    fn rows_slots_and_nodes_agree() {
        check(&[4, 0, 2], &[1, 1, 1]);
        check(&[4, 0, 2, 9, 7], &[2, 1, 2]);
        check(&[4, 0, 2_000_000], &[2, 1]);
        check(&[], &[]);
    }
}
