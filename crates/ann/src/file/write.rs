//! The writer of index files. A file has exactly the layout that searches read. It has a header
//! ([`crate::file::header`]), sections with a CRC-32 each, and the SHA-256 of everything before.

use std::io::Write;
use std::sync::atomic::Ordering;

use crate::file::IndexFileInfo;
use crate::file::header::{FileHeader, SectionEntry, SectionKind};
use crate::generation::FrozenIndex;
use crate::generation::vectors::VectorStorage;
use crate::index::column_builder::ColumnBuilders;
use crate::index::live::{IndexSnapshot, LiveIndex};
use crate::memory::bytes::HashingWriter;
use crate::space::RowId;

/// The greatest number of bytes moved at a time. They are hashed while they are still in a near cache.
pub(crate) const CHUNK: usize = 1 << 20;

/// The data of a section.
#[derive(Debug, Clone, Copy)]
enum SectionContent<'a> {
    Bytes(&'a [u8]),
    U32s(&'a [u32]),
    F32s(&'a [f32]),
}

impl SectionContent<'_> {
    /// Calls `put` with the bytes, chunk by chunk.
    fn for_each_chunk(
        self,
        put: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        match self {
            Self::Bytes(bytes) => bytes.chunks(CHUNK).try_for_each(put),
            Self::U32s(values) => write_4_byte_values(values, u32::to_le_bytes, put),
            Self::F32s(values) => write_4_byte_values(values, f32::to_le_bytes, put),
        }
    }

    /// Returns the length and the checksum. The offset is not known yet.
    fn to_section_entry(self) -> std::io::Result<SectionEntry> {
        let mut bytes = 0;
        let mut crc = crc32fast::Hasher::new();
        self.for_each_chunk(&mut |some| {
            bytes += some.len() as u64;
            crc.update(some);
            Ok(())
        })?;
        Ok(SectionEntry { offset: 0, bytes, crc: crc.finalize() })
    }
}

#[expect(clippy::indexing_slicing, reason = "the buffer holds the longest chunk")]
fn write_4_byte_values<T: Copy>(
    values: &[T],
    bytes: fn(T) -> [u8; 4],
    put: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
) -> std::io::Result<()> {
    let mut some = vec![0; CHUNK.min(values.len() * 4)];
    for values in values.chunks(CHUNK / 4) {
        let part = &mut some[..values.len() * 4];
        for (slot, &v) in part.as_chunks_mut().0.iter_mut().zip(values) {
            *slot = bytes(v);
        }
        put(part)?;
    }
    Ok(())
}

/// The tables of a snapshot besides its frozen generation.
struct SegmentTables {
    dead: Vec<RowId>,
    fresh: Vec<RowId>,
    vectors: Vec<f32>,
    columns: Vec<u8>,
}

impl SegmentTables {
    fn from_snapshot(state: &IndexSnapshot) -> std::io::Result<Self> {
        let generation = &state.generation;
        let slots = (0u32..).zip(generation.frozen.row_map.rows());
        let dead = slots.filter(|(slot, _)| !generation.is_live_at(*slot, state.sequence));
        let fresh = || state.segment.live_entries(0, state.sequence);
        let mut columns = ColumnBuilders::new(fresh().count(), &state.schema);
        for (at, entry) in (0u32..).zip(fresh()) {
            if let Some(attributes) = entry.attributes {
                columns.push_row(at, attributes);
            }
        }
        Ok(Self {
            dead: dead.map(|(_, &row)| row).collect(),
            fresh: fresh().map(|entry| entry.row).collect(),
            vectors: fresh().flat_map(|entry| entry.vector).copied().collect(),
            columns: columns.encode()?,
        })
    }
}

fn section_contents<'a>(
    frozen: &'a FrozenIndex,
    tables: &'a SegmentTables,
    note: &'a [u8],
) -> [SectionContent<'a>; SectionKind::ALL.len()] {
    SectionKind::ALL.map(|kind| match kind {
        SectionKind::Codes => SectionContent::Bytes(frozen.graph.codes.as_bytes()),
        SectionKind::Links => SectionContent::Bytes(frozen.graph.adjacency.as_bytes()),
        SectionKind::Vectors => match &frozen.vectors {
            VectorStorage::Exact(values) => SectionContent::F32s(values),
            VectorStorage::Residuals(bytes) => SectionContent::Bytes(bytes),
        },
        SectionKind::Rows => SectionContent::U32s(frozen.row_map.rows()),
        SectionKind::Bounds => {
            SectionContent::U32s(frozen.row_map.slot_bounds().unwrap_or_default())
        }
        SectionKind::Places => {
            SectionContent::U32s(frozen.row_map.slots_by_row().unwrap_or_default())
        }
        SectionKind::Dead => SectionContent::U32s(&tables.dead),
        SectionKind::FreshRows => SectionContent::U32s(&tables.fresh),
        SectionKind::FreshVectors => SectionContent::F32s(&tables.vectors),
        SectionKind::Note => SectionContent::Bytes(note),
        SectionKind::Columns => SectionContent::Bytes(frozen.columns.as_bytes()),
        SectionKind::FreshColumns => SectionContent::Bytes(&tables.columns),
    })
}

/// Writes an index. `note` gets the rows of the frozen generation and returns the caller's note.
pub(crate) fn write_index(
    index: &LiveIndex,
    out: impl Write,
    stamp: u64,
    note: impl FnOnce(&[RowId]) -> Vec<u8>,
) -> std::io::Result<IndexFileInfo> {
    let state = index.state.load_full();
    let frozen = &state.generation.frozen;
    let tables = SegmentTables::from_snapshot(&state)?;
    let note = note(frozen.row_map.rows());
    let contents = section_contents(frozen, &tables, &note);
    let mut header = FileHeader {
        stamp,
        space: index.space.clone(),
        nodes: frozen.node_count() as u64,
        stride: u32::try_from(frozen.graph.adjacency.stride()).unwrap_or(u32::MAX),
        quantizer_params: frozen.graph.quantizer.params(),
        distance_profile: frozen.distance_profile.as_array(),
        cost_model: frozen.cost_model.as_array(),
        exact_only: frozen.exact_only,
        rounded: matches!(frozen.vectors, VectorStorage::Residuals(_)),
        ef: u32::try_from(index.tuned_ef.load(Ordering::Relaxed)).unwrap_or_default(),
        sections: Default::default(),
    };
    for (section, content) in header.sections.iter_mut().zip(contents) {
        *section = content.to_section_entry()?;
    }
    header.assign_offsets()?;
    let mut writer = HashingWriter::new(out);
    writer.write_bytes(&header.encode()?)?;
    for (section, content) in header.sections.iter().zip(contents) {
        writer.pad_to(section.offset)?;
        content.for_each_chunk(&mut |bytes| writer.write_bytes(bytes))?;
    }
    let (sha256, bytes) = writer.finish_with_hash()?;
    Ok(IndexFileInfo { sha256, bytes, rows: state.live_len, stamp })
}
