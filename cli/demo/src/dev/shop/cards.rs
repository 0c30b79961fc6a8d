//! Turns the items of the catalog into cards and into the head of a product page.

use bailiwick_pages::shop::{ItemCard, ProductDetails};
use bailiwick_proto::v1;
use futures::future::join_all;

use super::aisle::ShopPage;
use super::covers;
use super::visit::ShopVisit;

pub(super) async fn fetch_cards(
    visit: &ShopVisit<'_>,
    ids: impl IntoIterator<Item = &String>,
) -> Vec<ItemCard> {
    let items = join_all(ids.into_iter().map(|id| visit.fetch_item(id))).await;
    items.iter().map(|item| build_card(visit, item)).collect()
}

pub(super) async fn fetch_product(visit: &ShopVisit<'_>, id: &str) -> ProductDetails {
    let item = visit.fetch_item(id).await;
    let lists = item
        .typed_attributes
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.list.as_ref()?.texts.join(", "))));
    ProductDetails {
        card: build_card(visit, &item),
        facts: item
            .creator
            .iter()
            .map(|creator| ("by".to_owned(), creator.clone()))
            .chain(lists)
            .collect(),
        link: find_web_address(&item, "link"),
        is_available: item.available != Some(false),
        description: item.description.unwrap_or_default(),
    }
}

fn build_card(visit: &ShopVisit<'_>, item: &v1::Item) -> ItemCard {
    ItemCard {
        item: item.item.clone(),
        title: item.title.clone(),
        address: visit.format_address(ShopPage::Product(item.item.clone())),
        category: name_category(item),
        cover: find_web_address(item, "image").or_else(|| covers::choose_cover(item)),
        price: format_price(item),
        ..ItemCard::default()
    }
}

/// Returns the shop's own word for the kind of product, or else the last level of its category's path.
fn name_category(item: &v1::Item) -> String {
    item.attributes.get("type").or(item.category.last()).cloned().unwrap_or_default()
}

fn format_price(item: &v1::Item) -> Option<String> {
    let Some(price) = item.typed_attributes.get("price").and_then(|price| price.number) else {
        return item.attributes.get("price").cloned();
    };
    Some(match item.attributes.get("currency") {
        Some(currency) => format!("{price:.2} {currency}"),
        None => format!("{price:.2}"),
    })
}

/// Returns an attribute if it is an address on the web. A browser might run any other.
fn find_web_address(item: &v1::Item, attribute: &str) -> Option<String> {
    let address = item.attributes.get(attribute)?;
    ["https://", "http://"]
        .iter()
        .any(|scheme| address.starts_with(scheme))
        .then(|| address.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_has_the_narrowest_category_and_the_currency() {
        let item = v1::Item {
            category: vec!["Sporting Goods".into(), "Camping".into(), "Tents".into()],
            attributes: [("currency".into(), "EUR".into())].into(),
            typed_attributes: [("price".to_owned(), 12.5_f64.into())].into(),
            ..v1::Item::default()
        };
        assert_eq!(name_category(&item), "Tents");
        assert_eq!(format_price(&item).unwrap(), "12.50 EUR");
    }

    #[test]
    fn a_script_is_no_picture_and_no_link() {
        for (address, is_shown) in [
            ("https://shop.example/a.png", true),
            ("javascript:alert(1)", false),
            ("data:text/html,a", false),
        ] {
            let item = v1::Item {
                attributes: [("image".into(), address.into())].into(),
                ..v1::Item::default()
            };
            assert_eq!(find_web_address(&item, "image").is_some(), is_shown, "{address}");
        }
    }
}
