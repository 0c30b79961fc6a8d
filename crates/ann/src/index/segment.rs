//! The mutable segment: fresh vectors that are not yet in a frozen generation. It only grows, and searches scan it
//! exactly.
//!
//! A segment is a value. Adding a vector makes a new segment that shares all but the last chunk. Readers keep the
//! segment that they have. A tombstone has the sequence number of the write that deleted the vector. A reader sees
//! only the tombstones up to its own number.
//!
//! A scan compares codes first. Each vector and the query know the error of their code, which bounds the error of a
//! score. The scan compares exactly only the vectors that the bound can't rule out. The result is the same as that of
//! comparing every vector.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use foldhash::HashMap;
use parking_lot::RwLock;

use crate::columns::attributes::Attributes;
use crate::memory::matrix::Matrix;
use crate::quantized::LINE;
use crate::quantized::dispatch::dot;
use crate::quantized::score::{ScoredIds, score_bytes_above};
use crate::space::{Metric, RowId, VectorSpace};

/// The greatest number of vectors in a chunk. Each write copies the last chunk, and each chunk costs a search some
/// cache misses.
const CHUNK_MAX: usize = 256;
const CHUNK_MIN: usize = 32;
/// Values in a chunk, as far as the two bounds above allow.
const CHUNK_VALUES: usize = 1 << 14;
/// The rounding error of the sums that give the bounds, as a share of the lengths.
const ROUNDING: f32 = 1e-5;

/// The number of a write. A reader sees writes up to its own number.
pub(crate) type SequenceNumber = u32;
/// The `Tombstone` of a live vector.
const ALIVE: SequenceNumber = SequenceNumber::MAX;

/// The number of the write that replaced or removed a vector.
#[derive(Debug)]
pub(crate) struct Tombstone(AtomicU32);

impl Tombstone {
    pub(crate) fn new_live() -> Self {
        Self(AtomicU32::new(ALIVE))
    }

    /// Returns whether the vector is live for a reader at `sequence`.
    #[inline]
    pub(crate) fn is_live_at(&self, sequence: SequenceNumber) -> bool {
        self.0.load(Ordering::Relaxed) > sequence
    }

    /// Records that write number `sequence` deletes the vector. That write is not published yet.
    pub(crate) fn mark_deleted(&self, sequence: SequenceNumber) {
        self.0.store(sequence, Ordering::Relaxed);
    }
}

impl Clone for Tombstone {
    fn clone(&self) -> Self {
        Self(AtomicU32::new(self.0.load(Ordering::Relaxed)))
    }
}

/// The unit of a quantised vector, and the numbers that bound its error.
#[derive(Debug, Clone, Copy)]
struct BoundedCode {
    /// The value of one unit of the code.
    unit: f32,
    /// The length of the vector.
    length: f32,
    /// The length of the difference between the vector and its code.
    error: f32,
}

/// Quantises `vector`, and passes each byte of the code to `put`.
fn encode_bounded(vector: &[f32], mut put: impl FnMut(f32)) -> BoundedCode {
    let value_max = vector.iter().fold(0.0_f32, |value_max, v| value_max.max(v.abs()));
    let unit = if value_max > 0.0 { value_max / 127.0 } else { 1.0 };
    let mut error = 0.0;
    for v in vector {
        let byte = (v / unit).round().clamp(-127.0, 127.0);
        error += (v - byte * unit).powi(2);
        put(byte);
    }
    BoundedCode { unit, length: dot(vector, vector).sqrt(), error: error.sqrt() }
}

/// Bounds that hold for every vector of a chunk.
#[derive(Debug, Clone, Copy)]
struct ChunkBounds {
    unit_min: f32,
    unit_max: f32,
    length_min: f32,
    length_max: f32,
    error_max: f32,
}

impl ChunkBounds {
    const NONE: Self = Self {
        unit_min: f32::INFINITY,
        unit_max: 0.0,
        length_min: f32::INFINITY,
        length_max: 0.0,
        error_max: 0.0,
    };

    fn with_code(self, code: &BoundedCode) -> Self {
        Self {
            unit_min: self.unit_min.min(code.unit),
            unit_max: self.unit_max.max(code.unit),
            length_min: self.length_min.min(code.length),
            length_max: self.length_max.max(code.length),
            error_max: self.error_max.max(code.error),
        }
    }
}

#[derive(Debug, Clone)]
struct SegmentChunk {
    rows: Vec<RowId>,
    tombstones: Vec<Tombstone>,
    attributes: Vec<Option<Arc<Attributes>>>,
    vectors: Matrix,
    codes: Vec<u8>,
    bounded_codes: Vec<BoundedCode>,
    bounds: ChunkBounds,
}

