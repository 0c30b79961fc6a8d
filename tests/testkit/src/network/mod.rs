//! The simulated network: a transport inside one process, with faults that are drawn from a seed.
//!
//! It is made for simulations under paused time. The same seed and the same program give the same delays, losses and
//! broken connections.

mod connection;
mod distance;
mod faults;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeName, UnixMillis};
use bailiwick_net::certificates::is_name_revoked;
use bailiwick_net::identity::{ExpectedPeer, ProcessIdentity};
use bailiwick_proto::edge::Revocation;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::network::connection::{ConnectionEnd, EndGuard, SharedConnection, fnv1a_hash};

pub use crate::network::distance::Distance;
pub use crate::network::faults::LinkFaults;
use crate::network::faults::{Delivery, Partitions};
use bailiwick_core::rng::SplitMix64;
use bailiwick_net::transport::{Disconnect, Incoming, PeerConnection, Transport};

/// The number of incoming connections that may wait to be accepted.
const ACCEPT_BACKLOG: usize = 256;
/// A peer that is silent for this long counts as gone. [`crate::quic::QuicConfig`] has the same default.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// The identity that a simulated process claims in a handshake, and the domain whose CA signed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimIdentity {
    identity: ProcessIdentity,
    ca_domain: DomainId,
    certified_at: UnixMillis,
}

impl SimIdentity {
    /// Creates an identity that is signed by its own domain's CA.
    pub fn with_own_ca(identity: ProcessIdentity) -> Self {
        let ca_domain = identity.domain.clone();
        Self::with_ca_of(identity, ca_domain)
    }

    /// Creates an identity that is signed by the CA of `ca_domain`. The identity may name another domain.
    pub fn with_ca_of(identity: ProcessIdentity, ca_domain: DomainId) -> Self {
        Self { identity, ca_domain, certified_at: UnixMillis(0) }
    }

    /// Sets the date of the certificate. Earlier revocations of its name don't end it.
    #[must_use]
    pub fn certified_at(self, certified_at: UnixMillis) -> Self {
        Self { certified_at, ..self }
    }

    /// Checks that the process `verifier` accepts this identity. The rules are those of [`crate::tls::PeerVerifier`].
    fn check_accepted_by(
        &self,
        verifier: &ProcessIdentity,
        expected_peer: &ExpectedPeer,
    ) -> Result<(), Disconnect> {
        let refused = |what: String| Err(Disconnect::Refused(what));
        if self.identity.cluster != verifier.cluster {
            return refused(format!("the peer is of cluster {}", self.identity.cluster));
        }
        if self.ca_domain != self.identity.domain {
            return refused(format!("the CA of {} does not vouch for it", self.identity.domain));
        }
        expected_peer
            .check_identity(&self.identity)
            .map_err(|mismatch| Disconnect::Refused(mismatch.to_string()))
    }
}

/// A callback that sees every frame: the sender, the receiver and the bytes.
pub type FrameTap = Box<dyn Fn(&ProcessIdentity, &ProcessIdentity, &[u8]) + Send + Sync>;

/// The state that all processes of a simulation share.
pub(crate) struct SimState {
    pub(crate) seed: u64,
    pub(crate) idle_timeout: Duration,
    pub(crate) faults: watch::Sender<LinkFaults>,
    pub(crate) partitions: watch::Sender<Partitions>,
    /// The extra delay from one process to another.
    way_delays: Mutex<BTreeMap<(NodeName, NodeName), Duration>>,
    /// The distance from one domain to another.
    distances: Mutex<BTreeMap<DomainId, BTreeMap<DomainId, Distance>>>,
    pub(crate) tap: OnceLock<FrameTap>,
    endpoints: Mutex<BTreeMap<SocketAddr, SimEndpoint>>,
    /// The number of dials so far from one process to another.
    dial_counts: Mutex<BTreeMap<(NodeName, NodeName), u64>>,
}

#[derive(Clone)]
struct SimEndpoint {
    sim_identity: SimIdentity,
    incoming: mpsc::Sender<IncomingConnection>,
    peers: Arc<Mutex<EndpointPeers>>,
    closed: CancellationToken,
}

/// The connections of a process, and the peers that it refuses.
#[derive(Default)]
struct EndpointPeers {
    ends: Vec<(Weak<EndGuard>, SimIdentity)>,
    revocations: Vec<Revocation>,
}

