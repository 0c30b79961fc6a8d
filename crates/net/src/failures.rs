//! The failures that callers get for the errors of links.

use bailiwick_proto::failure::Failure;

use crate::{CallError, ConnectError, StreamError};

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<StreamError> for Failure {
    fn from(error: StreamError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}
