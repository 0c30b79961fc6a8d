//! Reads the price that a shop asks now. A sale price holds only between its dates.

use std::collections::BTreeSet;

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::RowReport;
use crate::columns::{ColumnMap, SALE_PRICES, translate_leaf};
use crate::formats::{CellKind, ColumnNaming, LIST_SEPARATOR, RowCells, Table};
use crate::values::currency::{MILLI_CURRENCIES, WHOLE_CURRENCIES, find_currency};
use crate::values::number::{self, parse_number, parse_price};
use crate::values::text::{has_word, present_value};
use crate::values::time::{WrittenTime, parse_time};

/// The attribute for the price before a discount.
pub const REGULAR_PRICE: &str = "regular_price";

/// Returns the start and the end of a row's sale, as they are written.
fn read_sale_dates<'a>(columns: &ColumnMap, cells: &'a StringRecord) -> [Option<&'a str>; 2] {
    let period = columns
        .read_value(cells, SalePeriod)
        .map(|text| text.split_once('/').unwrap_or((text, "")));
    let (start, end) = period.unzip();
    // MySQL writes zeros for "no date".
    let is_date = |text: &&str| !text.is_empty() && !text.starts_with("0000-00-00");
    [columns.read_value(cells, SaleStart).or(start), columns.read_value(cells, SaleEnd).or(end)]
        .map(|text| text.map(str::trim).filter(is_date))
}

pub(super) fn list_sale_times(
    columns: &ColumnMap,
    cells: &StringRecord,
) -> impl Iterator<Item = WrittenTime> {
    read_sale_dates(columns, cells).into_iter().flatten().filter_map(parse_time)
}

/// The decimal signs that the clear prices in a file's first rows have.
pub(super) struct DecimalSigns(BTreeSet<char>);

impl DecimalSigns {
    pub(super) fn new(table: &Table, columns: &ColumnMap) -> Self {
        let columns = columns.columns_of(Price).iter().chain(columns.columns_of(RegularPrice));
        let prices =
            columns.flat_map(|column| table.sample_values(*column)).filter_map(parse_price);
        Self(
            prices
                .filter(|price| !price.is_ambiguous)
                .filter_map(|price| price.decimal_sign)
                .collect(),
        )
    }

    /// Returns whether the mark in a price like `1.299` is a decimal sign, if the file or the currency decides that.
    fn is_decimal_sign(&self, mark: char, currency: Option<&str>) -> Option<bool> {
        match currency {
            Some(code) if has_word(WHOLE_CURRENCIES, code) => Some(false),
            Some(code)
                if has_word(MILLI_CURRENCIES, code) && (mark == '.' || !self.0.contains(&'.')) =>
            {
                Some(true)
            }
            _ => (self.0.len() == 1).then(|| self.0.contains(&mark)),
        }
    }
}

fn is_sale_price(name: &str) -> bool {
    has_word(SALE_PRICES, &translate_leaf(name))
}

/// The first value in a cell with a price.
#[derive(Clone, Copy)]
struct PriceCell<'a> {
    text: &'a str,
    kind: CellKind,
    column_name: &'a str,
}

impl ItemLayout {
    /// Returns whether the row's sale holds now, or `None` if a date is not understood. A last day counts in full.
    fn is_sale_on(&self, cells: &StringRecord) -> Option<bool> {
        let [start, end] = read_sale_dates(&self.columns, cells);
        let has_begun = start.map_or(Some(true), |text| self.has_begun(text))?;
        let has_ended = end.map_or(Some(false), |text| self.has_ended(text))?;
        Some(has_begun && !has_ended)
    }

    fn has_begun(&self, start: &str) -> Option<bool> {
        Some(self.now >= self.times.resolve_time(parse_time(start)?)?)
    }

    fn has_ended(&self, end: &str) -> Option<bool> {
        let time = parse_time(end)?;
        let since = self.now.duration_since(self.times.resolve_time(time)?);
        Some(if time.is_whole_day() { since.as_hours() >= 24 } else { since.is_positive() })
    }

