//! The weight of each source in one ranking.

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
use super::source_table::{self, NO_SEEDS_SHARE, SOURCE_KINDS, SourceKind, SourceWeight};
use super::sources::{BoostSource, ReturnSource, share_with_itself};

/// The weight below which a source is minor, beside seeds whose stale items count in full.
const MINOR_WEIGHT_MAX: f32 = 0.25;
/// The weight of the seed's kind in `similar`, if uploaded vectors have their full weight.
const KIND_BESIDE_VECTORS: f32 = 0.15;
/// The share of its score that an item keeps when it has stopped selling.
const STOPPED_FACTOR: f32 = 0.5;
const MOMENTUM_LIFT: f32 = 4.0;
/// The least score of its kind with which an item takes turns. Weaker kinds come with the seeds by chance.
const COMPLEMENT_SCORE_MIN: f32 = 0.12;
/// Kinds take turns in a blend with at least this power of variety.
const TURNS_VARIETY_MIN: f32 = 0.5;
/// A kind takes no turns if it is bought with itself this often, as a share of its best complement.
const TURNS_SELF_SHARE_MAX: f32 = 0.5;
/// An item with a smaller need is of a kind that the cart has already.
const COMPLEMENT_NEED_MIN: f32 = 0.3;
/// The claim of the nth item of one kind is `n^-REPEAT_EXPONENT` of its fit. So kinds take turns.
const REPEAT_EXPONENT: f32 = 1.5;
/// The further factor of a claim whose kind has half of the slate already.
const CROWDED_FACTOR: f32 = 0.001;
/// Each turn scores this share of the one before, so that equal fits keep the order of their turns.
const TURN_FACTOR: f32 = 0.98;

