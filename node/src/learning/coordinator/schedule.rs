//! The schedule of runs that start by themselves.

use std::time::Duration;

use bailiwick_core::ids::UnixMillis;

/// The shortest time between two scheduled runs, and a node's wait after its start if a model is served.
const RUN_INTERVAL_MIN: Duration = Duration::from_secs(3600);
/// The first run waits until the interactions have hardly grown for this long. An import is then over.
const CALM_TIME_MIN: Duration = Duration::from_secs(60);
/// It waits no longer than this.
const FIRST_WAIT_MAX: Duration = Duration::from_secs(180);

/// Conditions that start a run. Without any condition no run starts by itself.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RetrainingSchedule {
    /// Time after the start of the last run.
    pub interval: Option<Duration>,
    /// Change in the number of items, as a fraction of the catalog that the model was learned with.
    pub catalog_change_min: Option<f64>,
}

impl RetrainingSchedule {
    /// The schedule that starts no run.
    pub const NEVER: Self = Self { interval: None, catalog_change_min: None };
}

impl Default for RetrainingSchedule {
    fn default() -> Self {
        Self { interval: Some(bailiwick_core::time::DAY), catalog_change_min: None }
    }
}

/// Facts that a schedule depends on.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(super) struct TrainingStatus {
    /// Start of the latest run that had enough people. `None` before the first.
    pub(super) last_run_started: Option<UnixMillis>,
    /// Whether the latest run had a privacy budget.
    pub(super) has_budget: bool,
    /// Number of items in the catalog of the served model. `None` without one.
    pub(super) model_items: Option<u32>,
    /// Number of items in the catalog.
    pub(super) catalog_items: u32,
    /// Number of interactions, if the domain has enough people to learn from.
    pub(super) interactions: Option<u64>,
}

/// A node's memory of what its schedule has seen. Its times count from the node's start.
#[derive(Debug, Default)]
pub(super) struct ScheduleWatch {
    /// The time since which there is enough to learn from.
    enough_since: Option<Duration>,
    /// The time of the last clear growth, and the interactions then.
    grown: (Duration, u64),
    started_at: Option<Duration>,
}

impl ScheduleWatch {
    /// Returns whether a run is due at `now`, on a node that has run for `uptime`.
    pub(super) fn is_due(
        &mut self,
        schedule: RetrainingSchedule,
        now: UnixMillis,
        uptime: Duration,
        status: &TrainingStatus,
    ) -> bool {
        self.enough_since = status.interactions.map(|_| self.enough_since.unwrap_or(uptime));
        let Some((interactions, enough_since)) = status.interactions.zip(self.enough_since) else {
            return false;
        };
        if interactions > self.grown.1 + self.grown.1 / 20 {
            self.grown = (uptime, interactions);
        }
        let since_run = status.last_run_started.map_or(Duration::MAX, |began| {
            u64::try_from(now.0.saturating_sub(began.0))
                .map_or(Duration::ZERO, Duration::from_millis)
        });
        let is_too_soon = since_run < RUN_INTERVAL_MIN
            || self.started_at.is_some_and(|at| uptime < at + RUN_INTERVAL_MIN);
        // A run with noise would spend the year's budget, and one without would give up what the operator chose.
        if schedule == RetrainingSchedule::NEVER || is_too_soon || status.has_budget {
            return false;
        }
        let Some(model_items) = status.model_items else {
            return uptime >= (self.grown.0 + CALM_TIME_MIN).min(enough_since + FIRST_WAIT_MAX);
        };
        let change =
            f64::from(status.catalog_items.abs_diff(model_items)) / f64::from(model_items.max(1));
        uptime >= RUN_INTERVAL_MIN
            && (schedule.interval.is_some_and(|every| since_run >= every)
                || schedule.catalog_change_min.is_some_and(|most| change >= most))
    }

    pub(super) fn record_start(&mut self, uptime: Duration) {
        self.started_at = Some(uptime);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_000_000_000_000);
    const HOUR_MS: i64 = 3_600_000;

    /// Returns the status with a model of 100 items, whose run began `after_ms` ago.
    fn served(after_ms: i64, catalog_items: u32) -> TrainingStatus {
        let last_run_started = Some(NOW.plus_ms(-after_ms));
        TrainingStatus {
            last_run_started,
            has_budget: false,
            model_items: Some(100),
            catalog_items,
            interactions: Some(900),
        }
    }

    fn due(schedule: RetrainingSchedule, uptime_minutes: u64, status: TrainingStatus) -> bool {
        ScheduleWatch::default().is_due(
            schedule,
            NOW,
            Duration::from_secs(60 * uptime_minutes),
            &status,
        )
    }

    #[test]
    fn a_run_is_due_when_it_is_late_or_items_moved() {
        let daily = RetrainingSchedule::default();
        assert!(!due(daily, 90, served(23 * HOUR_MS, 100)));
        assert!(due(daily, 90, served(24 * HOUR_MS, 100)));
        let moving = RetrainingSchedule { interval: None, catalog_change_min: Some(0.1) };
        assert!(!due(moving, 90, served(2 * HOUR_MS, 109)));
        assert!(
            due(moving, 90, served(2 * HOUR_MS, 110)) && due(moving, 90, served(2 * HOUR_MS, 90))
        );
        assert!(!due(moving, 90, served(HOUR_MS / 2, 200)), "so soon after the last");
        assert!(!due(moving, 90, served(-HOUR_MS, 200)), "a clock that was set back");
        assert!(!due(RetrainingSchedule::NEVER, 90, served(900 * HOUR_MS, 200)));
    }

    #[test]
    fn no_run_starts_in_a_node_s_first_hour_nor_after_one_with_a_budget() {
        let daily = RetrainingSchedule::default();
        let late = served(48 * HOUR_MS, 100);
        assert!(!due(daily, 59, late) && due(daily, 60, late));
        assert!(!due(daily, 90, TrainingStatus { has_budget: true, ..late }));
    }

    #[test]
    fn the_first_run_waits_for_enough_people_and_for_the_end_of_an_import() {
        let first_due = |interactions: fn(u64) -> Option<u64>| {
            let mut watch = ScheduleWatch::default();
            (0..7200).find(|second| {
                let status =
                    TrainingStatus { interactions: interactions(*second), ..Default::default() };
                watch.is_due(
                    RetrainingSchedule::default(),
                    NOW,
                    Duration::from_secs(*second),
                    &status,
                )
            })
        };
        assert_eq!(first_due(|_| None), None);
        assert_eq!(first_due(|second| (second >= 100).then_some(500)), Some(160));
        assert_eq!(first_due(|second| Some(1 << second.min(40))), Some(100));
        assert_eq!(first_due(|second| Some(1000 + 100 * second)), Some(180), "events keep coming");
    }

    #[test]
    fn a_first_run_that_found_too_few_people_is_not_repeated_at_once() {
        let mut watch = ScheduleWatch::default();
        let status = TrainingStatus { interactions: Some(9), ..Default::default() };
        watch.record_start(Duration::ZERO);
        let mut due = |minutes: u64| {
            watch.is_due(
                RetrainingSchedule::default(),
                NOW,
                Duration::from_secs(60 * minutes),
                &status,
            )
        };
        assert_eq!([due(0), due(59), due(60)], [false, false, true]);
    }
}
