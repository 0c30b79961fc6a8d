//! Alternatives and complements. Alternatives are of the seed's own kind. Complements are of the kinds that people buy
//! with it.
//!
//! Few pairs of single items pass the floor. But the pairs of all tents together show that a tent needs a sleeping bag,
//! so any sleeping bag completes a tent that nobody has bought yet. Where kinds are not counted, or may not be read, the
//! pairs of single tents stand in for them.

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};
use bailiwick_learning::{ItemKinds, NeighborScores, TitleLikeness};
use bailiwick_proto::validate::RowKind;

use super::complements::CountedComplements;
use super::{CandidateResult, score_items, signal_set, to_source_score};
use crate::catalog::PassingItems;
use crate::recommend::evidence::{Evidence, NeighborKind};
use crate::recommend::seeds::SeedItems;
use crate::recommend::source_table;

/// The items of the seeds' kinds whose orders count too, their least kinship, and the weight of each.
const KIN_MAX: usize = 60;
const KINSHIP_MIN: f32 = 0.6;
const KIN_WEIGHT: f32 = 0.3;
/// The most items bought with them whose kinds count.
const COMPLEMENTS_MAX: usize = 16;
/// If a filter leaves at most so many items, each is scored and no kind is searched.
const SCORED_ITEMS_MAX: usize = 1000;
/// The share of its relevance that a complement loses in `similar`.
const BOUGHT_WITH_LOSS: f32 = 0.8;
/// From this likeness of its title on, an item is no complement. People buy one bag in several colors.
const VARIANT_LIKENESS: f32 = 0.3;
/// The need that an item of a seed's kind loses, where no counts of kinds say more.
const UNCOUNTED_KIND_LOSS: f32 = 0.75;

/// The kinds behind a row `similar`, `together` or `cart`.
pub(in crate::recommend) struct RowKinship<'a> {
    evidence: &'a Evidence<'a>,
    row_kind: RowKind,
    own: ItemKinds<'a>,
    counted: Option<CountedComplements<'a>>,
    complements: ItemKinds<'a>,
    /// The scores of the items that people buy with the seeds, by the numbers of the lists.
    bought_with: Option<NeighborScores>,
    /// The likeness to the first seed's title, in `similar`.
    titles: Option<TitleLikeness<'a>>,
}

impl<'a> RowKinship<'a> {
    pub(in crate::recommend) fn source_name(&self) -> &'static str {
        match self.row_kind {
            RowKind::Similar => source_table::SAME_KIND,
            _ => source_table::COMPLETES,
        }
    }

    pub(in crate::recommend) fn new(
        row_kind: RowKind,
        evidence: &'a Evidence<'a>,
        seeds: &SeedItems,
    ) -> Self {
        let texts = evidence.catalog.texts();
        let own = texts.find_kinds(seeds.weighted_items());
        let complements = texts.find_kinds([]);
        let counted = (row_kind != RowKind::Similar)
            .then(|| CountedComplements::from_seeds(evidence, seeds))
            .flatten();
        let mut kinship =
            Self { evidence, row_kind, own, counted, complements, bought_with: None, titles: None };
        if kinship.counted.is_some() {
            return kinship;
        }
        let Some(served) = evidence.lists else { return kinship };
        let has_orders = |index| served.has_neighbors(NeighborKind::Orders, index);
        let kin = if row_kind == RowKind::Similar {
            Vec::new()
        } else {
            kinship.own.top_items(KIN_MAX, |_| true, has_orders)
        };
        let kin = kin
            .into_iter()
            .filter(|(_, own)| *own >= KINSHIP_MIN)
            .map(|(index, _)| (index, KIN_WEIGHT));
        let buyers = seeds
            .weighted_items()
            .chain(kin)
            .filter_map(|(index, weight)| Some((served.index_to_number(index)?, weight)));
        let scores = served.sum_lists(NeighborKind::Orders, buyers).scaled_to_best(|_| true);
        if row_kind == RowKind::Similar {
            kinship.titles = seeds.items.first().and_then(|seed| texts.compare_titles(seed.index));
        } else {
            let best = scores.top_items(COMPLEMENTS_MAX, |_| true).into_iter();
            kinship.complements = texts.find_kinds(
                best.filter_map(|(item, score)| Some((served.number_to_index(item)?, score))),
            );
        }
        Self { bought_with: Some(scores), ..kinship }
    }

    /// Returns the factor of an item's relevance. In `similar` it is small for a complement.
    pub(in crate::recommend) fn relevance_factor(&self, index: ItemIndex) -> f32 {
        if self.row_kind != RowKind::Similar {
            return 1.0;
        }
        let item = self.evidence.lists.and_then(|lists| lists.index_to_number(index));
        let bought_with =
            self.bought_with.as_ref().zip(item).map_or(0.0, |(all, it)| all.score(it));
        if bought_with == 0.0 {
            return 1.0;
        }
        let likeness = self.titles.as_ref().map_or(0.0, |titles| titles.measure(index));
        let nearness = (likeness / VARIANT_LIKENESS).powi(2).min(1.0).max(self.own.kinship(index));
        1.0 - BOUGHT_WITH_LOSS * bought_with.sqrt() * (1.0 - nearness)
    }

    /// Returns the need for an item beside the seeds, 0 to 1. It is small if they have its kind, and one is enough.
    pub(in crate::recommend) fn find_need(&self, index: ItemIndex) -> f32 {
        match &self.counted {
            Some(counted) => counted.find_need(index),
            None if self.row_kind == RowKind::Similar => 1.0,
            None => 1.0 - UNCOUNTED_KIND_LOSS * self.own.kinship(index).min(1.0),
        }
    }
}

/// The items of the kinds that a row wants.
pub(in crate::recommend) struct KindSource<'a> {
    name: &'static str,
    kinds: &'a ItemKinds<'a>,
    counted: Option<&'a CountedComplements<'a>>,
    passing: Option<&'a PassingItems>,
}

impl<'a> KindSource<'a> {
    pub(in crate::recommend) fn new(
        kinship: &'a RowKinship<'a>,
        passing: Option<&'a PassingItems>,
    ) -> Self {
        let name = kinship.source_name();
        let kinds =
            if name == source_table::SAME_KIND { &kinship.own } else { &kinship.complements };
        Self { name, kinds, counted: kinship.counted.as_ref(), passing }
    }
}

impl CandidateSource for KindSource<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Context, Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let may_pass = |index| self.passing.is_none_or(|indices| indices.contains(index));
        if let Some(counted) = self.counted {
            let best = counted.top_items(wanted, |index| may_pass(index) && filter.allows(index));
            let mut found = score_items(self, best.into_iter())?;
            found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
            return Ok(found);
        }
        if let Some(few) = self.passing.filter(|indices| indices.count() <= SCORED_ITEMS_MAX) {
            let mut found = score_items(self, few.iter())?;
            found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
            return Ok(found
                .into_iter()
                .filter(|(index, _)| filter.allows(*index))
                .take(wanted)
                .collect());
        }
        let best = self.kinds.top_items(wanted, may_pass, |index| filter.allows(index));
        score_items(self, best.into_iter().map(|(index, _)| index))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let score = match self.counted {
            Some(counted) => counted.score(index)?,
            None => self.kinds.kinship(index),
        };
        to_source_score(self.name, Some(Signal::Context), score)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        if self.name != source_table::SAME_KIND {
            return None;
        }
        self.kinds.find_nearest(index).map(|(seed, _)| seed)
    }
}
