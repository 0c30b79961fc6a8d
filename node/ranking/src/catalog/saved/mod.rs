//! The files from which a node starts without building its indexes again.
//!
//! ```text
//! <sha256>.index   a generation of the vector index; its note names the item of each row
//! items.texts      the index of texts; its note names the item at each index
//! ```
//!
//! The catalog's records remain the truth. While they load, each is compared with what the files have for its item, so a
//! file may be of any age. One that is damaged or missing only makes the start slower.

#[cfg(test)]
mod tests;
mod texts;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_ann::{LiveIndex, VectorSpace};
use bailiwick_proto::store::GenerationItems;
use prost::Message as _;

use super::generation::GenerationError;
use super::inner::CatalogState;
use super::item_table::ItemTable;
use super::item_vectors::{ItemVectors, build_index_options};
use crate::blobs::BlobStore;

/// The folder of a catalog's indexes.
pub struct IndexFolder {
    /// The generations of the vector index. A start uses the newest.
    pub generations: Arc<BlobStore>,
    texts_path: PathBuf,
}

impl IndexFolder {
    /// Names the folder, without touching the disk.
    pub fn new(path: &Path) -> Self {
        let generations = Arc::new(BlobStore::new(path, "index"));
        Self { generations, texts_path: path.join("items.texts") }
    }

    /// Gives the saved indexes to a catalog that has its vector space, and no item yet.
    pub(super) fn open_indexes(&self, state: &mut CatalogState) {
        if self.texts_path.exists() {
            match texts::open_texts(&self.texts_path) {
                Ok((texts, ids)) => {
                    state.texts = texts;
                    state.items.reserve_first_indices(ids);
                }
                Err(error) => tracing::warn!(%error, "the index of texts is built again"),
            }
        }

        let Some(empty) = state.vectors.index() else { return };
        match self.open_vectors(empty.space(), &mut state.items) {
            Ok(Some(index)) => state.vectors = ItemVectors::from_index(index),
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "the vector index is fetched or built again"),
        }
    }

    fn open_vectors(
        &self,
        space: &VectorSpace,
        items: &mut ItemTable,
    ) -> Result<Option<LiveIndex>, GenerationError> {
        let Some(sha256) = self.generations.find_newest()? else { return Ok(None) };
        let path = self.generations.blob_path(&sha256);
        let opened = LiveIndex::open_mapped(&path, space, build_index_options(), None)?;
        let rows: Vec<_> = (decode_item_ids(&opened.note)?.into_iter())
            .map(|id| (!id.is_empty()).then(|| items.reserve_index(id)))
            .collect();
        Ok(Some(opened.index.into_renumbered(&rows)?))
    }
}

/// Reads the note of a file. An id is empty where the file has no item.
pub(super) fn decode_item_ids(note: &[u8]) -> Result<Vec<String>, GenerationError> {
    let decoded = GenerationItems::decode(note);
    Ok(decoded.map_err(|_| GenerationError::WrongContent("its items can't be read"))?.items)
}
