//! The catalog and all that the domain has learned, as far as one request's floors allow it.
//!
//! INVARIANT: sources read the lists only through [`Evidence`], and compare no count with a floor. The lists keep the
//! domain's floors. A visitor's packs, a new law or a newly sensitive item can ask for more.

use std::collections::BTreeMap;

use bailiwick_core::ids::{ItemId, Jurisdiction};
use bailiwick_core::policy::CountFloors;
use bailiwick_core::ranking::{BlendPart, Blends, FitScales, RowId, SourceScore};
use bailiwick_learning::{
    DomainLists, DomainSales, ItemNeighbors, ItemTrend, ItemTrends, NeighborScores, RoughCounts,
};

use super::source_table::{self, FitKind};
use crate::catalog::{CatalogView, RowBinding};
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

/// Returns whether only the counts of other domains support the score of a row.
pub(super) fn is_from_elsewhere(
    catalog: &CatalogView<'_>,
    row: RowId,
    score: &SourceScore,
) -> bool {
    let Some(served) = catalog.served_lists() else { return false };
    let (Some(own), Some(item)) = (&served.unmixed, served.row_to_number(row)) else {
        return false;
    };
    match score.source {
        source_table::POPULAR => {
            own.lists.popular.find(item).is_none() && served.lists.popular.find(item).is_some()
        }
        source_table::SALES => own.lists.sales.share_of(item) == 0.0,
        source => {
            let kind = FitKind::from_name(source).and_then(|fit| NeighborKind::from_part(fit.part));
            let seed = score.explanation_item.and_then(|seed| served.row_to_number(seed));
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
    served: &'a RowBinding<ServedLists>,
    users_min: u32,
}

impl<'a> ReleasedLists<'a> {
    pub(super) fn row_to_number(self, row: RowId) -> Option<u32> {
        self.served.row_to_number(row)
    }

    pub(super) fn number_to_row(self, item: u32) -> Option<RowId> {
        self.served.number_to_row(item)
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

    pub(super) fn has_neighbors(self, kind: NeighborKind, row: RowId) -> bool {
        self.row_to_number(row).is_some_and(|item| self.list_neighbors(kind, item).next().is_some())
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
    floors: CountFloors,
    can_use_model: bool,
}

impl<'a> Evidence<'a> {
    /// Creates the evidence of the lists that the catalog serves.
    pub(super) fn from_served(catalog: &'a CatalogView<'a>, floors: CountFloors) -> Self {
        match catalog.served_lists() {
            Some(served) => Self::from_lists(catalog, served, Some(&served.trends), floors),
            None => Self { catalog, lists: None, trends: None, floors, can_use_model: true },
        }
    }

    pub(super) fn from_lists(
        catalog: &'a CatalogView<'a>,
        served: &'a RowBinding<ServedLists>,
        trends: Option<&'a ItemTrends>,
        floors: CountFloors,
    ) -> Self {
        let users_min = served.lists.pair_users_min(floors.for_ordinary_items());
        Self {
            catalog,
            lists: Some(ReleasedLists { served, users_min }),
            trends,
            floors,
            can_use_model: true,
        }
    }

    pub(super) fn without_model(self) -> Self {
        Self { can_use_model: false, ..self }
    }

    fn find_counts(&self) -> Option<&'a DomainLists> {
        let lists = &self.lists?.served.lists;
        lists.has_floor(self.floors.for_ordinary_items()).then_some(lists)
    }

    /// Returns the rounded counts, if this request may use them.
    pub(super) fn rough_counts(&self) -> Option<&'a RoughCounts> {
        Some(&self.find_counts()?.rough)
    }

    /// Returns the number to whose multiples the counts of two kinds are rounded.
    pub(super) fn kind_count_step(&self) -> u32 {
        self.floors.for_ordinary_items().pair_min
    }

    /// Returns the sales, if this request may use them.
    pub(super) fn sales(&self) -> Option<&'a DomainSales> {
        Some(&self.find_counts()?.sales)
    }

    /// Returns the logarithms of the scales that an item has from its sales.
    pub(super) fn sales_scales(&self, row: RowId) -> FitScales {
        let item = self.lists.and_then(|lists| lists.row_to_number(row));
        self.sales().map(|sales| sales.scales_of(item)).unwrap_or_default()
    }

    /// Returns whether an item once sold well, and now hardly at all.
    pub(super) fn has_stopped_selling(&self, row: RowId) -> bool {
        let find = || Some(self.sales()?.has_stopped(self.lists?.row_to_number(row)?));
        find().unwrap_or_default()
    }

    /// Returns the share of returning customers who buy such an item again. It is 0 if nothing is known.
    pub(super) fn repeat_rate(&self, row: RowId) -> f32 {
        let find = || self.sales()?.items().get(self.lists?.row_to_number(row)? as usize);
        find().map_or(0.0, |sales| sales.repeat_rate)
    }

    /// Returns whether the shop's customers buy such an item again.
    pub(super) fn is_bought_again(&self, row: RowId) -> bool {
        self.repeat_rate(row) >= REPEAT_RATE_MIN
    }

    /// Returns whether the domain's users leave plays unfinished, if this request may know.
    pub(super) fn has_played_shares(&self) -> bool {
        self.find_counts().is_some_and(|counts| counts.popular.has_played_shares())
    }

    /// Returns how far users play an item, as a multiple of the usual share.
    pub(super) fn compare_played_share(&self, row: RowId) -> f32 {
        let item = self.lists.and_then(|lists| lists.row_to_number(row));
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
        counts.languages.find_lifts(&location.to_country(), self.floors.k_min)
    }

    /// Returns the number of the kind under which orders count an item.
    pub(super) fn kind_of(&self, row: RowId) -> Option<u32> {
        let lists = self.lists?;
        lists.served.lists.rough.kind_of(lists.row_to_number(row)?)
    }

    pub(super) fn model_number(&self, row: RowId) -> Option<u32> {
        self.catalog.model_number(row, self.floors.support.item_min).filter(|_| self.can_use_model)
    }

    /// Returns whether anything relates other items to this one.
    pub(super) fn has_neighbors(&self, row: RowId) -> bool {
        self.catalog.texts().has_kin(row)
            || self.has_lists(row)
            || self.model_number(row).is_some()
            || bailiwick_core::ranking::ItemLookup::vector(self.catalog, row).is_some()
    }

    pub(super) fn has_lists(&self, row: RowId) -> bool {
        self.lists.is_some_and(|lists| {
            lists.has_neighbors(NeighborKind::Next, row)
                || lists.has_neighbors(NeighborKind::Orders, row)
        })
    }

    /// Returns the rows that users took lately, best first. The best one scores 1.
    pub(super) fn list_rising(&self) -> impl Iterator<Item = (RowId, f32)> {
        let rising =
            self.trends.into_iter().flat_map(|all| all.list_rising(|it| self.is_released(it)));
        rising.filter_map(|(item, score)| Some((self.lists?.number_to_row(item)?, score)))
    }

    /// Returns the new rows with their novelty, the newest first. `None` without trends.
    pub(super) fn list_new(&self) -> Option<impl Iterator<Item = (RowId, f32)>> {
        let new = self.trends?.list_new();
        Some(new.filter_map(|(item, novelty)| Some((self.lists?.number_to_row(item)?, novelty))))
    }

    fn is_released(&self, trend: &ItemTrend) -> bool {
        let find_row = || self.lists?.number_to_row(trend.item);
        trend.users >= self.floors.for_sensitive_items().item_min
            || trend.users >= self.floors.for_ordinary_items().item_min
                && find_row().is_some_and(|row| !self.catalog.is_sensitive(row))
    }

    fn find_trend(&self, row: RowId) -> Option<&'a ItemTrend> {
        self.trends?.find(self.lists?.row_to_number(row)?)
    }

    fn liveliness(&self, trend: &ItemTrend) -> f32 {
        if self.is_released(trend) { trend.liveliness } else { 0.0 }
    }

    /// Returns how much today's trends count beside an item, 0 to 1. The reader of an article in the archive gets its
    /// neighbors, and not today's news.
    pub(super) fn trend_share_beside(&self, row: RowId) -> f32 {
        let liveliness = self.find_trend(row).map_or(0.0, |trend| self.liveliness(trend));
        if self.has_lists(row) { (liveliness / CURRENT_LIVELINESS).min(1.0) } else { 1.0 }
    }

    /// Returns 1 for an item that is new or taken right now, and 0 for a stale one.
    pub(super) fn currency(&self, row: RowId, trend_share: f32) -> f32 {
        let current = |trend: &ItemTrend| trend.novelty.max(trend_share * self.liveliness(trend));
        self.find_trend(row).map_or(0.0, current)
    }
}
