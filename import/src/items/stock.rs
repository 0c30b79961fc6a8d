//! Tells whether an offer is in stock, and apart from that whether its product is published.

use csv::StringRecord;

use super::variants::{Offer, StockTracking};
use super::{ItemLayout, ItemRow};
use crate::ColumnRole::*;
use crate::columns::{ColumnMap, fold_name};
use crate::formats::Table;
use crate::values::number::{is_positive_count, parse_number};
use crate::values::text::{fold_text, has_word};
use crate::values::words::{parse_availability, parse_flag};
use crate::{ReadOptions, RowReport};

/// Names of a shop's own verdict on the stock.
const VERDICTS: &str = "instock isinstock stockstatus";
/// Names that stand for a count of pieces, or for a flag.
const COUNTS_OR_FLAGS: &str =
    "available verfugbar lieferbar disponible disponibile disponivel beschikbaar";
/// Names of columns that are blank if nobody counts the stock.
const TRACKERS: &str =
    "variantinventorytracker inventorytracker variantsinventorymanagement inventorymanagement";

/// The facts about a file's stock that its columns show.
pub(super) struct StockLayout {
    /// Whether the rows of one id are its variants, as in Shopify's files.
    has_variant_rows: bool,
    /// Whether the file counts the pieces in each warehouse.
    is_inventory: bool,
    is_blank_untracked: bool,
    /// Magento's flag that puts the shop's default in the place of `manage_stock`.
    default_tracking: Option<usize>,
}

impl StockLayout {
    /// Also decides which column holds the counts.
    pub(super) fn new(table: &Table, options: &ReadOptions, columns: &mut ColumnMap) -> Self {
        let is_named =
            |column: usize, words| has_word(words, &fold_name(table.column_name(column)));
        let locate = |words| (0..table.names.len()).find(|column| is_named(*column, words));
        let has_handles = fold_name(columns.name_of(table, Item)).contains("handle");
        let is_inventory = has_handles && locate("location onhand").is_some();
        let has_counts = |column: &usize| {
            let mut numbers = table.sample_values(*column).filter_map(parse_number);
            is_named(*column, COUNTS_OR_FLAGS)
                && (is_inventory || numbers.any(|number| number.abs() > 1.0))
        };
        if !options.is_chosen(Stock) {
            let counts = columns.columns_of(Available).iter().copied().find(has_counts);
            if let Some(column) = counts
                && !options.is_chosen(Available)
            {
                columns.reassign_column(column, Stock);
            }
            // A product with variants has no pieces of its own, so the shop's verdict beats the count.
            if columns.columns_of(Available).iter().any(|column| is_named(*column, VERDICTS)) {
                columns.remove_role(Stock);
            }
        }
        Self {
            has_variant_rows: has_handles
                || table.names.iter().any(|name| name.contains("variants.")),
            is_inventory,
            is_blank_untracked: columns
                .columns_of(Tracking)
                .iter()
                .any(|column| is_named(*column, TRACKERS)),
            default_tracking: locate("useconfigmanagestock"),
        }
    }

    /// Returns whether a row without a SKU is a further offer of its id.
    pub(super) fn is_variant_row(&self, offer: &Offer) -> bool {
        self.is_inventory || (self.has_variant_rows && *offer != Offer::default())
    }

    /// Returns whether a column of availability tells the stock, and not whether the product is published.
    fn is_verdict(&self, column: &str) -> bool {
        let name = fold_name(column);
        has_word(VERDICTS, &name)
            || has_word("availability variantsavailable variantavailable", &name)
            || (self.has_variant_rows && has_word(COUNTS_OR_FLAGS, &name))
    }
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
        let has_pieces = |text| is_positive_count(text).or_else(|| parse_availability(text));
        let mut by_count = self
            .read_values(cells, Stock)
            .filter_map(has_pieces)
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
        if is_untracked && (is_offer || by_count.is_some()) {
            by_count = Some(true);
        }
        let mut verdicts = Vec::from_iter(by_count);
        for (text, name) in self.read_named_values(cells, Available) {
            if self.stock.is_verdict(name) {
                verdicts.push(parse_availability(text).ok_or_else(|| describe_problem(name))?);
            }
        }
        Ok(verdicts.into_iter().min())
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
            // Magento writes 2 for a product that is switched off.
            let is_off = text == "2" && has_word("productonline status", &fold_text(name));
            verdicts
                .push(parse_availability(text).ok_or_else(|| describe_problem(name))? && !is_off);
        }
        for (text, name) in self.read_named_values(cells, Hidden) {
            verdicts.push(!parse_flag(text).ok_or_else(|| describe_problem(name))?);
        }
        Ok(verdicts.into_iter().min())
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
        let tells_publication = || {
            let mut names = self
                .columns
                .columns_of(Available)
                .iter()
                .map(|column| self.table.column_name(*column));
            self.columns.has_role(Hidden) || names.any(|name| !self.stock.is_verdict(name))
        };
        if !item.skus.is_empty() {
            if !self.is_partial && tells_publication() {
                item.is_listed.get_or_insert(true);
            }
        } else if is_in_stock && self.stock.is_inventory && item.is_listed.is_none() {
            remarks.add_row(item.line, "in stock, but without a SKU; if it is hidden, only the product export shows it again");
        } else {
            item.is_listed = Some(item.available);
        }
    }
}
