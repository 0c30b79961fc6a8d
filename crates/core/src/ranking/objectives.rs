//! Objectives besides relevance: the category mix of the user's history, new items, near items, small creators, fair
//! attention, and a limit for each creator.
//!
//! ```text
//! max  (1 - c - f) * relevance + f * freshness - c * C_KL(history, slate)
//! ```
//! The maximum is taken over slates in which no creator exceeds the limit. `c` and `f` are the weights of calibration
//! and freshness. Relevance and freshness are means over the positions, weighted by `v(r)`. Steck (2018) uses the sum
//! instead. With the mean, a weight has the same effect at every slate length.
//!
//! An item's relevance is its score divided by the best score. Its freshness is `2^(-age / half-life)`. The slate is
//! filled greedily. Nearness, small creators and the debt to an item's creator enter like freshness, each with its own
//! weight.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use super::calibration::{CalibrationState, ItemCategories, position_weight};
use super::{CategoryDistribution, ItemIndex, ItemLookup, ItemMetadata, RankingParameter};
use crate::ids::{Jurisdiction, UnixMillis};
use crate::policy::Ratio;
use crate::report::CreatorDebts;
use crate::time::DAY_MS;

/// The default age at which an item counts half as fresh as a new one.
const HALF_LIFE_MS: NonZeroU64 = NonZeroU64::new(30 * DAY_MS as u64).expect("30 days are not zero");

/// The bonus for an item whose creator is owed the most exposure, as a multiple of the weight of fair attention. It is
/// scaled so that a weight of 0.2 is a good choice.
const DEBT_BONUS: f64 = 1.8;

/// The objectives that an operator sets besides relevance. By default there are none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SlateObjectives {
    calibration: Ratio,
    freshness: Ratio,
    nearness: Ratio,
    small_creators: Ratio,
    fair_attention: Ratio,
    half_life_ms: NonZeroU64,
    creator_share_max: Ratio,
}

/// Nodes compare their settings by a hash of this text, so an unused newer objective must not change it.
impl std::fmt::Debug for SlateObjectives {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = f.debug_struct("SlateObjectives");
        text.field("calibration", &self.calibration)
            .field("freshness", &self.freshness)
            .field("nearness", &self.nearness)
            .field("small_creators", &self.small_creators)
            .field("half_life_ms", &self.half_life_ms)
            .field("creator_share_max", &self.creator_share_max);
        if self.has_fair_attention() {
            text.field("fair_attention", &self.fair_attention);
        }
        text.finish()
    }
}

impl Default for SlateObjectives {
    fn default() -> Self {
        Self {
            calibration: Ratio::ZERO,
            freshness: Ratio::ZERO,
            nearness: Ratio::ZERO,
            small_creators: Ratio::ZERO,
            fair_attention: Ratio::ZERO,
            half_life_ms: HALF_LIFE_MS,
            creator_share_max: Ratio::ONE,
        }
    }
}

impl SlateObjectives {
    /// Sets the weights of calibration and freshness. Relevance gets the rest. Returns `None` if the two exceed 1.
    pub fn from_weights(calibration: Ratio, freshness: Ratio) -> Option<Self> {
        Self { calibration, freshness, ..Self::default() }.check_weights()
    }

    /// Sets the weights of nearness and of small creators. Returns `None` if all weights together exceed 1.
    pub fn with_fairness(self, nearness: Ratio, small_creators: Ratio) -> Option<Self> {
        Self { nearness, small_creators, ..self }.check_weights()
    }

    /// Sets the weight of fair attention. Returns `None` if all weights together exceed 1.
    pub fn with_fair_attention(self, fair_attention: Ratio) -> Option<Self> {
        Self { fair_attention, ..self }.check_weights()
    }

    fn check_weights(self) -> Option<Self> {
        let total = self
            .calibration
            .saturating_add(self.freshness)
            .saturating_add(self.nearness)
            .saturating_add(self.small_creators)
            .saturating_add(self.fair_attention);
        if total <= Ratio::ONE { Some(self) } else { None }
    }

    /// Returns whether fair attention has a weight.
    pub fn has_fair_attention(&self) -> bool {
        self.fair_attention > Ratio::ZERO
    }

    /// Returns whether nearness has a weight.
    pub fn has_nearness(&self) -> bool {
        self.nearness > Ratio::ZERO
    }

