//! The scorer of one ranking: it weighs each source, and combines an item's source scores into one.
//!
//! The sources fall into two groups. The sum of those that measure *relevance* is multiplied by a factor that depends on
//! the item, for example on its age. The sum of the others is added as it is.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    Blend, Blends, Candidate, CandidateScorer, CandidateTable, ItemIndex, ItemLookup as _,
    LinearScorer, Occasion, RankingParameter, RelevanceScale, SourceScore,
};
use bailiwick_proto::validate::RowKind;

use super::RecommendationInput;
use super::backing::is_backing;
use super::fatigue::Fatigue;
use super::plan::RankingPlan;
use super::row::{RequestedRow, is_led_by_follows};
use super::source_table::{
    self, NO_SEEDS_SHARE, SEEDED_KINDS, SOURCE_KINDS, SourceKind, SourceWeight,
};
use super::sources::{BoostSource, ReturnSource, share_with_itself};
use crate::catalog::CatalogView;

/// The weight below which a source is minor, and so retrieves fewer candidates. It is scaled down for a blend that
/// discounts stale items, and for a request without seeds.
const MINOR_WEIGHT_MAX: f32 = 0.25;
/// How much a blend's exponent of momentum raises a source's weight in the test for minor sources.
const MOMENTUM_GAIN: f32 = 4.0;
/// The weight of the seed's kind in `similar`, if uploaded vectors have their full weight.
const KIND_BESIDE_VECTORS: f32 = 0.15;
/// The share of its score that an item keeps when it has stopped selling.
const STOPPED_FACTOR: f32 = 0.5;

// A *complement* is an item of a kind that users buy together with the seeds. The kinds of complements are interleaved,
// so that the best kind doesn't fill the whole slate.

/// The exponent of variety from which a blend interleaves the kinds.
const INTERLEAVING_VARIETY_MIN: f32 = 0.5;
/// The lowest score that the kind of a complement must have. Weaker kinds are bought with the seeds by chance.
const COMPLEMENT_SCORE_MIN: f32 = 0.12;
/// An item with a smaller need is of a kind that the cart has already.
const COMPLEMENT_NEED_MIN: f32 = 0.3;
/// A kind is not interleaved if users buy several of it together this often, relative to its best complement.
const COMPLEMENT_SELF_SHARE_MAX: f32 = 0.5;
/// The priority of the nth item of one kind is its relevance times `n^-REPEAT_EXPONENT`.
const REPEAT_EXPONENT: f32 = 1.5;
/// The further factor of an item's priority once its kind has filled half of the slate.
const CROWDED_FACTOR: f32 = 0.001;
/// Each position scores this share of the one before, so that equally relevant items keep their interleaved order.
const POSITION_FACTOR: f32 = 0.98;

