//! The links from routers to nodes: gRPC over pipes in memory. They have the same faults and cuts as the nodes' own
//! network, and a tap on every byte.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::{DomainId, NodeName};
use bailiwick_net::grpc::PeerInfo;
use bailiwick_node::operations::OperatorService;
use bailiwick_proto::edge::operation::Action;
use bailiwick_router::{NodeAddress, NodeConnector};
use bailiwick_testkit::network::{LinkFaults, SimNetwork};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::transport::{Channel, Endpoint};

use super::tap::LeakDetector;

const PIPE_BYTES: usize = 64 << 10;
/// The number of writes that may be on their way in one direction.
const WINDOW_WRITES: usize = 64;
const CONNECT_WITHIN: Duration = Duration::from_millis(500);

/// A node's entry for the connections of routers.
#[derive(Clone)]
pub struct Listener {
    /// The node's name.
    pub name: NodeName,
    /// Accepts the node's end of a connection, with the router that has opened it.
    pub accepts: mpsc::Sender<(PeerInfo, DuplexStream)>,
    /// Takes the orders of operators.
    pub operator: Weak<OperatorService>,
    /// The node's tasks. Connections and orders end with them.
    pub tasks: TaskSupervisor,
}

/// One direction of a connection.
#[derive(Clone)]
struct LinkDirection {
    from: NodeName,
    to: NodeName,
    /// The domains at both ends, in any order.
    domains: [DomainId; 2],
}

type CutLinks = BTreeSet<(NodeName, NodeName)>;

struct SimLinksInner {
    seed: u64,
    net: SimNetwork,
    tap: Arc<LeakDetector>,
    listeners: Mutex<BTreeMap<SocketAddr, Listener>>,
    cuts: watch::Sender<CutLinks>,
    weather: Mutex<LinkFaults>,
    dials: Mutex<u64>,
}

/// The links between all simulated processes. Clones share them.
#[derive(Clone)]
pub struct SimLinks(Arc<SimLinksInner>);

impl SimLinks {
    /// Creates the links beside the nodes' own network `net`.
    pub fn new(seed: u64, net: SimNetwork, tap: Arc<LeakDetector>) -> Self {
        let listeners = Mutex::default();
        let cuts = watch::Sender::default();
        let weather = Mutex::default();
        let dials = Mutex::default();
        Self(Arc::new(SimLinksInner { seed, net, tap, listeners, cuts, weather, dials }))
    }

    /// Returns the nodes' own network.
    pub fn node_network(&self) -> &SimNetwork {
        &self.0.net
    }

    /// Lets routers connect to a node.
    pub fn add_listener(&self, address: SocketAddr, listener: Listener) {
        self.0.listeners.lock().insert(address, listener);
    }

    /// Refuses connections to a node that is gone.
    pub fn remove_listener(&self, address: SocketAddr) {
        self.0.listeners.lock().remove(&address);
    }

    /// Breaks the connections of a node that has lost its power, and refuses new ones. Its tasks may need seconds to
    /// end, and must answer no router meanwhile.
    pub fn crash_listener(&self, address: SocketAddr) {
        if let Some(listener) = self.0.listeners.lock().remove(&address) {
            listener.tasks.cancellation_token().cancel();
        }
    }

    /// Gives a node an operator's order. Returns whether the node has followed it.
    pub async fn give_order(&self, address: SocketAddr, action: Action) -> bool {
        let (done, outcome) = oneshot::channel();
        let listener = self.0.listeners.lock().get(&address).cloned();
        let Some(Listener { operator, tasks, .. }) = listener else { return false };
        tasks.spawn_cancellable("order", async move {
            if let Some(operator) = operator.upgrade() {
                let _ = done.send(operator.apply_action(action).await.is_ok());
            }
        });
        outcome.await.unwrap_or(false)
    }

    /// Sets the faults of all links from now on.
    pub fn set_link_faults(&self, faults: LinkFaults) {
        *self.0.weather.lock() = faults;
        self.0.net.set_faults(faults);
    }

    /// Cuts the link from one process to another, in this direction only.
    pub fn cut(&self, from: &NodeName, to: &NodeName) {
        self.0.net.cut_one_way(from, to);
        self.0.cuts.send_if_modified(|cuts| cuts.insert((from.clone(), to.clone())));
    }

    /// Restores all links.
    pub fn heal(&self) {
        self.0.net.heal_all();
        self.0.cuts.send_modify(CutLinks::clear);
    }

    fn next_rng(&self) -> ChaCha8Rng {
        let mut dials = self.0.dials.lock();
        *dials += 1;
        ChaCha8Rng::seed_from_u64(self.0.seed ^ (*dials << 20))
    }

    async fn wait_until_connected(&self, from: &NodeName, to: &NodeName) {
        let mut cuts = self.0.cuts.subscribe();
        let link = (from.clone(), to.clone());
        // The sender lives as long as the links.
        let _ = cuts.wait_for(|cuts| !cuts.contains(&link)).await;
    }

