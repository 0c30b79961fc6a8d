//! The schedule of a run: the task and the learning rate of each round, and the round at which it ends.
//!
//! A run that stops early tests its vectors on held-out items after every few rounds. Once these gain no more, it cools
//! down: it learns from all items while the learning rate falls to 0.

use bailiwick_core::rng::CounterRng;

use crate::{HoldoutSplit, PopulationStats, RoundTask, TrainingOptions};

/// Every eighth round is a test.
const TEST_INTERVAL: u32 = 8;
/// Earlier vectors know little but popularity, and can stall before they gain again.
const FIRST_TEST_ROUND: u32 = 24;
/// The cool-down adds one round to this many.
const ROUNDS_PER_COOLING_ROUND: u32 = 4;
/// Approximate number of users with a holdout, if there are that many.
const HOLDOUT_USERS: f64 = 4000.0;
/// Largest fraction of users with a holdout.
const HOLDOUT_USER_FRACTION_MAX: f64 = 0.5;
/// Fraction of their items that is held out.
const HOLDOUT_ITEM_FRACTION: f64 = 0.1;
/// Position of the draw that seeds the holdout.
const HOLDOUT_DRAW: u64 = u64::MAX;

/// The course of one run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct TrainingSchedule {
    /// The rounds before the cool-down. A run that does not stop early has no others.
    pub(crate) cooling_start: u32,
    /// The mean NDCG of the last two tests, oldest first.
    pub(crate) last_ndcgs: [f32; 2],
}

impl TrainingSchedule {
    pub(crate) fn new(options: &TrainingOptions) -> Self {
        let cooling = options.rounds / (ROUNDS_PER_COOLING_ROUND + 1);
        let cooling_start = options.rounds - if options.stops_early { cooling } else { 0 };
        Self { cooling_start, last_ndcgs: [0.0; 2] }
    }

    /// Returns the number of all rounds, as far as the tests have shown it.
    pub(crate) fn count_rounds(&self, options: &TrainingOptions) -> u32 {
        let cooling = self.cooling_start.div_ceil(ROUNDS_PER_COOLING_ROUND);
        options.rounds.min(self.cooling_start.saturating_add(cooling))
    }

    /// Returns whether the round after `done` rounds leaves out the holdout.
    pub(crate) fn has_holdout(&self, options: &TrainingOptions, done: u32) -> bool {
        options.stops_early && done < self.cooling_start
    }

    /// Returns the task of the round after `done` rounds.
    pub(crate) fn task_of_round(&self, options: &TrainingOptions, done: u32) -> RoundTask {
        let round = done + 1;
        let is_due = round >= FIRST_TEST_ROUND && round.is_multiple_of(TEST_INTERVAL);
        if is_due && self.has_holdout(options, done) {
            RoundTask::Test
        } else {
            RoundTask::Contrastive
        }
    }

    /// Records the result of the test after `done` rounds. Chance often hides the gain since the last test. So
    /// the cool-down starts only without a gain since the one before.
    pub(crate) fn record_test(&mut self, done: u32, ndcg: f32) {
        let [older, newer] = self.last_ndcgs;
        if ndcg <= older {
            self.cooling_start = done + 1;
        }
        self.last_ndcgs = [newer, ndcg];
    }

    /// Returns the learning rate after `done` rounds. It rises over the first rounds, and then falls linearly. The
    /// cool-down takes it to 0 sooner.
    pub(crate) fn learning_rate(&self, options: &TrainingOptions, done: u32) -> f64 {
        let up = (f64::from(done + 1) / f64::from(options.warm_up.max(1))).min(1.0);
        let mut down = 1.0 - f64::from(done.min(self.cooling_start)) / f64::from(options.rounds);
        if done > self.cooling_start {
            let end = self.count_rounds(options);
            down *= f64::from(end - done) / f64::from(end - self.cooling_start);
        }
        options.learning_rate * up * down
    }
}

pub(crate) fn choose_holdout(seed: u64, population: PopulationStats) -> HoldoutSplit {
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

    #[test]
    fn a_test_without_a_gain_leaves_a_quarter_more_rounds_with_falling_steps() {
        let options = TrainingOptions { stops_early: true, ..TrainingOptions::default() };
        let mut schedule = TrainingSchedule::new(&options);
        schedule.record_test(15, 0.2);
        schedule.record_test(23, 0.21);
        schedule.record_test(31, 0.21);
        assert_eq!(schedule.count_rounds(&options), options.rounds);
        let before = schedule.learning_rate(&options, 40);
        schedule.record_test(39, 0.209);
        assert_eq!(schedule.count_rounds(&options), 50);
        let rates = [40, 45, 49].map(|done| schedule.learning_rate(&options, done) / before);
        assert!(rates.iter().zip([1.0, 0.5, 0.1]).all(|(a, b)| (a - b).abs() < 1e-9), "{rates:?}");
        assert_eq!(schedule.task_of_round(&options, 47), RoundTask::Contrastive);
    }
}
