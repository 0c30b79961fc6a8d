//! Calls to the nodes of other domains: fetch a consent receipt, report a visitor's slice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::{Mesh, PeerCall, rpc};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ReceiptRequest, SliceNotice, SliceNoticeAnswer};

use super::caller::VerifiedCaller;

/// The version of these messages.
pub(super) const FORMAT: u32 = 1;
/// The least time for the work of a user's home in a request.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(250);

/// A client of the nodes of other domains.
#[derive(Clone)]
pub struct RemoteDomainClient {
    mesh: Arc<Mesh>,
    control: Arc<ControlState>,
    /// The time for the work of one node. The mesh adds the time for the way.
    timeout: Duration,
    /// The time for all nodes of a domain, and for the ways. Without it, they get as much as one node.
    total_timeout: Option<Duration>,
}

impl RemoteDomainClient {
    /// A client with a time limit that fits into a recommendation.
    pub fn new(mesh: Arc<Mesh>, control: Arc<ControlState>) -> Self {
        Self { mesh, control, timeout: DEFAULT_TIMEOUT, total_timeout: None }
    }

    /// The same client with another time limit.
    pub(super) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// The same client for a request that waits. It leaves the request time to answer without the other domain.
    pub(super) fn for_caller(&self, caller: &VerifiedCaller) -> Self {
        let total_timeout = caller.time_for_peers();
        let timeout = self.timeout.max(total_timeout.unwrap_or_default() / 3);
        Self { timeout, total_timeout, ..self.clone() }
    }

    /// Fetches a fresh consent receipt of the token's user.
    pub(super) async fn fetch_receipt(
        &self,
        home: &DomainId,
        token: &str,
    ) -> Result<String, Failure> {
        let request = ReceiptRequest { format: FORMAT, token: token.to_owned() };
        Ok(self.call_domain::<rpc::ConsentReceipt>(home, &request).await?.receipt)
    }

    /// Reports to home that this domain holds a slice. Returns the answer once home has recorded it.
    pub(super) async fn report_visitor_slice(
        &self,
        home: &DomainId,
        token: &str,
    ) -> Option<SliceNoticeAnswer> {
        let notice = SliceNotice { format: FORMAT, token: token.to_owned() };
        self.call_domain::<rpc::SliceNotice>(home, &notice).await.ok()
    }

    /// Returns whether this node is connected to a node of the domain.
    pub(super) fn has_link(&self, domain: &DomainId) -> bool {
        self.domain_nodes(domain).iter().any(|node| self.mesh.has_link(node))
    }

    /// Returns the time that a call to the domain gets for its way.
    pub(super) fn travel_time(&self, domain: &DomainId) -> Duration {
        let nodes = self.domain_nodes(domain);
        nodes.iter().map(|node| self.mesh.travel_time(node)).max().unwrap_or_default()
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

    /// Calls the nodes of a domain in turn until one answers. The failure is that of the last one.
    pub(super) async fn call_domain<C: PeerCall>(
        &self,
        domain: &DomainId,
        request: &C::Request,
    ) -> Result<C::Answer, Failure> {
        let silent = || Failure::unavailable(format!("no node of {domain} answers in time"));
        let call_in_turn = async {
            let mut last_error = None;
            for node in self.domain_nodes(domain) {
                match self.mesh.call::<C>(&node, request, self.timeout).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => last_error = Some(error),
                }
            }
            Err(last_error.map_or_else(silent, Failure::from))
        };
        let limit = self.total_timeout.unwrap_or_else(|| self.timeout + self.travel_time(domain));
        tokio::time::timeout(limit, call_in_turn).await.map_err(|_| silent())?
    }

    /// Returns the nodes of a domain, connected and near ones first.
    pub(super) fn domain_nodes(&self, domain: &DomainId) -> Vec<NodeId> {
        let view = self.control.view();
        let nodes = view.nodes.values().filter(|node| node.site.domain == *domain);
        let mut nodes: Vec<NodeId> = nodes.map(|node| node.site.node_id()).collect();
        nodes.sort_by_cached_key(|name| (!self.mesh.has_link(name), self.mesh.travel_time(name)));
        nodes
    }
}
