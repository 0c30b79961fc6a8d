//! The faults of a simulated network: delays, losses and broken connections, drawn by seed, and partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_core::rng::SplitMix64;
use tokio::time::Instant;

use super::Distance;

/// The delay and loss of frames. The default has neither.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct LinkFaults {
    /// The shortest delay of a frame.
    pub delay_min: Duration,
    /// The longest delay of a frame that is not lost.
    pub delay_max: Duration,
    /// The share of frames that are lost and then sent again, from 0 to 1.
    pub loss_rate: f64,
    /// The extra delay of a frame that is sent again.
    pub retransmit_delay: Duration,
    /// The share of frames that break their connection, from 0 to 1.
    pub disconnect_rate: f64,
}

/// The fate of one frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// The frame arrives after this delay.
    Delayed(Duration),
    /// The frame breaks its connection.
    Disconnected,
}

impl LinkFaults {
    pub(crate) fn draw_delivery(&self, distance: Distance, rng: &mut SplitMix64) -> Delivery {
        if rng.next_f64() < self.disconnect_rate {
            return Delivery::Disconnected;
        }
        let extra =
            if rng.next_f64() < self.loss_rate { self.retransmit_delay } else { Duration::ZERO };
        let border = distance.draw_delay(|| rng.next_f64());
        Delivery::Delayed(rng.next_duration(self.delay_min, self.delay_max) + extra + border)
    }
}

/// The directions that are cut, each with the time when it was cut.
#[derive(Debug, Clone, Default)]
pub(crate) struct Partitions(BTreeMap<(NodeName, NodeName), Instant>);

impl Partitions {
    pub(crate) fn cut_one_way(&mut self, from: &NodeName, to: &NodeName) {
        self.0.entry((from.clone(), to.clone())).or_insert_with(Instant::now);
    }

    pub(crate) fn heal_one_way(&mut self, from: &NodeName, to: &NodeName) {
        self.0.remove(&(from.clone(), to.clone()));
    }

    pub(crate) fn heal_all(&mut self) {
        self.0.clear();
    }

    pub(crate) fn cut_since(&self, from: &NodeName, to: &NodeName) -> Option<Instant> {
        self.0.get(&(from.clone(), to.clone())).copied()
    }

    /// Returns since when at least one of two processes has been unable to hear the other.
    pub(crate) fn partitioned_since(&self, a: &NodeName, b: &NodeName) -> Option<Instant> {
        [self.cut_since(a, b), self.cut_since(b, a)].into_iter().flatten().min()
    }
}
