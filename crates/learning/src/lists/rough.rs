//! Rough counts, which let a small shop rank before any item has `k_min` users.
//!
//! INVARIANT: each count is rounded down to a multiple of its support, and the age of its events to whole half-lives.
//! Sensitive items are in no count.

use std::cmp::Reverse;

use bailiwick_core::policy::SupportFloor;

use super::PopularItem;
use super::orders::SupportedPairs;
use crate::neighbors::{ItemNeighbors, Neighbor, keep_heaviest};

/// The most other kinds that complete one kind.
const COMPLEMENTS_MAX: usize = 12;

/// Rounds a count down to a multiple of its support.
pub(super) fn round_count(count: u32, support: u32) -> u32 {
    count - count % support.max(1)
}

/// The facts about one item that rough counts are made of.
#[derive(Debug, Clone, Copy, Default)]
pub struct CountedItem {
    /// The number of its users who are proven to be different.
    pub users: u32,
    /// The number of their events, as popularity weighs them. A user counts once a day.
    pub weight: f32,
    /// The number of its kind.
    pub kind: Option<u32>,
}

impl CountedItem {
    fn round_users(&self, floor: SupportFloor) -> u32 {
        let count = round_count(self.users.max(self.weight as u32), floor.item_min);
        if self.users >= floor.item_min { count } else { 0 }
    }

    /// Returns the rough popularity: the rounded count, halved as often as the events' mean age asks for.
    pub fn round_popularity(&self, item: u32, floor: SupportFloor) -> Option<PopularItem> {
        let count = self.round_users(floor);
        let freshness = f64::from(self.weight / self.users as f32).clamp(f64::MIN_POSITIVE, 1.0);
        let weight = f64::from(count) * freshness.log2().round().exp2();
        let users = round_count(self.users, floor.item_min);
        (count > 0).then_some(PopularItem {
            item,
            users,
            weight,
            added_weight: 0.0,
            played_share: None,
        })
    }
}

/// The rough counts of a domain.
#[derive(Debug, Clone, Default)]
pub struct RoughCounts {
    item_users: Vec<u32>,
    kinds: Vec<Option<u32>>,
    kind_pairs: ItemNeighbors,
    /// The items of each kind, the highest count first.
    members: Vec<Vec<u32>>,
}

impl RoughCounts {
    /// Rounds the counts of `items`, and those of the orders by kind.
    pub(super) fn build(
        items: &[CountedItem],
        kinds: &SupportedPairs,
        floor: SupportFloor,
    ) -> Self {
        let mut lists = vec![Vec::new(); kinds.item_weights.len()];
        for pair in &kinds.pairs {
            let [one, other] = pair.items;
            let users = round_count(pair.users.max(pair.orders), floor.pair_min);
            let directions = [(one, other), (other, one)];
            for (from, item) in directions.into_iter().take(if one == other { 1 } else { 2 }) {
                if let Some(list) = lists.get_mut(from as usize) {
                    list.push(Neighbor { item, weight: users as f32, users });
                }
            }
        }
        for (kind, list) in (0..).zip(&mut lists) {
            let with_itself = list.extract_if(.., |other| other.item == kind).next();
            keep_heaviest(list, COMPLEMENTS_MAX);
            list.extend(with_itself);
        }
        Self::from_parts(
            items.iter().map(|item| item.round_users(floor)).collect(),
            items.iter().map(|item| item.kind).collect(),
            ItemNeighbors::from_lists(lists, usize::MAX),
        )
    }

    /// Indexes what [`RoughCounts::to_parts`] has returned.
    pub fn from_parts(
        item_users: Vec<u32>,
        kinds: Vec<Option<u32>>,
        kind_pairs: ItemNeighbors,
    ) -> Self {
        let mut counts = Self { item_users, kinds, kind_pairs, ..Self::default() };
        let mut ranked: Vec<_> = (0..counts.item_users.len() as u32).collect();
        ranked.sort_by_key(|item| Reverse(counts.count_users(*item)));
        let mut members = vec![Vec::new(); counts.kind_pairs.item_count()];
        for &item in &ranked {
            if let Some(own) = counts.kind_of(item).and_then(|kind| members.get_mut(kind as usize))
            {
                own.push(item);
            }
        }
        counts.members = members;
        counts
    }

