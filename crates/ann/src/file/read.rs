//! The loader of index files ([`crate::file::write`]). A file that was read and a file that is mapped are the same
//! bytes in different memory. Both therefore give the same index and the same answers.

use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use sha2::{Digest, Sha256};

use crate::columns::ColumnStore;
use crate::columns::attributes::ColumnSchema;
use crate::error::AnnError;
use crate::file::header::{FileHeader, SectionEntry, SectionKind};
use crate::file::write::CHUNK;
use crate::file::{IndexFileInfo, LoadedIndex};
use crate::generation::planner::CostModel;
use crate::generation::row_map::RowMap;
use crate::generation::vectors::VectorStorage;
use crate::generation::{FrozenIndex, score_order};
use crate::graph::beam::QuantizedGraph;
use crate::graph::candidates::NODES_MAX;
use crate::graph::early_stop::DistanceProfile;
use crate::graph::links::NeighborGraph;
use crate::index::live::{IndexGeneration, IndexSnapshot, LiveIndex};
use crate::index::segment::{MutableSegment, SegmentEntry};
use crate::memory::bytes::{HASH_BYTES, check_hash, file_error};
use crate::memory::huge_pages::{HugePageBuf, Plain};
use crate::memory::matrix::MatrixView;
use crate::memory::table::{AlignedTable, FileBytes};
use crate::options::{IndexOptions, VectorPrecision};
use crate::quantized::{QuantizedVectors, Quantizer};
use crate::space::VectorSpace;

/// Bytes that an open index needs for each slot besides the file: a tombstone and a bit.
const SLOT_BYTES: u64 = 5;
/// Bytes that an open index needs for each fresh row. Each value of the row's vector takes five bytes more.
const FRESH_BYTES: u64 = 64;
/// The greatest memory of all decoded slot sets, as a multiple of the columns' bytes in the file.
const COLUMNS_SHARE: u64 = 3;
/// The greatest memory of the fresh rows' attributes, as a multiple of their bytes in the file.
const KNOWN_SHARE: u64 = 16;

/// An index file with a valid header, valid checksums and only zeros between sections.
pub(crate) struct IndexFile {
    store: Arc<FileBytes>,
    header: FileHeader,
    sha256: [u8; HASH_BYTES],
}

/// Checks a whole file: its header, the checksum of every section, and that only zeros lie between sections.
fn validate(file: &[u8]) -> Result<(FileHeader, [u8; HASH_BYTES]), AnnError> {
    let (content, sha256) =
        file.split_last_chunk::<HASH_BYTES>().ok_or_else(|| file_error("it is too short"))?;
    let header = FileHeader::decode(content)?;
    let between = |from: u64, to: u64| {
        let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        content.get(place(from)..place(to)).unwrap_or_default()
    };
    let mut end = header.encode().map_or(0, |head| head.len() as u64);
    for (kind, section) in SectionKind::ALL.into_iter().zip(header.sections) {
        if between(end, section.offset).iter().any(|&byte| byte != 0) {
            return Err(file_error("there is something between its sections"));
        }
        end = section.offset.saturating_add(section.bytes);
        if crc32fast::hash(between(section.offset, end)) != section.crc {
            return Err(file_error(&format!("its section {kind:?} is damaged")));
        }
    }
    Ok((header, *sha256))
}

/// Reverses the bytes of each number, for a processor with the other byte order.
fn swap_bytes(file: &mut [u8], header: &FileHeader) {
    for kind in SectionKind::ALL {
        let bytes = matches!(
            kind,
            SectionKind::Codes
                | SectionKind::Links
                | SectionKind::Note
                | SectionKind::Columns
                | SectionKind::FreshColumns
        );
        if bytes || kind == SectionKind::Vectors && header.rounded {
            continue;
        }
        let SectionEntry { offset, bytes, .. } = header.section(kind);
        let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        let section = file.get_mut(place(offset)..place(offset.saturating_add(bytes)));
        for n in section.unwrap_or_default().as_chunks_mut::<4>().0.iter_mut() {
            n.reverse();
        }
    }
}

impl IndexFile {
    /// Reads a file of `bytes` bytes. Its content must match the hash at its end.
    pub(crate) fn read(
        mut source: impl Read,
        bytes: u64,
        expected: Option<&[u8; HASH_BYTES]>,
    ) -> Result<Self, AnnError> {
        let short = || file_error("it ends too early");
        let bytes = usize::try_from(bytes).map_err(|_| short())?;
        let mut file = HugePageBuf::zeros(bytes)?;
        let mut hash = Sha256::new();
        let (content, end) = file.split_at_mut(bytes.saturating_sub(HASH_BYTES));
        for some in content.chunks_mut(CHUNK) {
            source.read_exact(some).map_err(|_| short())?;
            hash.update(some);
        }
        source.read_exact(end).map_err(|_| short())?;
        let found: [u8; HASH_BYTES] = hash.finalize().into();
        check_hash(&found, end, expected)?;
        let (header, sha256) = validate(&file)?;
        if cfg!(target_endian = "big") {
            swap_bytes(&mut file, &header);
        }
        Ok(Self { store: Arc::new(FileBytes::Read(file)), header, sha256 })
    }

