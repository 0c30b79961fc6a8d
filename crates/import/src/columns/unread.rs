//! The different values of the columns that have no role. One value in the last row can matter, so all rows are read.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use csv::StringRecord;

use super::ColumnMap;
use crate::ReadError;
use crate::formats::Table;
use crate::values::text::{fold_text, has_word, present_value};

/// A column with more different values is no list of states or classes.
const FEW_VALUES_MAX: usize = 32;
/// The start of a value is enough to tell its sort.
const VALUE_BYTES_MAX: usize = 100;

/// A column without a role.
pub(crate) struct UnreadColumn<'a> {
    pub(crate) column: usize,
    pub(crate) name: &'a str,
    /// All different values if they are few, or else the first ones.
    values: BTreeSet<String>,
}

impl UnreadColumn<'_> {
    pub(crate) fn values(&self) -> impl Iterator<Item = &str> {
        self.values.iter().map(String::as_str)
    }

    pub(crate) fn has_few_values(&self) -> bool {
        self.values.len() <= FEW_VALUES_MAX
    }

    fn add_row(&mut self, cells: &StringRecord) {
        let Some(value) = cells.get(self.column).and_then(present_value) else { return };
        let (value, _) = value.split_at(value.floor_char_boundary(VALUE_BYTES_MAX));
        if !self.values.contains(value) {
            self.values.insert(value.to_owned());
        }
    }
}

/// Splits `minAge_18` into `min` and `age`.
pub(crate) fn split_words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphabetic() { letter } else { ' ' });
    }
    spaced.split_whitespace().map(fold_text).collect()
}

/// Returns whether a name has one of `words` as a whole word.
pub(crate) fn has_name_word(name: &str, words: &str) -> bool {
    split_words(name).iter().any(|word| has_word(words, word))
}

impl ColumnMap {
    /// Returns the unread columns that have a value in any row.
    pub(crate) fn survey_unread<'a>(
        &self,
        table: &'a Table,
    ) -> Result<Vec<UnreadColumn<'a>>, ReadError> {
        let names = table.names.iter().enumerate().filter(|(column, _)| !self.is_used(*column));
        let to_unread = |(column, name)| UnreadColumn { column, name, values: BTreeSet::new() };
        let mut unread: Vec<_> = names.map(to_unread).collect();
        table.scan_rows(&mut |_, cells| {
            let Ok(cells) = cells else { return ControlFlow::Continue(()) };
            let mut outcome = ControlFlow::Break(());
            for own in unread.iter_mut().filter(|own| own.has_few_values()) {
                own.add_row(cells);
                outcome = ControlFlow::Continue(());
            }
            outcome
        })?;
        unread.retain(|own| !own.values.is_empty());
        Ok(unread)
    }
}