    async fn connect(
        self,
        peer: PeerInfo,
        address: SocketAddr,
        node_domain: DomainId,
    ) -> io::Result<DuplexStream> {
        let router = peer.identity.name.clone();
        let domains = [peer.identity.domain.clone(), node_domain];
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let listener = self.0.listeners.lock().get(&address).cloned().ok_or_else(refused)?;
        let open = async {
            self.wait_until_connected(&router, &listener.name).await;
            self.wait_until_connected(&listener.name, &router).await;
        };
        timeout(CONNECT_WITHIN, open).await.map_err(|_| io::ErrorKind::TimedOut)?;
        let (near, router_end) = duplex(PIPE_BYTES);
        let (node_end, far) = duplex(PIPE_BYTES);
        let (from_router, to_router) = tokio::io::split(router_end);
        let (from_node, to_node) = tokio::io::split(node_end);
        let request_direction =
            LinkDirection { from: router.clone(), to: listener.name.clone(), domains };
        let answer_direction =
            LinkDirection { from: listener.name.clone(), to: router, ..request_direction.clone() };
        let there = self.clone().forward_bytes(request_direction, from_router, to_node);
        let back = self.clone().forward_bytes(answer_direction, from_node, to_router);
        // A connection that breaks is broken in both directions.
        listener.tasks.spawn_cancellable("wire", async move {
            futures::future::select(std::pin::pin!(there), std::pin::pin!(back)).await;
        });
        listener.accepts.try_send((peer, far)).map_err(|_| refused())?;
        Ok(near)
    }

    /// Forwards bytes in one direction, in order and with a delay. While the link is cut, they wait.
    async fn forward_bytes(
        self,
        direction: LinkDirection,
        source: ReadHalf<DuplexStream>,
        mut sink: WriteHalf<DuplexStream>,
    ) {
        let (sent, mut in_flight) = mpsc::channel::<(Instant, Vec<u8>)>(WINDOW_WRITES);
        let deliver = async {
            while let Some((due_at, bytes)) = in_flight.recv().await {
                sleep_until(due_at).await;
                self.wait_until_connected(&direction.from, &direction.to).await;
                if sink.write_all(&bytes).await.is_err() {
                    break;
                }
            }
            in_flight.close();
        };
        futures::future::join(self.send_bytes(&direction, source, sent), deliver).await;
    }

    /// Sends what the source writes, each part with its time of arrival. Ends when the connection does.
    async fn send_bytes(
        &self,
        direction: &LinkDirection,
        mut source: ReadHalf<DuplexStream>,
        sent: mpsc::Sender<(Instant, Vec<u8>)>,
    ) {
        let mut dice = self.next_rng();
        let mut buffer = vec![0; 16 << 10];
        while let Ok(read @ 1..) = source.read(&mut buffer).await {
            let bytes = buffer.get(..read).unwrap_or_default();
            self.0.tap.inspect_traffic(&direction.from, &direction.to, bytes);
            let Some(delay) = self.draw_delay(direction, &mut dice) else { return };
            if sent.send((Instant::now() + delay, bytes.to_vec())).await.is_err() {
                return;
            }
        }
    }

    /// Returns the time that one write takes, or `None` if it breaks the connection.
    fn draw_delay(&self, direction: &LinkDirection, dice: &mut ChaCha8Rng) -> Option<Duration> {
        let faults = *self.0.weather.lock();
        if faults.disconnect_rate > dice.random() {
            return None;
        }
        let late =
            if faults.loss_rate > dice.random() { faults.retransmit_delay } else { Duration::ZERO };
        let spread = faults.delay_max.saturating_sub(faults.delay_min).mul_f64(dice.random());
        let [one, other] = &direction.domains;
        let border = self.0.net.find_distance(one, other).draw_delay(|| dice.random());
        Some(
            faults.delay_min
                + self.0.net.delay_of(&direction.from, &direction.to)
                + spread
                + late
                + border,
        )
    }
}

/// Connects a router to its nodes.
pub struct SimNodeConnector {
    /// The links.
    pub wires: SimLinks,
    /// The router, as its certificate names it.
    pub router: PeerInfo,
}

impl NodeConnector for SimNodeConnector {
    fn open_channel(&self, node: &NodeAddress) -> Result<Channel, String> {
        let address = node.address.as_ip().ok_or("the simulation has no host names")?;
        let links = self.wires.clone();
        let router = self.router.clone();
        let node_domain = node.site.domain.clone();
        let connector = tower::service_fn(move |_| {
            let connecting = links.clone().connect(router.clone(), address, node_domain.clone());
            async move { connecting.await.map(TokioIo::new) }
        });
        let endpoint = Endpoint::from_static("http://simulated").connect_timeout(CONNECT_WITHIN);
        Ok(endpoint.connect_with_connector_lazy(connector))
    }
}
