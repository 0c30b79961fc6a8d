//! Tells items from the other sorts of records in a file. Any visitor can read the catalog, so no user may enter it.

use csv::StringRecord;

use crate::ColumnRole::{self, *};
use crate::ReadOptions;
use crate::columns::{ColumnMap, fold_name, is_other_sort};
use crate::formats::{ColumnNaming, Table};
use crate::values::text::{fold_text, has_word, present_value};

/// The names of columns that tell the sort of a record.
const SORT_NAMES: &str =
    "type typename kind model entity entitytype record recordtype object objecttype table doctype";
/// Sorts that can be items too, as in a shop for tickets. They are none in a file that also has users or orders.
const DOUBTFUL_SORTS: &str = "person author account profile contact staff employee event review rating session view click purchase";
const LOGIN_FIELDS: &str = "email emailaddress username password passwordhash";
const ITEM_ROLES: [ColumnRole; 6] = [Category, Price, Description, Link, Creator, Tags];
/// The starts of the types under which WordPress stores other things than content.
const INTERNAL_POST_TYPES: &str = "attachment revision nav_menu_item custom_css customize_ oembed_ user_request wp_ shop_ \
    acf- wpcf7_ flamingo_ feedback";

/// The columns that tell the sorts of a file's records.
#[derive(Default)]
pub(super) struct RecordSorts {
    sort_columns: Vec<usize>,
    /// Whether the first rows have a user, an order or the like.
    pub(super) is_mixed: bool,
    /// The fields of a login, in a file whose records differ in their fields.
    login_columns: Vec<usize>,
    /// WordPress's column that tells content from attachments, menus and orders.
    post_type: Option<usize>,
}

/// Returns `user` for `User`, and for Django's `auth.user`.
fn fold_sort(text: &str) -> String {
    fold_text(text.rsplit('.').next().unwrap_or_default())
}

fn find_columns(table: &Table, names: &str) -> Vec<usize> {
    let is_named = |column: &usize| has_word(names, &fold_name(table.column_name(*column)));
    (0..table.names.len()).filter(is_named).collect()
}

impl RecordSorts {
    pub(super) fn new(table: &Table, columns: &ColumnMap, options: &ReadOptions) -> Self {
        let post_type = find_columns(table, "posttype").first().copied();
        if options.is_chosen(RowType) {
            return Self { post_type, ..Self::default() };
        }
        let sort_columns = find_columns(table, SORT_NAMES);
        let mut sorts = sort_columns.iter().flat_map(|column| table.sample_values(*column));
        let is_mixed = sorts.any(|sort| is_other_sort(&fold_sort(sort)));
        let has_items = ITEM_ROLES.iter().any(|role| columns.has_role(*role));
        let mut login_columns = find_columns(table, LOGIN_FIELDS);
        login_columns.retain(|_| has_items && table.naming == ColumnNaming::Paths);
        Self { sort_columns, is_mixed, login_columns, post_type }
    }

    /// Fails for a row that is no item.
    pub(super) fn check_row(
        &self,
        columns: &ColumnMap,
        cells: &StringRecord,
    ) -> Result<(), String> {
        let read = |column: &usize| present_value(cells.get(*column)?);
        let post_type = self.post_type.as_ref().and_then(read).unwrap_or_default();
        if INTERNAL_POST_TYPES.split(' ').any(|start| post_type.starts_with(start)) {
            return Err("an attachment, a menu or another internal record, not an item".to_owned());
        }
        let mut sorts = self.sort_columns.iter().filter_map(read).map(fold_sort);
        let is_other = sorts
            .any(|sort| is_other_sort(&sort) || self.is_mixed && has_word(DOUBTFUL_SORTS, &sort));
        let is_login = self.login_columns.iter().any(|column| read(column).is_some())
            && ITEM_ROLES.iter().all(|role| columns.read_value(cells, *role).is_none());
        if is_other || is_login {
            return Err("a user, an order or another record that is no item; --column row_type= takes all rows".to_owned());
        }
        Ok(())
    }

    /// Returns whether a row with a parent is its variant. In WordPress, a page can be the child of another.
    pub(super) fn can_be_variant(&self, cells: &StringRecord) -> bool {
        let post_type = self.post_type.and_then(|column| present_value(cells.get(column)?));
        post_type.is_none_or(|own| own.contains("varia"))
    }
}
