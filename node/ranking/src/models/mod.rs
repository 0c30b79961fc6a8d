//! Finished models: files that are named by the hash of their content, and the model and lists that a node serves.
//!
//! ```text
//! <sha256>.model   BWMODEL1, origin, counts, score weights, item ids, target vectors, history vectors, index, checksum
//! <sha256>.card    the figures of a model in this domain, as a StoredModelCard
//! ```

pub mod cache;
mod file;
mod index;
mod lists;
mod served;
pub mod store;
mod tuning;

pub use file::{ModelFile, ModelFileError};
pub use lists::ServedLists;
pub use served::ServedModel;
pub use store::ModelStore;
pub(crate) use tuning::choose_ef;
pub use tuning::tune_index;

use bailiwick_learning::ItemNumbering;

/// A model or lists, whose items have numbers.
pub trait NumberedItems {
    /// Returns the numbers of the items.
    fn numbering(&self) -> &ItemNumbering;

    /// Returns whether anything is known about an item.
    fn is_known(&self, _number: u32) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