    /// Returns the first price in each column of a role.
    fn list_price_cells<'a>(
        &'a self,
        cells: &'a RowCells<'_>,
        role: crate::ColumnRole,
    ) -> impl Iterator<Item = PriceCell<'a>> {
        self.columns.columns_of(role).iter().filter_map(|column| {
            let text = cells.get(*column)?.split(LIST_SEPARATOR).next()?;
            let column_name = self.table.column_name(*column);
            present_value(text).map(|_| PriceCell {
                text,
                kind: cells.kind_of(*column),
                column_name,
            })
        })
    }

    /// Parses a price of a row. It stays ambiguous only if neither its currency nor the file decides.
    fn resolve_price(&self, cells: &RowCells<'_>, cell: PriceCell<'_>) -> Option<number::Price> {
        let mut price = parse_price(cell.text)?;
        if price.is_ambiguous && cell.kind == CellKind::Number {
            price.is_ambiguous = false;
            price.amount /= 1000.0;
        } else if price.is_ambiguous {
            // Programs write no marks for thousands into JSON or XML.
            let is_plain =
                self.table.naming == ColumnNaming::Paths && cell.text.parse::<f64>().is_ok();
            let is_decimal = self
                .decimal_signs
                .is_decimal_sign(price.decimal_sign?, self.read_currency(cells))
                .or(is_plain.then_some(true));
            price.is_ambiguous = is_decimal.is_none();
            if is_decimal == Some(true) {
                price.amount /= 1000.0;
            }
        }
        let divisor = self.price_divisor.and_then(|column| parse_number(cells.get(column)?));
        price.amount /= divisor.unwrap_or(1.0).max(1.0);
        Some(price)
    }

    /// Returns the prices that hold now, the sale price first. BigCommerce writes 0 for "no sale".
    fn list_valid_prices<'a>(
        &'a self,
        cells: &'a RowCells<'_>,
    ) -> impl Iterator<Item = PriceCell<'a>> {
        self.list_price_cells(cells, Price).filter(move |cell| {
            let is_zero = || parse_price(cell.text).is_some_and(|price| price.amount == 0.0);
            !is_sale_price(cell.column_name) || (!is_zero() && self.is_sale_on(cells) == Some(true))
        })
    }

    /// Returns the price, and the price before a discount if that is higher.
    pub(super) fn read_prices(&self, cells: &RowCells<'_>) -> (Option<f64>, Option<f64>) {
        let parse = |cell| Some(self.resolve_price(cells, cell)?.amount);
        let mut prices =
            self.list_valid_prices(cells).filter_map(|cell| Some((parse(cell)?, cell.column_name)));
        let Some((price, name)) = prices.next() else { return (None, None) };
        let others = prices
            .filter(|(_, other)| is_sale_price(name) || translate_leaf(other) == "regularprice");
        let mut regular = others
            .map(|(amount, _)| amount)
            .chain(self.list_price_cells(cells, RegularPrice).filter_map(parse));
        (Some(price), regular.find(|amount| *amount > price))
    }

    /// Returns the currency in the price's cell, in a column of its own, or in the price's header.
    pub(super) fn read_currency(&self, cells: &RowCells<'_>) -> Option<&'static str> {
        let PriceCell { text, column_name, .. } = self.list_valid_prices(cells).next()?;
        find_currency(text)
            .or_else(|| self.read_values(cells, Currency).find_map(find_currency))
            .or_else(|| find_currency(column_name))
    }

    /// Returns whether the file can tell of a discount, and so of its end.
    pub(super) fn has_regular_prices(&self) -> bool {
        self.columns.has_role(RegularPrice) || self.columns.columns_of(Price).len() > 1
    }

    /// Remarks on a price that is left out, or may be misread.
    pub(super) fn check_price(&self, line: u64, cells: &RowCells<'_>, remarks: &mut RowReport) {
        if self.read_named_values(cells, Price).any(|(_, name)| is_sale_price(name)) {
            match self.is_sale_on(cells) {
                Some(true) => {}
                Some(false) => remarks.add_row(
                    line,
                    "the sale is over or has not begun, so the regular price counts",
                ),
                None => remarks.add_row(
                    line,
                    "a date of the sale is not understood, so the regular price counts",
                ),
            }
        }
        let first = self.list_valid_prices(cells).next();
        match first.map(|cell| self.resolve_price(cells, cell)) {
            Some(None) => remarks.add_row(line, "the price is no number, and is left out"),
            Some(Some(price)) if price.is_ambiguous => {
                remarks.add_row(
                    line,
                    "a price like 1.299 or 1,299 is read as 1299; write two decimals to be sure",
                );
            }
            _ => {}
        }
    }
}
