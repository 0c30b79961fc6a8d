//! Compares this node's clock with its peers' clocks.
//!
//! The leader of a users group stamps each command with its time. The time opens a day of anonymous events, and
//! decides which events an erasure covers. Neither can be taken back. So a node with a wrong clock must not stamp
//! commands.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{NodeId, UnixMillis};
use bailiwick_core::limits::RIGHT_CLOCK_SKEW_MS_MAX;
use bailiwick_proto::failure::Failure;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::replication::PeerStatuses;

/// A measured skew is used for this long. Peers say hello every five seconds.
const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(1);
/// After a jump, a node waits this long for a hello. Then it trusts its clock again, since no peer can be reached.
const HELLO_WAIT_MAX: Duration = Duration::from_secs(15);

/// The time of day, and the time since the node's start. Only the time of day can jump.
#[derive(Debug, Clone, Copy)]
struct ClockReading {
    time: UnixMillis,
    uptime: Instant,
}

#[derive(Debug)]
struct MonitorState {
    last_reading: ClockReading,
    /// The first reading after the last jump of the clock.
    jumped_at: Option<ClockReading>,
    /// The measured skew, and the time of the measurement.
    measured: Option<(Instant, Option<i64>)>,
}

/// Compares this node's clock with the clocks that its peers named in their hellos.
pub struct ClockMonitor {
    clock: Clock,
    pub(super) peers: Arc<PeerStatuses>,
    state: Mutex<MonitorState>,
}

impl ClockMonitor {
    pub fn new(clock: Clock, peers: Arc<PeerStatuses>) -> Self {
        let last_reading = ClockReading { time: clock(), uptime: Instant::now() };
        let state = MonitorState { last_reading, jumped_at: None, measured: None };
        Self { clock, peers, state: Mutex::new(state) }
    }

    /// Checks that this node may stamp commands.
    ///
    /// # Errors
    /// A failure of kind `unavailable` if the clock is far from the median of all clocks, or has just jumped.
    pub fn check_clock(&self) -> Result<(), Failure> {
        let skew = self.median_skew_ms()?;
        if skew.abs() <= RIGHT_CLOCK_SKEW_MS_MAX {
            return Ok(());
        }
        let message = format!("this node's clock is {} ms off its peers'", -skew);
        Err(Failure::new(ErrorKind::Unavailable, message))
    }

    /// Returns the time of day. If this node's clock is wrong, the median of all clocks counts.
    ///
    /// # Errors
    /// A failure of kind `unavailable` if the clock has just jumped.
    pub fn now(&self) -> Result<UnixMillis, Failure> {
        let skew = self.median_skew_ms()?;
        let correction = if skew.abs() <= RIGHT_CLOCK_SKEW_MS_MAX { 0 } else { skew };
        Ok((self.clock)().plus_ms(correction))
    }

    /// Returns whether a peer's clock was right when the peer last said hello.
    pub fn is_peer_right(&self, peer: &NodeId) -> bool {
        let Ok(median) = self.median_skew_ms() else { return false };
        let hellos = self.peers.latest_hellos();
        let skew = hellos.get(peer).map(|(_, hello, at)| hello.clock_ms.saturating_sub(at.0));
        skew.is_some_and(|skew| skew.saturating_sub(median).abs() <= RIGHT_CLOCK_SKEW_MS_MAX)
    }

    /// Returns how far the median of all clocks is ahead of this node's clock, in milliseconds.
    fn median_skew_ms(&self) -> Result<i64, Failure> {
        let reading = ClockReading { time: (self.clock)(), uptime: Instant::now() };
        let mut state = self.state.lock();
        if reading.jump_ms_since(state.last_reading).abs() > RIGHT_CLOCK_SKEW_MS_MAX {
            state.jumped_at = Some(reading);
            state.measured = None;
        }
        state.last_reading = reading;
        let age = |at: Instant| reading.uptime.saturating_duration_since(at);
        let skew = match state.measured {
            Some((at, skew)) if age(at) < MEASUREMENT_AGE_MAX => skew,
            _ => {
                let skew = measure_skew(&self.peers, reading, state.jumped_at);
                state.measured = Some((reading.uptime, skew));
                skew
            }
        };
        let message = "this node's clock has jumped, and no peer has confirmed it yet";
        skew.ok_or_else(|| Failure::new(ErrorKind::Unavailable, message))
    }
}

