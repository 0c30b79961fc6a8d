//! The interface that the tests need from a transport, and the processes that take part in them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_base::backoff::DialBackoff;
use bailiwick_core::ids::NodeId;
use bailiwick_net::transport::Transport;
use bailiwick_net::{
    AnyLink, ExpectedPeer, Mesh, MeshConfig, ProcessIdentity, RpcMethod, RpcTarget,
};
use bailiwick_proto::export::GlobalGroupFrame;
use bytes::Bytes;

use crate::handler::Echo;

/// A generous time limit. Only a test that hangs takes this long.
pub const LONG: Duration = Duration::from_secs(30);
pub const FRAME_BYTES_MAX: usize = 4 << 20;

/// A test network. There is one for each transport.
pub trait World: Default {
    /// Creates a transport for `identity` with a certificate from the CA of domain `ca`. Returns it with its address.
    async fn transport(
        &self,
        identity: &ProcessIdentity,
        ca: &str,
        again_at: Option<SocketAddr>,
    ) -> (Arc<dyn Transport>, SocketAddr);

    /// Cuts all connections between processes.
    fn cut(&self);

    /// Restores all connections between processes.
    fn heal(&self);
}

/// One process on the test network.
pub struct Member {
    pub mesh: Mesh,
    pub transport: Arc<dyn Transport>,
    pub addr: SocketAddr,
    pub echo: Arc<Echo>,
    pub tasks: TaskSupervisor,
}

pub fn identity(domain: &str, name: &str) -> ProcessIdentity {
    format!("spiffe://demo/domain/{domain}/region/{domain}-west/node/{name}").parse().unwrap()
}

/// Returns the node whose name begins with its domain.
pub fn name(text: &str) -> NodeId {
    format!("{}/{text}", text.split('-').next().unwrap()).parse().unwrap()
}

pub fn frame(bytes: impl Into<Bytes>) -> GlobalGroupFrame {
    GlobalGroupFrame::new(&"control".parse().unwrap(), bytes.into()).unwrap()
}

pub fn control(method: RpcMethod) -> RpcTarget {
    RpcTarget::with_group(method, "control".parse().unwrap())
}

pub fn users_eu(method: RpcMethod) -> RpcTarget {
    RpcTarget::with_group(method, "users-eu-0".parse().unwrap())
}

pub fn config() -> MeshConfig {
    MeshConfig {
        frame_bytes_max: FRAME_BYTES_MAX,
        dial_timeout: Duration::from_secs(2),
        ..MeshConfig::default()
    }
}

pub fn on(
    transport: Arc<dyn Transport>,
    addr: SocketAddr,
    own: ProcessIdentity,
    config: MeshConfig,
) -> Member {
    let tasks = TaskSupervisor::new();
    let echo = Arc::new(Echo::new(&own));
    let mesh = Mesh::new(own, transport.clone(), &tasks, config);
    mesh.serve(echo.clone());
    Member { mesh, transport, addr, echo, tasks }
}

/// Adds a process whose certificate comes from its own domain's CA.
pub async fn join(world: &impl World, domain: &str, name: &str) -> Member {
    join_with(world, identity(domain, name), domain, config()).await
}

pub async fn join_with(
    world: &impl World,
    own: ProcessIdentity,
    ca: &str,
    config: MeshConfig,
) -> Member {
    let (transport, addr) = world.transport(&own, ca, None).await;
    on(transport, addr, own, config)
}

impl Member {
    pub fn knows(&self, other: &Member) -> &Self {
        self.mesh.peer_directory().set_node(&other.mesh.local_identity().node_id(), other.addr);
        self
    }

    pub async fn link(&self, other: &Member) -> Arc<AnyLink> {
        self.knows(other).mesh.get_or_dial(&other.mesh.local_identity().node_id()).await.unwrap()
    }

    /// Dials repeatedly, as a caller would, until the peer answers.
    pub async fn link_at_last(&self, peer: &str) -> Arc<AnyLink> {
        let retries = async {
            loop {
                match self.mesh.get_or_dial(&name(peer)).await {
                    Ok(link) => return link,
                    Err(_) => tokio::time::sleep(DialBackoff::default().min).await,
                }
            }
        };
        tokio::time::timeout(LONG, retries).await.expect("the peer never answers")
    }

    pub fn metric(&self, metric: &str) -> u64 {
        let mut registry = prometheus_client::registry::Registry::default();
        let mut text = String::new();
        self.mesh.metrics().register(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let samples = text.lines().filter(|line| line.split(['{', ' ']).next() == Some(metric));
        samples.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
    }

    pub async fn leave(self) {
        self.mesh.shutdown(Duration::from_secs(1)).await;
    }

    /// Dials a peer that must refuse the connection, and returns the error.
    pub async fn refusal(
        &self,
        peer: &str,
        addr: SocketAddr,
        expected_peer: ExpectedPeer,
    ) -> String {
        let entry = bailiwick_net::peer_directory::PeerEntry { addr: addr.into(), expected_peer };
        self.mesh.peer_directory().set(name(peer), entry);
        match self.mesh.get_or_dial(&name(peer)).await {
            Ok(link) => panic!("reached {}", link.peer().identity()),
            Err(error) => error.to_string(),
        }
    }
}
