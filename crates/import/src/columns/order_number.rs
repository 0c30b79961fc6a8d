//! Finds the number that an order has from its first day. The number of its payment or invoice comes later.

use super::ColumnRole::*;
use super::names::ColumnName;
use super::rivals::{count_agreeing_repeats, find_patterns, has_part};
use super::{ColumnMap, FileContent, name_to_english};
use crate::ReadOptions;
use crate::formats::{ColumnNaming, Table};
use crate::values::text::{fold_text, has_word};

/// Parts of the names of numbers that an order gets when it is paid or billed.
const LATE_NUMBERS: &str = "invoice transaction receipt rechnung beleg factur";
/// Names of the list of an order's lines.
const LINE_LISTS: &str = "lineitems lines items products orderitems orderlines positions";
/// Names of a record's own number, the best first.
const OWN_NUMBERS: [&str; 4] = ["incrementid", "number", "id", "entityid"];

fn is_late_number(name: &str) -> bool {
    has_part(LATE_NUMBERS, &name_to_english(name))
}

impl ColumnMap {
    /// Returns whether orders are named by their payments or invoices.
    pub(crate) fn has_late_numbers(&self, table: &Table) -> bool {
        is_late_number(self.name_of(table, Order))
    }

    /// Replaces a late or missing number by the order's own, if the file has one.
    pub(crate) fn settle_order(&mut self, table: &Table, options: &ReadOptions) {
        if options.is_chosen(Order) || (self.has_role(Order) && !self.has_late_numbers(table)) {
            return;
        }
        if let Some(column) = self.find_named_number(table).or_else(|| self.find_own_number(table))
        {
            self.reassign_column(column, Order);
        }
    }

    fn list_free_columns<'a>(&self, table: &'a Table) -> Vec<(usize, &'a str)> {
        let is_free =
            |column| !self.is_used(column) && table.sample_values(column).next().is_some();
        table.names.iter().enumerate().filter(|(column, _)| is_free(*column)).collect()
    }

    /// Finds a column such as `Bestellnummer`.
    fn find_named_number(&self, table: &Table) -> Option<usize> {
        let free = self.list_free_columns(table).into_iter();
        let ranked = free.filter(|(_, name)| !is_late_number(name)).filter_map(|(column, name)| {
            let name = ColumnName::new(&name_to_english(name), FileContent::Events);
            Some((name.find_rank(find_patterns(Order))?, column))
        });
        ranked.min().map(|(_, column)| column)
    }

    /// Finds a column such as `id`, if the records are orders. In a log of events, it names the event.
    fn find_own_number(&self, table: &Table) -> Option<usize> {
        if self.has_role(Kind) || self.has_role(Rating) {
            return None;
        }
        let free = self.list_free_columns(table);
        let find_column = |wanted: &str| {
            free.iter().find(|(_, name)| fold_text(name) == wanted).map(|(column, _)| *column)
        };
        let is_shopify = table.naming == ColumnNaming::Header
            && table.names.iter().any(|name| fold_text(name) == "lineitemname");
        if is_shopify && let Some(column) = find_column("name") {
            return Some(column);
        }
        let list = self.name_of(table, Item).split_once('.').map(|(list, _)| fold_text(list));
        let list = list.unwrap_or_default();
        let is_sale = list == "lineitems" || self.has_role(Order) || self.has_role(Quantity);
        let mut numbers = OWN_NUMBERS.into_iter().filter_map(find_column);
        if is_sale && has_word(LINE_LISTS, &list) {
            return numbers.next();
        }
        // In a table, `id` can also count the lines. Then one payment has several.
        let late = self.columns_of(Order).first().filter(|_| self.has_role(Status));
        match late {
            Some(late) => numbers.find(|own| count_agreeing_repeats(table, *late, *own).is_some()),
            None => find_column("incrementid").filter(|_| is_sale),
        }
    }
}
