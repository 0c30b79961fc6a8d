//! Serves the active model of this node's domain, and removes the models that the domain does not need or may not hold.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_node_cluster::control::{is_running, list_manifests};
use bailiwick_node_ranking::models::ServedModel;
use bailiwick_node_ranking::models::cache::load_shared_model;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ModelManifest;
use tokio::time::Instant;

use crate::learning::FederatedLearning;

/// Time between two checks of the control group.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// The longest time that a stray file stays in the folder of models.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Background task that keeps this node's models as `control` and the law want them.
pub async fn maintain_served_model(learning: Arc<FederatedLearning>) {
    // A slow fetch must not delay a removal.
    tokio::join!(serve_active_models(&learning), sweep_models(&learning));
}

async fn serve_active_models(learning: &Arc<FederatedLearning>) {
    let mut served = None;
    let mut ticks = steady_ticks(SYNC_INTERVAL);
    loop {
        if let Err(failure) = learning.sync_active_model(&mut served).await {
            tracing::warn!(%failure, "the model is not served yet");
        }
        ticks.tick().await;
    }
}

async fn sweep_models(learning: &Arc<FederatedLearning>) {
    let mut swept = None;
    let mut swept_at = Instant::now();
    let mut ticks = steady_ticks(SYNC_INTERVAL);
    loop {
        ticks.tick().await;
        let is_confirmed = learning.order.was_view_confirmed();
        let used = Some((learning.list_used_models(), learning.models.served_hash()));
        if !is_confirmed || swept == used && swept_at.elapsed() < SWEEP_INTERVAL {
            continue;
        }
        swept = used;
        swept_at = Instant::now();
        let removed = learning.run_blocking(|learning| {
            learning.models.remove_unused(|| learning.list_used_models()).map_err(Failure::broken)
        });
        if let Err(failure) = removed.await {
            tracing::warn!(%failure, "old models were not removed");
        }
    }
}

impl FederatedLearning {
    /// Returns the models that this node keeps, and the id of the run whose model it may get.
    fn list_used_models(&self) -> (Vec<ModelManifest>, Option<Vec<u8>>) {
        let view = self.circle_view();
        let own = self.domain();
        let run = view
            .latest_run(own)
            .filter(|run| is_running(run) && view.may_hold(run.terms.as_ref(), own));
        let models = view.lawful_models(own);
        let used = list_manifests(&models).chain(run.and_then(|run| run.candidate.as_ref()));
        (used.cloned().collect(), run.map(|run| run.run.clone()))
    }

    /// Serves the active model in place of `served`. That one stays until the new one is loaded, unless a pack forbids it.
    async fn sync_active_model(
        self: &Arc<Self>,
        served: &mut Option<ModelManifest>,
    ) -> Result<(), Failure> {
        let view = self.circle_view();
        let wanted = view.lawful_models(self.domain()).active;
        if wanted == *served {
            return Ok(());
        }
        // A model from before circles is served without a gap until its successor is ready.
        let is_forbidden = |model: &ModelManifest| {
            model.terms.is_some() && !view.may_hold_model(model, self.domain())
        };
        if served.take_if(|model| wanted.is_none() || is_forbidden(model)).is_some() {
            self.serve_model(None);
        }
        if let Some(manifest) = wanted {
            if self.models.served_hash().as_ref() != Some(&manifest.sha256) {
                self.serve_model(Some(self.load_model(&manifest).await?));
            }
            // The card must outlive the node that wrote it.
            self.load_card(served.insert(manifest)).await;
        }
        Ok(())
    }

    fn serve_model(&self, model: Option<Arc<ServedModel>>) {
        self.models.set_served(model);
        self.serve_best_model();
        tracing::info!("serves another model");
    }

    /// Reads a model and builds its index. Fetches the file first if needed.
    pub(super) async fn load_model(
        self: &Arc<Self>,
        manifest: &ModelManifest,
    ) -> Result<Arc<ServedModel>, Failure> {
        if let Some(model) = self.models.previous_model(&manifest.sha256) {
            return Ok(model);
        }
        if let Some(model) = self.read_model(manifest).await? {
            return Ok(model);
        }
        self.fetch_model(manifest).await?;
        let model = self.read_model(manifest).await?;
        model.ok_or_else(|| Failure::new(ErrorKind::Unavailable, "the model's file was not whole"))
    }

    async fn read_model(
        self: &Arc<Self>,
        manifest: &ModelManifest,
    ) -> Result<Option<Arc<ServedModel>>, Failure> {
        let learning = Arc::clone(self);
        let manifest = manifest.clone();
        let read = self.offload.call(move || {
            learning.check_model_file(&manifest)?;
            load_shared_model(&manifest.sha256, |shared| match shared {
                // A node that shares another node's copy still needs a whole file of its own for the next start.
                Some(model) => {
                    let whole = learning.models.has_model(&manifest).map_err(Failure::broken)?;
                    Ok(whole.then_some(model))
                }
                None => {
                    let file = learning.models.read(&manifest).map_err(Failure::broken)?;
                    let build = |file| ServedModel::from_file(manifest.sha256.clone(), file);
                    let built = file.map(build).transpose().map_err(Failure::broken)?;
                    Ok(built.map(Arc::new))
                }
            })
        });
        read.await.map_err(Failure::broken)?
    }
}
