//! Copies checkpoints to other nodes while the run goes on, and removes those that no run needs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::circles::LearningCircle;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_net::rpc;
use bailiwick_node_cluster::control::is_training;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::ModelOffer;
use bailiwick_proto::store::NoteCheckpoint;
use bailiwick_proto::store::circle_command::Action;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::join::join_all;
use crate::learning::checkpoint::store::PendingCheckpoint;
use crate::learning::circles::terms_from_proto;
use crate::learning::learner::{FORMAT, FederatedLearning};

/// Time between two checks of the control group.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Time that a peer always has to fetch a checkpoint. Large files get more.
const OFFER_TIMEOUT_BASE: Duration = Duration::from_secs(60);
/// Slowest transfer to wait for. It gives a peer one more second for this many bytes.
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;
/// Number of other nodes that get a copy.
const REPLICA_COUNT: usize = 2;

/// Copies the checkpoints that this node writes, and removes those that no run needs.
pub async fn maintain_checkpoints(learning: Arc<FederatedLearning>) {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut kept = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = learning.checkpoints.written_signal.notified() => {}
        }
        if let Some(pending) = learning.checkpoints.unsent_checkpoint() {
            learning.replicate_checkpoint(&pending).await;
        }
        let confirmed = learning.order.was_view_confirmed();
        let named =
            learning.checkpoints.retained_files(learning.lawful_run().filter(is_training).as_ref());
        if !confirmed || kept.as_ref() == Some(&named) {
            continue;
        }
        match learning.remove_unused_checkpoints().await {
            Ok(()) => kept = Some(named),
            Err(failure) => tracing::warn!(%failure, "old checkpoints were not removed"),
        }
    }
}

impl FederatedLearning {
    /// Has other nodes fetch a checkpoint, then names it in `control`. If this fails, the run still goes on.
    async fn replicate_checkpoint(&self, pending: &PendingCheckpoint) {
        let began = Instant::now();
        let named = match self.offer_checkpoint(pending).await {
            Ok(()) => {
                let run = pending.run.clone();
                let checkpoint = Some(pending.checkpoint.clone());
                self.propose_action(Action::NoteCheckpoint(NoteCheckpoint { run, checkpoint }))
                    .await
            }
            Err(failure) => Err(failure),
        };
        if let Err(failure) = named {
            tracing::info!(%failure, "no other node has the new checkpoint");
        }
        self.checkpoints
            .record_sent(pending, began.elapsed() + pending.write_time.unwrap_or_default());
    }

    /// Offers a checkpoint to the standby coordinators. This fails if there are some, but none takes it. The
    /// checkpoint would then be lost with this node.
    async fn offer_checkpoint(&self, pending: &PendingCheckpoint) -> Result<(), Failure> {
        let run = self.lawful_run().filter(|run| run.run == pending.run);
        let run = run.ok_or_else(|| Failure::new(ErrorKind::Stale, "the run is over"))?;
        self.checkpoints.record_terms(&pending.checkpoint.sha256, &run);
        let offer = ModelOffer {
            format: FORMAT,
            run: pending.run.clone(),
            sha256: pending.checkpoint.sha256.clone(),
            length: pending.checkpoint.length,
        };
        let within = OFFER_TIMEOUT_BASE + Duration::from_secs(offer.length / BYTES_PER_SECOND_MIN);
        let standbys = self.standby_coordinators(&terms_from_proto(run.terms.as_ref()).circle);
        let offers = standbys
            .iter()
            .map(|node| self.mesh.call::<rpc::CheckpointOffer>(node, &offer, within));
        let answers = join_all(offers).await;
        match answers.last() {
            Some(Err(error)) if answers.iter().all(Result::is_err) => {
                Err(Failure::unavailable(format!("no other node took the checkpoint: {error}")))
            }
            _ => Ok(()),
        }
    }

    /// Chooses the nodes of the circle that get a copy. One is in this domain and one in another, if possible.
    fn standby_coordinators(&self, circle: &LearningCircle) -> Vec<NodeId> {
        let sites = self.control.view().sites();
        let mut standbys: Vec<_> = sites
            .iter()
            .filter(|site| site.node_id() != self.node && circle.contains(&site.domain))
            .filter(|site| self.mesh.is_connected(&site.node_id()))
            .collect();
        standbys.sort_by_key(|site| site.domain != *self.domain());
        let mut domains = BTreeSet::new();
        let (firsts, others): (Vec<_>, Vec<_>) =
            standbys.into_iter().partition(|site| domains.insert(&site.domain));
        let standbys = firsts.into_iter().chain(others).take(REPLICA_COUNT);
        standbys.map(|site| site.node_id()).collect()
    }

    async fn remove_unused_checkpoints(self: &Arc<Self>) -> Result<(), Failure> {
        self.run_blocking(|learning| {
            learning
                .checkpoints
                .remove_unused(learning.lawful_run().filter(is_training).as_ref())
                .map_err(Failure::broken)
        })
        .await
    }
}
