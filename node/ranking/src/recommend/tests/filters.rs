//! For any catalog and filter, every item of a slate passes, and a slate is short only if too few pass.

use std::collections::BTreeMap;

use bailiwick_testseed::properties::prop::collection::vec;
use bailiwick_testseed::properties::prop::sample::{select, subsequence};
use bailiwick_testseed::properties::*;
use serde_json::{Value, json};

use super::*;
use crate::catalog::testing::CatalogReplica;

const TAGS: [&str; 4] = ["eco", "sale", "wool", "kids"];

#[derive(Debug, Clone)]
struct Product {
    price: Option<u8>,
    has_price_as_text: bool,
    tags: Vec<&'static str>,
    category: &'static str,
    is_available: bool,
}

#[derive(Debug, Clone)]
struct Wish {
    prices: Option<(u8, u8)>,
    operator: &'static str,
    tags: Vec<&'static str>,
    categories: Vec<&'static str>,
    row: &'static str,
    limit: usize,
}

fn any_product() -> impl Strategy<Value = Product> {
    let parts = (
        prop::option::of(0..50_u8),
        any::<bool>(),
        subsequence(&TAGS[..], 0..=3),
        select(&["a", "b", "c"][..]),
        prop::bool::weighted(0.9),
    );
    parts.prop_map(|(price, has_price_as_text, tags, category, is_available)| Product {
        price,
        has_price_as_text,
        tags,
        category,
        is_available,
    })
}

fn any_wish() -> impl Strategy<Value = Wish> {
    let rows =
        select(&["for_you", "similar", "together", "cart", "popular", "trending", "new"][..]);
    let parts = (
        prop::option::of((0..50_u8, 0..30_u8)),
        select(&["any", "all", "not"][..]),
        subsequence(&TAGS[..], 0..=2),
        subsequence(&["a", "b", "z"][..], 0..=2),
        rows,
        1..60_usize,
    );
    parts.prop_map(|(prices, operator, tags, categories, row, limit)| Wish {
        prices: prices.map(|(min, width)| (min, min + width)),
        operator,
        tags,
        categories,
        row,
        limit,
    })
}

impl Product {
    fn to_change(&self, number: u32) -> Value {
        let price = if self.has_price_as_text {
            json!(self.price.map(|price| price.to_string()))
        } else {
            json!(self.price)
        };
        json!({"item": name(number).as_str(), "category": [self.category], "available": self.is_available,
               "attributes": {"price": price, "tags": self.tags}})
    }
}

impl Wish {
    fn to_request(&self) -> v1::RecommendRequest {
        let mut filter = json!({"category": self.categories});
        if let Some((min, max)) = self.prices {
            filter["attributes"]["price"] = json!({"min": min, "max": max});
        }
        if !self.tags.is_empty() {
            filter["attributes"]["tags"][self.operator] = json!(self.tags);
        }
        from_json(
            json!({"row": self.row, "limit": self.limit, "filter": filter, "hide": [], "fill": true, "context": {"item": "0000"}}),
        )
    }

    fn is_met_by(&self, product: &Product) -> bool {
        let shared = self.tags.iter().filter(|tag| product.tags.contains(tag)).count();
        let has_tags = match self.operator {
            "any" => shared > 0 || self.tags.is_empty(),
            "all" => shared == self.tags.len(),
            _ => shared == 0,
        };
        let has_price =
            |(min, max)| product.price.is_some_and(|price| (min..=max).contains(&price));
        product.is_available
            && has_tags
            && self.prices.is_none_or(has_price)
            && (self.categories.is_empty() || self.categories.contains(&product.category))
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The same filters are asked again after changes, so their kept bitmaps are checked too.
    #[test]
    fn a_slate_has_only_what_passes_and_all_of_it_that_fits(
        products in vec(any_product(), 1..300),
        changes in vec((0..320_u32, prop::option::of(any_product())), 0..40),
        wishes in vec(any_wish(), 8),
    ) {
        let mut replica = CatalogReplica::new();
        let mut products: BTreeMap<_, _> = (0..).zip(products).collect();
        replica.put_items(products.iter().map(|(number, product)| from_json(product.to_change(*number))));
        serve_model(&replica.catalog, 5);
        replica.catalog.serve_lists(Arc::new(two_series()));
        for changes in [&[][..], &changes] {
            for (number, product) in changes {
                if let Some(product) = product {
                    let mut change = product.to_change(*number);
                    change["create"] = true.into();
                    prop_assert_eq!(replica.patch_item(change), None);
                    products.insert(*number, product.clone());
                } else if products.remove(number).is_some() {
                    replica.delete_item(name(*number).as_str());
                }
            }
            let catalog = replica.catalog.view();
            for wish in &wishes {
                let passing = products.iter().filter(|(number, product)| **number != 0 && wish.is_met_by(product));
                let passing: BTreeSet<_> = passing.map(|(number, _)| name(*number).to_string()).collect();
                let shown: BTreeSet<_> = list_ids(&catalog, &answer(&catalog, &liked(&[3, 110]), wish.to_request())).into_iter().collect();
                prop_assert!(shown.is_subset(&passing), "{wish:?}");
                prop_assert_eq!(shown.len(), passing.len().min(wish.limit), "{:?}", wish);
            }
        }
    }
}