/// Fresh vectors in order of arrival.
#[derive(Debug, Clone)]
pub(crate) struct MutableSegment {
    /// Vectors of a full chunk.
    chunk_len: usize,
    full_chunks: Arc<Vec<Arc<SegmentChunk>>>,
    last_chunk: Arc<SegmentChunk>,
    /// The number of each row's latest vector. Later segments share the map, so it may be ahead of this one.
    positions: Arc<RwLock<HashMap<RowId, usize>>>,
}

/// A live vector of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentEntry<'a> {
    pub(crate) row: RowId,
    pub(crate) vector: &'a [f32],
    /// `None` if the row has no attributes.
    pub(crate) attributes: Option<&'a Arc<Attributes>>,
}

/// The results that a search wants: the best `k`, of which those below `score_min` may be missing.
#[derive(Clone, Copy)]
pub(crate) struct ResultBounds {
    pub(crate) k: usize,
    pub(crate) score_min: f32,
}

impl MutableSegment {
    pub(crate) fn new(dimensions: usize) -> Self {
        let chunk_len = (CHUNK_VALUES / dimensions.max(1)).clamp(CHUNK_MIN, CHUNK_MAX);
        Self {
            chunk_len,
            full_chunks: Arc::default(),
            last_chunk: Arc::new(SegmentChunk::new(dimensions, 0)),
            positions: Arc::default(),
        }
    }

    /// Returns a segment of these entries.
    pub(crate) fn from_entries<'a>(
        dimensions: usize,
        entries: impl Iterator<Item = SegmentEntry<'a>>,
    ) -> Self {
        let Self { chunk_len, positions, .. } = Self::new(dimensions);
        let mut chunks: Vec<Arc<SegmentChunk>> = Vec::new();
        let mut last = SegmentChunk::new(dimensions, 0);
        for (position, entry) in entries.enumerate() {
            positions.write().insert(entry.row, position);
            last.push(entry.row, entry.vector, entry.attributes.cloned());
            if last.rows.len() == chunk_len {
                let full = std::mem::replace(&mut last, SegmentChunk::new(dimensions, 0));
                chunks.push(Arc::new(full));
            }
        }
        Self { chunk_len, full_chunks: Arc::new(chunks), last_chunk: Arc::new(last), positions }
    }

    /// Returns the number of vectors, including dead ones.
    pub(crate) fn len(&self) -> usize {
        self.full_chunks.len() * self.chunk_len + self.last_chunk.rows.len()
    }

    /// Returns the segment with one more vector, which gets the number `len()`.
    pub(crate) fn with_entry(
        &self,
        row: RowId,
        vector: &[f32],
        attributes: Option<Arc<Attributes>>,
    ) -> Self {
        self.positions.write().insert(row, self.len());
        let mut last = self.last_chunk.with_room(vector.len());
        last.push(row, vector, attributes);
        if last.rows.len() < self.chunk_len {
            return Self { last_chunk: Arc::new(last), ..self.clone() };
        }
        let mut full = Vec::clone(&self.full_chunks);
        full.push(Arc::new(last));
        Self {
            full_chunks: Arc::new(full),
            last_chunk: Arc::new(SegmentChunk::new(vector.len(), 0)),
            ..self.clone()
        }
    }

    fn chunks(&self) -> impl Iterator<Item = &SegmentChunk> {
        self.full_chunks.iter().chain(std::iter::once(&self.last_chunk)).map(Arc::as_ref)
    }

    /// The entries that are live at `sequence`, in order of arrival, from number `from` on.
    pub(crate) fn live_entries(
        &self,
        from: usize,
        sequence: SequenceNumber,
    ) -> impl Iterator<Item = SegmentEntry<'_>> {
        let chunks = self.chunks().skip(from / self.chunk_len);
        let all = chunks.flat_map(SegmentChunk::entries).skip(from % self.chunk_len);
        all.filter(move |(tombstone, _)| tombstone.is_live_at(sequence)).map(|(_, entry)| entry)
    }

    /// The live entry of a row.
    pub(crate) fn find_entry(
        &self,
        row: RowId,
        sequence: SequenceNumber,
    ) -> Option<SegmentEntry<'_>> {
        self.find_live(row, sequence).map(|(_, entry)| entry)
    }

    /// The tombstone and the entry of a row's live vector.
    pub(crate) fn find_live(
        &self,
        row: RowId,
        sequence: SequenceNumber,
    ) -> Option<(&Tombstone, SegmentEntry<'_>)> {
        let position = *self.positions.read().get(&row)?;
        if position >= self.len() {
            let mut entries = self.chunks().flat_map(SegmentChunk::entries);
            return entries.find(|(mark, entry)| entry.row == row && mark.is_live_at(sequence));
        }
        let chunk = self.full_chunks.get(position / self.chunk_len).unwrap_or(&self.last_chunk);
        let at = position % self.chunk_len;
        let tombstone = chunk.tombstones.get(at)?;
        tombstone.is_live_at(sequence).then(|| (tombstone, chunk.entry_at(row, at)))
    }

    /// Finds the best `k` live vectors whose rows and attributes `accepts` allows. They have exact scores but no
    /// order. Vectors that score less than `score_min` may be missing, because other rows reach that score already.
    pub(crate) fn search(
        &self,
        space: &VectorSpace,
        query: &[f32],
        ResultBounds { k, score_min }: ResultBounds,
        sequence: SequenceNumber,
        accepts: impl Fn(RowId, Option<&Attributes>) -> bool,
    ) -> Vec<(f32, RowId)> {
        let mut scan = SegmentScan::new(space, query, k, score_min);
        for chunk in self.chunks() {
            scan.scan_chunk(chunk, |row, tombstone, at| {
                tombstone.is_live_at(sequence) && accepts(row, chunk.attributes_at(at))
            });
        }
        scan.finish()
    }
}

