//! The errors of secure aggregation.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_learning::LearningError;

use super::RoundAttempt;

/// The error of a sum that could not be made.
#[derive(Debug, thiserror::Error)]
pub enum AggregationError {
    /// The system gave no random key, or the other domain's key is invalid.
    #[error("no secret could be agreed on with {peer}")]
    KeyAgreement {
        /// The other domain.
        peer: DomainId,
    },
    /// A domain made no key for this one, although both take part.
    #[error("{peer} gave no key for this domain")]
    NoKey {
        /// The other domain.
        peer: DomainId,
    },
    /// A sum of one update would reveal it, so at least two domains must take part.
    #[error("{domains} domain can't hide in a sum: at least 2 must take part")]
    TooFewDomains {
        /// Number of domains that would take part.
        domains: usize,
    },
    /// This attempt was masked before. Two updates under the same masks would reveal their difference.
    #[error("{attempt} is not after {last}, which was masked already")]
    AttemptReused {
        /// The requested attempt.
        attempt: RoundAttempt,
        /// The latest masked attempt.
        last: RoundAttempt,
    },
    /// An update belongs to another attempt.
    #[error("{from} sent a share of {found}, {expected} is under way")]
    OtherAttempt {
        /// The sender.
        from: DomainId,
        /// Attempt of the update.
        found: RoundAttempt,
        /// Attempt of the sum.
        expected: RoundAttempt,
    },
    /// The sender does not take part.
    #[error("{from} does not take part in this sum")]
    UnknownSender {
        /// The sender.
        from: DomainId,
    },
    /// A domain sent a second update.
    #[error("{from} sent its share already")]
    DuplicateUpdate {
        /// The sender.
        from: DomainId,
    },
    /// Updates are missing, so the masks do not cancel.
    #[error("{missing} of {of} shares are missing, the first that of {first}")]
    MissingUpdates {
        /// Number of missing updates.
        missing: usize,
        /// Number of participants.
        of: usize,
        /// One of the missing domains.
        first: DomainId,
    },
    /// An update or the sum does not have the expected shape.
    #[error(transparent)]
    InvalidUpdate(#[from] LearningError),
}

impl AggregationError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::KeyAgreement { .. } | Self::NoKey { .. } | Self::MissingUpdates { .. } => {
                ErrorKind::Unavailable
            }
            Self::AttemptReused { .. }
            | Self::OtherAttempt { .. }
            | Self::DuplicateUpdate { .. } => ErrorKind::Stale,
            Self::TooFewDomains { .. } | Self::UnknownSender { .. } => ErrorKind::Refused,
            Self::InvalidUpdate(error) => error.kind(),
        }
    }
}
