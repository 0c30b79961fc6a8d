//! Adds up the pairs in the baskets and counters of all groups. It takes one item at a time, so only the result grows
//! with the number of pairs.
//!
//! INVARIANT: users add up within one day of a group, and over groups. Those of different days may be the same people.
//! So may those of a counter and of a basket, and those before and after a division.

use std::collections::BTreeMap;

use bailiwick_core::ids::ItemId;
use bailiwick_core::policy::SupportFloor;
use bailiwick_learning::{ItemNumbering, OrderCounts, OrderPair, PartnerSums, weigh_order_size};
use bailiwick_proto::store::BasketLine;

use crate::read::{BasketBuyer, CountedBasket, GroupCount, GroupCounts};
use crate::records::counters::fade_slowly;

/// Beyond this many pairs, about 100 MB, those below the least floor are left out.
const RARE_PAIRS_MAX: usize = 4_000_000;

/// The aggregate orders of one witness.
#[derive(Clone, Copy)]
pub(crate) struct WitnessedOrders<'a> {
    pub(crate) groups: &'a [GroupCounts],
    /// True for those of browsers. Counters are the shop's confirmation.
    pub(crate) is_unconfirmed: bool,
    /// Tells the items that count neither for themselves nor for their kind.
    pub(crate) is_sensitive: &'a dyn Fn(&str) -> bool,
}

impl WitnessedOrders<'_> {
    /// Returns the pairs of items, sorted. The pair `[item, item]` has the item's own orders.
    pub(crate) fn sum_item_pairs(self, numbering: &ItemNumbering) -> Vec<OrderPair> {
        let mut index = PairIndex::new(numbering.count_slots(), self);
        let number_of = |item: &ItemId| {
            if (self.is_sensitive)(item.as_str()) { None } else { numbering.find_slot(item) }
        };
        for (group, counts) in (0..).zip(self.groups) {
            for (items, count) in &counts.pairs {
                index.add_counter(group, count, items.iter().map(number_of));
            }
            index.add_baskets(group, counts, |line| NumberedLine {
                number: line.item.parse().ok().and_then(|item| number_of(&item)),
                repeats: line.item_repeats,
            });
        }
        let PairSums { mut pairs, mut singles } = index.sum_pairs();
        // A counter has no weight of its items. Each was in at least as many orders as its heaviest pair.
        for pair in &pairs {
            for item in pair.items {
                if let Some(single) = singles.get_mut(item as usize) {
                    single.weight = single.weight.max(pair.weight);
                }
            }
        }
        pairs.extend(singles.into_iter().filter(|single| single.weight > 0.0));
        join_former_ids(pairs, numbering)
    }

    /// Returns the orders by kind, sorted. `kinds` has the number of each kind, by its hash. The pair `[kind, kind]` has
    /// the orders with two items of that kind.
    pub(crate) fn sum_kind_orders(self, kinds: &BTreeMap<u64, u32>) -> OrderCounts {
        let mut index = PairIndex::new(kinds.len(), self);
        let number_of = |hash: &u64| kinds.get(hash).copied();
        for (group, counts) in (0..).zip(self.groups) {
            for (hashes, count) in &counts.kinds {
                index.add_counter(group, count, hashes.iter().map(number_of));
            }
            index.add_baskets(group, counts, |line| NumberedLine {
                number: if (self.is_sensitive)(&line.item) {
                    None
                } else {
                    line.kind.as_ref().and_then(number_of)
                },
                repeats: line.kind_repeats,
            });
        }
        let PairSums { pairs, singles } = index.sum_pairs();
        OrderCounts { pairs, item_users: singles.iter().map(|single| single.users).collect() }
    }
}

/// Turns pairs of slots into sorted pairs of items. The same people may have bought an item under two of its ids, so the
/// larger number of users holds.
fn join_former_ids(mut pairs: Vec<OrderPair>, numbering: &ItemNumbering) -> Vec<OrderPair> {
    let to_numbers = |pair: &OrderPair| pair.items.map(|slot| numbering.slot_to_number(slot));
    // An order with two ids of one item has no pair of them.
    pairs.retain(|pair| {
        let [one, other] = to_numbers(pair);
        one != other || pair.items == [pair.items[0]; 2]
    });
    for pair in &mut pairs {
        pair.items = to_numbers(pair);
        pair.items.sort_unstable();
    }

    pairs.sort_by_key(|pair| pair.items);
    pairs.dedup_by(|pair, kept| {
        let is_same = pair.items == kept.items;
        if is_same {
            kept.users = kept.users.max(pair.users);
            kept.joint_users = kept.joint_users.max(pair.joint_users);
            kept.orders += pair.orders;
            kept.weight += pair.weight;
        }
        is_same
    });
    pairs
}

