//! Mixes a domain's lists with those that other domains have sent.
//!
//! Each list counts by the users behind it, so the result is close to that of all users pooled. But all other domains
//! together are only a prior of [`PRIOR_USERS`] users. So the domain's own users decide wherever it has enough of them.

use std::collections::BTreeMap;

use bailiwick_core::policy::PrivacyThresholds;

use super::{DomainLists, DomainSales, ItemSales, PopularItem, PopularList, RoughCounts};
use crate::neighbors::{ItemNeighbors, Neighbor, keep_heaviest};

/// The most users that the other domains count as: for one item's list, and for their most popular item.
const PRIOR_USERS: f32 = 100.0;
/// A mixed list is as long as the longest of its parts, or has this many entries.
const LENGTH_MIN: usize = 200;
/// No count or weight of a real domain is larger. Sums of such values stay finite.
const VALUE_MAX: f64 = 1e10;

/// The lists of another domain.
pub struct ReceivedLists<'a> {
    pub lists: &'a DomainLists,
    /// The receiver's number of each of their items. An item without one is left out.
    pub numbers: &'a [Option<u32>],
}

/// One table of another domain, with the numbers of its items or kinds.
struct ReceivedTable<'a> {
    table: &'a ItemNeighbors,
    numbers: &'a [Option<u32>],
    /// The fewest users of an entry that the receiver may use.
    users_min: u32,
}

fn renumber(numbers: &[Option<u32>], item: u32) -> Option<u32> {
    numbers.get(item as usize).copied().flatten()
}

/// Returns the factor by which the evidence of this many users of other domains shrinks.
fn shrink_to_prior(users: f32) -> f32 {
    PRIOR_USERS / (PRIOR_USERS + users)
}

impl DomainLists {
    /// Returns whether all weights are numbers that counting can give.
    pub fn has_sound_weights(&self) -> bool {
        let (.., kind_pairs) = self.rough.to_parts();
        let tables =
            [&self.taste, &self.next, &self.adjacent, &self.orders, &self.baskets, kind_pairs];
        let entries = tables.into_iter().flat_map(|table| {
            (0..table.item_count() as u32).flat_map(|item| table.neighbors_of(item))
        });
        let popular = self.popular.as_slice();
        let sales = self.sales.items().iter().flat_map(|it| [it.recent, it.weight, it.repeat_rate]);
        let shares = popular.iter().filter_map(|it| it.played_share).chain(self.return_rate);
        let weights = entries.map(|(_, weight)| *weight).chain(sales).chain(shares).map(f64::from);
        weights.chain(popular.iter().map(|it| it.weight)).all(|it| (0.0..=VALUE_MAX).contains(&it))
    }

