//! The errors of training.

use bailiwick_core::error_kind::ErrorKind;

/// The error of a training.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum LearningError {
    /// An interaction names an item outside the catalog.
    #[error("item {item} is not below the number of items, {items}")]
    ItemOutOfRange {
        /// Index of the item.
        item: u32,
        /// Number of items in the catalog.
        items: usize,
    },
    /// Two matrices have shapes that do not fit together.
    #[error("a part has the shape {found:?}, {expected:?} was expected (rows, columns)")]
    ShapeMismatch {
        /// The shape found.
        found: (usize, usize),
        /// The shape expected.
        expected: (usize, usize),
    },
    /// A matrix holds an infinite value or a NaN.
    #[error("a part has a value at row {row} that is not finite")]
    NotFinite {
        /// Row of the first such value.
        row: usize,
    },
    /// A sum overflowed its 32-bit words, or may have.
    #[error("a sum overflowed: repeat the round with larger quantization steps")]
    Overflow,
    /// No domain sent an update.
    #[error("no domain sent an update")]
    NoUpdates,
    /// Fewer users than the minimum contributed to a sum.
    #[error("{found} people contributed, at least {least} must")]
    TooFewContributors {
        /// Number of users who contributed.
        found: f64,
        /// The minimum.
        least: u32,
    },
    /// A sum is larger than honest updates of its users can make it.
    #[error("{what} is {found}, honest updates give at most {most}")]
    BoundExceeded {
        /// Name of the value that is too large.
        what: &'static str,
        /// The value found.
        found: f64,
        /// The largest value allowed.
        most: f64,
    },
    /// A training option is out of range.
    #[error("{field} is {value}, it must be above 0.000001 and below 10000")]
    InvalidOption {
        /// Name of the option.
        field: &'static str,
        /// Value of the option.
        value: f64,
    },
    /// The epsilon or delta of a privacy budget is out of range.
    #[error("{field} is {value}, it must be {least} to {most}")]
    InvalidBudget {
        /// `epsilon` or `delta`.
        field: &'static str,
        /// Value of the field.
        value: f64,
        /// The smallest value allowed.
        least: f64,
        /// The largest value allowed.
        most: f64,
    },
    /// This build can't resume a saved training with these options.
    #[error("this training can't be resumed: {why}")]
    IncompatibleState {
        /// The reason.
        why: &'static str,
    },
    /// A training option is 0, but must be at least 1.
    #[error("{field} is 0, it must be at least 1")]
    ZeroOption {
        /// Name of the option.
        field: &'static str,
    },
}

impl LearningError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::ItemOutOfRange { .. }
            | Self::ZeroOption { .. }
            | Self::InvalidOption { .. }
            | Self::InvalidBudget { .. } => ErrorKind::Invalid,
            Self::ShapeMismatch { .. }
            | Self::NotFinite { .. }
            | Self::BoundExceeded { .. }
            | Self::IncompatibleState { .. } => ErrorKind::Refused,
            Self::Overflow => ErrorKind::Stale,
            Self::NoUpdates | Self::TooFewContributors { .. } => ErrorKind::Unavailable,
        }
    }
}
