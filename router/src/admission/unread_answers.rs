//! Answers that a client has not taken yet. They take memory, so a client that asks and never reads loses its
//! connection, and gets no further answers before that.
//!
//! HTTP/2 keeps an answer in memory until the client has room for it. TCP does not notice this, so the memory itself is
//! watched: each part of an answer counts until it is freed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::peer_limit::{PeerLimit, PeerPermit};

/// The bytes that a client must take within each write timeout. With 30 s that is 9 KB/s.
const BYTES_PER_TIMEOUT: usize = 256 << 10;

/// The answers of one connection that its client has not taken yet.
pub(crate) struct UnreadAnswers {
    bytes: Arc<PeerLimit>,
    peer: IpAddr,
    write_timeout: Duration,
    parts: Mutex<UnreadParts>,
}

#[derive(Default)]
struct UnreadParts {
    next_id: u64,
    deadlines: BTreeMap<u64, Instant>,
}

impl UnreadAnswers {
    /// Creates the record of a connection. `bytes` limits the bytes of all connections together.
    pub(crate) fn new(bytes: Arc<PeerLimit>, peer: IpAddr, write_timeout: Duration) -> Arc<Self> {
        Arc::new(Self { bytes, peer, write_timeout, parts: Mutex::default() })
    }

    /// Returns the same body, whose parts count until they are sent.
    pub(crate) fn track_body(self: &Arc<Self>, body: Body) -> Body {
        Body::new(TrackedBody { body, answers: Arc::clone(self) })
    }

    /// Waits until the client is too late to take a part of an answer.
    pub(crate) async fn wait_until_overdue(&self) {
        while !self.is_overdue() {
            sleep(self.write_timeout / 4).await;
        }
    }

    fn is_overdue(&self) -> bool {
        let now = Instant::now();
        self.parts.lock().deadlines.values().any(|deadline| *deadline < now)
    }

    fn track_part(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        if bytes.is_empty() {
            return bytes;
        }
        let timeouts = u32::try_from(1 + bytes.len() / BYTES_PER_TIMEOUT).unwrap_or(u32::MAX);
        let deadline = Instant::now() + self.write_timeout.saturating_mul(timeouts);
        let permit = self.bytes.acquire(Some(self.peer), bytes.len());
        let mut parts = self.parts.lock();
        let id = parts.next_id;
        parts.next_id += 1;
        parts.deadlines.insert(id, deadline);
        Bytes::from_owner(UnreadPart { bytes, id, answers: Arc::clone(self), _permit: permit })
    }
}

/// A part of an answer. It is dropped once it is sent.
struct UnreadPart {
    bytes: Bytes,
    id: u64,
    answers: Arc<UnreadAnswers>,
    _permit: PeerPermit,
}

impl AsRef<[u8]> for UnreadPart {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for UnreadPart {
    fn drop(&mut self) {
        self.answers.parts.lock().deadlines.remove(&self.id);
    }
}

struct TrackedBody {
    body: Body,
    answers: Arc<UnreadAnswers>,
}

impl hyper::body::Body for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        frame.map_ok(|frame| frame.map_data(|bytes| self.answers.track_part(bytes)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::client_address::ClientAddresses;

    const TIMEOUT: Duration = Duration::from_millis(40);

    #[tokio::test]
    async fn a_part_counts_until_it_is_freed() {
        let limit = PeerLimit::new(100, 100, ClientAddresses::default());
        let peer = [192, 0, 2, 1].into();
        let answers = UnreadAnswers::new(Arc::clone(&limit), peer, TIMEOUT);
        let part = answers.track_part(vec![7; 100].into());
        let half = part.slice(50..);
        drop(part);
        assert!(limit.is_reached(Some(peer)) && half.iter().all(|byte| *byte == 7));
        tokio::time::timeout(TIMEOUT * 50, answers.wait_until_overdue()).await.unwrap();
        drop(half);
        assert!(!limit.is_reached(Some(peer)) && !answers.is_overdue());
    }

    #[tokio::test]
    async fn a_large_answer_has_more_time() {
        let limit = PeerLimit::new(usize::MAX, usize::MAX, ClientAddresses::default());
        let answers = UnreadAnswers::new(limit, [192, 0, 2, 1].into(), TIMEOUT);
        let _part = answers.track_part(vec![7; 100 * BYTES_PER_TIMEOUT].into());
        sleep(2 * TIMEOUT).await;
        assert!(!answers.is_overdue());
    }
}
