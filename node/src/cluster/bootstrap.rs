//! The bootstrap of a node and of a cluster: hellos between peers, and the first members of each group.
//!
//! A node that no group knows yet registers through any peer. The leaders let it in as a learner. It becomes a voter
//! if placement wants that and it has caught up.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bailiwick_core::ids::{NodeId, UnixMillis};
use bailiwick_core::placement::{self, NodeLocation};
use bailiwick_net::stagger::join_staggered;
use bailiwick_net::{Mesh, RpcMethod, RpcTarget};
use bailiwick_proto::peer::Hello;
use bailiwick_raft::types::{GroupMember, LogVersion};
use prost::Message as _;
use tokio::time::sleep;

use super::{RaftGroup, SeedList};
use crate::environment::Clock;

/// The time limit of one hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two attempts while the cluster gathers.
pub(super) const GATHER_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between two rounds of hellos once all peers have answered. Later rounds notice clock skew and new
/// addresses.
const HELLO_INTERVAL: Duration = Duration::from_secs(5);

/// The latest hello of each peer, with the peer's location and the time of arrival.
#[derive(Default)]
pub struct PeerStatuses {
    peers: Mutex<BTreeMap<NodeId, (NodeLocation, Hello, UnixMillis)>>,
}

impl PeerStatuses {
    /// Records the hello that a peer sent at `now`.
    pub fn record_hello(&self, site: NodeLocation, hello: Hello, now: UnixMillis) {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        peers.insert(site.node_id(), (site, hello, now));
    }

    /// Returns the latest hello of each peer.
    #[must_use]
    pub fn latest_hellos(&self) -> BTreeMap<NodeId, (NodeLocation, Hello, UnixMillis)> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the median of the peers' clock skews in milliseconds, positive if their clocks are ahead of this
    /// node's. The travel time of a hello counts as skew. It is far below the bound that the result is compared with.
    #[must_use]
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
    own: Arc<dyn Fn() -> Hello + Send + Sync>,
    statuses: Arc<PeerStatuses>,
    clock: Clock,
) {
    let mut span = Duration::ZERO;
    loop {
        let names = mesh.peer_directory().node_ids();
        let peers: Vec<NodeId> =
            names.into_iter().filter(|n| *n != mesh.local_identity().node_id()).collect();
        let hellos = peers.iter().map(|peer| exchange_hello(&mesh, peer, &own, &statuses, &clock));
        let all = join_staggered(span, hellos.collect()).await.into_iter().all(|answered| answered);
        span = if all { HELLO_INTERVAL / 2 } else { Duration::ZERO };
        sleep(if all { HELLO_INTERVAL - span } else { GATHER_INTERVAL }).await;
    }
}

pub(super) async fn exchange_hello(
    mesh: &Mesh,
    peer: &NodeId,
    own: &Arc<dyn Fn() -> Hello + Send + Sync>,
    statuses: &PeerStatuses,
    clock: &Clock,
) -> bool {
    let Ok(link) = mesh.get_or_dial(peer).await else { return false };
    let called = link.call(RpcTarget::without_group(RpcMethod::Hello), &own(), HELLO_TIMEOUT).await;
    let Some(hello) = called.ok().and_then(|answer| Hello::decode(answer).ok()) else {
        return false;
    };
    statuses.record_hello(link.peer().identity().to_node_location(), hello, clock());
    true
}

/// Initializes `group`, if this node is the one to do it: the first by name of the voters that placement wants. It
/// waits until every seed that may be a member has answered, and until none has the group already.
///
/// A wiped node finds peers that have the group, so it never initializes a second one.
pub async fn bootstrap_group(
    group: Arc<RaftGroup>,
    own: GroupMember,
    seeds: Arc<SeedList>,
    statuses: Arc<PeerStatuses>,
) {
    loop {
        if group.raft().is_initialized().await.unwrap_or(false) {
            return;
        }
        match initial_members(&group, &own, &seeds, &statuses) {
            BootstrapRole::Founder(members) => match group.raft().initialize(members).await {
                Ok(()) => tracing::info!(group = %group.id(), "initialized the group"),
                Err(error) => tracing::warn!(group = %group.id(), %error, "could not initialize"),
            },
            BootstrapRole::Undecided => {}
            BootstrapRole::Joiner => return,
        }
        sleep(GATHER_INTERVAL).await;
    }
}

enum BootstrapRole {
    /// This node initializes the group with these voters.
    Founder(BTreeMap<u64, GroupMember>),
    /// Some seeds have not answered yet.
    Undecided,
    /// Another node initializes the group, or has done so.
    Joiner,
}

fn initial_members(
    group: &RaftGroup,
    own: &GroupMember,
    seeds: &SeedList,
    statuses: &PeerStatuses,
) -> BootstrapRole {
    let have_seeds_answered = seeds.have_all_answered();
    let hellos = statuses.latest_hellos();
    let id = group.id().to_string();
    if hellos.values().any(|(_, hello, _)| hello.groups.contains(&id)) {
        return BootstrapRole::Joiner;
    }
    if !have_seeds_answered {
        return BootstrapRole::Undecided;
    }
    let peers = hellos.values().map(|(site, hello, _)| {
        (GroupMember::new(site.clone(), log_version_of(hello)), hello.raft_id)
    });
    let everyone: BTreeMap<NodeId, (GroupMember, u64)> = peers
        .chain([(own.clone(), *group.raft().node_id())])
        .map(|(member, id)| (member.node_id(), (member, id)))
        .collect();
    let sites: Vec<NodeLocation> =
        everyone.values().map(|(member, _)| member.clone().into()).collect();
    let voters = placement::choose_members(group.id(), &sites).voters;
    if voters.first() != Some(&own.node_id()) {
        return BootstrapRole::Joiner;
    }
    let found = voters.iter().filter_map(|name| everyone.get(name));
    BootstrapRole::Founder(found.map(|(member, id)| (*id, member.clone())).collect())
}

/// Returns the newest log version that a peer applies.
pub(super) fn log_version_of(hello: &Hello) -> LogVersion {
    LogVersion::from_number(hello.cluster_version)
}
