//! Changes of the law, for staff. The service checks the token and adds the domain's time. The ledger decides.

mod effect;
mod replay;
mod rollout;

use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_ledger::{Ledger, StaffAction, StaffStatement};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::StaffSignature;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::v1;
use bailiwick_proto::v1::law_server::Law;
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::types::LogVersion;
use futures::future::{OptionFuture, join};
use jiff::civil::Date;
use tokio::sync::Semaphore;
use tonic::{Request, Response};

pub(crate) use self::rollout::LawRollout;
use super::ServiceContext;
use super::grpc::RpcResult;
use crate::service::grpc_service::grpc_service;
use crate::upkeep::Upkeep;

/// Takes signed statements, and reports the state of the law.
pub struct LawService {
    context: Arc<ServiceContext>,
    pub(crate) rollout: Arc<LawRollout>,
    /// Counts what a draft would delete.
    upkeep: Arc<Upkeep>,
    decisions_dir: PathBuf,
    offload: BlockingExecutor,
    /// One replay at a time reads the decision log.
    replay_permit: Arc<Semaphore>,
}

type SignedCall = Request<v1::SignedRequest>;

grpc_service!(
    /// Answers staff's routes under `/v1/policies`.
    impl Law for LawService {
        async fn status(&self, request: Request<v1::LawStatusRequest>) -> RpcResult<v1::LawStatus> {
            self.context.accept(request)?;
            let ledger = self.read_ledger().await;
            let positions = self.rollout.fetch_positions(&ledger, 0).await.into_iter();
            let nodes = positions.map(|(node, position)| v1::NodePosition {
                node: node.name.into(),
                domain: node.domain.into(),
                position,
            });
            let status = ledger.report_status(self.context.domain(), self.context.now());
            Ok(Response::new(v1::LawStatus {
                nodes: nodes.collect(),
                copy: self.context.find_copy_kind(),
                ..status
            }))
        }

        async fn log(&self, request: Request<v1::LawLogRequest>) -> RpcResult<v1::LawLog> {
            let (_, request) = self.context.accept(request)?;
            Ok(Response::new(self.read_ledger().await.report_log(request.after().into())))
        }

        async fn create_draft(&self, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
            self.change_draft("Law/CreateDraft", request).await
        }

        async fn get_draft(
            &self,
            request: Request<v1::GetDraftRequest>,
        ) -> RpcResult<v1::PolicyDraft> {
            let (_, request) = self.context.accept(request)?;
            self.report_draft(&*self.read_ledger().await, &request.id)
        }

        async fn get_effect(
            &self,
            request: Request<v1::DraftEffectRequest>,
        ) -> RpcResult<v1::DraftEffect> {
            let (_, request) = self.context.accept(request)?;
            Ok(Response::new(self.measure_effect(request).await?))
        }

        async fn submit(&self, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
            self.change_draft("Law/Submit", request).await
        }

        async fn approve(&self, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
            self.change_draft("Law/Approve", request).await
        }

        async fn activate(&self, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
            self.change_draft("Law/Activate", request).await
        }

        async fn discard(&self, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
            self.change_draft("Law/Discard", request).await
        }

        async fn suspend(&self, request: SignedCall) -> RpcResult<v1::PolicySuspension> {
            let (id, _) = self.commit_signed("Law/Suspend", request).await?;
            let mut all = self.rollout.ledger().report_suspensions().into_iter();
            Ok(Response::new(all.find(|suspension| suspension.id == id).ok_or_else(lost_failure)?))
        }

        async fn change_key(&self, request: SignedCall) -> RpcResult<v1::PolicyKey> {
            let key = match self.commit_signed("Law/ChangeKey", request).await? {
                (_, StaffAction::AddKey(grant)) => Some(grant.key),
                (_, StaffAction::RevokeKey { key } | StaffAction::RecoverKey { key }) => Some(key),
                (_, StaffAction::SetRecoveryKey { key }) => {
                    self.rollout.ledger().find_recoverable_key(self.context.domain(), &key)
                }
                _ => None,
            };
            let report =
                key.and_then(|key| self.rollout.ledger().report_key(self.context.domain(), &key));
            Ok(Response::new(report.ok_or_else(lost_failure)?))
        }
    }
);