    /// Returns whether calibration has a weight.
    pub fn has_calibration(&self) -> bool {
        self.calibration > Ratio::ZERO
    }

    /// Sets the age at which an item counts half as fresh as a new one, in milliseconds.
    #[must_use]
    pub fn with_half_life_ms(self, half_life_ms: NonZeroU64) -> Self {
        Self { half_life_ms, ..self }
    }

    /// Limits the share of a slate's items by one creator. At least one item per creator is always allowed. The limit
    /// is exceeded if the slate would otherwise miss a minimum of the policy packs, or stay short.
    #[must_use]
    pub fn with_creator_share_max(self, creator_share_max: Ratio) -> Self {
        Self { creator_share_max, ..self }
    }
}

/// The objectives, with the data that they need for one slate.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ObjectiveContext {
    /// The objectives that the operator set.
    pub objectives: SlateObjectives,
    /// The category distribution to match. If it is empty, calibration doesn't count.
    pub target_distribution: CategoryDistribution,
    /// The time of the request.
    pub now: UnixMillis,
    /// The user's location. Without one, nearness doesn't count.
    pub location: Option<Jurisdiction>,
    /// The exposure that the row owes to creators. Without it, fair attention doesn't count.
    pub creator_debts: Option<Arc<CreatorDebts>>,
}

impl ObjectiveContext {
    /// Returns the weight of calibration, or 0 if there is no distribution to match.
    fn calibration_weight(&self) -> Ratio {
        if self.target_distribution.is_empty() { Ratio::ZERO } else { self.objectives.calibration }
    }

    fn nearness_weight(&self) -> Ratio {
        if self.location.is_none() { Ratio::ZERO } else { self.objectives.nearness }
    }

    fn fair_attention_weight(&self) -> Ratio {
        if self.creator_debts.is_none() { Ratio::ZERO } else { self.objectives.fair_attention }
    }

    /// Returns whether anything besides relevance has a weight.
    pub(super) fn has_weights(&self) -> bool {
        self.relevance_weight() < 1.0
    }

    pub(super) fn has_creator_limit(&self) -> bool {
        self.objectives.creator_share_max < Ratio::ONE
    }

    /// Adds the objectives that counted to the weights of the sources. Both the input and the result sum to 1. A
    /// limit has no weight, so it is listed with 0.
    pub(super) fn main_parameters(
        &self,
        mut parameters: Vec<RankingParameter>,
    ) -> Vec<RankingParameter> {
        if parameters.is_empty() || !(self.has_weights() || self.has_creator_limit()) {
            return parameters;
        }

        let relevance_weight = self.relevance_weight() as f32;
        for parameter in &mut parameters {
            parameter.weight *= relevance_weight;
        }

        for (source, weight) in [
            ("calibration", self.calibration_weight()),
            ("freshness", self.objectives.freshness),
            ("nearness", self.nearness_weight()),
            ("small_creators", self.objectives.small_creators),
            ("fair_attention", self.fair_attention_weight()),
        ] {
            if weight.get() > 0.0 {
                parameters.push(RankingParameter { source, weight: weight.get() });
            }
        }
        parameters.sort_by(|a, b| b.weight.total_cmp(&a.weight));

        if self.has_creator_limit() {
            parameters.push(RankingParameter { source: "creator_share_max", weight: 0.0 });
        }
        parameters
    }

    /// Returns the weight that is left for relevance.
    fn relevance_weight(&self) -> f64 {
        1.0 - f64::from(self.calibration_weight().get())
            - f64::from(self.objectives.freshness.get())
            - f64::from(self.nearness_weight().get())
            - f64::from(self.objectives.small_creators.get())
            - f64::from(self.fair_attention_weight().get())
    }

    /// Returns the weighted sum of an item's freshness, its nearness, the smallness of its creator, and the debt to it.
    fn item_bonus(&self, catalog: &dyn ItemLookup, item: &ItemMetadata) -> f64 {
        let freshness = self.item_freshness(item);
        let nearness = self.item_nearness(item).unwrap_or(0.0);

        let creator = item.creator.as_deref();
        let smallness = match creator {
            Some(creator) => (catalog.count_creator_items(creator).max(1) as f64).sqrt().recip(),
            None => 0.0,
        };
        let debt = match (&self.creator_debts, creator) {
            (Some(debts), Some(creator)) => debts.find_debt(creator),
            _ => 0.0,
        };

        f64::from(self.objectives.freshness.get()) * freshness
            + f64::from(self.nearness_weight().get()) * nearness
            + f64::from(self.objectives.small_creators.get()) * smallness
            + f64::from(self.objectives.fair_attention.get()) * DEBT_BONUS * debt
    }

