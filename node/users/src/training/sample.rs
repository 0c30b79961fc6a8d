//! The sample of a domain's users that fits into memory. It prefers those who were active lately.
//!
//! Each user has a rank: a random draw, times the days since the last interaction plus one. The sample has the users with
//! the lowest ranks (priority sampling). It does not depend on the order of reading, and each day has other draws.
//!
//! INVARIANT: the ids of one person are in the sample together, or not at all. A renamed id without its newest one
//! would count as a second person beside the counters.

use std::collections::BTreeSet;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;

use super::{DepartedUsers, DomainHistories, UserHistory};

/// The most interactions that lists and training learn from. A larger domain learns from a sample of its users.
pub const INTERACTIONS_MAX: usize = 4_000_000;
/// A draw is below this number, which leaves a rank 24 bits for the days.
const DRAW_END: u64 = 1 << 40;

/// Gathers the parts of all groups, and keeps as many users as fit.
pub struct HistorySampler {
    histories: DomainHistories,
    ranking: UserRanking,
    interactions_max: usize,
    /// The lowest rank that did not fit. `None` while all users fit.
    cutoff: Option<u64>,
    /// The number of users with items, in the sample or not.
    user_count: usize,
}

/// The users that a domain learns from.
pub struct UserSample {
    /// One history for each person.
    pub users: Vec<UserHistory>,
    /// Their share of all users with items, or `None` if all fit. It is rounded, so that it gives no count of people.
    pub sampled_percent: Option<u32>,
}

#[derive(Clone, Copy)]
struct UserRanking {
    today: i64,
}

impl UserRanking {
    fn rank_user(self, user: &UserHistory) -> u64 {
        let last_day = user.times.last().map_or(0, |at| at.0.div_euclid(DAY_MS));
        let idle_days = (self.today - last_day).max(0).unsigned_abs();
        self.draw_for(user).saturating_mul(idle_days + 1)
    }

    /// Returns the rank of a user who was active today. A renamed id has this rank, and the tag of its newest id. So it
    /// is never dropped before that one, which may be in a group that is still unread.
    fn draw_for(self, user: &UserHistory) -> u64 {
        CounterRng::new(user.tag).draw_below(self.today.unsigned_abs(), DRAW_END)
    }
}

impl HistorySampler {
    /// Begins the sample of the day of `now`.
    pub fn new(interactions_max: usize, now: UnixMillis) -> Self {
        Self {
            histories: DomainHistories::default(),
            ranking: UserRanking { today: now.0.div_euclid(DAY_MS) },
            interactions_max,
            cutoff: None,
            user_count: 0,
        }
    }

    /// Adds a part of a group, and drops the users who no longer fit. The others keep their order.
    pub fn add_part(&mut self, part: DomainHistories) {
        self.user_count += count_users_with_items(&part.kept);
        self.histories.add_part(part);

        self.cutoff = self.find_cutoff().into_iter().chain(self.cutoff).min();
        if let Some(cutoff) = self.cutoff {
            self.histories.kept.retain(|user| self.ranking.rank_user(user) < cutoff);
            self.histories.renamed.retain(|user| self.ranking.draw_for(user) < cutoff);
        }
    }

    /// Returns the rank of the first history that does not fit.
    fn find_cutoff(&self) -> Option<u64> {
        let DomainHistories { kept, renamed, .. } = &self.histories;
        let kept = kept.iter().map(|user| (self.ranking.rank_user(user), user));
        let renamed = renamed.iter().map(|user| (self.ranking.draw_for(user), user));
        let mut ranked: Vec<_> = kept.chain(renamed).collect();
        ranked.sort_unstable_by_key(|(rank, _)| *rank);

        let mut interactions = 0;
        for (rank, user) in ranked {
            interactions += user.measure_size();
            if interactions > self.interactions_max {
                return Some(rank);
            }
        }
        None
    }

    /// Returns the sample, without the users who must be missing beside the departed ones.
    pub fn into_sample(mut self, departed: Option<DepartedUsers<'_>>) -> UserSample {
        let mut sampled_percent = None;
        if self.cutoff.is_some() {
            let DomainHistories { kept, renamed, gone, .. } = &mut self.histories;
            let tags: BTreeSet<_> = kept.iter().map(|user| user.tag).collect();
            renamed.retain(|user| tags.contains(&user.tag));
            // Any departed user may have been outside the sample of the served model.
            let trained_on = std::mem::take(&mut gone.trained_on);
            gone.maybe_trained_on = gone.maybe_trained_on.saturating_add(trained_on);

            let share = count_users_with_items(kept) as f64 / self.user_count.max(1) as f64;
            sampled_percent = Some((100.0 * share).round().clamp(1.0, 99.0) as u32);
        }
        UserSample { users: self.histories.into_users(departed), sampled_percent }
    }
}

