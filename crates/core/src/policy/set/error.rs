//! The errors and warnings of packs that are used together.

use std::fmt;

use super::timeline::ANCESTORS_MAX;
use crate::error_kind::ErrorKind;
use crate::ids::Jurisdiction;
use crate::policy::TranslationNote;

/// One error of a pack within a set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{pack} version {version}: {fault}")]
pub struct PackSetError {
    pub pack: String,
    /// The pack's version.
    pub version: u32,
    /// The line of the key at fault, from 1.
    pub line: usize,
    /// The column of its value, from 1.
    pub column: usize,
    /// The kind of error.
    pub fault: PackSetErrorKind,
}

/// The kind of error of a pack within a set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum PackSetErrorKind {
    /// Two files have the same pack and version.
    #[error("the version is taken by another file: give this one a higher number")]
    SameVersion,
    /// The parent has no file.
    #[error("inherits {parent}, which has no sound pack: add that pack, or mend `inherits`")]
    MissingParent {
        /// The parent named.
        parent: String,
    },
    /// The parents form a cycle.
    #[error("inherits itself by way of {by}: make one of them a root")]
    Cycle {
        /// A member of the cycle.
        by: String,
    },
    /// The pack has too many ancestors.
    #[error(
        "has over {ANCESTORS_MAX} ancestors, or they form a ring: inherit from a pack nearer to the root"
    )]
    TooDeep,
    /// Two packs claim one code on the same day, and neither descends from the other.
    #[error("the code {code} is claimed by {packs}: remove it from one of them")]
    CodeTaken {
        code: String,
        /// Both packs.
        packs: String,
    },
    /// A child pack sets the age of consent without leave.
    #[error(
        "{child} sets consent_age, but no ancestor gives `lowest`: add it there, or remove consent_age"
    )]
    ConsentAgeFixed {
        /// The pack that sets the age.
        child: String,
    },
    /// The age of consent is outside the bounds of an ancestor.
    #[error(
        "{child} sets consent_age to {years}, but {ancestor} allows {lowest} to {highest}: change one of them"
    )]
    ConsentAgeOutOfBounds {
        /// The pack that sets the age.
        child: String,
        /// The age that it sets.
        years: u8,
        /// The pack that gives the bounds.
        ancestor: String,
        /// The lowest allowed age.
        lowest: u8,
        /// The highest allowed age.
        highest: u8,
    },
    /// A rule uses the age of consent, and no pack names it.
    #[error(
        "a rule of {child} uses consent_age, which no pack names: set it in the root, or write a number"
    )]
    ConsentAgeMissing {
        /// The pack with the rule.
        child: String,
    },
    /// The residency of a pack of schema 1 does not fit the domain.
    #[error(
        "with its parents, primary_copy or store_in does not fit the domain {domain}: name that domain there"
    )]
    ForeignResidency {
        /// The pack's domain.
        domain: String,
    },
    /// No slate can reach all minimum shares of local items.
    #[error(
        "shares of local items that exclude each other sum to {sum} in {packs}: lower a local_share"
    )]
    InfeasibleQuotas {
        /// The sum of the shares.
        sum: String,
        /// The packs with the shares.
        packs: String,
    },
}

impl PackSetErrorKind {
    /// Returns the keys of a file at which the error is shown. The first one that the file has counts.
    pub(super) fn keys(&self) -> &'static [&'static str] {
        match self {
            Self::SameVersion => &["version"],
            Self::MissingParent { .. } | Self::Cycle { .. } | Self::TooDeep => &["inherits"],
            Self::CodeTaken { .. } => &["codes", "pack"],
            Self::ConsentAgeFixed { .. } | Self::ConsentAgeOutOfBounds { .. } => {
                &["consent_age", "set", "delegated"]
            }
            Self::ConsentAgeMissing { .. } => &["below", "age_rules"],
            Self::ForeignResidency { .. } => &["residency", "domain"],
            Self::InfeasibleQuotas { .. } => &["local_share", "ranking"],
        }
    }
}

/// All errors of a set of packs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackSetErrors(pub Vec<PackSetError>);

impl PackSetErrors {
    /// Returns the error class, which is always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

impl fmt::Display for PackSetErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<_> = self.0.iter().map(PackSetError::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for PackSetErrors {}

/// A warning for a compliance officer. The pack is still accepted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackWarning {
    pub pack: Jurisdiction,
    /// The pack's version.
    pub version: u32,
    /// The kind of warning.
    pub note: WarningKind,
}

/// The kind of warning about a pack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum WarningKind {
    /// The pack never expires.
    #[error("has no review_by: it never expires")]
    NoReview,
    /// The day of the review has passed.
    #[error("was due for review by {due}; from {expires} on it counts as STRICT")]
    ReviewDue {
        /// The day of the review.
        due: String,
        /// The first day on which the pack counts as STRICT.
        expires: String,
    },
    /// The pack has expired.
    #[error("expired on {expires} and counts as STRICT")]
    Expired {
        /// The first day on which the pack counts as STRICT.
        expires: String,
    },
    /// A transfer has ended.
    #[error("the transfer to {domains} ended on {ended}")]
    TransferEnded {
        /// The domains that it covered.
        domains: String,
        /// Its last day.
        ended: String,
    },
    /// The translation of a line of schema 1 is stricter than the line.
    #[error("is stricter than in schema 1: {}", .0.text)]
    StricterTranslation(TranslationNote),
}

impl fmt::Display for PackWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} version {}: {}", self.pack, self.version, self.note)
    }
}