    /// Returns the count and the kind of each item, and the pairs of kinds.
    pub fn to_parts(&self) -> (&[u32], &[Option<u32>], &ItemNeighbors) {
        (&self.item_users, &self.kinds, &self.kind_pairs)
    }

    /// Returns the rounded count of an item. It is 0 below the floor.
    pub fn count_users(&self, item: u32) -> u32 {
        self.item_users.get(item as usize).copied().unwrap_or_default()
    }

    /// Returns the kind of an item.
    pub fn kind_of(&self, item: u32) -> Option<u32> {
        *self.kinds.get(item as usize)?
    }

    /// Returns the items of a kind, the highest count first.
    pub fn items_of(&self, kind: u32) -> &[u32] {
        self.members.get(kind as usize).map_or(&[], Vec::as_slice)
    }

    /// Returns the kinds that people buy with a kind, each with its rounded count, the highest first.
    pub fn complements_of(&self, kind: u32) -> &[(u32, f32)] {
        self.kind_pairs.neighbors_of(kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{OrderCounts, OrderPair, Purchase};

    #[test]
    fn nine_buyers_look_like_five_and_two_busy_ones_like_none() {
        let item = |users, weight, kind| CountedItem { users, weight, kind: Some(kind) };
        let items = [item(5, 5.0, 0), item(9, 9.0, 0), item(14, 14.0, 1), item(2, 90.0, 2)];
        let pair =
            |items, users, orders| OrderPair { items, users, orders, ..OrderPair::default() };
        let pairs = vec![pair([0, 1], 8, 8), pair([0, 2], 2, 90), pair([0, 0], 3, 3)];
        let kinds = OrderCounts { pairs, item_users: vec![14, 14, 2] };
        let kinds = kinds.find_supported(&[], SupportFloor::default());
        let rough = RoughCounts::build(&items, &kinds, SupportFloor::default());
        assert_eq!([0, 1, 2, 3].map(|item| rough.count_users(item)), [5, 5, 10, 0]);
        assert_eq!(rough.complements_of(0), [(1, 6.0), (0, 3.0)]);
    }

    #[test]
    fn a_rough_count_fades_but_does_not_tell_nine_buyers_from_five() {
        let weigh = |users: u32, each: f32| {
            let item = CountedItem { users, weight: users as f32 * each, kind: None };
            item.round_popularity(0, SupportFloor::default()).map(|it| (it.users, it.weight))
        };
        for (each, weight) in [(1.0, 5.0), (0.8, 5.0), (0.6, 2.5), (0.13, 0.625)] {
            assert_eq!([weigh(5, each), weigh(9, each)], [Some((5, weight)); 2]);
        }
        assert_eq!(weigh(4, 9.0), None);
    }

    #[test]
    fn linked_and_counted_buyers_add_up_only_as_far_as_an_import_saw_them() {
        let at = bailiwick_core::ids::UnixMillis(0);
        let bought = || vec![Purchase { at, item: 0 }, Purchase { at, item: 1 }];
        let users = |joint_users, linked| {
            let pair = OrderPair { items: [0, 1], users: 2, orders: 2, joint_users, weight: 2.0 };
            let counts = OrderCounts { pairs: vec![pair], item_users: vec![2, 2] };
            let floor = SupportFloor { item_min: 1, pair_min: 1 };
            counts.find_supported(&vec![bought(); linked], floor).pairs[0].users
        };
        assert_eq!([users(0, 1), users(3, 1), users(3, 0)], [2, 3, 2], "the last was erased");
    }
}
