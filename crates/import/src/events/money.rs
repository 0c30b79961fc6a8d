//! The price, the quantity and the currency of a purchase. A bad amount is left out, and the purchase still counts.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bailiwick_core::limits::{self, PRICE_MAX};
use csv::StringRecord;

use super::EventFile;
use crate::ColumnRole::*;
use crate::columns::ColumnMap;
use crate::formats::{CellKind, ColumnNaming, RowCells};
use crate::values::currency::{MILLI_CURRENCIES, find_currency};
use crate::values::number::{parse_number, parse_price};
use crate::values::text::{has_word, present_value};

const QUANTITY_MAX: f64 = limits::QUANTITY_MAX as f64;
/// The most orders whose currency is remembered. In later ones, it passes only from the first row to those below.
const ORDERS_MAX: usize = 1_000_000;

const NO_CURRENCY: &str =
    "the price has no currency, and is left out; name it, as in --currency EUR";
const UNKNOWN_CURRENCY: &str =
    "the currency is not understood, so the price is left out; write a code such as EUR";
const TWO_CURRENCIES: &str =
    "the order has two currencies, so its prices are left out; write one for each order";
const BAD_QUANTITY: &str =
    "the quantity is no number up to 100,000, so it and the price are left out";
const NO_NUMBER: &str = "the price is no number, and is left out";
const NEGATIVE_PRICE: &str =
    "the price is negative, and is left out; mark a refund in the order's status";
const HUGE_PRICE: &str = "the price is above 1,000,000,000, and is left out; check its column";
const AMBIGUOUS_PRICE: &str =
    "a price like 1.299 or 1,299 is read as 1299; write two decimals to be sure";

/// The amount of one line of an order.
#[derive(Default)]
pub(super) struct LineAmount {
    pub(super) price: Option<f64>,
    pub(super) quantity: Option<u32>,
    pub(super) currency: Option<&'static str>,
}

/// The currency of each order, by a hash of its number. Any row of the order can name it.
#[derive(Default)]
pub(super) struct OrderCurrencies(HashMap<u64, OrderCurrency>);

#[derive(Clone, Copy, PartialEq)]
enum OrderCurrency {
    Single(&'static str),
    Mixed,
}

impl OrderCurrencies {
    pub(super) fn add_row(&mut self, columns: &ColumnMap, cells: &StringRecord) {
        for code in list_currencies(columns, cells) {
            let Some(order) = hash_order(columns, cells) else { return };
            let has_room = self.0.len() < ORDERS_MAX;
            match self.0.get_mut(&order) {
                Some(known) if *known != OrderCurrency::Single(code) => {
                    *known = OrderCurrency::Mixed
                }
                None if has_room => _ = self.0.insert(order, OrderCurrency::Single(code)),
                _ => {}
            }
        }
    }
}

fn hash_order(columns: &ColumnMap, cells: &StringRecord) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    columns.read_value(cells, Order).filter(|order| *order != "0")?.hash(&mut hasher);
    columns.read_value(cells, Shop).hash(&mut hasher);
    Some(hasher.finish())
}

fn list_currencies(
    columns: &ColumnMap,
    cells: &StringRecord,
) -> impl Iterator<Item = &'static str> {
    [Currency, Price, LineTotal]
        .into_iter()
        .filter_map(move |role| find_currency(columns.read_value(cells, role)?))
}

/// Returns whether an amount is written as `-5`, `$-5`, `(5.00)` or `5.00-`. `5,-` is five.
fn is_negative(text: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    text.split_once(is_digit).is_some_and(|(sign, _)| sign.contains(['-', '−', '(']))
        || text.strip_suffix('-').is_some_and(|rest| rest.ends_with(is_digit))
}

