//! The nine error classes. Each transport maps them once, and no code parses the text of an error.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The class of an error. It tells the caller how to react.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorKind {
    /// The request is malformed. Correct it before you send it again.
    Invalid,
    /// The caller has not proved its identity.
    Unauthenticated,
    /// The caller has proved its identity, but may not do this.
    Refused,
    /// The requested thing does not exist.
    NotFound,
    /// The data that the request builds on has changed. Read it again.
    Stale,
    /// The request was dropped to protect the others. Retry later.
    Overloaded,
    /// The request can't be served now. It is guaranteed to have had no side effects.
    Unavailable,
    /// The outcome is unknown. Retry only with the same request id.
    Uncertain,
    /// This system has an internal error.
    Broken,
}

impl ErrorKind {
    /// All kinds.
    pub const ALL: [Self; 9] = [
        Self::Invalid,
        Self::Unauthenticated,
        Self::Refused,
        Self::NotFound,
        Self::Stale,
        Self::Overloaded,
        Self::Unavailable,
        Self::Uncertain,
        Self::Broken,
    ];

    /// The name used in answers and metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Unauthenticated => "unauthenticated",
            Self::Refused => "refused",
            Self::NotFound => "not_found",
            Self::Stale => "stale",
            Self::Overloaded => "overloaded",
            Self::Unavailable => "unavailable",
            Self::Uncertain => "uncertain",
            Self::Broken => "broken",
        }
    }

    pub fn http_status(self) -> u16 {
        match self {
            Self::Invalid => 400,
            Self::Unauthenticated => 401,
            Self::Refused => 403,
            Self::NotFound => 404,
            Self::Stale => 409,
            Self::Overloaded => 429,
            Self::Unavailable => 503,
            Self::Uncertain => 504,
            Self::Broken => 500,
        }
    }
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