impl EndpointPeers {
    fn is_revoked(&self, peer: &SimIdentity) -> bool {
        self.revocations.iter().any(|it| is_name_revoked(&peer.identity, peer.certified_at, it))
    }
}

/// A simulated network. All clones share one network.
#[derive(Clone)]
pub struct SimNetwork(Arc<SimState>);

impl SimNetwork {
    /// Creates a network whose faults depend only on the seed.
    pub fn new(seed: u64, faults: LinkFaults) -> Self {
        Self(Arc::new(SimState {
            seed,
            idle_timeout: IDLE_TIMEOUT,
            faults: watch::Sender::new(faults),
            partitions: watch::Sender::default(),
            way_delays: Mutex::default(),
            distances: Mutex::default(),
            tap: OnceLock::new(),
            endpoints: Mutex::default(),
            dial_counts: Mutex::default(),
        }))
    }

    /// Creates the transport of a process at `addr`. It accepts connections from `accepted_peers`.
    ///
    /// # Errors
    /// [`io::ErrorKind::AddrInUse`] when another process has the address.
    pub fn bind_transport(
        &self,
        addr: SocketAddr,
        sim_identity: SimIdentity,
        accepted_peers: ExpectedPeer,
    ) -> io::Result<SimTransport> {
        let (sender, receiver) = mpsc::channel(ACCEPT_BACKLOG);
        let peers = Arc::default();
        let closed = CancellationToken::new();
        let endpoint = SimEndpoint { sim_identity, incoming: sender, peers, closed };
        let mut endpoints = self.0.endpoints.lock();
        if endpoints.contains_key(&addr) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        endpoints.insert(addr, endpoint.clone());
        let network = self.0.clone();
        let incoming = tokio::sync::Mutex::new(receiver);
        Ok(SimTransport { network, addr, endpoint, accepted_peers, incoming })
    }

    /// Shows every frame to `tap` from now on. Only the first tap counts.
    pub fn set_frame_tap(&self, tap: FrameTap) {
        let _ = self.0.tap.set(tap);
    }

    /// Changes the faults for frames that are sent from now on.
    pub fn set_faults(&self, faults: LinkFaults) {
        self.0.faults.send_replace(faults);
    }

    /// Moves two domains apart, for all links between their processes. No healing changes that.
    pub fn set_distance(&self, one: &DomainId, other: &DomainId, distance: Distance) {
        let mut distances = self.0.distances.lock();
        distances.entry(one.clone()).or_default().insert(other.clone(), distance);
        distances.entry(other.clone()).or_default().insert(one.clone(), distance);
    }

    /// Returns the distance between two domains.
    pub fn find_distance(&self, one: &DomainId, other: &DomainId) -> Distance {
        self.0.find_distance(one, other)
    }

    /// Cuts the direction from one process to another. The opposite direction stays open.
    pub fn cut_one_way(&self, from: &NodeName, to: &NodeName) {
        self.0.partitions.send_modify(|partitions| partitions.cut_one_way(from, to));
    }

    /// Adds a delay to the direction from one process to another, until all is healed.
    pub fn delay_one_way(&self, from: &NodeName, to: &NodeName, delay: Duration) {
        self.0.way_delays.lock().insert((from.clone(), to.clone()), delay);
    }

    /// Returns the delay that was added to a direction.
    pub fn delay_of(&self, from: &NodeName, to: &NodeName) -> Duration {
        self.0.delay_of(from, to)
    }

    /// Cuts both directions between two processes.
    pub fn partition(&self, a: &NodeName, b: &NodeName) {
        self.0.partitions.send_modify(|partitions| {
            partitions.cut_one_way(a, b);
            partitions.cut_one_way(b, a);
        });
    }

    /// Heals both directions between two processes. Frames that were held up now arrive, unless their connection has
    /// ended by then.
    pub fn heal(&self, a: &NodeName, b: &NodeName) {
        self.0.partitions.send_modify(|partitions| {
            partitions.heal_one_way(a, b);
            partitions.heal_one_way(b, a);
        });
    }

    /// Heals every direction.
    pub fn heal_all(&self) {
        self.0.way_delays.lock().clear();
        self.0.partitions.send_modify(Partitions::heal_all);
    }

    /// Crashes the process at `addr`. Its connections are not closed, so its peers notice only after the idle
    /// timeout. The address is free again.
    pub fn crash(&self, addr: SocketAddr) {
        let endpoint = self.0.endpoints.lock().remove(&addr);
        let Some(endpoint) = endpoint else { return };
        endpoint.closed.cancel();
        for guard in endpoint.take_live_guards() {
            guard.fall_silent();
        }
    }
}

