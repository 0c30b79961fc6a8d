//! Reads what a row offers: its stock, price and options. Also joins a product's offers into its attributes and SKUs.

use std::collections::BTreeMap;

use csv::StringRecord;

use super::variants::{Offer, ProductGroup, ProductGroups};
use super::{ItemLayout, ItemRow, ItemValue, SkuRow};
use crate::ColumnRole::*;
use crate::RowReport;
use crate::columns::{COLORS, SIZES, fold_name};
use crate::formats::{LIST_SEPARATOR, Table};
use crate::values::number::{is_positive_count, parse_price};
use crate::values::text::{fold_text, has_word, present_value, to_plain_text};
use crate::values::words::{parse_availability, parse_flag};

/// Of a product with more SKUs, only the stock of each is kept. Their attributes would not fit into one item.
const DESCRIBED_SKUS_MAX: usize = 250;

/// The columns of one option. Without a column of its name, a cell has `Name=Size|Value=S`.
pub(super) struct OptionColumns {
    pub(super) name: Option<usize>,
    pub(super) value: usize,
}

/// Finds pairs such as `Option1 Name` and `Option1 Value`.
pub(super) fn find_option_columns(table: &Table) -> Vec<OptionColumns> {
    let names = Vec::from_iter(table.names.iter().map(fold_name));
    let find = |(value, own): (usize, &String)| {
        if own == "options" {
            return Some(OptionColumns { name: None, value });
        }
        let stem = own
            .strip_suffix("value")
            .filter(|stem| stem.starts_with("option") || stem.starts_with("attribute"))?;
        let name = names.iter().position(|other| other.strip_suffix("name") == Some(stem))?;
        Some(OptionColumns { name: Some(name), value })
    };
    names.iter().enumerate().filter_map(find).collect()
}

/// Returns whether a column of availability tells the stock, and not whether the product is published.
pub(super) fn is_stock_verdict(column: &str) -> bool {
    has_word("instock isinstock stockstatus availability", &fold_name(column))
}

fn name_option(written: &str) -> String {
    match fold_text(written) {
        name if has_word(SIZES, &name) => "size".to_owned(),
        name if has_word(COLORS, &name) => "color".to_owned(),
        _ => to_plain_text(written).to_lowercase(),
    }
}

impl ItemLayout {
    pub(super) fn read_offer(&self, cells: &StringRecord) -> Result<Offer, String> {
        let has_backorders = self.read_values(cells, Backorder).any(|text| {
            parse_flag(text) == Some(true) || has_word("continue notify", &fold_text(text))
        });
        let has_pieces = |text| is_positive_count(text).or_else(|| parse_availability(text));
        let by_count = self
            .read_values(cells, Stock)
            .filter_map(has_pieces)
            .max()
            .map(|has_pieces| has_pieces || has_backorders);
        let by_verdict = self.read_availability(cells, true)?;
        Ok(Offer {
            sku: None,
            is_in_stock: by_count.into_iter().chain(by_verdict).min(),
            price: self.read_values(cells, Price).find_map(parse_price).map(|price| price.amount),
            options: self.read_options(cells),
        })
    }

    fn read_options(&self, cells: &StringRecord) -> Vec<(String, String)> {
        let cell = |column| cells.get(column).and_then(present_value);
        let mut options = Vec::new();
        for OptionColumns { name, value } in &self.options {
            let Some(value) = cell(*value) else { continue };
            if let Some(name) = name {
                options.push((name_option(cell(*name).unwrap_or_default()), value.to_owned()));
                continue;
            }
            for named in value.split("Name=").skip(1) {
                let Some((name, value)) = named.split_once("|Value=") else { continue };
                let value = value.split("Type=").next().unwrap_or_default().trim_end_matches('|');
                options.push((name_option(name), value.to_owned()));
            }
        }
        for role in [Size, Color] {
            options.extend(
                self.columns
                    .read_value(cells, role)
                    .map(|value| (role.as_str().to_owned(), value.to_owned())),
            );
        }
        options
    }