    /// Returns the share of the levels of the user's location that also contain the item's origin, if both are known.
    ///
    /// For example, for a user in `EU-DE`, an item from `EU-FR` shares one of two levels and has the nearness 0.5.
    fn item_nearness(&self, item: &ItemMetadata) -> Option<f64> {
        let location = self.location.as_ref()?.to_canonical();
        let origin = item.origin.as_ref()?.parse::<Jurisdiction>().ok()?.to_canonical();

        let shared_levels = location
            .prefixes()
            .filter(|level| origin.prefixes().any(|other| other == *level))
            .count();
        Some(shared_levels as f64 / location.prefixes().count() as f64)
    }

    /// Returns the freshness from 0 to 1. It is 0 for an item of unknown age.
    fn item_freshness(&self, item: &ItemMetadata) -> f64 {
        let Some(published) = item.published else { return 0.0 };

        let age_ms = self.now.0.saturating_sub(published.0).max(0) as f64;
        let half_life_ms = self.objectives.half_life_ms.get() as f64;
        (-age_ms / half_life_ms).exp2()
    }

    fn extract_features<'a>(
        &self,
        catalog: &'a dyn ItemLookup,
        index: ItemIndex,
    ) -> ItemFeatures<'a> {
        let metadata = catalog.metadata(index);
        ItemFeatures {
            categories: self.target_distribution.item_categories(catalog, index),
            bonus: metadata.map_or(0.0, |item| self.item_bonus(catalog, item)),
            creator: metadata.and_then(|item| item.creator.as_deref()),
        }
    }
}

/// The features of an item that the objectives read.
#[derive(Debug, Clone, Default)]
struct ItemFeatures<'a> {
    categories: Vec<ItemCategories>,
    bonus: f64,
    creator: Option<&'a str>,
}

/// The objectives that count while one slate is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ActiveObjectives {
    /// All objectives that are set.
    All,
    /// Only the limit for each creator.
    Creators,
    /// No objective.
    Nothing,
}

/// Scores the items of one shortlist by the objectives.
#[derive(Debug)]
pub(super) struct ObjectiveScorer<'a> {
    context: &'a ObjectiveContext,
    features: BTreeMap<ItemIndex, ItemFeatures<'a>>,
    /// The highest relevance score of the shortlist.
    score_max: f64,
    /// The most items that one creator may have.
    creator_items_max: usize,
}

impl<'a> ObjectiveScorer<'a> {
    /// Returns the scorer for a slate of `limit` items out of `ranked`.
    pub(super) fn new(
        catalog: &'a dyn ItemLookup,
        ranked: &[(ItemIndex, f32)],
        limit: usize,
        context: &'a ObjectiveContext,
    ) -> Self {
        let features = if context.has_weights() || context.has_creator_limit() {
            ranked
                .iter()
                .map(|&(index, _)| (index, context.extract_features(catalog, index)))
                .collect()
        } else {
            BTreeMap::new()
        };
        let score_max = ranked.first().map_or(1.0, |(_, score)| score.max(f32::MIN_POSITIVE));

        Self {
            context,
            features,
            score_max: f64::from(score_max),
            creator_items_max: context.objectives.creator_share_max.floor_count(limit).max(1),
        }
    }

    /// Returns the sets of objectives to build slates with. The largest set comes first, and the empty set last.
    pub(super) fn objective_variants(&self) -> Vec<ActiveObjectives> {
        let mut variants = Vec::new();
        if self.context.has_weights() {
            variants.push(ActiveObjectives::All);
        }
        if self.context.has_creator_limit() {
            variants.push(ActiveObjectives::Creators);
        }
        variants.push(ActiveObjectives::Nothing);
        variants
    }

    /// Returns whether the slate `items` meets the objectives better than the slate `other`. The limit for each creator
    /// comes before the weighted objectives.
    pub(super) fn is_better(&self, items: &[(ItemIndex, f32)], other: &[(ItemIndex, f32)]) -> bool {
        match self.creator_excess(items).cmp(&self.creator_excess(other)) {
            Ordering::Less => true,
            Ordering::Equal => {
                self.objective_value(items).total_cmp(&self.objective_value(other)).is_gt()
            }
            Ordering::Greater => false,
        }
    }

