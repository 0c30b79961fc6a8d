//! Guesses the columns of a table without a header.

use super::{ColumnMap, ColumnRole, FileContent, has_fitting_values};
use crate::formats::Table;

/// Gives roles to the columns that the caller did not name.
pub(super) fn guess_columns(table: &Table, content: FileContent, map: &mut ColumnMap) {
    match content {
        FileContent::Events => guess_event_columns(table, map),
        FileContent::Items => guess_item_columns(table, map),
    }
}

/// Data sets start with the person and the item. That is assumed only if all other columns explain themselves.
fn guess_event_columns(table: &Table, map: &mut ColumnMap) {
    let width = table.names.len();
    let has_ids = map.has_role(ColumnRole::Person) && map.has_role(ColumnRole::Item);
    for column in if has_ids { 0 } else { 2 }..width {
        if let Some(role) = guess_event_role(table, column) {
            map.assign_if_free(role, column);
        }
    }
    let is_explained = (2..width)
        .all(|column| map.is_used(column) || table.sample_values(column).next().is_none());
    if width >= 2 && is_explained && !(0..2).any(|column| has_written_times(table, column)) {
        // Some of Amazon's rating files start with the item.
        let is_item_first = table.sample_values(0).all(|id| id.len() == 10)
            && table.sample_values(1).all(is_amazon_reviewer)
            || table.sample_values(1).any(|id| id.contains('@'));
        for column in if is_item_first { [1, 0] } else { [0, 1] } {
            map.assign_if_free(ColumnRole::Person, column);
            map.assign_if_free(ColumnRole::Item, column);
        }
    }
}

fn guess_event_role(table: &Table, column: usize) -> Option<ColumnRole> {
    // A short number can be a spreadsheet's day, but more often it is an id or a count.
    let is_long = table.sample_values(column).any(|value| value.len() >= 8);
    let can_be_rating = column == 2 && table.names.len() <= 4;
    if is_long && has_fitting_values(table, column, ColumnRole::Time) {
        Some(ColumnRole::Time)
    } else if has_fitting_values(table, column, ColumnRole::Kind) {
        Some(ColumnRole::Kind)
    } else if can_be_rating && has_fitting_values(table, column, ColumnRole::Rating) {
        Some(ColumnRole::Rating)
    } else {
        None
    }
}

/// Returns whether a column has times that are not plain numbers.
fn has_written_times(table: &Table, column: usize) -> bool {
    has_fitting_values(table, column, ColumnRole::Time)
        && table.sample_values(column).any(|value| value.contains([':', '-', '/']))
}

fn is_amazon_reviewer(id: &str) -> bool {
    id.starts_with('A') && id.len() > 10
}

fn guess_item_columns(table: &Table, map: &mut ColumnMap) {
    let has_words = |column| {
        table.sample_values(column).any(|value| {
            value.split(' ').any(|word| word.len() > 2 && !word.contains(char::is_numeric))
        })
    };
    if has_words(1) {
        map.assign_if_free(ColumnRole::Item, 0);
        map.assign_if_free(ColumnRole::Title, 1);
        if table.names.len() == 3 && has_words(2) {
            map.assign_if_free(ColumnRole::Category, 2);
        }
    }
}
