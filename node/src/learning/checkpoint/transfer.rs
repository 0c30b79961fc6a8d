//! Transfer of checkpoints between nodes. Nodes that may coordinate next get a copy, and a new coordinator fetches
//! one.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_learning::TrainingOptions;
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, VerifiedPeer};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ModelOffer, Serving};
use bailiwick_proto::store::{LearningRun, TrainingCheckpoint};
use tokio::time::sleep;

use super::LoadedCheckpoint;
use crate::learning::checkpoint::store::{PendingCheckpoint, checkpoint_blob_id};
use crate::learning::learner::FederatedLearning;

/// Maximum number of attempts to fetch a checkpoint.
const FETCH_ATTEMPTS_MAX: u32 = 3;
/// Time between two attempts.
const FETCH_RETRY_DELAY: Duration = Duration::from_secs(1);

impl FederatedLearning {
    /// Sends a checkpoint file to a peer that asks for it, if the peer's domain may hold it.
    pub async fn send_checkpoint(
        self: &Arc<Self>,
        to: &VerifiedPeer,
        tx: AnySender,
        rx: FrameReceiver,
    ) {
        let learning = Arc::clone(self);
        let to = to.domain().clone();
        let may_send = move |sha256: &[u8]| {
            to == *learning.domain()
                || learning
                    .checkpoints
                    .find_terms(sha256)
                    .is_some_and(|terms| learning.may_send_abroad(&terms, &to))
        };
        self.blob_transfer.serve_blob(self.checkpoints.blob_store(), may_send, tx, rx).await;
    }

    /// Fetches a checkpoint from the coordinator that wrote it.
    pub(crate) async fn fetch_offered_checkpoint(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        offer: ModelOffer,
    ) -> Result<Serving, Failure> {
        let current = self.require_coordinator(from, &offer.run).await?;
        let ModelOffer { run, sha256, length, .. } = offer;
        let checkpoint = TrainingCheckpoint { sha256, length, done: 0 };
        let content = checkpoint_blob_id(&checkpoint).map_err(Failure::broken)?;
        let answer = Serving { sha256: checkpoint.sha256.clone(), ..Serving::default() };
        // The checkpoint is pending before it arrives, so that it is not removed before it is named.
        self.checkpoints.set_pending(PendingCheckpoint { run, checkpoint, write_time: None });
        let blob_store = self.checkpoints.blob_store();
        self.blob_transfer
            .fetch_from_node(&from.node_id(), RpcMethod::CheckpointFile, content, blob_store)
            .await?;
        self.checkpoints.record_terms(&content.sha256, &current);
        self.checkpoints.count_arrival();
        Ok(answer)
    }

    /// Loads the checkpoint that a run's last coordinator left. `None` if it left none.
    ///
    /// # Errors
    /// [`Failure`] if the checkpoint can't be fetched, or can't be resumed.
    pub(in crate::learning) async fn load_checkpoint(
        self: &Arc<Self>,
        run: &LearningRun,
        options: TrainingOptions,
    ) -> Result<Option<LoadedCheckpoint>, Failure> {
        let Some(checkpoint) = &run.checkpoint else { return Ok(None) };
        let read = || self.read_checkpoint(run.run.clone(), checkpoint.clone(), options);
        if let Some(found) = read().await? {
            return Ok(Some(found));
        }
        let content = checkpoint_blob_id(checkpoint).map_err(Failure::broken)?;
        let blob_store = self.checkpoints.blob_store();
        let mut tries = 1;
        // The nodes that have it may be unreachable for a moment, for example after the loss of a coordinator.
        while let Err(failure) = self
            .blob_transfer
            .fetch_blob(RpcMethod::CheckpointFile, content, blob_store, None)
            .await
        {
            tries += 1;
            if tries > FETCH_ATTEMPTS_MAX {
                return Err(failure);
            }
            sleep(FETCH_RETRY_DELAY).await;
        }
        read().await
    }

    async fn read_checkpoint(
        self: &Arc<Self>,
        run: Vec<u8>,
        checkpoint: TrainingCheckpoint,
        options: TrainingOptions,
    ) -> Result<Option<LoadedCheckpoint>, Failure> {
        let learning = Arc::clone(self);
        let read = self.offload.call(move || {
            let found = learning.checkpoints.read(&checkpoint, &run, options)?;
            match found {
                Some(found) if found.training.progress().0 != checkpoint.done => {
                    Err(super::CheckpointError::Torn("it is not of the round that the run names"))
                }
                found => Ok(found),
            }
        });
        let read = read.await.map_err(Failure::broken)?;
        read.map_err(|error| Failure::new(error.kind(), error.to_string()))
    }
}
