//! The stop rule of a search. It follows from how fast distances grow from neighbour to neighbour.
//!
//! A search that keeps a fixed number of candidates does the same work for every query. A query whose neighbours
//! stand out needs less of it than a query in a dense region. It is better to stop once the next candidate is farther
//! than the `k`-th best by some ratio (Al-Jazzazi et al., Distance adaptive beam search, arXiv 2505.15636). On the
//! same graph, that finds as much with a tenth to a third fewer comparisons.
//!
//! The ratio follows from the requested number of candidates. It is the ratio between the distances of the `ef`-th
//! and the `k`-th neighbour. It is measured on the graph's own vectors.

use crate::graph::beam::{
    BeamParams, EarlyStop, FilterMode, QuantizedGraph, SearchScratch, SecondStart,
};
use crate::memory::matrix::MatrixView;

/// Ranks at which distances are measured: the powers of two up to 512.
pub(crate) const RANKS: usize = 10;
/// Neighbours measured for each vector: as many as the last rank.
const NEIGHBORS_MEASURED: usize = 1 << (RANKS - 1);
/// Candidates kept in a dense region, as a multiple of the requested number.
const DENSE_EF_FACTOR: usize = 4;
/// Vectors whose neighbours are measured.
const VECTORS_SAMPLED: usize = 64;
/// A result is unusually far away if its gap exceeds the usual one by this factor.
const FAR_GAP_RATIO: f32 = 1.3;
/// A second start compares one node in this many, and at most this many for each candidate beyond a narrow beam's.
const SAMPLE_STEP: usize = 64;
const NARROW_EF: usize = 64;
/// A smaller sample adds little to the usual entry points.
const SAMPLE_NODES_MIN: usize = 1024;

/// The mean logarithm of the gap at the ranks 1, 2, 4 and so on. The gap of a neighbour is how far its score is from
/// the best possible one. For cosine and L2, it is half of a squared distance.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct DistanceProfile([f32; RANKS]);

impl DistanceProfile {
    /// Measures the profile on vectors from all parts of the graph.
    pub(crate) fn measure(graph: &QuantizedGraph, vectors: MatrixView<'_>) -> Self {
        let step = (vectors.len() / VECTORS_SAMPLED).max(1);
        let mut sums = [0.0_f32; RANKS];
        let mut count = 0_u16;
        let mut scratch = SearchScratch::default();
        for vector in vectors.iter().step_by(step) {
            let query = graph.quantizer.encode_query(vector);
            let ef = NEIGHBORS_MEASURED + 1;
            let params = BeamParams {
                ef,
                budget: usize::MAX,
                filter_mode: FilterMode::PostFilter,
                extra_entry_points: &[],
                early_stop: None,
            };
            graph.search(&query, params, &|_| true, &mut scratch);
            // The first candidate is the vector itself.
            let scores: Vec<i32> =
                scratch.candidates.iter_passing().map(|(score, _)| score).skip(1).collect();
            for (rank, sum) in sums.iter_mut().enumerate() {
                let score = scores.get((1 << rank) - 1).or(scores.last());
                *sum += score.map_or(0.0, |score| (query.gap(*score) as f32).max(1.0).ln());
            }
            count += 1;
        }
        Self(sums.map(|sum| sum / f32::from(count.max(1))))
    }

    /// The logarithms that a file stores.
    pub(crate) fn as_array(&self) -> [f32; RANKS] {
        self.0
    }

    /// Returns the profile with these numbers, or `None` if no measurement can give them.
    pub(crate) fn from_array(numbers: [f32; RANKS]) -> Option<Self> {
        numbers.iter().all(|number| number.is_finite()).then_some(Self(numbers))
    }

    /// The logarithm at any rank. Lines connect the measured ranks, and the last line continues beyond them.
    fn log_gap_at(&self, rank: f32) -> f32 {
        let place = rank.max(1.0).log2();
        let last =
            self.0.windows(2).zip(0_u8..).take_while(|(_, at)| f32::from(*at) <= place).last();
        match last {
            Some(([low, high], at)) => low + (high - low) * (place - f32::from(at)),
            _ => 0.0,
        }
    }

    /// Returns the number of candidates to keep, and the rule that stops a search for the best `k` earlier. On
    /// average, the search goes as far as one that keeps `ef` candidates. `share` is the share of all nodes that pass
    /// the filter. `candidates_min` is the number of candidates that are scored exactly.
    pub(crate) fn beam_limits(
        &self,
        k: usize,
        candidates_min: usize,
        ef: usize,
        share: f32,
    ) -> (usize, Option<EarlyStop>) {
        if ef <= candidates_min {
            return (ef, None);
        }
        // The rank among all nodes of a node's rank among those that pass.
        let rank = |among: usize| among as f32 / share.clamp(f32::MIN_POSITIVE, 1.0);
        let gap_ratio = self.gap_ratio(rank(k), rank(ef));
        (ef.saturating_mul(DENSE_EF_FACTOR), Some(EarlyStop { k, candidates_min, gap_ratio }))
    }

    /// Returns the rule for a second start of a search among `node_count` nodes, if the search is wide enough to afford one.
    pub(crate) fn plan_second_start(
        &self,
        k: usize,
        ef: usize,
        node_count: usize,
    ) -> Option<SecondStart> {
        let sampled = (node_count / SAMPLE_STEP)
            .min(ef.saturating_sub(NARROW_EF).saturating_mul(SAMPLE_STEP));
        (sampled >= SAMPLE_NODES_MIN).then(|| SecondStart {
            k,
            gap_max: self.log_gap_at(k as f32).exp() * FAR_GAP_RATIO,
            step: node_count / sampled,
        })
    }

    /// The gap at rank `to`, divided by the gap at rank `from`. It is at least 1.
    fn gap_ratio(&self, from: f32, to: f32) -> f32 {
        (self.log_gap_at(to) - self.log_gap_at(from)).exp().max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_follow_the_measured_ranks() {
        // Each doubling of the rank makes gaps 1.2 times as large.
        let profile = DistanceProfile(std::array::from_fn(|rank| 3.0 + rank as f32 * 1.2_f32.ln()));
        let check = |from: f32, to: f32, expected: f32| {
            let ratio = profile.gap_ratio(from, to);
            assert!((ratio - expected).abs() < 1e-4, "{from} {to}: {ratio}");
        };
        check(10.0, 10.0, 1.0);
        check(10.0, 40.0, 1.44);
        check(100.0, 1600.0, 1.2_f32.powi(4));
        check(40.0, 10.0, 1.0);
        check(0.0, 2.0, 1.2);
        assert_eq!(DistanceProfile::default().gap_ratio(1.0, 99.0), 1.0);
    }
}
