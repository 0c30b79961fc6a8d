//! The simulated test network, under paused time and with moderate faults.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_net::identity::ProcessRole;
use bailiwick_net::transport::Transport;
use bailiwick_net::{ExpectedPeer, ProcessIdentity};
use bailiwick_testkit::network::{LinkFaults, SimIdentity, SimNetwork};
use parking_lot::Mutex;

use crate::world::World;

pub struct InMemory {
    net: SimNetwork,
    names: Mutex<Vec<NodeName>>,
}

impl Default for InMemory {
    fn default() -> Self {
        let faults = LinkFaults {
            delay_min: Duration::from_millis(1),
            delay_max: Duration::from_millis(20),
            loss_rate: 0.05,
            retransmit_delay: Duration::from_millis(100),
            ..LinkFaults::default()
        };
        Self { net: SimNetwork::new(7, faults), names: Mutex::default() }
    }
}

impl InMemory {
    fn pairs(&self, each: impl Fn(&NodeName, &NodeName)) {
        let names = self.names.lock();
        for a in names.iter() {
            for b in names.iter().filter(|b| *b != a) {
                each(a, b);
            }
        }
    }
}

impl World for InMemory {
    async fn transport(
        &self,
        identity: &ProcessIdentity,
        ca: &str,
        again_at: Option<SocketAddr>,
    ) -> (Arc<dyn Transport>, SocketAddr) {
        let mut names = self.names.lock();
        names.push(identity.name.clone());
        let port = 7000 + u16::try_from(names.len()).unwrap();
        let addr = again_at.unwrap_or_else(|| ([127, 0, 0, 1], port).into());
        let sim_identity = SimIdentity::with_ca_of(identity.clone(), ca.parse().unwrap());
        let transport = self
            .net
            .bind_transport(addr, sim_identity, ExpectedPeer::Role(ProcessRole::Node))
            .unwrap();
        (Arc::new(transport), addr)
    }

    fn cut(&self) {
        self.pairs(|a, b| self.net.partition(a, b));
    }

    fn heal(&self) {
        self.net.heal_all();
    }
}
