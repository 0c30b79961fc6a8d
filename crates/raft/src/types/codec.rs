//! The encodings of openraft's types for log, snapshots and messages: one version byte, then protobuf.
//!
//! They never use a library's serde format. So a node of version n+1 can read what version n wrote.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::IdError;
use bytes::Bytes;
use prost::Message;

/// The version that this build writes, and the newest that it reads.
pub const CODEC_VERSION: u8 = 1;

/// The reason why bytes could not be decoded. It never quotes the bytes, since they may be personal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// There are no bytes, not even for the version.
    #[error("an encoded {what} is empty")]
    Empty {
        /// The type that was decoded.
        what: &'static str,
    },
    /// A newer build wrote the value.
    #[error("{what} has encoding version {found}, this build reads up to {CODEC_VERSION}")]
    NewerVersion {
        /// The type that was decoded.
        what: &'static str,
        /// The version found.
        found: u8,
    },
    /// The bytes are not the expected protobuf message.
    #[error("{what} is malformed: {why}")]
    Malformed {
        /// The type that was decoded.
        what: &'static str,
        /// The decoder's error text. It names fields and never quotes values.
        why: String,
    },
    /// A required part is missing.
    #[error("{what} lacks its {part}")]
    Missing {
        /// The type that was decoded.
        what: &'static str,
        /// The missing part.
        part: &'static str,
    },
    /// A name is not valid.
    #[error("a member's name, domain or region is not valid: {0}")]
    Name(#[from] IdError),
}

impl CodecError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NewerVersion { .. } => ErrorKind::Stale,
            _ => ErrorKind::Invalid,
        }
    }
}

impl From<CodecError> for std::io::Error {
    fn from(error: CodecError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// A value with an encoding of our own. The implementations of `ProtoForm` are the complete list.
pub trait Encode: Sized {
    /// Encodes the value. The version comes first.
    fn encode(&self) -> Bytes;

    /// Decodes a value. Payloads share the buffer, so that nothing large is copied.
    ///
    /// # Errors
    /// [`CodecError`] when the bytes are of a newer version, or are not this value.
    fn decode(bytes: Bytes) -> Result<Self, CodecError>;
}

/// The protobuf form of a value.
pub(crate) trait ProtoForm: Sized {
    /// The message.
    type Message: Message + Default;
    /// The value's name in errors.
    const TYPE_NAME: &'static str;
    fn to_form(&self) -> Self::Message;
    fn from_form(form: Self::Message) -> Result<Self, CodecError>;
}

impl<T: ProtoForm> Encode for T {
    fn encode(&self) -> Bytes {
        let form = self.to_form();
        let mut out = Vec::with_capacity(1 + form.encoded_len());
        out.push(CODEC_VERSION);
        form.encode_raw(&mut out);
        out.into()
    }

    fn decode(mut bytes: Bytes) -> Result<Self, CodecError> {
        match bytes.first() {
            None => return Err(CodecError::Empty { what: T::TYPE_NAME }),
            Some(&found) if found > CODEC_VERSION || found == 0 => {
                return Err(CodecError::NewerVersion { what: T::TYPE_NAME, found });
            }
            Some(_) => {}
        }
        let form = T::Message::decode(bytes.split_off(1))
            .map_err(|e| CodecError::Malformed { what: T::TYPE_NAME, why: e.to_string() })?;
        T::from_form(form)
    }
}

pub(crate) fn require_part<T>(
    part: Option<T>,
    what: &'static str,
    name: &'static str,
) -> Result<T, CodecError> {
    part.ok_or(CodecError::Missing { what, part: name })
}
