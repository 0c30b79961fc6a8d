//! The search for score weights, on the coordinator's side: the grid that domains test, and the choice by their sums.

use bailiwick_core::ranking::ScoreWeights;

use crate::{DomainUpdate, LearningError, UpdateCounts};

/// The tested weights of the spectral part, besides 0. The contrastive part counts 1.
const SPECTRAL_WEIGHTS: [f32; 5] = [0.12, 0.35, 1.0, 2.5, 6.0];
/// The tested weights of the lists. Both parts of the vectors together count 1.
pub(super) const CO_OCCURRENCE_WEIGHTS: [f32; 4] = [0.0, 0.06, 0.17, 0.45];
pub(super) const FILTER_WEIGHTS: [f32; 4] = [0.0, 0.06, 0.15, 0.35];
pub(super) const TEXT_WEIGHTS: [f32; 5] = [0.0, 0.06, 0.15, 0.3, 0.6];
/// The relative difference in quality that chance explains with one user. It falls with the root of their number.
const TIE_TOLERANCE_OF_ONE: f32 = 0.3;
const TIE_TOLERANCE_MIN: f32 = 0.005;
/// A part of less weight changes almost nothing, and is not worth its memory.
const SPECTRAL_WEIGHT_MIN: f32 = 0.06;
const LIST_WEIGHT_MIN: f32 = 0.015;

/// The speed at which later eigenvectors count less. Few users support only the first ones, and many support all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpectralDecay(usize);

impl SpectralDecay {
    /// The eigenvector that counts half, for each decay.
    const HALF_POINTS: [f32; 5] = [16.0, 32.0, 64.0, 192.0, f32::INFINITY];
    /// The decay of a model that had no weight search.
    pub(crate) const DEFAULT: Self = Self(2);
    /// Eigenvectors beyond this multiple of the half point are dropped.
    const HALF_POINTS_KEPT: f32 = 8.0;

    pub(crate) fn list_all() -> impl Iterator<Item = Self> + Clone {
        (0..Self::HALF_POINTS.len()).map(Self)
    }

    pub(crate) fn index(self) -> usize {
        self.0
    }

    /// Returns the factor of each eigenvector that is kept, of `rank` eigenvectors.
    #[expect(clippy::indexing_slicing, reason = "a decay is one of the list, or a mean of some")]
    pub(crate) fn factors(self, rank: usize) -> Vec<f32> {
        let half = Self::HALF_POINTS[self.0];
        let places = (0..rank).map(|place| place as f32 / half);
        places.take_while(|at| *at < Self::HALF_POINTS_KEPT).map(|at| 1.0 / (1.0 + at)).collect()
    }
}

/// The grid of tested score weights.
#[derive(Debug, Clone, Copy)]
pub struct WeightGrid;

impl WeightGrid {
    /// Number of points in the grid. An update of the weight search has one column per point.
    pub const POINT_COUNT: usize = (1 + SpectralDecay::HALF_POINTS.len() * SPECTRAL_WEIGHTS.len())
        * CO_OCCURRENCE_WEIGHTS.len()
        * FILTER_WEIGHTS.len()
        * TEXT_WEIGHTS.len();

    /// The tested decays and weights of the spectral part. The first has none.
    pub(super) fn spectral_points() -> impl Iterator<Item = (SpectralDecay, f32)> {
        let weighted = |decay| SPECTRAL_WEIGHTS.map(|weight| (decay, weight));
        [(SpectralDecay::DEFAULT, 0.0)]
            .into_iter()
            .chain(SpectralDecay::list_all().flat_map(weighted))
    }

    /// All points, in the order of an update's columns.
    pub fn list_points() -> Vec<(SpectralDecay, ScoreWeights)> {
        let mut points = Vec::with_capacity(Self::POINT_COUNT);
        for (decay, spectral) in Self::spectral_points() {
            for co_occurrence in CO_OCCURRENCE_WEIGHTS {
                for filter in FILTER_WEIGHTS {
                    points.extend(TEXT_WEIGHTS.map(|texts| {
                        (
                            decay,
                            ScoreWeights { embedding: 1.0, spectral, co_occurrence, filter, texts },
                        )
                    }));
                }
            }
        }
        points
    }

