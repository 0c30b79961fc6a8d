//! Three textbook recommenders for a shop. They count the known orders, and keep no floor.

use bailiwick_core::time::DAY_MS;

use super::ROW_LEN;
use super::split::{OrderCase, OrderSplit};

/// The age at which an order counts half for popularity.
const HALF_LIFE_MS: f64 = 7.0 * DAY_MS as f64;

#[derive(Clone, Copy)]
pub(super) enum BaselineKind {
    Popularity,
    CoOccurrence,
    PersonalFrequency,
}

impl BaselineKind {
    pub(super) const ALL: [Self; 3] =
        [Self::Popularity, Self::CoOccurrence, Self::PersonalFrequency];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Popularity => "popularity",
            Self::CoOccurrence => "co-occurrence",
            Self::PersonalFrequency => "personal frequency",
        }
    }
}

/// The counts of all baselines.
pub(super) struct OrderBaselines<'a> {
    split: &'a OrderSplit,
    popularity: Vec<f64>,
    /// The places of each item's orders among the known ones.
    orders_by_item: Vec<Vec<u32>>,
}

fn add_score(scores: &mut [f64], place: u32, score: f64) {
    if let Some(sum) = scores.get_mut(place as usize) {
        *sum += score;
    }
}

impl<'a> OrderBaselines<'a> {
    pub(super) fn new(split: &'a OrderSplit, item_count: usize) -> Self {
        let now = split.known.last().map_or(0, |order| order.at);
        let mut popularity = vec![0.0; item_count];
        let mut orders_by_item = vec![Vec::new(); item_count];
        for (order, place) in split.known.iter().zip(0_u32..) {
            for &item in &order.items {
                add_score(&mut popularity, item, ((order.at - now) as f64 / HALF_LIFE_MS).exp2());
                if let Some(orders) = orders_by_item.get_mut(item as usize) {
                    orders.push(place);
                }
            }
        }
        Self { split, popularity, orders_by_item }
    }

    /// Returns the slate of a baseline. Popularity breaks ties.
    pub(super) fn rank_items(&self, kind: BaselineKind, case: &OrderCase) -> Vec<u32> {
        let mut scores = vec![0.0; self.popularity.len()];
        let purchases = self.split.list_purchases(case.customer);
        match kind {
            BaselineKind::Popularity => {}
            BaselineKind::CoOccurrence if case.given.is_empty() => {
                self.add_shared_orders(&mut scores, purchases.map(|(item, _)| item));
            }
            BaselineKind::CoOccurrence => {
                self.add_shared_orders(&mut scores, case.given.iter().copied())
            }
            BaselineKind::PersonalFrequency => {
                for (item, count) in purchases {
                    add_score(&mut scores, item, count.into());
                }
            }
        }
        for item in &case.barred {
            add_score(&mut scores, *item, f64::NEG_INFINITY);
        }
        let key = |item: u32| (scores.get(item as usize), self.popularity.get(item as usize));
        let mut slate: Vec<u32> = Vec::new();
        for (item, _) in (0_u32..).zip(&scores).filter(|(_, score)| **score >= 0.0) {
            if slate.get(ROW_LEN - 1).is_none_or(|last| key(item) > key(*last)) {
                slate.insert(slate.partition_point(|other| key(*other) >= key(item)), item);
                slate.truncate(ROW_LEN);
            }
        }
        slate
    }

    /// Adds the orders that each item shares with each seed. A table of pairs would grow with the square of an order.
    fn add_shared_orders(&self, scores: &mut [f64], seeds: impl Iterator<Item = u32>) {
        let mut seed_counts = vec![0.0; self.split.known.len()];
        for place in seeds.filter_map(|seed| self.orders_by_item.get(seed as usize)).flatten() {
            add_score(&mut seed_counts, *place, 1.0);
        }
        for (order, count) in self.split.known.iter().zip(seed_counts) {
            if count > 0.0 {
                for item in &order.items {
                    add_score(scores, *item, count);
                }
            }
        }
    }
}
