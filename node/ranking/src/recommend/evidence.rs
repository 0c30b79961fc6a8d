//! The catalog and all that the domain has learned, as far as one request's floors allow it.
//!
//! INVARIANT: sources read the lists only through [`Evidence`], and compare no count with a floor. The lists keep the
//! domain's floors. A visitor's packs, a new law or a newly sensitive item can ask for more.

use std::collections::BTreeMap;

use bailiwick_core::ids::{ItemId, Jurisdiction};
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_core::ranking::{BlendPart, Blends, ItemIndex, RelevanceScales, SourceScore};
use bailiwick_learning::{
    DomainLists, DomainSales, ItemNeighbors, ItemTrend, ItemTrends, NeighborScores, RoughCounts,
};

use super::source_table::{self, SeededKind};
use crate::catalog::{CatalogBinding, CatalogView};
use crate::models::ServedLists;

/// An item of this liveliness counts as fully current when it leads a slate. That is a news item of about a day.
const CURRENT_LIVELINESS: f32 = 0.2;
/// The least share of returning buyers who must buy an item again, before a row offers it to its own buyer.
const REPEAT_RATE_MIN: f32 = 0.05;

/// A kind of neighbor lists.
#[derive(Clone, Copy)]
pub(super) enum NeighborKind {
    Next,
    Adjacent,
    Orders,
    Baskets,
    Taste,
}

impl NeighborKind {
    fn from_part(part: BlendPart) -> Option<Self> {
        match part {
            BlendPart::Next => Some(Self::Next),
            BlendPart::Adjacent => Some(Self::Adjacent),
            BlendPart::Orders => Some(Self::Orders),
            BlendPart::Baskets => Some(Self::Baskets),
            BlendPart::Together => Some(Self::Taste),
            _ => None,
        }
    }

    fn select_from(self, lists: &DomainLists) -> &ItemNeighbors {
        match self {
            Self::Next => &lists.next,
            Self::Adjacent => &lists.adjacent,
            Self::Orders => &lists.orders,
            Self::Baskets => &lists.baskets,
            Self::Taste => &lists.taste,
        }
    }
}

/// Returns whether only the counts of other domains support the score of an item.
pub(super) fn is_from_elsewhere(
    catalog: &CatalogView<'_>,
    index: ItemIndex,
    score: &SourceScore,
) -> bool {
    let Some(served) = catalog.served_lists() else { return false };
    let (Some(own), Some(item)) = (&served.unmixed, served.index_to_number(index)) else {
        return false;
    };
    match score.source {
        source_table::POPULAR => {
            own.lists.popular.find(item).is_none() && served.lists.popular.find(item).is_some()
        }
        source_table::SALES => own.lists.sales.share_of(item) == 0.0,
        source => {
            let kind = SeededKind::from_name(source)
                .and_then(|seeded| NeighborKind::from_part(seeded.part));
            let seed = score.explanation_item.and_then(|seed| served.index_to_number(seed));
            kind.zip(seed).is_some_and(|(kind, seed)| {
                let neighbors = kind.select_from(&own.lists).neighbors_of(seed);
                neighbors.iter().all(|(other, _)| *other != item)
            })
        }
    }
}

/// The neighbor lists, without the pairs that have too few users for a request.
#[derive(Clone, Copy)]
pub(super) struct ReleasedLists<'a> {
    served: &'a CatalogBinding<ServedLists>,
    users_min: u32,
}

impl<'a> ReleasedLists<'a> {
    pub(super) fn index_to_number(self, index: ItemIndex) -> Option<u32> {
        self.served.index_to_number(index)
    }

    pub(super) fn number_to_index(self, item: u32) -> Option<ItemIndex> {
        self.served.number_to_index(item)
    }

