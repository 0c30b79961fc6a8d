//! The system's clock.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bailiwick_core::ids::UnixMillis;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// A clock that tells the time of day.
pub type Clock = Arc<dyn Fn() -> UnixMillis + Send + Sync>;

/// Returns the time of day. Simulations use a clock of their own.
pub fn system_clock() -> UnixMillis {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    UnixMillis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// Returns ticks that begin after one period, and skip those that were missed.
///
/// Unlike sleeps they never drift. So tasks that start together wake together, and an idle process wakes once for all.
pub fn steady_ticks(period: Duration) -> Interval {
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
