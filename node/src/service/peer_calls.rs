//! The handler for calls from other nodes: receipts, slices, erasures, status, training and index files.

use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, RpcReply, VerifiedPeer};
use bailiwick_node_cluster::peer_rpc::PeerServices;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{
    ErasureRequest, ForwardedCall, LedgerHead, ReceiptAnswer, ReceiptRequest, ReplayRequest,
    SliceErasureAnswer, SliceErasureRequest, SliceNotice, SliceNoticeAnswer,
};
use bailiwick_proto::routes::PublicRequest as _;
use bailiwick_proto::v1::{RecommendRequest, RecordEventsRequest};
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use prost::Message as _;

use super::events::EventsWay;
use super::{
    AuditService, ClusterService, ErasureService, LawService, RecommendService, UserService,
};
use crate::index_sync::IndexSync;
use crate::learning::FederatedLearning;
use crate::shards::{answer_forwarded, answer_rows};
use crate::start::{NodeComponents, NodeServices};

fn decode_call<M: prost::Message + Default>(body: impl Buf) -> Result<M, Failure> {
    M::decode(body).map_err(Failure::invalid)
}

fn unknown_method_failure(kind: &str, method: RpcMethod) -> Failure {
    let number = method.service_number().unwrap_or_default();
    Failure::new(ErrorKind::Invalid, format!("there is no {kind} {number}"))
}

/// Answers all calls from other nodes except those of Raft.
pub struct PeerCallHandler {
    pub(crate) users: Arc<UserService>,
    pub(crate) recommendations: Arc<RecommendService>,
    pub(crate) erasures: Arc<ErasureService>,
    pub(crate) cluster: Arc<ClusterService>,
    pub(crate) audit: Arc<AuditService>,
    pub(crate) law: Arc<LawService>,
    pub(crate) learning: Arc<FederatedLearning>,
    pub(crate) index_sync: Arc<IndexSync>,
}

impl PeerCallHandler {
    pub(crate) fn new(components: &NodeComponents, services: &NodeServices) -> Self {
        Self {
            users: Arc::clone(&services.users),
            recommendations: Arc::clone(&services.recommendations),
            erasures: Arc::clone(&services.erasures),
            cluster: Arc::clone(&services.cluster),
            audit: Arc::clone(&services.audit),
            law: Arc::clone(&services.law),
            learning: Arc::clone(&components.learning),
            index_sync: Arc::clone(&components.index_sync),
        }
    }

    /// Answers a user's call that a peer has forwarded, and never forwards it again.
    async fn answer_user(&self, call: &ForwardedCall) -> Result<Vec<u8>, Failure> {
        let context = &self.cluster.context;
        if self.cluster.is_warming_up() {
            return Err(Failure::unavailable("this node has just started"));
        }
        context.require_policy_lease()?;
        let caller = context.admit_caller(&call.method, decode_call(&*call.caller)?)?;
        let request = &*call.request;
        match call.method.as_str() {
            RecommendRequest::METHOD => {
                let answer = self.recommendations.recommend_for(&caller, decode_call(request)?);
                Ok(answer.await?.encode_to_vec())
            }
            RecordEventsRequest::METHOD => {
                let (events, request) = (&self.users.events, decode_call(request)?);
                Ok(events.record_for(&caller, request, EventsWay::Group).await?.encode_to_vec())
            }
            _ => Err(Failure::invalid("this method is not forwarded")),
        }
    }

