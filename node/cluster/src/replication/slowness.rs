//! A node finds out that it is much slower than the rest of its domain, by its links, its disk or its processor.
//!
//! After a late confirmation, the node times hellos to its domain, and tells the result in them. It compares its own
//! time with those of its peers. So no node counts as slow where all are busy, and a healthy domain measures nothing.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_core::ids::NodeId;
use bailiwick_net::Mesh;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::{HelloBuilder, PeerStatuses, RaftGroups, exchange_hello};

/// A round trip is late from here on. A read of consent may need two, and has 300 ms.
const LATE_MS: u32 = 100;
/// A slow node needs this many times as long as most nodes of its domain.
const SLOW_FACTOR: u32 = 4;
/// The median of this many round trips counts, so that one stall changes nothing.
const SAMPLES: usize = 7;
/// Fewer samples do if they have taken longer than this together.
const WAITS_MS_MAX: u32 = 4000;
const SAMPLE_PAUSE: Duration = Duration::from_millis(300);
/// The hellos of all samples grow with the square of the nodes, just when all are busy. So a node with more peers than
/// this pauses longer, unless it may be the slow one.
const FEW_PEERS_MAX: usize = 4;
const EXTRA_PAUSE: Duration = Duration::from_millis(1200);

/// A late sync of the log adds this to each round trip that is measured within the same time.
const LATE_SYNC: Duration = Duration::from_millis(500);
/// A slow node gets fewer writes, so its late sync counts for this long.
const LATE_SYNC_MEMORY: Duration = Duration::from_secs(15);

/// The result of this node's measurements.
#[derive(Default)]
pub struct OwnSpeed {
    round_trip_ms: AtomicU32,
    is_slow: AtomicBool,
    late_sync_at: Mutex<Option<Instant>>,
    doubt: Notify,
}

impl OwnSpeed {
    /// The time in which half of the domain's other nodes have lately answered.
    pub fn round_trip_ms(&self) -> u32 {
        self.round_trip_ms.load(Ordering::Relaxed)
    }

    /// Whether this node should lead no group.
    pub fn is_slow(&self) -> bool {
        self.is_slow.load(Ordering::Relaxed)
    }

    /// Whether requests should go to other nodes first.
    pub fn is_lagging(&self, groups: &RaftGroups) -> bool {
        self.is_slow()
            || groups.users_groups().any(|group| {
                group.staleness().is_some() && !group.is_healthy() && group.is_served()
            })
    }

    /// Starts to measure, since an entry has waited a whole heartbeat for the disk.
    pub(super) fn note_late_sync(&self, now: Instant) {
        *self.late_sync_at.lock() = Some(now);
        self.doubt.notify_one();
    }

    fn estimate_sync_time(&self, now: Instant) -> Duration {
        let memory = if self.is_slow() { LATE_SYNC_MEMORY } else { LATE_SYNC };
        let is_late = self.late_sync_at.lock().is_some_and(|at| now < at + memory);
        if is_late { LATE_SYNC } else { Duration::ZERO }
    }

    /// Starts to measure, if an answer inside the domain was late.
    pub(super) fn note_round_trip(&self, time: Duration) {
        if time.as_millis() >= u128::from(LATE_MS) {
            self.doubt.notify_one();
        }
    }
}

impl PeerStatuses {
    /// Returns whether a peer would be a slow leader too. A peer of this domain may lag only because of its leader.
    pub(super) fn is_late(&self, peer: &NodeId) -> bool {
        let is_late = self.read_hello(peer, |hello, _| {
            hello
                .round_trip_ms
                .map_or(hello.is_lagging, |ms| ms > self.own_speed.round_trip_ms() / 2)
        });
        is_late == Some(true)
    }
}

/// The latest round trips, and the verdict on them.
#[derive(Default)]
struct RoundTrips {
    samples_ms: VecDeque<u32>,
    is_slow: bool,
}

impl RoundTrips {
    /// Missing samples count as quick ones.
    fn median_ms(&self) -> u32 {
        let mut sorted = Vec::from(self.samples_ms.clone());
        sorted.sort_unstable();
        sorted.into_iter().nth_back(SAMPLES / 2).unwrap_or_default()
    }

    /// `peers_ms` has the median of each peer. An earlier release tells none.
    fn add_sample(&mut self, sample_ms: u32, peers_ms: &[Option<u32>]) {
        self.samples_ms.push_front(sample_ms);
        self.samples_ms.truncate(SAMPLES);
        // A node near the bound must not change sides with each sample.
        let own_ms = self.median_ms().saturating_mul(if self.is_slow { 2 } else { 1 });
        // The peers need some seconds to find that they are just as late.
        let has_lasted =
            self.samples_ms.len() == SAMPLES || self.samples_ms.iter().sum::<u32>() > WAITS_MS_MAX;
        self.is_slow = has_lasted && is_outlier(own_ms, peers_ms);
    }

    fn can_pause_longer(&self, peers_ms: &[Option<u32>]) -> bool {
        let latest_ms = self.samples_ms.front().copied().unwrap_or_default();
        peers_ms.len() > FEW_PEERS_MAX && !self.is_slow && !is_outlier(latest_ms, peers_ms)
    }

    fn is_calm(&self) -> bool {
        !self.is_slow && self.samples_ms.iter().all(|ms| *ms < LATE_MS)
    }
}

