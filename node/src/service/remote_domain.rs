//! Calls to the nodes of other domains: fetch a consent receipt, report or erase a visitor's slice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::{Mesh, RpcMethod, RpcTarget};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_proto::export::Exportable;
use bailiwick_proto::peer::{ReceiptAnswer, ReceiptRequest, SliceErasureRequest, SliceNotice};
use bytes::Bytes;
use prost::Message as _;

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
        let answer = self.call_domain(home, RpcMethod::ConsentReceipt, &request).await?;
        ReceiptAnswer::decode(answer).ok().map(|answer| answer.receipt)
    }

    /// Reports to home that this domain holds a slice. Returns true once home has recorded it.
    pub(super) async fn report_visitor_slice(&self, home: &DomainId, token: &str) -> bool {
        let notice = SliceNotice { format: FORMAT, token: token.to_owned() };
        self.call_domain(home, RpcMethod::SliceNotice, &notice).await.is_some()
    }

    /// Asks a domain to erase its slice of the token's user. Returns true once that is done.
    pub(super) async fn erase_slice(
        &self,
        domain: &DomainId,
        request: &SliceErasureRequest,
    ) -> bool {
        self.call_domain(domain, RpcMethod::SliceErasure, request).await.is_some()
    }

    /// Calls a domain and decodes its answer.
    pub(super) async fn ask_domain<A: prost::Message + Default>(
        &self,
        domain: &DomainId,
        method: RpcMethod,
        message: &impl Exportable,
    ) -> Option<A> {
        A::decode(self.call_domain(domain, method, message).await?).ok()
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
        method: RpcMethod,
        message: &M,
    ) -> Option<Bytes> {
        let call_in_turn = async {
            for node in self.domain_nodes(domain) {
                let answer = call_node(&self.mesh, &node, method, message, self.timeout).await;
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
    method: RpcMethod,
    message: &M,
    timeout: Duration,
) -> Option<Bytes> {
    let link = mesh.get_or_dial(node).await.ok()?;
    let target = RpcTarget::without_group(method);
    link.call(target, message, timeout).await.ok()
}
