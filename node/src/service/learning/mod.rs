//! Training runs and models, for operators.

mod card;
mod status;

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_node_cluster::control::{OptionOutOfBounds, check_options, default_options};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    LearningOptions, MachineChange, ReleaseModel, RollBackModel, machine_change,
};
use bailiwick_proto::v1::learning_server::Learning;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;
use data_encoding::HEXLOWER;
use tonic::{Request, Response};

use super::grpc::RpcResult;
use super::{LawRollout, ServiceContext};
use crate::learning::FederatedLearning;
use crate::service::grpc_service::grpc_service;

/// The default delta: the probability that a run reveals more than its epsilon allows.
const DELTA_DEFAULT: f64 = 1e-6;

/// Starts training runs, reports them, and releases models or rolls them back.
pub struct TrainingService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) learning: Arc<FederatedLearning>,
    pub(crate) statements: Arc<LawRollout>,
}

grpc_service!(
    /// Answers `/v1/learning`.
    impl Learning for TrainingService {
        async fn start(
            &self,
            request: Request<v1::StartLearningRequest>,
        ) -> RpcResult<v1::LearningStatus> {
            let (caller, request) = self.context.accept(request)?;
            self.start_learning(request, &caller.describe_grant(TokenScope::ClusterAdmin)?).await?;
            Ok(Response::new(self.report_status().await))
        }

        async fn status(
            &self,
            request: Request<v1::LearningStatusRequest>,
        ) -> RpcResult<v1::LearningStatus> {
            let (caller, _) = self.context.accept(request)?;
            caller.require_scope(TokenScope::ClusterAdmin)?;
            Ok(Response::new(self.report_status().await))
        }

        async fn release(
            &self,
            request: Request<v1::ReleaseModelRequest>,
        ) -> RpcResult<v1::LearningStatus> {
            let (caller, request) = self.context.accept(request)?;
            self.release_model(&request, &caller.describe_grant(TokenScope::ClusterAdmin)?).await?;
            Ok(Response::new(self.report_status().await))
        }

        async fn set_sharing(
            &self,
            request: Request<v1::SetSharingRequest>,
        ) -> RpcResult<v1::LearningStatus> {
            let (caller, request) = self.context.accept(request)?;
            self.context.require_domain_admin(&caller)?;
            self.state_sharing(request).await?;
            Ok(Response::new(self.report_status().await))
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
            Ok(Response::new(self.report_status().await))
        }
    }
);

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
            automatic: false,
            stops_early: asked.rounds.is_none() && asked.epsilon.is_none(),
        };
        if asked.epsilon.is_none() && asked.delta.is_some() {
            return Err(Failure::invalid_field("delta", "it goes with epsilon, which is missing"));
        }
        let bad = |wrong: OptionOutOfBounds| Failure::invalid_field(wrong.field, wrong.to_string());
        check_options(&options).map_err(bad)?;
        self.learning
            .start_runs(options, validate::parse_circles(&asked)?.as_ref(), allowed_by)
            .await
    }

    async fn state_sharing(&self, asked: v1::SetSharingRequest) -> Result<(), Failure> {
        asked.check()?;
        self.learning.control_group()?.require_log_version(LogVersion::SHARING)?;
        let change = (asked.share.map(machine_change::Change::ShareLearning))
            .or(asked.refuse.map(machine_change::Change::RefuseSender))
            .or(asked.accept.map(machine_change::Change::AcceptSender));
        self.statements.state(Content::Machine(MachineChange { change })).await
    }

    async fn roll_back_model(
        &self,
        expected: Option<&str>,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        let models = self.learning.circle_view().lawful_models(self.learning.domain());
        let none = |message| Failure::new(ErrorKind::NotFound, message);
        let from = models.active.ok_or_else(|| none("no model is served"))?.sha256;
        if expected.is_some_and(|hash| !hash.eq_ignore_ascii_case(&HEXLOWER.encode(&from))) {
            let message = "the model in `from` is not the active one; see GET /v1/learning";
            return Err(Failure::new(ErrorKind::Stale, message));
        }
        if models.before.is_empty() {
            return Err(none("there is no model before this one"));
        }
        let back = RollBackModel { from };
        match self.learning.control_group()?.require_log_version(LogVersion::CIRCLES) {
            Ok(()) => self.learning.order.commit_action(Action::RollBack(back), allowed_by).await,
            Err(_) => {
                self.learning.order.client.commit(Change::RollBackModel(back), allowed_by).await
            }
        }
    }

    async fn release_model(
        &self,
        asked: &v1::ReleaseModelRequest,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        asked.check()?;
        let waiting = self.learning.circle_view().lawful_models(self.learning.domain()).waiting;
        let Some(model) = waiting
            .filter(|model| asked.model.eq_ignore_ascii_case(&HEXLOWER.encode(&model.sha256)))
        else {
            let message = format!(
                "this model does not wait in {}; see GET /v1/learning",
                self.learning.domain()
            );
            return Err(Failure::new(ErrorKind::NotFound, message));
        };
        let release = ReleaseModel {
            sha256: model.sha256,
            released_by: format!("{} ({allowed_by})", asked.by),
        };
        self.learning.order.commit_action(Action::Release(release), allowed_by).await
    }
}
