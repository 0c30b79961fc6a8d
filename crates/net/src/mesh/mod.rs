//! The mesh: the connections of one process to its peers. It dials a peer on first use, keeps the connection, and
//! closes all of them in order at shutdown.

mod call;
pub mod peer_directory;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_base::backoff::DialBackoff;
use bailiwick_core::ids::{NodeId, NodeName};
use bailiwick_core::rng::SplitMix64;
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::Revocation;
use futures::future::join;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::certificates::identity::{ExpectedPeer, ProcessIdentity};
use crate::error::ConnectError;
use crate::link::activity::PeerActivity;
use crate::link::dispatch::StreamDispatcher;
use crate::link::handler::RpcHandler;
use crate::link::peer::VerifiedPeer;
use crate::link::stream::PeerContext;
use crate::link::{AnyLink, PeerDialer};
use crate::metrics::{CallDirection, ConnectionGauge, GaugeGuard, NetMetrics};
use crate::transport::{Disconnect, Incoming, PeerConnection, Transport};
use peer_directory::{PeerDirectory, PeerEntry};

/// The log tells of a peer after this many failed dials in a row.
const DIAL_FAILURES_LOGGED: u32 = 3;

/// A dial of this age has lost its first packets, and waits a second or more before it repeats them.
const DIAL_STALLED_AFTER: Duration = Duration::from_millis(500);

/// Limits of a mesh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeshConfig {
    /// The longest time for a dial, with its handshake and acceptance check.
    pub dial_timeout: Duration,
    /// The delay between failed dials of one peer.
    pub backoff: DialBackoff,
    /// The number of incoming handshakes at one time.
    pub handshakes_max: usize,
    /// The number of incoming connections at one time.
    pub connections_max: usize,
    /// The number of incoming calls at one time. Further calls are shed.
    pub calls_max: usize,
    /// The largest frame, in bytes.
    pub frame_bytes_max: usize,
    /// The random seed of the delay between dials.
    pub seed: u64,
}

impl Default for MeshConfig {
    fn default() -> Self {
        Self {
            dial_timeout: Duration::from_secs(3),
            backoff: DialBackoff::default(),
            handshakes_max: 64,
            connections_max: 1024,
            calls_max: 4096,
            frame_bytes_max: 8 << 20,
            seed: 0,
        }
    }
}

/// The result of a dial: a link, or the reason why it failed.
type DialResult = Result<Arc<AnyLink>, String>;

enum LinkState {
    Idle,
    Dialing(watch::Receiver<Option<DialResult>>),
    Connected(Arc<AnyLink>),
    BackingOff { until: Instant, why: String },
}

/// The state of one peer.
struct PeerSlot {
    state: LinkState,
    /// The number of failed dials in a row.
    failures: u32,
    /// The peer's directory entry at the last dial.
    dialed_entry: Option<PeerEntry>,
    activity: Arc<PeerActivity>,
}

struct MeshInner {
    local_identity: ProcessIdentity,
    transport: Arc<dyn Transport>,
    peer_directory: PeerDirectory,
    config: MeshConfig,
    metrics: Arc<NetMetrics>,
    tasks: TaskSupervisor,
    slots: Mutex<BTreeMap<NodeId, PeerSlot>>,
    rng: Mutex<SplitMix64>,
    call_permits: Arc<Semaphore>,
    draining: CancellationToken,
    incoming_connections: ConnectionGauge,
}

/// The links of this process. All clones share one mesh.
#[derive(Clone)]
pub struct Mesh(Arc<MeshInner>);

impl Mesh {
    /// Creates the mesh of the process `local_identity`, which must come from the process's certificate.
    pub fn new(
        local_identity: ProcessIdentity,
        transport: Arc<dyn Transport>,
        tasks: &TaskSupervisor,
        config: MeshConfig,
    ) -> Self {
        Self(Arc::new(MeshInner {
            local_identity,
            transport,
            peer_directory: PeerDirectory::default(),
            metrics: Arc::default(),
            tasks: tasks.child("mesh"),
            slots: Mutex::default(),
            rng: Mutex::new(SplitMix64::new(config.seed)),
            call_permits: Arc::new(Semaphore::new(config.calls_max)),
            draining: CancellationToken::new(),
            incoming_connections: ConnectionGauge::default(),
            config,
        }))
    }

    /// Returns the identity of this process.
    pub fn local_identity(&self) -> &ProcessIdentity {
        &self.0.local_identity
    }

    /// Returns the directory of the peers' addresses. It may be changed at any time.
    pub fn peer_directory(&self) -> &PeerDirectory {
        &self.0.peer_directory
    }