    /// Returns the value of the objective function for a finished slate.
    fn objective_value(&self, items: &[(ItemIndex, f32)]) -> f64 {
        let mut calibration = CalibrationState::new(&self.context.target_distribution);
        let mut value_sum = 0.0;
        let mut weight_sum = 0.0;
        for (position, &(index, score)) in (1..).zip(items) {
            let weight = position_weight(position);
            calibration.add_item(&self.item_features(index).categories);
            value_sum += weight * self.item_value(index, score);
            weight_sum += weight;
        }

        let mean = if weight_sum > 0.0 { value_sum / weight_sum } else { 0.0 };
        mean - f64::from(self.context.calibration_weight().get()) * calibration.divergence()
    }

    /// Returns the number of items above the limits of their creators.
    fn creator_excess(&self, items: &[(ItemIndex, f32)]) -> usize {
        let mut creators = CreatorCounts::default();
        for &(index, _) in items {
            creators.add_item(self.item_features(index));
        }
        creators.count_excess(self.creator_items_max)
    }

    /// Returns the value of an item without calibration. It is the same at every position.
    fn item_value(&self, index: ItemIndex, score: f32) -> f64 {
        let relevance = self.context.relevance_weight() * f64::from(score) / self.score_max;
        relevance + self.item_features(index).bonus
    }

    /// Returns an item's features. They are empty if no objective is set, because none were extracted then.
    fn item_features(&self, index: ItemIndex) -> &ItemFeatures<'a> {
        static EMPTY: ItemFeatures<'static> =
            ItemFeatures { categories: Vec::new(), bonus: 0.0, creator: None };

        self.features.get(&index).unwrap_or(&EMPTY)
    }
}

/// The number of items of each creator.
#[derive(Debug, Clone, Default)]
struct CreatorCounts<'a>(BTreeMap<&'a str, usize>);

impl<'a> CreatorCounts<'a> {
    fn add_item(&mut self, item: &ItemFeatures<'a>) {
        if let Some(creator) = item.creator {
            *self.0.entry(creator).or_default() += 1;
        }
    }

    fn count_items(&self, creator: &str) -> usize {
        self.0.get(creator).copied().unwrap_or(0)
    }

    /// Returns the number of items beyond the first `items_max` of each creator.
    fn count_excess(&self, items_max: usize) -> usize {
        self.0.values().map(|count| count.saturating_sub(items_max)).sum()
    }
}

/// A slate under construction, as the objectives see it.
#[derive(Debug)]
pub(super) struct PartialSlate<'a> {
    scorer: &'a ObjectiveScorer<'a>,
    active_objectives: ActiveObjectives,
    calibration: CalibrationState,
    creators: CreatorCounts<'a>,
}

impl<'a> PartialSlate<'a> {
    pub(super) fn new(
        scorer: &'a ObjectiveScorer<'a>,
        active_objectives: ActiveObjectives,
    ) -> Self {
        Self {
            scorer,
            active_objectives,
            calibration: CalibrationState::new(&scorer.context.target_distribution),
            creators: CreatorCounts::default(),
        }
    }

    pub(super) fn add_item(&mut self, index: ItemIndex) {
        let features = self.scorer.item_features(index);
        self.calibration.add_item(&features.categories);
        self.creators.add_item(features);
    }

    /// Returns the value of an item at the next position, or `None` if only relevance counts.
    pub(super) fn marginal_value(&self, index: ItemIndex, score: f32) -> Option<f64> {
        if self.active_objectives != ActiveObjectives::All {
            return None;
        }

        let categories = &self.scorer.item_features(index).categories;
        let calibration_gain = self.calibration.calibration_gain(categories);
        let calibration_weight = f64::from(self.scorer.context.calibration_weight().get());
        Some(self.scorer.item_value(index, score) + calibration_weight * calibration_gain)
    }

    /// Returns whether the item's creator is still below the limit.
    pub(super) fn has_creator_room(&self, index: ItemIndex) -> bool {
        if self.active_objectives == ActiveObjectives::Nothing {
            return true;
        }

        match self.scorer.item_features(index).creator {
            Some(creator) => self.creators.count_items(creator) < self.scorer.creator_items_max,
            None => true,
        }
    }
}