impl RankingPlan<'_> {
    pub(super) fn build_scorer(&self, blends: &Blends) -> BlendScorer<'_> {
        let blend = blends.get(self.occasion());
        let fits = self.list_seeded_kinds().map(|(kind, _)| RankingParameter {
            source: kind.name,
            weight: self.weigh_seeded_kind(kind, blends),
        });
        let to_parameter = |kind: &SourceKind| RankingParameter {
            source: kind.name,
            weight: self.weigh_source(kind, blends),
        };
        let is_relevance = |kind: &&SourceKind| match kind.weight {
            SourceWeight::Learned(part) => {
                part.is_relevance() && self.occasion() != Occasion::NoSeeds
            }
            weight => weight == SourceWeight::Kinship,
        };
        let seedless = SOURCE_KINDS.iter().filter(is_relevance).map(to_parameter);
        let fits: Vec<_> = fits.chain(seedless).filter(|fit| fit.weight > 0.0).collect();
        let others = SOURCE_KINDS.iter().filter(|kind| !is_relevance(kind)).map(to_parameter);
        BlendScorer {
            plan: self,
            blend,
            fit_count: fits.len(),
            limit: 0,
            can_fill: true,
            fatigue: None,
            weighs_plays: self.occasion() != Occasion::InView && self.evidence.has_played_shares(),
            weighs_sales: false,
            turn_factors: OnceCell::new(),
            parameters: fits.into_iter().chain(others).collect(),
        }
    }

    fn weigh_source(&self, kind: &SourceKind, blends: &Blends) -> f32 {
        let has_seeds = self.occasion() != Occasion::NoSeeds;
        match kind.weight {
            SourceWeight::Fixed(weight) => weight,
            SourceWeight::Learned(part) if has_seeds => self.weigh_part(part, blends),
            SourceWeight::Learned(part) => self.weigh_part(part, blends) * NO_SEEDS_SHARE,
            SourceWeight::Kinship => {
                let asked = self.kinship.as_ref().map(|kinship| kinship.source_name());
                let weight = 1.0 - self.weigh_vectors() * (1.0 - KIND_BESIDE_VECTORS);
                if asked == Some(kind.name) { weight } else { 0.0 }
            }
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

/// The weighted sums of a candidate's scores, or the weights of one source in them.
#[derive(Clone, Copy, Default)]
struct ScoreSums {
    fits: f32,
    others: f32,
}

/// A candidate of a kind that completes the seeds.
struct Complement {
    index: ItemIndex,
    kind: u32,
    fit: f32,
    /// The fit, less for each better item of its kind.
    claim: f32,
}

/// Adds the weighted scores of the sources. The fits of a stale item count less.
pub(super) struct BlendScorer<'a> {
    plan: &'a RankingPlan<'a>,
    blend: Blend,
    /// The weights, those of the fits first.
    parameters: Vec<RankingParameter>,
    fit_count: usize,
    limit: u32,
    /// Whether the slate may have items that no data speak for.
    can_fill: bool,
    /// Whether an item fits better if users play it further.
    weighs_plays: bool,
    /// Whether items that have stopped selling sink.
    weighs_sales: bool,
    /// `None` if no item is tired.
    fatigue: Option<Arc<Fatigue>>,
    turn_factors: OnceCell<BTreeMap<ItemIndex, f32>>,
}

impl BlendScorer<'_> {
    pub(super) fn for_request(
        self,
        request: &RecommendationInput<'_>,
        row: &RequestedRow<'_>,
    ) -> Self {
        let catalog = self.plan.evidence.catalog;
        let mut fatigue = None;
        if row.has_fatigue(request) && !request.history.showings.is_empty() {
            let indices = request.resolve_history(catalog);
            let kept =
                indices.fatigue.get_or_init(|| Fatigue::from_history(request, catalog).into());
            fatigue = (kept.count_items() > 0).then(|| Arc::clone(kept));
        }
        // The rows `new` and `continue` have an order of their own.
        let weighs_sales = request.decision.variant.required_signals().contains(Signal::Aggregate)
            && ![RowKind::New, RowKind::Continue].contains(&row.kind)
            && !is_led_by_follows(request, row.kind)
            && self.plan.evidence.sales().is_some_and(|sales| !sales.items().is_empty());
        let limit = request.query.limit;
        Self { limit, can_fill: row.can_fill(request), weighs_sales, fatigue, ..self }
    }

    fn has_turns(&self) -> bool {
        self.blend.powers.get(RelevanceScale::Variety) >= TURNS_VARIETY_MIN
    }

    /// Returns whether a source weighs too little to lift many items into a slate.
    fn is_minor(&self, source: &str) -> bool {
        let ScoreSums { fits, others } = self.find_weight(source);
        // Momentum lifts items from far down a list.
        let lift = 1.0 + MOMENTUM_LIFT * self.blend.powers.get(RelevanceScale::Momentum);
        (fits + others) * lift
            < MINOR_WEIGHT_MAX * if self.fit_count > 0 { self.blend.stale } else { NO_SEEDS_SHARE }
    }

    /// Returns the kind and the sum of the fits, for a candidate that completes the seeds.
    fn weigh_complement(
        &self,
        table: &CandidateTable,
        index: ItemIndex,
        fits: f32,
    ) -> Option<(u32, f32)> {
        let of_kind =
            table.list_scores(index).find(|score| score.source == source_table::COMPLETES)?;
        let kind = self.plan.evidence.kind_of(index)?;
        let is_complement = of_kind.score >= COMPLEMENT_SCORE_MIN
            && self.plan.kinship.as_ref()?.find_need(index) >= COMPLEMENT_NEED_MIN
            && share_with_itself(self.plan.evidence, kind) < TURNS_SELF_SHARE_MAX;
        let fit = fits * self.relevance_factor(index);
        (is_complement && fit > 0.0).then_some((kind, fit))
    }

    /// Returns the factors that let the kinds of complements take turns. The complements only swap their scores, so
    /// no other item gains by it.
    fn weigh_turns(
        &self,
        table: &CandidateTable,
        candidates: &[(ItemIndex, ScoreSums)],
    ) -> BTreeMap<ItemIndex, f32> {
        let id_of =
            |index| self.plan.evidence.catalog.metadata(index).map(|it| it.id.stable_hash());
        let mut turns = Vec::new();
        for &(index, sums) in candidates {
            if let Some((kind, fit)) = self.weigh_complement(table, index, sums.fits) {
                turns.push(Complement { index, kind, fit, claim: fit });
            }
        }
        turns.sort_by(|a, b| {
            b.fit.total_cmp(&a.fit).then_with(|| id_of(a.index).cmp(&id_of(b.index)))
        });
        let fits: Vec<_> = turns.iter().map(|turn| turn.fit).collect();
        let mut counts = BTreeMap::<u32, u32>::new();
        for turn in &mut turns {
            let place = counts.entry(turn.kind).or_default();
            *place += 1;
            turn.claim *= (*place as f32).powf(-REPEAT_EXPONENT);
            if *place > self.limit.div_ceil(2).max(2) {
                turn.claim *= CROWDED_FACTOR;
            }
        }
        turns.sort_by(|a, b| b.claim.total_cmp(&a.claim));
        let places = turns.into_iter().zip(fits).zip(0..);
        places
            .map(|((turn, fit), place)| (turn.index, fit * TURN_FACTOR.powi(place) / turn.fit))
            .collect()
    }

    fn relevance_factor(&self, index: ItemIndex) -> f32 {
        if self.fit_count == 0 {
            return 1.0;
        }
        let by_kind =
            self.plan.kinship.as_ref().map_or(1.0, |kinship| kinship.relevance_factor(index));
        let by_turn = self.turn_factors.get().and_then(|all| all.get(&index)).unwrap_or(&1.0);
        let by_scales = if self.blend.has_powers() {
            self.blend.scale_factor(self.plan.find_scales(index))
        } else {
            1.0
        };
        let by_age = if self.blend.stale < 1.0 {
            self.blend.relevance_factor(self.plan.evidence.currency(index, self.plan.trend_share))
        } else {
            1.0
        };
        let by_plays =
            if self.weighs_plays { self.plan.evidence.compare_played_share(index) } else { 1.0 };
        by_kind * by_turn * by_scales * by_age * by_plays
    }

    /// Returns the weight of a source, as one of the fits or one of the others.
    fn find_weight(&self, source: &str) -> ScoreSums {
        let found = self.parameters.iter().enumerate().find(|(_, known)| known.source == source);
        match found {
            Some((place, fit)) if place < self.fit_count => {
                ScoreSums { fits: fit.weight, others: 0.0 }
            }
            Some((_, other)) => ScoreSums { fits: 0.0, others: other.weight },
            None => ScoreSums::default(),
        }
    }

    fn sum_scores(&self, scores: &[SourceScore]) -> ScoreSums {
        scores.iter().fold(ScoreSums::default(), |sums, score| {
            let ScoreSums { fits, others } = self.find_weight(score.source);
            ScoreSums {
                fits: sums.fits + fits * score.score,
                others: sums.others + others * score.score,
            }
        })
    }

    fn combine_sums(&self, index: ItemIndex, ScoreSums { fits, others }: ScoreSums) -> f32 {
        let mut score =
            if fits == 0.0 { others } else { fits * self.relevance_factor(index) + others };
        if self.weighs_sales && self.plan.evidence.has_stopped_selling(index) {
            score *= STOPPED_FACTOR;
        }
        self.fatigue.as_ref().map_or(score, |fatigue| score * fatigue.find_factor(index))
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
        let fits = table.sum_scores(|source| self.find_weight(source).fits);
        let others = table.sum_scores(|source| self.find_weight(source).others);
        let sums = fits.into_iter().zip(others).map(|(fits, others)| ScoreSums { fits, others });
        let mut candidates: Vec<_> = table.indices().iter().copied().zip(sums).collect();
        let kind = self.plan.row_kind;
        if !self.can_fill {
            candidates
                .retain(|(index, _)| table.list_scores(*index).any(|it| is_backing(kind, &it)));
        }
        if self.has_turns() {
            let _ = self.turn_factors.set(self.weigh_turns(table, &candidates));
        }
        candidates
            .into_iter()
            .map(|(index, sums)| (index, self.combine_sums(index, sums)))
            .collect()
    }

    fn can_score_batches(&self) -> bool {
        self.can_fill && !self.has_turns()
    }

    fn count_candidates(&self, source: &str, most: usize) -> usize {
        // One item more than a slate shows that there is a next page.
        let fresh_count = if self.is_minor(source) { most / 4 + 1 } else { most };
        fresh_count + self.fatigue.as_ref().map_or(0, |fatigue| fatigue.count_items())
    }

    fn main_parameters(&self, used: &[&'static str]) -> Vec<RankingParameter> {
        let mut parameters = LinearScorer::new(self.parameters.clone()).main_parameters(used);
        if self.fatigue.is_some() && !parameters.is_empty() {
            parameters.push(RankingParameter { source: Fatigue::NAME, weight: 0.0 });
        }
        parameters
    }
}