    pub(super) fn number_to_id(self, item: u32) -> Option<&'a ItemId> {
        self.served.numbering.item_ids().get(item as usize)
    }

    pub(super) fn built_ms(self) -> i64 {
        self.served.stamp.built_ms
    }

    pub(super) fn blends(self) -> Blends {
        self.served.blends
    }

    fn select_kind(self, kind: NeighborKind) -> &'a ItemNeighbors {
        kind.select_from(&self.served.lists)
    }

    /// Returns the neighbors of an item with their weights, heaviest first.
    pub(super) fn list_neighbors(
        self,
        kind: NeighborKind,
        item: u32,
    ) -> impl Iterator<Item = (u32, f32)> {
        self.select_kind(kind).supported_neighbors(item, self.users_min)
    }

    pub(super) fn mean_first_weight(self, kind: NeighborKind) -> f32 {
        self.select_kind(kind).mean_first_weight()
    }

    pub(super) fn has_neighbors(self, kind: NeighborKind, index: ItemIndex) -> bool {
        self.index_to_number(index)
            .is_some_and(|item| self.list_neighbors(kind, item).next().is_some())
    }

    /// Adds up the lists of weighted items.
    pub(super) fn sum_lists(
        self,
        kind: NeighborKind,
        taken: impl Iterator<Item = (u32, f32)>,
    ) -> NeighborScores {
        NeighborScores::sum_lists(self.select_kind(kind), taken, self.users_min)
    }
}

/// The data that the sources of one ranking read.
pub(super) struct Evidence<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) lists: Option<ReleasedLists<'a>>,
    /// The trends, by the numbers of the lists.
    trends: Option<&'a ItemTrends>,
    thresholds: PrivacyThresholds,
    can_use_model: bool,
}

impl<'a> Evidence<'a> {
    /// Creates the evidence of the lists that the catalog serves.
    pub(super) fn from_served(catalog: &'a CatalogView<'a>, thresholds: PrivacyThresholds) -> Self {
        match catalog.served_lists() {
            Some(served) => Self::from_lists(catalog, served, Some(&served.trends), thresholds),
            None => Self { catalog, lists: None, trends: None, thresholds, can_use_model: true },
        }
    }

    pub(super) fn from_lists(
        catalog: &'a CatalogView<'a>,
        served: &'a CatalogBinding<ServedLists>,
        trends: Option<&'a ItemTrends>,
        thresholds: PrivacyThresholds,
    ) -> Self {
        let users_min = served.lists.pair_users_min(thresholds.for_ordinary_items());
        Self {
            catalog,
            lists: Some(ReleasedLists { served, users_min }),
            trends,
            thresholds,
            can_use_model: true,
        }
    }

    pub(super) fn without_model(self) -> Self {
        Self { can_use_model: false, ..self }
    }