impl SegmentChunk {
    /// Returns an empty chunk with room for `capacity` vectors.
    fn new(dimensions: usize, capacity: usize) -> Self {
        Self {
            rows: Vec::with_capacity(capacity),
            tombstones: Vec::with_capacity(capacity),
            attributes: Vec::with_capacity(capacity),
            vectors: Matrix::with_capacity(dimensions, capacity),
            codes: Vec::with_capacity(capacity * code_bytes(dimensions)),
            bounded_codes: Vec::with_capacity(capacity),
            bounds: ChunkBounds::NONE,
        }
    }

    /// Returns a copy with room for one more vector.
    fn with_room(&self, dimensions: usize) -> Self {
        let mut copy = Self::new(dimensions, self.rows.len() + 1);
        copy.rows.extend_from_slice(&self.rows);
        copy.tombstones.extend_from_slice(&self.tombstones);
        copy.attributes.extend_from_slice(&self.attributes);
        copy.vectors.append(&self.vectors);
        copy.codes.extend_from_slice(&self.codes);
        copy.bounded_codes.extend_from_slice(&self.bounded_codes);
        copy.bounds = self.bounds;
        copy
    }

    fn push(&mut self, row: RowId, vector: &[f32], attributes: Option<Arc<Attributes>>) {
        self.rows.push(row);
        self.attributes.push(attributes);
        self.tombstones.push(Tombstone::new_live());
        self.vectors.push(vector);
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1..=255")]
        let code = encode_bounded(vector, |byte| self.codes.push((byte + 128.0) as u8));
        self.codes.resize(self.rows.len() * code_bytes(vector.len()), 128);
        self.bounds = self.bounds.with_code(&code);
        self.bounded_codes.push(code);
    }

    fn entries(&self) -> impl Iterator<Item = (&Tombstone, SegmentEntry<'_>)> {
        let entries = self.rows.iter().zip(&self.tombstones).zip(0..);
        entries.map(|((&row, tombstone), at)| (tombstone, self.entry_at(row, at)))
    }

    fn entry_at(&self, row: RowId, at: usize) -> SegmentEntry<'_> {
        let attributes = self.attributes.get(at).and_then(Option::as_ref);
        SegmentEntry { row, vector: self.vectors.row(at), attributes }
    }

    /// The attributes of the row of vector number `at`.
    fn attributes_at(&self, at: usize) -> Option<&Attributes> {
        self.attributes.get(at)?.as_deref()
    }
}

fn code_bytes(dimensions: usize) -> usize {
    dimensions.div_ceil(LINE).max(1) * LINE
}

/// A scan in progress.
struct SegmentScan<'a> {
    space: &'a VectorSpace,
    query: &'a [f32],
    k: usize,
    /// Lower scores do not count.
    score_min: f32,
    query_code: Vec<i8>,
    /// The amount that the codes' offset of 128 adds to each sum.
    bias_sum: i32,
    query_bounds: BoundedCode,
    /// The numbers of a chunk's vectors.
    ids: Vec<u32>,
    scored_ids: ScoredIds,
    /// The best `k` scores that are guaranteed, best first.
    score_lower_bounds: Vec<f32>,
    /// Vectors that may be among the best: the greatest possible score, the row and the vector.
    candidates: Vec<(f32, RowId, &'a [f32])>,
}