    /// Finds the mean of all weights that tie for the best, by the sum of NDCG@20 and Recall@20. The NDCG and recall
    /// in the result are those of the best point. `None` if fewer than `people_min` users took part.
    ///
    /// # Errors
    /// [`LearningError::BoundExceeded`] for sums that this many users can't give.
    pub fn find_best(
        total: &DomainUpdate,
        people_min: u32,
    ) -> Result<Option<WeightSearchResult>, LearningError> {
        let UpdateCounts { people, examples, .. } = total.counts();
        if people < f64::from(people_min) {
            return Ok(None);
        }
        // Each user is one example, with the weight of their domain.
        let each = 1.0 / examples.max(f64::MIN_POSITIVE);
        let [ndcgs, recalls, _] = total.matrices().map(|block| block.to_scaled_matrix(each));
        let means = ndcgs.values().iter().zip(recalls.values());
        let result = |((decay, weights), (&ndcg, &recall))| WeightSearchResult {
            weights,
            decay,
            people: people as u64,
            ndcg,
            recall,
        };
        let mut all: Vec<_> = Self::list_points().into_iter().zip(means).map(result).collect();
        all.iter().try_for_each(WeightSearchResult::validate)?;
        let is_level = |by_texts: &[WeightSearchResult]| {
            by_texts.is_sorted_by(|a, b| a.quality().to_bits() == b.quality().to_bits())
        };
        // In a catalog without texts all their weights tie, and their mean would count once texts are added.
        if all.chunks(TEXT_WEIGHTS.len()).all(is_level) {
            all.retain(|result| result.weights.texts == 0.0);
        }
        let best = all.iter().copied().reduce(|a, b| if b.quality() > a.quality() { b } else { a });
        let Some(best) = best else { return Ok(None) };
        let tolerance = (TIE_TOLERANCE_OF_ONE / (people as f32).sqrt()).max(TIE_TOLERANCE_MIN);
        all.retain(|result| result.quality() >= best.quality() - best.quality().abs() * tolerance);
        Ok(Some(average_ties(&all, best)))
    }
}

/// Averages the weights of equally good points. The spectral weight is averaged as its share of the vectors, and the
/// decay by that share.
fn average_ties(ties: &[WeightSearchResult], best: WeightSearchResult) -> WeightSearchResult {
    let mean_share = mean_by(ties, WeightSearchResult::spectral_share);
    let decay = mean_by(ties, |tie| tie.spectral_share() * tie.decay.0 as f32)
        / mean_share.max(f32::MIN_POSITIVE);
    let weights = ScoreWeights {
        embedding: 1.0,
        spectral: zero_below(SPECTRAL_WEIGHT_MIN, mean_share / (1.0 - mean_share)),
        co_occurrence: zero_below(LIST_WEIGHT_MIN, mean_by(ties, |tie| tie.weights.co_occurrence)),
        filter: zero_below(LIST_WEIGHT_MIN, mean_by(ties, |tie| tie.weights.filter)),
        texts: zero_below(LIST_WEIGHT_MIN, mean_by(ties, |tie| tie.weights.texts)),
    };
    WeightSearchResult { weights, decay: SpectralDecay(decay.round() as usize), ..best }
}

fn mean_by(ties: &[WeightSearchResult], value: impl Fn(&WeightSearchResult) -> f32) -> f32 {
    ties.iter().map(value).sum::<f32>() / ties.len().max(1) as f32
}

fn zero_below(weight_min: f32, weight: f32) -> f32 {
    if weight < weight_min { 0.0 } else { weight }
}

/// Score weights, and their quality over all domains.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct WeightSearchResult {
    /// The score weights.
    pub weights: ScoreWeights,
    /// The decay of the spectral part.
    pub decay: SpectralDecay,
    /// Number of users who tested them.
    pub people: u64,
    /// Mean NDCG@20 of these users.
    pub ndcg: f32,
    /// Mean Recall@20 of these users.
    pub recall: f32,
}

impl WeightSearchResult {
    fn quality(&self) -> f32 {
        self.ndcg + self.recall
    }

