//! The errors of the index, and the error class of each.

use bailiwick_core::error_kind::ErrorKind;

use crate::space::RowId;

/// An error of the index: a refused input or a failure.
#[derive(Debug, thiserror::Error)]
pub enum AnnError {
    /// The vector space has zero or too many dimensions.
    #[error("a space of {found} dimensions, it must have 1 to {max}")]
    Dimensions {
        /// The requested number of dimensions.
        found: usize,
        /// The greatest number allowed.
        max: usize,
    },
    /// The vector or query has another length than the space.
    #[error("a vector of {found} values in a space of {expected} dimensions")]
    LengthMismatch {
        /// Values in the vector.
        found: usize,
        /// Dimensions of the space.
        expected: usize,
    },
    /// A value is not a number, infinite, or too large to be squared safely.
    #[error("value {at} of the vector is {value}; finite values within ±{max:e} are taken")]
    Value {
        /// The position of the first bad value.
        at: usize,
        /// The value.
        value: f32,
        /// The greatest magnitude allowed.
        max: f32,
    },
    /// A zero vector in a cosine space. It has no direction to compare.
    #[error("a zero vector has no direction to compare by cosine")]
    ZeroVector,
    /// The row number reaches the limit. Callers should number rows densely.
    #[error("row {row} is not below the limit of {limit}")]
    RowTooLarge {
        /// The row.
        row: RowId,
        /// The exclusive upper bound.
        limit: RowId,
    },
    /// The column does not exist, has another kind, or refuses the value.
    #[error("column {column}: {why}")]
    Column {
        /// The column's name.
        column: String,
        /// The reason.
        why: String,
    },
    /// The predicate has too many levels or parts.
    #[error("the predicate is refused: {why}")]
    Predicate {
        /// The reason.
        why: String,
    },
    /// The mutable segment is full: merge, then try again.
    #[error("{pending} vectors wait for a merge, at most {max} may")]
    SegmentFull {
        /// Vectors in the mutable segment.
        pending: usize,
        /// The greatest number allowed.
        max: usize,
    },
    /// Another merge is running.
    #[error("a merge is already under way")]
    MergeInProgress,
    /// The imported generation would leave as much work for a merge as there is now.
    #[error("the import would leave {left} changes for a merge, there are {before} now")]
    NoGain {
        /// Changes that would wait for a merge after the import.
        left: usize,
        /// Changes that wait for a merge now.
        before: usize,
    },
    /// The file was made for another vector space: another model, metric or number of dimensions.
    #[error("the file holds {found}, not {expected}")]
    SpaceMismatch {
        /// The space in the file.
        found: String,
        /// The requested space.
        expected: String,
    },
    /// The content does not have the expected SHA-256.
    #[error("the file's SHA-256 is {found}, not {expected}")]
    HashMismatch {
        /// The hash that was found, in hex.
        found: String,
        /// The expected hash, in hex.
        expected: String,
    },
    /// The file is not an index, has another version, or contradicts itself.
    #[error("not a usable index file: {why}")]
    File {
        /// The reason.
        why: String,
    },
    /// The index needs more memory than is allowed or available.
    #[error("the index needs {needed} bytes, {allowed} are allowed")]
    Memory {
        /// Bytes needed.
        needed: u64,
        /// Bytes allowed.
        allowed: u64,
    },
    /// A file could not be read or written.
    #[error("file {path}")]
    Io {
        /// The path of the file.
        path: String,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// An internal error of this crate or of the graph builder.
    #[error("building the graph failed: {why}")]
    Build {
        /// The reason.
        why: String,
    },
}

impl AnnError {
    /// Returns the error class, which tells the caller how to react.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Dimensions { .. }
            | Self::LengthMismatch { .. }
            | Self::Value { .. }
            | Self::ZeroVector
            | Self::RowTooLarge { .. }
            | Self::Column { .. }
            | Self::Predicate { .. } => ErrorKind::Invalid,
            Self::SegmentFull { .. } | Self::MergeInProgress => ErrorKind::Overloaded,
            Self::SpaceMismatch { .. } | Self::NoGain { .. } => ErrorKind::Stale,
            Self::Memory { .. } => ErrorKind::Unavailable,
            Self::HashMismatch { .. }
            | Self::File { .. }
            | Self::Io { .. }
            | Self::Build { .. } => ErrorKind::Broken,
        }
    }
}
