//! Tests of what a request and an operator can ask of a row.

use bailiwick_proto::store::NamedRowRecord;
use bailiwick_proto::store::catalog_command::Change;
use serde_json::{Value, json};

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::{build_notices, check_against_catalog};

/// Returns a café whose row `menu` has a definition.
fn cafe(mut definition: Value) -> CatalogReplica {
    let mut replica = CatalogReplica::new();
    let dishes = [
        json!({"item": "toast", "title": "Buttered toast", "category": ["breakfast"], "published_at": "1970-01-01T00:00:00.1Z"}),
        json!({"item": "eggs", "title": "Fried eggs", "category": ["breakfast"], "description": "Two, on toast"}),
        json!({"item": "soup", "title": "Onion soup", "skus": ["soup-large"], "attributes": {"price": 6}}),
        json!({"item": "cake", "title": "Carrot cake", "attributes": {"price": "ask us"}, "published_at": "1970-01-01T00:00:00.9Z"}),
        json!({"item": "wine", "title": "Red wine", "min_age": 18}),
    ];
    replica.put_items(dishes.map(from_json).into_iter().chain((0..30).map(item)));
    definition.as_object_mut().unwrap().entry("name").or_insert("menu".into());
    let row = NamedRowRecord {
        format: FORMAT,
        definition: Some(from_json(definition)),
        changed_index: None,
    };
    assert_eq!(replica.apply(Change::PutNamedRow(row)).changed, 1);
    replica
}

fn plain_cafe() -> CatalogReplica {
    cafe(json!({"kind": "for_you"}))
}

/// Returns the items as `id:reason`, and the keys of the notices.
fn ask_as(
    facts: RequestFacts,
    cafe: &CatalogReplica,
    history: &UserHistory,
    asked: Value,
) -> (Vec<String>, Vec<String>) {
    let catalog = cafe.catalog.view();
    let decision = decided(facts);
    let location = "US".parse().unwrap();
    let query = validate::validate_recommend_request(from_json(asked)).unwrap();
    let request = RecommendationInput {
        exploration_share_max: Ratio::ZERO,
        ..request(&decision, &query, &location, history, &[], 0)
    };
    let ranking = recommend_items(&request, &catalog);
    let items = items_to_proto(
        &ranking,
        &catalog,
        history,
        request.disclosure,
        &query,
        &TextCatalog::default(),
    );
    (
        items.iter().map(|item| format!("{}:{}", item.item, item.why[0].key)).collect(),
        build_notices(&request, &catalog, &ranking).into_iter().map(|notice| notice.key).collect(),
    )
}

fn ask(cafe: &CatalogReplica, history: &UserHistory, asked: Value) -> Vec<String> {
    ask_as(agreeing(), cafe, history, asked).0
}

fn has(items: &[String], id: &str) -> bool {
    items.iter().any(|item| item.split(':').next() == Some(id))
}

fn busy_history() -> UserHistory {
    let event =
        |id: &str, kind, at| PastInteraction::new(id.parse().unwrap(), kind, 0.5, UnixMillis(at));
    let behavior = vec![
        event("toast", EventKind::View, 3),
        event("eggs", EventKind::Cart, 2),
        PastInteraction {
            purchase_times: vec![UnixMillis(0), UnixMillis(1)],
            ..event("soup", EventKind::Purchase, 1)
        },
    ];
    UserHistory { behavior, blocked: vec!["cake".parse().unwrap()], ..UserHistory::default() }
}

#[test]
fn candidates_keep_their_order_unless_something_outweighs_it() {
    let boost = json!({"item": "soup"});
    let cafe = cafe(json!({"kind": "for_you", "boosts": [boost]}));
    let list_ids = |asked: Value| {
        let items = ask(&cafe, &liked(&[]), asked);
        items.iter().map(|it| it.split(':').next().unwrap()).collect::<Vec<_>>().join(" ")
    };
    for order in ["0007 eggs soup 0003", "0003 soup 0007 eggs"] {
        let candidates: Vec<_> = order.split(' ').collect();
        assert_eq!(list_ids(json!({"candidates": candidates})), order);
    }
    let asked = json!({"row": "menu", "candidates": ["eggs", "soup", "soup-large"]});
    assert_eq!(list_ids(asked), "soup eggs");
    let asked = json!({"row": "menu", "candidates": ["eggs", "soup"], "candidates_weight": 10});
    assert_eq!(list_ids(asked), "eggs soup");
}

