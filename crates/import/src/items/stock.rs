//! Tells whether an offer is in stock, and apart from that whether its product is published.

use csv::StringRecord;

use super::variants::{Offer, StockTracking};
use super::{ItemLayout, ItemRow};

use crate::ColumnRole::{self, *};
use crate::columns::{ColumnMap, translate_availability, translate_item_name, translate_leaf};
use crate::formats::{LIST_SEPARATOR, Table};
use crate::values::number::{is_positive_count, parse_number};
use crate::values::text::{fold_text, has_word, present_value};
use crate::values::words::{HIDING_STATES, OFF_SALE, parse_availability, parse_flag};
use crate::{ReadOptions, RowReport};

/// Names of a shop's own verdict on the stock.
const VERDICTS: &str = "instock isinstock stockstatus";
/// Names of columns that tell whether a product can be bought, and not whether it has a page.
const SALE_NAMES: &str = "available isavailable availableforsale availablefororder allowpurchases soldout outofstock discontinued";
/// The name that stands for a count of pieces, or for a flag.
const COUNT_OR_FLAG: &str = "available";
/// Names of columns that are blank if the shop does not count the stock.
const TRACKERS: &str =
    "variantinventorytracker inventorytracker variantsinventorymanagement inventorymanagement";

/// The facts about a file's stock that its columns show.
pub(super) struct StockLayout {
    /// Whether the rows of one id are its variants, as in Shopify's files.
    has_variant_rows: bool,
    /// Whether the file counts the pieces in each warehouse.
    is_inventory: bool,
    is_blank_untracked: bool,
    /// Whether the shop's verdict beats the count. A product with variants has no pieces of its own.
    prefers_verdict: bool,
    /// Magento's flag that puts the shop's default in the place of `manage_stock`.
    default_tracking: Option<usize>,
    /// Shopify's field that is null while a product is off the storefront.
    publication_time: Option<usize>,
}

/// Returns whether a column's name, in English, is one of `names`.
fn is_named(table: &Table, column: usize, names: &str) -> bool {
    has_word(names, &translate_item_name(table.column_name(column)))
}

fn find_named_column(table: &Table, names: &str) -> Option<usize> {
    (0..table.names.len()).find(|column| is_named(table, *column, names))
}

/// Returns whether a column has a number that can't be a flag.
fn has_counts(table: &Table, column: usize) -> bool {
    table.sample_values(column).filter_map(parse_number).any(|number| number.abs() > 1.0)
}

impl StockLayout {
    /// Also decides which column holds the counts.
    pub(super) fn new(table: &Table, options: &ReadOptions, columns: &mut ColumnMap) -> Self {
        let has_handles = translate_item_name(columns.name_of(table, Item)).contains("handle");
        let is_inventory = has_handles && find_named_column(table, "location onhand").is_some();
        if !options.is_chosen(Stock) {
            let counts = columns.columns_of(Available).iter().copied().find(|column| {
                is_named(table, *column, COUNT_OR_FLAG)
                    && (is_inventory || has_counts(table, *column))
            });
            if let Some(column) = counts
                && !options.is_chosen(Available)
            {
                columns.reassign_column(column, Stock);
            }
        }
        let is_shopify = find_named_column(table, "handle").is_some()
            && table.names.iter().any(|name| name.starts_with("variants."));
        Self {
            has_variant_rows: has_handles
                || find_named_column(table, "displaystatus").is_some()
                || table.names.iter().any(|name| name.contains("variants.")),
            is_inventory,
            prefers_verdict: !options.is_chosen(Stock),
            is_blank_untracked: columns
                .columns_of(Tracking)
                .iter()
                .any(|column| is_named(table, *column, TRACKERS)),
            default_tracking: find_named_column(table, "useconfigmanagestock"),
            publication_time: find_named_column(table, "publishedat")
                .filter(|_| is_shopify && !options.is_chosen(PublishedAt)),
        }
    }

    /// Returns whether a row without a SKU is a further offer of its id.
    pub(super) fn is_variant_row(&self, offer: &Offer) -> bool {
        self.is_inventory || (self.has_variant_rows && *offer != Offer::default())
    }

    /// Returns whether a column gives the stock, the status (`Available`), or another role.
    pub(super) fn is_role_read(
        &self,
        table: &Table,
        columns: &ColumnMap,
        role: ColumnRole,
    ) -> bool {
        let mut names =
            columns.columns_of(Available).iter().map(|column| table.column_name(*column));
        match role {
            Stock => {
                columns.has_role(Stock)
                    || names
                        .any(|name| self.is_verdict(name) || translate_leaf(name) == COUNT_OR_FLAG)
            }
            Available => columns.has_role(Hidden) || names.any(|name| !self.is_verdict(name)),
            _ => columns.has_role(role),
        }
    }

    /// Returns whether a column of availability tells the stock, and not whether the product is published.
    fn is_verdict(&self, column: &str) -> bool {
        let name = translate_leaf(column);
        has_word(VERDICTS, &name)
            || has_word("availability variantavailable", &name)
            || (self.has_variant_rows && has_word(COUNT_OR_FLAG, &name))
    }
}

fn parse_stock(text: &str) -> Option<bool> {
    is_positive_count(text).or_else(|| parse_availability(text))
}

/// Parses a value in a column of states. Returns `None` if it is not understood.
fn is_shown_status(text: &str, column: &str) -> Option<bool> {
    // Magento and EC-CUBE write 2 for a product that is switched off. EC-CUBE's 3 is discontinued.
    let leaf = translate_leaf(column);
    let is_off = parse_number(text).is_some_and(|code| code > 1.0)
        && (leaf == "productonline" || leaf.ends_with("status"));
    Some(parse_availability(text)? && !is_off)
}

