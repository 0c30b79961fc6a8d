//! The page that a visitor is on, with the cart and the price range. All of it is in the URL.

use bailiwick_core::limits::CART_ITEMS_MAX;
use serde_json::{Value, json};

use super::ShopError;
use super::form::FormFields;

/// The rows that the home page offers, with their labels.
pub(super) const HOME_ROWS: [(&str, &str); 5] = [
    ("for_you", "For you"),
    ("popular", "Popular"),
    ("trending", "Trending"),
    ("new", "New"),
    ("again", "Again"),
];
const HOME_ROW_LENGTH: u32 = 12;
const SHORT_ROW_LENGTH: u32 = 6;

#[derive(Clone, PartialEq)]
pub(super) enum ShopPage {
    /// The home page, with the name of its row.
    Home(String),
    Product(String),
    Cart,
}

#[derive(Clone)]
pub(super) struct Aisle {
    pub(super) page: ShopPage,
    pub(super) cart: Vec<String>,
    pub(super) price_min: Option<f64>,
    pub(super) price_max: Option<f64>,
}

/// Reads one end of the price range. An empty field sets no limit.
fn read_price(query: &FormFields, name: &str) -> Result<Option<f64>, ShopError> {
    let Some(text) = query.get(name).filter(|text| !text.is_empty()) else { return Ok(None) };
    match text.parse::<f64>() {
        Ok(price) if price.is_finite() => Ok(Some(price)),
        _ => Err(ShopError::BadPrices),
    }
}

impl Aisle {
    /// Reads the URL, and applies a click on the cart's buttons. Adding an item leads to the cart.
    pub(super) fn read(query: &FormFields, form: &FormFields) -> Result<Self, ShopError> {
        let page = match (query.get("item"), query.get("row")) {
            _ if form.get("cart").is_some() => ShopPage::Cart,
            (Some(item), _) => ShopPage::Product(item.to_owned()),
            (None, Some("cart")) => ShopPage::Cart,
            (None, row) => ShopPage::Home(row.unwrap_or("for_you").to_owned()),
        };
        let clicked = [form.get("cart"), form.get("undo")];
        let untouched = query.get_all("cart").filter(|item| !clicked.contains(&Some(*item)));
        let cart = untouched.chain(form.get("cart"));
        let price_min = read_price(query, "min")?;
        let price_max = read_price(query, "max")?;
        if price_min.zip(price_max).is_some_and(|(min, max)| min > max) {
            return Err(ShopError::BadPrices);
        }
        let cart = cart.take(CART_ITEMS_MAX).map(str::to_owned).collect();
        Ok(Self { page, cart, price_min, price_max })
    }

    pub(super) fn with_page(&self, page: ShopPage) -> Self {
        Self { page, ..self.clone() }
    }

    /// Returns the fields of the URL.
    pub(super) fn list_fields(&self) -> Vec<(&'static str, String)> {
        let page = match &self.page {
            ShopPage::Home(row) if row == "for_you" => None,
            ShopPage::Home(row) => Some(("row", row.clone())),
            ShopPage::Product(item) => Some(("item", item.clone())),
            ShopPage::Cart => Some(("row", "cart".to_owned())),
        };
        let prices = [("min", self.price_min), ("max", self.price_max)];
        (page.into_iter())
            .chain(self.cart.iter().map(|item| ("cart", item.clone())))
            .chain(prices.into_iter().filter_map(|(name, price)| Some((name, price?.to_string()))))
            .collect()
    }

    /// Returns the heading and the request of each row on the page.
    pub(super) fn list_requests(&self) -> Vec<(&'static str, Value)> {
        let bounds = [("min", self.price_min), ("max", self.price_max)].into_iter();
        let price: Value = bounds.filter_map(|(name, price)| Some((name, price?))).collect();
        let filtered = |mut request: Value| {
            if self.price_min.or(self.price_max).is_some() {
                set_field(&mut request, "filter", json!({"attributes": {"price": price}}));
            }
            request
        };
        let short_row = |row, context| {
            filtered(json!({"row": row, "context": context, "limit": SHORT_ROW_LENGTH}))
        };
        match &self.page {
            ShopPage::Home(row) => {
                vec![("", filtered(json!({"row": row, "limit": HOME_ROW_LENGTH})))]
            }
            ShopPage::Product(item) => vec![
                ("Similar", short_row("similar", json!({"item": item}))),
                ("Bought together", short_row("together", json!({"item": item}))),
            ],
            ShopPage::Cart => {
                vec![("Goes with your cart", short_row("cart", json!({"items": self.cart})))]
            }
        }
    }
}

/// Sets a field of a request, which is a JSON object.
pub(super) fn set_field(request: &mut Value, name: &str, value: impl Into<Value>) {
    if let Some(fields) = request.as_object_mut() {
        fields.insert(name.to_owned(), value.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(query: &str, form: &str) -> Result<Aisle, ShopError> {
        Aisle::read(&FormFields::parse(query.as_bytes()), &FormFields::parse(form.as_bytes()))
    }

    #[test]
    fn the_cart_holds_an_item_once() {
        assert_eq!(read("cart=a&cart=b", "cart=a").unwrap().cart, ["b", "a"]);
        assert_eq!(read("cart=a&cart=b", "undo=a").unwrap().cart, ["b"]);
    }

    #[test]
    fn adding_an_item_leads_to_the_cart() {
        assert!(matches!(read("item=a", "cart=a").unwrap().page, ShopPage::Cart));
    }

    #[test]
    fn a_price_range_filters_every_row() {
        for (_, request) in read("item=tent&min=&max=20.5", "").unwrap().list_requests() {
            assert_eq!(request["filter"], json!({"attributes": {"price": {"max": 20.5}}}));
        }
        assert!(["min=9&max=1", "min=cheap", "max=NaN"].iter().all(|bad| read(bad, "").is_err()));
    }
}
