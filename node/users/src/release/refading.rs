//! Lets the linked users of each item fade by the half-life that the domain's histories speak for.
//!
//! A counter has one sum that halves in ten days, and no longer knows its events. The histories do, so their part of that
//! sum is replaced.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{DEFAULT_HALF_LIFE_DAYS, choose_half_life, fade_purchase};

use crate::training::UserHistory;

/// The users of one item in the histories, faded by both half-lives.
#[derive(Clone, Copy, Default)]
pub(super) struct HistoryWeight {
    as_counted: f32,
    as_learned: f32,
}

impl HistoryWeight {
    /// Returns a counter's weight under the learned half-life. `played_share` is the part of a play that it has counted.
    pub(super) fn refade(self, counted: f32, played_share: Option<f32>) -> f32 {
        let share = played_share.unwrap_or(1.0);
        (counted - share * self.as_counted).max(0.0) + share * self.as_learned
    }
}

/// Returns the weight of each item on the day `today`. It is empty if the counters' half-life is the best one. Items that
/// `is_supported` rejects have no say.
pub(super) fn weigh_histories(
    item_count: usize,
    users: &[UserHistory],
    is_supported: impl Fn(u32) -> bool,
    today: i64,
) -> Vec<HistoryWeight> {
    let list_events = |user: &UserHistory| {
        let events = user.timed().events();
        events.filter(|(item, _)| is_supported(*item) && !user.skipped.contains(item)).collect()
    };
    let events: Vec<Vec<_>> = users.iter().map(list_events).collect();
    let half_life_days = choose_half_life(item_count, &events);
    if half_life_days == DEFAULT_HALF_LIFE_DAYS {
        return Vec::new();
    }

    let mut weights = vec![HistoryWeight::default(); item_count];
    let today = UnixMillis(today * DAY_MS);
    for (item, at) in events.into_iter().flatten() {
        let day = UnixMillis(at.0 - at.0.rem_euclid(DAY_MS));
        if let Some(weight) = weights.get_mut(item as usize) {
            weight.as_counted += fade_purchase(day, today, DEFAULT_HALF_LIFE_DAYS);
            weight.as_learned += fade_purchase(day, today, half_life_days);
        }
    }
    weights
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_classic_gets_its_old_users_back_and_keeps_its_aggregate_events() {
        // The item 0 has 200 users on the first day, and is wanted again on the last. The item 1 had a short fashion.
        let visits = [(0, 0, 200), (1, 89, 40), (0, 90, 60)];
        let to_users = |(item, day, count)| {
            let user = UserHistory {
                tag: 0,
                home: "US".parse().unwrap(),
                items: vec![item],
                times: vec![UnixMillis(day * DAY_MS)],
                purchases: Vec::new(),
                return_share: None,
                has_plays: false,
                skipped: Default::default(),
                uncounted: Default::default(),
            };
            vec![user; count]
        };
        let users: Vec<_> = visits.into_iter().flat_map(to_users).collect();
        let classic = weigh_histories(2, &users, |_| true, 90)[0];
        let counted = 200.0 / 512.0 + 60.0;
        let refaded = classic.refade(counted, None);
        assert!((refaded - (200.0 * 0.5_f32.powf(0.9) + 60.0)).abs() < 0.1, "{refaded}");
        assert!((classic.refade(counted + 7.0, None) - refaded - 7.0).abs() < 0.1);
        assert!(
            weigh_histories(2, &users, |item| item == 0, 90).is_empty(),
            "a rare item has no say"
        );
    }
}
