//! Adds up the pairs in the baskets and counters of all groups. It takes one item at a time, so only the result grows
//! with the number of pairs.
//!
//! INVARIANT: users add up within one day of a group, and over groups. Those of different days may be the same people.
//! So may those of a counter and of a basket, and those before and after a division.

use std::collections::BTreeMap;

use bailiwick_core::policy::SupportFloor;
use bailiwick_learning::{ItemNumbering, OrderCounts, OrderPair};
use bailiwick_proto::store::BasketLine;

use super::baskets::{BasketBuyer, CountedBasket};
use super::{GroupCount, GroupCounts};
use crate::rows::counters::decayed;

/// A pair in an order of `n` lines weighs `(2 / n)^SIZE_EXPONENT`.
const SIZE_EXPONENT: f32 = 0.75;
/// Beyond this many pairs, about 100 MB, those below the least floor are left out.
const RARE_PAIRS_MAX: usize = 4_000_000;

/// Returns the pairs of items in aggregate orders, sorted. The pair `[item, item]` has the item's own orders.
pub fn sum_item_pairs(groups: &[GroupCounts], numbering: &ItemNumbering) -> Vec<OrderPair> {
    let mut index = PairIndex::new(numbering.len(), groups);
    for (group, counts) in (0..).zip(groups) {
        for (items, count) in &counts.pairs {
            index.add_counter(group, count, items.iter().map(|item| numbering.number_of(item)));
        }
        index.add_baskets(group, counts, |line| NumberedLine {
            number: line.item.parse().ok().and_then(|item| numbering.number_of(&item)),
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
    pairs.sort_unstable_by_key(|pair| pair.items);
    pairs
}

/// Returns the aggregate orders by kind. `kinds` has the number of each kind, by its hash. The pair `[kind, kind]` has
/// the orders with two items of that kind.
pub fn sum_kind_orders(groups: &[GroupCounts], kinds: &BTreeMap<u64, u32>) -> OrderCounts {
    let mut index = PairIndex::new(kinds.len(), groups);
    let number_of = |hash: &u64| kinds.get(hash).copied();
    for (group, counts) in (0..).zip(groups) {
        for (hashes, count) in &counts.kinds {
            index.add_counter(group, count, hashes.iter().map(number_of));
        }
        index.add_baskets(group, counts, |line| NumberedLine {
            number: line.kind.as_ref().and_then(number_of),
            repeats: line.kind_repeats,
        });
    }
    let PairSums { pairs, singles } = index.sum_pairs();
    OrderCounts { pairs, item_users: singles.iter().map(|single| single.users).collect() }
}

/// An item or a kind in a basket. It has no number if the catalog lacks it.
struct NumberedLine {
    number: Option<u32>,
    repeats: u64,
}

/// A basket, or a counter as a basket of its one or two parts.
struct PairSource<'a> {
    group: u32,
    row: SourceRow<'a>,
    weight: f32,
    lines: Box<[NumberedLine]>,
}

enum SourceRow<'a> {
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
}

#[derive(Default)]
struct PairSums {
    pairs: Vec<OrderPair>,
    singles: Vec<OrderPair>,
}

impl<'a> PairIndex<'a> {
    fn new(count: usize, groups: &[GroupCounts]) -> Self {
        let days = groups.iter().flat_map(|group| &group.baskets).map(|basket| basket.order_day);
        Self {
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
        let lines = numbers.map(|number| NumberedLine { number, repeats: 0 }).collect();
        self.add_source(PairSource {
            group,
            row: SourceRow::Counter(count),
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
            let by_size = (2.0 / basket.line_count.max(2) as f32).powf(SIZE_EXPONENT);
            let weight = by_size * decayed((self.newest_day - basket.order_day).into()) as f32;
            let lines = basket.lines.iter().map(&number_line).collect();
            self.add_source(PairSource { group, row: SourceRow::Basket(basket), weight, lines });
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
        let mut partners =
            PartnerSums { sums: vec![None; self.postings.len()], numbers: Vec::new() };
        for (one, postings) in (0..).zip(&self.postings) {
            let mut single = PairSum::default();
            for posting in postings {
                self.add_line(posting, &mut single, &mut partners);
            }
            sums.singles.push(single.into_pair([one, one]));
            sums.pairs
                .extend(partners.take_pairs(one).filter(|pair| keeps_rare || is_common(pair)));
            if keeps_rare && sums.pairs.len() > RARE_PAIRS_MAX {
                keeps_rare = false;
                sums.pairs.retain(is_common);
            }
        }
        sums
    }

    /// Adds a line to its own sum, and to those of its pairs with higher numbers.
    fn add_line(&self, posting: &LinePosting, single: &mut PairSum, partners: &mut PartnerSums) {
        let Some(source) = self.sources.get(posting.source as usize) else { return };
        let Some(own) = source.lines.get(posting.position as usize) else { return };
        let is_repeat = |line: &NumberedLine, position: u32| line.repeats >> position & 1 == 1;
        if matches!(source.row, SourceRow::Basket(_)) || source.lines.len() == 1 {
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

/// The sums of one number's pairs, by the other number.
struct PartnerSums {
    sums: Vec<Option<PairSum>>,
    /// The numbers that have a sum.
    numbers: Vec<u32>,
}

impl PartnerSums {
    fn open_sum(&mut self, number: u32) -> Option<&mut PairSum> {
        let sum = self.sums.get_mut(number as usize)?;
        if sum.is_none() {
            self.numbers.push(number);
        }
        Some(sum.get_or_insert_default())
    }

    fn take_pairs(&mut self, one: u32) -> impl Iterator<Item = OrderPair> {
        let Self { sums, numbers } = self;
        numbers.sort_unstable();
        numbers.drain(..).filter_map(move |other| {
            Some(sums.get_mut(other as usize)?.take()?.into_pair([one, other]))
        })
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
            SourceRow::Basket(_) if is_repeat => {}
            SourceRow::Basket(basket) => self.add_basket(basket),
            SourceRow::Counter(count) => {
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
            self.group_orders *= decayed(i64::from(basket.counted_day) - i64::from(day)) as f32;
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
            }
        };
        let baskets = (0..20_000).map(build_basket).collect();
        let group =
            GroupCounts { items: Vec::new(), pairs: Vec::new(), kinds: Vec::new(), baskets };
        let mut pairs = sum_item_pairs(&[group], &numbering);
        pairs.retain(|pair| pair.items[0] != pair.items[1]);
        let users = || pairs.iter().map(|pair| pair.users);
        assert_eq!((users().min(), users().max()), (Some(3), Some(20_000)));
    }
}
