//! The failures that callers get for this crate's errors.

use bailiwick_proto::failure::{CodedFailure, Failure};

use crate::crypto::SealError;
use crate::event_buffer::BufferError;
use crate::training::TrainingDataError;
use crate::{CommandBuildError, CommandRefusal, UserReadError};

impl From<BufferError> for Failure {
    fn from(error: BufferError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<CommandBuildError> for Failure {
    fn from(error: CommandBuildError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<CommandRefusal> for Failure {
    fn from(refused: CommandRefusal) -> Self {
        Self::new(refused.kind(), refused.reason)
    }
}

impl From<CommandRefusal> for CodedFailure {
    fn from(refused: CommandRefusal) -> Self {
        Self { code: refused.failure_code(), failure: refused.into() }
    }
}

impl From<SealError> for Failure {
    fn from(error: SealError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<UserReadError> for Failure {
    fn from(error: UserReadError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<TrainingDataError> for Failure {
    /// Hides the error's own text, which may contain a user's data. A failure goes to the coordinator, perhaps
    /// abroad, and into `control`.
    fn from(error: TrainingDataError) -> Self {
        Self::new(error.kind(), "the people of this domain can't be read")
    }
}
