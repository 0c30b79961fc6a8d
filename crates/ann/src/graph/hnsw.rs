//! The adapter for `hnsw_rs`, which builds the first graph. No other file uses that crate.
//!
//! Callers pass checked vectors without duplicates. `hnsw_rs` panics on values that are not finite and on vectors of
//! another length. It also handles equal vectors badly.

use hnsw_rs::anndists::dist::distances::Distance;
use hnsw_rs::hnsw::Hnsw;
use rayon::prelude::*;

use crate::memory::matrix::MatrixView;
use crate::options::IndexOptions;
use crate::quantized::dispatch;
use crate::space::{Metric, RowId};

const LAYERS: usize = 16;

struct SquaredDistance;

impl Distance<f32> for SquaredDistance {
    fn eval(&self, a: &[f32], b: &[f32]) -> f32 {
        dispatch::squared_distance(a, b)
    }
}

/// Builds the neighbours of every row by squared distance, at most `options.links_max` for each.
pub(crate) fn build_neighbors(rows: MatrixView<'_>, options: &IndexOptions) -> Vec<Vec<u32>> {
    let per_layer = (options.links_max / 2).clamp(4, 128);
    let hnsw = Hnsw::new(per_layer, rows.len(), LAYERS, options.ef_construction, SquaredDistance);
    // This inserts one point after the other. In parallel, the first points of an empty graph would stay without
    // links. The graph would also depend on the timing of threads. Larger graphs grow from this one in parallel.
    for point in rows.iter().zip(0..) {
        hnsw.insert_slice(point);
    }
    read_bottom_layer(&hnsw, rows.len())
}

/// Reads the lists of the bottom layer. Every point is in it, whatever its own level.
#[expect(clippy::indexing_slicing, reason = "the id of a point is its row")]
fn read_bottom_layer(hnsw: &Hnsw<'_, f32, SquaredDistance>, rows: usize) -> Vec<Vec<u32>> {
    let mut lists = vec![Vec::new(); rows];
    let points = hnsw.get_point_indexation();
    for layer in 0..LAYERS {
        for point in points.get_layer_iterator(layer) {
            let bottom = point.get_neighborhood_id().into_iter().next().unwrap_or_default();
            lists[point.get_origin_id()] =
                bottom.iter().filter_map(|n| u32::try_from(n.d_id).ok()).collect();
        }
    }
    lists
}

/// The distance function of the baseline, by metric.
struct BaselineDistance {
    metric: Metric,
    /// Keeps the distance for an inner product positive, because `hnsw_rs` relies on that.
    inner_product_max: f32,
}

impl Distance<f32> for BaselineDistance {
    fn eval(&self, a: &[f32], b: &[f32]) -> f32 {
        match self.metric {
            Metric::Cosine | Metric::L2 => dispatch::squared_distance(a, b),
            Metric::InnerProduct => (self.inner_product_max - dispatch::dot(a, b)).max(0.0),
        }
    }
}

/// `hnsw_rs` alone, as a baseline. It uses the SIMD functions of this crate.
pub(crate) struct HnswBaseline<'a>(Hnsw<'a, f32, BaselineDistance>);

impl<'a> HnswBaseline<'a> {
    pub(crate) fn build(rows: MatrixView<'a>, metric: Metric, ef: usize, threads: usize) -> Self {
        let inner_product_max = rows.iter().map(|v| dispatch::dot(v, v)).fold(1.0, f32::max);
        let hnsw =
            Hnsw::new(16, rows.len(), LAYERS, ef, BaselineDistance { metric, inner_product_max });
        let points: Vec<(&[f32], usize)> = rows.iter().zip(0..).collect();
        let (first, rest) = points.split_at(points.len().min(256));
        for &point in first {
            hnsw.insert_slice(point);
        }
        let insert = || rest.par_iter().for_each(|&point| hnsw.insert_slice(point));
        match rayon::ThreadPoolBuilder::new().num_threads(threads.max(1)).build() {
            Ok(pool) => pool.install(insert),
            Err(_) => {
                for &point in rest {
                    hnsw.insert_slice(point);
                }
            }
        }
        Self(hnsw)
    }

    pub(crate) fn search(
        &self,
        query: &[f32],
        k: usize,
        ef: usize,
        filter: Option<&dyn Fn(usize) -> bool>,
    ) -> Vec<RowId> {
        let found = match filter {
            None => self.0.search(query, k, ef),
            Some(accepts) => {
                let accepts = |id: &usize| accepts(*id);
                self.0.search_filter(query, k, ef, Some(&accepts))
            }
        };
        found.iter().filter_map(|n| RowId::try_from(n.d_id).ok()).collect()
    }
}
