//! The handler for calls from other nodes: receipts, slices, erasures, status, training and index files.

use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::{AnySender, FrameReceiver, PeerCall, RpcMethod, RpcPayload, VerifiedPeer, rpc};
use bailiwick_node_cluster::peer_rpc::PeerServices;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ForwardedCall, ReceiptAnswer, SliceErasureAnswer};
use bailiwick_proto::routes::PublicRequest as _;
use bailiwick_proto::v1::{RecommendRequest, RecordEventsBatchRequest, RecordEventsRequest};
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use prost::Message as _;

use super::erasure::ErasureTarget;
use super::events::WritePath;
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
                let events = &self.users.events;
                let request = decode_call(request)?;
                Ok(events.record_for(&caller, request, WritePath::Group).await?.encode_to_vec())
            }
            RecordEventsBatchRequest::METHOD => {
                let answer = self.users.events.handle_batch(&caller, None, decode_call(request)?);
                Ok(answer.await?.encode_to_vec())
            }
            _ => Err(Failure::invalid("this method is not forwarded")),
        }
    }

    async fn dispatch_peer_call(
        &self,
        from: &VerifiedPeer,
        method: RpcMethod,
        body: Bytes,
    ) -> Result<RpcPayload, Failure> {
        let Self { users, erasures, cluster, audit, law, learning, .. } = self;
        // The operator of a closed domain still waits for its votes to move.
        if method != RpcMethod::NodeStatus {
            cluster.context.require_open(&from.identity().domain)?;
        }
        /// Decodes each call's request and encodes its reply, as its row in the table says.
        macro_rules! answer_calls {
            ($($call:ident($request:pat) => $reply:expr,)+) => {
                match method {
                    $(RpcMethod::$call => {
                        let $request: <rpc::$call as PeerCall>::Request = decode_call(body)?;
                        let reply = $reply;
                        Ok(rpc::$call::encode_reply(&reply, cluster.context.domain()))
                    })+
                    other => Err(unknown_method_failure("method", other)),
                }
            };
        }
        answer_calls! {
            ConsentReceipt(request) => {
                ReceiptAnswer { receipt: users.receipt_for_token(&request.token).await? }
            },
            SliceNotice(notice) => {
                // The domain is the one in the sender's certificate, not one that it names.
                users.record_visitor_slice(&notice.token, from.domain()).await?
            },
            SliceErasure(request) => {
                erasures.receive_erasure(from, &request, ErasureTarget::Slice).await?;
                SliceErasureAnswer {}
            },
            SliceFiles(request) => erasures.check_slice_files(&request).await?,
            ErasureStatus(request) => erasures.local_erasure_status(&request)?,
            UserHandover(request) => users.hand_over(from, request).await?,
            UserHistory(request) => users.send_history(from, request).await?,
            FormerHome(request) => users.tell_former_home(from, request).await?,
            FormerErasure(request) => users.erase_former_user(from, request).await?,
            HomeNotice(notice) => Box::pin(users.receive_notice(from, notice)).await?,
            VisitorInstructions(notice) => users.events.receive_instructions(notice).await?,

            LedgerHead(wanted) => law.rollout.wait_for_position(wanted.position).await,
            DomainLaw(request) => cluster.order.answer_law(&request).await?,
            StatementNotice(notice) => cluster.order.answer_notice(&from.node_id(), notice).await?,
            DecisionReplay(request) => law.replay_own_log(&request).await?,
            DecisionSearch(search) => users.decisions.search_own_log(search).await?,
            DecisionFiles(request) => users.decisions.read_own_files(request).await?,
            ResidencySearch(request) => audit.search_here(&request).await?,
            ProbeSearch(request) => audit.search_for_domain(from.domain(), request).await?,

            NodeStatus(_) => cluster.local_status(from.domain()),
            GroupRows(request) => {
                let cluster_id = cluster.control.view().cluster_id;
                answer_rows(&cluster.groups, cluster_id, request).await?
            },
            ForwardedCall(call) => {
                let cluster_id = cluster.control.view().cluster_id;
                let age_max = cluster.context.time_limits.consent_age_max;
                let answer = Box::pin(self.answer_user(&call));
                answer_forwarded(&cluster.groups, cluster_id, &call, age_max, answer).await?
            },

            LearningKey(request) => learning.answer_key_request(from, request)?,
            ModelOffer(offer) => learning.fetch_offered_model(from, offer).await?,
            CheckpointOffer(offer) => learning.fetch_offered_checkpoint(from, offer).await?,
            ServedModel(_) => learning.report_serving(from.domain()),
        }
    }
}

impl PeerServices for PeerCallHandler {
    fn handle_call<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        method: RpcMethod,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>> {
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
            if let Err(refusal) = self.cluster.context.require_open(&from.identity().domain) {
                let _ = tx.fail(&refusal).await;
                return;
            }
            match method {
                RpcMethod::LearningSession => self.learning.serve_session(from, tx, rx).await,
                RpcMethod::CheckpointFile => self.learning.send_checkpoint(from, tx, rx).await,
                RpcMethod::ModelFile => self.learning.send_model(from, tx, rx).await,
                RpcMethod::ModelCard => self.learning.send_card(from, tx, rx).await,
                RpcMethod::DomainLists => self.learning.send_lists(tx, rx).await,
                RpcMethod::SharedRelease => self.learning.receive_release(from, tx, rx).await,
                RpcMethod::IndexFile => self.index_sync.send(tx, rx).await,
                other => {
                    let _ = tx.fail(&unknown_method_failure("transfer method", other)).await;
                }
            }
        })
    }
}