/// Returns whether a round trip is late, and most nodes of the domain are much quicker.
fn is_outlier(own_ms: u32, peers_ms: &[Option<u32>]) -> bool {
    let quicker = peers_ms.iter().flatten().filter(|ms| **ms <= own_ms / SLOW_FACTOR).count();
    own_ms >= LATE_MS && quicker * 2 > peers_ms.len() + 1
}

/// Measures this node's round trips whenever one was late. Runs until it is cancelled.
pub async fn watch_own_speed(
    mesh: Arc<Mesh>,
    hello: HelloBuilder,
    statuses: Arc<PeerStatuses>,
    clock: Clock,
) {
    let speed = &statuses.own_speed;
    let own = mesh.local_identity().node_id();
    let mut trips = RoundTrips::default();
    loop {
        if trips.is_calm() {
            speed.doubt.notified().await;
            trips = RoundTrips::default();
        }
        // A starved process wakes late, and that counts too.
        let due_at = Instant::now() + SAMPLE_PAUSE;
        sleep_until(due_at).await;
        let mut peers = mesh.peer_directory().node_ids();
        peers.retain(|peer| peer.domain == own.domain && *peer != own && mesh.has_link(peer));
        let mut calls = FuturesUnordered::new();
        for peer in &peers {
            calls.push(exchange_hello(&mesh, peer, &hello, &statuses, &clock));
        }
        calls
            .by_ref()
            .filter(|is_answered| ready(*is_answered))
            .take(peers.len().div_ceil(2))
            .count()
            .await;
        let sample = due_at.elapsed() + speed.estimate_sync_time(Instant::now());
        let sample_ms = u16::try_from(sample.as_millis()).unwrap_or(u16::MAX);
        // The slower peers should hear the result too.
        let _ = tokio::time::timeout(Duration::from_millis(LATE_MS.into()), calls.count()).await;
        let read = |peer| statuses.read_hello(peer, |hello, _| hello.round_trip_ms).flatten();
        let peers_ms: Vec<_> = peers.iter().map(read).collect();
        trips.add_sample(sample_ms.into(), &peers_ms);
        speed.round_trip_ms.store(trips.median_ms(), Ordering::Relaxed);
        speed.is_slow.store(trips.is_slow, Ordering::Relaxed);
        if trips.can_pause_longer(&peers_ms) {
            sleep(EXTRA_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK_PEERS: [Option<u32>; 2] = [Some(0), Some(3)];

    fn measure(samples_ms: &[u32], peers_ms: &[Option<u32>]) -> RoundTrips {
        let mut trips = RoundTrips::default();
        for ms in samples_ms {
            trips.add_sample(*ms, peers_ms);
        }
        trips
    }

    #[test]
    fn a_far_node_is_slow_until_it_is_clearly_near_again() {
        let after =
            |later_ms| measure(&[[130; SAMPLES], [later_ms; SAMPLES]].concat(), &QUICK_PEERS);
        assert!(after(130).is_slow && after(90).is_slow);
        assert!(after(40).is_calm());
        assert!(measure(&[90; SAMPLES], &QUICK_PEERS).is_calm());
        assert!(measure(&[2000; 4], &QUICK_PEERS).is_slow, "long waits need fewer samples");
    }

    #[test]
    fn only_a_slow_node_remembers_a_late_sync() {
        let speed = OwnSpeed::default();
        let now = Instant::now();
        speed.note_late_sync(now);
        assert_eq!(speed.estimate_sync_time(now + SAMPLE_PAUSE), LATE_SYNC);
        assert_eq!(speed.estimate_sync_time(now + 2 * SAMPLE_PAUSE), Duration::ZERO);
        speed.is_slow.store(true, Ordering::Relaxed);
        assert_eq!(speed.estimate_sync_time(now + 2 * SAMPLE_PAUSE), LATE_SYNC);
        assert_eq!(speed.estimate_sync_time(now + LATE_SYNC_MEMORY), Duration::ZERO);
    }

    #[test]
    fn of_nine_nodes_only_one_that_may_be_slow_measures_often() {
        let pauses = |samples_ms: &[u32], peers_ms: &[_]| {
            measure(samples_ms, peers_ms).can_pause_longer(peers_ms)
        };
        let quick = [Some(3); 8];
        assert!(pauses(&[300; SAMPLES], &[Some(200); 8]), "all are busy");
        assert!(pauses(&[300, 2], &quick), "a stall is over");
        assert!(!pauses(&[2, 300], &quick));
        assert!(!pauses(&[300, 300, 300, 300, 300, 300, 2], &quick), "a slow node recovers");
        assert!(!pauses(&[2], &QUICK_PEERS));
    }

    #[test]
    fn a_few_stalls_make_no_node_slow() {
        assert!(!measure(&[3000, 2, 900, 2, 2, 2000, 2], &QUICK_PEERS).is_slow);
        assert!(!measure(&[130; 5], &QUICK_PEERS).is_slow);
    }

    #[test]
    fn no_node_is_slow_without_a_quick_majority() {
        let all_busy = [Some(120), Some(200)];
        let earlier_release = [None, None];
        let one_dead = [Some(2)];
        for peers_ms in [&all_busy[..], &earlier_release, &one_dead, &[Some(2), Some(300)]] {
            assert!(!measure(&[300; SAMPLES], peers_ms).is_slow, "{peers_ms:?}");
        }
    }
}
