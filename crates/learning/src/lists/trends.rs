//! The items that users take now, and those that are new.
//!
//! "Now" is the time of the newest event that counts. So a history that is imported or replayed has trends too.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;

use super::history::TimedHistory;
use super::rough::round_count;

/// Only the users of this time count for a trend.
const WINDOW_MS: i64 = 3 * DAY_MS;
/// The parts of an event's weight, each with its half-life in days. Few events still count through the slow part.
const FADING_PARTS: [(f32, f32); 2] = [(0.8, 0.125), (0.2, 1.0)];
/// The mean weight of an event whose hour is not known, on its own day.
const DAY_WEIGHT: f32 = 0.4;
/// The most items that count as new.
const NEW_ITEMS_MAX: usize = 2000;
/// The age at which an item is no longer new.
const NEW_AGE_MAX_MS: i64 = 30 * DAY_MS;

/// The trend of one item.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct ItemTrend {
    pub item: u32,
    /// The number of users of the last three days. It is 0 below the floor, and so are the next two fields.
    pub users: u32,
    /// The sum of their faded events. Below the built-in `k_min`, the count of aggregate events is rounded.
    pub rate: f32,
    /// The rate as a share of all users that the item ever had, 0 to 1.
    pub liveliness: f32,
    /// 1 for an item of this moment, 1/2 after a day, 1/3 after two.
    pub novelty: f32,
}

/// The latest events of an item that have no link to their users.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DailyCount {
    pub item: u32,
    /// The number of users who are proven to be different.
    pub users: u32,
    /// The start of the day of the newest event.
    pub day: UnixMillis,
    /// The number of events, halved for each day before that one.
    pub recent: f32,
    /// The number of all events, as popularity weighs them.
    pub total: f32,
}

/// The trends of a domain at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ItemTrends {
    /// The trends, the highest rate first.
    trends: Vec<ItemTrend>,
    /// The place of each item in `trends`. An item without a trend has one beyond the end.
    places: Vec<u32>,
    /// The new items, the newest first.
    new_items: Vec<(u32, f32)>,
}

impl ItemTrends {
    /// Sorts and indexes trends. Equal ones keep their order.
    #[expect(clippy::indexing_slicing, reason = "`places` reaches to the highest item")]
    pub fn new(mut trends: Vec<ItemTrend>) -> Self {
        trends.sort_by(|a, b| b.rate.total_cmp(&a.rate));
        let item_count = trends.iter().map(|trend| trend.item as usize + 1).max();
        let mut places = vec![u32::MAX; item_count.unwrap_or_default()];
        for (place, trend) in (0..).zip(&trends) {
            places[trend.item as usize] = place;
        }
        let new = trends.iter().filter(|trend| trend.novelty > 0.0);
        let mut new_items: Vec<_> = new.map(|trend| (trend.item, trend.novelty)).collect();
        new_items.sort_by(|a, b| b.1.total_cmp(&a.1));
        Self { trends, places, new_items }
    }

    /// Returns all trends, the highest rate first.
    pub fn as_slice(&self) -> &[ItemTrend] {
        &self.trends
    }

    /// Returns the trend of an item, if it has one.
    #[inline]
    pub fn find(&self, item: u32) -> Option<&ItemTrend> {
        self.trends.get(*self.places.get(item as usize)? as usize)
    }

    /// Returns the items that users took lately, as far as `is_released` accepts them. The best one scores 1.
    pub fn list_rising(
        &self,
        is_released: impl Fn(&ItemTrend) -> bool + Clone,
    ) -> impl Iterator<Item = (u32, f32)> {
        let taken = self.trends.iter().take_while(|trend| trend.rate > 0.0);
        let released = taken.filter(move |trend| is_released(trend));
        let best = released.clone().next().map_or(1.0, |trend| trend.rate);
        released.map(move |trend| (trend.item, trend.rate / best))
    }

    /// Returns the new items with their novelty, the newest first.
    pub fn list_new(&self) -> impl Iterator<Item = (u32, f32)> {
        self.new_items.iter().copied()
    }
}

/// The events of a domain in the order of time. It gives the trends of any moment.
pub struct EventTimeline {
    events: Vec<(UnixMillis, u32)>,
    /// The time of each item's first event.
    first_times: Vec<Option<UnixMillis>>,
    user_counts: Vec<u32>,
    /// The dated items, the newest first.
    dates: Vec<(UnixMillis, u32)>,
    users_min: u32,
}

