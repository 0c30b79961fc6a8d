//! The composition of the slate: a greedy choice of items that meets the minimums of the policy packs.

#![expect(clippy::indexing_slicing, reason = "each list has a value for each item of `ranked`")]

use std::cmp::Ordering;

use super::constraints::{RemainingQuotas, usize_to_f32};
use super::objectives::{ActiveObjectives, ObjectiveScorer, PartialSlate};
use super::similarity::SimilarityCache;
use super::{ItemIndex, ItemLookup, ObjectiveContext, SlateConstraints, UnmetConstraint};

/// The bisection steps in the search for the smallest loss of relevance that makes the slate diverse enough.
const BISECTION_STEPS: u32 = 6;

/// The chosen items, in the order in which they are shown.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Slate {
    /// The index and score of each item, best first.
    pub items: Vec<(ItemIndex, f32)>,
    /// The minimums that the slate misses.
    pub unmet_constraints: Vec<UnmetConstraint>,
}

/// Chooses the best `limit` items of `ranked` (best first). It gives up as little relevance as the constraints and
/// objectives need.
///
/// Without weighted objectives, the items are sorted by score, because the constraints don't depend on the order.
/// With them, the items stay in the order in which they were chosen.
#[expect(clippy::expect_used, reason = "the list of variants is never empty")]
pub fn compose_slate(
    catalog: &dyn ItemLookup,
    ranked: &[(ItemIndex, f32)],
    limit: usize,
    constraints: &SlateConstraints,
    objectives: &ObjectiveContext,
) -> Slate {
    let limit = limit.min(ranked.len());
    let objective_scorer = ObjectiveScorer::new(catalog, ranked, limit, objectives);
    let similarity = SimilarityCache::new(catalog, ranked);
    let quotas = RemainingQuotas::new(&constraints.origin_quotas, limit);
    let has_quota: Vec<bool> =
        ranked.iter().map(|(index, _)| quotas.has_quota_for(catalog, *index)).collect();

    let builder = SlateBuilder {
        catalog,
        ranked,
        limit,
        constraints,
        similarity: &similarity,
        has_quota: &has_quota,
        objective_scorer: &objective_scorer,
    };

    // INVARIANT: an objective never makes the slate miss more minimums, and the chosen slate is never further from the
    // objectives than the one without them. Both hold because the slate without objectives is among those compared.
    objective_scorer
        .objective_variants()
        .into_iter()
        .map(|active_objectives| builder.build_slate(active_objectives))
        .reduce(|best, slate| if builder.is_better(&slate, &best) { slate } else { best })
        .expect("the variants always include the one without objectives")
}

/// Builds slates from one shortlist by greedy choice.
struct SlateBuilder<'a> {
    catalog: &'a dyn ItemLookup,
    /// The shortlist, best first. An item's *rank* is its position here.
    ranked: &'a [(ItemIndex, f32)],
    limit: usize,
    constraints: &'a SlateConstraints,
    similarity: &'a SimilarityCache<'a>,
    /// For each rank, whether the item comes from a place with a quota.
    has_quota: &'a [bool],
    objective_scorer: &'a ObjectiveScorer<'a>,
}

/// The result of one greedy pass.
struct Attempt {
    items: Vec<(ItemIndex, f32)>,
    diversity: f32,
}

/// The state of one greedy pass.
struct GreedyState<'a> {
    /// The weight of diversity against an item's value, from 0 to 1.
    tradeoff: f32,
    active_objectives: ActiveObjectives,
    chosen: Vec<(ItemIndex, f32)>,
    /// The ranks of the items that are not chosen yet, ascending.
    remaining: Vec<usize>,
    /// For each rank, the sum of the item's dot products with the chosen items. All are 0 if the trade-off is 0.
    similarity_sums: Vec<f32>,
    quotas: RemainingQuotas<'a>,
    partial_slate: PartialSlate<'a>,
}

/// An item's claim to the next position. The fields are compared in this order.
struct Priority {
    quota_gain: u8,
    has_creator_room: bool,
    value: f64,
}

impl Priority {
    fn is_above(&self, other: &Self) -> bool {
        self.quota_gain
            .cmp(&other.quota_gain)
            .then(self.has_creator_room.cmp(&other.has_creator_room))
            .then(self.value.total_cmp(&other.value))
            .is_gt()
    }
}

