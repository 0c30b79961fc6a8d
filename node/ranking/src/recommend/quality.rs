//! Counts how often each built-in row has an item of an order that its lists have not seen.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, Jurisdiction};
use bailiwick_core::policy::{Decision, PrivacyThresholds, Ratio};
use bailiwick_core::ranking::{ItemLookup as _, SlateObjectives};
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::RowHits;
use bailiwick_proto::v1;
use bailiwick_proto::validate::{
    EventKind, NamedRow, RecommendQuery, RowKind, validate_recommend_request,
};

use super::evidence::Evidence;
use super::row::RequestedRow;
use super::{
    HeldBackOrder, HistoryDisclosure, PastInteraction, PopularItems, RecommendationInput,
    ShownItems, UserHistory, rank_row,
};
use crate::catalog::ItemCatalog;
use crate::models::ServedLists;

/// `trending` and `new` are missing, since one day's lists say nothing about them.
const TESTED_KINDS: [RowKind; 6] = [
    RowKind::Together,
    RowKind::Cart,
    RowKind::Related,
    RowKind::Similar,
    RowKind::ForYou,
    RowKind::Again,
];
/// The other rows are about buying.
const PLAYED_KINDS: [RowKind; 3] = [RowKind::Related, RowKind::Similar, RowKind::ForYou];
/// With fewer orders, chance moves a share by more than 14 points.
const ORDERS_MIN: u32 = 50;
/// With this many, chance moves it by at most 6 points.
const SAMPLE_ORDERS: u32 = 300;
const CART_ITEMS_MAX: usize = 20;
/// Enough best sellers to fill a list after those that a case hides.
const BEST_SELLERS_MAX: u32 = 200;

/// A test of the rows without their pins and filters, and without the model, which has seen the orders.
pub struct QualityTest {
    /// The lists of the time before the orders.
    pub lists: Arc<ServedLists>,
    /// The best sellers of that time.
    pub popular: PopularItems,
    /// The orders, shuffled. A known customer has at most one.
    pub orders: Vec<HeldBackOrder>,
    /// The decision for an adult at `location` who consents.
    pub decision: Decision,
    pub location: Jurisdiction,
    pub thresholds: PrivacyThresholds,
    /// Whether the orders are sittings of plays.
    pub is_of_plays: bool,
}

/// The question that one order puts to one row.
#[derive(Default)]
struct QualityCase {
    kind: RowKind,
    in_view: Vec<ItemId>,
    history: Vec<PastInteraction>,
    /// The right answers.
    wanted: Vec<ItemId>,
}

impl QualityCase {
    /// Returns `None` if the order can't test this row.
    fn from_order(kind: RowKind, order: &HeldBackOrder, ids: &[ItemId]) -> Option<Self> {
        let wanted = order.items.iter().filter_map(|item| ids.get(*item as usize)).cloned();
        let mut case = Self { kind, ..Self::default() };
        match kind {
            RowKind::ForYou | RowKind::Again => {
                case.history.clone_from(&order.history);
                case.history.sort_by_key(|own| Reverse(own.at));
                for own in case.history.iter_mut().filter(|own| !own.purchase_times.is_empty()) {
                    own.kind = EventKind::Purchase;
                }
                case.wanted = wanted.filter(|item| !case.is_hidden(item)).collect();
            }
            RowKind::Cart => {
                case.in_view = wanted.clone().skip(1).take(CART_ITEMS_MAX).collect();
                case.wanted = wanted.take(1).collect();
            }
            _ => {
                case.in_view = wanted.clone().take(1).collect();
                case.wanted = wanted.skip(1).collect();
            }
        }
        let has_seeds = !case.in_view.is_empty() || !case.history.is_empty();
        (has_seeds && !case.wanted.is_empty()).then_some(case)
    }

    /// Returns whether the row never shows this item. The best sellers then skip it too.
    fn is_hidden(&self, item: &ItemId) -> bool {
        self.in_view.contains(item)
            || self.kind == RowKind::ForYou && self.history.iter().any(|own| own.item == *item)
    }

    fn is_answered_by(&self, list: &[ItemId]) -> bool {
        let shown = list.iter().filter(|item| !self.is_hidden(item));
        shown.take(QualityTest::LIST_ITEMS as usize).any(|item| self.wanted.contains(item))
    }
}

impl QualityTest {
    /// The length of each tested list.
    pub const LIST_ITEMS: u32 = 10;

    /// Returns the fewest orders behind a figure.
    pub fn find_orders_min(k_min: u32) -> u32 {
        k_min.max(ORDERS_MIN)
    }

    /// Returns the figures of the rows that enough orders can test. Computes for long.
    pub fn count_hits(&self, catalog: &ItemCatalog) -> Result<Vec<RowHits>, Failure> {
        let Some(first) = self.orders.first() else { return Ok(Vec::new()) };
        let lists = catalog.view().bind_lists(Arc::clone(&self.lists));
        let plain = validate_recommend_request(v1::RecommendRequest::default())?;
        let rank_case = |case: &QualityCase, order: &HeldBackOrder, limit: u32| {
            // Writers wait for a view, so each case has its own.
            let catalog = catalog.view();
            let history = UserHistory { behavior: case.history.clone(), ..UserHistory::default() };
            let input = RecommendationInput {
                decision: &self.decision,
                thresholds: self.thresholds,
                query: &RecommendQuery { limit, items: case.in_view.clone(), ..plain.clone() },
                now: order.at,
                location: &self.location,
                other_locations: &[],
                age_min: u8::MAX,
                history: &history.into(),
                disclosure: HistoryDisclosure::Named,
                shown: ShownItems::NONE,
                popular: &self.popular,
                exposure: Default::default(),
                objectives: SlateObjectives::default(),
                exploration_share_max: Ratio::ZERO,
                rng: CounterRng::new(0),
            };
            let definition = Cow::Owned(NamedRow { kind: case.kind, ..NamedRow::default() });
            let row = RequestedRow {
                definition,
                kind: case.kind,
                boosts: Vec::new(),
                would_gaps_tell: false,
            };
            let evidence =
                Evidence::from_lists(&catalog, &lists, Some(&lists.trends), self.thresholds);
            let slate = rank_row(&input, row, evidence.without_model()).items;
            slate
                .iter()
                .filter_map(|item| Some(catalog.metadata(item.index)?.id.clone()))
                .collect::<Vec<_>>()
        };
        let popular = QualityCase { kind: RowKind::Popular, ..QualityCase::default() };
        let best_sellers = rank_case(&popular, first, BEST_SELLERS_MAX);
        let ids = self.lists.numbering.item_ids();
        let orders_min = Self::find_orders_min(self.thresholds.k_min);
        let mut rows = Vec::new();
        for kind in
            TESTED_KINDS.into_iter().filter(|kind| !self.is_of_plays || PLAYED_KINDS.contains(kind))
        {
            let mut row = RowHits { row: kind.as_str().to_owned(), ..RowHits::default() };
            for order in &self.orders {
                let Some(case) = QualityCase::from_order(kind, order, ids) else { continue };
                row.orders += 1;
                row.hits +=
                    u32::from(case.is_answered_by(&rank_case(&case, order, Self::LIST_ITEMS)));
                row.best_seller_hits += u32::from(case.is_answered_by(&best_sellers));
                if row.orders >= SAMPLE_ORDERS.max(orders_min) {
                    break;
                }
            }
            if row.orders >= orders_min {
                rows.push(row);
            }
        }
        Ok(rows)
    }
}