impl ClockReading {
    /// Returns how far the time of day has jumped since an earlier reading.
    fn jump_ms_since(self, earlier: Self) -> i64 {
        let passed = self.uptime.saturating_duration_since(earlier.uptime).as_millis();
        let passed = i64::try_from(passed).unwrap_or(i64::MAX);
        self.time.0.saturating_sub(earlier.time.0).saturating_sub(passed)
    }
}

/// Measures the skew from the peers' hellos. Returns `None` if the clock has just jumped, and the hellos since can
/// neither confirm nor correct it.
fn measure_skew(
    peers: &PeerStatuses,
    now: ClockReading,
    jumped_at: Option<ClockReading>,
) -> Option<i64> {
    let hellos = peers.latest_hellos();
    // The time of arrival is by this node's clock. After a jump, earlier times say nothing.
    let is_usable =
        |at: UnixMillis| jumped_at.is_none_or(|jump| (jump.time..=now.time).contains(&at));
    let usable = hellos.values().filter(|(_, _, at)| is_usable(*at));
    let skews: Vec<i64> =
        usable.map(|(_, hello, at)| hello.clock_ms.saturating_sub(at.0)).collect();
    let is_waiting = jumped_at
        .is_some_and(|jump| now.uptime.saturating_duration_since(jump.uptime) < HELLO_WAIT_MAX);
    let is_undecided = match skews.as_slice() {
        [] => !hellos.is_empty(),
        // One peer against this node is a tie, which the clock that has just jumped would win.
        [skew] => hellos.len() > 1 && skew.saturating_abs() > RIGHT_CLOCK_SKEW_MS_MAX,
        _ => false,
    };
    if is_undecided && is_waiting { None } else { Some(median_with_own(skews)) }
}

