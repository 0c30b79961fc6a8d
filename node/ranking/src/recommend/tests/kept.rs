//! Tests that what rankings keep changes no answer.

use bailiwick_ann::{Metric, VectorSpace};
use bailiwick_core::policy::GlobalPrivacyControl;
use serde_json::json;

use super::*;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::{CachedHistory, PopularItems};

/// Asks with what earlier requests have kept, and without it.
fn rank_twice(
    catalog: &ItemCatalog,
    history: &CachedHistory,
    popular: &PopularItems,
    decision: &Decision,
    asked: serde_json::Value,
    counts: &[(ItemId, f64)],
) -> [RankingResult; 2] {
    let query = validate::validate_recommend_request(from_json(asked)).unwrap();
    let location = "US".parse().unwrap();
    let fresh = || request(decision, &query, &location, history, counts, 0);
    [RecommendationInput { history, popular, ..fresh() }, fresh()]
        .map(|request| recommend_items(&request, &catalog.view()))
}

#[test]
fn random_requests_get_the_answers_that_nothing_kept_would_give() {
    let vectors = Matrix::from_seed(ITEMS as usize, 8, 9);
    let describe = |number: u32| v1::Item {
        category: vec![format!("c{}", number % 7)],
        creator: Some(format!("maker {}", number % 31)),
        min_age: if number.is_multiple_of(9) { 18 } else { 0 },
        vector: vectors.row(number as usize).unwrap().to_vec(),
        ..item(number)
    };
    let space = VectorSpace::new("default", 8, Metric::Cosine).unwrap();
    let catalog = ItemCatalog::standalone(Some(&space), (0..ITEMS).map(describe).collect());
    let counts: Vec<_> = (0..60).map(|at| (name(at * 5), f64::from(100 - at))).collect();
    let popular = PopularItems::from(counts.clone());
    let histories = [3, 40].map(|step| liked(&(0..300).step_by(step).collect::<Vec<_>>()).into());
    let refusing = RequestFacts { gpc: GlobalPrivacyControl::Sent, ..agreeing() };
    let decisions = [agreeing(), refusing].map(decided);
    for number in 0..600 {
        match number {
            150 => catalog.serve_lists(Arc::new(two_series())),
            300 => serve_model(&catalog, 5),
            450 => {
                catalog.serve_lists(Arc::new(ServedLists { blends: Blends::default(), ..lists() }))
            }
            _ => {}
        }
        let draw = |stream, bound| CounterRng::new(number).draw_below(stream, bound) as usize;
        let items = |stream, most| {
            let one = |at| name(draw(100 * stream + at as u64, ITEMS.into()) as u32);
            (0..draw(stream, most)).map(one).collect::<Vec<_>>()
        };
        let row = ["for_you", "for_you", "related", "similar", "popular"][draw(3, 5)];
        let asked = json!({
            "row": row, "limit": 1 + draw(4, 40), "exclude": items(1, 90), "session": items(2, 3),
            "context": {"item": items(5, 2).pop(), "category": format!("c{}", draw(6, 7))},
        });
        let history = &histories[draw(7, 2)];
        let decision = &decisions[draw(8, 10) / 9];
        let [kept, fresh] = rank_twice(&catalog, history, &popular, decision, asked, &counts);
        assert!(kept == fresh && !kept.items.is_empty(), "request {number}");
    }
    assert!(histories.iter().any(|history: &CachedHistory| history.count_derived_bytes() > 1000));
}

#[test]
fn a_new_item_at_the_index_of_a_deleted_one_is_neither_seen_nor_popular() {
    let mut replica = CatalogReplica::new();
    replica.put_items([item(1), item(2)]);
    let counts = [(name(1), 5.0)];
    let decision = decided(agreeing());
    let history = liked(&[1]).into();
    let popular = counts.to_vec().into();
    let rank = |replica: &CatalogReplica| {
        rank_twice(&replica.catalog, &history, &popular, &decision, json!({}), &counts)
    };
    assert_eq!(rank(&replica)[0].items.len(), 1);
    replica.delete_item(name(1).as_str());
    replica.put_items([item(3)]);
    let [kept, fresh] = rank(&replica);
    assert!(kept == fresh && kept.items.len() == 2);
}

#[test]
fn a_change_of_price_or_stock_keeps_the_cache_and_shows_no_wrong_item() {
    let vectors = Matrix::from_seed(ITEMS as usize, 8, 9);
    let mut replica = CatalogReplica::new();
    replica.put_items((0..ITEMS).map(|number| v1::Item {
        vector: vectors.row(number as usize).unwrap().to_vec(),
        ..item(number)
    }));
    let revision = replica.catalog.view().content_revision();
    let change_count = replica.catalog.view().change_count();
    let history = liked(&[1, 2, 3]).into();
    let cheap = json!({"filter": {"attributes": {"price": {"max": 5}}}});
    let best = rank_cached(&replica, &history, json!({}))[0];
    let id = replica.catalog.view().metadata(best).unwrap().id.to_string();
    assert!(rank_cached(&replica, &history, cheap.clone()).is_empty());

    for (price, is_available) in [(3, true), (3, false), (3, true), (9, true)] {
        let change = json!({"item": id, "available": is_available, "attributes": {"price": price}});
        assert_eq!(replica.patch_item(change), None);
        assert_eq!(rank_cached(&replica, &history, json!({})).contains(&best), is_available);
        assert_eq!(
            rank_cached(&replica, &history, cheap.clone()) == [best],
            is_available && price <= 5
        );
    }
    assert_eq!(replica.catalog.view().content_revision(), revision);
    assert_eq!(replica.catalog.view().change_count(), change_count);
    for change in [
        json!({"title": "Other"}),
        json!({"sensitive": ["health"]}),
        json!({"vector": [0]}),
        json!({"language": "sv"}),
        json!({"former_ids": ["earlier"]}),
    ] {
        let before = replica.catalog.view().content_revision();
        let count_before = replica.catalog.view().change_count();
        let mut change = change;
        change["item"] = id.as_str().into();
        assert_eq!(replica.patch_item(change), None);
        assert!(replica.catalog.view().content_revision() > before);
        assert!(replica.catalog.view().change_count() > count_before);
    }
}

/// Returns the result for a cached history, which must equal that for a fresh one.
fn rank_cached(
    replica: &CatalogReplica,
    history: &CachedHistory,
    asked: serde_json::Value,
) -> Vec<u32> {
    let decision = decided(agreeing());
    let popular = PopularItems::default();
    let [kept, fresh] = rank_twice(&replica.catalog, history, &popular, &decision, asked, &[]);
    assert!(kept == fresh);
    kept.items.iter().map(|item| item.index).collect()
}
