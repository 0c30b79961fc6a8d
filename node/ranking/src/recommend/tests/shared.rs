//! Tests of the slates that requests without a history share.

use std::cell::Cell;

use bailiwick_core::policy::PersonalizationToggle;
use serde_json::{Value, json};

use super::*;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::shared::find_shared_slate;
use crate::recommend::{CachedHistory, PopularItems, rank_catalog};

/// A shop whose best sellers are the items from 200 on, and one visitor.
struct ShopVisit {
    replica: CatalogReplica,
    popular: PopularItems,
    history: CachedHistory,
    facts: RequestFacts,
    location: &'static str,
    age_min: u8,
    now: UnixMillis,
}

impl ShopVisit {
    fn new() -> Self {
        let mut replica = CatalogReplica::new();
        replica.put_items(
            (0..ITEMS).map(|number| v1::Item {
                category: vec![format!("c{}", number / 4)],
                ..item(number)
            }),
        );
        replica.catalog.serve_lists(Arc::new(two_series()));
        let counts: Vec<_> = (0..60).map(|at| (name(200 + at), f64::from(100 - at))).collect();
        Self {
            replica,
            popular: counts.into(),
            history: CachedHistory::default(),
            facts: agreeing(),
            location: "US",
            age_min: 18,
            now: UnixMillis(1900),
        }
    }

    fn with_input<T>(
        &self,
        asked: Value,
        run: impl Fn(&RecommendationInput<'_>, &CatalogView<'_>) -> T,
    ) -> T {
        let query = validate::validate_recommend_request(from_json(asked)).unwrap();
        let decision = decided(self.facts);
        let location = self.location.parse().unwrap();
        let input = RecommendationInput {
            history: &self.history,
            popular: &self.popular,
            age_min: self.age_min,
            now: self.now,
            exploration_share_max: Ratio::ZERO,
            ..request(&decision, &query, &location, &self.history, &[], 0)
        };
        run(&input, &self.replica.catalog.view())
    }

    fn find_first(&self, asked: Value) -> String {
        self.with_input(asked, |input, catalog| {
            list_ids(catalog, &recommend_items(input, catalog)).remove(0)
        })
    }

    fn change_item(&mut self, change: Value) {
        assert_eq!(self.replica.patch_item(change), None);
    }
}

#[test]
fn equal_requests_are_ranked_once_and_personal_ones_share_nothing() {
    let visit = ShopVisit::new();
    let rankings = Cell::new(0);
    let is_shared = |asked| {
        visit.with_input(asked, |input, catalog| {
            let rank = |input: &RecommendationInput<'_>| {
                rankings.set(rankings.get() + 1);
                rank_catalog(input, catalog)
            };
            find_shared_slate(input, catalog, &rank).is_some()
        })
    };
    assert!(is_shared(json!({"exclude": ["0007"]})) && is_shared(json!({})));
    for asked in [
        json!({"exclude": ["0201"]}),
        json!({"session": ["0007"]}),
        json!({"candidates": ["0007"]}),
        json!({"context": {"item": "0007"}}),
        json!({"context": {"query": "tent"}}),
    ] {
        assert!(!is_shared(asked.clone()), "{asked}");
    }
    assert_eq!(rankings.get(), 1);
}

#[test]
fn a_sold_out_item_a_block_an_event_and_a_refusal_each_change_the_very_next_answer() {
    let mut visit = ShopVisit::new();
    assert_eq!(visit.find_first(json!({})), "0200");
    visit.change_item(json!({"item": "0200", "available": false}));
    assert_eq!(visit.find_first(json!({})), "0201");
    let blocked = vec![name(201)];
    visit.history = UserHistory { blocked: blocked.clone(), ..UserHistory::default() }.into();
    assert_eq!(visit.find_first(json!({})), "0202");
    let behavior = vec![PastInteraction::new(name(5), EventKind::View, 1.0, visit.now)];
    visit.history = UserHistory { blocked, behavior, ..UserHistory::default() }.into();
    let personal = visit.find_first(json!({}));
    visit.change_item(json!({"item": personal, "available": false}));
    let next = visit.find_first(json!({}));
    assert!(next != personal && [next, personal].iter().all(|id| id.as_str() < "0030"));
    visit.facts = RequestFacts { toggle: PersonalizationToggle::Off, ..agreeing() };
    assert_eq!(visit.find_first(json!({})), "0202");
}

#[test]
fn an_item_that_another_location_bars_stays_out() {
    let mut visit = ShopVisit::new();
    visit.change_item(json!({"item": "0200", "barred_in": ["DE"]}));
    assert_eq!(visit.find_first(json!({})), "0200");
    let other_locations = &["EU-DE".parse().unwrap()];
    let ids = visit.with_input(json!({}), |input, catalog| {
        let input = RecommendationInput { other_locations, ..*input };
        list_ids(catalog, &recommend_items(&input, catalog))
    });
    assert_eq!(ids[0], "0201");
}

#[test]
fn a_shared_slate_keeps_each_request_s_age_place_time_and_exclusions() {
    let mut visit = ShopVisit::new();
    visit.change_item(json!({"item": "0200", "min_age": 18}));
    visit.change_item(json!({"item": "0201", "barred_in": ["US-UT"]}));
    visit.change_item(json!({"item": "0202", "expires_at": "1970-01-01T00:00:02Z"}));
    assert_eq!(visit.find_first(json!({"exclude": ["0200"]})), "0201");
    assert_eq!(visit.find_first(json!({})), "0200");
    assert_eq!(visit.find_first(json!({"context": {"category": "c60"}})), "0240");
    visit.age_min = 16;
    assert_eq!(visit.find_first(json!({})), "0201");
    visit.location = "US-UT";
    assert_eq!(visit.find_first(json!({})), "0202");
    visit.now = UnixMillis(2000);
    assert_eq!(visit.find_first(json!({})), "0203");
}

#[test]
fn a_request_that_excludes_the_rest_has_no_next_page() {
    let visit = ShopVisit::new();
    let has_more = [&["0243"][..], &["0242", "0243"]].map(|exclude| {
        let asked = json!({"limit": 2, "filter": {"category": ["c60"]}, "exclude": exclude});
        visit.with_input(asked, recommend_items).has_more
    });
    assert_eq!(has_more, [true, false]);
}
