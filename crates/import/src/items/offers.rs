//! Reads what a row offers: its stock, price and options. Also joins a product's offers into its attributes and SKUs.

use std::collections::BTreeMap;

use super::prices::REGULAR_PRICE;
use super::variants::{Offer, ProductGroup, ProductGroups};
use super::{ItemLayout, ItemRow, ItemValue, SkuRow};
use crate::RowReport;
use crate::formats::{LIST_SEPARATOR, RowCells};
use crate::values::text::to_plain_text;

/// Of a product with more SKUs, only the stock of each is kept. Their attributes might not fit into one item.
const DESCRIBED_SKUS_MAX: usize = 250;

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
    pub(super) fn read_offer(
        &self,
        cells: &RowCells<'_>,
        sku: Option<&String>,
    ) -> Result<Offer, String> {
        let (price, regular_price) = self.read_prices(cells);
        let offer = Offer {
            sku: sku.cloned(),
            is_in_stock: None,
            price,
            currency: price.and_then(|_| self.read_currency(cells)),
            regular_price,
            options: self.read_options(cells),
        };
        Ok(Offer { is_in_stock: self.read_stock(cells, offer != Offer::default())?, ..offer })
    }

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
        let cheapest = on_sale()
            .filter_map(|offer| Some((offer.price?, offer.regular_price)))
            .min_by(|one, other| one.0.total_cmp(&other.0));
        let price = cheapest.map(|(price, _)| price);
        // A list of prices may name only some SKUs, so it says nothing of their product.
        let names_sku = |offer: &Offer| offer.sku.as_ref().is_some_and(|sku| *sku != item.item);
        let is_about_skus =
            self.is_partial && offers.len() <= DESCRIBED_SKUS_MAX && offers.iter().all(names_sku);
        if !is_about_skus {
            item.attributes.extend(collect_options(on_sale()));
            item.attributes
                .extend(price.map(|price| ("price".to_owned(), Some(ItemValue::Number(price)))));
            let currency = on_sale().find(|offer| offer.price == price).and_then(|it| it.currency);
            if let Some(code) = currency {
                item.attributes
                    .entry("currency".into())
                    .or_insert(Some(ItemValue::Text(code.into())));
            }
            if let Some((_, regular)) = cheapest
                && self.has_regular_prices()
            {
                item.attributes.insert(REGULAR_PRICE.to_owned(), regular.map(ItemValue::Number));
            }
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
                if has_prices && let Some(own) = offer.price {
                    attributes.extend([("price".to_owned(), Some(ItemValue::Number(own)))]);
                }
            }
            let own =
                item.skus.entry(sku.clone()).or_insert(SkuRow { available: None, attributes });
            own.available = own.available.max(offer.is_in_stock);
        }
        // A variant without a SKU can't be in the catalog. The others then stand for the whole product.
        if !has_all_skus {
            for sku in item.skus.values_mut() {
                *sku = SkuRow { available: is_in_stock, attributes: BTreeMap::new() };
            }
        }
        settle_own_sku(item, group, groups);
        self.apply_stock(item, is_in_stock, remarks);
    }
}

/// Drops a SKU that only repeats the item's id. Adds the SKU of a product of which only the variants can be bought.
fn settle_own_sku(item: &mut ItemRow, group: &ProductGroup, groups: &ProductGroups) {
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
}