    pub fn metrics(&self) -> Arc<NetMetrics> {
        self.0.metrics.clone()
    }

    /// Returns the link to a peer. It dials the peer if there is no open link.
    ///
    /// It fails at once while it is too early to dial again. If the caller stops waiting, the dial continues.
    ///
    /// # Errors
    /// [`ConnectError`]. In every case nothing was sent.
    pub async fn get_or_dial(&self, peer: &NodeId) -> Result<Arc<AnyLink>, ConnectError> {
        let mut dial_result = match self.start_or_join_dial(peer)? {
            DialAttempt::Connected(link) => return Ok(link),
            DialAttempt::Dialing(dial_result) => dial_result,
        };
        let unreachable = |why| ConnectError::Unreachable { peer: peer.clone(), why };
        let outcome = dial_result.wait_for(Option::is_some).await.ok().and_then(|r| r.clone());
        outcome.unwrap_or_else(|| Err("the dial was cancelled".to_owned())).map_err(unreachable)
    }

    /// Finds the domain of the node `name` at `addr`, by its certificate.
    ///
    /// # Errors
    /// [`Disconnect`] if no node of that name answers there.
    pub async fn identify_node(
        &self,
        name: &NodeName,
        addr: HostAddress,
    ) -> Result<NodeId, Disconnect> {
        self.0.metrics.dials.inc();
        let dialed = self.0.new_dialer(addr).dial(ExpectedPeer::Node(name.clone())).await;
        let connection = dialed.inspect_err(|_| {
            self.0.metrics.dial_failures.inc();
        })?;
        connection.close();
        Ok(connection.peer_identity().node_id())
    }

    /// Returns whether a connection with the peer is open, whichever side has dialed.
    ///
    /// Keep-alive packets run on it, so a silent peer counts as gone after the transport's idle timeout.
    pub fn is_connected(&self, peer: &NodeId) -> bool {
        self.lock_slots()
            .get(peer)
            .is_some_and(|slot| slot.has_link() || slot.activity.incoming_connections.get() > 0)
    }

    /// Returns whether this process can call the peer without a dial.
    pub fn has_link(&self, peer: &NodeId) -> bool {
        self.lock_slots().get(peer).is_some_and(PeerSlot::has_link)
    }

    /// Returns the measured round trip to the peer, or `None` without a link.
    pub fn round_trip_to(&self, peer: &NodeId) -> Option<Duration> {
        Some(self.lock_slots().get(peer)?.open_link()?.round_trip())
    }

    /// Returns the time that a call to the peer gets for its way. It is zero inside the domain, and without a link.
    pub fn travel_time(&self, peer: &NodeId) -> Duration {
        let slots = self.lock_slots();
        slots.get(peer).and_then(PeerSlot::open_link).map_or(Duration::ZERO, AnyLink::travel_time)
    }

    /// Returns when a frame of the peer last arrived, whichever side had dialed.
    pub fn last_heard(&self, peer: &NodeId) -> Option<Instant> {
        self.lock_slots().get(peer).and_then(|slot| slot.activity.last_heard())
    }

    /// Refuses the certificates that are revoked, and cuts their connections.
    pub fn add_revocations(&self, revocations: &[Revocation]) {
        self.0.transport.add_revocations(revocations);
    }

    /// Serves peers with `handler` until the mesh is shut down.
    pub fn serve(&self, handler: Arc<dyn RpcHandler>) {
        let dispatcher = Arc::new(StreamDispatcher {
            handler,
            tasks: self.0.tasks.clone(),
            call_permits: self.0.call_permits.clone(),
            draining: self.0.draining.clone(),
        });
        let inner = self.0.clone();
        self.0
            .tasks
            .spawn_cancellable("accept", async move { inner.accept_connections(dispatcher).await });
    }

    /// Stops the mesh in order, within `grace`.
    ///
    /// The mesh first takes no new work and lets running calls end. Then it cuts the streams, closes the connections
    /// and notifies the peers. Returns the names of tasks that had to be aborted.
    pub async fn shutdown(&self, grace: Duration) -> Vec<String> {
        let deadline = Instant::now() + grace;
        self.0.draining.cancel();
        let all = u32::try_from(self.0.config.calls_max).unwrap_or(u32::MAX);
        let _ended = tokio::time::timeout_at(deadline, self.0.call_permits.acquire_many(all)).await;
        let left = deadline.saturating_duration_since(Instant::now());
        let aborted = self.0.tasks.shutdown(left.max(Duration::from_millis(50))).await;
        let links: Vec<Arc<AnyLink>> =
            self.lock_slots().values_mut().filter_map(PeerSlot::take_link).collect();
        for link in links {
            link.close().await;
        }
        let left = deadline.saturating_duration_since(Instant::now());
        self.0.transport.close(left.max(Duration::from_millis(50))).await;
        aborted
    }