impl SimEndpoint {
    fn take_live_guards(&self) -> Vec<Arc<EndGuard>> {
        let ends = std::mem::take(&mut self.peers.lock().ends);
        ends.iter().filter_map(|(guard, _)| guard.upgrade()).collect()
    }

    fn track_end(&self, end: &Arc<ConnectionEnd>, peer: &SimIdentity) {
        let ends = &mut self.peers.lock().ends;
        ends.retain(|(guard, _)| guard.strong_count() > 0);
        ends.push((Arc::downgrade(end.guard()), peer.clone()));
    }
}

fn revoked_certificate() -> Disconnect {
    Disconnect::Refused("the certificate is revoked".to_owned())
}

impl SimState {
    fn delay_of(&self, from: &NodeName, to: &NodeName) -> Duration {
        let delays = self.way_delays.lock();
        let found = delays.iter().find(|((one, other), _)| one == from && other == to);
        found.map_or(Duration::ZERO, |(_, delay)| *delay)
    }

    fn find_distance(&self, one: &DomainId, other: &DomainId) -> Distance {
        self.distances.lock().get(one).and_then(|to| to.get(other)).copied().unwrap_or_default()
    }

    fn draw_delivery(
        &self,
        from: &ProcessIdentity,
        to: &ProcessIdentity,
        rng: &mut SplitMix64,
    ) -> Delivery {
        let distance = self.find_distance(&from.domain, &to.domain);
        match self.faults.borrow().draw_delivery(distance, rng) {
            Delivery::Delayed(delay) => {
                Delivery::Delayed(delay + self.delay_of(&from.name, &to.name))
            }
            Delivery::Disconnected => Delivery::Disconnected,
        }
    }

    /// Returns the mean round trip of frames that are not lost, as a transport would measure it.
    fn find_round_trip(&self, one: &ProcessIdentity, other: &ProcessIdentity) -> Duration {
        let faults = *self.faults.borrow();
        self.find_distance(&one.domain, &other.domain).round_trip
            + (faults.delay_min + faults.delay_max)
            + (self.delay_of(&one.name, &other.name) + self.delay_of(&other.name, &one.name))
    }

    fn next_dial_number(&self, from: &NodeName, to: &NodeName) -> u64 {
        let mut dials = self.dial_counts.lock();
        let dial = dials.entry((from.clone(), to.clone())).or_default();
        *dial += 1;
        *dial
    }

    /// Waits until the direction is not cut.
    pub(crate) async fn wait_path_open(&self, from: &NodeName, to: &NodeName) {
        let mut partitions = self.partitions.subscribe();
        // The sender lives in this struct, so the channel never closes first.
        let _ = partitions.wait_for(|partitions| partitions.cut_since(from, to).is_none()).await;
    }

    /// Simulates one direction of a handshake.
    async fn deliver_handshake(
        &self,
        from: &ProcessIdentity,
        to: &ProcessIdentity,
        rng: &mut SplitMix64,
    ) -> Result<(), Disconnect> {
        match self.draw_delivery(from, to, rng) {
            Delivery::Delayed(delay) => sleep(delay).await,
            Delivery::Disconnected => return Err(Disconnect::TimedOut),
        }
        self.wait_path_open(&from.name, &to.name).await;
        Ok(())
    }

    async fn dial(
        self: Arc<Self>,
        dialer: SimEndpoint,
        addr: SocketAddr,
        expected_peer: ExpectedPeer,
    ) -> Result<Arc<dyn PeerConnection>, Disconnect> {
        let listener = self.endpoints.lock().get(&addr).cloned();
        let Some(listener) = listener else {
            // No process has the address, so no answer comes, not even an error.
            return std::future::pending().await;
        };
        let me = &dialer.sim_identity.identity;
        let peer = &listener.sim_identity.identity;
        let number = self.next_dial_number(&me.name, &peer.name);
        let names = [fnv1a_hash(me.name.as_str()), fnv1a_hash(peer.name.as_str())];
        let mut rng = SplitMix64::from_words(self.seed, &[names[0], names[1], number]);
        self.deliver_handshake(me, peer, &mut rng).await?;
        self.deliver_handshake(peer, me, &mut rng).await?;
        listener.sim_identity.check_accepted_by(me, &expected_peer)?;
        if dialer.peers.lock().is_revoked(&listener.sim_identity)
            || listener.peers.lock().is_revoked(&dialer.sim_identity)
        {
            return Err(revoked_certificate());
        }
        let connection = SharedConnection::new(self.clone(), me.clone(), peer.clone(), number);
        let (near, far) = connection.into_ends();
        dialer.track_end(&near, &listener.sim_identity);
        listener.track_end(&far, &dialer.sim_identity);
        let incoming = IncomingConnection {
            end: far,
            peer_identity: dialer.sim_identity.clone(),
            accepted_peers: None,
        };
        listener
            .incoming
            .try_send(incoming)
            .map_err(|_| Disconnect::Io("the peer does not accept".into()))?;
        Ok(near)
    }
}

