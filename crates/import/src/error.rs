//! The errors that concern a whole file.

/// The reason why a file can't be read. The message follows the file's name, and says what to do.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file could not be opened.
    #[error("can't be opened ({0}): check the path and the permissions")]
    Open(#[from] std::io::Error),
    /// A pipe or a packed file could not be copied.
    #[error(
        "can't be copied to a temporary file ({0}): check the file, or set TMPDIR to a folder with room"
    )]
    TemporaryCopy(std::io::Error),
    /// The file could not be read to its end.
    #[error("is damaged near line {line} ({problem}): fetch or export it again")]
    Damaged {
        /// The line, from 1.
        line: u64,
        /// The decoder's error.
        problem: String,
    },
    /// A part of the file would take too much memory or time.
    #[error("is too large to read, since {place} {problem}")]
    TooLarge {
        /// The line, row or part.
        place: String,
        /// The limit that it exceeds, and the way to mend it.
        problem: &'static str,
    },
    /// The file has a format that this crate does not read.
    #[error("is {0}")]
    UnsupportedFormat(&'static str),
    /// The file has no data.
    #[error("has no rows: export it again")]
    NoRows,
    /// The workbook lacks the chosen sheet.
    #[error("has no such sheet (found: {found}): name one of these with --sheet")]
    UnknownSheet {
        /// The workbook's sheets.
        found: String,
    },
    /// No column has a role that every row needs.
    #[error("has no column that names the {role} (found: {found}): {advice}")]
    MissingColumn {
        role: &'static str,
        /// The file's columns.
        found: String,
        /// The way to mend it.
        advice: &'static str,
    },
    /// The file lacks a column that the caller named.
    #[error(
        "has no column `{name}` (found: {found}): give --column or --attribute one of these names, or a number from 1"
    )]
    UnknownColumn {
        /// The given name.
        name: String,
        /// The file's columns.
        found: String,
    },
    /// The caller has chosen more attributes than an item can have.
    #[error("can't give its items {count} attributes: choose at most {count_max} with --attribute")]
    TooManyAttributes {
        /// The number of choices.
        count: usize,
        /// The limit.
        count_max: usize,
    },
    /// Two chosen columns would be one attribute.
    #[error(
        "has two columns for the attribute `{0}`: name one otherwise, with --attribute NAME=COLUMN"
    )]
    RepeatedAttribute(String),
    /// Two columns can name the people, and their values disagree.
    #[error(
        "has two columns that can name the person, and they disagree: add --column 'person={one}' or --column 'person={other}'"
    )]
    AmbiguousPerson {
        /// The column with the more usual name.
        one: String,
        /// Its rival.
        other: String,
    },
    /// The hints for the kind of the events disagree.
    #[error(
        "may hold events of the kind `{kind}`, because {cause}, but its name suggests `{rival}`: add --kind {kind} or --kind {rival}"
    )]
    AmbiguousKind {
        /// The kind of the first hint.
        kind: &'static str,
        /// That hint.
        cause: String,
        /// The kind that the file's name suggests.
        rival: &'static str,
    },
    /// A column seems to limit who is shown an item, and has no role.
    #[error("has a column that looks like {meaning}, and is not understood ({columns}): {advice}")]
    UnreadLimit {
        /// The name of the kind of limit.
        meaning: &'static str,
        /// The names of all such columns.
        columns: String,
        /// The flags that read the first, or leave all out.
        advice: String,
    },
    /// The text is garbled. The value is an encoding in which its header makes sense.
    #[error("is neither UTF-8 nor Windows-1252: save it as UTF-8, or add --encoding {}", .0.as_deref().unwrap_or("with a name such as shift_jis, gbk or windows-1251"))]
    OtherEncoding(Option<String>),
    /// A file of events was given as a catalog.
    #[error(
        "seems to hold events, since `{column}` names people: use `import events`, or insist with --column item=NAME"
    )]
    EventsAsItems {
        /// The column of people.
        column: String,
    },
    /// A file of people was given as a catalog.
    #[error(
        "seems to list people, because of its column `{column}`, and any visitor can read the catalog: choose the file of items, or insist with --column title=NAME"
    )]
    PeopleAsItems {
        /// The first personal column.
        column: String,
    },
    /// Two columns of items fit one role, and their values differ.
    #[error(
        "has two columns that can be the {role}, and they differ: add --column '{role}={one}' or --column '{role}={other}'"
    )]
    AmbiguousRole {
        role: &'static str,
        /// The first column.
        one: String,
        /// Its rival.
        other: String,
    },
    /// The name of a price suggests that visitors must not see it.
    #[error(
        "has a price that looks like a cost ({column}): name the column that visitors may see with --column {role}=NAME, or none with --column {role}="
    )]
    CostAsPrice { role: &'static str, column: String },
    /// The file does not show whether its dates start with the day.
    #[error(
        "has dates in `{column}` that can start with the day or the month, first in line {line}: add --dates day-first or --dates month-first"
    )]
    AmbiguousDates {
        column: String,
        /// The first such line.
        line: u64,
    },
    /// The file does not show the scale of its ratings.
    #[error(
        "has numbers in `{column}` that fit no usual scale of ratings, first in line {line}: name the scale, as in --scale 1..10, or the kind of all rows, as in --kind play"
    )]
    UnknownScale {
        column: String,
        /// The first line that raises the doubt.
        line: u64,
        /// Whether at least half of the numbers are from 0 to 5.
        is_mostly_stars: bool,
    },
}

impl ReadError {
    /// Returns whether the message advises a flag of `bailiwick import`.
    pub fn has_flag_advice(&self) -> bool {
        match self {
            Self::UnknownSheet { .. }
            | Self::MissingColumn { .. }
            | Self::UnknownColumn { .. }
            | Self::TooManyAttributes { .. }
            | Self::RepeatedAttribute(_)
            | Self::AmbiguousPerson { .. }
            | Self::AmbiguousKind { .. }
            | Self::UnreadLimit { .. }
            | Self::OtherEncoding(_)
            | Self::EventsAsItems { .. }
            | Self::PeopleAsItems { .. }
            | Self::AmbiguousRole { .. }
            | Self::CostAsPrice { .. }
            | Self::AmbiguousDates { .. }
            | Self::UnknownScale { .. } => true,
            Self::Open(_)
            | Self::TemporaryCopy(_)
            | Self::Damaged { .. }
            | Self::TooLarge { .. }
            | Self::UnsupportedFormat(_)
            | Self::NoRows => false,
        }
    }

    pub(crate) fn damaged(line: u64, problem: impl std::fmt::Display) -> Self {
        Self::Damaged { line, problem: problem.to_string() }
    }
}
