//! A condition on the columns of a row.

use crate::columns::attributes::{Attributes, ColumnKind, ColumnSchema};
use crate::error::AnnError;

/// The greatest number of levels of a predicate.
pub const PREDICATE_DEPTH_MAX: usize = 16;
/// The greatest number of parts of a predicate. The predicate itself and each keyword in a list count as parts.
pub const PREDICATE_PARTS_MAX: usize = 1024;

/// A condition on the columns of a row. A comparison is false for a row that has no number in the column. Its
/// negation is then true.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Predicate {
    /// All of these hold. It is true if there are none.
    And(Vec<Self>),
    /// At least one of these holds. It is false if there are none.
    Or(Vec<Self>),
    /// This does not hold.
    Not(Box<Self>),
    /// The row has this keyword.
    HasKeyword {
        /// The column.
        column: String,
        /// The keyword.
        keyword: String,
    },
    /// The row has at least one of these keywords.
    HasAnyKeyword {
        /// The column.
        column: String,
        /// The keywords.
        keywords: Vec<String>,
    },
    /// The row's number is at least `number`.
    AtLeast {
        /// The column.
        column: String,
        /// The least number that matches.
        number: i64,
    },
    /// The row's number is at most `number`.
    AtMost {
        /// The column.
        column: String,
        /// The greatest number that matches.
        number: i64,
    },
    /// The row's number is in this range. No number matches if `least` is greater than `most`.
    Between {
        /// The column.
        column: String,
        /// The least number that matches.
        least: i64,
        /// The greatest number that matches.
        most: i64,
    },
}

impl Predicate {
    /// Returns the condition that a row has this keyword.
    pub fn has_keyword(column: impl Into<String>, keyword: impl Into<String>) -> Self {
        Self::HasKeyword { column: column.into(), keyword: keyword.into() }
    }

    /// Returns the condition that a row has at least one of these keywords.
    pub fn has_any_keyword(
        column: impl Into<String>,
        keywords: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        let keywords = keywords.into_iter().map(Into::into).collect();
        Self::HasAnyKeyword { column: column.into(), keywords }
    }

    /// Returns the condition that a row's number is at least `least` and at most `most`.
    pub fn between(column: impl Into<String>, least: i64, most: i64) -> Self {
        Self::Between { column: column.into(), least, most }
    }

    /// Returns the condition that a row's number is at least `number`.
    pub fn at_least(column: impl Into<String>, number: i64) -> Self {
        Self::AtLeast { column: column.into(), number }
    }

    /// Returns the condition that a row's number is at most `number`.
    pub fn at_most(column: impl Into<String>, number: i64) -> Self {
        Self::AtMost { column: column.into(), number }
    }

    /// Returns whether the predicate holds for a row with these attributes.
    #[must_use]
    pub fn accepts(&self, attributes: &Attributes) -> bool {
        let number =
            |column: &str, fits: &dyn Fn(i64) -> bool| attributes.number(column).is_some_and(fits);
        match self {
            Self::And(parts) => parts.iter().all(|part| part.accepts(attributes)),
            Self::Or(parts) => parts.iter().any(|part| part.accepts(attributes)),
            Self::Not(part) => !part.accepts(attributes),
            Self::HasKeyword { column, keyword } => attributes.has_keyword(column, keyword),
            Self::HasAnyKeyword { column, keywords } => {
                keywords.iter().any(|k| attributes.has_keyword(column, k))
            }
            Self::AtLeast { column, number: least } => number(column, &|n| n >= *least),
            Self::AtMost { column, number: most } => number(column, &|n| n <= *most),
            Self::Between { column, least, most } => {
                number(column, &|n| (*least..=*most).contains(&n))
            }
        }
    }

    /// Refuses a predicate that is too large. Also refuses one that names a column that does not exist or has another
    /// kind.
    pub(crate) fn check(&self, schema: &ColumnSchema) -> Result<(), AnnError> {
        self.check_at(schema, PREDICATE_DEPTH_MAX, &mut PREDICATE_PARTS_MAX.clone())
    }

    fn check_at(
        &self,
        schema: &ColumnSchema,
        depth: usize,
        parts_left: &mut usize,
    ) -> Result<(), AnnError> {
        let too = |what: &str| AnnError::Predicate { why: format!("it has {what}") };
        let depth = depth.checked_sub(1).ok_or_else(|| too("too many levels"))?;
        let size =
            if let Self::HasAnyKeyword { keywords, .. } = self { 1 + keywords.len() } else { 1 };
        *parts_left = parts_left.checked_sub(size).ok_or_else(|| too("too many parts"))?;
        match self {
            Self::And(parts) | Self::Or(parts) => {
                parts.iter().try_for_each(|part| part.check_at(schema, depth, parts_left))
            }
            Self::Not(part) => part.check_at(schema, depth, parts_left),
            Self::HasKeyword { column, .. } | Self::HasAnyKeyword { column, .. } => {
                schema.require_column(column, ColumnKind::Keywords)
            }
            Self::AtLeast { column, .. }
            | Self::AtMost { column, .. }
            | Self::Between { column, .. } => schema.require_column(column, ColumnKind::Numbers),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(predicate: &Predicate, named: &str) {
        let film = Attributes::new().with_keyword("genre", "noir").with_number("year", 1944);
        let schema = ColumnSchema::default().extended_for(&film).unwrap().unwrap();
        let error = predicate.check(&schema).unwrap_err().to_string();
        assert!(error.contains(named), "{error}");
    }

    #[test]
    fn what_can_not_be_asked_is_refused_by_its_name() {
        refused(
            &Predicate::has_keyword("gender", "noir"),
            "column gender: there is no such column",
        );
        refused(
            &Predicate::has_keyword("year", "1944"),
            "column year: it holds numbers, not keywords",
        );
        let nested = Predicate::Not(Box::new(Predicate::And(vec![Predicate::at_most("genre", 3)])));
        refused(&nested, "column genre: it holds keywords, not numbers");
        let deep = (0..16)
            .fold(Predicate::has_keyword("genre", "noir"), |p, _| Predicate::Not(Box::new(p)));
        refused(&deep, "too many levels");
        refused(&Predicate::has_any_keyword("genre", vec!["x"; 1024]), "too many parts");
        refused(&Predicate::Or(vec![Predicate::And(Vec::new()); 1024]), "too many parts");
    }
}
