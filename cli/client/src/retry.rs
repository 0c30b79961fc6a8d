//! The repetition of requests that a busy cluster did not take.

use std::time::Duration;

use http::StatusCode;
use tokio::time::{Instant, sleep};

use crate::error::ClientError;

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The growing pauses between the tries of one request. The request must count once, however often it arrives.
#[derive(Debug)]
pub struct RetryBackoff {
    deadline: Instant,
    pause: Duration,
}

impl RetryBackoff {
    /// Allows further tries for `time_max` from now.
    pub fn new(time_max: Duration) -> Self {
        Self { deadline: Instant::now() + time_max, pause: PAUSE_MIN }
    }

    /// Waits until the next try is due. Returns `error` if another try can't help, or the time is over.
    pub async fn wait_for_retry(&mut self, error: ClientError) -> Result<(), ClientError> {
        let Some(asked_pause) = find_retry_pause(&error) else { return Err(error) };
        if Instant::now() >= self.deadline {
            return Err(error);
        }
        sleep(self.pause.max(asked_pause).min(PAUSE_MAX)).await;
        self.pause = PAUSE_MAX.min(self.pause * 2);
        Ok(())
    }
}

/// Returns the pause that the router asks for, or `None` if a second try can't help.
fn find_retry_pause(error: &ClientError) -> Option<Duration> {
    match error {
        ClientError::Unreachable { .. } | ClientError::Timeout { .. } => Some(Duration::ZERO),
        ClientError::Failed {
            status:
                StatusCode::TOO_MANY_REQUESTS
                | StatusCode::BAD_GATEWAY
                | StatusCode::SERVICE_UNAVAILABLE
                | StatusCode::GATEWAY_TIMEOUT,
            failure,
        } => Some(failure.retry_after.unwrap_or_default()),
        _ => None,
    }
}
