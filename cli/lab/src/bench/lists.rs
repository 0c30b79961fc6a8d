//! `bailiwick bench lists`: measures one build of a domain's lists and trends from made-up histories.

use std::collections::BTreeSet;
use std::time::Instant;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::SupportFloor;
use bailiwick_core::rng::SplitMix64;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{
    CountedItem, DomainLists, DomainOrders, EventTimeline, LearningError, OrderCounts, Purchase,
    TimedHistory,
};
use clap::Args;

use crate::memory::memory_peak_bytes;

/// The longest history. The mean one has about 36 items, and half of them have fewer than 14.
const HISTORY_ITEMS_MAX: f64 = 200.0;
const SPAN_MS: i64 = 90 * DAY_MS;
const CLICK_MS: i64 = 60_000;
const KIND_ITEMS: u32 = 100;

/// Measure one build of a domain's lists, in this process and on one thread.
#[derive(Debug, Args)]
pub struct ListsArgs {
    /// Number of made-up events.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..=100_000_000))]
    events: u32,
    /// Number of items.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u32).range(2..=10_000_000))]
    items: u32,
    /// Count each history as one order too.
    #[arg(long)]
    orders: bool,
}

impl ListsArgs {
    /// Builds the lists, and returns a line with the time and the memory.
    pub fn run(&self) -> Result<String, LearningError> {
        let users = self.make_users();
        let items = self.items as usize;
        let floor = SupportFloor::default();
        let histories: Vec<_> =
            users.iter().map(|(items, times)| TimedHistory { items, times }).collect();
        let began = Instant::now();
        let now = UnixMillis(SPAN_MS);
        let mut lists = DomainLists::build(items, &histories, floor)?;
        if self.orders {
            lists = self.add_orders(lists, &histories);
        }
        let timeline = EventTimeline::new(items, &histories, Vec::new(), floor.item_min);
        std::hint::black_box(timeline.trends_at(now, now, &[]));
        let seconds = began.elapsed().as_secs_f64();
        let listed =
            (0..self.items).filter(|item| !lists.next.neighbors_of(*item).is_empty()).count();
        let memory = memory_peak_bytes().map(|bytes| format!(", peak memory {} MiB", bytes >> 20));
        Ok(format!(
            "{} events of {} users: lists for {listed} items in {seconds:.1} s{}",
            self.events,
            users.len(),
            memory.unwrap_or_default()
        ))
    }

    fn add_orders(&self, lists: DomainLists, histories: &[TimedHistory<'_>]) -> DomainLists {
        let to_item =
            |item| CountedItem { kind: Some(item / KIND_ITEMS), ..CountedItem::default() };
        let to_order =
            |own: &TimedHistory<'_>| own.events().map(|(item, at)| Purchase { at, item }).collect();
        let uncounted = OrderCounts { pairs: Vec::new(), item_users: vec![0; self.items as usize] };
        lists.with_orders(&DomainOrders {
            items: &(0..self.items).map(to_item).collect::<Vec<_>>(),
            by_item: &uncounted,
            by_kind: &uncounted,
            customers: &histories.iter().map(to_order).collect::<Vec<_>>(),
        })
    }

    /// Makes the histories. The `n`th item is taken in proportion to `1 / n`, or because it lies near the item before.
    fn make_users(&self) -> Vec<(Vec<u32>, Vec<UnixMillis>)> {
        let mut rng = SplitMix64::new(1);
        let mut users = Vec::new();
        let mut left = self.events as usize;
        while left > 0 {
            let length = (HISTORY_ITEMS_MAX.powf(rng.next_f64()) as usize)
                .min(left)
                .min(self.items as usize / 2);
            let mut taken = BTreeSet::new();
            let mut items = Vec::new();
            while items.len() < length {
                let item = match items.last() {
                    Some(before) if rng.next_index(2) == 0 => {
                        (before + 1 + rng.next_index(20) as u32) % self.items
                    }
                    _ => f64::from(self.items).powf(rng.next_f64()) as u32 - 1,
                };
                items.extend(taken.insert(item).then_some(item));
            }
            let start = (rng.next_f64() * SPAN_MS as f64) as i64;
            let times = (0..length as i64).map(|click| UnixMillis(start + click * CLICK_MS));
            users.push((items, times.collect()));
            left -= length;
        }
        users
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_made_up_histories_have_the_asked_events_and_give_lists() {
        let args = ListsArgs { events: 5000, items: 50, orders: true };
        assert_eq!(args.make_users().iter().map(|(items, _)| items.len()).sum::<usize>(), 5000);
        assert!(args.run().unwrap().contains("lists for 50 items"));
    }
}