impl LawService {
    pub(crate) fn new(
        rollout: Arc<LawRollout>,
        upkeep: Arc<Upkeep>,
        decisions_dir: PathBuf,
        offload: BlockingExecutor,
    ) -> Self {
        let context = Arc::clone(&rollout.context);
        let replay_permit = Arc::new(Semaphore::new(1));
        Self { context, rollout, upkeep, decisions_dir, offload, replay_permit }
    }

    fn today(&self) -> Date {
        self.context.now().utc_date().unwrap_or_default()
    }

    /// Returns the ledger with all that was committed. Without a leader, staff still see this replica's.
    async fn read_ledger(&self) -> Arc<Ledger> {
        let LawRollout { client, order, .. } = &*self.rollout;
        let has_own_order = order.leases.has_own_order();
        // A suspension begins with this read, so a cut must not hold it up.
        let within = if has_own_order { order.timeout / 4 } else { order.timeout };
        let shared = (!order.leases.is_alone()).then(|| client.group.read_barrier(within));
        join(
            OptionFuture::from(shared),
            OptionFuture::from(has_own_order.then(|| order.read_order())),
        )
        .await;
        self.rollout.ledger()
    }

    fn report_draft(&self, ledger: &Ledger, id: &str) -> RpcResult<v1::PolicyDraft> {
        let draft = ledger.report_draft(self.context.domain(), id, self.today());
        Ok(Response::new(draft.map_err(Failure::from)?))
    }

    async fn change_draft(&self, method: &str, request: SignedCall) -> RpcResult<v1::PolicyDraft> {
        let (id, action) = self.commit_signed(method, request).await?;
        self.report_draft(&self.rollout.ledger(), action.draft_id().unwrap_or(&id))
    }

    /// Puts a person's statement into the ledger. Returns its id and its action.
    async fn commit_signed(
        &self,
        method: &str,
        request: SignedCall,
    ) -> Result<(String, StaffAction), Failure> {
        let (_, request) = self.context.accept_for_method(method, request)?;
        let v1::SignedRequest { statement, key, signature, source, id: draft } = request;
        let action = StaffStatement::parse(&statement)?.action;
        // The scopes of tokens go by the method.
        if method != method_of(&action) || draft.is_some_and(|id| Some(&*id) != action.draft_id()) {
            let message = format!("this statement belongs to {}", action.http_path());
            return Err(Failure::invalid_field("statement", message));
        }
        let id = StaffStatement::derive_id(&statement, &key.parse()?);
        let group = &self.rollout.client.group;
        let unconfirmed = |_| {
            Failure::new(
                ErrorKind::Unavailable,
                "the control group has no quorum; nothing was changed",
            )
        };
        let ledger = self.rollout.ledger();
        // The first keys come by `control`, and so does all law until the upgrade is finalized.
        if !(self.rollout.order.leases.has_own_order() && ledger.has_staff(self.context.domain()))
            || matches!(&action, StaffAction::Activate { draft } if ledger.concerns_others(draft))
        {
            group.read_barrier(self.rollout.order.timeout).await.map_err(unconfirmed)?;
        }
        group.require_log_version(LogVersion::LEDGER)?;
        let turn = self.rollout.staff_turn.lock().await;
        self.rollout
            .state(Content::Staff(StaffSignature { statement, key, signature, source }))
            .await?;
        drop(turn);
        if matches!(action, StaffAction::Activate { .. } | StaffAction::Suspend { .. }) {
            // If it takes longer, the answer says `spreading`.
            let within = self.rollout.order.timeout + group.travel_time();
            let _ = tokio::time::timeout(within, self.rollout.settle_changes()).await;
        }
        Ok((id, action))
    }
}

fn method_of(action: &StaffAction) -> &'static str {
    match action {
        StaffAction::Draft { .. } => "Law/CreateDraft",
        StaffAction::Submit { .. } => "Law/Submit",
        StaffAction::Approve { .. } => "Law/Approve",
        StaffAction::Activate { .. } => "Law/Activate",
        StaffAction::Discard { .. } => "Law/Discard",
        StaffAction::Suspend { .. } => "Law/Suspend",
        StaffAction::AddKey(_)
        | StaffAction::RevokeKey { .. }
        | StaffAction::SetRecoveryKey { .. }
        | StaffAction::RecoverKey { .. } => "Law/ChangeKey",
    }
}

fn lost_failure() -> Failure {
    Failure::new(
        ErrorKind::Uncertain,
        "the leader confirmed the statement, but the ledger lacks it",
    )
}
