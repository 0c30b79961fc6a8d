//! Writes a generation to a file and imports it again. Item indices differ between nodes, so the file names the
//! item at each index.

mod error;
#[cfg(test)]
mod tests;

pub use error::GenerationError;

use std::path::Path;

use bailiwick_ann::{IndexOptions, LiveIndex, MergeReport};
use bailiwick_core::ids::{ItemId, NodeName};
use bailiwick_core::ranking::{ItemIndex, ItemLookup as _};
use bailiwick_proto::store::{GenerationItems, GenerationManifest};
use bailiwick_raft::store::StoreError;
use prost::Message as _;

use crate::blobs::{BlobId, BlobStore};
use crate::catalog::saved::decode_item_ids;
use crate::catalog::{CatalogView, FORMAT, ItemCatalog, space_to_record};

/// The number of items looked up under one lock. Writers of the catalog wait no longer than for these.
const LOOKUP_CHUNK_LEN: usize = 4096;

/// Looks up all `keys` in the catalog that the index belongs to, one chunk at a time.
fn look_up_in_chunks<T, U>(
    catalog: &ItemCatalog,
    index: &LiveIndex,
    keys: &[T],
    find: impl Fn(&CatalogView<'_>, &T) -> U,
) -> Result<Vec<U>, GenerationError> {
    let mut found = Vec::with_capacity(keys.len());
    for chunk in keys.chunks(LOOKUP_CHUNK_LEN) {
        let view = catalog.view();
        if !view.vector_index().is_some_and(|current| std::ptr::eq(current, index)) {
            return Err(GenerationError::Reloaded);
        }
        found.extend(chunk.iter().map(|key| find(&view, key)));
    }
    Ok(found)
}

/// Returns the item ids at some indices. An id is empty if the item is gone.
fn indices_to_item_ids(
    catalog: &ItemCatalog,
    index: &LiveIndex,
    indices: &[ItemIndex],
) -> Vec<String> {
    let id = |view: &CatalogView<'_>, item: &ItemIndex| {
        view.metadata(*item).map_or_else(String::new, |metadata| metadata.id.to_string())
    };
    look_up_in_chunks(catalog, index, indices, id).unwrap_or_default()
}

/// Returns this node's indices of the item ids in a file.
fn item_ids_to_indices(
    catalog: &ItemCatalog,
    index: &LiveIndex,
    ids: &[String],
) -> Result<Vec<Option<ItemIndex>>, GenerationError> {
    look_up_in_chunks(catalog, index, ids, |view, id| {
        view.find_own_index(&ItemId::new(id.as_str()).ok()?)
    })
}

/// Writes the catalog's index to a file in the blob store, and lets the index search that file from now on. Returns the
/// manifest, which names `node` as the source. Blocks on the disk.
pub fn write_generation_file(
    catalog: &ItemCatalog,
    index: &LiveIndex,
    merged: &MergeReport,
    store: &BlobStore,
    node: &NodeName,
) -> Result<GenerationManifest, GenerationError> {
    // The log index is read before the index. Changes between the two are in the file as well, which does no
    // harm.
    let log_index = catalog.applied_index();
    let temp_path = store.new_temp_path();
    index.save_with_note(&temp_path, log_index, |indices| {
        GenerationItems { items: indices_to_item_ids(catalog, index, indices) }.encode_to_vec()
    })?;
    // After a reload the note names no item, and the file must not displace an earlier one.
    if !catalog.vector_index().is_some_and(|current| std::ptr::eq(&*current, index)) {
        std::fs::remove_file(&temp_path).map_err(StoreError::io("remove", &temp_path))?;
        return Err(GenerationError::Reloaded);
    }
    let BlobId { sha256, length } = store.commit_temp_file(&temp_path)?;
    let path = store.blob_path(&sha256);
    let saved = LiveIndex::open_mapped(&path, index.space(), IndexOptions::default(), None)?;
    index.switch_to_saved(saved.index)?;
    Ok(GenerationManifest {
        format: FORMAT,
        sha256: sha256.to_vec(),
        length,
        space: Some(space_to_record(index.space())),
        rows: u64::try_from(merged.rows).unwrap_or(u64::MAX),
        log_index,
        node: node.to_string(),
    })
}

/// Imports a generation file into the catalog's index. The caller has checked the file's hash. The file is
/// memory-mapped and stays as it is. Blocks on the disk, and computes.
pub fn import_generation_file(
    catalog: &ItemCatalog,
    index: &LiveIndex,
    manifest: &GenerationManifest,
    path: &Path,
) -> Result<MergeReport, GenerationError> {
    let opened = LiveIndex::open_mapped(path, index.space(), IndexOptions::default(), None)?;
    if opened.file_info.stamp != manifest.log_index {
        return Err(GenerationError::WrongContent("it goes up to another log index"));
    }
    let items = decode_item_ids(&opened.note)?;
    let indices = item_ids_to_indices(catalog, index, &items)?;
    Ok(index.import_generation(opened.index, &indices)?)
}