impl RankingPlan<'_> {
    pub(super) fn build_scorer(&self, blends: &Blends) -> BlendScorer<'_> {
        let mut parameters = Vec::with_capacity(SEEDED_KINDS.len() + SOURCE_KINDS.len());

        for (kind, _) in self.list_seeded_kinds() {
            let weight = self.weigh_seeded_kind(kind, blends);
            parameters.push(RankingParameter { source: kind.name, weight });
        }
        for kind in SOURCE_KINDS.iter().filter(|kind| self.measures_relevance(kind)) {
            let weight = self.weigh_source(kind, blends);
            parameters.push(RankingParameter { source: kind.name, weight });
        }
        parameters.retain(|parameter| parameter.weight > 0.0);
        let relevance_source_count = parameters.len();

        for kind in SOURCE_KINDS.iter().filter(|kind| !self.measures_relevance(kind)) {
            let weight = self.weigh_source(kind, blends);
            parameters.push(RankingParameter { source: kind.name, weight });
        }

        BlendScorer {
            plan: self,
            blend: blends.get(self.occasion()),
            parameters,
            relevance_source_count,
            limit: 0,
            can_fill: true,
            weighs_plays: self.occasion() != Occasion::InView && self.evidence.has_played_shares(),
            weighs_sales: false,
            fatigue: None,
            interleaving_factors: OnceCell::new(),
        }
    }

    /// Returns whether the scores of a source that is not seeded count as relevance.
    fn measures_relevance(&self, kind: &SourceKind) -> bool {
        match kind.weight {
            SourceWeight::Learned(part) => {
                part.is_relevance() && self.occasion() != Occasion::NoSeeds
            }
            SourceWeight::Kinship => true,
            _ => false,
        }
    }

    fn weigh_source(&self, kind: &SourceKind, blends: &Blends) -> f32 {
        let has_seeds = self.occasion() != Occasion::NoSeeds;
        match kind.weight {
            SourceWeight::Fixed(weight) => weight,
            SourceWeight::Learned(part) if has_seeds => self.weigh_part(part, blends),
            SourceWeight::Learned(part) => self.weigh_part(part, blends) * NO_SEEDS_SHARE,
            SourceWeight::Kinship => match &self.kinship {
                Some(kinship) if kinship.source_name() == kind.name => {
                    1.0 - self.weigh_vectors() * (1.0 - KIND_BESIDE_VECTORS)
                }
                _ => 0.0,
            },
            SourceWeight::Editors if RequestedRow::is_plain(self.row_kind) => 2e-6,
            SourceWeight::Editors if has_seeds => 0.001,
            SourceWeight::Editors => 0.02,
            SourceWeight::Returns if self.row_kind == RowKind::Again => NO_SEEDS_SHARE,
            SourceWeight::Returns => ReturnSource::find_weight(self.evidence),
            SourceWeight::Caller => self.candidates_weight.max(source_table::FILLER_WEIGHT),
            SourceWeight::Boosts => BoostSource::sum_weights(self.boosts),
        }
    }
}

/// The weighted sums of a candidate's scores, or the weights of one source in these sums.
#[derive(Clone, Copy, Default)]
struct ScoreSums {
    relevance: f32,
    others: f32,
}

/// A candidate of a kind that completes the seeds.
struct Complement {
    index: ItemIndex,
    kind: u32,
    relevance: f32,
    /// The relevance, discounted for each better item of the same kind.
    priority: f32,
}

/// Adds the weighted scores of the sources, as a [`Blend`] prescribes.
pub(super) struct BlendScorer<'a> {
    plan: &'a RankingPlan<'a>,
    blend: Blend,
    /// The weights of the sources. The first `relevance_source_count` of them measure relevance.
    parameters: Vec<RankingParameter>,
    relevance_source_count: usize,
    limit: u32,
    /// Whether the slate may be filled up with items that no data support.
    can_fill: bool,
    /// Whether an item is more relevant if users play more of it.
    weighs_plays: bool,
    /// Whether items that have stopped selling score less.
    weighs_sales: bool,
    /// The discounts for items that the user has been shown and has ignored. `None` if there are none.
    fatigue: Option<Arc<Fatigue>>,
    /// The factors that interleave the kinds of complements. [`CandidateScorer::score_table`] sets them.
    interleaving_factors: OnceCell<BTreeMap<ItemIndex, f32>>,
}