    fn spectral_share(&self) -> f32 {
        self.weights.spectral / (1.0 + self.weights.spectral)
    }

    /// Refuses means outside 0 to 1.
    fn validate(&self) -> Result<(), LearningError> {
        let within = |mean: f32| (-1e-3..=1.0 + 1e-3).contains(&mean);
        if within(self.ndcg) && within(self.recall) {
            Ok(())
        } else {
            Err(LearningError::BoundExceeded {
                what: "NDCG@20 or Recall@20",
                found: self.ndcg.max(self.recall).into(),
                most: 1.0,
            })
        }
    }
}

/// Shape of an update of the weight search.
pub(crate) const UPDATE_SHAPE: (usize, usize) = (1, WeightGrid::POINT_COUNT);

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the column of a point, by its places among the spectral points and the weights of the item neighbors.
    fn column(spectral: usize, lists: usize) -> usize {
        (spectral * CO_OCCURRENCE_WEIGHTS.len() + lists) * FILTER_WEIGHTS.len() * TEXT_WEIGHTS.len()
    }

    fn total(people: usize, greatest: &[(usize, f32)]) -> DomainUpdate {
        let mut update = DomainUpdate::zeros(1, WeightGrid::POINT_COUNT);
        let mut metrics = vec![0.1; WeightGrid::POINT_COUNT];
        for (at, value) in greatest {
            metrics[*at] = *value;
        }
        for _ in 0..people {
            update.add_target(0, &metrics, 1.0);
            update.add_history(0, &metrics, 1.0);
            update.add_counts(1, 1, 0.0);
        }
        update
    }

    #[test]
    fn the_best_blend_is_chosen_by_enough_people_alone() {
        let (decay, weights) = WeightGrid::list_points()[1717];
        let best = WeightGrid::find_best(&total(30, &[(1717, 0.2)]), 20).unwrap().unwrap();
        assert_eq!((best.decay, best.people), (decay, 30));
        for (found, expected) in best.weights.to_array().into_iter().zip(weights.to_array()) {
            assert!((found - expected).abs() < 1e-6, "{best:?}");
        }
        assert!((best.ndcg - 0.2).abs() < 1e-5);
        assert_eq!(WeightGrid::find_best(&total(19, &[(17, 0.2)]), 20), Ok(None));
        let mut lies = total(30, &[]);
        lies.add_target(0, &[60.0; WeightGrid::POINT_COUNT], 1.0);
        assert!(matches!(
            WeightGrid::find_best(&lies, 20),
            Err(LearningError::BoundExceeded { .. })
        ));
    }

    /// Chance decides which of equally good weights is best, so the search takes their mean.
    #[test]
    fn of_blends_as_good_as_the_best_the_middle_is_served() {
        let found = |people, greatest: &[(usize, f32)]| {
            WeightGrid::find_best(&total(people, greatest), 20).unwrap().unwrap()
        };
        let close = [(column(3, 0), 0.2), (column(13, 1), 0.196), (column(25, 3), 0.18)];
        let WeightSearchResult { weights, decay, .. } = found(30, &close);
        assert_eq!((weights.spectral, weights.co_occurrence, decay), (1.0, 0.03, SpectralDecay(1)));
        assert_eq!(found(1000, &close).decay, SpectralDecay(0), "more users tell them apart");
        let rare = [(column(0, 0), 0.2), (column(0, 1), 0.2), (column(1, 0), 0.2)];
        assert_eq!(found(30, &rare).weights.spectral, 0.0, "next to nothing is left out");
    }

    #[test]
    fn texts_that_change_nothing_get_no_weight() {
        assert_eq!(WeightGrid::find_best(&total(30, &[]), 20).unwrap().unwrap().weights.texts, 0.0);
    }

    /// A domain with extra weight counts more in the means, and they stay means.
    #[test]
    fn means_are_of_weighted_people() {
        let mut weighed = total(30, &[(17, 0.9)]);
        weighed.scale_by(3.0);
        let best = WeightGrid::find_best(&weighed, 20).unwrap().unwrap();
        assert!((best.ndcg - 0.9).abs() < 1e-4 && best.people == 30, "{best:?}");
    }
}
