//! Training runs and models, for operators.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::learning::PrivacyCost;
use bailiwick_net::token::TokenScope;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::{
    self, LearningOptions, LearningPhase, ModelBlend, ModelManifest, RollBackModel, StartLearning,
};
use bailiwick_proto::v1;
use bailiwick_proto::v1::learning_server::Learning;
use futures::future::join_all;
use tonic::{Request, Response};

use super::ServiceContext;
use super::routes::RpcResult;
use crate::control::{self, ControlState, OptionOutOfBounds, check_options};
use crate::learning::{FederatedLearning, default_options};

/// The time limit for asking all nodes at once which model they serve.
const SERVED_MODEL_TIMEOUT: Duration = Duration::from_millis(800);
/// The default delta: the probability that a run reveals more than its epsilon allows.
const DELTA_DEFAULT: f64 = 1e-6;

/// Starts training runs, reports them, and rolls models back.
pub struct TrainingService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) learning: Arc<FederatedLearning>,
    pub(crate) control: Arc<ControlState>,
}

#[tonic::async_trait]
impl Learning for TrainingService {
    async fn start(
        &self,
        request: Request<v1::StartLearningRequest>,
    ) -> RpcResult<v1::LearningStatus> {
        let (caller, request) = self.context.accept(request)?;
        self.start_learning(request, &caller.describe_grant(TokenScope::ClusterAdmin)?).await?;
        Ok(Response::new(self.current_learning_status().await))
    }

    async fn status(
        &self,
        request: Request<v1::LearningStatusRequest>,
    ) -> RpcResult<v1::LearningStatus> {
        let (caller, _) = self.context.accept(request)?;
        caller.require_scope(TokenScope::ClusterAdmin)?;
        Ok(Response::new(self.current_learning_status().await))
    }

    async fn roll_back(
        &self,
        request: Request<v1::RollBackModelRequest>,
    ) -> RpcResult<v1::LearningStatus> {
        let (caller, request) = self.context.accept(request)?;
        self.roll_back_model(
            request.from.as_deref(),
            &caller.describe_grant(TokenScope::ClusterAdmin)?,
        )
        .await?;
        Ok(Response::new(self.current_learning_status().await))
    }
}

impl TrainingService {
    async fn start_learning(
        &self,
        asked: v1::StartLearningRequest,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        let defaults = default_options();
        let options = LearningOptions {
            dimensions: asked.dimensions.unwrap_or(defaults.dimensions),
            rounds: asked.rounds.unwrap_or(defaults.rounds),
            seed: asked.seed.unwrap_or(defaults.seed),
            people_min: defaults.people_min,
            epsilon: asked.epsilon,
            delta: asked.epsilon.map(|_| asked.delta.unwrap_or(DELTA_DEFAULT)),
            balance: asked.balance.unwrap_or_default(),
        };
        if asked.epsilon.is_none() && asked.delta.is_some() {
            return Err(Failure::invalid_field("delta", "it goes with epsilon, which is missing"));
        }
        let bad = |wrong: OptionOutOfBounds| Failure::invalid_field(wrong.field, wrong.to_string());
        check_options(&options).map_err(bad)?;
        let running = |run: &store::LearningRun| run.phase() == LearningPhase::Running;
        if self.control.view().training_run.as_ref().is_some_and(running) {
            return Err(Failure::new(ErrorKind::Stale, "a run of learning is under way"));
        }
        let mut run = vec![0; 16];
        let drawn = self.context.entropy.fill(&mut run);
        drawn.map_err(|error| Failure::new(error.kind(), error.to_string()))?;
        let start = StartLearning { run, options: Some(options) };
        self.learning.control_client.commit(Change::StartLearning(start), allowed_by).await
    }

    async fn roll_back_model(
        &self,
        expected: Option<&str>,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        let models = self.control.view().models.clone();
        let none = |words| Failure::new(ErrorKind::NotFound, words);
        let from = models.active.ok_or_else(|| none("no model is served"))?.sha256;
        if expected.is_some_and(|hash| !hash.eq_ignore_ascii_case(&bytes_to_hex(&from))) {
            let words = "the model in `from` is not the active one; see GET /v1/learning";
            return Err(Failure::new(ErrorKind::Stale, words));
        }
        if models.before.is_empty() {
            return Err(none("there is no model before this one"));
        }
        self.learning
            .control_client
            .commit(Change::RollBackModel(RollBackModel { from }), allowed_by)
            .await
    }