/// Returns the median of the peers' skews and this node's own, which is 0. Of two middle values, the one nearer to 0
/// counts. So only a majority of all nodes can prove a clock wrong.
fn median_with_own(mut skews: Vec<i64>) -> i64 {
    skews.push(0);
    skews.sort_unstable();
    let middle = [(skews.len() - 1) / 2, skews.len() / 2];
    let middle = middle.into_iter().filter_map(|at| skews.get(at).copied());
    middle.min_by_key(|skew| skew.unsigned_abs()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::time::DAY_MS;
    use std::sync::atomic::{AtomicI64, Ordering};

    use bailiwick_core::placement::NodeLocation;
    use bailiwick_proto::peer::Hello;
    use tokio::time::advance;

    use super::*;

    const NOON: i64 = 20_000 * DAY_MS + DAY_MS / 2;

    /// A node whose clock can be set, and its peers.
    struct Story {
        began: Instant,
        offset_ms: Arc<AtomicI64>,
        peers: Arc<PeerStatuses>,
        monitor: ClockMonitor,
    }

    impl Story {
        fn new(offset_ms: i64) -> Self {
            let began = Instant::now();
            let offset_ms = Arc::new(AtomicI64::new(offset_ms));
            let offset = Arc::clone(&offset_ms);
            let clock: Clock = Arc::new(move || {
                let passed = i64::try_from(began.elapsed().as_millis()).unwrap();
                UnixMillis(NOON + passed + offset.load(Ordering::Relaxed))
            });
            let peers = Arc::new(PeerStatuses::default());
            let monitor = ClockMonitor::new(clock, Arc::clone(&peers));
            Self { began, offset_ms, peers, monitor }
        }

        fn true_time(&self) -> i64 {
            NOON + i64::try_from(self.began.elapsed().as_millis()).unwrap()
        }

        /// Lets each peer say hello. `skews` says how far each clock is ahead of the true time.
        fn greet(&self, skews: &[i64]) {
            for (number, skew) in skews.iter().enumerate() {
                let location = NodeLocation {
                    name: format!("eu-west-{number}").parse().unwrap(),
                    domain: "eu".parse().unwrap(),
                    region: "eu-west".parse().unwrap(),
                };
                let hello = Hello { clock_ms: self.true_time() + skew, ..Hello::default() };
                self.peers.record_hello(location, hello, (self.monitor.clock)());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_majority_proves_a_clock_wrong() {
        for (own, peers, is_right) in [
            (0, vec![], true),
            (0, vec![DAY_MS], true),
            (0, vec![DAY_MS, 0], true),
            (DAY_MS, vec![0, 0], false),
            (-DAY_MS, vec![0, 0], false),
            (DAY_MS, vec![0], true),
            (9_000, vec![0, 0], true),
            (11_000, vec![0, 0], false),
            (DAY_MS, vec![0, 0, DAY_MS, DAY_MS, 0], true),
        ] {
            let story = Story::new(own);
            story.greet(&peers);
            assert_eq!(story.monitor.check_clock().is_ok(), is_right, "{own} among {peers:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wrong_clock_is_corrected_by_the_median() {
        let story = Story::new(DAY_MS);
        story.greet(&[5, 6, 7, DAY_MS]);
        assert_eq!(story.monitor.now(), Ok(UnixMillis(NOON + 7)));
        let right = |number: u8| {
            story.monitor.is_peer_right(&format!("eu/eu-west-{number}").parse().unwrap())
        };
        assert_eq!([right(0), right(1), right(3), right(9)], [true, true, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_jumps_does_not_outvote_the_first_peer_that_says_hello() {
        for jump_ms in [DAY_MS, -DAY_MS] {
            let story = Story::new(0);
            story.greet(&[0, 0]);
            story.offset_ms.store(jump_ms, Ordering::Relaxed);
            assert!(story.monitor.now().is_err());
            story.greet(&[0]);
            advance(MEASUREMENT_AGE_MAX).await;
            assert!(story.monitor.now().is_err() && story.monitor.check_clock().is_err());
            story.greet(&[0, 0]);
            advance(MEASUREMENT_AGE_MAX).await;
            assert_eq!(story.monitor.now(), Ok(UnixMillis(story.true_time())));
        }
    }

    /// The peers said hello before the clock jumped. Until they do so again, the clock may be wrong.
    #[tokio::test(start_paused = true)]
    async fn a_clock_that_jumps_stamps_nothing_until_a_peer_confirms_it() {
        let story = Story::new(0);
        story.greet(&[0, 0]);
        assert!(story.monitor.check_clock().is_ok());
        advance(Duration::from_secs(3600)).await;
        assert!(story.monitor.check_clock().is_ok(), "time that passes is no jump");
        story.offset_ms.store(DAY_MS, Ordering::Relaxed);
        assert!(story.monitor.check_clock().is_err() && story.monitor.now().is_err());
        advance(Duration::from_secs(5)).await;
        story.greet(&[0, 0]);
        advance(Duration::from_secs(1)).await;
        assert!(story.monitor.check_clock().is_err(), "it is a day ahead");
        story.offset_ms.store(0, Ordering::Relaxed);
        assert!(story.monitor.check_clock().is_err());
        advance(Duration::from_secs(5)).await;
        story.greet(&[0, 0]);
        advance(Duration::from_secs(1)).await;
        assert!(story.monitor.check_clock().is_ok(), "it was set right");
        story.offset_ms.store(DAY_MS, Ordering::Relaxed);
        assert!(story.monitor.check_clock().is_err());
        advance(HELLO_WAIT_MAX).await;
        assert!(story.monitor.check_clock().is_ok(), "no peer can be reached");
    }
}
