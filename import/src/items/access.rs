//! Finds the records that the public may not see. Any visitor can read the catalog, so they are no items.

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::columns::translate_leaf;
use crate::values::text::{fold_text, has_word};
use crate::values::words::parse_flag;

const RESTRICTED_STATES: &str =
    "private protected restricted internal confidential members membersonly staffonly";
/// The starts of the types under which WordPress stores other things than content.
const INTERNAL_POST_TYPES: &str = "attachment revision nav_menu_item custom_css customize_ oembed_ user_request wp_ shop_ \
    acf- wpcf7_ flamingo_ feedback";

impl ItemLayout {
    pub(super) fn is_internal_post(&self, cells: &StringRecord) -> bool {
        let post_type = self.post_type.and_then(|column| cells.get(column));
        post_type
            .is_some_and(|own| INTERNAL_POST_TYPES.split(' ').any(|start| own.starts_with(start)))
    }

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