#[test]
fn a_category_path_finds_its_items_however_they_came() {
    let mut shop = plain_cafe();
    let imported = |item, category, paths| json!({"item": item, "category": category, "attributes": {"category_paths": paths}});
    let items = [
        json!({"item": "a", "category": ["Men > Shoes"]}),
        imported("b", json!(["Men", "Shoes"]), json!(["Men > Shoes"])),
        imported(
            "c",
            json!(["Women", "Shoes", "Men", "Gifts"]),
            json!(["Women > Shoes", "Men > Gifts"]),
        ),
    ];
    shop.put_items(items.map(from_json));
    for (name, expected) in [
        ("Men > Shoes", "ab"),
        ("Men>Shoes", "ab"),
        ("Men", "abc"),
        ("Shoes", "abc"),
        ("Men > Gifts", "c"),
    ] {
        let filtered = json!({"filter": {"category": [name]}});
        for asked in [filtered, json!({"context": {"category": name}, "fill": false})] {
            let mut found = ask(&shop, &liked(&[]), asked);
            found.sort();
            assert_eq!(found.iter().map(|it| &it[..1]).collect::<String>(), expected, "{name}");
        }
    }
}

#[test]
fn a_pin_has_its_place_unless_a_block_or_an_age_limit_forbids_it() {
    let pins = json!([{"item": "cake", "position": 2}, {"item": "wine", "position": 1}, {"item": "gone"}, {"item": "soup"}]);
    let cafe = cafe(json!({"kind": "popular", "pins": pins}));
    let asked = json!({"row": "menu", "limit": 50});
    let items = ask(&cafe, &liked(&[]), asked.clone());
    assert!(
        items[1] == "cake:pinned" && items[3] == "soup:pinned" && !has(&items, "wine"),
        "{items:?}"
    );
    assert!(!has(&ask(&cafe, &busy_history(), asked), "cake"));
}

#[test]
fn a_built_in_row_has_its_pins_and_filter_until_its_definition_is_deleted() {
    let filter = json!({"category": ["breakfast"]});
    let pins = json!([{"item": "eggs"}]);
    let mut cafe =
        cafe(json!({"name": "for_you", "kind": "for_you", "filter": filter, "pins": pins}));
    for asked in [json!({}), json!({"row": "for_you"})] {
        let items = ask(&cafe, &liked(&[]), asked);
        assert!(items.len() == 2 && items[0] == "eggs:pinned", "{items:?}");
    }
    assert_eq!(ask(&cafe, &liked(&[]), json!({"row": "new", "limit": 5, "fill": true})).len(), 5);
    assert_eq!(cafe.apply(Change::DeleteNamedRow("for_you".into())).changed, 1);
    assert_eq!(ask(&cafe, &liked(&[]), json!({"limit": 5})).len(), 5);
}

#[test]
fn breakfast_is_boosted_until_eleven() {
    let boost =
        json!({"filter": {"category": ["breakfast"]}, "when": {"from_hour": 6, "until_hour": 11}});
    let past = json!({"item": "soup", "when": {"until": "1970-01-01T00:00:00.5Z"}});
    let cafe = cafe(json!({"kind": "for_you", "boosts": [boost, past]}));
    for (hour, count) in [(json!(6), 2), (json!(10), 2), (json!(11), 0), (Value::Null, 0)] {
        let items = ask(&cafe, &liked(&[]), json!({"row": "menu", "local_hour": hour}));
        let boosted =
            |items: &[String]| items.iter().filter(|item| item.ends_with(":boosted")).count();
        assert_eq!([boosted(&items), boosted(&items[..2])], [count; 2], "{hour}: {items:?}");
    }
}

#[test]
fn the_first_upload_is_new_only_by_its_dates() {
    let cafe = cafe(json!({"kind": "new"}));
    assert_eq!(ask(&cafe, &liked(&[]), json!({"row": "new"})), ["cake:new", "toast:new"]);
    for asked in [json!({"row": "new", "fill": true}), json!({"row": "menu"})] {
        let items = ask(&cafe, &liked(&[]), asked);
        assert!(items[1] == "toast:new" && items[2].ends_with(":catalog"), "{items:?}");
    }
}

#[test]
fn hide_names_the_events_that_keep_an_item_out() {
    let cafe = plain_cafe();
    for (row, hide, expected) in [
        ("for_you", Value::Null, [false, false, false]),
        ("for_you", json!([]), [true, true, true]),
        ("for_you", json!(["view"]), [false, true, true]),
        ("new", Value::Null, [true, true, false]),
        ("again", Value::Null, [true, true, true]),
    ] {
        let asked = json!({"row": row, "hide": hide, "limit": 50, "fill": true});
        let items = ask(&cafe, &busy_history(), asked);
        assert_eq!(["toast", "eggs", "soup"].map(|id| has(&items, id)), expected, "{row} {hide}");
        assert!(!has(&items, "cake"), "a block always holds");
    }
}

