//! Products of dense matrices. Training spends most of its time here.
//!
//! Both factors are packed, so that a tile of the result reads them in one pass. The innermost loop runs over fixed
//! arrays that stay in registers.
//!
//! Every processor computes the same bits. Multiplication and addition are rounded separately, without fused
//! operations. Every sum has one fixed order, whatever the width of the registers.

/// Rows of a tile of the result.
pub(crate) const TILE_ROWS: usize = 4;
/// Columns of a tile of the result.
pub(crate) const TILE_COLUMNS: usize = 16;
/// Steps of the inner sum between two writes of a tile. A strip's part then fits the nearest cache.
const TILE_DEPTH: usize = 256;

/// A packed left factor: panels of four rows, one after the other. Zeros fill the last panel.
pub(crate) struct PackedLhs {
    depth: usize,
    steps: Vec<[f32; TILE_ROWS]>,
}

/// A packed right factor, or a result: strips of sixteen columns. A strip holds its steps (or rows) one after the
/// other. Zeros fill the last strip.
pub(crate) struct PackedRhs {
    depth: usize,
    steps: Vec<[f32; TILE_COLUMNS]>,
}

impl PackedLhs {
    /// Packs rows of `depth` values that are stored one after another.
    #[inline(always)]
    pub(crate) fn from_row_major(values: &[f32], depth: usize) -> Self {
        Self { depth, steps: pack_rows(values, depth) }
    }

    /// Packs columns. `values` holds one value of each of `lines` lines per step.
    #[inline(always)]
    pub(crate) fn from_transposed(values: &[f32], lines: usize) -> Self {
        Self {
            depth: values.len().checked_div(lines).unwrap_or(0),
            steps: pack_columns(values, lines),
        }
    }

    /// Packs the rows of an earlier result.
    #[inline(always)]
    pub(crate) fn from_packed_rhs(strips: &PackedRhs) -> Self {
        let rows = strips.depth;
        let depth = strips.steps.len().checked_div(rows).unwrap_or(0).saturating_mul(TILE_COLUMNS);
        let mut steps = Vec::with_capacity(rows.div_ceil(TILE_ROWS).saturating_mul(depth));
        for first in (0..rows).step_by(TILE_ROWS) {
            for strip in strips.steps.chunks_exact(rows) {
                let mut four = [[0.0_f32; TILE_COLUMNS]; TILE_ROWS];
                let found = strip.iter().skip(first);
                for (row, found) in four.iter_mut().zip(found) {
                    *row = *found;
                }
                let [a, b, c, d] = four;
                let columns = a.into_iter().zip(b).zip(c.into_iter().zip(d));
                steps.extend(columns.map(|((a, b), (c, d))| [a, b, c, d]));
            }
        }
        Self { depth, steps }
    }

    /// Returns `self * right`.
    #[inline(always)]
    pub(crate) fn matmul(&self, right: &PackedRhs) -> PackedRhs {
        let rows = self.steps.len().checked_div(self.depth).unwrap_or(0).saturating_mul(TILE_ROWS);
        let strips = right.steps.len().checked_div(right.depth).unwrap_or(0);
        let mut out = vec![[0.0; TILE_COLUMNS]; rows.saturating_mul(strips)];
        if rows > 0 && strips > 0 {
            let strips = right.steps.chunks_exact(right.depth);
            for (out, right) in out.chunks_exact_mut(rows).zip(strips) {
                let panels = self.steps.chunks_exact(self.depth);
                for (out, left) in out.as_chunks_mut::<TILE_ROWS>().0.iter_mut().zip(panels) {
                    for (left, right) in left.chunks(TILE_DEPTH).zip(right.chunks(TILE_DEPTH)) {
                        add_tile(out, left, right);
                    }
                }
            }
        }
        PackedRhs { depth: rows, steps: out }
    }
}

impl PackedRhs {
    /// Packs the transpose of rows of `depth` values that are stored one after another.
    #[inline(always)]
    pub(crate) fn from_transposed(values: &[f32], depth: usize) -> Self {
        Self { depth, steps: pack_rows(values, depth) }
    }

    /// Packs a matrix of `columns` columns that is stored row after row.
    #[inline(always)]
    pub(crate) fn from_row_major(values: &[f32], columns: usize) -> Self {
        Self {
            depth: values.len().checked_div(columns).unwrap_or(0),
            steps: pack_columns(values, columns),
        }
    }

    /// The strips of sixteen columns. Each strip holds its part of every row, first row first.
    #[inline(always)]
    pub(crate) fn column_strips(&self) -> impl Iterator<Item = &[[f32; TILE_COLUMNS]]> {
        self.steps.chunks_exact(self.depth.max(1))
    }

    /// The same as [`PackedRhs::column_strips`], but mutable.
    #[inline(always)]
    pub(crate) fn column_strips_mut(&mut self) -> impl Iterator<Item = &mut [[f32; TILE_COLUMNS]]> {
        self.steps.chunks_exact_mut(self.depth.max(1))
    }

    /// The value at a row and column. `None` outside the matrix.
    #[inline(always)]
    pub(crate) fn get_mut(&mut self, row: usize, column: usize) -> Option<&mut f32> {
        let step = (column / TILE_COLUMNS).saturating_mul(self.depth).saturating_add(row);
        self.steps.get_mut(step)?.get_mut(column % TILE_COLUMNS)
    }
}

/// Packs lines that are stored one after another, `W` of them side by side.
#[inline(always)]
fn pack_rows<const W: usize>(values: &[f32], depth: usize) -> Vec<[f32; W]> {
    let mut steps = Vec::with_capacity(values.len().div_ceil(W).saturating_add(depth));
    for lines in values.chunks(depth.saturating_mul(W).max(1)) {
        let start = steps.len();
        steps.resize(start.saturating_add(depth), [0.0; W]);
        let panel = steps.get_mut(start..).unwrap_or_default();
        for (at, line) in lines.chunks_exact(depth.max(1)).enumerate() {
            for (place, &value) in panel.iter_mut().filter_map(|step| step.get_mut(at)).zip(line) {
                *place = value;
            }
        }
    }
    steps
}

/// Packs lines that are stored as columns, in pieces of `W`.
#[inline(always)]
fn pack_columns<const W: usize>(values: &[f32], lines: usize) -> Vec<[f32; W]> {
    let mut steps = Vec::with_capacity(values.len().div_ceil(W));
    for start in (0..lines).step_by(W) {
        steps.extend(values.chunks_exact(lines).map(|step| {
            let mut packed = [0.0; W];
            for (p, &v) in packed.iter_mut().zip(step.iter().skip(start)) {
                *p = v;
            }
            packed
        }));
    }
    steps
}

#[inline(always)]
fn add_tile(
    out: &mut [[f32; TILE_COLUMNS]; TILE_ROWS],
    left: &[[f32; TILE_ROWS]],
    right: &[[f32; TILE_COLUMNS]],
) {
    // Four named sums stay in registers. An array of arrays would not.
    let [mut a, mut b, mut c, mut d] = *out;
    for (&[p, q, r, s], right) in left.iter().zip(right) {
        add_scaled_row(&mut a, p, right);
        add_scaled_row(&mut b, q, right);
        add_scaled_row(&mut c, r, right);
        add_scaled_row(&mut d, s, right);
    }
    *out = [a, b, c, d];
}

#[inline(always)]
fn add_scaled_row(sums: &mut [f32; TILE_COLUMNS], factor: f32, values: &[f32; TILE_COLUMNS]) {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum += factor * value;
    }
}
