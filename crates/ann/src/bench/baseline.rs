//! The baselines for this crate's search: a scan of all vectors, and `hnsw_rs` alone.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::BenchError;
use super::data::generate_clusters;
use crate::graph::hnsw::HnswBaseline;
use crate::memory::matrix::Matrix;
use crate::quantized::dispatch;
use crate::space::{Metric, RowId, VectorSpace};

/// The mean number of vectors in a cluster.
const CLUSTER_ROWS: usize = 100;
/// The greatest number of clusters.
const CLUSTERS_MAX: usize = 2000;

/// Generated unit vectors in clusters of uneven size, compared by cosine.
#[derive(Debug)]
pub struct SyntheticVectors {
    space: VectorSpace,
    rows: Matrix,
}

impl SyntheticVectors {
    /// Generates `rows` vectors. A seed always gives the same ones.
    ///
    /// # Errors
    /// [`BenchError::Index`] if no index accepts this number of dimensions.
    pub fn generate(rows: usize, dimensions: usize, seed: u64) -> Result<Self, BenchError> {
        let space = VectorSpace::new("bench", dimensions, Metric::Cosine)?;
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let clusters = (rows / CLUSTER_ROWS).clamp(1, CLUSTERS_MAX);
        let (generated, _) = generate_clusters(&mut random, rows, dimensions, clusters);
        let mut prepared = Matrix::with_capacity(dimensions, rows);
        generated
            .iter()
            .try_for_each(|row| space.prepare_vector(row).map(|row| prepared.push(&row)))?;
        Ok(Self { space, rows: prepared })
    }

    /// The space of the vectors.
    #[must_use]
    pub fn space(&self) -> &VectorSpace {
        &self.space
    }

    /// All vectors, by row.
    pub fn rows(&self) -> impl Iterator<Item = &[f32]> {
        self.rows.iter()
    }

    /// Finds the `k` rows with the greatest cosines among those that `keep` accepts. It looks at every vector, so it
    /// needs no index.
    pub fn search_exact(
        &self,
        query: &[f32],
        k: usize,
        keep: &dyn Fn(RowId) -> bool,
    ) -> Vec<RowId> {
        let scored = self.rows.iter().zip(0..).map(|(row, at)| (dispatch::dot(query, row), at));
        let mut best: Vec<(f32, RowId)> = scored.filter(|(_, at)| keep(*at)).collect();
        let better = |a: &(f32, RowId), b: &(f32, RowId)| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1));
        if best.len() > k {
            best.select_nth_unstable_by(k, better);
            best.truncate(k);
        }
        best.sort_unstable_by(better);
        // `into_iter` would hand the memory of all scores on to the answer.
        best.iter().map(|&(_, row)| row).collect()
    }

    /// Builds the graph of `hnsw_rs` over the vectors. This takes long.
    #[must_use]
    pub fn build_graph(&self, ef_construction: usize, threads: usize) -> HnswGraph<'_> {
        HnswGraph(HnswBaseline::build(
            self.rows.view(),
            self.space.metric,
            ef_construction,
            threads,
        ))
    }
}

/// The graph of `hnsw_rs` alone.
pub struct HnswGraph<'a>(HnswBaseline<'a>);

impl std::fmt::Debug for HnswGraph<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HnswGraph(hnsw_rs)")
    }
}

impl HnswGraph<'_> {
    /// Returns the nearest `k` rows that it finds among those that `keep` accepts.
    pub fn search(
        &self,
        query: &[f32],
        k: usize,
        ef: usize,
        keep: &dyn Fn(RowId) -> bool,
    ) -> Vec<RowId> {
        let keep = |row: usize| RowId::try_from(row).is_ok_and(keep);
        self.0.search(query, k, ef.max(k), Some(&keep))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_is_exact_and_a_graph_nearly() {
        let vectors = SyntheticVectors::generate(600, 16, 3).unwrap();
        let query: Vec<f32> = vectors.rows().next().unwrap().to_vec();
        let odd = |row: RowId| row % 2 == 1;
        assert_eq!(vectors.search_exact(&query, 1, &|_| true), [0]);
        let exact = vectors.search_exact(&query, 10, &odd);
        let found = vectors.build_graph(100, 1).search(&query, 10, 100, &odd);
        assert!(exact.iter().chain(&found).all(|row| odd(*row)));
        assert!(found.iter().filter(|row| exact.contains(row)).count() >= 8, "{found:?} {exact:?}");
        assert!(vectors.search_exact(&query, 9, &|_| false).is_empty());
    }
}