impl EventTimeline {
    /// Sorts the events of a catalog of `items`. `dates` has the time of each item's appearance, where it is known.
    pub fn new(
        items: usize,
        histories: &[TimedHistory<'_>],
        mut dates: Vec<(UnixMillis, u32)>,
        users_min: u32,
    ) -> Self {
        let events = histories.iter().flat_map(|history| history.events());
        let mut events: Vec<_> = events.map(|(item, at)| (at, item)).collect();
        events.sort_unstable();
        let mut first_times = vec![None; items];
        for &(at, item) in events.iter().rev() {
            if let Some(first) = first_times.get_mut(item as usize) {
                *first = Some(at);
            }
        }
        let user_counts = super::history::count_users(items, histories, users_min);
        // An item is at least as old as its first event. Below the floor, that event must change nothing.
        for (date, item) in
            dates.iter_mut().filter(|(_, item)| user_counts.get(*item as usize) > Some(&0))
        {
            *date = first_times
                .get(*item as usize)
                .copied()
                .flatten()
                .map_or(*date, |first| first.min(*date));
        }
        dates.sort_by_key(|(date, _)| std::cmp::Reverse(*date));
        Self { events, first_times, user_counts, dates, users_min }
    }

    /// Returns the time of the newest event of an item with enough users. Any other would show in all scores.
    pub fn newest_time(&self) -> Option<UnixMillis> {
        let is_released = |item: u32| self.user_counts.get(item as usize) > Some(&0);
        self.events.iter().rfind(|(_, item)| is_released(*item)).map(|(at, _)| *at)
    }

    /// Returns whether an item's first event came after `moment`, so that it may not have existed yet.
    pub fn is_later(&self, item: u32, moment: UnixMillis) -> bool {
        self.first_times.get(item as usize).copied().flatten().is_some_and(|first| first > moment)
    }

    /// Returns the time and the item of each event, oldest first.
    pub fn events(&self) -> &[(UnixMillis, u32)] {
        &self.events
    }

    /// Returns the trends as they were at `moment`. Items that are dated after `dated_until` did not exist.
    #[expect(clippy::indexing_slicing, reason = "the bounds are partition points of sorted lists")]
    pub fn trends_at(
        &self,
        moment: UnixMillis,
        dated_until: UnixMillis,
        daily: &[DailyCount],
    ) -> ItemTrends {
        let window_start = moment.plus_ms(-WINDOW_MS);
        let start = self.events.partition_point(|(at, _)| *at <= window_start);
        let end = self.events.partition_point(|(at, _)| *at <= moment);
        let mut sums: BTreeMap<u32, TrendSums> = BTreeMap::new();
        for &(at, item) in &self.events[start..end] {
            let own = sums.entry(item).or_default();
            own.add_event(age_in_days(at, moment));
            own.total = self.user_counts.get(item as usize).copied().unwrap_or_default() as f32;
        }
        sums.retain(|_, own| own.users >= self.users_min);
        for count in daily {
            if count.day <= window_start || count.users < self.users_min {
                continue;
            }
            let own = sums.entry(count.item).or_default();
            let weight = DAY_WEIGHT * (-age_in_days(count.day, moment).floor()).exp2();
            let rough_users = round_count(count.users.min(count.recent as u32), self.users_min);
            own.rate += weight * count.recent;
            own.rough_rate += weight * rough_users as f32;
            // The linked users may be the same people.
            own.users = own.users.max(count.users);
            own.total = own.total.max(count.total);
        }
        let first_existing = self.dates.partition_point(|(date, _)| *date > dated_until);
        let new = self.dates[first_existing..].iter().take(NEW_ITEMS_MAX);
        let mut all = Vec::with_capacity(sums.len());
        for &(date, item) in new.take_while(|(date, _)| *date > moment.plus_ms(-NEW_AGE_MAX_MS)) {
            let trend = sums.remove(&item).unwrap_or_default().to_trend(item);
            all.push(ItemTrend { novelty: 1.0 / (1.0 + age_in_days(date, moment)), ..trend });
        }
        all.extend(sums.into_iter().map(|(item, own)| own.to_trend(item)));
        ItemTrends::new(all)
    }
}

fn age_in_days(at: UnixMillis, now: UnixMillis) -> f32 {
    now.0.saturating_sub(at.0).max(0) as f32 / DAY_MS as f32
}

/// The recent events of one item.
#[derive(Default)]
struct TrendSums {
    users: u32,
    rate: f32,
    /// The rate with a rounded count of aggregate events.
    rough_rate: f32,
    /// The number of all users that the item ever had.
    total: f32,
}

impl TrendSums {
    fn add_event(&mut self, age_days: f32) {
        let fade = |(part, half_life): (f32, f32)| part * (-age_days / half_life).exp2();
        let weight: f32 = FADING_PARTS.into_iter().map(fade).sum();
        self.rate += weight;
        self.rough_rate += weight;
        self.users += 1;
    }

    fn to_trend(&self, item: u32) -> ItemTrend {
        let is_exact = self.users >= LimitKind::KMin.built_in();
        ItemTrend {
            item,
            users: self.users,
            rate: if is_exact { self.rate } else { self.rough_rate },
            liveliness: (self.rate / self.total.max(1.0)).min(1.0),
            novelty: 0.0,
        }
    }
}