#[cfg(test)]
impl<'a> WitnessedOrders<'a> {
    pub(crate) fn from_shop(groups: &'a [GroupCounts]) -> Self {
        Self { groups, is_unconfirmed: false, is_sensitive: &|_| false }
    }
}

/// An item or a kind in a basket. It has no number if the catalog lacks it.
struct NumberedLine {
    number: Option<u32>,
    repeats: u64,
}

/// A basket, or a counter as a basket of its one or two parts.
struct PairSource<'a> {
    group: u32,
    row: SourceRecord<'a>,
    weight: f32,
    lines: Box<[NumberedLine]>,
}

enum SourceRecord<'a> {
    Basket(&'a CountedBasket),
    Counter(&'a GroupCount),
}

/// The place of one line.
#[derive(Clone)]
struct LinePosting {
    source: u32,
    position: u32,
}

/// The sources in the order of groups and days, and the lines of each number.
struct PairIndex<'a> {
    sources: Vec<PairSource<'a>>,
    postings: Vec<Vec<LinePosting>>,
    newest_day: u32,
    is_unconfirmed: bool,
}

#[derive(Default)]
struct PairSums {
    pairs: Vec<OrderPair>,
    singles: Vec<OrderPair>,
}

impl<'a> PairIndex<'a> {
    fn new(count: usize, orders: WitnessedOrders<'_>) -> Self {
        let WitnessedOrders { groups, is_unconfirmed, .. } = orders;
        let baskets = groups.iter().flat_map(|group| &group.baskets);
        let days = baskets.filter(|it| it.is_unconfirmed == is_unconfirmed).map(|it| it.order_day);
        Self {
            is_unconfirmed,
            sources: Vec::new(),
            postings: vec![Vec::new(); count],
            newest_day: days.max().unwrap_or_default(),
        }
    }

    fn add_counter(
        &mut self,
        group: u32,
        count: &'a GroupCount,
        numbers: impl Iterator<Item = Option<u32>>,
    ) {
        if self.is_unconfirmed {
            return;
        }
        let lines = numbers.map(|number| NumberedLine { number, repeats: 0 }).collect();
        self.add_source(PairSource {
            group,
            row: SourceRecord::Counter(count),
            weight: count.weight,
            lines,
        });
    }

    fn add_baskets(
        &mut self,
        group: u32,
        counts: &'a GroupCounts,
        number_line: impl Fn(&BasketLine) -> NumberedLine,
    ) {
        for basket in &counts.baskets {
            if basket.is_unconfirmed != self.is_unconfirmed {
                continue;
            }
            let by_size = weigh_order_size(basket.line_count as usize);
            let weight = by_size * fade_slowly((self.newest_day - basket.order_day).into()) as f32;
            let lines = basket.lines.iter().map(&number_line).collect();
            self.add_source(PairSource { group, row: SourceRecord::Basket(basket), weight, lines });
        }
    }

    fn add_source(&mut self, source: PairSource<'a>) {
        for (position, line) in (0..).zip(&source.lines) {
            if let Some(postings) = line.number.and_then(|it| self.postings.get_mut(it as usize)) {
                postings.push(LinePosting { source: self.sources.len() as u32, position });
            }
        }
        self.sources.push(source);
    }

    fn sum_pairs(self) -> PairSums {
        let pair_min = SupportFloor::default().pair_min;
        let is_common = |pair: &OrderPair| pair.users.max(pair.joint_users) >= pair_min;
        let mut keeps_rare = true;
        let mut sums = PairSums::default();
        let mut partners = PartnerSums::new(self.postings.len());
        for (one, postings) in (0..).zip(&self.postings) {
            let mut single = PairSum::default();
            for posting in postings {
                self.add_line(posting, &mut single, &mut partners);
            }
            sums.singles.push(single.into_pair([one, one]));
            let pairs = partners.take_sums().map(|(other, sum)| sum.into_pair([one, other]));
            sums.pairs.extend(pairs.filter(|pair| keeps_rare || is_common(pair)));
            if keeps_rare && sums.pairs.len() > RARE_PAIRS_MAX {
                keeps_rare = false;
                sums.pairs.retain(is_common);
            }
        }
        sums
    }

