//! The public addresses of routers: a router states its own, and learns which ones live.

use std::collections::BTreeMap;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_ledger::Ledger;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_proto::edge::routers_server::Routers;
use bailiwick_proto::edge::{EdgeReport, ListEdgesCall, StateEdgeAnswer, StateEdgeCall};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::RouterEdge;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::v1;
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response, Status};

use super::OperatorService;
use super::enrollment::read_caller;
use crate::service::grpc_service::grpc_service;

/// Returns the addresses of a domain for the cluster's status. A router lives if any node of the domain has heard it.
pub(crate) fn list_domain_edges(
    ledger: &Ledger,
    domain: &DomainId,
    answers: &BTreeMap<NodeId, v1::ClusterStatus>,
) -> Vec<v1::Edge> {
    let mut silences_s = BTreeMap::new();
    for (_, answer) in answers.iter().filter(|(node, _)| node.domain == *domain) {
        let own = answer.domains.first().and_then(|own| own.nodes.first());
        for (router, &silence_s) in own.iter().flat_map(|node| &node.routers) {
            let least = silences_s.entry(router.clone()).or_insert(silence_s);
            *least = silence_s.min(*least);
        }
    }
    ledger.list_edges(domain, &silences_s)
}

/// Returns the change that gives `router` an address. `key` is the hash of its public key.
pub(super) fn build_edge_change(router: &ProcessIdentity, key: Vec<u8>, url: String) -> Change {
    let name = router.name.to_string();
    Change::SetEdge(RouterEdge { name, region: router.region.to_string(), url, key })
}

impl OperatorService {
    fn is_own_router(&self, caller: &ProcessIdentity) -> bool {
        caller.role == ProcessRole::Router && caller.domain == *self.cluster.context.domain()
    }
}

grpc_service!(
    /// Routers call these without a user.
    impl Routers for OperatorService {
        async fn list_edges(
            &self,
            request: Request<ListEdgesCall>,
        ) -> Result<Response<EdgeReport>, Status> {
            let view = self.cluster.control.view();
            let machine = &self.cluster.machine;
            let mut report = EdgeReport { position: view.ledger.position(), ..Default::default() };
            if let Some(PeerInfo { identity, .. }) = request.extensions().get()
                && self.is_own_router(identity)
            {
                machine.note_router(&identity.name);
                machine.note_router_warnings(&identity.name, &request.get_ref().warnings);
                let stated = view.ledger.find_router_edge(&identity.node_id());
                report.caller_url = stated.map(|edge| edge.url.clone()).unwrap_or_default();
                report.caller_region = identity.region.to_string();
            }
            for domain in view.domains.keys() {
                let is_own = domain == self.cluster.context.domain();
                let silences_s = if is_own { machine.list_routers() } else { BTreeMap::new() };
                report.edges.extend(view.ledger.list_edges(domain, &silences_s));
            }
            Ok(Response::new(report))
        }

        async fn state_edge(
            &self,
            request: Request<StateEdgeCall>,
        ) -> Result<Response<StateEdgeAnswer>, Status> {
            let (router, certificate) = read_caller(&request)?;
            if !self.is_own_router(&router) {
                let message = "a router states its address only in its own domain";
                return Err(Failure::new(ErrorKind::Refused, message).into());
            }
            if self.statements.client.group.reader().log_version() < LogVersion::ROUTER_EDGES {
                let message = "it counts after `bailiwick cluster finalize-upgrade`";
                return Err(Failure::new(ErrorKind::Stale, message).into());
            }
            let url = request.into_inner().url;
            self.state_change(build_edge_change(&router, certificate.key_hash(), url)).await?;
            Ok(Response::new(StateEdgeAnswer {}))
        }
    }
);
