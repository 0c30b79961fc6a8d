//! The pause before a leader tries a follower again.
//!
//! After a failure openraft pauses before each request until one succeeds, however long ago the failure was. The first
//! write after a follower's restart would then reach it too late for its reads. So the pause counts from the last try.

use std::sync::Arc;
use std::time::Duration;

use openraft::network::Backoff;
use parking_lot::Mutex;
use tokio::time::Instant;

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The end of the present pause. All clones share it.
#[derive(Clone, Default)]
pub(super) struct RetryPause(Arc<Mutex<Option<Instant>>>);

impl RetryPause {
    /// Lets the pause begin at the try that has failed.
    pub(super) fn count_from(&self, tried_at: Instant) {
        *self.0.lock() = Some(tried_at + RETRY_INTERVAL);
    }

    /// Returns the delays that openraft keeps after a failure: each time, what is left of the pause.
    pub(super) fn to_backoff(&self) -> Backoff {
        let end = Arc::clone(&self.0);
        Backoff::new(std::iter::repeat_with(move || {
            let end = *end.lock();
            end.map_or(Duration::ZERO, |end| end.saturating_duration_since(Instant::now()))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failure_delays_the_next_try_and_not_a_much_later_one() {
        let pause = RetryPause::default();
        let mut delays = pause.to_backoff();
        pause.count_from(Instant::now());
        assert_eq!(delays.next(), Some(RETRY_INTERVAL));
        tokio::time::advance(Duration::from_secs(8)).await;
        assert_eq!(delays.next(), Some(Duration::ZERO));
    }
}
