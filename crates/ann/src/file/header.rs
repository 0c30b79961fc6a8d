//! The header of an index file: the vector space of the index, and the place of each table in the file.
//!
//! The layout is little-endian:
//! - magic, version, and the length of the header;
//! - the caller's stamp;
//! - the model's name, the dimensions and the metric;
//! - the number of nodes, and the bytes of a node's links;
//! - the five numbers of the quantizer, the ten of the distance profile, and the two of the cost model;
//! - flags;
//! - the tuned `ef`, 0 if there is none;
//! - for each section its offset, length and CRC-32;
//! - the CRC-32 of everything before.
//!
//! The sections follow in the order of [`SectionKind`]. Each starts on a cache line, and a section of at least a page
//! starts on a page. Zeros fill the gaps. The lengths therefore determine all offsets, and a file with other offsets
//! is refused.

use crate::error::AnnError;
use crate::memory::bytes::{HashingReader, HashingWriter, file_error};
use crate::quantized::QuantizerParams;
use crate::space::{Metric, VectorSpace};

/// The first bytes of an index file.
pub(crate) const MAGIC: [u8; 8] = *b"bailiann";
/// The only version that is written and read.
pub(crate) const VERSION: u32 = 5;
/// Bytes of magic and version.
pub(crate) const START_LEN: usize = 12;
/// Bytes of magic, version, and the length of the header.
const START_BYTES: usize = START_LEN + 4;
/// The greatest length of a model's name, in bytes.
const MODEL_BYTES_MAX: usize = 1 << 12;
/// The greatest length of a header, in bytes.
const HEAD_BYTES_MAX: usize = 2 * MODEL_BYTES_MAX;
/// Bytes of a CRC-32.
const CRC_BYTES: usize = 4;
/// Bytes of a cache line and of a page. Sections start at multiples of them.
const LINE: u64 = 64;
const PAGE: u64 = 4096;

/// The flag of an index whose codes are too coarse for searches.
const COARSE: u32 = 1;
/// The flag of an index that stores vectors in twelve bits a value.
const ROUNDED: u32 = 2;

/// The sections of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SectionKind {
    /// Codes of the nodes.
    Codes,
    /// Links of the nodes.
    Links,
    /// Vectors of the nodes: `f32` values, or the four-bit residuals of their codes.
    Vectors,
    /// Rows in node order.
    Rows,
    /// The first slot of each node. Empty if each node has just one row.
    Bounds,
    /// The slot of each row. Empty if rows are sparse.
    Places,
    /// Dead rows of the frozen generation.
    Dead,
    /// Fresh rows: those of the mutable segment.
    FreshRows,
    /// Vectors of the fresh rows.
    FreshVectors,
    /// The caller's note.
    Note,
    /// Columns of the frozen generation, by slot.
    Columns,
    /// Columns of the fresh rows, in the order of these rows.
    FreshColumns,
}

impl SectionKind {
    /// All sections, in the order of the file.
    pub(crate) const ALL: [Self; 12] = [
        Self::Codes,
        Self::Links,
        Self::Vectors,
        Self::Rows,
        Self::Bounds,
        Self::Places,
        Self::Dead,
        Self::FreshRows,
        Self::FreshVectors,
        Self::Note,
        Self::Columns,
        Self::FreshColumns,
    ];
}

/// The place of a section in the file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SectionEntry {
    /// The number of bytes before the section.
    pub(crate) offset: u64,
    /// The length of the section in bytes.
    pub(crate) bytes: u64,
    pub(crate) crc: u32,
}

/// The content of the header.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FileHeader {
    pub(crate) stamp: u64,
    pub(crate) space: VectorSpace,
    pub(crate) nodes: u64,
    /// Bytes of a node's links.
    pub(crate) stride: u32,
    pub(crate) quantizer_params: QuantizerParams,
    pub(crate) distance_profile: [f32; crate::graph::early_stop::RANKS],
    pub(crate) cost_model: [f32; 2],
    pub(crate) exact_only: bool,
    /// Whether vectors are stored as the residuals of their codes.
    pub(crate) rounded: bool,
    pub(crate) ef: u32,
    /// In the order of [`SectionKind::ALL`].
    pub(crate) sections: [SectionEntry; SectionKind::ALL.len()],
}