    async fn dispatch_peer_call(
        &self,
        from: &VerifiedPeer,
        method: RpcMethod,
        body: Bytes,
    ) -> Result<RpcReply, Failure> {
        match method {
            RpcMethod::ConsentReceipt => {
                let request: ReceiptRequest = decode_call(body)?;
                let receipt = self.users.receipt_for_token(&request.token).await?;
                Ok(RpcReply::exported(&ReceiptAnswer { receipt }))
            }
            RpcMethod::SliceNotice => {
                let notice: SliceNotice = decode_call(body)?;
                // The domain is the one in the sender's certificate, not one that it names.
                self.users.record_visitor_slice(&notice.token, from.domain()).await?;
                Ok(RpcReply::exported(&SliceNoticeAnswer {}))
            }
            RpcMethod::ErasureStatus => {
                let request: ErasureRequest = decode_call(body)?;
                Ok(RpcReply::exported(&self.erasures.local_erasure_status(&request)?))
            }
            RpcMethod::SliceErasure => {
                let request: SliceErasureRequest = decode_call(body)?;
                self.erasures.erase_slice(from, &request).await?;
                Ok(RpcReply::exported(&SliceErasureAnswer {}))
            }
            RpcMethod::SliceFiles => {
                Ok(RpcReply::exported(&self.erasures.check_slice_files(&decode_call(body)?).await?))
            }
            RpcMethod::LedgerHead => {
                let wanted: LedgerHead = decode_call(body)?;
                Ok(RpcReply::exported(&self.law.rollout.wait_for_position(wanted.position).await))
            }
            RpcMethod::DomainLaw => {
                Ok(RpcReply::exported(&self.cluster.order.answer_law(&decode_call(body)?).await?))
            }
            RpcMethod::StatementNotice => {
                let notice =
                    self.cluster.order.answer_notice(&from.node_id(), decode_call(body)?).await?;
                Ok(RpcReply::exported(&notice))
            }
            RpcMethod::DecisionReplay => {
                let request: ReplayRequest = decode_call(body)?;
                self.law.replay_for_peer(from, &request).await
            }
            RpcMethod::DecisionSearch => {
                self.users.decisions.search_for_peer(from, decode_call(body)?).await
            }
            RpcMethod::DecisionFiles => {
                self.users.decisions.send_files(from, decode_call(body)?).await
            }
            RpcMethod::ResidencySearch => {
                self.audit.search_for_peer(from, decode_call(body)?).await
            }
            RpcMethod::UserHandover => self.users.hand_over(from, decode_call(body)?).await,
            RpcMethod::UserHistory => self.users.send_history(from, decode_call(body)?).await,
            RpcMethod::FormerHome => self.users.tell_former_home(from, decode_call(body)?).await,
            RpcMethod::FormerErasure => {
                self.users.erase_former_user(from, decode_call(body)?).await
            }
            RpcMethod::VisitorInstructions => {
                self.users.events.receive_instructions(decode_call(body)?).await
            }
            RpcMethod::GroupRows => {
                let node = (&self.cluster.groups, self.cluster.control.view().cluster_id);
                answer_rows(node, from, decode_call(body)?).await
            }
            RpcMethod::ForwardedCall => {
                let node = (&self.cluster.groups, self.cluster.control.view().cluster_id);
                let (call, limits) = (decode_call(body)?, self.cluster.context.time_limits);
                let answer = Box::pin(self.answer_user(&call));
                answer_forwarded(node, (from, &call), limits.consent_age_max, answer).await
            }
            RpcMethod::NodeStatus => Ok(RpcReply::exported(&self.cluster.local_status())),
            other => self
                .learning
                .handle_peer_call(from, other, &body)
                .await
                .unwrap_or_else(|| Err(unknown_method_failure("method", other))),
        }
    }
}

impl PeerServices for PeerCallHandler {
    fn handle_call<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        method: RpcMethod,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcReply, Failure>> {
        Box::pin(self.dispatch_peer_call(from, method, body))
    }

    fn handle_transfer<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        method: RpcMethod,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match method {
                RpcMethod::LearningSession => self.learning.serve_session(from, tx, rx).await,
                RpcMethod::CheckpointFile => self.learning.send_checkpoint(from, tx, rx).await,
                RpcMethod::ModelFile => self.learning.send_model(from, tx, rx).await,
                RpcMethod::ModelCard => self.learning.send_card(from, tx, rx).await,
                RpcMethod::DomainLists => self.learning.send_lists(from, tx, rx).await,
                RpcMethod::IndexFile => self.index_sync.send(tx, rx).await,
                other => {
                    let _ = tx.fail(&unknown_method_failure("transfer method", other)).await;
                }
            }
        })
    }
}
