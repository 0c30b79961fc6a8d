//! Calls to the nodes of other domains: fetch a consent receipt, report or erase a visitor's slice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::{Mesh, RpcMethod, RpcTarget};
use bailiwick_proto::export::Exportable;
use bailiwick_proto::peer::{ReceiptAnswer, ReceiptRequest, SliceErasureRequest, SliceNotice};
use bytes::Bytes;
use prost::Message as _;

use crate::control::ControlState;

// The numbers are on the wire. Training has 4 to 8, 10 and 11, the item index has 9.
/// Fetches a consent receipt from the user's home.
pub(super) const RECEIPT_METHOD_ID: u8 = 1;
/// Reports a visitor's slice to the user's home.
pub(super) const SLICE_METHOD_ID: u8 = 2;
/// Fetches the status of a node's groups.
pub(super) const STATUS_METHOD_ID: u8 = 3;
/// Fetches the progress of an erasure from a member of the group.
pub(super) const ERASURE_METHOD_ID: u8 = 12;
/// Erases a visitor's slice.
pub(super) const SLICE_ERASURE_METHOD_ID: u8 = 13;
/// Fetches the end of a node's ledger.
pub(super) const LEDGER_HEAD_METHOD_ID: u8 = 14;
/// Replays a node's decision log with a draft.
pub(super) const REPLAY_METHOD_ID: u8 = 15;
/// Searches a node's decision log for one user.
pub(super) const DECISIONS_METHOD_ID: u8 = 16;
/// Fetches a user's instructions from a former home.
pub(super) const HANDOVER_METHOD_ID: u8 = 17;
/// Fetches a page of a user's history from a former home.
pub(super) const HISTORY_METHOD_ID: u8 = 18;
/// Erases a user at a former home.
pub(super) const FORMER_ERASURE_METHOD_ID: u8 = 19;
/// Brings a visitor's instructions home.
pub(super) const INSTRUCTIONS_METHOD_ID: u8 = 20;

/// The version of these messages.
pub(super) const FORMAT: u32 = 1;
/// The time limit of a call to another domain in a recommendation.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(250);

/// A client of the nodes of other domains.
#[derive(Clone)]
pub struct RemoteDomainClient {
    mesh: Arc<Mesh>,
    control: Arc<ControlState>,
    timeout: Duration,
}

impl RemoteDomainClient {
    /// A client with a time limit that fits into a recommendation.
    #[must_use]
    pub fn new(mesh: Arc<Mesh>, control: Arc<ControlState>) -> Self {
        Self { mesh, control, timeout: DEFAULT_TIMEOUT }
    }

    /// The same client with another time limit.
    pub(super) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Fetches a fresh consent receipt of the token's user; `None` if home does not answer.
    pub(super) async fn fetch_receipt(&self, home: &DomainId, token: &str) -> Option<String> {
        let request = ReceiptRequest { format: FORMAT, token: token.to_owned() };
        let answer = self.call_domain(home, RECEIPT_METHOD_ID, &request).await?;
        ReceiptAnswer::decode(answer).ok().map(|answer| answer.receipt)
    }

    /// Reports to home that this domain holds a slice. Returns true once home has recorded it.
    pub(super) async fn report_visitor_slice(&self, home: &DomainId, token: &str) -> bool {
        let notice = SliceNotice { format: FORMAT, token: token.to_owned() };
        self.call_domain(home, SLICE_METHOD_ID, &notice).await.is_some()
    }

    /// Asks a domain to erase its slice of the token's user. Returns true once that is done.
    pub(super) async fn erase_slice(
        &self,
        domain: &DomainId,
        request: &SliceErasureRequest,
    ) -> bool {
        self.call_domain(domain, SLICE_ERASURE_METHOD_ID, request).await.is_some()
    }

    /// Calls a domain and decodes its answer.
    pub(super) async fn ask_domain<A: prost::Message + Default>(
        &self,
        domain: &DomainId,
        method_id: u8,
        message: &impl Exportable,
    ) -> Option<A> {
        A::decode(self.call_domain(domain, method_id, message).await?).ok()
    }

    /// Returns the domains that have nodes, except `own`.
    pub(super) fn list_other_domains(&self, own: &DomainId) -> BTreeSet<DomainId> {
        let view = self.control.view();
        view.nodes
            .values()
            .map(|node| node.site.domain.clone())
            .filter(|domain| domain != own)
            .collect()
    }

    /// Calls the nodes of a domain in turn until one answers.
    async fn call_domain<M: Exportable>(
        &self,
        domain: &DomainId,
        method_id: u8,
        message: &M,
    ) -> Option<Bytes> {
        let call_in_turn = async {
            for node in self.domain_nodes(domain) {
                let answer = call_node(&self.mesh, &node, method_id, message, self.timeout).await;
                if answer.is_some() {
                    return answer;
                }
            }
            None
        };
        tokio::time::timeout(self.timeout, call_in_turn).await.ok().flatten()
    }

    /// Returns the nodes of a domain, connected ones first.
    pub(super) fn domain_nodes(&self, domain: &DomainId) -> Vec<NodeId> {
        let view = self.control.view();
        let nodes = view.nodes.values().filter(|node| node.site.domain == *domain);
        let mut nodes: Vec<NodeId> = nodes.map(|node| node.site.node_id()).collect();
        nodes.sort_by_key(|name| !self.mesh.has_link(name));
        nodes
    }
}

/// Calls a method of one node that belongs to no Raft group.
pub(super) async fn call_node<M: Exportable>(
    mesh: &Mesh,
    node: &NodeId,
    method_id: u8,
    message: &M,
    timeout: Duration,
) -> Option<Bytes> {
    let link = mesh.get_or_dial(node).await.ok()?;
    let target = RpcTarget::without_group(RpcMethod::Custom(method_id));
    link.call(target, message, timeout).await.ok()
}