impl FileHeader {
    #[expect(clippy::indexing_slicing, reason = "there is an entry for each kind")]
    pub(crate) fn section(&self, kind: SectionKind) -> SectionEntry {
        self.sections[kind as usize]
    }

    /// Sets the offset of each section from the lengths of all. Returns the end of the last section.
    pub(crate) fn assign_offsets(&mut self) -> std::io::Result<u64> {
        let mut end = self.encode()?.len() as u64;
        for section in &mut self.sections {
            let step = if section.bytes < PAGE { LINE } else { PAGE };
            section.offset = end.checked_next_multiple_of(step).unwrap_or(u64::MAX);
            end = section.offset.saturating_add(section.bytes);
        }
        Ok(end)
    }

    /// Encodes the header.
    pub(crate) fn encode(&self) -> std::io::Result<Vec<u8>> {
        let mut body = Vec::new();
        let mut writer = HashingWriter::new(&mut body);
        writer.write_u64(self.stamp)?;
        writer.write_u32(u32::try_from(self.space.model.len()).unwrap_or(u32::MAX))?;
        writer.write_bytes(self.space.model.as_bytes())?;
        writer.write_u32(u32::try_from(self.space.dimensions).unwrap_or(u32::MAX))?;
        writer.write_u32(metric_code(self.space.metric))?;
        writer.write_u64(self.nodes)?;
        writer.write_u32(self.stride)?;
        let QuantizerParams { scale, norm_max, parts, weight, middle } = self.quantizer_params;
        writer.write_u32(parts)?;
        writer.write_f32s(&[scale, norm_max, weight, middle])?;
        writer.write_f32s(&self.distance_profile)?;
        writer.write_f32s(&self.cost_model)?;
        writer
            .write_u32(u32::from(self.exact_only) * COARSE + u32::from(self.rounded) * ROUNDED)?;
        writer.write_u32(self.ef)?;
        for section in &self.sections {
            writer.write_u64(section.offset)?;
            writer.write_u64(section.bytes)?;
            writer.write_u32(section.crc)?;
        }
        let length = START_BYTES + body.len() + CRC_BYTES;
        let mut head = MAGIC.to_vec();
        head.extend(VERSION.to_le_bytes());
        head.extend(u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
        head.extend(body);
        head.extend(crc32fast::hash(&head).to_le_bytes());
        Ok(head)
    }

    /// Decodes the header of a file. `content` is the file without the hash at its end. Of the bytes after the
    /// header, only the number is checked.
    pub(crate) fn decode(content: &[u8]) -> Result<Self, AnnError> {
        let damaged = || file_error("its header is damaged");
        let (start, _) = content.split_first_chunk::<START_BYTES>().ok_or_else(damaged)?;
        let [.., a, b, c, d] = *start;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if length > HEAD_BYTES_MAX {
            return Err(damaged());
        }
        let head = content.get(..length).ok_or_else(damaged)?;
        let (checked, crc) = head.split_last_chunk::<CRC_BYTES>().ok_or_else(damaged)?;
        if crc32fast::hash(checked) != u32::from_le_bytes(*crc) {
            return Err(damaged());
        }
        let body = checked.get(START_BYTES..).ok_or_else(damaged)?;
        let mut reader = HashingReader::new(body, body.len() as u64);
        let mut header = reader.read_header()?;
        if !reader.is_at_end() {
            return Err(damaged());
        }
        let stored = header.sections;
        let end = header.assign_offsets().map_err(|_| damaged())?;
        if header.sections != stored || end != content.len() as u64 {
            return Err(file_error("its sections are not where they belong"));
        }
        Ok(header)
    }
}

impl HashingReader<&[u8]> {
    fn read_header(&mut self) -> Result<FileHeader, AnnError> {
        let stamp = self.read_u64()?;
        let space = self.read_space()?;
        let nodes = self.read_u64()?;
        let stride = self.read_u32()?;
        let parts = self.read_u32()?;
        let [scale, norm_max, weight, middle] = self.read_f32_array()?;
        let quantizer_params = QuantizerParams { scale, norm_max, parts, weight, middle };
        let distance_profile = self.read_f32_array()?;
        let cost_model = self.read_f32_array()?;
        let flags = self.read_u32()?;
        if flags & !(COARSE | ROUNDED) != 0 {
            return Err(file_error("it has unknown flags"));
        }
        let exact_only = flags & COARSE != 0;
        let rounded = flags & ROUNDED != 0;
        let ef = self.read_u32()?;
        let mut header = FileHeader {
            stamp,
            space,
            nodes,
            stride,
            quantizer_params,
            distance_profile,
            cost_model,
            exact_only,
            rounded,
            ef,
            sections: Default::default(),
        };
        for section in &mut header.sections {
            *section = SectionEntry {
                offset: self.read_u64()?,
                bytes: self.read_u64()?,
                crc: self.read_u32()?,
            };
        }
        Ok(header)
    }
}

fn metric_code(metric: Metric) -> u32 {
    match metric {
        Metric::Cosine => 0,
        Metric::InnerProduct => 1,
        Metric::L2 => 2,
    }
}

impl<R: std::io::Read> HashingReader<R> {
    /// Reads the vector space of a file.
    pub(crate) fn read_space(&mut self) -> Result<VectorSpace, AnnError> {
        let length = self.read_u32()? as usize;
        if length > MODEL_BYTES_MAX {
            return Err(file_error("the model's name is too long"));
        }
        let model = self.read_string(length)?;
        let dimensions = self.read_u32()? as usize;
        let metric = match self.read_u32()? {
            0 => Metric::Cosine,
            1 => Metric::InnerProduct,
            2 => Metric::L2,
            _ => return Err(file_error("its metric is unknown")),
        };
        VectorSpace::new(model, dimensions, metric)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(lengths: [u64; SectionKind::ALL.len()]) -> FileHeader {
        FileHeader {
            stamp: 7,
            space: VectorSpace::new("m1", 3, Metric::L2).unwrap(),
            nodes: 9,
            stride: 64,
            quantizer_params: QuantizerParams {
                scale: 3.0,
                norm_max: 2.0,
                parts: 1,
                weight: 0.5,
                middle: 4.0,
            },
            distance_profile: std::array::from_fn(|rank| rank as f32),
            cost_model: [f32::INFINITY, 1.0],
            exact_only: true,
            rounded: false,
            ef: 40,
            sections: lengths.map(|bytes| SectionEntry { bytes, ..SectionEntry::default() }),
        }
    }

    #[test]
    fn sections_lie_on_lines_and_pages_and_nowhere_else() {
        let mut header = header([5000, 0, 10, 4096, 70, 64, 0, 0, 0, 3, 0, 0]);
        let end = header.assign_offsets().unwrap();
        let offsets = header.sections.map(|section| section.offset);
        assert_eq!(offsets[0], 4096);
        assert_eq!(offsets[1..4], [9152, 9152, 12_288]);
        assert_eq!(offsets[4..], [16_384, 16_512, 16_576, 16_576, 16_576, 16_576, 16_640, 16_640]);
        assert_eq!(end, 16_640);
        let mut content = header.encode().unwrap();
        content.resize(usize::try_from(end).unwrap(), 0);
        assert_eq!(FileHeader::decode(&content).unwrap(), header);
        assert!(FileHeader::decode(&content[..content.len() - 1]).is_err());
        content.push(0);
        assert!(FileHeader::decode(&content).is_err());
        header.sections[3].offset += 4096;
        let moved = [header.encode().unwrap(), content[1000..].to_vec()].concat();
        assert!(FileHeader::decode(&moved).is_err());
    }
}
