//! Tests of the rows that rest on orders.

use bailiwick_core::ranking::BlendPart;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{CountedItem, DomainOrders, Purchase};
use serde_json::{Value, json};

use super::*;
use crate::recommend::{
    HeldBackOrder, OrderTrainingData, QualityTest, build_notices, choose_order_priors,
};

const GRINDER: u32 = 0;
const BEANS: u32 = 10;
const FILTERS: u32 = 20;

/// Returns the lists of customers who placed these orders, a day apart. Each ten items are of one kind.
fn lists_of_orders(customers: &[Vec<Vec<u32>>]) -> Arc<ServedLists> {
    let list_purchases = |orders: &Vec<Vec<u32>>| {
        let days = (0..).map(|day| UnixMillis(day * DAY_MS));
        days.zip(orders)
            .flat_map(|(at, items)| items.iter().map(move |&item| Purchase { at, item }))
            .collect()
    };
    let to_item = |item| CountedItem { kind: Some(item / 10), ..CountedItem::default() };
    let uncounted = OrderCounts { pairs: Vec::new(), item_users: vec![0; ITEMS as usize] };
    let lists = DomainLists::default().with_orders(&DomainOrders {
        items: &(0..ITEMS).map(to_item).collect::<Vec<_>>(),
        by_item: &uncounted,
        by_kind: &uncounted,
        customers: &customers.iter().map(list_purchases).collect::<Vec<_>>(),
    });
    Arc::new(ServedLists { numbering: Arc::new(numbering()), lists, ..ServedLists::default() })
}

/// Returns a shop in which each two items have one creator.
fn shop_with(lists: &Arc<ServedLists>) -> ItemCatalog {
    let describe =
        |number| v1::Item { creator: Some(format!("maker {}", number / 2)), ..item(number) };
    let catalog = ItemCatalog::standalone(None, (0..ITEMS).map(describe).collect());
    catalog.serve_lists(Arc::clone(lists));
    catalog
}

fn roastery() -> ItemCatalog {
    shop_with(&lists_of_orders(&vec![
        vec![vec![GRINDER, BEANS, FILTERS], vec![BEANS, FILTERS]];
        100
    ]))
}

fn bought(item: u32, times: i64) -> PastInteraction {
    let last = PastInteraction::new(name(item), EventKind::Purchase, 1.0, UnixMillis(times));
    PastInteraction { purchase_times: (1..=times).map(UnixMillis).collect(), ..last }
}

/// Returns the items as `id:reason`, and then the notices. The customer has a grinder, and often buys beans.
fn ask(disclosure: HistoryDisclosure, asked: Value) -> Vec<String> {
    let shop = roastery();
    let catalog = shop.view();
    let history = UserHistory {
        behavior: vec![bought(GRINDER, 1), bought(BEANS, 3)],
        ..UserHistory::default()
    };
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let query = validate::validate_recommend_request(from_json(asked)).unwrap();
    let request = RecommendationInput {
        disclosure,
        exploration_share_max: Ratio::ZERO,
        ..request(&decision, &query, &location, &history, &[], 0)
    };
    let ranking = recommend_items(&request, &catalog);
    let items =
        items_to_proto(&ranking, &catalog, &history, disclosure, &query, &TextCatalog::default());
    let notices = build_notices(&request, &catalog, &ranking).into_iter().map(|notice| notice.key);
    items.iter().map(|item| format!("{}:{}", item.item, item.why[0].key)).chain(notices).collect()
}

#[test]
fn beans_are_offered_to_their_buyer_at_home_and_a_grinder_nowhere() {
    for (disclosure, hide, has_beans) in [
        (HistoryDisclosure::Named, Value::Null, true),
        (HistoryDisclosure::Named, json!(["purchase"]), false),
        (HistoryDisclosure::Hidden, Value::Null, false),
    ] {
        let items =
            ask(disclosure, json!({"row": "together", "context": {"item": "0020"}, "hide": hide}));
        let has = |item| items.iter().any(|own| own.starts_with(name(item).as_str()));
        assert_eq!([has(BEANS), has(GRINDER)], [has_beans, false], "{hide}: {items:?}");
    }
}

#[test]
fn own_purchases_lead_by_their_number_but_only_at_home() {
    assert_eq!(
        ask(HistoryDisclosure::Named, json!({"row": "again"})),
        ["0010:bought_often", "0000:bought_before"]
    );
    assert_eq!(ask(HistoryDisclosure::Named, json!({"hide": []}))[0], "0010:bought_before");
    let abroad = ask(HistoryDisclosure::Hidden, json!({"hide": []}));
    assert!(abroad.iter().all(|item| !item.ends_with("bought_before")), "{abroad:?}");
}

#[test]
fn only_orders_say_bought_with_and_an_unsold_item_gets_the_complements_of_its_kind() {
    let beside = |item| {
        ask(
            HistoryDisclosure::Named,
            json!({"row": "together", "context": {"item": item}, "hide": ["purchase"], "limit": 1}),
        )
    };
    assert_eq!(beside("0000"), ["0020:bought_with_in_view"]);
    assert_eq!(beside("0005"), ["0020:completes", "no_pairs"]);
}

/// Returns the lists of a shop whose customers buy each item with that at this distance.
fn lists_of_pairs(distance: u32) -> Arc<ServedLists> {
    let order = |customer: u32| vec![vec![customer % 50 * 2, customer % 50 * 2 + distance]];
    lists_of_orders(&(0..250).map(order).collect::<Vec<_>>())
}

