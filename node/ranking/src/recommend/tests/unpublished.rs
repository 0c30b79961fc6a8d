//! To a visitor, a catalog with an item that is not published yet equals one without it.

use bailiwick_proto::validate::AttributeAccess::{self, Full, Public};
use serde_json::{Value, json};

use super::*;
use crate::catalog::read::read_item;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::{CachedHistory, PastInteraction, build_notices};

const BEFORE_LAUNCH: UnixMillis = UnixMillis(1000);
const LAUNCH: UnixMillis = UnixMillis(60_000);

fn stock_shop(has_secret: bool) -> CatalogReplica {
    let mut items = Vec::new();
    for (number, title) in ["Road bike", "City bike", "Bell", "Lamp"].iter().enumerate() {
        items.push(json!({"item": number.to_string(), "title": title, "category": ["bikes"]}));
    }
    if has_secret {
        items.push(json!({
            "item": "secret", "title": "Secret road bike", "category": ["bikes"], "skus": ["secret-large"],
            "published_at": "1970-01-01T00:01:00Z",
        }));
    }
    let mut shop = CatalogReplica::new();
    shop.put_items(items.into_iter().map(from_json));
    shop
}

fn like_secret() -> CachedHistory {
    let like = PastInteraction {
        item: "secret".parse().unwrap(),
        kind: "like".parse().unwrap(),
        weight: 1.0,
        at: BEFORE_LAUNCH,
        other_kinds: Default::default(),
        purchase_times: Default::default(),
        progress: None,
    };
    UserHistory { explicit: vec![like], ..UserHistory::default() }.into()
}

/// Names the item in each way that a caller has.
fn observe(
    shop: &CatalogReplica,
    history: &CachedHistory,
    access: AttributeAccess,
    now: UnixMillis,
) -> Vec<Value> {
    let catalog = shop.catalog.view_for(access, now);
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let mut answers = Vec::new();
    for asked in [
        json!({}),
        json!({"row": "similar", "context": {"item": "secret"}}),
        json!({"row": "cart", "context": {"items": ["secret-large"]}}),
        json!({"session": ["secret"]}),
        json!({"candidates": ["secret", "1"]}),
    ] {
        let query = validate::validate_recommend_request(from_json(asked)).unwrap();
        let plain = request(&decision, &query, &location, history, &[], 0);
        let request = RecommendationInput { history, now, ..plain };
        let ranking = recommend_items(&request, &catalog);
        let texts = TextCatalog::default();
        let items = items_to_proto(&ranking, &catalog, history, request.disclosure, &query, &texts);
        answers
            .push(json!({"items": items, "notices": build_notices(&request, &catalog, &ranking)}));
    }
    for id in ["secret", "secret-large"] {
        let item = read_item(&shop.group.reader(), &id.parse().unwrap(), access, now);
        answers.push(json!(item.unwrap()));
    }
    answers
}

#[test]
fn a_visitor_cannot_tell_an_item_before_its_launch_from_an_unknown_one() {
    let shop = stock_shop(true);
    let history = like_secret();
    let of_staff = observe(&shop, &history, Full, BEFORE_LAUNCH);
    let of_visitor = observe(&shop, &history, Public, BEFORE_LAUNCH);
    assert_eq!(of_visitor, observe(&stock_shop(false), &like_secret(), Public, BEFORE_LAUNCH));
    for (of_staff, of_visitor) in of_staff.iter().zip(&of_visitor) {
        assert_ne!(of_staff, of_visitor);
    }
    assert_eq!(
        observe(&shop, &history, Public, LAUNCH),
        observe(&shop, &like_secret(), Full, LAUNCH)
    );
}
