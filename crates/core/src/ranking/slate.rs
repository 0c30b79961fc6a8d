//! The slate: the finished list of items, chosen so that it reaches the packs' minimums.

use super::objectives::{ActiveObjectives, ObjectiveScorer, PartialSlate};
use super::{ItemIndex, ItemLookup, ObjectiveContext, SlateConstraints, UnmetConstraint};
use crate::ranking::constraints::{RemainingQuotas, usize_to_f32};
use crate::ranking::similarity::SimilarityCache;

/// The chosen items, in the order in which they are shown.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Slate {
    /// The item and score of each item, best first.
    pub items: Vec<(ItemIndex, f32)>,
    /// The minimums that the slate misses.
    pub unmet_constraints: Vec<UnmetConstraint>,
}

/// The bisection steps in the search for the smallest loss of relevance that makes the slate diverse enough.
const BISECTION_STEPS: u32 = 6;

/// Chooses the best `limit` items of `ranked` (best first). It gives up as little relevance as the constraints and
/// objectives need.
///
/// Without weighted objectives, the items are sorted by score, because the constraints don't depend on the order.
/// With them, the items stay in the order of their value at each place.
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
    let quota = RemainingQuotas::new(&constraints.origin_quotas, limit);
    let has_quota: Vec<bool> =
        ranked.iter().map(|(index, _)| quota.has_quota_for(catalog, *index)).collect();
    let objective_scorer = &objective_scorer;
    let similarity = &similarity;
    let has_quota = has_quota.as_slice();
    let build = |active_objectives| {
        SlateBuilder {
            shelf: catalog,
            ranked,
            limit,
            constraints,
            similarity,
            has_quota,
            objective_scorer,
            active_objectives,
        }
        .build_slate()
    };
    let mut variants = objective_scorer.objective_variants().into_iter();
    let mut best = variants.next().map(build).unwrap_or_default();
    for active_objectives in variants {
        let other = build(active_objectives);
        // INVARIANT: an objective never makes the slate miss more minimums. The chosen slate is also never further
        // from the objectives than the one without them.
        if other.unmet_constraints.len() < best.unmet_constraints.len()
            || (other.unmet_constraints.len() == best.unmet_constraints.len()
                && objective_scorer.is_better(&other.items, &best.items))
        {
            best = other;
        }
    }
    best
}

/// Builds one slate by greedy choice.
struct SlateBuilder<'a> {
    shelf: &'a dyn ItemLookup,
    ranked: &'a [(ItemIndex, f32)],
    limit: usize,
    constraints: &'a SlateConstraints,
    similarity: &'a SimilarityCache<'a>,
    /// Whether each item of `ranked` comes from a place with a quota.
    has_quota: &'a [bool],
    objective_scorer: &'a ObjectiveScorer<'a>,
    active_objectives: ActiveObjectives,
}