impl BlendScorer<'_> {
    /// Adds the settings that depend on the request and its row.
    pub(super) fn for_request(
        self,
        input: &RecommendationInput<'_>,
        row: &RequestedRow<'_>,
    ) -> Self {
        let evidence = self.plan.evidence;
        let fatigue = find_fatigue(input, row, evidence.catalog);

        // The rows `new` and `continue` have an order of their own.
        let weighs_sales = input.decision.variant.required_signals().contains(Signal::Aggregate)
            && !matches!(row.kind, RowKind::New | RowKind::Continue)
            && !is_led_by_follows(input, row.kind)
            && evidence.sales().is_some_and(|sales| !sales.items().is_empty());

        Self {
            limit: input.query.limit,
            can_fill: row.can_fill(input),
            weighs_sales,
            fatigue,
            ..self
        }
    }

    fn interleaves_kinds(&self) -> bool {
        self.blend.powers.get(RelevanceScale::Variety) >= INTERLEAVING_VARIETY_MIN
    }

    /// Returns whether a source weighs too little to get many items into a slate.
    fn is_minor(&self, source: &str) -> bool {
        let ScoreSums { relevance, others } = self.find_weight(source);
        // Momentum can raise items from far down a source's list.
        let gain = 1.0 + MOMENTUM_GAIN * self.blend.powers.get(RelevanceScale::Momentum);
        let scale = if self.relevance_source_count > 0 { self.blend.stale } else { NO_SEEDS_SHARE };

        (relevance + others) * gain < MINOR_WEIGHT_MAX * scale
    }

    /// Returns a candidate as a complement, if it is one.
    fn find_complement(
        &self,
        table: &CandidateTable,
        index: ItemIndex,
        sums: ScoreSums,
    ) -> Option<Complement> {
        let kind_score =
            table.scores_for(index).find(|score| score.source == source_table::COMPLETES)?;
        let kind = self.plan.evidence.kind_of(index)?;

        let completes_seeds = kind_score.score >= COMPLEMENT_SCORE_MIN
            && self.plan.kinship.as_ref()?.find_need(index) >= COMPLEMENT_NEED_MIN
            && share_with_itself(self.plan.evidence, kind) < COMPLEMENT_SELF_SHARE_MAX;
        let relevance = sums.relevance * self.relevance_factor(index);

        if completes_seeds && relevance > 0.0 {
            Some(Complement { index, kind, relevance, priority: relevance })
        } else {
            None
        }
    }

    /// Returns the factors that interleave the kinds of complements.
    ///
    /// The complements only swap their scores among themselves, so no other item gains from the interleaving.
    fn interleave_complements(
        &self,
        table: &CandidateTable,
        candidates: &[(ItemIndex, ScoreSums)],
    ) -> BTreeMap<ItemIndex, f32> {
        let mut complements: Vec<_> = candidates
            .iter()
            .filter_map(|&(index, sums)| self.find_complement(table, index, sums))
            .collect();
        // Indices differ between nodes, so ties are broken by the items' ids.
        complements.sort_by(|a, b| {
            b.relevance
                .total_cmp(&a.relevance)
                .then_with(|| self.hash_item_id(a.index).cmp(&self.hash_item_id(b.index)))
        });
        let relevance_by_position: Vec<_> = complements.iter().map(|item| item.relevance).collect();

        let items_per_kind_max = self.limit.div_ceil(2).max(2);
        let mut counts_by_kind = BTreeMap::<u32, u32>::new();
        for complement in &mut complements {
            let count = counts_by_kind.entry(complement.kind).or_default();
            *count += 1;
            complement.priority *= (*count as f32).powf(-REPEAT_EXPONENT);
            if *count > items_per_kind_max {
                complement.priority *= CROWDED_FACTOR;
            }
        }
        complements.sort_by(|a, b| b.priority.total_cmp(&a.priority));

        // Each complement gets the relevance of the one that had its position before.
        (0..)
            .zip(complements.into_iter().zip(relevance_by_position))
            .map(|(position, (complement, relevance))| {
                let target = relevance * POSITION_FACTOR.powi(position);
                (complement.index, target / complement.relevance)
            })
            .collect()
    }

    fn hash_item_id(&self, index: ItemIndex) -> Option<u64> {
        self.plan.evidence.catalog.metadata(index).map(|item| item.id.stable_hash())
    }

    /// Returns the factor by which an item's relevance is multiplied.
    fn relevance_factor(&self, index: ItemIndex) -> f32 {
        if self.relevance_source_count == 0 {
            return 1.0;
        }

        let plan = self.plan;
        let mut factor = 1.0;
        if let Some(kinship) = &plan.kinship {
            factor *= kinship.relevance_factor(index);
        }
        if let Some(factors) = self.interleaving_factors.get()
            && let Some(interleaving_factor) = factors.get(&index)
        {
            factor *= interleaving_factor;
        }
        if self.blend.has_powers() {
            factor *= self.blend.scale_factor(plan.find_scales(index));
        }
        if self.blend.stale < 1.0 {
            factor *= self.blend.relevance_factor(plan.evidence.currency(index, plan.trend_share));
        }
        if self.weighs_plays {
            factor *= plan.evidence.compare_played_share(index);
        }
        factor
    }

    /// Returns the weights of a source in the two sums. At least one of them is 0.
    fn find_weight(&self, source: &str) -> ScoreSums {
        for (position, parameter) in self.parameters.iter().enumerate() {
            if parameter.source != source {
                continue;
            }
            return if position < self.relevance_source_count {
                ScoreSums { relevance: parameter.weight, others: 0.0 }
            } else {
                ScoreSums { relevance: 0.0, others: parameter.weight }
            };
        }
        ScoreSums::default()
    }

    fn sum_scores(&self, scores: &[SourceScore]) -> ScoreSums {
        let mut sums = ScoreSums::default();
        for score in scores {
            let weights = self.find_weight(score.source);
            sums.relevance += weights.relevance * score.score;
            sums.others += weights.others * score.score;
        }
        sums
    }

    /// Turns the two sums into an item's score.
    fn combine_sums(&self, index: ItemIndex, sums: ScoreSums) -> f32 {
        // The factor takes several lookups, so skip it if there is nothing to multiply.
        let mut score = if sums.relevance == 0.0 {
            sums.others
        } else {
            sums.relevance * self.relevance_factor(index) + sums.others
        };

        if self.weighs_sales && self.plan.evidence.has_stopped_selling(index) {
            score *= STOPPED_FACTOR;
        }
        if let Some(fatigue) = &self.fatigue {
            score *= fatigue.find_factor(index);
        }
        score
    }
}