    fn find_counts(&self) -> Option<&'a DomainLists> {
        let lists = &self.lists?.served.lists;
        lists.has_floor(self.thresholds.for_ordinary_items()).then_some(lists)
    }

    /// Returns the rounded counts, if this request may use them.
    pub(super) fn rough_counts(&self) -> Option<&'a RoughCounts> {
        Some(&self.find_counts()?.rough)
    }

    /// Returns the number to whose multiples the counts of two kinds are rounded.
    pub(super) fn kind_count_step(&self) -> u32 {
        self.thresholds.for_ordinary_items().pair_min
    }

    /// Returns the sales, if this request may use them.
    pub(super) fn sales(&self) -> Option<&'a DomainSales> {
        Some(&self.find_counts()?.sales)
    }

    /// Returns the logarithms of the scales that an item has from its sales.
    pub(super) fn sales_scales(&self, index: ItemIndex) -> RelevanceScales {
        let item = self.lists.and_then(|lists| lists.index_to_number(index));
        self.sales().map(|sales| sales.scales_of(item)).unwrap_or_default()
    }

    /// Returns whether an item once sold well, and now hardly at all.
    pub(super) fn has_stopped_selling(&self, index: ItemIndex) -> bool {
        let find = || Some(self.sales()?.has_stopped(self.lists?.index_to_number(index)?));
        find().unwrap_or_default()
    }

    /// Returns the share of returning customers who buy such an item again. It is 0 if nothing is known.
    pub(super) fn repeat_rate(&self, index: ItemIndex) -> f32 {
        let find = || self.sales()?.items().get(self.lists?.index_to_number(index)? as usize);
        find().map_or(0.0, |sales| sales.repeat_rate)
    }

    /// Returns whether the shop's customers buy such an item again.
    pub(super) fn is_bought_again(&self, index: ItemIndex) -> bool {
        self.repeat_rate(index) >= REPEAT_RATE_MIN
    }

    /// Returns whether the domain's users leave plays unfinished, if this request may know.
    pub(super) fn has_played_shares(&self) -> bool {
        self.find_counts().is_some_and(|counts| counts.popular.has_played_shares())
    }

    /// Returns how far users play an item, as a multiple of the usual share.
    pub(super) fn compare_played_share(&self, index: ItemIndex) -> f32 {
        let item = self.lists.and_then(|lists| lists.index_to_number(index));
        self.find_counts()
            .zip(item)
            .map_or(1.0, |(counts, item)| counts.popular.compare_share(item))
    }

    /// Returns the share of views that return to a recent item, if this request may use it.
    pub(super) fn return_rate(&self) -> Option<f32> {
        self.find_counts()?.return_rate
    }

    /// Returns how much more the users of a location's country read each language than those of the domain.
    pub(super) fn find_language_lifts(&self, location: &Jurisdiction) -> BTreeMap<&'a str, f32> {
        let Some(counts) = self.find_counts() else { return BTreeMap::new() };
        counts.languages.find_lifts(&location.to_country(), self.thresholds.k_min)
    }

    /// Returns the number of the kind under which orders count an item.
    pub(super) fn kind_of(&self, index: ItemIndex) -> Option<u32> {
        let lists = self.lists?;
        lists.served.lists.rough.kind_of(lists.index_to_number(index)?)
    }

    pub(super) fn model_number(&self, index: ItemIndex) -> Option<u32> {
        self.catalog
            .model_number(index, self.thresholds.support.item_min)
            .filter(|_| self.can_use_model)
    }

    /// Returns whether anything relates other items to this one.
    pub(super) fn has_neighbors(&self, index: ItemIndex) -> bool {
        self.catalog.texts().has_kin(index)
            || self.has_lists(index)
            || self.model_number(index).is_some()
            || bailiwick_core::ranking::ItemLookup::vector(self.catalog, index).is_some()
    }

    pub(super) fn has_lists(&self, index: ItemIndex) -> bool {
        self.lists.is_some_and(|lists| {
            lists.has_neighbors(NeighborKind::Next, index)
                || lists.has_neighbors(NeighborKind::Orders, index)
        })
    }

    /// Returns the items that users took lately, best first. The best one scores 1.
    pub(super) fn list_rising(&self) -> impl Iterator<Item = (ItemIndex, f32)> {
        let rising = self
            .trends
            .into_iter()
            .flat_map(|all| all.list_rising(|trend| self.is_released(trend)));
        rising.filter_map(|(item, score)| Some((self.lists?.number_to_index(item)?, score)))
    }

    /// Returns the new items with their novelty, the newest first. `None` without trends.
    pub(super) fn list_new(&self) -> Option<impl Iterator<Item = (ItemIndex, f32)>> {
        let new = self.trends?.list_new();
        Some(new.filter_map(|(item, novelty)| Some((self.lists?.number_to_index(item)?, novelty))))
    }

    fn is_released(&self, trend: &ItemTrend) -> bool {
        let find_index = || self.lists?.number_to_index(trend.item);
        trend.users >= self.thresholds.for_sensitive_items().item_min
            || trend.users >= self.thresholds.for_ordinary_items().item_min
                && find_index().is_some_and(|index| !self.catalog.is_sensitive(index))
    }

    fn find_trend(&self, index: ItemIndex) -> Option<&'a ItemTrend> {
        self.trends?.find(self.lists?.index_to_number(index)?)
    }

    fn liveliness(&self, trend: &ItemTrend) -> f32 {
        if self.is_released(trend) { trend.liveliness } else { 0.0 }
    }

    /// Returns how much today's trends count beside an item, 0 to 1. The reader of an article in the archive gets its
    /// neighbors, and not today's news.
    pub(super) fn trend_share_beside(&self, index: ItemIndex) -> f32 {
        let liveliness = self.find_trend(index).map_or(0.0, |trend| self.liveliness(trend));
        if self.has_lists(index) { (liveliness / CURRENT_LIVELINESS).min(1.0) } else { 1.0 }
    }

    /// Returns 1 for an item that is new or taken right now, and 0 for a stale one.
    pub(super) fn currency(&self, index: ItemIndex, trend_share: f32) -> f32 {
        let current = |trend: &ItemTrend| trend.novelty.max(trend_share * self.liveliness(trend));
        self.find_trend(index).map_or(0.0, current)
    }
}
