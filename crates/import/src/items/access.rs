//! Finds the records that the public may not see, or perhaps may not. Any visitor can read the catalog, so they are no items.

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::columns::translate_leaf;
use crate::values::text::{fold_text, has_word};
use crate::values::words::{RESTRICTED_STATES, parse_flag};

impl ItemLayout {
    pub(super) fn is_restricted(&self, cells: &StringRecord) -> bool {
        self.read_values(cells, Restricted).any(|text| parse_flag(text) != Some(false))
            || self.read_named_values(cells, Available).any(|(text, name)| {
                has_word(RESTRICTED_STATES, &fold_text(text))
                    || (name == "wp:status" && text != "publish")
                    || (parse_flag(text) == Some(false)
                        && has_word("public ispublic", &translate_leaf(name)))
            })
    }

    /// Returns the question that a row's status or its unread columns raise.
    pub(super) fn find_doubt(&self, cells: &StringRecord, min_age: u32) -> Option<String> {
        if self.is_restricted(cells) {
            return None;
        }
        if let Err(problem) = self.read_publication(cells, true) {
            return Some(problem);
        }
        let is_hidden = self.read_status(cells, true) == Some(false);
        let mut columns = self.doubtful_columns.iter();
        columns.find(|own| own.is_doubtful(cells, min_age, is_hidden)).map(|it| it.question.clone())
    }
}