fn describe_problem(column: &str) -> String {
    format!("`{column}` is not understood; write true or false")
}

impl ItemLayout {
    /// Returns whether a row's offer can be bought. `is_offer` is false for a row that only adds a picture.
    pub(super) fn read_stock(
        &self,
        cells: &StringRecord,
        is_offer: bool,
    ) -> Result<Option<bool>, String> {
        let has_backorders = self.read_values(cells, Backorder).any(|text| {
            parse_flag(text) == Some(true) || has_word("continue notify", &fold_text(text))
        });
        let is_unlimited = has_backorders
            && translate_item_name(self.columns.name_of(&self.table, Backorder))
                .starts_with("unlimited");
        let has_verdict = self.stock.prefers_verdict
            && self
                .read_named_values(cells, Available)
                .any(|(_, name)| has_word(VERDICTS, &translate_leaf(name)));
        let mut by_count = self
            .read_values(cells, Stock)
            .filter(|_| !has_verdict)
            .filter_map(parse_stock)
            .max()
            .map(|has_pieces| has_pieces || has_backorders);
        let uses_default =
            self.stock.default_tracking.and_then(|column| parse_flag(cells.get(column)?));
        let is_untracked = match self.columns.read_value(cells, Tracking) {
            Some(text) => parse_flag(text) == Some(false) && uses_default != Some(true),
            None => self.stock.is_blank_untracked,
        };
        if is_untracked && uses_default.is_some() {
            // Magento then ignores its own verdict too.
            return Ok(Some(true));
        }
        if is_unlimited || (is_untracked && (is_offer || by_count.is_some())) {
            by_count = Some(true);
        }
        let mut verdicts: Vec<_> = by_count.into_iter().collect();
        for (text, name) in self.read_named_values(cells, Available) {
            if self.stock.is_verdict(name) {
                verdicts.push(parse_availability(text).ok_or_else(|| describe_problem(name))?);
            }
        }
        Ok(verdicts.into_iter().min())
    }

    pub(super) fn check_stock(&self, line: u64, cells: &StringRecord, remarks: &mut RowReport) {
        if self.read_values(cells, Stock).any(|text| parse_stock(text).is_none()) {
            remarks.add_row(line, "the stock is not understood, and is left out; write a number");
        }
    }

    /// Returns whose stock counts for all variants of the row's product, as BigCommerce says it.
    pub(super) fn read_product_tracking(&self, cells: &StringRecord) -> Option<StockTracking> {
        match fold_text(self.columns.read_value(cells, Tracking)?).as_str() {
            "none" => Some(StockTracking::Nothing),
            "product" | "byproduct" => Some(StockTracking::Product),
            _ => None,
        }
    }

    /// Returns whether a row is published. A variant needs no page of its own for that.
    pub(super) fn read_publication(
        &self,
        cells: &StringRecord,
        is_variant: bool,
    ) -> Result<Option<bool>, String> {
        let mut verdicts = Vec::new();
        for (text, name) in self.read_named_values(cells, Available) {
            let has_no_page = fold_text(text) == "notvisibleindividually";
            if self.stock.is_verdict(name) || (is_variant && has_no_page) {
                continue;
            }
            verdicts.push(is_shown_status(text, name).ok_or_else(|| describe_problem(name))?);
        }
        if let Some(column) = self.stock.publication_time {
            verdicts.push(cells.get(column).and_then(present_value).is_some());
        }
        for (cell, name) in self.read_named_values(cells, Hidden) {
            for text in cell.split(LIST_SEPARATOR) {
                verdicts.push(!parse_flag(text).ok_or_else(|| describe_problem(name))?);
            }
        }
        Ok(verdicts.into_iter().min())
    }

    /// Returns whether a row has a public page, which a draft lacks. A product that is only off sale keeps its page.
    pub(super) fn read_status(&self, cells: &StringRecord, is_variant: bool) -> Option<bool> {
        let mut verdicts = Vec::new();
        for role in [Available, Hidden] {
            for (text, name) in self.read_named_values(cells, role) {
                let word = fold_text(translate_availability(text));
                let is_of_sale =
                    self.stock.is_verdict(name) || has_word(SALE_NAMES, &translate_leaf(name));
                let is_open = if role == Hidden {
                    text.split(LIST_SEPARATOR).all(|flag| parse_flag(flag) == Some(false))
                } else {
                    is_shown_status(text, name) == Some(true)
                        || has_word(OFF_SALE, &word)
                        || (is_variant && word == "notvisibleindividually")
                };
                if !is_of_sale {
                    verdicts.push(is_open);
                } else if has_word(HIDING_STATES, &word) {
                    verdicts.push(false);
                }
            }
        }
        if let Some(column) = self.stock.publication_time {
            verdicts.push(cells.get(column).and_then(present_value).is_some());
        }
        if self.columns.has_role(Restricted) {
            verdicts.push(!self.is_restricted(cells));
        }
        verdicts.into_iter().min()
    }

    /// Joins an item's stock with its publication. Stock alone publishes no product with SKUs, which may be a draft.
    pub(super) fn apply_stock(
        &self,
        item: &mut ItemRow,
        is_in_stock: Option<bool>,
        remarks: &mut RowReport,
    ) {
        let Some(is_in_stock) = is_in_stock else { return };
        item.available &= is_in_stock;

        if !item.skus.is_empty() {
            if !self.is_partial && self.stock.is_role_read(&self.table, &self.columns, Available) {
                item.is_listed.get_or_insert(true);
            }
        } else if is_in_stock && self.stock.is_inventory && item.is_listed.is_none() {
            remarks.add_row(item.line, "in stock, but without a SKU; if it is hidden, only the product export shows it again");
        } else {
            item.is_listed = Some(item.available);
        }
    }
}
