//! Reads the columns of events whose names stand in the language files.
//!
//! A translation only fills a gap. If it replaced the person or the item, a file would give other events whenever a
//! language file grows.

use super::ColumnRole::*;
use super::names::ColumnName;
use super::translation::translate_name;
use super::vocabulary::EVENT_NAMES;
use super::{ColumnMap, FileContent};
use crate::ReadOptions;
use crate::formats::Table;

impl ColumnMap {
    /// Gives the free columns the roles of their English names.
    pub(crate) fn add_translated_roles(&mut self, table: &Table, options: &ReadOptions) {
        let read_name = |name| {
            let english = translate_name(name, FileContent::Events).unwrap_or_default();
            ColumnName::new(&english, FileContent::Events)
        };
        let names: Vec<_> = table.names.iter().map(read_name).collect();
        let had_quantity = self.has_role(Quantity);
        for (role, patterns) in EVENT_NAMES {
            let has_gap = !self.has_role(*role) || matches!(role, Status | Cancelled);
            if has_gap && !options.is_chosen(*role) {
                for column in
                    self.select_columns(table, FileContent::Events, &names, *role, patterns)
                {
                    self.add_fallback(*role, column);
                }
            }
        }
        // A word such as `Anzahl` also counts plays, and must not turn them into purchases.
        if !had_quantity && ![Order, Price, LineTotal].into_iter().any(|role| self.has_role(role)) {
            self.remove_role(Quantity);
        }
    }
}
