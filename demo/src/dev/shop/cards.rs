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
    let price = item.typed_attributes.get("price").and_then(|price| price.number);
    let price = price.map(|price| format!("{price:.2}")).or(item.attributes.get("price").cloned());
    ItemCard {
        item: item.item.clone(),
        title: item.title.clone(),
        address: visit.format_address(ShopPage::Product(item.item.clone())),
        category: item.category.get(..2).unwrap_or(&item.category).join(" · "),
        cover: find_web_address(item, "image").or_else(|| covers::choose_cover(item)),
        price,
        ..ItemCard::default()
    }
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