impl SlateBuilder<'_> {
    fn build_slate(&self, active_objectives: ActiveObjectives) -> Slate {
        let items = self.search_tradeoff(active_objectives).items;

        // INVARIANT: the constraints are checked on the finished slate, however it was chosen.
        let unmet_constraints = self.constraints.find_unmet(self.catalog, &to_indices(&items));
        Slate { items, unmet_constraints }
    }

    /// Returns whether `slate` misses fewer minimums than `other`, or as many and meets the objectives better.
    fn is_better(&self, slate: &Slate, other: &Slate) -> bool {
        match slate.unmet_constraints.len().cmp(&other.unmet_constraints.len()) {
            Ordering::Less => true,
            Ordering::Equal => self.objective_scorer.is_better(&slate.items, &other.items),
            Ordering::Greater => false,
        }
    }

    /// Returns the attempt with the smallest trade-off that is diverse enough. If none is, returns the most diverse one.
    fn search_tradeoff(&self, active_objectives: ActiveObjectives) -> Attempt {
        let undiversified = self.choose_greedily(active_objectives, 0.0);
        if undiversified.diversity >= self.constraints.diversity {
            return undiversified;
        }

        let mut best = self.choose_greedily(active_objectives, 1.0);
        let mut low = 0.0;
        let mut high = 1.0;
        for _ in 0..BISECTION_STEPS {
            let tradeoff = (low + high) / 2.0;
            let attempt = self.choose_greedily(active_objectives, tradeoff);

            if attempt.diversity >= self.constraints.diversity {
                high = tradeoff;
                best = attempt;
            } else {
                low = tradeoff;
                if attempt.diversity > best.diversity {
                    best = attempt;
                }
            }
        }
        best
    }

    /// Fills a slate one position at a time, in the manner of maximal marginal relevance (MMR).
    ///
    /// Each step chooses the item with the highest `(1 - tradeoff) * value + tradeoff * mean distance to the chosen
    /// items`. The value is the item's relevance, unless objectives change it.
    fn choose_greedily(&self, active_objectives: ActiveObjectives, tradeoff: f32) -> Attempt {
        let mut state = GreedyState {
            tradeoff,
            active_objectives,
            chosen: Vec::with_capacity(self.limit),
            remaining: (0..self.ranked.len()).collect(),
            similarity_sums: vec![0.0; self.ranked.len()],
            quotas: RemainingQuotas::new(&self.constraints.origin_quotas, self.limit),
            partial_slate: PartialSlate::new(self.objective_scorer, active_objectives),
        };

        while state.chosen.len() < self.limit {
            let Some(position) = self.find_next(&state) else { break };
            let rank = state.remaining.remove(position);
            let (index, score) = self.ranked[rank];

            if tradeoff > 0.0 {
                let dot_products = self.similarity.dot_products_with(rank);
                for (sum, dot) in state.similarity_sums.iter_mut().zip(dot_products.iter()) {
                    *sum += dot;
                }
            }
            state.quotas = state.quotas.after_adding(self.catalog, index);
            state.partial_slate.add_item(index);
            state.chosen.push((index, score));
        }

        let mut items = state.chosen;
        if active_objectives != ActiveObjectives::All {
            items.sort_by(compare_scored);
        }
        let diversity = self.constraints.measure_diversity(self.catalog, &to_indices(&items));
        Attempt { items, diversity }
    }

    /// Returns the position in `state.remaining` of the item to choose next.
    ///
    /// If the quotas need all positions that are left, items that fill a quota come first. After that, items whose
    /// creator is below the limit are preferred.
    fn find_next(&self, state: &GreedyState<'_>) -> Option<usize> {
        if state.remaining.is_empty() {
            return None;
        }

        let required = state.quotas.required_items();
        let are_quotas_due = required > 0 && required >= self.limit - state.chosen.len();
        if state.tradeoff == 0.0
            && !are_quotas_due
            && state.active_objectives == ActiveObjectives::Nothing
        {
            // Only relevance counts, and the remaining items are sorted by it.
            return Some(0);
        }

        let mut best: Option<(usize, Priority)> = None;
        for (position, &rank) in state.remaining.iter().enumerate() {
            let (index, _) = self.ranked[rank];
            let quota_gain = if are_quotas_due && self.has_quota[rank] {
                state.quotas.quota_gain(self.catalog, index)
            } else {
                0
            };
            let priority = Priority {
                quota_gain,
                has_creator_room: state.partial_slate.has_creator_room(index),
                value: self.item_value(state, rank),
            };

            // On a tie the earlier item wins, because it has the better rank.
            if best.as_ref().is_none_or(|(_, highest)| priority.is_above(highest)) {
                best = Some((position, priority));
            }
        }
        best.map(|(position, _)| position)
    }

    /// Returns an item's value at the next position, mixed with its distance from the chosen items.
    fn item_value(&self, state: &GreedyState<'_>, rank: usize) -> f64 {
        let (index, score) = self.ranked[rank];
        let tradeoff = state.tradeoff;
        let mean_similarity = state.similarity_sums[rank] / usize_to_f32(state.chosen.len().max(1));
        let distance = (1.0 - mean_similarity) / 2.0;

        if let Some(value) = state.partial_slate.marginal_value(index, score) {
            return f64::from(1.0 - tradeoff) * value + f64::from(tradeoff * distance);
        }

        let (_, best_score) = self.ranked[0];
        let score_max = best_score.max(f32::MIN_POSITIVE);
        f64::from((1.0 - tradeoff) * score / score_max + tradeoff * distance)
    }
}

/// Orders items by descending score, and items with equal scores by their index.
pub(super) fn compare_scored(
    (a_index, a_score): &(ItemIndex, f32),
    (b_index, b_score): &(ItemIndex, f32),
) -> Ordering {
    b_score.total_cmp(a_score).then(a_index.cmp(b_index))
}

/// Returns the indices of scored items, in the same order.
pub(super) fn to_indices(items: &[(ItemIndex, f32)]) -> Vec<ItemIndex> {
    items.iter().map(|(index, _)| *index).collect()
}