    /// Remarks on a price that is left out, or may be misread.
    pub(super) fn check_price(&self, line: u64, cells: &StringRecord, remarks: &mut RowReport) {
        match self.read_values(cells, Price).next().map(parse_price) {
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

/// Returns the values of the offers' options, each once. Shopify gives a product without any the option `Title`.
fn collect_options<'a>(
    offers: impl Iterator<Item = &'a Offer>,
) -> BTreeMap<String, Option<ItemValue>> {
    let mut lists: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, values) in offers
        .flat_map(|offer| &offer.options)
        .filter(|(name, _)| !["", "title"].contains(&name.as_str()))
    {
        let list = lists.entry(name.clone()).or_default();
        // A comma without a blank is a decimal sign, as in `42,5`.
        for value in values
            .split([LIST_SEPARATOR, '|', ';'])
            .flat_map(|part| part.split(", "))
            .map(to_plain_text)
        {
            list.extend((!value.is_empty() && !list.contains(&value)).then_some(value));
        }
    }
    lists.into_iter().map(|(name, list)| (name, Some(ItemValue::Texts(list)))).collect()
}

impl ItemLayout {
    /// Gives an item the stock, the lowest price, the options and the SKUs of its offers.
    pub(super) fn add_offers(
        &self,
        item: &mut ItemRow,
        group: &ProductGroup,
        groups: &ProductGroups,
        remarks: &mut RowReport,
    ) {
        let offers = group.list_offers();
        let is_in_stock = offers.iter().filter_map(|offer| offer.is_in_stock).max();
        let on_sale = || {
            offers
                .iter()
                .filter(|offer| offer.is_in_stock != Some(false) || is_in_stock == Some(false))
        };
        let price = on_sale().filter_map(|offer| offer.price).min_by(f64::total_cmp);
        // A list of prices may name only some SKUs, so it says nothing of their product.
        let names_sku = |offer: &Offer| offer.sku.as_ref().is_some_and(|sku| *sku != item.item);
        let is_about_skus =
            self.is_partial && offers.len() <= DESCRIBED_SKUS_MAX && offers.iter().all(names_sku);
        if !is_about_skus {
            item.attributes.extend(collect_options(on_sale()));
            item.attributes
                .extend(price.map(|price| ("price".to_owned(), Some(ItemValue::Number(price)))));
        }
        let has_prices = is_about_skus || offers.iter().any(|offer| offer.price != price);
        let mut has_all_skus = true;
        for offer in &offers {
            let Some(sku) = offer.sku.as_ref().filter(|sku| groups.is_sku_of(sku, &item.item))
            else {
                if offer.sku.is_some() {
                    remarks.add_row(
                        item.line,
                        "a SKU also names another product, and is left out here",
                    );
                }
                has_all_skus = false;
                continue;
            };
            let mut attributes = BTreeMap::new();
            if is_about_skus || (2..=DESCRIBED_SKUS_MAX).contains(&offers.len()) {
                attributes = collect_options([offer].into_iter());
                attributes.extend(
                    offer
                        .price
                        .filter(|_| has_prices)
                        .map(|own| ("price".to_owned(), Some(ItemValue::Number(own)))),
                );
            }
            let own =
                item.skus.entry(sku.clone()).or_insert(SkuRow { available: None, attributes });
            own.available = own.available.max(offer.is_in_stock);
        }
        // A variant without a SKU can't be in the catalog. The others then stand for the whole product.
        if !has_all_skus {
            item.skus.values_mut().for_each(|sku| {
                *sku = SkuRow { available: is_in_stock, attributes: BTreeMap::new() }
            });
        }
        if item.skus.keys().eq([&item.item]) {
            item.skus.clear();
        }
        if let Some(sku) = group.parent_sku().filter(|sku| {
            **sku != item.item && !item.skus.is_empty() && groups.is_sku_of(sku, &item.item)
        }) {
            item.skus
                .entry(sku.clone())
                .or_insert(SkuRow { available: Some(false), attributes: BTreeMap::new() });
        }
        item.available &= is_in_stock != Some(false);
        if is_in_stock.is_some() && item.skus.is_empty() {
            item.is_listed = Some(item.available);
        } else if is_in_stock.is_some() && !self.is_partial {
            item.is_listed.get_or_insert(true);
        }
    }
}
