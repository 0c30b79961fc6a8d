//! Reading the bodies of requests. While a body arrives, its request takes a place among the arriving bodies, and none
//! at the nodes. So clients that send slowly, or never, do not keep others out.

use std::io;
use std::net::IpAddr;

use async_compression::tokio::bufread::{GzipDecoder, ZlibDecoder};
use axum::body::Body;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::time::timeout;
use tokio_util::io::{ReaderStream, StreamReader};

use crate::admission::peer_limit::PeerPermit;
use crate::state::{OVERLOADED_RETRY_DELAY, RouterState};

/// The reason why a body was not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the body is larger than {max} bytes; send it in parts")]
    TooLarge { max: usize },
    #[error("the body did not come in time")]
    TooSlow,
    #[error("the body broke off, or does not fit its content-encoding")]
    Truncated,
    #[error("the content-encoding is not supported; use gzip, deflate or none")]
    UnknownEncoding,
    #[error("too many bodies are still on their way")]
    NoRoom,
}

impl From<BodyError> for Failure {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::NoRoom => Self::new(ErrorKind::Overloaded, error.to_string())
                .with_retry_after(OVERLOADED_RETRY_DELAY),
            _ => Self::invalid(error),
        }
    }
}

/// Unpacks a body while it is read. So the limits of bodies count what comes out.
pub(crate) fn decompress_body(headers: &HeaderMap, body: Body) -> Result<Body, BodyError> {
    let Some(encoding) = headers.get(CONTENT_ENCODING) else { return Ok(body) };
    let read = |body: Body| StreamReader::new(body.map_err(io::Error::other).into_data_stream());
    match encoding.as_bytes().to_ascii_lowercase().as_slice() {
        // Some clients put their character set here.
        b"" | b"identity" | b"utf-8" => Ok(body),
        b"gzip" | b"x-gzip" => {
            let mut decoder = GzipDecoder::new(read(body));
            decoder.multiple_members(true);
            Ok(Body::from_stream(ReaderStream::new(decoder)))
        }
        b"deflate" => Ok(Body::from_stream(ReaderStream::new(ZlibDecoder::new(read(body))))),
        _ => Err(BodyError::UnknownEncoding),
    }
}

impl RouterState {
    /// Takes a place among the arriving bodies. It is held until the body has arrived.
    pub(crate) fn reserve_body(&self, peer: Option<IpAddr>) -> Result<PeerPermit, BodyError> {
        self.arriving_bodies.try_acquire(peer).ok_or_else(|| {
            self.metrics.shed.inc();
            BodyError::NoRoom
        })
    }

    /// Reads a body of at most `max` bytes.
    pub(crate) async fn read_body(
        &self,
        body: &mut Body,
        max: usize,
        peer: Option<IpAddr>,
    ) -> Result<Bytes, BodyError> {
        let _permit = self.reserve_body(peer)?;
        match timeout(self.config.limits.body_timeout, Limited::new(body, max).collect()).await {
            Ok(Ok(body)) => Ok(body.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge { max }),
            Ok(Err(_)) => Err(BodyError::Truncated),
            Err(_) => Err(BodyError::TooSlow),
        }
    }
}
