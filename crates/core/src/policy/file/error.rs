//! The errors of a pack file, reported all at once.

use std::fmt;

use crate::error_kind::ErrorKind;

/// One error of a pack file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackError {
    /// The line, from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// The path of the field, such as `age_rules[2].basis`. It is empty if the error concerns the whole file.
    pub field: String,
    /// The meaning of the field. It is empty if there is no such field.
    pub meaning: &'static str,
    /// The description of the error.
    pub message: String,
}

impl fmt::Display for PackError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: ", self.line, self.column)?;
        if !self.field.is_empty() {
            f.write_str(&self.field)?;
            if !self.meaning.is_empty() {
                write!(f, " ({})", self.meaning)?;
            }
            f.write_str(": ")?;
        }
        f.write_str(&self.message)
    }
}

/// All errors of one pack file, in the order of the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackErrors(pub Vec<PackError>);

impl PackErrors {
    /// Returns one error that concerns no single field.
    pub(super) fn at_position(line: usize, column: usize, message: String) -> Self {
        Self(vec![PackError { line, column, field: String::new(), meaning: "", message }])
    }

    /// Returns the error class, which is always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

impl fmt::Display for PackErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<_> = self.0.iter().map(PackError::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for PackErrors {}