#[test]
fn a_row_without_its_signal_gives_the_best_list_and_says_so() {
    let cafe = plain_cafe();
    let asked = json!({"row": "again", "limit": 5});
    let (items, notices) = ask_as(agreeing(), &cafe, &busy_history(), asked.clone());
    assert_eq!(items, ["eggs:left_in_cart", "soup:bought_often", "toast:seen_before"]);
    assert!(notices.is_empty());
    let child =
        RequestFacts { age_band: AgeBand::UpTo11, ..RequestFacts::anonymous(Service::General) };
    let (items, notices) = ask_as(child, &cafe, &busy_history(), asked);
    assert!(items.len() == 5 && items.iter().all(|item| item.ends_with(":catalog")), "{items:?}");
    assert_eq!(notices, ["signal_missing"]);
}

#[test]
fn candidates_are_ranked_and_only_blocks_and_the_law_drop_one() {
    let asked = json!({"candidates": ["toast", "soup-large", "cake", "wine", "gone"]});
    let (items, notices) = ask_as(agreeing(), &plain_cafe(), &busy_history(), asked);
    assert!(items.len() == 2 && has(&items, "toast") && has(&items, "soup"), "{items:?}");
    assert_eq!(notices, ["unknown_items"]);
}

#[test]
fn abroad_no_missing_candidate_tells_what_the_user_bought() {
    let cafe = plain_cafe();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let asked = from_json(json!({"candidates": ["toast", "soup"], "hide": ["purchase"]}));
    let query = validate::validate_recommend_request(asked).unwrap();
    let history = busy_history();
    for (disclosure, expected) in
        [(HistoryDisclosure::Named, (1, 0)), (HistoryDisclosure::Hidden, (2, 1))]
    {
        let request = RecommendationInput {
            disclosure,
            ..request(&decision, &query, &location, &history, &[], 0)
        };
        let catalog = cafe.catalog.view();
        let ranking = recommend_items(&request, &catalog);
        assert_eq!(
            (ranking.items.len(), build_notices(&request, &catalog, &ranking).len()),
            expected
        );
    }
}

#[test]
fn abroad_neither_a_narrow_filter_nor_fatigue_tells_the_history() {
    let cafe = cafe(json!({"kind": "new", "fatigue": true}));
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let mut history = busy_history();
    history.showings = vec![("soup".parse().unwrap(), vec![super::feeds::NOW])];
    let filter = json!({"category": ["breakfast"]});
    for asked in [
        json!({"row": "menu", "candidates": ["eggs", "soup"]}),
        json!({"row": "menu", "filter": filter, "hide": ["view"]}),
    ] {
        let query = validate::validate_recommend_request(from_json(asked)).unwrap();
        let scores_for = |disclosure, history| {
            let request = RecommendationInput {
                disclosure,
                ..request(&decision, &query, &location, history, &[], 0)
            };
            let ranking = recommend_items(&request, &cafe.catalog.view());
            ranking.items.iter().map(|item| (item.index, item.score)).collect::<Vec<_>>()
        };
        let blank = UserHistory { blocked: history.blocked.clone(), ..UserHistory::default() };
        let of_nobody = scores_for(HistoryDisclosure::Hidden, &blank);
        assert_eq!(scores_for(HistoryDisclosure::Hidden, &history), of_nobody);
        assert_ne!(scores_for(HistoryDisclosure::Named, &history), of_nobody);
    }
}

#[test]
fn words_find_a_title_before_a_description() {
    let cafe = plain_cafe();
    let search = |words| {
        ask_as(agreeing(), &cafe, &liked(&[]), json!({"context": {"query": words}, "limit": 2}))
    };
    assert_eq!(search("TOAST").0, ["toast:query", "eggs:query"]);
    assert_eq!(search("pizza").1, ["no_match"]);
}

#[test]
fn a_fault_that_only_the_catalog_shows_is_named() {
    let cafe = plain_cafe();
    for (asked, message) in [
        (json!({"row": "simlar"}), "allowed: for_you, similar"),
        (json!({"row": "together"}), "needs context.item"),
    ] {
        let query = validate::validate_recommend_request(from_json(asked)).unwrap();
        let error = check_against_catalog(&query, &cafe.catalog.view()).unwrap_err().message;
        assert!(error.contains(message), "{error}");
    }
    let (items, notices) = ask_as(
        agreeing(),
        &cafe,
        &liked(&[]),
        json!({"filter": {"attributes": {"price": {"max": 9}}}}),
    );
    assert!(items.len() == 1 && has(&items, "soup") && notices == ["not_a_number"], "{notices:?}");
}

#[test]
fn selling_out_breaks_no_filter() {
    let cafe = plain_cafe();
    for (condition, count) in [(json!({"not": ["yes"]}), 20), (json!({"any": ["yes"]}), 0)] {
        let asked = json!({"filter": {"attributes": {"clearance": condition}}});
        let query = validate::validate_recommend_request(from_json(asked.clone())).unwrap();
        check_against_catalog(&query, &cafe.catalog.view()).unwrap();
        let (items, notices) = ask_as(agreeing(), &cafe, &liked(&[]), asked);
        assert!(items.len() == count && notices == ["unknown_attribute"], "{notices:?}");
    }
}