#[expect(clippy::indexing_slicing, reason = "each list has a value for each place of `ranked`")]
impl SlateBuilder<'_> {
    fn build_slate(&self) -> Slate {
        let items = self.search_tradeoff();
        let indices: Vec<ItemIndex> = items.iter().map(|(index, _)| *index).collect();
        // INVARIANT: the constraints are checked on the finished slate, however it was chosen.
        let unmet = self.constraints.find_unmet(self.shelf, &indices);
        Slate { items, unmet_constraints: unmet }
    }

    /// Returns the slate with the smallest trade-off that is diverse enough. If none is, returns the most diverse one
    /// tried.
    fn search_tradeoff(&self) -> Vec<(ItemIndex, f32)> {
        let plain = self.build_with_tradeoff(0.0);
        if plain.1 >= self.constraints.diversity {
            return plain.0;
        }
        let mut best = self.build_with_tradeoff(1.0);
        let mut low = 0.0;
        let mut high = 1.0;
        for _ in 0..BISECTION_STEPS {
            let trade = (low + high) / 2.0;
            let tried = self.build_with_tradeoff(trade);
            let enough = tried.1 >= self.constraints.diversity;
            if enough || tried.1 > best.1 {
                best = tried;
            }
            (low, high) = if enough { (low, trade) } else { (trade, high) };
        }
        best.0
    }

    /// Builds a slate and returns it with its diversity.
    ///
    /// Each step takes the item with the highest `(1 - trade) * value + trade * mean distance to the chosen items`.
    ///
    /// The value is the item's relevance, unless objectives change it.
    fn build_with_tradeoff(&self, trade: f32) -> (Vec<(ItemIndex, f32)>, f32) {
        let mut left: Vec<usize> = (0..self.ranked.len()).collect();
        let mut chosen: Vec<(ItemIndex, f32)> = Vec::with_capacity(self.limit);
        let mut similarity_sums = vec![0.0; left.len()];
        let mut quota = RemainingQuotas::new(&self.constraints.origin_quotas, self.limit);
        let mut partial_slate = PartialSlate::new(self.objective_scorer, self.active_objectives);
        while chosen.len() < self.limit {
            let state = BuildState {
                chosen_count: chosen.len(),
                similarity_sums: &similarity_sums,
                quota: &quota,
                partial_slate: &partial_slate,
            };
            let Some(at) = self.next(&left, &state, trade) else { break };
            let place = left.remove(at);
            let item = self.ranked[place];
            if trade > 0.0 {
                for (sum, dot) in
                    similarity_sums.iter_mut().zip(&*self.similarity.dot_products_with(place))
                {
                    *sum += dot;
                }
            }
            quota = quota.after_adding(self.shelf, item.0);
            partial_slate.add_item(item.0);
            chosen.push(item);
        }
        if self.active_objectives != ActiveObjectives::All {
            chosen.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
        }
        let indices: Vec<ItemIndex> = chosen.iter().map(|(index, _)| *index).collect();
        let reached = self.constraints.measure_diversity(self.shelf, &indices);
        (chosen, reached)
    }

    /// Returns the position in `left` of the next item. If the quotas need all places that are left, items that fill
    /// quotas come first. Next come items whose creator is below the limit.
    fn next(&self, left: &[usize], state: &BuildState<'_>, trade: f32) -> Option<usize> {
        let quota = state.quota;
        let wanted = quota.required_items();
        let due = wanted > 0 && wanted >= self.limit - state.chosen_count;
        if trade == 0.0 && !due && self.active_objectives == ActiveObjectives::Nothing {
            return (!left.is_empty()).then_some(0);
        }
        let key = |&place: &usize| {
            let (index, score) = self.ranked[place];
            // An item from a place without a quota fills none.
            let local = due && self.has_quota[place];
            let gain = if local { quota.quota_gain(self.shelf, index) } else { 0 };
            let similarity = state.similarity_sums[place];
            let distance = (1.0 - similarity / usize_to_f32(state.chosen_count.max(1))) / 2.0;
            (
                gain,
                state.partial_slate.has_creator_room(index),
                self.item_value(index, score, distance, state, trade),
            )
        };
        let keys = left.iter().map(key).zip(0..);
        // Of equal items the earlier one wins, since it has the higher rank.
        let best = keys.max_by(|((gain, room, value), at), ((more, other_room, other), next)| {
            (gain, room).cmp(&(more, other_room)).then(value.total_cmp(other)).then(next.cmp(at))
        });
        best.map(|(_, at)| at)
    }

    fn item_value(
        &self,
        index: ItemIndex,
        score: f32,
        distance: f32,
        state: &BuildState<'_>,
        trade: f32,
    ) -> f64 {
        if let Some(value) = state.partial_slate.marginal_value(index, score) {
            return f64::from(1.0 - trade) * value + f64::from(trade * distance);
        }
        let score_max = self.ranked.first().map_or(1.0, |(_, score)| score.max(f32::MIN_POSITIVE));
        f64::from((1.0 - trade) * score / score_max + trade * distance)
    }
}

/// The state of a slate under construction.
struct BuildState<'a> {
    chosen_count: usize,
    /// For each item of `ranked`, the sum of its dot products with the chosen items. All are 0 if the trade-off is 0.
    similarity_sums: &'a [f32],
    quota: &'a RemainingQuotas<'a>,
    partial_slate: &'a PartialSlate<'a>,
}