/// The transport of one process on a simulated network.
pub struct SimTransport {
    network: Arc<SimState>,
    addr: SocketAddr,
    endpoint: SimEndpoint,
    accepted_peers: ExpectedPeer,
    incoming: tokio::sync::Mutex<mpsc::Receiver<IncomingConnection>>,
}

struct IncomingConnection {
    end: Arc<ConnectionEnd>,
    peer_identity: SimIdentity,
    accepted_peers: Option<ExpectedPeer>,
}

impl Incoming for IncomingConnection {
    fn complete_handshake(
        self: Box<Self>,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>> {
        let host = self.end.guard().identity().clone();
        let accepted_peers = self.accepted_peers.unwrap_or(ExpectedPeer::AnyMember);
        let checked = self.peer_identity.check_accepted_by(&host, &accepted_peers);
        // As in TLS 1.3, the dialer believes that it is connected until it learns of the refusal.
        if let Err(disconnect) = &checked {
            self.end.guard().disconnect(disconnect.clone());
        }
        let connection: Arc<dyn PeerConnection> = self.end;
        Box::pin(async move { checked.map(|()| connection) })
    }

    fn refuse(self: Box<Self>) {
        self.end.guard().disconnect(Disconnect::Io("the peer is too busy".to_owned()));
    }
}

impl Transport for SimTransport {
    fn dial(
        &self,
        addr: SocketAddr,
        expected_peer: ExpectedPeer,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>> {
        let dial = self.network.clone().dial(self.endpoint.clone(), addr, expected_peer);
        let idle = self.network.idle_timeout;
        Box::pin(async move { timeout(idle, dial).await.unwrap_or(Err(Disconnect::TimedOut)) })
    }

    fn accept(&self) -> BoxFuture<'_, Option<Box<dyn Incoming>>> {
        Box::pin(async move {
            let mut incoming = self.incoming.lock().await;
            let connection = self.endpoint.closed.run_until_cancelled(incoming.recv()).await??;
            let accepted_peers = Some(self.accepted_peers.clone());
            Some(Box::new(IncomingConnection { accepted_peers, ..connection }) as Box<dyn Incoming>)
        })
    }

    fn add_revocations(&self, revocations: &[Revocation]) {
        let mut peers = self.endpoint.peers.lock();
        let new = revocations.iter().filter(|told| !peers.revocations.contains(told));
        let new: Vec<_> = new.cloned().collect();
        peers.revocations.extend(new);
        let cut = peers.ends.iter().filter(|(_, peer)| peers.is_revoked(peer));
        let cut: Vec<_> = cut.filter_map(|(guard, _)| guard.upgrade()).collect();
        drop(peers);
        for guard in cut {
            guard.disconnect(revoked_certificate());
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addr)
    }

    fn close(&self, _grace: Duration) -> BoxFuture<'_, ()> {
        self.close_endpoint();
        Box::pin(std::future::ready(()))
    }
}

impl SimTransport {
    fn close_endpoint(&self) {
        self.endpoint.closed.cancel();
        let mut endpoints = self.network.endpoints.lock();
        let here = endpoints.get(&self.addr);
        // After a crash, another process may have the address.
        if here.is_some_and(|here| Arc::ptr_eq(&here.peers, &self.endpoint.peers)) {
            endpoints.remove(&self.addr);
        }
        drop(endpoints);
        for guard in self.endpoint.take_live_guards() {
            guard.disconnect(Disconnect::ClosedByPeer);
        }
    }
}

impl Drop for SimTransport {
    fn drop(&mut self) {
        self.close_endpoint();
    }
}
