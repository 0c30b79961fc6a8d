//! Finished models: files that are named by the hash of their content, and the model and lists that a node serves.
//!
//! ```text
//! <sha256>.model   BWMODEL1, origin, counts, score weights, item ids, target vectors, history vectors, index, checksum
//! <sha256>.card    the figures of a model in this domain, as a StoredModelCard
//! ```

pub(crate) mod cache;
mod file;
mod index;
pub(crate) mod item_numbering;
mod lists;
mod served;
pub(crate) mod store;
mod tuning;

pub use file::{ModelFile, ModelFileError};
pub use item_numbering::NumberedItems;
pub use lists::ServedLists;
pub use served::ServedModel;
pub use store::ModelStore;
pub use tuning::tune_index;

#[cfg(test)]
mod tests;
