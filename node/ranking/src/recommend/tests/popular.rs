//! Tests that every part of a catalog has its best sellers.

use bailiwick_learning::{DomainSales, ItemSales, PopularItem, PopularList};
use serde_json::{Value, json};

use super::*;
use crate::recommend::{PopularItems, build_notices};

const ARTICLES: u32 = 1050;

/// Asks two sites in one catalog. Each article has more viewers than the last three of 40 jobs, which have 22 to 24.
fn ask_sites(asked: Value, thresholds: PrivacyThresholds) -> (Vec<u32>, Vec<String>) {
    let describe = |number: u32| {
        let site = if number < ARTICLES { "news" } else { "jobs" };
        v1::Item { category: vec![site.to_owned()], ..item(number) }
    };
    let catalog = ItemCatalog::standalone(None, (0..ARTICLES + 40).map(describe).collect());
    let count = |item, users: u32| PopularItem {
        item,
        users,
        weight: users.into(),
        added_weight: 0.0,
        played_share: None,
    };
    let jobs = (22..25).map(|users| count(ARTICLES + 15 + users, users));
    let popular =
        PopularList::new((0..ARTICLES).map(|item| count(item, 9000)).chain(jobs).collect());
    catalog.serve_lists(Arc::new(ServedLists {
        numbering: Arc::new(ItemNumbering::new((0..ARTICLES + 40).map(name).collect())),
        lists: DomainLists { popular, ..DomainLists::default() },
        ..ServedLists::default()
    }));
    let catalog = catalog.view();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let query = validate::validate_recommend_request(from_json(asked)).unwrap();
    let history = UserHistory::default();
    let counted = (0..1000).map(|item| (name(item), 9000.0)).collect();
    let request = RecommendationInput {
        popular: &PopularItems::new(Some(counted), thresholds),
        thresholds,
        ..request(&decision, &query, &location, &history, &[], 0)
    };
    let ranking = recommend_items(&request, &catalog);
    let notices = build_notices(&request, &catalog, &ranking).into_iter().map(|notice| notice.text);
    (list_ids(&catalog, &ranking).iter().map(|id| id.parse().unwrap()).collect(), notices.collect())
}

#[test]
fn a_small_site_beside_a_large_one_has_its_own_best_sellers() {
    for asked in [
        json!({"row": "popular", "filter": {"category": ["jobs"]}, "fill": false}),
        json!({"row": "popular", "context": {"category": "jobs"}, "limit": 3}),
        json!({"filter": {"category": ["jobs"]}, "limit": 3}),
        json!({"context": {"category": "jobs"}, "limit": 3}),
    ] {
        let answer = ask_sites(asked.clone(), PrivacyThresholds::default());
        assert_eq!(answer, (vec![1089, 1088, 1087], vec![]), "{asked}");
    }
}

#[test]
fn a_visitor_s_higher_floor_holds_for_the_small_site_too_and_the_notice_says_why() {
    let asked = json!({"row": "popular", "filter": {"category": ["jobs"]}, "fill": false});
    let thresholds = |k_min| PrivacyThresholds { k_min, ..PrivacyThresholds::default() };
    assert_eq!(ask_sites(asked.clone(), thresholds(24)).0, [1089]);
    let (items, notices) = ask_sites(asked, thresholds(25));
    assert!(items.is_empty() && notices[0].contains("25 users or more are all filtered out"));
}

/// Returns the row `popular` of three items, whose counters have the weights 30, 25 and 20.
fn rank_three_items(lists: DomainLists) -> Vec<String> {
    let catalog = ItemCatalog::standalone(None, (0..3).map(item).collect());
    let numbering = Arc::new(ItemNumbering::new((0..3).map(name).collect()));
    catalog.serve_lists(Arc::new(ServedLists { numbering, lists, ..ServedLists::default() }));
    let catalog = catalog.view();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let query = validate::validate_recommend_request(from_json(json!({"row": "popular"}))).unwrap();
    let history = UserHistory::default();
    let counted = (0..3).map(name).zip([30.0, 25.0, 20.0]).collect();
    let request = RecommendationInput {
        popular: &PopularItems::new(Some(counted), PrivacyThresholds::default()),
        ..request(&decision, &query, &location, &history, &[], 0)
    };
    let ids = list_ids(&catalog, &recommend_items(&request, &catalog));
    ids.iter().map(ToString::to_string).collect()
}

#[test]
fn a_classic_rises_by_the_weight_that_its_counter_lacks_and_a_stopped_item_sinks() {
    let names = |items: [u32; 3]| items.map(|item| name(item).to_string());
    assert_eq!(rank_three_items(DomainLists::default()), names([0, 1, 2]));

    let classic =
        PopularItem { item: 2, users: 90, weight: 80.0, added_weight: 60.0, played_share: None };
    let popular = PopularList::new(vec![classic]);
    assert_eq!(
        rank_three_items(DomainLists { popular, ..DomainLists::default() }),
        names([2, 0, 1])
    );

    let sell = |recent| ItemSales { buyers: 100, recent, weight: 30.0, repeat_rate: 0.0 };
    let sales = DomainSales::from_items([0.1, 25.0, 20.0].map(sell).into());
    assert_eq!(rank_three_items(DomainLists { sales, ..DomainLists::default() }), names([1, 2, 0]));
}
