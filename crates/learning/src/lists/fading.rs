//! Chooses how fast a domain's events fade. Fashion is old after a month, while a classic sells for years.

use bailiwick_core::ids::UnixMillis;

use super::purchases::fade_purchase;
use crate::neighbors::{Neighbor, keep_heaviest};

/// The half-life of counters, and of all else until held-back events speak for another.
pub const DEFAULT_HALF_LIFE_DAYS: f32 = 10.0;
/// The last of them hardly fades within the time for which events are kept.
const OTHER_HALF_LIVES_DAYS: [f32; 4] = [3.0, 30.0, 100.0, 1000.0];
/// One event in five is held back.
const EVENTS_PER_HELD_BACK: usize = 5;
const TESTED_USERS_MIN: usize = 50;
/// The length of the ranking that is judged.
const RANKED_ITEMS: usize = 50;
/// Another half-life must gain this many standard errors, so that chance changes no order.
const ERRORS_MIN: f32 = 2.0;

/// Returns the half-life under which the earlier events best predict the items of the latest ones. `users` has the events
/// of each user, and must have no item below the floor.
#[expect(clippy::indexing_slicing, reason = "the events have only items of the catalog")]
pub fn choose_half_life(item_count: usize, users: &[Vec<(u32, UnixMillis)>]) -> f32 {
    let mut times: Vec<_> = users.iter().flatten().map(|(_, at)| *at).collect();
    if users.len() < TESTED_USERS_MIN || times.len() < EVENTS_PER_HELD_BACK {
        return DEFAULT_HALF_LIFE_DAYS;
    }
    let place = times.len() - times.len() / EVENTS_PER_HELD_BACK;
    let cut = *times.select_nth_unstable(place).1;

    // Each user has the same say, however many of the held-back events are theirs.
    let judge = |half_life_days| {
        let mut ranked: Vec<_> =
            (0..item_count as u32).map(|item| Neighbor { item, weight: 0.0, users: 0 }).collect();
        for (item, at) in users.iter().flatten().filter(|(_, at)| *at < cut) {
            ranked[*item as usize].weight += fade_purchase(*at, cut, half_life_days);
        }
        keep_heaviest(&mut ranked, RANKED_ITEMS);
        let mut gains = vec![0.0; item_count];
        for (place, entry) in ranked.iter().enumerate() {
            gains[entry.item as usize] = 1.0 / (place as f32 + 2.0).log2();
        }
        let means = users.iter().filter_map(|events| {
            let later = events.iter().filter(|(_, at)| *at >= cut);
            let count = later.clone().count();
            (count > 0)
                .then(|| later.map(|(item, _)| gains[*item as usize]).sum::<f32>() / count as f32)
        });
        means.collect::<Vec<_>>()
    };
    let by_default = judge(DEFAULT_HALF_LIFE_DAYS);
    let mut best = (DEFAULT_HALF_LIFE_DAYS, 0.0);
    for half_life_days in OTHER_HALF_LIVES_DAYS {
        if let Some(gain) = find_clear_gain(&judge(half_life_days), &by_default)
            && gain > best.1
        {
            best = (half_life_days, gain);
        }
    }
    best.0
}

/// Returns the mean gain of the same users, if chance does not explain it.
fn find_clear_gain(new: &[f32], old: &[f32]) -> Option<f32> {
    let count = new.len() as f32;
    let gains = || new.iter().zip(old).map(|(new, old)| new - old);
    let mean = gains().sum::<f32>() / count;
    let error = gains().map(|gain| (gain - mean).powi(2)).sum::<f32>().sqrt() / count;
    (new.len() >= TESTED_USERS_MIN && mean > ERRORS_MIN * error).then_some(mean)
}

#[cfg(test)]
mod tests {
    use bailiwick_core::rng::SplitMix64;
    use bailiwick_core::time::DAY_MS;

    use super::*;

    /// Returns the half-life of users who come on one of 150 days, and take the item that `choose` gives for it.
    fn learn(user_count: i64, choose: fn(day: f64, draw: f64) -> f64) -> f32 {
        let mut rng = SplitMix64::new(1);
        let to_user = |user| {
            let at = UnixMillis(150 * DAY_MS * user / user_count);
            let day = at.0 as f64 / DAY_MS as f64;
            (0..3).map(|_| (choose(day, rng.next_f64()) as u32, at)).collect()
        };
        choose_half_life(2000, &(0..user_count).map(to_user).collect::<Vec<_>>())
    }

    #[test]
    fn classics_fade_slowly_and_fashions_fast() {
        let classics = |_, draw: f64| 1999.0 * draw.powf(1.6);
        assert!(learn(6000, classics) >= 100.0);
        assert!(learn(6000, |day, draw| 3.0 * day + 300.0 * draw * draw) <= DEFAULT_HALF_LIFE_DAYS);
        assert_eq!(learn(200, classics), DEFAULT_HALF_LIFE_DAYS, "40 users prove nothing");
    }
}
