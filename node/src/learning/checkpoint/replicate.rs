//! Copies checkpoints to other nodes while the run goes on, and removes those that no run needs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::placement;
use bailiwick_net::{RpcMethod, RpcTarget};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::ModelOffer;
use bailiwick_proto::store::NoteCheckpoint;
use bailiwick_proto::store::control_command::Change;
use futures::future::join_all;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::learning::checkpoint::store::PendingCheckpoint;
use crate::learning::learner::{CHECKPOINT_OFFER_METHOD_ID, FORMAT, FederatedLearning};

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
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut kept = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = learning.checkpoints.written_signal.notified() => {}
        }
        if let Some(pending) = learning.checkpoints.unsent_checkpoint() {
            learning.replicate_checkpoint(&pending).await;
        }
        // Before the view is first confirmed, it may name a checkpoint of long ago.
        let confirmed = learning.control_group().is_ok_and(|group| group.staleness().is_some());
        let named =
            learning.checkpoints.retained_files(learning.control.view().training_run.as_ref());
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
                let (run, checkpoint) = (pending.run.clone(), Some(pending.checkpoint.clone()));
                self.propose_control_change(Change::NoteCheckpoint(NoteCheckpoint {
                    run,
                    checkpoint,
                }))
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
        let offer = ModelOffer {
            format: FORMAT,
            run: pending.run.clone(),
            sha256: pending.checkpoint.sha256.clone(),
            length: pending.checkpoint.length,
        };
        let within = OFFER_TIMEOUT_BASE + Duration::from_secs(offer.length / BYTES_PER_SECOND_MIN);
        let standbys = self.standby_coordinators();
        let offers = standbys.iter().map(|name| async {
            let link = self.mesh.get_or_dial(name).await.ok()?;
            let target = RpcTarget::without_group(RpcMethod::Custom(CHECKPOINT_OFFER_METHOD_ID));
            link.call(target, &offer, within).await.ok()
        });
        let taken = join_all(offers).await;
        match taken.iter().any(Option::is_some) || taken.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(ErrorKind::Unavailable, "no other node took the checkpoint")),
        }
    }

    /// Chooses the nodes that get a copy, among those that may coordinate after this one. One is in this domain and
    /// one in another, if possible.
    fn standby_coordinators(&self) -> Vec<NodeId> {
        let sites = self.control.view().sites();
        let voters = placement::choose_members(&GroupId::Control, &sites).voters;
        let mut standbys: Vec<_> = sites
            .iter()
            .filter(|site| site.node_id() != self.node && voters.contains(&site.node_id()))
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
        let learning = Arc::clone(self);
        let broken =
            |error: &dyn std::fmt::Display| Failure::new(ErrorKind::Broken, error.to_string());
        let kept = self.offload.call(move || {
            let view = learning.control.view();
            learning.checkpoints.remove_unused(view.training_run.as_ref())
        });
        kept.await.map_err(|error| broken(&error))?.map_err(|error| broken(&error))
    }
}
