//! Tracks the privacy budget of a run: how many sums are paid for, announced and requested.

use bailiwick_learning::TrainingOptions;
use bailiwick_node_cluster::control;
use bailiwick_proto::store::{LearningRun, PrivacyLedger};

/// Numbers of sums that are paid for in the ledger, announced in `control`, and requested from the domains. A
/// requested sum counts even if no answer came.
///
/// INVARIANT: a sum is announced before it is requested, and paid for before it is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct BudgetTracker {
    paid: u64,
    announced: u64,
    requested: u64,
}

impl BudgetTracker {
    /// Restores the numbers that earlier coordinators of the run left. All sums that they announced may have been
    /// requested.
    pub(crate) fn restore(
        options: &TrainingOptions,
        ledger: &PrivacyLedger,
        run: &LearningRun,
    ) -> Self {
        let paid = match options.budget {
            Some(budget) => {
                budget.affordable_sums(options.sum_count(), control::cost_of_run(ledger, &run.run))
            }
            None => ledger.spent.iter().any(|spent| spent.run == run.run).into(),
        };
        let announced = match options.budget {
            // A coordinator that paid but announced nothing may run a build that never announces.
            Some(_) if run.asked == 0 => paid,
            _ => run.asked,
        };
        Self { paid, announced, requested: announced }
    }

    /// Number of sums to pay for before `sums` more are requested.
    pub(crate) fn unpaid(self, sums: u64) -> u64 {
        self.requested.saturating_add(sums).saturating_sub(self.paid)
    }

    pub(crate) fn record_payment(&mut self, sums: u64) {
        self.paid = self.paid.saturating_add(sums);
    }

    /// Number of sums to announce before the next request, with `stretch` new ones at once. `None` if the next sum is
    /// already announced.
    pub(crate) fn next_announcement(self, stretch: u64) -> Option<u64> {
        let most = self.requested.saturating_add(stretch.max(1)).min(self.paid);
        (self.requested >= self.announced).then_some(most)
    }

    pub(crate) fn record_announcement(&mut self, most: u64) {
        self.announced = most;
    }

    pub(crate) fn record_request(&mut self) {
        self.requested = self.requested.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_learning::PrivacyBudget;
    use bailiwick_proto::store::PrivacySpent;
    use bailiwick_testseed::properties::*;

    use super::*;

    #[test]
    fn a_sum_asked_for_in_vain_is_paid_for_again() {
        let mut tracker = BudgetTracker::default();
        assert_eq!(tracker.unpaid(11), 11);
        tracker.record_payment(11);
        // The population and two rounds arrived, the third round did not.
        for _ in 0..4 {
            tracker.record_request();
        }
        assert_eq!(tracker.unpaid(8), 1);
        tracker.record_payment(1);
        assert_eq!((tracker.unpaid(8), tracker.unpaid(7)), (0, 0));
    }

    const ROUNDS: u32 = 40;
    const STRETCH: u64 = 4;

    /// A run as `control` knows it, and what really happened.
    #[derive(Default)]
    struct Story {
        ledger: PrivacyLedger,
        run: LearningRun,
        asked: u64,
        checkpoint: Option<u32>,
    }

    /// Runs one coordinator from a checkpoint, or from the start, until it ends or dies before a step. Returns
    /// whether it ended.
    fn coordinate(story: &mut Story, options: &TrainingOptions, dies: usize, loses: usize) -> bool {
        let budget = options.budget.unwrap();
        let mut tracker = BudgetTracker::restore(options, &story.ledger, &story.run);
        let mut done = story.checkpoint.map(|round| round + 1).unwrap_or_default();
        for step in 0..dies {
            let left = u64::from(options.sum_count() - done);
            if left == 0 {
                return true;
            }
            // Sums are paid for only between sessions. Here each step is a session.
            let due = tracker.unpaid(left);
            if due > 0 {
                let rho = Some(budget.cost_of_sums(options.sum_count(), due).0);
                story.ledger.spent.push(PrivacySpent { rho, ..PrivacySpent::default() });
                tracker.record_payment(due);
            }
            if let Some(most) = tracker.next_announcement(STRETCH) {
                story.run.asked = story.run.asked.max(most);
                tracker.record_announcement(most);
            }
            tracker.record_request();
            story.asked += 1;
            let lost = loses > 0 && step % loses == 0;
            done += u32::from(!lost);
            if !lost && done > 1 && (done - 1).is_multiple_of(4) {
                story.checkpoint = Some(done - 1);
            }
        }
        false
    }

    proptest! {
        /// Coordinators may die and answers may be lost at any time. Still no more sums are requested than announced,
        /// and no more announced than paid for. The loss of a coordinator costs at most one stretch.
        #[test]
        fn sums_are_paid_for_before_they_are_asked_for(
            lives in prop::collection::vec((0..60_usize, 0..9_usize), 0..6),
        ) {
            let budget = PrivacyBudget::new(8.0, 1e-6).unwrap();
            let options = TrainingOptions { rounds: ROUNDS, ..TrainingOptions::default() }.with_budget(budget);
            let mut story = Story::default();
            let paid = |story: &Story| {
                budget.affordable_sums(options.sum_count(), control::cost_of_run(&story.ledger, &story.run.run))
            };
            let mut deaths = 0;
            for (dies, loses) in lives.into_iter().chain([(usize::MAX, 0)]) {
                let loses = if loses < 2 { 0 } else { loses };
                let ended = coordinate(&mut story, &options, dies, loses);
                prop_assert!(story.asked <= story.run.asked, "more than was announced");
                prop_assert!(story.run.asked <= paid(&story), "more than was paid for");
                if ended {
                    break;
                }
                deaths += 1;
            }
            let requested = story.asked;
            let whole = u64::from(options.sum_count());
            prop_assert!(requested >= whole);
            // The requested sums include rounds repeated after a checkpoint. Each lost coordinator may also have
            // announced more.
            prop_assert!(paid(&story) <= requested + deaths * STRETCH);
        }
    }
}
