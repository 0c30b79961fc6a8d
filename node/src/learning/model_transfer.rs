//! Transfer of model files between nodes.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, RpcReply, RpcTarget, VerifiedPeer};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ModelOffer, Serving};
use bailiwick_proto::store::ModelManifest;
use bytes::Bytes;
use futures::future::join_all;
use prost::Message as _;

use crate::learning::learner::{FORMAT, FederatedLearning, MODEL_METHOD_ID, MODEL_OFFER_METHOD_ID};
use crate::models::store::model_blob_id;

/// Time that a peer has to fetch a model.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);

fn unavailable_failure(error: &impl std::fmt::Display) -> Failure {
    Failure::new(ErrorKind::Unavailable, error.to_string())
}

fn broken_failure(error: &impl std::fmt::Display) -> Failure {
    Failure::new(ErrorKind::Broken, error.to_string())
}

impl FederatedLearning {
    /// Sends a model file to a peer that asks for it.
    pub async fn send_model(&self, tx: AnySender, rx: FrameReceiver) {
        self.blob_transfer.serve_blob(self.models.blob_store(), tx, rx).await;
    }

    /// Fetches a model file from the first peer that has all of it.
    pub(crate) async fn fetch_model(&self, manifest: &ModelManifest) -> Result<(), Failure> {
        let content = model_blob_id(manifest).map_err(|error| broken_failure(&error))?;
        self.blob_transfer
            .fetch_blob(MODEL_METHOD_ID, content, self.models.blob_store(), None)
            .await
    }

    /// Fetches the finished model that a run's coordinator offers.
    pub(in crate::learning) async fn fetch_offered_model(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        body: Bytes,
    ) -> Result<RpcReply, Failure> {
        let offer = ModelOffer::decode(body);
        let offer = offer.map_err(|error| Failure::new(ErrorKind::Invalid, error.to_string()))?;
        self.require_coordinator(from, &offer.run).await?;
        let ModelOffer { sha256, length, .. } = offer;
        let manifest = ModelManifest { sha256, length, ..ModelManifest::default() };
        let content = model_blob_id(&manifest).map_err(|error| broken_failure(&error))?;
        self.blob_transfer
            .fetch_from_node(&from.node_id(), MODEL_METHOD_ID, content, self.models.blob_store())
            .await?;
        self.validate_fetched_model(manifest.clone()).await?;
        Ok(RpcReply::exported(&Serving { sha256: manifest.sha256 }))
    }

    /// Has all other nodes fetch a finished model.
    ///
    /// # Errors
    /// [`Failure`] if there are other nodes, but none took the model. It would then be lost with this node.
    pub(in crate::learning) async fn offer_model(
        &self,
        manifest: &ModelManifest,
    ) -> Result<(), Failure> {
        let view = self.control.view();
        let offer = ModelOffer {
            format: FORMAT,
            run: manifest.run.clone(),
            sha256: manifest.sha256.clone(),
            length: manifest.length,
        };
        let offers = view.nodes.keys().filter(|name| **name != self.node).map(|name| async {
            let link =
                self.mesh.get_or_dial(name).await.map_err(|error| unavailable_failure(&error))?;
            let target = RpcTarget::without_group(RpcMethod::Custom(MODEL_OFFER_METHOD_ID));
            let taken = link.call(target, &offer, OFFER_TIMEOUT).await;
            taken.map(drop).map_err(|error| unavailable_failure(&error))
        });
        let taken: Vec<Result<(), Failure>> = join_all(offers).await;
        match taken.iter().any(Result::is_ok) || taken.is_empty() {
            true => Ok(()),
            false => taken.into_iter().collect(),
        }
    }

    /// Checks that a fetched file is a model. No node could serve anything else.
    async fn validate_fetched_model(
        self: &Arc<Self>,
        manifest: ModelManifest,
    ) -> Result<(), Failure> {
        let learning = Arc::clone(self);
        let read = self.offload.call(move || learning.models.read(&manifest)).await;
        let read = read
            .map_err(|error| broken_failure(&error))?
            .map_err(|error| broken_failure(&error))?;
        read.map(drop)
            .ok_or_else(|| Failure::new(ErrorKind::Broken, "what was offered is no model"))
    }
}