#[test]
fn the_counts_say_whether_customers_buy_alike_items() {
    let [alike, unlike] = [1, 101].map(lists_of_pairs).map(|lists| {
        choose_order_priors(Blends::default(), &lists, &shop_with(&lists)).get(Occasion::Cart)
    });
    assert!(
        alike.weight(BlendPart::RecentTexts) > 10.0 * alike.weight(BlendPart::Kinds),
        "{alike:?}"
    );
    assert_eq!(unlike, Blend::prior(Occasion::Cart));
}

#[test]
fn held_back_orders_overrule_the_prior() {
    let lists = lists_of_pairs(101);
    let shop = shop_with(&lists);
    let to_order = |number: u32| HeldBackOrder {
        items: vec![number * 2, number * 2 + 1],
        at: UnixMillis(0),
        history: Vec::new(),
    };
    let lesson = OrderTrainingData {
        lists,
        orders: (0..100).map(to_order).collect(),
        teaches_profile: false,
        thresholds: PrivacyThresholds::default(),
    };
    let blend = lesson.improve_blends(Blends::default(), &shop).get(Occasion::Together);
    assert!(blend.weight(BlendPart::RecentTexts) > blend.weight(BlendPart::Orders), "{blend:?}");
}

/// Each customer buys one of 300 rare items, and one of the ten best sellers of ten kinds.
#[test]
fn a_grocer_learns_that_best_sellers_beat_the_kinds_of_a_rare_item() {
    let draw_order = |number: u32| vec![100 + number % 300, number / 7 % 10 * 10];
    let earlier: Vec<_> = (0..600).map(|number| vec![draw_order(number)]).collect();
    let lists = lists_of_orders(&earlier);
    let shop = shop_with(&lists);
    let to_order = |number| HeldBackOrder {
        items: draw_order(number),
        at: UnixMillis(DAY_MS),
        history: Vec::new(),
    };
    let orders = (600..900).map(to_order).collect();
    let lesson = OrderTrainingData {
        lists,
        orders,
        teaches_profile: false,
        thresholds: PrivacyThresholds::default(),
    };
    let blend = lesson.improve_blends(Blends::default(), &shop).get(Occasion::Together);
    assert!(blend.weight(BlendPart::Sales) > 3.0 * blend.weight(BlendPart::Kinds), "{blend:?}");
}

/// Returns `row hits:best sellers' hits` for equal orders. Before them, all bought the grinder with beans.
fn test_quality(items: &[u32], count: usize, k_min: u32) -> Vec<String> {
    let to_order = |_| HeldBackOrder {
        items: items.into(),
        at: UnixMillis(DAY_MS),
        history: vec![bought(BEANS, 1)],
    };
    let test = QualityTest {
        is_of_plays: false,
        lists: lists_of_orders(&vec![vec![vec![GRINDER, BEANS]]; 100]),
        popular: (100..120)
            .map(|item| (name(item), 1.0 / f64::from(item)))
            .collect::<Vec<_>>()
            .into(),
        orders: (0..count).map(to_order).collect(),
        decision: decided(agreeing()),
        location: "US".parse().unwrap(),
        thresholds: PrivacyThresholds { k_min, ..PrivacyThresholds::default() },
    };
    let rows = test.count_hits(&roastery()).unwrap();
    rows.iter().map(|row| format!("{} {}:{}", row.row, row.hits, row.best_seller_hits)).collect()
}

#[test]
fn the_test_of_quality_reads_only_earlier_orders_and_keeps_the_floor() {
    assert_eq!(test_quality(&[GRINDER, BEANS], 50, 20)[..2], ["together 50:0", "cart 50:0"]);
    // Only the served lists know the filters.
    assert_eq!(test_quality(&[GRINDER, FILTERS], 50, 20)[0], "together 0:0");
    assert_eq!(test_quality(&[BEANS], 50, 20), ["again 50:0"]);
    assert_eq!(test_quality(&[100], 50, 20)[1], "again 0:50");
    assert!(test_quality(&[BEANS], 49, 20).is_empty() && test_quality(&[BEANS], 59, 60).is_empty());
}

#[test]
fn an_item_without_events_finds_its_twin_although_texts_have_learned_no_weight() {
    let weights = BlendPart::list_weights(&[(BlendPart::Adjacent, 0.7), (BlendPart::Popular, 0.3)]);
    let mut lists = two_series();
    lists.blends.set(Occasion::InView, Blend { weights, ..Blend::prior(Occasion::InView) });
    let shop = shop_with(&Arc::new(lists));
    let ranking =
        answer(&shop.view(), &liked(&[]), from_json(json!({"context": {"item": "0300"}})));
    assert_eq!(list_ids(&shop.view(), &ranking)[0], "0301");
}

#[test]
fn a_request_under_a_higher_k_min_reads_only_pairs_of_as_many_people() {
    let shop = roastery();
    let catalog = shop.view();
    for (k_min, expected) in [(20, [true, true]), (100, [true, false]), (101, [false, false])] {
        let evidence = Evidence::from_served(
            &catalog,
            PrivacyThresholds { k_min, ..PrivacyThresholds::default() },
        );
        assert_eq!([evidence.has_lists(BEANS), evidence.sales().is_some()], expected);
    }
}
