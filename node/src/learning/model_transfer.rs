//! Transfer of model files between the nodes of a circle.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, VerifiedPeer, rpc};
use bailiwick_node_cluster::control::list_manifests;
use bailiwick_node_ranking::models::store::model_blob_id;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ModelOffer, Serving};
use bailiwick_proto::store::ModelManifest;

use crate::join::join_all;
use crate::learning::circles::terms_from_proto;
use crate::learning::learner::{FORMAT, FederatedLearning};

/// Time that a peer has to fetch a model.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);

impl FederatedLearning {
    /// Sends a model file to a peer that asks for it, if the peer's domain may hold it.
    pub async fn send_model(self: &Arc<Self>, to: &VerifiedPeer, tx: AnySender, rx: FrameReceiver) {
        let learning = Arc::clone(self);
        let to = to.domain().clone();
        let may_send = move |sha256: &[u8]| learning.may_send_model(sha256, &to);
        self.blob_transfer.serve_blob(self.models.blob_store(), may_send, tx, rx).await;
    }

    /// The file's own head decides, since other domains write into `control` too. Blocks on the disk.
    fn may_send_model(&self, sha256: &[u8], to: &DomainId) -> bool {
        match self.models.read_origin(sha256).map(|origin| origin.terms) {
            _ if to == self.domain() => true,
            Some(Some(terms)) => self.may_send_abroad(&terms, to),
            // All domains had a model from before circles.
            Some(None) => list_manifests(&self.circle_view().lawful_models(to))
                .any(|model| model.terms.is_none() && model.sha256 == sha256),
            None => false,
        }
    }

    /// Fetches a model file from the first peer that has all of it.
    pub(crate) async fn fetch_model(&self, manifest: &ModelManifest) -> Result<(), Failure> {
        let content = model_blob_id(manifest).map_err(Failure::broken)?;
        self.blob_transfer
            .fetch_blob(RpcMethod::ModelFile, content, self.models.blob_store(), None)
            .await
    }

    /// Fetches the finished model that a run's coordinator offers.
    pub(crate) async fn fetch_offered_model(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        offer: ModelOffer,
    ) -> Result<Serving, Failure> {
        let run = self.require_coordinator(from, &offer.run).await?;
        let ModelOffer { sha256, length, .. } = offer;
        self.models.expect_file(&run.run, &sha256);
        let manifest =
            ModelManifest { sha256, length, terms: run.terms, ..ModelManifest::default() };
        let content = model_blob_id(&manifest).map_err(Failure::broken)?;
        self.blob_transfer
            .fetch_from_node(
                &from.node_id(),
                RpcMethod::ModelFile,
                content,
                self.models.blob_store(),
            )
            .await?;
        self.run_blocking(move |learning| learning.check_model_file(&manifest)).await?;
        Ok(Serving { sha256: content.sha256.to_vec(), ..Serving::default() })
    }

    /// Has the circle's other nodes fetch a finished model.
    ///
    /// # Errors
    /// [`Failure`] if other nodes are connected, but none took the model. It would then be lost with this node.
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
        let circle = terms_from_proto(manifest.terms.as_ref()).circle;
        let peers =
            view.nodes.keys().filter(|name| **name != self.node && circle.contains(&name.domain));
        let offers = peers.filter(|name| self.mesh.is_connected(name)).map(|name| async {
            let taken = self.mesh.call::<rpc::ModelOffer>(name, &offer, OFFER_TIMEOUT).await;
            taken.map(drop).map_err(Failure::unavailable)
        });
        let taken: Vec<Result<(), Failure>> = join_all(offers).await;
        if taken.iter().any(Result::is_ok) || taken.is_empty() {
            Ok(())
        } else {
            taken.into_iter().collect()
        }
    }

    /// Removes a file that was learned under other terms than its manifest says. Blocks on the disk.
    pub(super) fn check_model_file(&self, manifest: &ModelManifest) -> Result<(), Failure> {
        if self
            .models
            .read_origin(&manifest.sha256)
            .is_none_or(|origin| origin.terms == manifest.terms)
        {
            return Ok(());
        }
        // A false manifest must not cost this domain a model of its own.
        let own = self.circle_view().lawful_models(self.domain());
        if !list_manifests(&own)
            .any(|model| model.sha256 == manifest.sha256 && model.terms != manifest.terms)
        {
            self.models.blob_store().remove(&manifest.sha256).map_err(Failure::broken)?;
        }
        Err(Failure::new(ErrorKind::Refused, "the model's file is of another circle"))
    }
}
