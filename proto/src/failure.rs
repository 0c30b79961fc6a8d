//! The failure that a caller gets, and its mapping to gRPC and HTTP.

mod code;

use std::fmt::Display;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use serde::Serialize;

pub use self::code::CodedFailure;
pub use crate::store::FailureCode;

/// A failure that a caller gets: its kind, a message for people, and the invalid field.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{kind}: {message}")]
pub struct Failure {
    /// The error class.
    pub kind: ErrorKind,
    /// The message: the problem and how to fix it. It contains no personal data.
    pub message: String,
    /// The path of the invalid field in the request.
    pub field: Option<String>,
    /// The time to wait before the next try.
    pub retry_after: Option<Duration>,
}

impl Failure {
    /// Creates a failure of `kind`.
    #[must_use]
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), field: None, retry_after: None }
    }

    /// Creates a failure of kind `broken` with the text of `error`.
    #[must_use]
    pub fn broken(error: impl Display) -> Self {
        Self::new(ErrorKind::Broken, error.to_string())
    }

    /// Creates a failure of kind `invalid` with the text of `error`.
    #[must_use]
    pub fn invalid(error: impl Display) -> Self {
        Self::new(ErrorKind::Invalid, error.to_string())
    }

    /// Creates a failure of kind `unavailable` with the text of `error`.
    #[must_use]
    pub fn unavailable(error: impl Display) -> Self {
        Self::new(ErrorKind::Unavailable, error.to_string())
    }

    /// Creates a failure for an invalid `field` in a request.
    #[must_use]
    pub fn invalid_field(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { field: Some(field.into()), ..Self::new(ErrorKind::Invalid, message) }
    }

    /// Returns the same failure with a delay after which the caller may try again.
    #[must_use]
    pub fn with_retry_after(self, delay: Duration) -> Self {
        Self { retry_after: Some(delay), ..self }
    }

    /// Returns the JSON body of the response.
    #[must_use]
    pub fn to_body(&self) -> ErrorBody {
        ErrorBody {
            error: ErrorDetail {
                kind: self.kind.as_str(),
                message: self.message.clone(),
                field: self.field.clone(),
                retry_after_ms: self.retry_after.map(duration_to_millis),
            },
        }
    }
}

fn duration_to_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The JSON body of a failed request: `{"error": {...}}`.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct ErrorBody {
    /// The failure.
    pub error: ErrorDetail,
}

/// The details of a failure.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct ErrorDetail {
    /// One of the nine error kinds.
    pub kind: &'static str,
    /// A message for people.
    pub message: String,
    /// The path of the invalid field in the request.
    pub field: Option<String>,
    /// The time to wait before the next try, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

const KIND_KEY: &str = "bailiwick-kind";
const FIELD_KEY: &str = "bailiwick-field";
const RETRY_AFTER_MS_KEY: &str = "bailiwick-retry-after-ms";

fn kind_to_code(kind: ErrorKind) -> tonic::Code {
    match kind {
        ErrorKind::Invalid => tonic::Code::InvalidArgument,
        ErrorKind::Unauthenticated => tonic::Code::Unauthenticated,
        ErrorKind::Refused => tonic::Code::PermissionDenied,
        ErrorKind::NotFound => tonic::Code::NotFound,
        ErrorKind::Stale => tonic::Code::FailedPrecondition,
        ErrorKind::Overloaded => tonic::Code::ResourceExhausted,
        ErrorKind::Unavailable => tonic::Code::Unavailable,
        ErrorKind::Uncertain => tonic::Code::DeadlineExceeded,
        ErrorKind::Broken => tonic::Code::Internal,
    }
}

fn code_to_kind(code: tonic::Code) -> ErrorKind {
    match code {
        tonic::Code::InvalidArgument | tonic::Code::OutOfRange | tonic::Code::Unimplemented => {
            ErrorKind::Invalid
        }
        tonic::Code::Unauthenticated => ErrorKind::Unauthenticated,
        tonic::Code::PermissionDenied => ErrorKind::Refused,
        tonic::Code::NotFound => ErrorKind::NotFound,
        tonic::Code::FailedPrecondition | tonic::Code::Aborted | tonic::Code::AlreadyExists => {
            ErrorKind::Stale
        }
        tonic::Code::ResourceExhausted => ErrorKind::Overloaded,
        tonic::Code::Unavailable => ErrorKind::Unavailable,
        tonic::Code::DeadlineExceeded | tonic::Code::Cancelled => ErrorKind::Uncertain,
        _ => ErrorKind::Broken,
    }
}

impl From<Failure> for tonic::Status {
    fn from(failure: Failure) -> Self {
        let mut status = Self::new(kind_to_code(failure.kind), failure.message);
        let metadata = status.metadata_mut();
        metadata
            .insert(KIND_KEY, tonic::metadata::MetadataValue::from_static(failure.kind.as_str()));
        // Field paths are ASCII. Another path is left out, so that the rest of the failure still reaches the caller.
        if let Some(value) = failure.field.and_then(|field| field.parse().ok()) {
            metadata.insert(FIELD_KEY, value);
        }
        if let Some(delay) = failure.retry_after {
            metadata.insert(RETRY_AFTER_MS_KEY, duration_to_millis(delay).into());
        }
        status
    }
}

impl From<tonic::Status> for Failure {
    fn from(status: tonic::Status) -> Self {
        let text = |key| status.metadata().get(key).and_then(|value| value.to_str().ok());
        let named =
            text(KIND_KEY).and_then(|name| ErrorKind::ALL.into_iter().find(|k| k.as_str() == name));
        Self {
            kind: named.unwrap_or_else(|| code_to_kind(status.code())),
            message: status.message().to_owned(),
            field: text(FIELD_KEY).map(str::to_owned),
            retry_after: text(RETRY_AFTER_MS_KEY)
                .and_then(|ms| ms.parse().ok())
                .map(Duration::from_millis),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_survives_the_trip_through_grpc() {
        for kind in ErrorKind::ALL {
            let sent = Failure { field: Some("events[3].item".into()), ..Failure::new(kind, "no") }
                .with_retry_after(Duration::from_millis(250));
            assert_eq!(Failure::from(tonic::Status::from(sent.clone())), sent);
        }
    }
}
