//! The catalog and all that the domain has learned, as far as one request's floors allow it.

use bailiwick_core::policy::SupportFloor;
use bailiwick_core::ranking::{FitScales, RowId, ScoreWeights};
use bailiwick_learning::{DomainSales, ItemTrend, ItemTrends, RoughCounts};

use crate::catalog::{CatalogView, RowBinding};
use crate::models::ServedLists;

/// An item of this liveliness counts as fully current when it leads a slate. That is a news item of about a day.
const CURRENT_LIVELINESS: f32 = 0.2;
/// The least share of returning buyers who must buy an item again, before a row offers it to its own buyer.
const REPEAT_RATE_MIN: f32 = 0.05;

/// The data that the sources of one ranking read.
pub(super) struct Evidence<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) lists: Option<&'a RowBinding<ServedLists>>,
    /// The trends, by the numbers of the lists.
    pub(super) trends: Option<&'a ItemTrends>,
    pub(super) floor: SupportFloor,
    pub(super) k_min: u32,
}

impl<'a> Evidence<'a> {
    /// Creates the evidence of the lists that the catalog serves.
    pub(super) fn from_served(
        catalog: &'a CatalogView<'a>,
        floor: SupportFloor,
        k_min: u32,
    ) -> Self {
        let lists = catalog.served_lists();
        Self { catalog, lists, trends: lists.map(|lists| &lists.trends), floor, k_min }
    }

    /// Returns the counts below `k_min`, if this request may use them.
    pub(super) fn rough_counts(&self) -> Option<&'a RoughCounts> {
        self.lists?.lists.find_rough(self.floor, self.k_min)
    }

    /// Returns the sales, if this request may use them.
    pub(super) fn sales(&self) -> Option<&'a DomainSales> {
        self.lists?.lists.find_sales(self.floor, self.k_min)
    }

    /// Returns the logarithms of the scales that an item has from its sales.
    pub(super) fn sales_scales(&self, row: RowId) -> FitScales {
        let item = self.lists.and_then(|lists| lists.row_to_number(row));
        self.sales().map(|sales| sales.scales_of(item)).unwrap_or_default()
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

    /// Returns the number of the kind under which orders count an item.
    pub(super) fn kind_of(&self, row: RowId) -> Option<u32> {
        let lists = self.lists?;
        lists.lists.rough.kind_of(lists.row_to_number(row)?)
    }

    pub(super) fn model_number(&self, row: RowId) -> Option<u32> {
        self.catalog.model_number(row, self.floor.item_min)
    }

    /// Returns the weights that were learned with the model.
    pub(super) fn model_weights(&self) -> ScoreWeights {
        let model = self.catalog.served_model();
        model.map_or(ScoreWeights::DEFAULT, |model| model.embeddings().score_weights())
    }

    /// Returns whether anything relates other items to this one.
    pub(super) fn has_neighbors(&self, row: RowId) -> bool {
        self.catalog.texts().has_kin(row)
            || self.has_lists(row)
            || self.model_number(row).is_some()
            || bailiwick_core::ranking::ItemLookup::vector(self.catalog, row).is_some()
    }

    pub(super) fn has_lists(&self, row: RowId) -> bool {
        let Some(served) = self.lists else { return false };
        let lists = &served.lists;
        let users_min = served.lists.pair_users_min(self.floor);
        let has_entry = |item| {
            [&lists.next, &lists.orders]
                .iter()
                .any(|kind| kind.supported_neighbors(item, users_min).next().is_some())
        };
        served.row_to_number(row).is_some_and(has_entry)
    }

    pub(super) fn find_trend(&self, row: RowId) -> Option<&'a ItemTrend> {
        self.trends?.find(self.lists?.row_to_number(row)?)
    }

    fn liveliness(&self, trend: &ItemTrend) -> f32 {
        if trend.users >= self.floor.item_min { trend.liveliness } else { 0.0 }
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