fn count_users_with_items(users: &[UserHistory]) -> usize {
    users.iter().filter(|user| !user.items.is_empty()).count()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::read::ErasureCounts;
    use crate::testing::NOW;

    /// Returns users who have taken one item, some days before [`NOW`].
    fn build_users(tags: Range<u64>, item: u32, idle_days: i64) -> Vec<UserHistory> {
        let build = |tag| UserHistory {
            tag,
            home: "DE".parse().unwrap(),
            items: vec![item],
            times: vec![NOW.plus_ms(-idle_days * DAY_MS)],
            purchases: Vec::new(),
            return_share: None,
            has_plays: false,
            skipped: BTreeSet::new(),
            uncounted: BTreeSet::new(),
        };
        tags.map(build).collect()
    }

    fn build_part(tags: Range<u64>, idle_days: i64) -> DomainHistories {
        DomainHistories { kept: build_users(tags, 0, idle_days), ..DomainHistories::default() }
    }

    fn draw_sample<const N: usize>(
        parts: [DomainHistories; N],
        interactions_max: usize,
        now: UnixMillis,
    ) -> UserSample {
        let mut sampler = HistorySampler::new(interactions_max, now);
        for part in parts {
            sampler.add_part(part);
        }
        sampler.into_sample(None)
    }

    fn list_tags(sample: &UserSample) -> BTreeSet<u64> {
        sample.users.iter().map(|user| user.tag).collect()
    }

    #[test]
    fn users_who_fit_are_all_kept_in_their_order() {
        let sample = draw_sample([build_part(5..10, 300), build_part(0..5, 0)], 10, NOW);
        let tags: Vec<_> = sample.users.iter().map(|user| user.tag).collect();
        assert_eq!((tags, sample.sampled_percent), (vec![5, 6, 7, 8, 9, 0, 1, 2, 3, 4], None));
    }

    #[test]
    fn active_users_are_preferred_wherever_they_are_read() {
        let idle = || build_part(0..9000, 29);
        let active = || build_part(9000..10_000, 0);
        let sample = draw_sample([idle(), active()], 1040, NOW);
        assert_eq!((sample.users.len(), sample.sampled_percent), (1040, Some(10)));

        // An active user weighs as much as 30 idle ones, so 800 of them are expected.
        let tags = list_tags(&sample);
        let active_count = tags.range(9000..).count();
        assert!((760..840).contains(&active_count), "{active_count}");
        assert_eq!(list_tags(&draw_sample([active(), idle()], 1040, NOW)), tags);
    }

    #[test]
    fn a_sample_stays_for_a_day_and_the_next_day_has_other_users() {
        let draw_after =
            |ms| list_tags(&draw_sample([build_part(0..1000, 0)], 100, NOW.plus_ms(ms)));
        assert_eq!(draw_after(0), draw_after(DAY_MS - 1));
        assert!(draw_after(0).intersection(&draw_after(DAY_MS)).count() < 25);
    }

    #[test]
    fn the_ids_of_a_person_are_sampled_together() {
        for (newest_idle_days, renamed_idle_days) in [(0, 90), (5, 0)] {
            let newest = || build_part(0..1000, newest_idle_days);
            let renamed = || DomainHistories {
                renamed: build_users(0..1000, 1, renamed_idle_days),
                ..DomainHistories::default()
            };
            for parts in [[newest(), renamed()], [renamed(), newest()]] {
                let users = draw_sample(parts, 600, NOW).users;
                assert!((60..=300).contains(&users.len()), "{}", users.len());
                assert!(users.iter().all(|user| user.items.len() == 2));
            }
        }
    }

    #[test]
    fn departed_users_hide_nobody_if_they_may_have_been_outside_the_sample() {
        let departed =
            DepartedUsers { model_learned_at: Some(NOW), run: b"run", missing_users_min: 20 };
        let gone = ErasureCounts { trained_on: 20, maybe_trained_on: 0 };
        for (interactions_max, user_count) in [(200, 200), (100, 80)] {
            let mut sampler = HistorySampler::new(interactions_max, NOW);
            sampler.add_part(DomainHistories { gone, ..build_part(0..200, 0) });
            assert_eq!(sampler.into_sample(Some(departed)).users.len(), user_count);
        }
    }
}
