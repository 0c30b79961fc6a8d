//! The schedule of a run: the task of each round, and the items held out until the weight search.

use bailiwick_core::rng::CounterRng;

use super::spectral::{basis_columns, spectral_rank};
use crate::{HoldoutSplit, PopulationStats, RoundTask, TrainingOptions};

/// Number of rounds from which a run also has spectral rounds and a weight search.
pub const MULTI_TASK_ROUNDS_MIN: u32 = 40;
/// Number of spectral rounds before the weight search. They begin with a random basis and leave out the holdout.
const SPECTRAL_ROUNDS_BEFORE_SEARCH: u32 = 4;
/// Number of spectral rounds after the weight search. They continue from there and include the holdout.
const SPECTRAL_ROUNDS_AFTER_SEARCH: u32 = 2;
/// Approximate number of users with a holdout, if there are that many.
const HOLDOUT_USERS: f64 = 8000.0;
/// Largest fraction of users with a holdout.
const HOLDOUT_USER_FRACTION_MAX: f64 = 0.5;
/// Fraction of their items that is held out.
const HOLDOUT_ITEM_FRACTION: f64 = 0.1;
/// Position of the draw that seeds the holdout.
const HOLDOUT_DRAW: u64 = u64::MAX;
/// Quarters of the contrastive rounds before the weight search. These rounds leave out the holdout, and the rest
/// learn from all items. A late search tests vectors that are close to the final ones. But late rounds learn by small
/// steps. So the search is earlier if more than [`SMALL_HOLDOUT_MAX`] of all interactions are held out.
const QUARTERS_BEFORE_SEARCH: u32 = 3;
/// The same quarters with a large holdout.
const QUARTERS_BEFORE_EARLY_SEARCH: u32 = 2;
/// Largest fraction of all interactions that counts as a small holdout.
const SMALL_HOLDOUT_MAX: f64 = 0.02;

/// The task of each round: contrastive rounds, then the spectral part and the weight search, then contrastive rounds
/// again.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct TrainingSchedule {
    rounds: u32,
    /// First round of the spectral part. `None` if the run has no such part.
    spectral_start: Option<u32>,
    holdout: HoldoutSplit,
}

impl TrainingSchedule {
    /// Creates the schedule of a run over this population.
    pub(crate) fn from_options(options: &TrainingOptions, population: PopulationStats) -> Self {
        let tasks = SPECTRAL_ROUNDS_BEFORE_SEARCH + 1 + SPECTRAL_ROUNDS_AFTER_SEARCH;
        let contrastive = options.rounds.saturating_sub(tasks);
        let holdout = choose_holdout(options.seed, population);
        let before = if holdout.user_fraction * holdout.item_fraction > SMALL_HOLDOUT_MAX {
            QUARTERS_BEFORE_EARLY_SEARCH
        } else {
            QUARTERS_BEFORE_SEARCH
        };
        Self {
            rounds: options.rounds,
            spectral_start: options.has_weight_search().then(|| contrastive / 4 * before),
            holdout,
        }
    }

    /// The task of the round after `done` rounds.
    pub(crate) fn task_of_round(&self, done: u32) -> RoundTask {
        let Some(since) = self.spectral_start.and_then(|start| done.checked_sub(start)) else {
            return RoundTask::Contrastive;
        };
        match since {
            0..SPECTRAL_ROUNDS_BEFORE_SEARCH => RoundTask::Spectral,
            SPECTRAL_ROUNDS_BEFORE_SEARCH => RoundTask::WeightSearch,
            _ if since <= SPECTRAL_ROUNDS_BEFORE_SEARCH + SPECTRAL_ROUNDS_AFTER_SEARCH => {
                RoundTask::Spectral
            }
            _ => RoundTask::Contrastive,
        }
    }

    /// Returns whether there is a spectral part after `done` rounds.
    pub(crate) fn has_spectrum(&self, done: u32) -> bool {
        self.spectral_start.is_some_and(|start| done > start)
    }

    /// Returns whether the weight search is finished after `done` rounds.
    pub(crate) fn has_weight_search_result(&self, done: u32) -> bool {
        self.spectral_start
            .is_some_and(|start| done > start.saturating_add(SPECTRAL_ROUNDS_BEFORE_SEARCH))
    }

    /// The holdout of the round after `done` rounds. `None` after the weight search.
    pub(crate) fn holdout_of_round(&self, done: u32) -> Option<HoldoutSplit> {
        let search_round = self.spectral_start?.saturating_add(SPECTRAL_ROUNDS_BEFORE_SEARCH);
        (done <= search_round).then_some(self.holdout)
    }

    /// Number of finished contrastive rounds, and of all contrastive rounds.
    pub(crate) fn contrastive_progress(&self, done: u32) -> (u32, u32) {
        let Some(start) = self.spectral_start else { return (done, self.rounds) };
        let tasks = SPECTRAL_ROUNDS_BEFORE_SEARCH + 1 + SPECTRAL_ROUNDS_AFTER_SEARCH;
        (
            done.saturating_sub(done.saturating_sub(start).min(tasks)),
            self.rounds.saturating_sub(tasks),
        )
    }
}

impl TrainingOptions {
    /// Returns the number of values in all updates of one domain, for a catalog of `items`. The models that the domain
    /// receives have about as many.
    pub fn count_sent_values(&self, items: usize) -> u64 {
        let spectral_rounds = SPECTRAL_ROUNDS_BEFORE_SEARCH + SPECTRAL_ROUNDS_AFTER_SEARCH;
        let (spectral, search) =
            if self.has_weight_search() { (spectral_rounds, 1) } else { (0, 0) };
        let columns = basis_columns(spectral_rank(items, self.dimensions)) as u64;
        let contrastive = u64::from(self.rounds - spectral - search) * 2 * self.dimensions as u64;
        (contrastive + u64::from(spectral) * columns).saturating_mul(items as u64)
    }
}

fn choose_holdout(seed: u64, population: PopulationStats) -> HoldoutSplit {
    let user_fraction =
        (HOLDOUT_USERS / (population.people as f64).max(1.0)).min(HOLDOUT_USER_FRACTION_MAX);
    HoldoutSplit {
        seed: CounterRng::new(seed).draw_u64(HOLDOUT_DRAW),
        user_fraction,
        item_fraction: HOLDOUT_ITEM_FRACTION,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With few users the holdout is large and ends early. With many users it is small and ends late.
    #[test]
    fn where_more_is_held_back_it_is_given_back_earlier() {
        let rounds_before = |people| {
            let schedule = TrainingSchedule::from_options(
                &TrainingOptions::default(),
                PopulationStats { people, pairs: people * 10 },
            );
            let rounds = (0..200).filter(|done| schedule.holdout_of_round(*done).is_some());
            (rounds.count(), schedule.holdout_of_round(0).map(|holdout| holdout.user_fraction))
        };
        let (few, half) = rounds_before(600);
        let (many, part) = rounds_before(80_000);
        assert_eq!((few, half), (85, Some(0.5)));
        assert_eq!((many, part), (125, Some(0.1)));
    }
}