    /// Maps a file. Not all of it needs to be in memory. `expected` is compared with the hash at the end of the file,
    /// and not with the content. The checksums protect the content.
    pub(crate) fn map(
        file: &File,
        expected: Option<&[u8; HASH_BYTES]>,
    ) -> std::io::Result<Result<Self, AnnError>> {
        let store = FileBytes::map_file(file)?;
        Ok(validate(store.as_bytes()).and_then(|(header, sha256)| {
            check_hash(&sha256, &sha256, expected)?;
            Ok(Self { store: Arc::new(store), header, sha256 })
        }))
    }

    /// Returns the bytes of memory that the index needs besides the file.
    pub(crate) fn extra_memory_bytes(&self) -> u64 {
        let count = |kind: SectionKind| self.header.section(kind).bytes / 4;
        let fresh = count(SectionKind::FreshRows).saturating_mul(FRESH_BYTES);
        let values = count(SectionKind::FreshVectors).saturating_mul(5);
        let columns = self.header.section(SectionKind::Columns).bytes.saturating_mul(COLUMNS_SHARE);
        let attributes =
            self.header.section(SectionKind::FreshColumns).bytes.saturating_mul(KNOWN_SHARE);
        let slots = count(SectionKind::Rows).saturating_mul(SLOT_BYTES);
        [fresh, values, columns, attributes].into_iter().fold(slots, u64::saturating_add)
    }

    fn section_table<T: Plain>(&self, kind: SectionKind) -> Result<AlignedTable<T>, AnnError> {
        let SectionEntry { offset, bytes, .. } = self.header.section(kind);
        let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        let table = AlignedTable::from_file_bytes(
            &self.store,
            place(offset)..place(offset.saturating_add(bytes)),
        );
        table.ok_or_else(|| file_error("the length of a section is invalid"))
    }

    /// Returns the index, if the file has this vector space and its tables do not contradict each other.
    pub(crate) fn into_index(
        self,
        space: &VectorSpace,
        options: IndexOptions,
    ) -> Result<LoadedIndex, AnnError> {
        self.check_space(space)?;
        self.load_index(self.load_frozen_index()?, options)
    }

    /// Returns the index of a file from elsewhere. This also checks the vectors and their codes, and stores vectors
    /// in the precision that the options say.
    pub(crate) fn into_validated_index(
        self,
        space: &VectorSpace,
        options: IndexOptions,
    ) -> Result<LoadedIndex, AnnError> {
        self.check_space(space)?;
        let frozen = self.load_frozen_index()?;
        frozen.check(space)?;
        let frozen = if frozen.has_precision(options.vector_precision) {
            frozen
        } else {
            frozen.with_precision(space, options.vector_precision)?
        };
        self.load_index(frozen, options)
    }

    /// Refuses a file of another vector space.
    fn check_space(&self, space: &VectorSpace) -> Result<(), AnnError> {
        let found = &self.header.space;
        if found != space {
            let found = found.to_string();
            let expected = space.to_string();
            return Err(AnnError::SpaceMismatch { found, expected });
        }
        Ok(())
    }

    fn load_index(
        &self,
        frozen: FrozenIndex,
        options: IndexOptions,
    ) -> Result<LoadedIndex, AnnError> {
        let header = &self.header;
        let note = self.section_table::<u8>(SectionKind::Note)?.to_vec();
        let state = self.load_snapshot(frozen)?;
        let bytes = self.store.as_bytes().len() as u64;
        let file_info =
            IndexFileInfo { sha256: self.sha256, bytes, rows: state.live_len, stamp: header.stamp };
        let index = LiveIndex::from_snapshot(header.space.clone(), options, state);
        index.tuned_ef.store(header.ef as usize, Ordering::Relaxed);
        Ok(LoadedIndex { index, file_info, note })
    }

    fn load_frozen_index(&self) -> Result<FrozenIndex, AnnError> {
        let header = &self.header;
        let space = &header.space;
        let stride = header.stride as usize;
        let nodes = usize::try_from(header.nodes).ok().filter(|&nodes| nodes <= NODES_MAX);
        let nodes = nodes.ok_or_else(|| file_error("it has too many nodes"))?;
        let unfit = || file_error("its measurements are invalid");
        let quantizer = Quantizer::from_params(
            header.quantizer_params,
            space.dimensions,
            score_order(space.metric),
        );
        let quantizer = quantizer.ok_or_else(unfit)?;
        let codes = QuantizedVectors::from_bytes(
            self.section_table(SectionKind::Codes)?,
            &quantizer,
            nodes,
        );
        let codes = codes.ok_or_else(|| file_error("its codes do not match its nodes"))?;
        let adjacency =
            NeighborGraph::from_bytes(self.section_table(SectionKind::Links)?, stride, nodes);
        let adjacency = adjacency.ok_or_else(|| file_error("a link leads to no node"))?;
        let vectors = if header.rounded {
            VectorStorage::Residuals(self.section_table(SectionKind::Vectors)?)
        } else {
            VectorStorage::Exact(self.section_table(SectionKind::Vectors)?)
        };
        if !vectors.has_shape(nodes, space.dimensions) {
            return Err(file_error("its vectors do not match its nodes"));
        }
        let [rows, bounds, places] = [SectionKind::Rows, SectionKind::Bounds, SectionKind::Places]
            .map(|p| self.section_table(p));
        let row_map = RowMap::from_tables(rows?, bounds?, places?, nodes);
        let row_map = row_map.ok_or_else(|| file_error("its rows contradict each other"))?;
        let columns =
            ColumnStore::from_table(self.section_table(SectionKind::Columns)?, row_map.len())?;
        Ok(FrozenIndex {
            graph: QuantizedGraph::from_codes(quantizer, codes, adjacency)?,
            row_map,
            cost_model: CostModel::from_array(header.cost_model).ok_or_else(unfit)?,
            distance_profile: DistanceProfile::from_array(header.distance_profile)
                .ok_or_else(unfit)?,
            exact_only: header.exact_only,
            vectors,
            columns,
        })
    }

