//! Reads the vectors of an index in place, so that its owner needs no copy of them.

use std::sync::Arc;

use crate::generation::vectors::VectorStorage;
use crate::index::live::{IndexSnapshot, LiveIndex};
use crate::memory::matrix::MatrixView;
use crate::space::RowId;

/// The vectors of an index at one moment, in the form in which they are compared.
#[derive(Debug)]
pub struct IndexVectors {
    state: Arc<IndexSnapshot>,
    dimensions: usize,
}

impl LiveIndex {
    /// Returns the present vectors. Later writes don't change them.
    #[must_use]
    pub fn read_vectors(&self) -> IndexVectors {
        IndexVectors { state: self.state.load_full(), dimensions: self.space.dimensions }
    }
}

impl IndexVectors {
    /// Returns the vector of a live row. One that [`crate::VectorPrecision`] has rounded can't be read in place.
    #[must_use]
    pub fn get(&self, row: RowId) -> Option<&[f32]> {
        match self.state.find_live_slot(row) {
            Some(slot) => self.read_slot(slot),
            None => Some(self.state.segment.find_entry(row, self.state.sequence)?.vector),
        }
    }

    /// Returns the rows that [`Self::get`] finds, with their vectors.
    pub fn iter(&self) -> impl Iterator<Item = (RowId, &[f32])> {
        let IndexSnapshot { generation, segment, sequence, .. } = &*self.state;
        let frozen = (0u32..)
            .zip(generation.frozen.row_map.rows())
            .filter(|(slot, _)| generation.is_live_at(*slot, *sequence))
            .filter_map(|(slot, row)| Some((*row, self.read_slot(slot)?)));
        frozen.chain(segment.live_entries(0, *sequence).map(|entry| (entry.row, entry.vector)))
    }

    fn read_slot(&self, slot: u32) -> Option<&[f32]> {
        let frozen = &self.state.generation.frozen;
        let VectorStorage::Exact(values) = &frozen.vectors else { return None };
        let node = frozen.row_map.node_of_slot(slot);
        Some(MatrixView::new(self.dimensions, values).row(node as usize))
    }
}

#[cfg(test)]
mod tests {
    use crate::{IndexOptions, LiveIndex, Metric, VectorSpace};

    #[test]
    fn a_reader_keeps_the_vectors_of_its_moment() {
        let space = VectorSpace::new("test", 2, Metric::L2).unwrap();
        let index = LiveIndex::new(space, IndexOptions::default()).unwrap();
        index.upsert(1, &[1.0, 1.0]).unwrap();
        index.upsert(2, &[2.0, 2.0]).unwrap();
        index.merge().unwrap();
        index.upsert(2, &[3.0, 3.0]).unwrap();
        let before = index.read_vectors();

        index.upsert(2, &[4.0, 4.0]).unwrap();
        index.upsert(3, &[5.0, 5.0]).unwrap();
        index.remove(1);
        let after = index.read_vectors();
        for (vectors, expected) in
            [(before, [Some(1.0), Some(3.0), None]), (after, [None, Some(4.0), Some(5.0)])]
        {
            assert_eq!([1, 2, 3].map(|row| vectors.get(row).map(|own| own[0])), expected);
            let listed = vectors.iter().map(|(_, own)| own[0]);
            assert!(listed.eq(expected.into_iter().flatten()));
        }
    }
}
