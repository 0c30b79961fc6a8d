//! The lists of a domain: what its users take together and next, what rises now, and which items share their texts.
//!
//! Lists need counting alone, so they follow events within minutes. `mixing` adds those of other domains.
//!
//! INVARIANT: a list holds an item only if `item_min` users took it, and a pair only if `pair_min` users took both.
//! Events about rarer items count only for their kind.

mod baskets;
mod fading;
pub(crate) mod history;
mod languages;
mod mixing;
mod orders;
mod partner_sums;
mod popular;
mod purchases;
mod rough;
mod sales;
mod sequence;
#[cfg(test)]
mod tests;
pub(crate) mod together;
pub(crate) mod trends;

pub use fading::{DEFAULT_HALF_LIFE_DAYS, choose_half_life};
pub use languages::{CountryLanguages, LanguageReaders};
pub use mixing::ReceivedLists;
pub use orders::{OrderCounts, OrderPair, count_proven_users};
pub use partner_sums::PartnerSums;
pub use popular::{PopularItem, PopularList};
pub use purchases::{Purchase, fade_purchase, split_orders, weigh_order_size};
pub use rough::{CountedItem, RoughCounts};
pub use sales::{DomainSales, ItemSales};

use std::collections::BTreeSet;

use bailiwick_core::policy::SupportFloor;

use self::baskets::PairMatrix;
use self::history::{TimedHistory, count_users};
use crate::neighbors::{Neighbor, PairSums};
use crate::{InteractionMatrix, ItemNeighbors, LearningError};

/// The lists that a domain learns from its users.
#[derive(Debug, Clone, Default)]
pub struct DomainLists {
    /// The floor that the lists keep.
    pub floor: SupportFloor,
    /// The number of users of each item. It is 0 below the floor.
    pub user_counts: Vec<u32>,
    /// The items that the same users take, at any time.
    pub taste: ItemNeighbors,
    /// The items that users take soon after each item. These lists are made to be added up over several items.
    pub next: ItemNeighbors,
    /// The items that users take right before or after each item.
    pub adjacent: ItemNeighbors,
    /// The items that users buy in one order.
    pub orders: ItemNeighbors,
    /// The model of baskets. These lists are made to be added up over a cart.
    pub baskets: ItemNeighbors,
    /// The sales.
    pub sales: DomainSales,
    /// The counts below `k_min`.
    pub rough: RoughCounts,
    /// The popularity.
    pub popular: PopularList,
    /// The share of views that return to one of the user's last items. `None` if too few users tell it.
    pub return_rate: Option<f32>,
    /// The languages that the users of each country read.
    pub languages: CountryLanguages,
}

/// The orders of a domain, without their sensitive items.
pub struct DomainOrders<'a> {
    /// The facts about each item.
    pub items: &'a [CountedItem],
    /// The aggregate orders by item.
    pub by_item: &'a OrderCounts,
    /// The aggregate orders by kind.
    pub by_kind: &'a OrderCounts,
    /// The linked purchases of each customer, oldest first.
    pub customers: &'a [Vec<Purchase>],
}

