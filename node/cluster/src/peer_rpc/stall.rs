//! The end of a stream that makes no progress. QUIC finds a dead peer, but not one whose disk hangs, and openraft purges
//! no log while a stream still needs it.

use std::time::Duration;

use futures::channel::mpsc;
use futures::{Stream, StreamExt as _, stream};
use tokio::time::sleep;

/// The time that a peer gets for any step, besides that for its bytes.
const STEP_TIME_MAX: Duration = Duration::from_secs(30);
/// A link that carries less counts as stalled. One with 160 ms and a twentieth of its packets lost carries seven times this.
const BYTES_PER_SECOND_MIN: u64 = 8 << 10;

/// The error of a peer that has taken or answered nothing for too long.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stream has made no progress")]
pub(super) struct StalledStream;

/// Returns the time within which a peer must take and answer this many bytes.
pub(super) fn allow_time_for(bytes: u64) -> Duration {
    STEP_TIME_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}

/// Yields the answers of a stream, and an error once the oldest request has waited too long for its own. `sizes` must
/// get the bytes of each request before it is sent. An idle stream never ends.
pub(super) fn watch_answers<A: Stream + Unpin>(
    answers: A,
    sizes: mpsc::UnboundedReceiver<u64>,
) -> impl Stream<Item = Result<A::Item, StalledStream>> {
    stream::unfold((answers, sizes), |(mut answers, mut sizes)| async move {
        let overdue = async {
            match sizes.next().await {
                Some(bytes) => sleep(allow_time_for(bytes)).await,
                None => std::future::pending().await,
            }
        };
        // The size comes first, so that each answer uses up that of its request.
        let answer = tokio::select! {
            biased;
            () = overdue => Err(StalledStream),
            answer = answers.next() => Ok(answer?),
        };
        Some((answer, (answers, sizes)))
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_request_without_an_answer_ends_the_stream_and_a_large_one_later() {
        let (sizes, sent) = mpsc::unbounded();
        let (peer, answers) = mpsc::unbounded();
        let mut answers = Box::pin(watch_answers(answers, sent));
        sizes.unbounded_send(100).unwrap();
        peer.unbounded_send("stored").unwrap();
        assert_eq!(answers.next().await, Some(Ok("stored")));
        assert!(timeout(Duration::from_secs(86_400), answers.next()).await.is_err());

        let began = Instant::now();
        sizes.unbounded_send(80 << 10).unwrap();
        assert_eq!(answers.next().await, Some(Err(StalledStream)));
        assert_eq!(began.elapsed(), STEP_TIME_MAX + Duration::from_secs(10));
    }
}
