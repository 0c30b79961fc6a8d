//! The encodings of a stream's header, and of a failure that is sent instead of a reply.

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::GroupId;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use prost::Message as _;

use crate::rpc::{RpcMethod, RpcTarget};

/// The version of these encodings. Fields may be added within a version. A stream of another version is refused.
pub(crate) const FORMAT_VERSION: u32 = 1;
/// The size of the largest stream header, in bytes.
pub(crate) const HEADER_BYTES_MAX: usize = 1024;
/// The longest message of a failure, in bytes. Longer messages are cut.
const MESSAGE_BYTES_MAX: usize = 4096;

/// The purpose of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamPurpose {
    /// The dialer asks whether the peer has accepted it.
    AcceptanceCheck,
    /// One message and one reply.
    Call,
    /// Frames in both directions.
    Stream,
    /// A bulk transfer, on a connection of its own.
    Bulk,
}

/// The header of a stream, which is its first frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StreamHeader {
    pub(crate) purpose: StreamPurpose,
    pub(crate) target: RpcTarget,
    /// The time that the caller waits for a reply.
    pub(crate) timeout: Option<Duration>,
}

/// The header of a stream could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StreamHeaderError {
    #[error("the header of the stream is malformed")]
    Malformed,
    #[error("format {0} is not known here")]
    Format(u32),
    #[error("purpose {0} is not known here")]
    Purpose(u32),
    #[error("method {0} is not known here")]
    Method(u32),
    #[error("the group is malformed")]
    Group,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WireStreamHeader {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(uint32, tag = "2")]
    purpose: u32,
    #[prost(uint32, tag = "3")]
    method: u32,
    #[prost(string, optional, tag = "4")]
    group: Option<String>,
    #[prost(uint64, optional, tag = "5")]
    timeout_ms: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WireFailure {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(string, optional, tag = "3")]
    field: Option<String>,
    #[prost(uint64, optional, tag = "4")]
    retry_after_ms: Option<u64>,
}

impl StreamPurpose {
    fn code(self) -> u32 {
        match self {
            Self::AcceptanceCheck => 1,
            Self::Call => 2,
            Self::Stream => 3,
            Self::Bulk => 4,
        }
    }

    fn from_code(code: u32) -> Result<Self, StreamHeaderError> {
        Ok(match code {
            1 => Self::AcceptanceCheck,
            2 => Self::Call,
            3 => Self::Stream,
            4 => Self::Bulk,
            other => return Err(StreamHeaderError::Purpose(other)),
        })
    }
}

fn duration_to_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl StreamHeader {
    pub(crate) fn encode(&self) -> Bytes {
        let wire = WireStreamHeader {
            format: FORMAT_VERSION,
            purpose: self.purpose.code(),
            method: self.target.method.code(),
            group: self.target.group.as_ref().map(GroupId::to_string),
            timeout_ms: self.timeout.map(duration_to_millis),
        };
        wire.encode_to_vec().into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, StreamHeaderError> {
        let wire = WireStreamHeader::decode(bytes).map_err(|_| StreamHeaderError::Malformed)?;
        if wire.format != FORMAT_VERSION {
            return Err(StreamHeaderError::Format(wire.format));
        }
        let group = wire.group.map(|text| text.parse::<GroupId>()).transpose();
        Ok(Self {
            purpose: StreamPurpose::from_code(wire.purpose)?,
            target: RpcTarget {
                method: RpcMethod::from_code(wire.method)
                    .ok_or(StreamHeaderError::Method(wire.method))?,
                group: group.map_err(|_| StreamHeaderError::Group)?,
            },
            timeout: wire.timeout_ms.map(Duration::from_millis),
        })
    }
}

fn truncate_text(text: &str) -> String {
    let end = (0..=MESSAGE_BYTES_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    text.get(..end.unwrap_or(0)).unwrap_or_default().to_owned()
}

pub(crate) fn encode_failure(failure: &Failure) -> Bytes {
    let wire = WireFailure {
        kind: failure.kind.as_str().to_owned(),
        message: truncate_text(&failure.message),
        field: failure.field.as_deref().map(truncate_text),
        retry_after_ms: failure.retry_after.map(duration_to_millis),
    };
    wire.encode_to_vec().into()
}

/// Decodes a failure. Bytes that can't be decoded result in a failure as well.
pub(crate) fn decode_failure(bytes: Bytes) -> Failure {
    let Ok(wire) = WireFailure::decode(bytes) else {
        return Failure::new(ErrorKind::Broken, "the peer's failure is malformed");
    };
    let kind = ErrorKind::ALL.into_iter().find(|kind| kind.as_str() == wire.kind);
    Failure {
        kind: kind.unwrap_or(ErrorKind::Broken),
        message: wire.message,
        field: wire.field,
        retry_after: wire.retry_after_ms.map(Duration::from_millis),
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    #[test]
    fn a_head_survives_the_wire() {
        for purpose in [
            StreamPurpose::AcceptanceCheck,
            StreamPurpose::Call,
            StreamPurpose::Stream,
            StreamPurpose::Bulk,
        ] {
            for group in [None, Some("users-eu-0".parse().unwrap())] {
                let target = RpcTarget { method: RpcMethod::NodeStatus, group };
                let header =
                    StreamHeader { purpose, target, timeout: Some(Duration::from_millis(7)) };
                assert_eq!(StreamHeader::decode(header.encode()), Ok(header));
            }
        }
    }

    #[test]
    fn another_format_is_refused_rather_than_guessed() {
        let wire =
            WireStreamHeader { format: 2, purpose: 2, method: 1, ..WireStreamHeader::default() };
        assert_eq!(
            StreamHeader::decode(wire.encode_to_vec().into()),
            Err(StreamHeaderError::Format(2))
        );
    }

    #[test]
    fn a_failure_survives_the_wire() {
        for kind in ErrorKind::ALL {
            let sent = Failure { field: Some("x".into()), ..Failure::new(kind, "no") }
                .with_retry_after(Duration::from_millis(9));
            assert_eq!(decode_failure(encode_failure(&sent)), sent);
        }
        let long =
            decode_failure(encode_failure(&Failure::new(ErrorKind::Broken, "ä".repeat(5000))));
        assert!(long.message.len() <= MESSAGE_BYTES_MAX);
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_readers_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = StreamHeader::decode(bytes.clone().into());
            let _ = decode_failure(bytes.into());
        }
    }
}