impl CandidateScorer for BlendScorer<'_> {
    fn contribution(&self, index: ItemIndex, source_score: &SourceScore) -> f32 {
        self.combine_sums(index, self.sum_scores(std::slice::from_ref(source_score)))
    }

    fn score(&self, candidate: &Candidate) -> f32 {
        self.combine_sums(candidate.index, self.sum_scores(&candidate.source_scores))
    }

    fn score_table(&self, table: &CandidateTable) -> Vec<(ItemIndex, f32)> {
        let relevance_sums = table.sum_scores(|source| self.find_weight(source).relevance);
        let other_sums = table.sum_scores(|source| self.find_weight(source).others);
        let mut candidates: Vec<_> = table
            .indices()
            .iter()
            .zip(relevance_sums.into_iter().zip(other_sums))
            .map(|(&index, (relevance, others))| (index, ScoreSums { relevance, others }))
            .collect();

        if !self.can_fill {
            candidates.retain(|(index, _)| {
                table.scores_for(*index).any(|score| is_backing(self.plan.row_kind, &score))
            });
        }
        if self.interleaves_kinds() {
            // A scorer that interleaves can't score in batches, so this is its only table.
            let _ = self.interleaving_factors.set(self.interleave_complements(table, &candidates));
        }

        candidates
            .into_iter()
            .map(|(index, sums)| (index, self.combine_sums(index, sums)))
            .collect()
    }

    fn can_score_batches(&self) -> bool {
        self.can_fill && !self.interleaves_kinds()
    }

    fn candidate_quota(&self, source: &str, most: usize) -> usize {
        // A minor source retrieves one item more than a slate has, which shows whether there is a next page.
        let count = if self.is_minor(source) { most / 4 + 1 } else { most };
        // The items that fatigue discounts may be among a source's best, so it retrieves replacements for them.
        count + self.fatigue.as_ref().map_or(0, |fatigue| fatigue.count_items())
    }

    fn main_parameters(&self, used: &[&'static str]) -> Vec<RankingParameter> {
        let mut parameters = LinearScorer::new(self.parameters.clone()).main_parameters(used);
        if self.fatigue.is_some() && !parameters.is_empty() {
            parameters.push(RankingParameter { source: Fatigue::NAME, weight: 0.0 });
        }
        parameters
    }
}

/// Returns the user's fatigue, if the row uses it and it discounts any item.
fn find_fatigue(
    input: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<Arc<Fatigue>> {
    if !row.has_fatigue(input) || input.history.showings.is_empty() {
        return None;
    }

    let history = input.resolve_history(catalog);
    let fatigue = history.fatigue.get_or_init(|| Arc::new(Fatigue::from_history(input, catalog)));
    if fatigue.count_items() > 0 { Some(Arc::clone(fatigue)) } else { None }
}