#[test]
fn one_sku_meets_all_conditions_before_and_after_a_change() {
    let rug = |large_price: u32| {
        let sku = |size, price| json!({"attributes": {"size": size, "price": price}});
        let details =
            json!({"rug-s": sku("S", 100), "rug-m": sku("M", 200), "rug-l": sku("L", large_price)});
        from_json(
            json!({"item": "rug", "skus": ["rug-s", "rug-m", "rug-l"], "sku_details": details}),
        )
    };
    let mut cafe = plain_cafe();
    for (large_price, expected) in
        [(300, [true, false, false, true]), (140, [true, true, true, true])]
    {
        cafe.put_items([rug(large_price)]);
        let found = [
            json!({"price": {"min": 150, "max": 250}}),
            json!({"price": {"min": 110, "max": 190}}),
            json!({"price": {"max": 150}, "size": {"any": ["L"]}}),
            json!({"size": {"all": ["S", "L"]}}),
        ]
        .map(|it| has(&ask(&cafe, &liked(&[]), json!({"filter": {"attributes": it}})), "rug"));
        assert_eq!(found, expected, "{large_price}");
    }
}

#[test]
fn a_title_with_a_separate_accent_is_found() {
    let mut cafe = plain_cafe();
    cafe.put_items([from_json(json!({"item": "jar", "title": "Cre\u{300}me jar"}))]);
    assert_eq!(ask(&cafe, &liked(&[]), json!({"context": {"query": "crème"}}))[0], "jar:query");
}

#[test]
fn a_pin_keeps_its_place_through_the_pages_and_ends_a_shorter_list() {
    for (position, expected) in [(10, 9), (500, 33)] {
        let cafe = cafe(json!({"kind": "new", "pins": [{"item": "cake", "position": position}]}));
        let catalog = cafe.catalog.view();
        let decision = decided(agreeing());
        let location = "US".parse().unwrap();
        let query =
            validate::validate_recommend_request(from_json(json!({"row": "menu", "limit": 4})));
        let query = query.unwrap();
        let history = liked(&[]);
        let mut shown = ShownItems::default();
        let mut all = Vec::new();
        let mut has_more = true;
        while has_more {
            let request = request(&decision, &query, &location, &history, &[], 0);
            let request = RecommendationInput { shown: &shown, ..request };
            let ranking = recommend_items(&request, &catalog);
            all.extend(list_ids(&catalog, &ranking));
            shown = ShownItems::after_page(&request, &catalog, &ranking);
            has_more = ranking.has_more;
        }
        assert_eq!((all.len(), all.iter().position(|item| item == "cake")), (34, Some(expected)));
    }
}

#[test]
fn a_pin_can_belong_to_one_product_and_an_unfilled_row_has_nothing_else() {
    let pins = json!([{"item": "cake", "with": ["soup"]}, {"item": "eggs", "with": ["toast"]}]);
    let cafe = cafe(json!({"kind": "together", "fill": false, "pins": pins}));
    let beside = |item| {
        ask_as(agreeing(), &cafe, &liked(&[]), json!({"row": "menu", "context": {"item": item}}))
    };
    assert_eq!([beside("soup-large").0, beside("toast").0], [["cake:pinned"], ["eggs:pinned"]]);
    assert_eq!(beside("eggs"), (vec![], vec!["too_few_users".to_owned()]));
    let filled = json!({"row": "menu", "context": {"item": "toast"}, "fill": true});
    let items = ask(&cafe, &liked(&[]), filled);
    assert_eq!((items.len(), items[0].as_str()), (20, "eggs:pinned"));
}

/// The second node has other indices and a model.
#[test]
fn pages_repeat_nothing_whichever_node_answers() {
    let nodes = [ItemCatalog::standalone(None, (0..ITEMS).rev().map(item).collect()), serving()];
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let history = liked(&[3]);
    let query = validate::validate_recommend_request(from_json(json!({"limit": 57}))).unwrap();
    let mut token = Vec::new();
    let mut all = Vec::new();
    for catalog in nodes.iter().cycle().map(ItemCatalog::view) {
        let shown = ShownItems::from_bytes(&token);
        let request = RecommendationInput {
            shown: &shown,
            ..request(&decision, &query, &location, &history, &[], 0)
        };
        let ranking = recommend_items(&request, &catalog);
        all.extend(list_ids(&catalog, &ranking));
        if !ranking.has_more {
            break;
        }
        token = ShownItems::after_page(&request, &catalog, &ranking).to_bytes().unwrap();
    }
    assert_eq!((all.len(), all.iter().collect::<BTreeSet<_>>().len()), (399, 399));
}