    fn load_snapshot(&self, frozen: FrozenIndex) -> Result<IndexSnapshot, AnnError> {
        let space = &self.header.space;
        let dead = self.section_table(SectionKind::Dead)?;
        let fresh = self.section_table(SectionKind::FreshRows)?;
        let vectors = self.section_table(SectionKind::FreshVectors)?;
        let rows = MatrixView::new(space.dimensions, &vectors);
        if fresh.len().checked_mul(space.dimensions) != Some(vectors.len()) {
            return Err(file_error("its fresh vectors do not match its fresh rows"));
        }
        rows.iter().try_for_each(|vector| space.check_prepared(vector))?;
        let columns =
            ColumnStore::from_table(self.section_table(SectionKind::FreshColumns)?, fresh.len())?;
        columns.check()?;
        let attributes = columns.read_shared_rows()?;
        let schema = merge_schemas(&frozen.columns, &columns)?;
        let entries = fresh.iter().zip(rows.iter()).zip(&attributes);
        let entries = entries.map(|((&row, vector), attributes)| SegmentEntry {
            row,
            vector,
            attributes: attributes.as_ref(),
        });
        let segment = MutableSegment::from_entries(space.dimensions, entries);
        let state =
            IndexSnapshot::from_file_parts(IndexGeneration::new(frozen, 1), segment, &dead, &fresh);
        let state = state.ok_or_else(|| file_error("its lists of rows contradict each other"))?;
        Ok(IndexSnapshot { schema: Arc::new(schema), ..state })
    }
}

/// Merges the columns of the generation with those of the fresh rows.
fn merge_schemas(frozen: &ColumnStore, fresh: &ColumnStore) -> Result<ColumnSchema, AnnError> {
    let schema = ColumnSchema::default();
    let all = schema.with_columns(frozen.column_kinds().chain(fresh.column_kinds()));
    Ok(all.map_err(|_| file_error("its columns contradict each other"))?.unwrap_or(schema))
}

impl FrozenIndex {
    /// Checks that the columns are valid, that each vector fits the space, and that each code belongs to its vector.
    /// With twelve bits a value, the code is the greater part of the vector. The last check is then impossible.
    pub(crate) fn check(&self, space: &VectorSpace) -> Result<(), AnnError> {
        let nodes = u32::try_from(self.node_count()).unwrap_or_default();
        let mut buffer = Vec::new();
        self.columns.check()?;
        (0..nodes)
            .try_for_each(|node| space.check_prepared(self.node_vector(node, &mut buffer)))?;
        match &self.vectors {
            VectorStorage::Exact(values) => {
                let rows = MatrixView::new(space.dimensions, values);
                let matches = self.graph.codes.has_codes_of(&self.graph.quantizer, rows);
                matches.ok_or_else(|| file_error("its codes are of other vectors"))
            }
            VectorStorage::Residuals(_) => Ok(()),
        }
    }

    /// Returns whether vectors have this precision. If codes are too coarse, exact vectors count as rounded ones.
    pub(crate) fn has_precision(&self, precision: VectorPrecision) -> bool {
        match self.vectors {
            VectorStorage::Exact(_) => precision == VectorPrecision::Exact || self.exact_only,
            VectorStorage::Residuals(_) => precision == VectorPrecision::Rounded,
        }
    }

    /// Returns the same nodes with vectors in another precision.
    pub(crate) fn with_precision(
        self,
        space: &VectorSpace,
        precision: VectorPrecision,
    ) -> Result<Self, AnnError> {
        let nodes = u32::try_from(self.node_count()).unwrap_or_default();
        let mut vectors = HugePageBuf::zeros(self.node_count() * space.dimensions)?;
        let mut buffer = Vec::new();
        for (slot, node) in vectors.chunks_exact_mut(space.dimensions).zip(0..nodes) {
            slot.copy_from_slice(self.node_vector(node, &mut buffer));
        }
        let index =
            Self::from_parts(space, self.row_map, vectors, self.graph.adjacency, precision)?;
        Ok(Self { columns: self.columns, ..index })
    }
}

#[cfg(test)]
mod tests;
