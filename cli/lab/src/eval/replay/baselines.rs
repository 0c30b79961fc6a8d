//! Three simple recommenders, each with several settings. They learn from every event at once, and keep no floor.

use std::collections::{BTreeMap, HashSet};

use bailiwick_core::time::DAY_MS;

use super::history::{ReplayEvent, ReplayHistory};

/// The half-lives of popularity in days. The second also orders the items that the other baselines find equal.
const HALF_LIVES: [f64; 4] = [0.125, 1.0, 7.0, 30.0];
/// An item `n` places back counts `exp(-n / fade)` in the rules.
const RULE_FADES: [f32; 3] = [0.1, 1.0, 3.0];
/// The farthest distance at which one item follows another.
const RULE_STEPS_MAX: usize = 20;
/// In session-kNN a neighbor's item `n` places from the shared one counts `exp(-n / reach)`. The neighbor's visit counts
/// half after this many days.
const NEIGHBOR_SETTINGS: [(f32, f32); 3] =
    [(3.0, 1.0), (3.0, f32::INFINITY), (10.0, f32::INFINITY)];
const NEIGHBORS_MAX: usize = 100;
/// The latest items of a request that are read, and the latest users of each.
const SEEDS_MAX: usize = 10;
const USERS_PER_SEED_MAX: usize = 500;

/// The baseline behind each place that [`LiveBaselines::find_places`] returns.
pub(super) fn list_names() -> impl Iterator<Item = &'static str> {
    let settings = [
        ("live popularity", HALF_LIVES.len()),
        ("sequential rules", RULE_FADES.len()),
        ("session-kNN", NEIGHBOR_SETTINGS.len()),
    ];
    settings.into_iter().flat_map(|(name, count)| std::iter::repeat_n(name, count))
}

/// The state of all baselines.
pub(super) struct LiveBaselines {
    /// The items of each user with their times, oldest first and each once.
    histories: Vec<Vec<(u32, i64)>>,
    taken: HashSet<(u32, u32)>,
    /// The users of each item, with its place in their histories.
    users_by_item: Vec<Vec<(u32, usize)>>,
    /// For each item and half-life, the logarithm of a sum of weights that grow with time.
    popularity: Vec<[f64; HALF_LIVES.len()]>,
    rules: Vec<BTreeMap<u32, f32>>,
    now: i64,
}

impl LiveBaselines {
    pub(super) fn new(history: &ReplayHistory) -> Self {
        let items = history.items.len();
        Self {
            histories: vec![Vec::new(); history.user_count],
            taken: HashSet::new(),
            users_by_item: vec![Vec::new(); items],
            popularity: vec![[f64::NEG_INFINITY; HALF_LIVES.len()]; items],
            rules: vec![BTreeMap::new(); items],
            now: 0,
        }
    }

    /// Returns whether the user takes an item for the first time.
    pub(super) fn is_next_item(&self, event: &ReplayEvent) -> bool {
        event.is_positive() && !self.taken.contains(&(event.user, event.item))
    }

    pub(super) fn history_of(&self, user: u32) -> &[(u32, i64)] {
        self.histories.get(user as usize).map_or(&[], Vec::as_slice)
    }

    pub(super) fn add_event(&mut self, event: &ReplayEvent) {
        let is_new = event.is_positive() && self.taken.insert((event.user, event.item));
        if !is_new {
            return;
        }
        let Some(history) = self.histories.get_mut(event.user as usize) else { return };
        for ((earlier, _), steps) in history.iter().rev().zip(1..=RULE_STEPS_MAX) {
            let rules = self.rules.get_mut(*earlier as usize);
            if let Some(rules) = rules {
                *rules.entry(event.item).or_default() += 1.0 / steps as f32;
            }
        }
        if let Some(users) = self.users_by_item.get_mut(event.item as usize) {
            users.push((event.user, history.len()));
        }
        history.push((event.item, event.at));
        for (sum, days) in
            self.popularity.get_mut(event.item as usize).into_iter().flatten().zip(HALF_LIVES)
        {
            let own = event.at as f64 / DAY_MS as f64 / days;
            *sum = own + (1.0 + (*sum - own).exp2()).log2();
        }
        self.now = event.at;
    }

