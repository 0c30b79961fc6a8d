//! The file of the index of texts: what [`TextIndex::save`] writes, and then its CRC-32.
#![expect(unsafe_code, reason = "nothing safe maps a file")]

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ranking::ItemIndex;
use bailiwick_learning::TextIndex;
use bailiwick_proto::store::GenerationItems;
use bailiwick_proto::validate::AttributeAccess;
use bailiwick_raft::store::StoreError;
use bytes::Bytes;
use memmap2::Mmap;
use prost::Message as _;

use super::{IndexFolder, decode_item_ids};
use crate::catalog::generation::GenerationError;
use crate::catalog::inner::CatalogState;
use crate::catalog::view::begin_change;
use crate::catalog::{AttributeMask, ItemCatalog};

/// The changes from which the index is saved again: this many, and one in so many items. Fewer hardly delay a start.
const UNSAVED_ITEMS_MIN: usize = 20_000;
const UNSAVED_SHARE_MIN: usize = 8;
/// The items that are indexed under one lock. Writers of the catalog wait no longer than for these.
const ITEMS_PER_LOCK: ItemIndex = 256;
/// The most changes during a save that the saved index catches up with. Writers wait for that too.
const LATE_CHANGES_MAX: usize = 2048;
const WRITE_BUFFER_BYTES: usize = 1 << 18;

struct ChecksumWriter<'a> {
    file: &'a mut File,
    checksum: crc32fast::Hasher,
}

impl Write for ChecksumWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.checksum.update(bytes);
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn write_texts(path: &Path, texts: &TextIndex, ids: Vec<String>) -> io::Result<()> {
    let note = GenerationItems { items: ids }.encode_to_vec();
    durable::replace_file_with(path, FileAccess::Public, |file| {
        let writer = ChecksumWriter { file, checksum: crc32fast::Hasher::new() };
        let mut out = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
        texts.save(&note, &mut out)?;
        let ChecksumWriter { file, checksum } = out.into_inner()?;
        file.write_all(&checksum.finalize().to_le_bytes())
    })
}

/// Maps the file. Returns its index, and the id of each item in it.
pub(super) fn open_texts(path: &Path) -> Result<(TextIndex, Vec<String>), GenerationError> {
    let file = File::open(path).map_err(StoreError::io("open", path))?;
    // SAFETY: the file is only ever replaced by a rename, so the mapped bytes don't change.
    let map = unsafe { Mmap::map(&file) }.map_err(StoreError::io("map", path))?;
    let bytes = Bytes::from_owner(map);
    let (content, _) = (bytes.split_last_chunk())
        .filter(|(content, checksum)| crc32fast::hash(content) == u32::from_le_bytes(**checksum))
        .ok_or(GenerationError::WrongContent("it is damaged"))?;
    let (texts, note) = TextIndex::from_saved(bytes.slice_ref(content))
        .ok_or(GenerationError::WrongContent("it is of another release"))?;
    Ok((texts, decode_item_ids(&note)?))
}

fn copy_texts(state: &CatalogState, at: ItemIndex, texts: &mut TextIndex) {
    let mask = AttributeMask::new(&state.private_attributes, AttributeAccess::Public);
    let item = state.items.get(at).map(|entry| mask.mask_texts(&entry.metadata));
    texts.set_item(at, item.as_deref());
}

impl IndexFolder {
    /// Returns whether so many texts have changed that [`Self::save_texts`] is worth its time.
    pub fn has_outdated_texts(&self, catalog: &ItemCatalog) -> bool {
        let view = catalog.view();
        view.texts().count_unsaved() >= UNSAVED_ITEMS_MIN.max(view.len() / UNSAVED_SHARE_MIN)
    }

    /// Saves the index of texts, and lets the catalog search the file in its place. Blocks on the disk, and computes.
    ///
    /// The index is built anew, since writers of the catalog could not wait while the present one is written out.
    ///
    /// # Errors
    /// [`GenerationError::Store`] if the disk refuses.
    pub fn save_texts(&self, catalog: &ItemCatalog) -> Result<(), GenerationError> {
        let mut texts = TextIndex::default();
        let mut ids = Vec::new();
        let index_count = catalog.state.read().items.index_count();
        for first in (0..index_count).step_by(ITEMS_PER_LOCK as usize) {
            let state = catalog.state.read();
            for at in first..index_count.min(first + ITEMS_PER_LOCK) {
                copy_texts(&state, at, &mut texts);
                let id = state.items.get(at).map(|entry| entry.metadata.id.to_string());
                ids.push(id.unwrap_or_default());
            }
        }
        let path = &self.texts_path;
        write_texts(path, &texts, ids).map_err(StoreError::io("write", path))?;
        drop(texts);

        let (mut saved, _) = open_texts(path)?;
        let state = catalog.state.upgradable_read();
        let late: Vec<_> = saved.list_differences(&state.texts).collect();
        if late.len() <= LATE_CHANGES_MAX {
            for at in late {
                copy_texts(&state, at, &mut saved);
            }
            let _old = std::mem::replace(&mut begin_change(state).texts, saved);
        }
        Ok(())
    }
}
