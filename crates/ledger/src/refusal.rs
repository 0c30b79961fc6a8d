//! The reasons why the ledger does not take a statement.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};

use crate::StaffRole;

/// The reason why a statement changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LedgerRefusal {
    /// Several nodes state the same, and each retries. So this is no fault.
    #[error("the ledger says this already")]
    AlreadyStated,
    #[error("the statement is of a newer release")]
    NewerRelease,
    #[error("{field}: {problem}")]
    Invalid { field: &'static str, problem: String },
    #[error("there is no such {0}; GET /v1/policies/status lists them")]
    NotFound(&'static str),

    #[error("the change is not signed")]
    Unsigned,
    #[error("the signature does not fit the content and the key")]
    WrongSignature,
    #[error("the domain is replacing its key, and nothing was changed; try again")]
    OtherKey,
    #[error("this signed statement was used before; sign a new one")]
    Replayed,
    #[error("domain {0} has not stated its key yet")]
    UnknownDomain(DomainId),
    #[error("domain {0} is closed")]
    Closed(DomainId),
    #[error(
        "domain {0} has no policy key yet; its operator invites the first people with `bailiwick staff invite`, or puts their keys into pki/trust/owners.toml"
    )]
    NoStaff(DomainId),
    #[error("domain {0} has policy keys, so files change nothing; use `bailiwick policy draft`")]
    HasStaff(DomainId),
    #[error("the key is not one of this domain's; a person with the role `keys` can add it")]
    UnknownKey,
    #[error("the key was revoked")]
    RevokedKey,
    #[error("the key lacks the role `{}`", .0.as_str())]
    MissingRole(StaffRole),
    #[error("only the author may submit a draft")]
    NotTheAuthor,
    #[error("the author can't approve a draft; ask another person")]
    SelfApproval,
    #[error("{what} belongs to domain {owner}")]
    ForeignProperty { what: String, owner: DomainId },
    #[error("no domain owns {0}; claim the jurisdiction first")]
    UnownedPlace(Jurisdiction),

    #[error("the draft's state is `{found}`, and this step needs `{needed}`")]
    OutOfOrder { found: &'static str, needed: &'static str },
    #[error("the draft has {found} of {needed} approvals")]
    TooFewApprovals { found: usize, needed: usize },
    #[error("{pack} has had version {highest}; give the new one a higher number")]
    OlderVersion { pack: Jurisdiction, highest: u32 },
    #[error("the policies have changed since this draft was written; write a new one")]
    Outdated,
    #[error("users_groups is {found}, and the domain has {fixed}: set it to {fixed}")]
    OtherGroupCount { found: u32, fixed: u32 },
    #[error("{0}")]
    Conflict(String),
}

impl LedgerRefusal {
    pub(crate) fn invalid(field: &'static str, problem: impl ToString) -> Self {
        Self::Invalid { field, problem: problem.to_string() }
    }

    /// Returns the code that the proposer of a refused command gets.
    pub fn code(&self) -> FailureCode {
        match self {
            Self::OtherKey => FailureCode::OtherKey,
            Self::WrongSignature => FailureCode::WrongSignature,
            Self::OtherGroupCount { .. } => FailureCode::OtherGroupCount,
            _ => FailureCode::Unspecified,
        }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } | Self::NewerRelease => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::UnknownDomain(_) | Self::OtherKey => ErrorKind::Unavailable,
            Self::AlreadyStated
            | Self::Replayed
            | Self::OutOfOrder { .. }
            | Self::TooFewApprovals { .. }
            | Self::OlderVersion { .. }
            | Self::Outdated
            | Self::OtherGroupCount { .. }
            | Self::Conflict(_) => ErrorKind::Stale,
            _ => ErrorKind::Refused,
        }
    }
}

impl From<LedgerRefusal> for Failure {
    fn from(refusal: LedgerRefusal) -> Self {
        match &refusal {
            LedgerRefusal::Invalid { field, .. } => {
                Self::invalid_field(*field, refusal.to_string())
            }
            _ => Self::new(refusal.kind(), refusal.to_string()),
        }
    }
}

impl From<LedgerRefusal> for CodedFailure {
    fn from(refusal: LedgerRefusal) -> Self {
        Self { code: refusal.code(), failure: refusal.into() }
    }
}

/// Refuses unless `condition` holds.
pub(crate) fn require(condition: bool, refusal: LedgerRefusal) -> Result<(), LedgerRefusal> {
    if condition { Ok(()) } else { Err(refusal) }
}
