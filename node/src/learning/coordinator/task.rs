//! The background task that starts and coordinates training runs, on the leader of the control group.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::{LearningPhase, LearningRun, StartLearning};
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::schedule::{RetrainingSchedule, TrainingStatus};
use crate::learning::coordinator::run::coordinate_run;
use crate::learning::default_options;
use crate::learning::learner::{CALL_TIMEOUT, FederatedLearning};

/// Time between two checks for work, and between two checks for leadership.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Coordinates the current run while this node leads the control group.
pub async fn coordinate_training(learning: Arc<FederatedLearning>) {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if learning.is_run_due() {
            learning.start_scheduled_run().await;
        }
        let Some(run) = learning.run_to_coordinate().await else { continue };
        tokio::select! {
            () = coordinate_run(&learning, run.clone()) => {}
            () = leadership_lost(&learning) => tracing::info!("another node continues the run"),
        }
    }
}

/// Resolves when this node no longer leads the control group.
async fn leadership_lost(learning: &FederatedLearning) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if !learning.control_group().is_ok_and(|group| group.is_leader()) {
            return;
        }
    }
}

impl FederatedLearning {
    /// Returns whether this node leads and the schedule wants a run now.
    fn is_run_due(&self) -> bool {
        let view = self.control.view();
        let running = |run: &LearningRun| run.phase() == LearningPhase::Running;
        let leads = self.schedule != RetrainingSchedule::default()
            && self.control_group().is_ok_and(|group| group.is_leader());
        if !leads || view.training_run.as_ref().is_some_and(running) {
            return false;
        }
        let status = TrainingStatus {
            last_run_started: view.training_run.as_ref().map(|run| UnixMillis(run.started_ms)),
            model_items: view.models.active.as_ref().map(|model| model.items),
            catalog_items: u32::try_from(self.catalog.view().iter_items().count())
                .unwrap_or(u32::MAX),
        };
        self.schedule.is_due((self.clock)(), &status)
    }

    /// Starts a run with the options of the latest one.
    async fn start_scheduled_run(&self) {
        let mut run = vec![0; 16];
        if SystemRandom::new().fill(&mut run).is_err() {
            return;
        }
        let latest = self.control.view().training_run.as_ref().and_then(|run| run.options);
        let options = Some(latest.unwrap_or_else(default_options));
        match self
            .propose_control_change(Change::StartLearning(StartLearning { run, options }))
            .await
        {
            Ok(()) => tracing::info!("the schedule begins a run of learning"),
            Err(failure) => tracing::warn!(%failure, "the schedule could not begin a run"),
        }
    }

    /// The run that this node must coordinate, as the last coordinator left it.
    async fn run_to_coordinate(&self) -> Option<LearningRun> {
        let group = self.control_group().ok()?;
        let running = || {
            let run = self.control.view().training_run.clone();
            run.filter(|run| group.is_leader() && run.phase() == LearningPhase::Running)
        };
        running()?;
        // The latest progress may not be applied here yet.
        group.read_barrier(CALL_TIMEOUT).await.ok()?;
        running()
    }

    /// Changes the control group's state, wherever its leader is.
    ///
    /// # Errors
    /// [`Failure`] if the group refuses the change, or can't be reached.
    pub async fn propose_control_change(&self, change: Change) -> Result<(), Failure> {
        self.control_client.commit(change, "the coordinator of training").await
    }
}
