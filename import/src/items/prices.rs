//! Reads the price that a shop asks now. A sale price holds only between its dates.

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::RowReport;
use crate::columns::{ColumnMap, SALE_PRICES, fold_name};
use crate::formats::LIST_SEPARATOR;
use crate::values::currency::find_currency;
use crate::values::number::parse_price;
use crate::values::text::has_word;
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

/// Returns the last part of a column's path, folded.
fn fold_leaf(name: &str) -> String {
    fold_name(name.rsplit('.').next().unwrap_or_default())
}

fn is_sale_price(name: &str) -> bool {
    has_word(SALE_PRICES, &fold_leaf(name))
}

impl ItemLayout {
    /// Returns whether the row's sale holds now, or `None` if a date is not understood. A last day counts in full.
    fn is_sale_on(&self, cells: &StringRecord) -> Option<bool> {
        let [start, end] = read_sale_dates(&self.columns, cells);
        let measure_since = |time| Some(self.now.duration_since(self.times.resolve_time(time)?));
        let has_begun = |text| Some(!measure_since(parse_time(text)?)?.is_negative());
        let has_ended = |text| {
            let time = parse_time(text)?;
            let since = measure_since(time)?;
            Some(if time.is_whole_day() { since.as_hours() >= 24 } else { since.is_positive() })
        };
        Some(start.map_or(Some(true), has_begun)? & !end.map_or(Some(false), has_ended)?)
    }

    /// Returns the prices that hold now, the sale price first. BigCommerce writes 0 for "no sale".
    fn list_valid_prices<'a>(
        &'a self,
        cells: &'a StringRecord,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.read_named_values(cells, Price).filter(move |(text, name)| {
            let is_zero = || parse_price(text).is_some_and(|price| price.amount == 0.0);
            !is_sale_price(name) || (!is_zero() && self.is_sale_on(cells) == Some(true))
        })
    }

    /// Returns the price, and the price before a discount if that is higher.
    pub(super) fn read_prices(&self, cells: &StringRecord) -> (Option<f64>, Option<f64>) {
        let parse = |text: &str| Some(parse_price(text.split(LIST_SEPARATOR).next()?)?.amount);
        let mut prices =
            self.list_valid_prices(cells).filter_map(|(text, name)| Some((parse(text)?, name)));
        let Some((price, name)) = prices.next() else { return (None, None) };
        let others =
            prices.filter(|(_, other)| is_sale_price(name) || fold_leaf(other) == "regularprice");
        let mut regular = others
            .map(|(amount, _)| amount)
            .chain(self.read_values(cells, RegularPrice).filter_map(parse));
        (Some(price), regular.find(|amount| *amount > price))
    }

    /// Returns the currency in the price's cell or in the name of its column.
    pub(super) fn read_currency(&self, cells: &StringRecord) -> Option<&'static str> {
        let (text, name) = self.list_valid_prices(cells).next()?;
        find_currency(text).or_else(|| find_currency(name))
    }

    /// Returns whether the file can tell of a discount, and so of its end.
    pub(super) fn has_regular_prices(&self) -> bool {
        self.columns.has_role(RegularPrice) || self.columns.columns_of(Price).len() > 1
    }

    /// Remarks on a price that is left out, or may be misread.
    pub(super) fn check_price(&self, line: u64, cells: &StringRecord, remarks: &mut RowReport) {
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
        match first.and_then(|(text, _)| text.split(LIST_SEPARATOR).next()).map(parse_price) {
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
