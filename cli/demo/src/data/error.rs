//! The errors of loading a data set.

use bailiwick_core::error_kind::ErrorKind;

/// The reason why a data set could not be loaded. The message says where the problem is and how to fix it.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// No data set has this name.
    #[error("`{found}` is not a data set: choose posters, movielens, bookcrossing or events:FILE")]
    UnknownDataset {
        /// The given name, shortened.
        found: String,
    },
    /// Book-Crossing needs a directory, because this program does not contain it.
    #[error("bookcrossing needs the directory of its tables: add --path DIR")]
    NoPath,
    /// MovieLens needs a checkout or a directory, because this program does not contain it.
    #[error(
        "MovieLens is not part of this program, since its terms forbid commercial use: add --path DIR, or choose --data posters"
    )]
    NoMovieLens,
    /// A file could not be opened.
    #[error("{file} can't be opened ({source}): check the path and the permissions")]
    Open {
        file: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// A folder lacks a file of the data set.
    #[error(
        "{folder} has none of the files {names}: unpack the data set there, or give its folder with --path"
    )]
    MissingFile {
        folder: String,
        /// The names that the file can have.
        names: String,
    },
    /// A file is damaged, of another kind, or ambiguous.
    #[error("{file} {source}{}", explain_flags(source))]
    Unreadable {
        file: String,
        /// The reader's error.
        source: bailiwick_import::ReadError,
    },
    /// No row of a file is an event.
    #[error("{file} gives no event: {reason}")]
    NoEvents {
        file: String,
        /// The first rows that were left out, and why.
        reason: String,
    },
    /// A row can't be split into its values.
    #[error("{file}, line {line}: {problem}; {remedy}")]
    InvalidRow {
        file: String,
        /// The line, from 1.
        line: u64,
        /// The cause.
        problem: String,
        /// The way to fix it.
        remedy: &'static str,
    },
    /// The header lacks a column.
    #[error("{file}, line 1: no column `{column}` (found: {found}); name it in the header line")]
    MissingColumn {
        file: String,
        /// The column that is missing, or its possible names.
        column: String,
        /// The columns that the file has, shortened.
        found: String,
    },
    /// A value is not valid.
    #[error("{file}, line {line}: {column} is `{value}`; {remedy}")]
    InvalidValue {
        file: String,
        /// The line, from 1.
        line: u64,
        column: &'static str,
        /// The value, shortened.
        value: String,
        /// The way to fix it.
        remedy: String,
    },
    /// A file has more rows than a run can hold.
    #[error("{file} has more than {max} rows: cut it")]
    TooManyRows {
        file: String,
        /// The largest number of rows.
        max: usize,
    },
    /// A file has no rows.
    #[error("{file} has no rows below its header: nothing to load")]
    NoRows { file: String },
    /// The rule that generates users' attributes is wrong.
    #[error("{file}: {problem}")]
    InvalidUserRule { file: &'static str, problem: String },
}

/// The reader's advice can name flags that `dev` does not have.
fn explain_flags(error: &bailiwick_import::ReadError) -> &'static str {
    if error.has_flag_advice() {
        " (start `dev --data none`, then use `bailiwick import events`)"
    } else {
        ""
    }
}

impl DataError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Open { .. } | Self::MissingFile { .. } => ErrorKind::NotFound,
            Self::InvalidUserRule { .. } => ErrorKind::Broken,
            _ => ErrorKind::Invalid,
        }
    }

    /// Returns the line and the reason, if the error concerns one row only. The reason is the same for all rows with
    /// the same problem.
    pub(crate) fn row_and_reason(&self) -> Option<(u64, String)> {
        match self {
            Self::InvalidRow { line, problem, .. } => Some((*line, problem.clone())),
            Self::InvalidValue { line, column, remedy, .. } => {
                Some((*line, format!("{column}: {remedy}")))
            }
            _ => None,
        }
    }
}