    /// Returns the place of `wanted` in the list of each baseline and setting, from 0. No list has a `known` item.
    pub(super) fn find_places(&self, known: &[u32], wanted: u32) -> Vec<usize> {
        let mut is_hidden: Vec<bool> = self.users_by_item.iter().map(Vec::is_empty).collect();
        for item in known {
            if let Some(hidden) = is_hidden.get_mut(*item as usize) {
                *hidden = true;
            }
        }
        let place = |scores: &[f32], half_life: usize| {
            let key = |item: usize| {
                (scores.get(item), self.popularity.get(item).and_then(|sums| sums.get(half_life)))
            };
            let own = key(wanted as usize);
            match is_hidden.get(wanted as usize) {
                Some(false) => (0..)
                    .zip(&is_hidden)
                    .filter(|(item, hidden)| !**hidden && key(*item) > own)
                    .count(),
                _ => usize::MAX,
            }
        };
        let popular = (0..HALF_LIVES.len()).map(|half_life| place(&[], half_life));
        let rules = RULE_FADES.map(|fade| place(&self.score_by_rules(known, fade), 1));
        let neighbors = NEIGHBOR_SETTINGS.map(|(reach, half_life_days)| {
            place(&self.score_by_neighbors(known, reach, half_life_days), 1)
        });
        popular.chain(rules).chain(neighbors).collect()
    }

    fn score_by_rules(&self, known: &[u32], fade: f32) -> Vec<f32> {
        let mut scores = vec![0.0; self.rules.len()];
        for (back, seed) in known.iter().rev().take(SEEDS_MAX).enumerate() {
            let weight = (-(back as f32) / fade).exp();
            if weight <= 1e-3 {
                continue;
            }
            for (item, rule) in self.rules.get(*seed as usize).into_iter().flatten() {
                if let Some(score) = scores.get_mut(*item as usize) {
                    *score += weight * rule;
                }
            }
        }
        scores
    }

    /// Scores as STAN does (Garg et al., SIGIR 2019): similar users vote for their items around the latest shared one.
    fn score_by_neighbors(&self, known: &[u32], reach: f32, half_life_days: f32) -> Vec<f32> {
        let mut neighbors: BTreeMap<u32, (f32, usize)> = BTreeMap::new();
        for (back, seed) in known.iter().rev().take(SEEDS_MAX).enumerate() {
            let users = self.users_by_item.get(*seed as usize).into_iter().flatten();
            for &(user, place) in users.rev().take(USERS_PER_SEED_MAX) {
                neighbors.entry(user).or_insert((0.0, place)).0 += (-(back as f32) / 3.0).exp();
            }
        }
        let weigh = |(user, (shared, anchor)): (u32, (f32, usize))| {
            let history = self.history_of(user);
            let age_days =
                history.get(anchor).map_or(0, |(_, at)| self.now - at) as f32 / DAY_MS as f32;
            (
                shared / (history.len() as f32).sqrt() * (-age_days / half_life_days).exp2(),
                history,
                anchor,
            )
        };
        let mut neighbors: Vec<_> = neighbors.into_iter().map(weigh).collect();
        neighbors.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut scores = vec![0.0; self.rules.len()];
        let steps = 4 * reach as usize;
        for (similarity, history, anchor) in neighbors.into_iter().take(NEIGHBORS_MAX) {
            for (place, (item, _)) in history
                .iter()
                .enumerate()
                .take(anchor + steps + 1)
                .skip(anchor.saturating_sub(steps))
            {
                let vote = similarity * (-(place.abs_diff(anchor) as f32) / reach).exp();
                if let Some(score) = scores.get_mut(*item as usize) {
                    *score += vote;
                }
            }
        }
        scores
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Long ago two users took item 0 and then item 1. Now one user takes item 2.
    #[test]
    fn popularity_follows_the_hour_and_the_others_follow_the_item_before() {
        let history = ReplayHistory {
            items: vec![Default::default(); 4],
            user_count: 3,
            events: Vec::new(),
            time_scale: 1.0,
        };
        let mut baselines = LiveBaselines::new(&history);
        for (user, item, day) in [(0, 0, 0), (0, 1, 0), (1, 0, 0), (1, 1, 0), (2, 2, 10)] {
            baselines.add_event(&ReplayEvent::view(user, item, day * DAY_MS));
        }
        assert_eq!(baselines.find_places(&[0], 1), [1, 1, 1, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(baselines.find_places(&[0], 3), [usize::MAX; 10], "nobody has taken it yet");
        assert_eq!(list_names().count(), 10);
    }
}
