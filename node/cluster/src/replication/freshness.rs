//! The age of a replica's state, and of its leader's last message.

use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_core::ids::UnixMillis;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A moment by two clocks. The process's own clock stands still while the machine sleeps, and the wall clock may jump.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    uptime: Instant,
    wall: UnixMillis,
}

impl Moment {
    pub(crate) fn now(clock: &Clock) -> Self {
        Self { uptime: Instant::now(), wall: clock() }
    }

    /// Returns the time since an earlier moment, by the clock that says more.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        let by_wall_clock = u64::try_from(self.wall.0.saturating_sub(earlier.wall.0));
        self.uptime
            .duration_since(earlier.uptime)
            .max(Duration::from_millis(by_wall_clock.unwrap_or_default()))
    }

    /// Returns the time for which this process has run since.
    pub(crate) fn elapsed(self) -> Duration {
        self.uptime.elapsed()
    }

    pub(super) fn earlier_by(self, age_ms: u32) -> Option<Self> {
        let uptime = self.uptime.checked_sub(Duration::from_millis(age_ms.into()))?;
        Some(Self { uptime, wall: self.wall.plus_ms(-i64::from(age_ms)) })
    }
}

#[derive(Default)]
struct FreshnessState {
    /// The replica holds everything that was committed before this moment.
    confirmed: Option<Moment>,
    /// The last message of the present leader. On a leader, the last confirmation by its quorum.
    leader_heard: Option<Instant>,
    /// The last read that needed a fresh state, and the age of the state that it got.
    last_read: Option<(Instant, Duration)>,
}

pub(super) struct Freshness {
    clock: Clock,
    state: Mutex<FreshnessState>,
}

impl Freshness {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, state: Mutex::default() }
    }

    pub(super) fn now(&self) -> Moment {
        Moment::now(&self.clock)
    }

    pub(super) fn confirm(&self, moment: Moment) {
        let mut state = self.state.lock();
        if state.confirmed.is_none_or(|known| known.uptime <= moment.uptime) {
            state.confirmed = Some(moment);
        }
    }

    pub(super) fn confirmed_at(&self) -> Option<Moment> {
        self.state.lock().confirmed
    }

    /// Returns the time since the last confirmation.
    pub(super) fn staleness(&self) -> Option<Duration> {
        self.confirmed_at().map(|confirmed| self.now().since(confirmed))
    }

    pub(super) fn hear_leader(&self) {
        self.state.lock().leader_heard = Some(Instant::now());
    }

    pub(super) fn was_leader_heard(&self, within: Duration) -> bool {
        self.state.lock().leader_heard.is_some_and(|at| at.elapsed() <= within)
    }

    /// A peer's read has no age, since the peer decides whether the state is fresh enough.
    pub(super) fn record_read(&self, age: Option<Duration>) {
        self.state.lock().last_read = Some((Instant::now(), age.unwrap_or_default()));
    }

    /// Returns the age of the state at the last read, if there was one within that time.
    pub(super) fn recent_read_age(&self, within: Duration) -> Option<Duration> {
        self.state.lock().last_read.filter(|(at, _)| at.elapsed() <= within).map(|(_, age)| age)
    }
}
