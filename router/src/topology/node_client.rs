//! The client of one node.

use std::error::Error;
use std::iter::successors;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_proto::bytes_codec::BytesCodec;
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::edge;
use bailiwick_proto::envelope::PublicCall;
use bytes::Bytes;
use futures::stream;
use http::uri::PathAndQuery;
use parking_lot::Mutex;
use prost::Message;
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, ConnectError, Request, Response, Status};

/// Bytes of the longest message.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// A node that lacked the public methods is tried again after this time, since it may have been upgraded.
const UPGRADE_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A client of one node. Clones share its channel.
#[derive(Clone)]
pub(crate) struct NodeClient {
    grpc: Grpc<Channel>,
    /// The last time when the node lacked a public method. It is then of release 0.1, which takes caller and
    /// request in one message. Only the answer to a public call clears this.
    lacked_method_at: Arc<Mutex<Option<Instant>>>,
}

impl NodeClient {
    pub(crate) fn new(channel: Channel) -> Self {
        let grpc = Grpc::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        Self { grpc, lacked_method_at: Arc::default() }
    }

    /// Calls a public method of the node on behalf of a caller.
    pub(crate) async fn call(
        &self,
        call: PublicCall,
        timeout: Duration,
    ) -> Result<Response<Bytes>, Status> {
        let lacked_at = *self.lacked_method_at.lock();
        if lacked_at.is_some_and(|at| at.elapsed() < UPGRADE_CHECK_INTERVAL) {
            match self.send_envelope(&call, timeout).await {
                // A newer release may know the method, but no envelope for it.
                Err(status) if status.code() == Code::Unimplemented => {}
                answer => return answer,
            }
        }
        let mut request = Request::new(call.messages.clone());
        write_caller(request.metadata_mut(), call.caller.clone());
        let answer = self.send(&call.path, request, timeout).await;
        match &answer {
            Err(status) if status.code() == Code::Unimplemented && call.to_envelope().is_some() => {
                *self.lacked_method_at.lock() = Some(Instant::now());
                // The node has run nothing, so even a write can be sent again.
                return self.send_envelope(&call, timeout).await;
            }
            // The transport failed, which tells nothing about the node's release.
            Err(status) if !is_from_service(status) => {}
            _ => *self.lacked_method_at.lock() = None,
        }
        answer
    }

    /// Calls a node of release 0.1.
    async fn send_envelope(
        &self,
        call: &PublicCall,
        timeout: Duration,
    ) -> Result<Response<Bytes>, Status> {
        let unknown = || Status::unimplemented("this node does not know the method yet");
        let (path, envelope) = call.to_envelope().ok_or_else(unknown)?;
        self.send(&path, Request::new(vec![envelope]), timeout).await
    }

    /// Fetches packs, nodes and edges.
    pub(crate) async fn get_topology(
        &self,
        request: edge::GetTopologyCall,
        timeout: Duration,
    ) -> Result<edge::Topology, Status> {
        let request = Request::new(vec![request.encode_to_vec().into()]);
        let answer = self.send("/bailiwick.edge.v1.Node/GetTopology", request, timeout).await?;
        edge::Topology::decode(answer.into_inner())
            .map_err(|error| Status::internal(error.to_string()))
    }

    /// Fetches the public addresses, and shows the node that this router lives.
    pub(crate) async fn list_edges(
        &self,
        call: &edge::ListEdgesCall,
        timeout: Duration,
    ) -> Result<edge::EdgeReport, Status> {
        let request = Request::new(vec![call.encode_to_vec().into()]);
        let answer = self.send("/bailiwick.edge.v1.Routers/ListEdges", request, timeout).await?;
        edge::EdgeReport::decode(answer.into_inner())
            .map_err(|error| Status::internal(error.to_string()))
    }

    /// Puts this router's address into the ledger. An empty `url` drops it.
    pub(crate) async fn state_edge(&self, url: &str, timeout: Duration) -> Result<(), Status> {
        let call = edge::StateEdgeCall { url: url.to_owned() };
        let request = Request::new(vec![call.encode_to_vec().into()]);
        self.send("/bailiwick.edge.v1.Routers/StateEdge", request, timeout).await.map(drop)
    }

    /// Checks that the node answers.
    pub(crate) async fn probe(&self, timeout: Duration) -> Result<(), Status> {
        let request = Request::new(vec![Bytes::new()]);
        self.send("/bailiwick.edge.v1.Node/Echo", request, timeout).await.map(drop)
    }

    async fn send(
        &self,
        path: &str,
        request: Request<Vec<Bytes>>,
        timeout: Duration,
    ) -> Result<Response<Bytes>, Status> {
        let path = PathAndQuery::try_from(path).map_err(|e| Status::internal(e.to_string()))?;
        let mut request = request.map(stream::iter);
        request.set_timeout(timeout);
        bailiwick_net::trace::write_parent(request.metadata_mut());
        let mut grpc = self.grpc.clone();
        let closed = |error| Status::from_error(Box::new(ConnectError(Box::new(error))));
        grpc.ready().await.map_err(closed)?;
        grpc.client_streaming(request, path, BytesCodec).await
    }
}

/// Returns true if a service of the node made the status, and not the transport.
pub(crate) fn is_from_service(status: &Status) -> bool {
    status.metadata().contains_key("bailiwick-kind")
}

/// Returns true if the node provably never began the call. The code `Unavailable` alone is no proof: it also comes when
/// a node takes the call and then answers no pings.
pub(crate) fn is_provably_unsent(status: &Status) -> bool {
    successors(status.source(), |&error| error.source()).any(|error| {
        let refused = |error: &hyper::Error| {
            // The connection had ended before the call was written. Otherwise, `Unavailable` without a time-out
            // stands for a stream that the node refused.
            error.is_canceled() || status.code() == Code::Unavailable && !error.is_timeout()
        };
        error.is::<ConnectError>() || error.downcast_ref().is_some_and(refused)
    })
}
