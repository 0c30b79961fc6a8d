//! Tells the attributes that are meant for visitors from those that may be the shop's secret, such as a margin.

use std::collections::BTreeMap;

use csv::StringRecord;

use super::{ItemLayout, listing};
use crate::formats::LIST_SEPARATOR;
use crate::values::text::has_word;

/// The attributes that the import fills from columns with a role, and that cards and their filters show.
const CARD_ATTRIBUTES: &str =
    "price regular_price currency image link url brand category_paths tags type size color";

/// The attributes that a file marks as shown or not, by their names in lower case.
#[derive(Default)]
pub(super) struct AttributeMarks(BTreeMap<String, bool>);

impl AttributeMarks {
    /// An attribute is private for all items or for none, so one row that hides it decides.
    fn add_mark(&mut self, name: &str, is_shown: bool) {
        *self.0.entry(name.to_lowercase()).or_insert(true) &= is_shown;
    }

    pub(super) fn add_row(&mut self, layout: &ItemLayout, cells: &StringRecord) {
        let read = |column: Option<usize>| column.and_then(|it| cells.get(it)).unwrap_or_default();
        for (name, is_shown) in listing::read_marks(read(layout.listing)) {
            self.add_mark(&name, is_shown);
        }

        let listed =
            read(layout.marks).split(LIST_SEPARATOR).filter_map(|mark| mark.split_once(':'));
        let listed = listed.map(|(flag, name)| (name.to_owned(), flag == "true"));
        for (name, is_shown) in layout.read_option_marks(cells).into_iter().chain(listed) {
            // WooCommerce also shows a hidden size or color, as the choice of a variant.
            if !has_word("size color", &name.to_lowercase()) {
                self.add_mark(&name, is_shown);
            }
        }
    }

    pub(super) fn is_shown(&self, name: &str) -> bool {
        let name = name.to_lowercase();
        self.0.get(&name).copied().unwrap_or_else(|| has_word(CARD_ATTRIBUTES, &name))
    }
}
