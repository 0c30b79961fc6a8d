//! Spreads periodic calls over their interval. All at once, they hold up the requests that arrive meanwhile.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

/// Starts the calls at even distances within `span`, and waits for all of them. A slow one delays no other.
pub async fn join_staggered<F: Future>(span: Duration, calls: Vec<F>) -> Vec<F::Output> {
    let distance = span / u32::try_from(calls.len()).unwrap_or(u32::MAX).max(1);
    let mut delayed = Vec::with_capacity(calls.len());
    for (turn, call) in (0..).zip(calls) {
        delayed.push(async move {
            sleep(distance * turn).await;
            call.await
        });
    }
    join_all(delayed).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_calls_start_at_even_distances() {
        let began = tokio::time::Instant::now();
        let call = async || {
            let started_ms = began.elapsed().as_millis();
            sleep(Duration::from_secs(9)).await;
            started_ms
        };
        let starts = join_staggered(Duration::from_millis(300), vec![call(), call(), call()]);
        assert_eq!(starts.await, [0, 100, 200]);
    }
}
