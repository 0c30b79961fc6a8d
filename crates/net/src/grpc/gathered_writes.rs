//! Sends the frames of a gRPC call in one write.
//!
//! HTTP/2 flushes a call's head before its body, and a long answer before its trailers. Each flush costs a TLS record
//! and a system call, and can wake the peer for half a message. So a flush first lets the other tasks take one turn.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// The content of one TLS record. Longer writes are not copied.
const BUFFER_BYTES: usize = 16 << 10;

/// A stream whose flush also sends what is written during one turn of the scheduler.
pub(crate) struct GatheredWrites<T> {
    io: BufWriter<T>,
    has_yielded: bool,
}

impl<T: AsyncWrite> GatheredWrites<T> {
    pub(crate) fn new(io: T) -> Self {
        Self { io: BufWriter::with_capacity(BUFFER_BYTES, io), has_yielded: false }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for GatheredWrites<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for GatheredWrites<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.has_yielded && !self.io.buffer().is_empty() {
            self.has_yielded = true;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let flushed = ready!(Pin::new(&mut self.io).poll_flush(cx));
        self.has_yielded = false;
        Poll::Ready(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn a_flush_waits_one_turn_and_takes_along_what_came_meanwhile() {
        let mut stream = GatheredWrites::new(Vec::new());
        for call in 0..2 {
            stream.write_all(b"head").await.unwrap();
            assert!(stream.flush().now_or_never().is_none());
            stream.write_all(b"body").await.unwrap();
            assert_eq!(stream.io.get_ref().len(), call * 8);
            stream.flush().now_or_never().unwrap().unwrap();
            assert_eq!(*stream.io.get_ref(), b"headbody".repeat(call + 1));
        }
        assert!(stream.flush().now_or_never().is_some(), "an idle connection does not spin");
    }
}
