//! Hellos: what nodes tell each other about themselves, at the start and every few seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_base::stagger::join_staggered;
use bailiwick_core::ids::{NodeId, UnixMillis};
use bailiwick_core::placement::NodeLocation;
use bailiwick_net::{Mesh, RpcMethod, RpcTarget};
use bailiwick_proto::peer::Hello;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::OwnSpeed;

/// The time limit of one hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two rounds of hellos once all peers have answered. Later rounds notice clock skew and new
/// addresses.
const HELLO_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two attempts while the cluster gathers.
pub(super) const GATHER_INTERVAL: Duration = Duration::from_millis(250);
/// A hello is answered by one. So a peer that has said hello within this time needs none.
const RECENT_HELLO_MS: i64 = 4500;

/// Builds this node's hello for a peer.
pub type HelloBuilder = Arc<dyn Fn(&NodeId) -> Hello + Send + Sync>;

/// A hello, with the peer's location and the time of arrival.
type ReceivedHello = (NodeLocation, Arc<Hello>, UnixMillis);

/// The latest hello of each peer.
#[derive(Default)]
pub struct PeerStatuses {
    peers: Mutex<BTreeMap<NodeId, ReceivedHello>>,
    /// Wakes the leaders of groups when a peer is ready to receive one.
    pub(super) incarnations_changed: Notify,
    /// This node's speed beside that of its peers.
    pub own_speed: OwnSpeed,
}

impl PeerStatuses {
    /// Records the hello that a peer sent at `now`.
    pub fn record_hello(&self, site: NodeLocation, hello: Hello, now: UnixMillis) {
        // A late peer needs this node's time to compare with.
        self.own_speed.note_round_trip(Duration::from_millis(hello.round_trip_ms().into()));
        let mut peers = self.peers.lock();
        if peers.get(&site.node_id()).is_none_or(|(_, before, _)| before.stays != hello.stays) {
            self.incarnations_changed.notify_waiters();
        }
        peers.insert(site.node_id(), (site, hello.into(), now));
    }

    /// Returns the peers for whose latest hello `read` has a value, each with that value.
    pub fn select_peers<T>(&self, read: impl Fn(&Hello) -> Option<T>) -> Vec<(T, NodeId)> {
        let peers = self.peers.lock();
        peers
            .iter()
            .filter_map(|(peer, (_, hello, _))| Some((read(hello)?, peer.clone())))
            .collect()
    }

    /// Returns the latest hello of each peer.
    pub fn latest_hellos(&self) -> BTreeMap<NodeId, ReceivedHello> {
        self.peers.lock().clone()
    }

    /// Reads a value from a peer's latest hello and the time of its arrival.
    pub fn read_hello<T>(
        &self,
        peer: &NodeId,
        read: impl FnOnce(&Hello, UnixMillis) -> T,
    ) -> Option<T> {
        let peers = self.peers.lock();
        peers.get(peer).map(|(_, hello, at)| read(hello, *at))
    }

    /// Returns whether a peer has asked that requests and groups go to others first.
    pub fn is_lagging(&self, peer: &NodeId) -> bool {
        self.read_hello(peer, |hello, _| hello.is_lagging) == Some(true)
    }

    /// Forgets a peer that has left the cluster.
    pub fn forget(&self, peer: &NodeId) {
        self.peers.lock().remove(peer);
    }

    /// Returns the median of the peers' clock skews in milliseconds, positive if their clocks are ahead of this
    /// node's. The travel time of a hello counts as skew. It is far below the bound that the result is compared with.
    pub fn median_clock_skew_ms(&self) -> i64 {
        let mut skews: Vec<i64> = self
            .latest_hellos()
            .values()
            .map(|(_, hello, received_at)| hello.clock_ms.saturating_sub(received_at.0))
            .collect();
        skews.sort_unstable();
        skews.get(skews.len() / 2).copied().unwrap_or_default()
    }
}

/// Sends a hello to every peer in the address book, round after round.
pub async fn run_hello_loop(
    mesh: Arc<Mesh>,
    own: HelloBuilder,
    statuses: Arc<PeerStatuses>,
    clock: Clock,
) {
    let mut span = Duration::ZERO;
    loop {
        let names = mesh.peer_directory().node_ids();
        let peers: Vec<NodeId> =
            names.into_iter().filter(|n| *n != mesh.local_identity().node_id()).collect();
        let hellos = peers.iter().map(|peer| async {
            let age_ms = statuses.read_hello(peer, |_, at| clock().0.saturating_sub(at.0));
            let is_recent = age_ms.is_some_and(|age_ms| (0..RECENT_HELLO_MS).contains(&age_ms));
            is_recent && mesh.has_link(peer)
                || exchange_hello(&mesh, peer, &own, &statuses, &clock).await
        });
        let all = join_staggered(span, hellos.collect()).await.into_iter().all(|answered| answered);
        span = if all { HELLO_INTERVAL / 2 } else { Duration::ZERO };
        sleep(if all { HELLO_INTERVAL - span } else { GATHER_INTERVAL }).await;
    }
}

/// Sends this node's hello to a peer, and notes the peer's.
pub async fn exchange_hello(
    mesh: &Mesh,
    peer: &NodeId,
    own: &HelloBuilder,
    statuses: &PeerStatuses,
    clock: &Clock,
) -> bool {
    let Ok(link) = mesh.get_or_dial(peer).await else { return false };
    let called =
        link.call(RpcTarget::without_group(RpcMethod::Hello), &own(peer), HELLO_TIMEOUT).await;
    let Some(hello) = called.ok().and_then(|answer| Hello::decode(answer).ok()) else {
        return false;
    };
    statuses.record_hello(link.peer().identity().to_node_location(), hello, clock());
    true
}
