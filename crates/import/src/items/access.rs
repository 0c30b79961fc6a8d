//! Finds the records that the public may not see. Any visitor can read the catalog, so they are no items.

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::columns::translate_leaf;
use crate::values::text::{fold_text, has_word};
use crate::values::words::parse_flag;

const RESTRICTED_STATES: &str =
    "private protected restricted internal confidential members membersonly staffonly";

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
}