    /// Returns these lists with those counts of other domains that meet this domain's floors.
    #[must_use]
    pub fn mix_with(&self, received: &[ReceivedLists<'_>], thresholds: PrivacyThresholds) -> Self {
        let floor = thresholds.for_ordinary_items();
        let item_count = self.user_counts.len();
        let mix = |select: fn(&Self) -> &ItemNeighbors| {
            let tables = received.iter().map(|other| ReceivedTable {
                table: select(other.lists),
                numbers: other.numbers,
                users_min: other.lists.pair_users_min(floor),
            });
            mix_tables(select(self), item_count, &tables.collect::<Vec<_>>())
        };
        // Rough counts and sales don't tell their users exactly, so the sender must have kept the floor.
        let floored: Vec<_> = received.iter().filter(|it| it.lists.has_floor(floor)).collect();
        Self {
            floor: self.floor,
            user_counts: self.user_counts.clone(),
            taste: mix(|lists| &lists.taste),
            next: mix(|lists| &lists.next),
            adjacent: mix(|lists| &lists.adjacent),
            orders: mix(|lists| &lists.orders),
            baskets: mix(|lists| &lists.baskets),
            sales: mix_sales(&self.sales, item_count, &floored),
            rough: mix_rough_counts(&self.rough, &floored),
            popular: mix_popular(&self.popular, received, thresholds),
            return_rate: self.return_rate.or(floored.iter().find_map(|it| it.lists.return_rate)),
            languages: self.languages.clone(),
        }
    }
}

fn mix_tables(own: &ItemNeighbors, count: usize, received: &[ReceivedTable<'_>]) -> ItemNeighbors {
    let mut sources = vec![Vec::new(); count];
    for other in received {
        for (item, number) in (0..).zip(other.numbers) {
            if let Some(sources) = number.and_then(|number| sources.get_mut(number as usize)) {
                sources.push((other, item));
            }
        }
    }

    let mut mixed = ItemNeighbors::default();
    for (item, sources) in (0..).zip(sources) {
        let lists = sources.into_iter().map(|(other, item)| {
            let entries = other.table.list_entries(item);
            let entries = entries.filter(|it| it.users >= other.users_min && it.weight > 0.0);
            entries
                .filter_map(|it| Some(Neighbor { item: renumber(other.numbers, it.item)?, ..it }))
                .collect::<Vec<_>>()
        });
        mixed.push_list(&mix_lists(own.list_entries(item).collect(), lists.collect()));
    }
    mixed
}

fn measure_length(list: &[Neighbor], value: fn(&Neighbor) -> f32) -> f32 {
    list.iter().map(|entry| value(entry).powi(2)).sum::<f32>().sqrt()
}

/// Returns the weighted mean of one item's lists, at the weighted mean of their lengths.
fn mix_lists(own: Vec<Neighbor>, received: Vec<Vec<Neighbor>>) -> Vec<Neighbor> {
    let count_users = |list: &[Neighbor]| measure_length(list, |entry| entry.users as f32);
    let received_users: f32 = received.iter().map(|list| count_users(list)).sum();
    if received_users == 0.0 {
        return own;
    }
    let shrink = shrink_to_prior(received_users);
    let all_users = count_users(&own) + shrink * received_users;

    let mut entries = Vec::new();
    let mut wanted_length = 0.0;
    let mut entries_max = LENGTH_MIN;
    for (list, factor) in received.iter().map(|list| (list, shrink)).chain([(&own, 1.0)]) {
        let share = factor * count_users(list) / all_users;
        entries.extend(list.iter().map(|it| Neighbor { weight: share * it.weight, ..*it }));
        wanted_length += share * measure_length(list, |entry| entry.weight);
        entries_max = entries_max.max(list.len());
    }

    entries.sort_by_key(|entry| entry.item);
    entries.dedup_by(|later, first| {
        if later.item == first.item {
            first.weight += later.weight;
            // A person who has moved may count in both domains.
            first.users = first.users.max(later.users);
        }
        later.item == first.item
    });
    keep_heaviest(&mut entries, entries_max);
    let length = measure_length(&entries, |entry| entry.weight).max(f32::MIN_POSITIVE);
    for entry in &mut entries {
        entry.weight *= wanted_length / length;
    }
    entries
}

fn mix_popular(
    own: &PopularList,
    received: &[ReceivedLists<'_>],
    thresholds: PrivacyThresholds,
) -> PopularList {
    let mut usable = Vec::new();
    let mut leading_weight = 0.0;
    for other in received {
        let has_floor = other.lists.has_floor(thresholds.for_ordinary_items());
        let users_min = if has_floor { 0 } else { thresholds.for_sensitive_items().item_min };
        let counts = other.lists.popular.as_slice().iter().filter(|it| it.users >= users_min);
        let counts = counts
            .filter_map(|it| Some(PopularItem { item: renumber(other.numbers, it.item)?, ..*it }));
        leading_weight += counts.clone().next().map_or(0.0, |first| first.weight);
        usable.extend(counts);
    }

    let shrink = f64::from(shrink_to_prior(leading_weight as f32));
    let mut mixed = own.as_slice().to_vec();
    let mut places: BTreeMap<_, _> = mixed.iter().map(|it| it.item).zip(0..).collect();
    for count in usable {
        let place = *places.entry(count.item).or_insert(mixed.len());
        if place == mixed.len() {
            mixed.push(PopularItem { weight: 0.0, added_weight: 0.0, ..count });
        }
        if let Some(sum) = mixed.get_mut(place) {
            sum.users = sum.users.max(count.users);
            sum.weight += shrink * count.weight;
            sum.added_weight += shrink * count.weight;
            sum.played_share = sum.played_share.or(count.played_share);
        }
    }
    PopularList::new(mixed)
}

fn mix_sales(own: &DomainSales, count: usize, received: &[&ReceivedLists<'_>]) -> DomainSales {
    let find_best = |sales: &DomainSales| sales.items().iter().map(|it| it.weight).reduce(f32::max);
    let shrink = shrink_to_prior(received.iter().filter_map(|it| find_best(&it.lists.sales)).sum());
    let mut mixed = own.items().to_vec();
    mixed.resize(count, ItemSales::default());
    for other in received {
        for (sales, number) in other.lists.sales.items().iter().zip(other.numbers) {
            let Some(sum) = number.and_then(|it| mixed.get_mut(it as usize)) else { continue };
            let buyers = (shrink * sales.buyers as f32).ceil() as u32;
            sum.buyers = sum.buyers.saturating_add(buyers);
            sum.recent += shrink * sales.recent;
            sum.weight += shrink * sales.weight;
            // An item without buyers has the rate of its kind, and 0 only in a domain without sales.
            let share = buyers as f32 / sum.buyers.max(1) as f32;
            let share = if sum.repeat_rate == 0.0 && sum.buyers == 0 { 1.0 } else { share };
            sum.repeat_rate += share * (sales.repeat_rate - sum.repeat_rate);
        }
    }
    DomainSales::from_items(mixed)
}

fn mix_rough_counts(own: &RoughCounts, received: &[&ReceivedLists<'_>]) -> RoughCounts {
    let (item_users, kinds, kind_pairs) = own.to_parts();
    let mut item_users = item_users.to_vec();
    // Each domain numbers the kinds by its own copy of the catalog, so their items tell which are the same.
    let mut kind_numbers = Vec::new();
    for other in received {
        let rough = &other.lists.rough;
        let (.., pairs) = rough.to_parts();
        let mut numbers = vec![None; pairs.item_count()];
        for (item, number) in (0..).zip(other.numbers) {
            let Some(number) = *number else { continue };
            if let Some(users) = item_users.get_mut(number as usize) {
                *users = rough.count_users(item).max(*users);
            }
            if let Some(kind) = rough.kind_of(item).and_then(|it| numbers.get_mut(it as usize)) {
                *kind = kind.or(own.kind_of(number));
            }
        }
        kind_numbers.push((pairs, numbers));
    }

    let tables: Vec<_> = kind_numbers
        .iter()
        .map(|(table, numbers)| ReceivedTable { table, numbers, users_min: 0 })
        .collect();
    let kind_pairs = mix_tables(kind_pairs, kind_pairs.item_count(), &tables);
    RoughCounts::from_parts(item_users, kinds.to_vec(), kind_pairs)
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;
    use bailiwick_core::policy::SupportFloor;

    use super::*;
    use crate::TimedHistory;

    const SAME_NUMBERS: [Option<u32>; 3] = [Some(0), Some(1), Some(2)];

    /// Returns the lists of `users` users who took the item 0, and then `next`.
    fn build_lists(next: u32, users: u32) -> DomainLists {
        let history = TimedHistory { items: &[0, next], times: &[UnixMillis(1), UnixMillis(2)] };
        let lists = DomainLists::build(3, &vec![history; users as usize], SupportFloor::default());
        let weight = users.into();
        let count =
            PopularItem { item: next, users, weight, added_weight: 0.0, played_share: None };
        DomainLists { popular: PopularList::new(vec![count]), ..lists.unwrap() }
    }

    /// Returns the items that follow the item 0, and the popular ones.
    fn mix_leaders(
        own_users: u32,
        received: &DomainLists,
        numbers: &[Option<u32>],
        thresholds: PrivacyThresholds,
    ) -> [Vec<u32>; 2] {
        let mixed = build_lists(1, own_users)
            .mix_with(&[ReceivedLists { lists: received, numbers }], thresholds);
        assert!(mixed.has_sound_weights());
        [
            mixed.adjacent.neighbors_of(0).iter().map(|(item, _)| *item).collect(),
            mixed.popular.as_slice().iter().map(|count| count.item).collect(),
        ]
    }

    #[test]
    fn a_domain_s_own_users_win_as_they_grow_however_large_the_sender_is() {
        let large = build_lists(2, 5000);
        let mix =
            |own_users| mix_leaders(own_users, &large, &SAME_NUMBERS, PrivacyThresholds::default());
        assert_eq!(mix(10), [[2, 1], [2, 1]]);
        assert_eq!(mix(120), [[1, 2], [1, 2]]);
    }

    #[test]
    fn a_count_below_the_receiver_s_floor_or_of_an_item_without_a_number_is_left_out() {
        let strict = PrivacyThresholds { k_min: 50, ..PrivacyThresholds::default() };
        assert_eq!(mix_leaders(60, &build_lists(2, 49), &SAME_NUMBERS, strict), [[1], [1]]);
        assert_eq!(mix_leaders(60, &build_lists(2, 50), &SAME_NUMBERS, strict), [[1, 2], [1, 2]]);
        assert_eq!(mix_leaders(60, &build_lists(2, 50), &SAME_NUMBERS[..2], strict), [[1], [1]]);
    }

    #[test]
    fn a_weight_that_no_counting_gives_is_found() {
        for weight in [f32::NAN, f32::INFINITY, -1.0, 1e30] {
            let next =
                ItemNeighbors::from_lists(vec![vec![Neighbor { item: 1, weight, users: 9 }]], 9);
            assert!(
                !DomainLists { next, ..DomainLists::default() }.has_sound_weights(),
                "{weight}"
            );
        }
    }
}
