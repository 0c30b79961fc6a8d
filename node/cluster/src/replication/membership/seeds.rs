//! The seeds: peers of which the configuration knows a name and an address. Their certificates tell their domains.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_core::ids::NodeName;
use bailiwick_net::Mesh;
use bailiwick_proto::address::HostAddress;
use futures::future::join_all;
use tokio::time::sleep;

use crate::replication::hello::GATHER_INTERVAL;
use crate::replication::hello::{HelloBuilder, PeerStatuses, exchange_hello};

/// The longest pause between two dials of a seed. A seed that starts late says hello by itself.
const DIAL_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// A peer's address at the start.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeedPeer {
    /// The peer's name.
    pub name: NodeName,
    /// The address on which it listens for other nodes.
    pub peer_address: HostAddress,
}

/// The seeds of a node, and whether each was reached.
pub struct SeedList {
    seeds: Vec<(SeedPeer, AtomicBool)>,
    statuses: Arc<PeerStatuses>,
}

impl SeedList {
    /// Takes all seeds but `own`, so that all nodes may have the same list.
    pub fn new(seeds: &[SeedPeer], own: &SeedPeer, statuses: Arc<PeerStatuses>) -> Self {
        let others: BTreeSet<&SeedPeer> = seeds.iter().filter(|seed| *seed != own).collect();
        let seeds = others.into_iter().map(|seed| (seed.clone(), AtomicBool::new(false))).collect();
        Self { seeds, statuses }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.seeds.is_empty()
    }

    pub(super) fn have_all_answered(&self) -> bool {
        let mut open = self.seeds.iter().filter(|(_, reached)| !reached.load(Ordering::Acquire));
        open.all(|(seed, _)| self.have_namesakes_greeted(&seed.name))
    }

    /// Returns whether as many peers of a name said hello as there are seeds of it. Their addresses may be wrong.
    fn have_namesakes_greeted(&self, name: &NodeName) -> bool {
        let greeted =
            self.statuses.latest_hellos().keys().filter(|peer| peer.name == *name).count();
        greeted >= self.seeds.iter().filter(|(seed, _)| seed.name == *name).count()
    }

    /// Dials each seed until it has answered, and puts it into the peer directory.
    pub async fn greet_all(self: Arc<Self>, mesh: Arc<Mesh>, own: HelloBuilder, clock: Clock) {
        let greetings = self.seeds.iter().map(|(seed, reached)| async {
            let mut pause = GATHER_INTERVAL;
            while !self.greet(seed, &mesh, &own, &clock).await
                && !self.have_namesakes_greeted(&seed.name)
            {
                sleep(pause).await;
                pause = (pause * 2).min(DIAL_INTERVAL_MAX);
            }
            reached.store(true, Ordering::Release);
        });
        join_all(greetings.collect::<Vec<_>>()).await;
    }

    async fn greet(&self, seed: &SeedPeer, mesh: &Mesh, own: &HelloBuilder, clock: &Clock) -> bool {
        let Ok(peer) = mesh.identify_node(&seed.name, seed.peer_address.clone()).await else {
            return false;
        };
        if peer == mesh.local_identity().node_id() {
            return true;
        }
        mesh.peer_directory().set_node(&peer, seed.peer_address.clone());
        exchange_hello(mesh, &peer, own, &self.statuses, clock).await
    }
}
