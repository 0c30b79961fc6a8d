//! The background task that claims and coordinates the run of this node's circle.
//!
//! The leading node of any domain of the circle may claim a run, and `control` lets one win. The coordinator repeats its
//! claim. If the claims stop, another node takes over, and `control` refuses the commands of the former one.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_node_cluster::control::is_training;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{ClaimRun, LearningRun};
use tokio::time::{Instant, sleep};

use crate::learning::coordinator::run::coordinate_run;
use crate::learning::coordinator::schedule::ScheduleWatch;
use crate::learning::learner::FederatedLearning;

/// Time between two checks for work.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const CLAIM_INTERVAL: Duration = Duration::from_secs(2);
/// A coordinator is replaced after this time without a claim. One that is still connected may only be busy.
const LOST_SILENCE_MAX: Duration = Duration::from_secs(6);
const CONNECTED_SILENCE_MAX: Duration = Duration::from_secs(30);

/// Starts scheduled runs, and coordinates a run while this node holds the claim.
pub async fn coordinate_training(learning: Arc<FederatedLearning>) {
    let mut last_claim = ClaimRun::default();
    let mut claimed_at = Instant::now();
    let mut watch = ScheduleWatch::default();
    let started_at = (learning.clock)();
    let mut ticks = steady_ticks(CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        if learning.leads_domain()
            && let Err(failure) = learning.start_scheduled_run(&mut watch, started_at).await
        {
            tracing::info!(%failure, "the schedule could not begin a run");
        }
        let Some(run) = learning.lawful_run().filter(is_training) else { continue };
        if last_claim != build_claim(&run) {
            last_claim = build_claim(&run);
            claimed_at = Instant::now();
        }
        if !learning.may_claim(&run, claimed_at.elapsed()) || !learning.claim_run(&run).await {
            continue;
        }
        // The claim has brought this node's view up to date.
        let Some(run) = learning.find_claimed_run(&run.run) else { continue };
        tokio::select! {
            () = coordinate_run(&learning, run.clone()) => {}
            () = learning.hold_claim(&run.run) => tracing::info!("this node no longer coordinates the run"),
        }
    }
}

fn build_claim(run: &LearningRun) -> ClaimRun {
    ClaimRun { run: run.run.clone(), claims: run.claims }
}

impl FederatedLearning {
    fn may_claim(&self, run: &LearningRun, silence: Duration) -> bool {
        let silence_max = match run.coordinator.parse() {
            Ok(node) if self.node == node => return true,
            Ok(node) if self.mesh.is_connected(&node) => CONNECTED_SILENCE_MAX,
            Ok(_) => LOST_SILENCE_MAX,
            Err(_) => Duration::ZERO,
        };
        self.leads_domain() && silence >= silence_max
    }

    async fn claim_run(&self, run: &LearningRun) -> bool {
        let claimed = self.propose_action(Action::Claim(build_claim(run))).await;
        claimed.inspect_err(|failure| tracing::debug!(%failure, "the run was not claimed")).is_ok()
    }

    fn find_claimed_run(&self, id: &[u8]) -> Option<LearningRun> {
        self.lawful_run().filter(|run| {
            run.run == id && is_training(run) && run.coordinator == self.node.to_string()
        })
    }

    /// Repeats the claim until the run ends or has another coordinator.
    async fn hold_claim(&self, id: &[u8]) {
        loop {
            sleep(CLAIM_INTERVAL).await;
            let Some(run) = self.find_claimed_run(id) else { return };
            self.claim_run(&run).await;
        }
    }
}