    fn lock_slots(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerSlot>> {
        self.0.lock_slots()
    }

    fn start_or_join_dial(&self, peer: &NodeId) -> Result<DialAttempt, ConnectError> {
        if self.0.draining.is_cancelled() {
            return Err(ConnectError::ShuttingDown);
        }
        if *peer == self.0.local_identity.node_id() {
            return Err(ConnectError::LocalNode { peer: peer.clone() });
        }
        let entry = self
            .0
            .peer_directory
            .get(peer)
            .ok_or_else(|| ConnectError::UnknownPeer { peer: peer.clone() })?;
        let mut slots = self.lock_slots();
        let slot = self.0.get_or_insert_slot(&mut slots, peer);
        slot.reset_if_stale(&entry);
        match &slot.state {
            LinkState::Connected(link) => return Ok(DialAttempt::Connected(link.clone())),
            LinkState::Dialing(result) => return Ok(DialAttempt::Dialing(result.clone())),
            LinkState::BackingOff { why, .. } => {
                return Err(ConnectError::Unreachable { peer: peer.clone(), why: why.clone() });
            }
            LinkState::Idle => {}
        }
        let (result_sender, dial_result) = watch::channel(None);
        slot.state = LinkState::Dialing(dial_result.clone());
        let inner = self.0.clone();
        let activity = slot.activity.clone();
        let peer = peer.clone();
        self.0.tasks.spawn_cancellable("dial", async move {
            let outcome = inner.dial_peer(&peer, &entry, activity).await;
            inner.record_dial_result(&peer, &entry, &outcome);
            // The send fails if no caller waits any more. The slot keeps the result.
            let _ = result_sender.send(Some(outcome));
        });
        Ok(DialAttempt::Dialing(dial_result))
    }
}

enum DialAttempt {
    Connected(Arc<AnyLink>),
    Dialing(watch::Receiver<Option<DialResult>>),
}

impl PeerSlot {
    fn has_link(&self) -> bool {
        self.open_link().is_some()
    }

    fn open_link(&self) -> Option<&AnyLink> {
        match &self.state {
            LinkState::Connected(link) if link.disconnect_reason().is_none() => Some(link),
            _ => None,
        }
    }

    /// Drops a connection that is lost or leads to an old address, and a back-off that is over.
    fn reset_if_stale(&mut self, entry: &PeerEntry) {
        if self.dialed_entry.as_ref() != Some(entry) {
            self.dialed_entry = Some(entry.clone());
            self.failures = 0;
            self.state = LinkState::Idle;
        }
        let over = match &self.state {
            LinkState::Connected(link) => link.disconnect_reason().is_some(),
            LinkState::BackingOff { until, .. } => *until <= Instant::now(),
            // A cancelled dial has dropped its sender and never brings a result.
            LinkState::Dialing(result) => result.has_changed().is_err(),
            LinkState::Idle => false,
        };
        if over {
            self.state = LinkState::Idle;
        }
    }

    fn take_link(&mut self) -> Option<Arc<AnyLink>> {
        match std::mem::replace(&mut self.state, LinkState::Idle) {
            LinkState::Connected(link) => Some(link),
            LinkState::Idle | LinkState::Dialing(_) | LinkState::BackingOff { .. } => None,
        }
    }
}

impl MeshInner {
    fn lock_slots(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerSlot>> {
        self.slots.lock()
    }

    fn get_or_insert_slot<'a>(
        &self,
        slots: &'a mut BTreeMap<NodeId, PeerSlot>,
        peer: &NodeId,
    ) -> &'a mut PeerSlot {
        slots.entry(peer.clone()).or_insert_with(|| PeerSlot {
            state: LinkState::Idle,
            failures: 0,
            dialed_entry: None,
            activity: Arc::new(PeerActivity::new(self.metrics.clone())),
        })
    }

    fn new_peer_context(
        &self,
        identity: ProcessIdentity,
        activity: Arc<PeerActivity>,
    ) -> PeerContext {
        let peer =
            Arc::new(VerifiedPeer::from_verified_identity(identity, &self.local_identity.domain));
        PeerContext { peer, activity, frame_bytes_max: self.config.frame_bytes_max }
    }

    fn new_dialer(&self, addr: HostAddress) -> PeerDialer {
        PeerDialer { transport: self.transport.clone(), addr, timeout: self.config.dial_timeout }
    }

