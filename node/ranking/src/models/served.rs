//! A model in memory: its vectors, the numbers of its items, and its vector index.

use bailiwick_ann::{AnnError, LiveIndex};
use bailiwick_core::ids::ItemId;
use bailiwick_learning::{EmbeddingModel, ItemNumbering};

use super::{ModelFile, index};
use crate::models::NumberedItems;

/// A model that a node serves.
pub struct ServedModel {
    sha256: Vec<u8>,
    numbering: ItemNumbering,
    model: EmbeddingModel,
    index: LiveIndex,
    item_support_min: u32,
}

impl ServedModel {
    /// Creates a served model with the index of the file. If the file has no valid index, this builds one, which
    /// takes long.
    pub fn from_file(sha256: Vec<u8>, file: ModelFile) -> Result<Self, AnnError> {
        let ModelFile { numbering, model, index, origin } = file;
        let index = match index::read(&index, &model) {
            Some(index) => index,
            None => index::build(&model)?,
        };
        Ok(Self { sha256, numbering, model, index, item_support_min: origin.item_support_min })
    }

    /// Hash of the model's file.
    pub fn sha256(&self) -> &[u8] {
        &self.sha256
    }

    /// The fewest users behind each item, as far as the run could prove that.
    pub fn item_support_min(&self) -> u32 {
        self.item_support_min
    }

    /// The items, by number.
    pub fn item_ids(&self) -> &[ItemId] {
        self.numbering.item_ids()
    }

    /// The number of an item with learned vectors. `None` for other items.
    pub fn number_of(&self, item: &ItemId) -> Option<u32> {
        self.numbering.number_of(item).filter(|number| self.model.has_embedding(*number))
    }

    /// The vectors of the items.
    pub fn embeddings(&self) -> &EmbeddingModel {
        &self.model
    }

    /// The index over the target vectors. Its rows are item numbers.
    pub fn index(&self) -> &LiveIndex {
        &self.index
    }
}

impl NumberedItems for ServedModel {
    fn numbering(&self) -> &ItemNumbering {
        &self.numbering
    }

    fn is_known(&self, number: u32) -> bool {
        self.model.has_embedding(number)
    }
}