impl DomainLists {
    /// Builds the lists of a catalog of `items`. The time grows with the sum of the squared lengths of the histories.
    ///
    /// # Errors
    /// [`LearningError::ItemOutOfRange`] if a history names an item outside the catalog.
    pub fn build(
        items: usize,
        histories: &[TimedHistory<'_>],

        floor: SupportFloor,
    ) -> Result<Self, LearningError> {
        let mut users = InteractionMatrix::new(items).with_support_floor(floor);
        histories.iter().try_for_each(|history| users.push(history.items, usize::MAX))?;
        let user_counts = count_users(items, histories, floor.item_min);
        let [next, adjacent] = sequence::build_lists(histories, &user_counts, floor.pair_min);
        let taste = together::build_taste_lists(&users);
        Ok(Self { floor, user_counts, taste, next, adjacent, ..Self::default() })
    }

    /// Adds all that rests on counters and orders.
    #[must_use]
    pub fn with_orders(self, orders: &DomainOrders<'_>) -> Self {
        let DomainOrders { items, by_item, by_kind, customers } = *orders;
        let floor = self.floor;
        let to_kind = |line: &Purchase| {
            Some(Purchase { item: items.get(line.item as usize)?.kind?, ..*line })
        };
        let kinds: Vec<_> =
            customers.iter().map(|own| own.iter().filter_map(to_kind).collect()).collect();
        let rough = RoughCounts::build(items, &by_kind.find_supported(&kinds, floor), floor);
        let sales = DomainSales::build(by_item, customers, &rough, floor);
        let pairs = PairMatrix::from_pairs(items.len(), &by_item.find_supported(customers, floor));
        Self { orders: pairs.build_pair_lists(), baskets: pairs.fit_model(), sales, rough, ..self }
    }

    /// Returns the fewest users behind an entry that a request with this floor may use. A pair's users took both
    /// items, so their number also proves the support of each.
    pub fn pair_users_min(&self, wanted: SupportFloor) -> u32 {
        if wanted.item_min > self.floor.item_min {
            wanted.pair_min.max(wanted.item_min)
        } else {
            wanted.pair_min
        }
    }

    /// Counts the users of each pair again, by these histories alone. A pair with too few of them goes.
    pub fn recount_pairs(&mut self, histories: &[TimedHistory<'_>]) {
        let item_count = self.user_counts.len();
        let mut histories_by_item = vec![Vec::new(); item_count];
        for history in histories {
            for item in history.items {
                if let Some(own) = histories_by_item.get_mut(*item as usize) {
                    own.push(history.items);
                }
            }
        }
        let mut sums = PairSums::new(item_count);
        let mut recounted = <[ItemNeighbors; 3]>::default();
        for (item, own) in (0..).zip(&histories_by_item) {
            if self.count_users(item) > 0 {
                for other in own.iter().copied().flatten() {
                    sums.add_user(*other, [1.0]);
                }
            }
            let [mut supported] = sums.take_lists(item, self.floor.pair_min);
            supported.sort_unstable_by_key(|pair| pair.item);
            for (lists, kept) in
                [&self.taste, &self.next, &self.adjacent].into_iter().zip(&mut recounted)
            {
                let entries = lists.list_entries(item).filter_map(|entry| {
                    let place =
                        supported.binary_search_by_key(&entry.item, |pair| pair.item).ok()?;
                    Some(Neighbor { users: supported.get(place)?.users, ..entry })
                });
                kept.push_list(&entries.collect::<Vec<_>>());
            }
        }
        [self.taste, self.next, self.adjacent] = recounted;
    }

    /// Returns whether the counts and the sales keep this floor too.
    pub fn has_floor(&self, wanted: SupportFloor) -> bool {
        wanted.item_min <= self.floor.item_min && wanted.pair_min <= self.floor.pair_min
    }

    /// Raises the floor of those pairs in histories that have one of these items.
    pub fn raise_pair_floor(&mut self, items: &BTreeSet<u32>, pair_min: u32) {
        if items.iter().all(|item| self.count_users(*item) == 0) {
            return;
        }
        let Self { taste, next, adjacent, .. } = self;
        for lists in [taste, next, adjacent] {
            let mut kept = ItemNeighbors::default();
            for item in 0..lists.item_count() as u32 {
                let entries = lists.list_entries(item).filter(|other| {
                    other.users >= pair_min
                        || !(items.contains(&item) || items.contains(&other.item))
                });
                kept.push_list(&entries.collect::<Vec<_>>());
            }
            *lists = kept;
        }
    }

    /// Returns whether no item has reached the floor.
    pub fn is_empty(&self) -> bool {
        let (rough_users, _, kind_pairs) = self.rough.to_parts();
        self.user_counts.iter().chain(rough_users).all(|users| *users == 0)
            && self.popular.as_slice().is_empty()
            && kind_pairs.count_pairs() + self.orders.count_pairs() == 0
    }

    /// Returns the number of users of an item, or 0 below the floor.
    pub fn count_users(&self, item: u32) -> u32 {
        self.user_counts.get(item as usize).copied().unwrap_or_default()
    }
}
