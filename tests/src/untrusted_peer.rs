//! A peer that does not belong to the cluster, or that claims more than its certificate says.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_net::quic::{QuicConfig, QuicTransport};
use bailiwick_net::tls::PeerVerifier;
use bailiwick_net::transport::{Frame, FrameKind, Transport};
use bailiwick_net::{
    AnySender, ExpectedPeer, FrameReceiver, Mesh, MeshConfig, RpcHandler, RpcPayload, RpcTarget,
    TlsCredentials, TrustBundle, VerifiedPeer,
};
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use futures::future::BoxFuture;

/// The time limit for steps whose duration does not matter.
const LONG: Duration = Duration::from_secs(30);
/// The purposes in a stream's header: a call, a stream, a bulk stream.
const PURPOSES: [u8; 3] = [2, 3, 4];

/// Counts the calls and streams that it gets, and answers none.
#[derive(Default)]
struct CountingHandler(AtomicUsize);

impl CountingHandler {
    fn count_call(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

impl RpcHandler for CountingHandler {
    fn handle_call<'a>(
        &'a self,
        _: &'a VerifiedPeer,
        _: RpcTarget,
        _: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>> {
        self.count_call();
        Box::pin(async { Err(Failure::new(ErrorKind::Unavailable, "nobody is here")) })
    }

    fn handle_stream<'a>(
        &'a self,
        _: &'a VerifiedPeer,
        _: RpcTarget,
        _: AnySender,
        _: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        self.count_call();
        Box::pin(async {})
    }

    fn handle_bulk_stream<'a>(
        &'a self,
        _: &'a VerifiedPeer,
        _: RpcTarget,
        _: AnySender,
        _: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        self.count_call();
        Box::pin(async {})
    }
}

/// A process with any certificate, on its own port.
pub struct UntrustedPeer {
    /// Its links to nodes.
    pub mesh: Mesh,
    transport: Arc<dyn Transport>,
    handler: Arc<CountingHandler>,
    _tasks: TaskSupervisor,
}

impl UntrustedPeer {
    /// Starts the peer with the certificate in `credentials`. It trusts the domains in `trust`.
    ///
    /// # Panics
    /// If the certificate can't be read.
    pub fn new(credentials: &Path, trust: &Path) -> Self {
        let own = Arc::new(TlsCredentials::load(credentials).unwrap());
        let verifier = PeerVerifier::new(&TrustBundle::load(trust).unwrap()).unwrap();
        let tasks = TaskSupervisor::new();
        let handler = Arc::new(CountingHandler::default());
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let bound = QuicTransport::bind(any, verifier, own.clone(), &QuicConfig::default());
        let transport: Arc<dyn Transport> = Arc::new(bound.unwrap());
        let identity = own.identity().clone();
        let mesh = Mesh::new(identity, Arc::clone(&transport), &tasks, MeshConfig::default());
        mesh.serve(handler.clone());
        Self { mesh, transport, handler, _tasks: tasks }
    }

    /// Returns the address where the peer listens.
    ///
    /// # Panics
    /// If the system does not know the address.
    pub fn address(&self) -> SocketAddr {
        self.transport.local_addr().unwrap()
    }

    /// Returns the number of calls and streams that honest nodes have sent to this peer.
    pub fn received_count(&self) -> usize {
        self.handler.0.load(Ordering::SeqCst)
    }

    /// Connects to the node at `address`. Returns the reason if that fails.
    pub async fn check_connection(&self, node: &NodeId, address: SocketAddr) -> Option<String> {
        self.mesh.peer_directory().set_node(node, address);
        self.mesh.get_or_dial(node).await.err().map(|error| error.to_string())
    }

    /// Sends the header of a call, of a stream and of a bulk stream for `group`. Only a peer that does not check
    /// itself would do so. Returns the answers of the node at `address`.
    ///
    /// # Panics
    /// If the node does not answer.
    pub async fn send_forged_headers(&self, group: &GroupId, address: SocketAddr) -> Vec<String> {
        let connection = self.transport.dial(address, ExpectedPeer::AnyMember).await.unwrap();
        let mut answers = Vec::new();
        for purpose in PURPOSES {
            let mut stream = connection.open_stream().await.unwrap();
            let name = group.to_string();
            let length = u8::try_from(name.len()).unwrap();
            // The fields are the version, the purpose, the method for appending, and the group.
            let mut head = vec![0x08, 1, 0x10, purpose, 0x18, 1, 0x22, length];
            head.extend_from_slice(name.as_bytes());
            stream.sink.send(Frame { kind: FrameKind::Header, body: head.into() }).await.unwrap();
            let answer = tokio::time::timeout(LONG, stream.source.recv(4096)).await;
            let answer = answer.expect("an answer in time").unwrap().unwrap();
            assert_eq!(answer.kind, FrameKind::Failure);
            answers.push(String::from_utf8_lossy(&answer.body).into_owned());
        }
        answers
    }
}