    /// Adds a line to its own sum, and to those of its pairs with higher numbers.
    fn add_line(
        &self,
        posting: &LinePosting,
        single: &mut PairSum,
        partners: &mut PartnerSums<PairSum>,
    ) {
        let Some(source) = self.sources.get(posting.source as usize) else { return };
        let Some(own) = source.lines.get(posting.position as usize) else { return };
        let is_repeat = |line: &NumberedLine, position: u32| line.repeats >> position & 1 == 1;
        if matches!(source.row, SourceRecord::Basket(_)) || source.lines.len() == 1 {
            single.add_source(source, is_repeat(own, posting.position));
        }
        for (position, other) in (0..).zip(&source.lines) {
            if (other.number, position) > (own.number, posting.position)
                && let Some(sum) = other.number.and_then(|number| partners.open_sum(number))
            {
                // The later line has the pair's bit.
                let later = if position > posting.position { other } else { own };
                sum.add_source(source, is_repeat(later, position.min(posting.position)));
            }
        }
    }
}

/// The running sum of one pair. Its sources must come in the order of groups and days.
#[derive(Clone, Default)]
struct PairSum {
    group: u32,
    day: Option<u32>,
    users: UserSum,
    former_users: UserSum,
    joint_users: u32,
    /// The orders in this group's baskets, halved for every 30 days before `day`.
    group_orders: f32,
    other_orders: f32,
    weight: f32,
}

#[derive(Clone, Default)]
struct UserSum {
    of_day: u32,
    of_group: u32,
    of_other_groups: u32,
}

impl PairSum {
    fn add_source(&mut self, source: &PairSource<'_>, is_repeat: bool) {
        self.weight += source.weight;
        if self.group != source.group {
            self.end_group();
            self.group = source.group;
        }
        match source.row {
            SourceRecord::Basket(_) if is_repeat => {}
            SourceRecord::Basket(basket) => self.add_basket(basket),
            SourceRecord::Counter(count) => {
                self.users.of_group = self.users.of_group.max(count.users);
                self.former_users.of_group = self.former_users.of_group.max(count.former_users);
                self.joint_users = self.joint_users.max(count.joint_users);
                self.other_orders += count.weight;
            }
        }
    }

    fn add_basket(&mut self, basket: &CountedBasket) {
        if let Some(day) = self.day.replace(basket.counted_day)
            && day != basket.counted_day
        {
            self.group_orders *= fade_slowly(i64::from(basket.counted_day) - i64::from(day)) as f32;
            self.users.of_day = 0;
            self.former_users.of_day = 0;
        }
        self.group_orders += 1.0;
        let users = match basket.buyer {
            BasketBuyer::Current => &mut self.users,
            BasketBuyer::Former => &mut self.former_users,
            BasketBuyer::Unproven => return,
        };
        users.of_day += 1;
        users.of_group = users.of_group.max(users.of_day);
    }

    fn end_group(&mut self) {
        for users in [&mut self.users, &mut self.former_users] {
            users.of_other_groups += std::mem::take(&mut users.of_group);
            users.of_day = 0;
        }
        self.other_orders += std::mem::take(&mut self.group_orders);
        self.day = None;
    }

    fn into_pair(mut self, items: [u32; 2]) -> OrderPair {
        self.end_group();
        let users = self.users.of_other_groups.max(self.former_users.of_other_groups);
        let orders = (self.other_orders.round() as u32).max(users.min(1));
        OrderPair { items, users, orders, joint_users: self.joint_users, weight: self.weight }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::rng::hash_text;

    use super::*;

    #[test]
    #[ignore = "slow"]
    fn a_million_lines_in_large_orders_keep_only_their_common_pairs() {
        let numbering = ItemNumbering::new(
            (0..100_000).map(|item| item.to_string().parse().unwrap()).collect(),
        );
        let build_basket = |order: u32| {
            let build_line = |line: u64| {
                let drawn = hash_text(&format!("{order} {line} item")) % 1999;
                let item = line + if line < 2 { 0 } else { drawn * 50 };
                BasketLine { item: item.to_string(), ..BasketLine::default() }
            };
            let lines = (0..50).map(build_line).collect();
            CountedBasket {
                lines,
                line_count: 50,
                order_day: 1,
                counted_day: 1,
                buyer: BasketBuyer::Current,
                is_unconfirmed: false,
            }
        };
        let baskets = (0..20_000).map(build_basket).collect();
        let group = GroupCounts { baskets, ..GroupCounts::default() };
        let mut pairs = WitnessedOrders::from_shop(&[group]).sum_item_pairs(&numbering);
        pairs.retain(|pair| pair.items[0] != pair.items[1]);
        let users = || pairs.iter().map(|pair| pair.users);
        assert_eq!((users().min(), users().max()), (Some(3), Some(20_000)));
    }
}
