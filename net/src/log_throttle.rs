//! Keeps a peer that tries again and again from flooding the log.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A refused process dials again several times a second.
pub(crate) const HANDSHAKE_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Lets one warning of a kind through in each interval.
#[derive(Debug)]
pub(crate) struct LogThrottle {
    interval: Duration,
    /// The last warning, and the events since then.
    state: Mutex<(Option<Instant>, u64)>,
}

impl LogThrottle {
    pub(crate) fn new(interval: Duration) -> Self {
        Self { interval, state: Mutex::default() }
    }

    /// Counts an event. If a warning is due, returns the number of events that it stands for.
    pub(crate) fn count_event(&self) -> Option<u64> {
        let (warned_at, count) = &mut *self.state.lock();
        *count += 1;
        warned_at.is_none_or(|at| at.elapsed() >= self.interval).then(|| {
            *warned_at = Some(Instant::now());
            std::mem::take(count)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_next_warning_counts_the_events_that_were_not_told() {
        let throttle = LogThrottle::new(Duration::from_secs(10));
        assert_eq!([(); 3].map(|()| throttle.count_event()), [Some(1), None, None]);
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(throttle.count_event(), Some(3));
    }
}