impl<'a> SegmentScan<'a> {
    fn new(space: &'a VectorSpace, query: &'a [f32], k: usize, score_min: f32) -> Self {
        let mut query_code = Vec::with_capacity(code_bytes(query.len()));
        #[expect(clippy::cast_possible_truncation, reason = "-127..=127")]
        let query_bounds = encode_bounded(query, |byte| query_code.push(byte as i8));
        query_code.resize(code_bytes(query.len()), 0);
        let bias_sum = 128 * query_code.iter().map(|&b| i32::from(b)).sum::<i32>();
        Self {
            space,
            query,
            k,
            score_min,
            query_code,
            bias_sum,
            query_bounds,
            ids: (0u32..).take(CHUNK_MAX).collect(),
            scored_ids: ScoredIds::default(),
            score_lower_bounds: Vec::with_capacity(k + 1),
            candidates: Vec::new(),
        }
    }

    /// The least score that can still be among the best `k`.
    fn kth_score_min(&self) -> f32 {
        self.score_lower_bounds
            .get(self.k - 1)
            .copied()
            .unwrap_or(f32::NEG_INFINITY)
            .max(self.score_min)
    }

    #[expect(clippy::indexing_slicing, reason = "a chunk has at most CHUNK_MAX rows")]
    fn scan_chunk(
        &mut self,
        chunk: &'a SegmentChunk,
        counts: impl Fn(RowId, &Tombstone, usize) -> bool,
    ) {
        let ids = &self.ids[..chunk.rows.len()];
        let mut scored_ids = std::mem::take(&mut self.scored_ids);
        let above = self.code_product_min(&chunk.bounds).saturating_sub(1);
        score_bytes_above(&chunk.codes, &self.query_code, ids, above, &mut scored_ids);
        for (sum, at) in scored_ids.iter() {
            let at = at as usize;
            let Some(code) = chunk.bounded_codes.get(at) else { continue };
            let (score, margin) = self.score_with_error(sum, code);
            if score + margin < self.kth_score_min() {
                continue;
            }
            let row = chunk.rows.get(at).copied().zip(chunk.tombstones.get(at));
            if let Some((row, _)) = row.filter(|&(row, tombstone)| counts(row, tombstone, at)) {
                self.insert_lower_bound(score - margin);
                self.candidates.push((score + margin, row, chunk.vectors.row(at)));
            }
        }
        self.scored_ids = scored_ids;
    }

    /// The least sum of code products with which a vector of this chunk can still be among the best.
    fn code_product_min(&self, chunk: &ChunkBounds) -> i32 {
        let kth_score_min = self.kth_score_min();
        let error_max = self.product_error_max(chunk.error_max, chunk.length_max);
        let own = self.query_bounds.length * self.query_bounds.length;
        let squares = |length: f32| length * length + own;
        let product = match self.space.metric {
            Metric::Cosine | Metric::InnerProduct => kth_score_min - error_max,
            Metric::L2 => {
                let margin = 2.0 * error_max + ROUNDING * squares(chunk.length_max);
                (kth_score_min - margin + squares(chunk.length_min)) / 2.0
            }
        };
        let unit =
            if product > 0.0 { chunk.unit_max } else { chunk.unit_min } * self.query_bounds.unit;
        let product_min = product / unit;
        #[expect(clippy::cast_possible_truncation, reason = "a cast that saturates is meant")]
        let rounded = (product_min - 2.0 - ROUNDING * product_min.abs()).floor() as i32;
        rounded.saturating_add(self.bias_sum)
    }

    /// The greatest error of a product of codes, for vectors of this length whose codes have this error.
    #[inline]
    fn product_error_max(&self, error: f32, length: f32) -> f32 {
        error * self.query_bounds.length
            + (length + error) * self.query_bounds.error
            + ROUNDING * length * self.query_bounds.length
    }

    /// Returns the score that the codes give, and its greatest error.
    #[inline]
    fn score_with_error(&self, sum: i32, code: &BoundedCode) -> (f32, f32) {
        let product = (sum - self.bias_sum) as f32 * code.unit * self.query_bounds.unit;
        let margin = self.product_error_max(code.error, code.length);
        match self.space.metric {
            Metric::Cosine | Metric::InnerProduct => (product, margin),
            Metric::L2 => {
                let squares =
                    code.length * code.length + self.query_bounds.length * self.query_bounds.length;
                (2.0 * product - squares, 2.0 * margin + ROUNDING * squares)
            }
        }
    }

    /// Records a score that some vector is guaranteed to reach.
    fn insert_lower_bound(&mut self, score: f32) {
        let at = self.score_lower_bounds.partition_point(|&s| s >= score);
        if at < self.k {
            self.score_lower_bounds.truncate(self.k - 1);
            self.score_lower_bounds.insert(at, score);
        }
    }

    fn finish(self) -> Vec<(f32, RowId)> {
        let kth_score_min = self.kth_score_min();
        let open = self.candidates.iter().filter(|(most, ..)| *most >= kth_score_min);
        open.map(|&(_, row, vector)| (self.space.score_pair(self.query, vector), row)).collect()
    }
}

#[cfg(test)]
mod tests;