    async fn current_learning_status(&self) -> v1::LearningStatus {
        let view = self.control.view();
        let serving = |node: bailiwick_core::ids::NodeId| async move {
            let asked =
                tokio::time::timeout(SERVED_MODEL_TIMEOUT, self.learning.fetch_served_hash(&node))
                    .await;
            v1::NodeModel {
                node: node.name.to_string(),
                sha256: asked.ok().flatten().map(|hash| bytes_to_hex(&hash)),
            }
        };
        let nodes = join_all(view.nodes.keys().cloned().map(serving)).await;
        v1::LearningStatus {
            run: view.training_run.as_ref().map(run_to_proto),
            active: view.models.active.as_ref().map(model_to_proto),
            before: view.models.before.last().map(model_to_proto),
            nodes,
            privacy: Some(privacy_to_proto(&view.privacy_ledger, self.context.now())),
        }
    }
}

fn bytes_to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn ms_to_rfc3339(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map(|at| at.to_string()).unwrap_or_default()
}

fn run_to_proto(run: &store::LearningRun) -> v1::LearningRun {
    let phase = match run.phase() {
        LearningPhase::None => "none",
        LearningPhase::Running => "running",
        LearningPhase::Done => "done",
        LearningPhase::Failed => "failed",
    };
    v1::LearningRun {
        run: bytes_to_hex(&run.run),
        phase: phase.into(),
        done: run.done,
        rounds: run.options.unwrap_or_default().rounds,
        attempts: run.attempts,
        items: run.items,
        domains: run.domains.clone(),
        why: Some(run.why.clone()).filter(|why| !why.is_empty()),
        started_at: ms_to_rfc3339(run.started_ms),
        changed_at: ms_to_rfc3339(run.changed_ms),
        epsilon: run.options.and_then(|options| options.epsilon),
        delta: run.options.and_then(|options| options.delta),
        balance: run.options.unwrap_or_default().balance,
    }
}

/// Converts the privacy ledger. The total epsilon is reported for the largest delta of any run.
fn privacy_to_proto(ledger: &store::PrivacyLedger, now: UnixMillis) -> v1::PrivacyLedger {
    let deltas = control::recent_privacy_costs(ledger, now).filter(|spent| spent.rho.is_some());
    let delta = deltas.map(|spent| spent.delta).fold(0.0, f64::max);
    let spent_to_proto = |spent: &store::PrivacySpent| v1::PrivacySpent {
        run: bytes_to_hex(&spent.run),
        at: ms_to_rfc3339(spent.at_ms),
        epsilon: spent.rho.map(|rho| PrivacyCost(rho).to_epsilon(spent.delta)),
        delta: spent.delta,
    };
    v1::PrivacyLedger {
        unit: "a person with all that they took".into(),
        composition: "zero-concentrated: the rho of runs adds up (Bun and Steinke 2016)".into(),
        epsilon: if delta > 0.0 {
            control::total_privacy_cost(ledger, now).to_epsilon(delta)
        } else {
            0.0
        },
        delta,
        spent: control::recent_privacy_costs(ledger, now).map(spent_to_proto).collect(),
    }
}

fn weights_to_proto(blend: ModelBlend) -> v1::LearnedBlend {
    let ModelBlend { pooled, spectral, lists, judges, ndcg, recall } = blend;
    v1::LearnedBlend { pooled, spectral, lists, judges, ndcg, recall }
}

fn model_to_proto(model: &ModelManifest) -> v1::LearnedModel {
    v1::LearnedModel {
        blend: model.blend.map(weights_to_proto),
        sha256: bytes_to_hex(&model.sha256),
        length: model.length,
        items: model.items,
        dimensions: model.dimensions,
        people: model.people,
        rounds: model.rounds,
        learned_at: ms_to_rfc3339(model.learned_ms),
        domains: model.domains.clone(),
    }
}