impl EventFile {
    /// Returns a purchase's amount, and a remark on it. `order_currency` is the cell of this row or of its order's first.
    pub(super) fn read_amount(
        &self,
        cells: &RowCells<'_>,
        order_currency: Option<&str>,
    ) -> (LineAmount, Option<&'static str>) {
        let count = self.layout.columns.read_value(cells, Quantity).map(|text| {
            parse_number(text.trim_end_matches(|c: char| !c.is_numeric()))
                .filter(|count| *count > 0.0 && *count <= QUANTITY_MAX)
        });
        if count == Some(None) {
            return (LineAmount::default(), Some(BAD_QUANTITY));
        }
        let count = count.flatten();
        let quantity = count.filter(|count| count.fract() == 0.0).map(|count| count as u32);
        match self.read_price(cells, count.unwrap_or(1.0), order_currency) {
            Ok((amount, remark)) => (LineAmount { quantity, ..amount }, remark),
            Err(remark) => (LineAmount { quantity, ..LineAmount::default() }, Some(remark)),
        }
    }

    fn read_price(
        &self,
        cells: &RowCells<'_>,
        count: f64,
        order_currency: Option<&str>,
    ) -> Result<(LineAmount, Option<&'static str>), &'static str> {
        let columns = &self.layout.columns;
        let cell = [Price, LineTotal]
            .into_iter()
            .find_map(|role| Some((role, columns.read_value(cells, role)?)));
        let Some((role, text)) = cell else { return Ok((LineAmount::default(), None)) };
        if is_negative(text) {
            return Err(NEGATIVE_PRICE);
        }
        let is_huge = parse_number(text).is_some_and(|number| number > PRICE_MAX);
        let written = parse_price(text).ok_or(if is_huge { HUGE_PRICE } else { NO_NUMBER })?;
        let by_name = || find_currency(columns.name_of(&self.table, role));
        let currency = self
            .decide_currency(cells, order_currency)?
            .or_else(by_name)
            .or(self.layout.options.currency);
        let column = columns
            .columns_of(role)
            .iter()
            .find(|column| cells.get(**column).and_then(present_value).is_some());
        let is_number = column.is_some_and(|column| cells.kind_of(*column) == CellKind::Number);
        // Programs write no marks for thousands into JSON.
        let has_three_decimals = is_number
            || currency.is_some_and(|code| has_word(MILLI_CURRENCIES, code))
            || (self.table.naming == ColumnNaming::Paths && text.parse::<f64>().is_ok());
        let amount = if written.is_ambiguous && has_three_decimals {
            written.amount / 1000.0
        } else {
            written.amount
        };
        // A line of 0.5 kg counts as one piece at the line's total.
        let price = match (role, count.fract() == 0.0) {
            (LineTotal, true) => amount / count,
            (Price, false) => amount * count,
            _ => amount,
        };
        if price > PRICE_MAX {
            return Err(HUGE_PRICE);
        }
        let amount = LineAmount {
            price: Some(price),
            quantity: None,
            currency: Some(currency.ok_or(NO_CURRENCY)?),
        };
        Ok((amount, (written.is_ambiguous && !has_three_decimals).then_some(AMBIGUOUS_PRICE)))
    }

    fn decide_currency(
        &self,
        cells: &StringRecord,
        order_currency: Option<&str>,
    ) -> Result<Option<&'static str>, &'static str> {
        let columns = &self.layout.columns;
        // A sign such as `$` leaves the currency open, but a wrong word must not become that of `--currency`.
        let named = order_currency.filter(|text| !has_word("$ ¥ kr", text));
        let named = named.map(|text| find_currency(text).ok_or(UNKNOWN_CURRENCY)).transpose()?;
        let surveyed = match hash_order(columns, cells)
            .and_then(|order| self.survey.currencies.0.get(&order))
        {
            Some(OrderCurrency::Mixed) => return Err(TWO_CURRENCIES),
            Some(OrderCurrency::Single(code)) => Some(*code),
            None => None,
        };
        let mut codes = list_currencies(columns, cells).chain(named).chain(surveyed);
        let first = codes.next();
        if codes.all(|code| Some(code) == first) { Ok(first) } else { Err(TWO_CURRENCIES) }
    }
}
