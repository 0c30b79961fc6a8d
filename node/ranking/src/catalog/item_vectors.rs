//! The items' own vectors. The vector index has the only copy of them in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_ann::{IndexOptions, LiveIndex};
use bailiwick_core::ranking::ItemIndex;
use bailiwick_proto::store::SpaceRecord;

use super::records::record_to_space;
use super::vector_mean::VectorSum;

/// A committed vector can't be refused, however far an upload is ahead of the merges.
pub(super) fn build_index_options() -> IndexOptions {
    IndexOptions { unmerged_max: usize::MAX, ..IndexOptions::default() }
}

#[derive(Default)]
pub(super) struct ItemVectors {
    index: Option<Arc<LiveIndex>>,
    /// The sum of the vectors in the index.
    sum: VectorSum,
    /// The vectors whose length is not the index's. They count again if the catalog returns to it.
    idle: BTreeMap<ItemIndex, Box<[f32]>>,
}

impl ItemVectors {
    /// Starts with the vectors of a saved index.
    pub(super) fn from_index(index: LiveIndex) -> Self {
        let mut sum = VectorSum::default();
        for (_, vector) in index.read_vectors().iter() {
            sum.add(vector, 1.0);
        }
        Self { index: Some(Arc::new(index)), sum, idle: BTreeMap::new() }
    }

    /// Returns the index, once the catalog has a first vector.
    pub(super) fn index(&self) -> Option<&Arc<LiveIndex>> {
        self.index.as_ref()
    }

    pub(super) fn mean(&self) -> Vec<f32> {
        self.sum.mean()
    }

    /// Fills a new index with the vectors that have its length. Returns whether the length has changed.
    pub(super) fn open_space(&mut self, stored: SpaceRecord) -> bool {
        if self.index().is_some_and(|old| old.space().dimensions == stored.dimensions as usize) {
            return false;
        }
        let opened =
            record_to_space(stored).and_then(|space| LiveIndex::new(space, build_index_options()));
        let index = match opened {
            Ok(index) => index,
            Err(error) => {
                tracing::error!(%error, "the catalog's vector space can't be opened");
                return false;
            }
        };

        let old = std::mem::replace(self, Self::from_index(index));
        for (at, vector) in &old.idle {
            self.set_vector(*at, vector);
        }
        if let Some(index) = old.index {
            self.idle.extend(index.read_vectors().iter().map(|(at, vector)| (at, vector.into())));
        }
        true
    }

    /// Sets the vector of an item. An empty one removes it. Returns whether the index has changed.
    pub(super) fn set_vector(&mut self, at: ItemIndex, vector: &[f32]) -> bool {
        let Some(index) = &self.index else { return false };
        let fits = vector.len() == index.space().dimensions;
        if fits || vector.is_empty() {
            self.idle.remove(&at);
        } else {
            self.idle.insert(at, vector.into());
        }

        let stored = index.read_vectors();
        let old = stored.get(at);
        let new = index.space().prepare_vector(vector).ok();
        if old == new.as_deref() {
            return false;
        }

        if let Some(old) = old {
            self.sum.add(old, -1.0);
        }
        match (index.upsert(at, vector), new) {
            (Ok(()), Some(new)) => self.sum.add(&new, 1.0),
            (outcome, _) => {
                index.remove(at);
                // The item is committed and can't be refused any more. It is served without its vector.
                if let Err(error) = outcome
                    && fits
                {
                    tracing::warn!(%error, "an item's vector is not indexed");
                }
            }
        }
        true
    }
}
