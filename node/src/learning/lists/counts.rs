//! Adds up the counters that the users groups hand over. A user is in one group only, so their users add up too.

use std::collections::BTreeMap;

use bailiwick_core::ids::ItemId;
use bailiwick_learning::{DailyCount, ItemNumbering, OrderCounts, OrderPair, count_proven_users};
use bailiwick_node_users::read::{GroupCount, GroupCounts};

/// The counts of a whole domain.
pub(super) struct DomainCounts {
    pub(super) orders: OrderCounts,
    /// The weight of each item's events.
    pub(super) item_weights: Vec<f32>,
    /// The aggregate orders by kind.
    pub(super) kind_orders: OrderCounts,
    /// The items with aggregate events.
    pub(super) daily: Vec<DailyCount>,
}

/// The sum of one counter over all groups.
#[derive(Clone, Copy, Default)]
struct CounterSum {
    users: u32,
    linked_users: u32,
    unlinked_users: u32,
    former_users: u32,
    joint_users: u32,
    weight: f32,
}

impl CounterSum {
    fn add_count(&mut self, count: &GroupCount) {
        self.users += count.users;
        self.linked_users += count.linked_users;
        self.unlinked_users += count.unlinked_users;
        self.former_users += count.former_users;
        self.joint_users += count.joint_users;
        self.weight += count.weight;
    }

    fn count_users(&self) -> u32 {
        let unlinked_users = self.unlinked_users.max(self.former_users);
        self.users.max(count_proven_users(self.linked_users, unlinked_users, self.joint_users))
    }
}

/// The counters of single items or kinds, and of their pairs, by their numbers.
struct CounterSums {
    singles: Vec<CounterSum>,
    pairs: BTreeMap<[u32; 2], CounterSum>,
}

impl CounterSums {
    fn new(count: usize) -> Self {
        Self { singles: vec![CounterSum::default(); count], pairs: BTreeMap::new() }
    }

    /// Adds the counter of one thing or of two, unless the catalog lacks one.
    fn add_count(&mut self, numbers: impl Iterator<Item = Option<u32>>, count: &GroupCount) {
        let sum = match numbers.collect::<Option<Vec<_>>>().as_deref() {
            Some(&[one]) => self.singles.get_mut(one as usize),
            Some(&[one, other]) => {
                Some(self.pairs.entry([one.min(other), one.max(other)]).or_default())
            }
            _ => None,
        };
        sum.into_iter().for_each(|sum| sum.add_count(count));
    }

    fn to_orders(&self) -> OrderCounts {
        let to_pair = |(items, sum): (&[u32; 2], &CounterSum)| OrderPair {
            items: *items,
            users: sum.users.max(sum.former_users),
            orders: (sum.weight.round() as u32).max(sum.users.max(sum.former_users).min(1)),
            joint_users: sum.joint_users,
            weight: sum.weight,
        };
        OrderCounts {
            pairs: self.pairs.iter().map(to_pair).collect(),
            item_users: self.singles.iter().map(CounterSum::count_users).collect(),
        }
    }
}

impl DomainCounts {
    /// `kinds` has the number of each kind, by its hash.
    pub(super) fn from_groups(
        groups: &[GroupCounts],
        numbering: &ItemNumbering,
        kinds: &BTreeMap<u64, u32>,
    ) -> Self {
        let mut by_item = CounterSums::new(numbering.len());
        let mut by_kind = CounterSums::new(kinds.len());
        let number_of = |item: &ItemId| numbering.number_of(item);
        let mut daily = BTreeMap::new();
        for (item, count) in groups.iter().flat_map(|group| &group.items) {
            by_item.add_count([number_of(item)].into_iter(), count);
            if let Some(item) = number_of(item)
                && count.recent > 0.0
            {
                let none =
                    DailyCount { item, users: 0, day: count.recent_day, recent: 0.0, total: 0.0 };
                add_daily(daily.entry(item).or_insert(none), count);
            }
        }
        for (items, count) in groups.iter().flat_map(|group| &group.pairs) {
            by_item.add_count(items.iter().map(number_of), count);
        }
        for (hashes, count) in groups.iter().flat_map(|group| &group.kinds) {
            by_kind.add_count(hashes.iter().map(|hash| kinds.get(hash).copied()), count);
        }
        for count in daily.values_mut() {
            let former = by_item.singles.get(count.item as usize).map_or(0, |sum| sum.former_users);
            // A best seller with one buyer today does not rise. An event of yesterday counts half.
            count.users = count.users.max(former).min((2.0 * count.recent) as u32);
        }
        Self {
            orders: by_item.to_orders(),
            item_weights: by_item.singles.iter().map(|sum| sum.weight).collect(),
            kind_orders: by_kind.to_orders(),
            daily: daily.into_values().collect(),
        }
    }
}

fn add_daily(sum: &mut DailyCount, count: &GroupCount) {
    let day = sum.day.max(count.recent_day);
    let fade = |since: bailiwick_core::ids::UnixMillis| {
        (((since.0 - day.0) / bailiwick_core::time::DAY_MS) as f32).exp2()
    };
    sum.recent = sum.recent * fade(sum.day) + count.recent * fade(count.recent_day);
    sum.day = day;
    sum.users += count.unlinked_users;
    sum.total += count.weight;
}