    async fn dial_peer(
        &self,
        peer: &NodeId,
        entry: &PeerEntry,
        activity: Arc<PeerActivity>,
    ) -> DialResult {
        self.metrics.dials.inc();
        let dialer = self.new_dialer(entry.addr.clone());
        let dial = || dialer.dial(entry.expected_peer.clone());
        // A peer that dials this process is back, perhaps at another address. A stalled dial then starts again.
        let is_outdated = join(activity.has_dialed.notified(), sleep(DIAL_STALLED_AFTER));
        let dialed = tokio::select! {
            biased;
            dialed = dial() => dialed,
            _ = is_outdated => dial().await,
        };
        let connection = dialed.map_err(|disconnect| disconnect.to_string())?;
        let found = connection.peer_identity().node_id();
        if found != *peer {
            connection.close();
            return Err(format!("{found} answers there"));
        }
        activity.record_received(&[]);
        let context = self.new_peer_context(connection.peer_identity().clone(), activity);
        Ok(Arc::new(AnyLink::from_connection(connection, context, dialer)))
    }

    fn record_dial_result(&self, peer: &NodeId, entry: &PeerEntry, outcome: &DialResult) {
        let mut slots = self.lock_slots();
        let Some(slot) =
            slots.get_mut(peer).filter(|slot| slot.dialed_entry.as_ref() == Some(entry))
        else {
            return;
        };
        match outcome {
            Ok(link) => {
                if slot.failures >= DIAL_FAILURES_LOGGED {
                    tracing::info!(%peer, "a peer is back");
                }
                slot.failures = 0;
                slot.state = LinkState::Connected(link.clone());
            }
            Err(why) => {
                self.metrics.dial_failures.inc();
                slot.failures = slot.failures.saturating_add(1);
                let mut rng = self.rng.lock();
                let delay = self.config.backoff.delay_after(slot.failures, &mut rng);
                if slot.failures == DIAL_FAILURES_LOGGED {
                    tracing::warn!(%peer, why, "a peer can't be reached");
                }
                tracing::debug!(%peer, why, ?delay, "a dial failed");
                slot.state =
                    LinkState::BackingOff { until: Instant::now() + delay, why: why.clone() };
            }
        }
    }

    async fn accept_connections(self: Arc<Self>, dispatcher: Arc<StreamDispatcher>) {
        let handshakes = Arc::new(Semaphore::new(self.config.handshakes_max));
        while let Some(incoming) = self.transport.accept().await {
            let full = self.incoming_connections.get() >= self.config.connections_max as u64;
            let permit = if full { None } else { handshakes.clone().try_acquire_owned().ok() };
            let Some(permit) = permit else {
                self.metrics.handshakes_shed.inc();
                incoming.refuse();
                continue;
            };
            let this = self.clone();
            let dispatcher = dispatcher.clone();
            self.tasks.spawn_cancellable("connection", async move {
                let accepted = this.complete_handshake(incoming).await;
                drop(permit);
                match accepted {
                    Ok(connection) => this.run_link(connection, dispatcher).await,
                    Err(disconnect) => {
                        this.metrics.handshake_failures.inc();
                        tracing::warn!(%disconnect, "a handshake failed");
                    }
                }
            });
        }
    }

    async fn complete_handshake(
        &self,
        incoming: Box<dyn Incoming>,
    ) -> Result<Arc<dyn PeerConnection>, Disconnect> {
        let accepted =
            tokio::time::timeout(self.config.dial_timeout, incoming.complete_handshake()).await;
        accepted.unwrap_or(Err(Disconnect::TimedOut))
    }

    async fn run_link(
        &self,
        connection: Arc<dyn PeerConnection>,
        dispatcher: Arc<StreamDispatcher>,
    ) {
        let _counted = GaugeGuard::increment(&self.incoming_connections);
        let _shown = GaugeGuard::increment(&self.metrics.connections(CallDirection::In));
        let activity = self.register_incoming_peer(&connection.peer_identity().node_id());
        let _open = GaugeGuard::increment(&activity.incoming_connections);
        let context = self.new_peer_context(connection.peer_identity().clone(), activity.clone());
        dispatcher.serve_connection(connection, context).await;
    }

    /// Registers an incoming connection of a peer. The peer is back, so no caller waits for a back-off or a stalled dial.
    fn register_incoming_peer(&self, peer: &NodeId) -> Arc<PeerActivity> {
        let mut slots = self.lock_slots();
        let slot = self.get_or_insert_slot(&mut slots, peer);
        if matches!(slot.state, LinkState::BackingOff { .. }) {
            slot.state = LinkState::Idle;
        }
        slot.activity.has_dialed.notify_waiters();
        slot.activity.record_received(&[]);
        slot.activity.clone()
    }
}
