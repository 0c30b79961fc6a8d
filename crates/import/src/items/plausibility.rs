//! Warns of a catalog that was read without an error, and is probably wrong all the same.

use super::{ItemRow, ItemValue};
use crate::report::warn_of_zero_prices;

/// The prices and the pictures of a file's items.
#[derive(Default)]
pub(super) struct CatalogSurvey {
    prices: u64,
    zero_prices: u64,
    pictures: u64,
    odd_pictures: u64,
}

impl CatalogSurvey {
    pub(super) fn add_item(&mut self, item: &ItemRow) {
        if let Some(Some(ItemValue::Number(price))) = item.attributes.get("price") {
            self.prices += 1;
            self.zero_prices += u64::from(*price == 0.0);
        }
        if let Some(Some(ItemValue::Text(picture))) = item.attributes.get("image") {
            self.pictures += 1;
            self.odd_pictures += u64::from(!picture.starts_with('/') && !picture.contains("://"));
        }
    }

    pub(super) fn list_warnings(&self) -> Vec<String> {
        let Self { prices, zero_prices, pictures, odd_pictures } = *self;
        let mut warnings = Vec::from_iter(warn_of_zero_prices(zero_prices, prices));
        if 2 * odd_pictures > pictures {
            warnings.push(format!(
                "{odd_pictures} of {pictures} pictures are no web addresses, so pages can't show them; name a column of addresses with --column image=NAME"
            ));
        }
        warnings
    }
}
