//! Adds up the items' counters of all groups. A user is in one group only, so their users add up too.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{DailyCount, ItemNumbering, count_proven_users};

use crate::read::GroupCount;
use crate::records::counters::fade_count;

/// The sum of one item's counters.
#[derive(Clone, Copy, Default)]
pub(super) struct ItemSum {
    total: GroupCount,
    /// The sum of those that have aggregate events with a day.
    daily: Option<DailyCount>,
}

/// Returns the sum of each item, by its number. The weights fade until the day `today`.
pub(super) fn sum_items<'a>(
    counters: impl Iterator<Item = &'a (ItemId, GroupCount)>,
    numbering: &ItemNumbering,
    today: i64,
) -> Vec<ItemSum> {
    let mut sums = vec![ItemSum::default(); numbering.count_slots()];
    for (item, count) in counters {
        if let Some(slot) = numbering.find_slot(item)
            && let Some(sum) = sums.get_mut(slot as usize)
        {
            let item = numbering.slot_to_number(slot);
            let left = fade_count(today - count.day) as f32;
            let weight = count.weight * left;
            sum.add_count(item, &GroupCount { weight, unplayed: count.unplayed * left, ..*count });
        }
    }

    let former_sums = sums.split_off(numbering.len());
    for (slot, former) in (numbering.len() as u32..).zip(&former_sums) {
        if let Some(sum) = sums.get_mut(numbering.slot_to_number(slot) as usize) {
            sum.add_former_id(former);
        }
    }
    sums
}

impl ItemSum {
    /// Adds the weights of another id of the item. Its people may be the same, so the larger number holds.
    fn add_former_id(&mut self, former: &Self) {
        let weight = self.total.weight + former.total.weight;
        let unplayed = self.total.unplayed + former.total.unplayed;
        let larger = if former.count_people(0) > self.count_people(0) { former } else { &*self };
        self.total = GroupCount { weight, unplayed, ..larger.total };

        let Some(other) = former.daily else { return };
        let none = DailyCount { users: 0, recent: 0.0, total: 0.0, ..other };
        let daily = self.daily.get_or_insert(none);
        let count = GroupCount {
            weight: other.total,
            recent: other.recent,
            recent_day: other.day,
            ..GroupCount::default()
        };
        add_daily(daily, &count);
        daily.users = daily.users.max(other.users);
    }

    fn add_count(&mut self, item: u32, count: &GroupCount) {
        self.total.users += count.users;
        self.total.linked_users += count.linked_users;
        self.total.unlinked_users += count.unlinked_users;
        self.total.former_users += count.former_users;
        self.total.joint_users += count.joint_users;
        self.total.weight += count.weight;
        self.total.unplayed += count.unplayed;
        if count.recent > 0.0 {
            let none =
                DailyCount { item, users: 0, day: count.recent_day, recent: 0.0, total: 0.0 };
            add_daily(self.daily.get_or_insert(none), count);
        }
    }

    /// Returns the people who are proven to be different. A purchase that was linked after it was counted is in one of
    /// the `histories`, and in no counter of linked users.
    pub(super) fn count_people(&self, histories: u32) -> u32 {
        let linked = self.total.linked_users.max(histories);
        let unlinked = self.total.unlinked_users.max(self.total.former_users);
        self.total.users.max(count_proven_users(linked, unlinked, self.total.joint_users))
    }

    pub(super) fn weight(&self) -> f32 {
        self.total.weight
    }

    /// Returns the mean share of the item's plays, if one of them is unfinished.
    pub(super) fn find_played_share(&self) -> Option<f32> {
        let GroupCount { weight, unplayed, .. } = self.total;
        (unplayed > 0.0).then(|| weight / (weight + unplayed))
    }

    pub(super) fn find_daily(&self) -> Option<DailyCount> {
        let daily = self.daily?;
        // A best seller with one buyer today does not rise. An event of yesterday counts half.
        let users = daily.users.max(self.total.former_users).min((2.0 * daily.recent) as u32);
        Some(DailyCount { users, ..daily })
    }
}

fn add_daily(sum: &mut DailyCount, count: &GroupCount) {
    let day = sum.day.max(count.recent_day);
    let fade = |since: UnixMillis| (((since.0 - day.0) / DAY_MS) as f32).exp2();
    sum.recent = sum.recent * fade(sum.day) + count.recent * fade(count.recent_day);
    sum.day = day;
    sum.users += count.unlinked_users;
    sum.total += count.weight;
}
