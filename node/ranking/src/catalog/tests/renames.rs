//! Tests of former ids.

use std::sync::Arc;

use bailiwick_core::ranking::ItemLookup as _;
use bailiwick_learning::ItemNumbering;
use serde_json::{Value, json};

use crate::catalog::testing::CatalogReplica;
use crate::models::ServedLists;

fn create(replica: &mut CatalogReplica, mut item: Value) {
    item["create"] = true.into();
    assert_eq!(replica.patch_item(item), None);
}

/// Returns the id of the item that each of `a`, `b` and `c` names, also after a restart.
fn resolve_ids(replica: &CatalogReplica) -> String {
    let resolve = || {
        let view = replica.catalog.view();
        let find =
            |id: &str| Some(view.metadata(view.find_index(&id.parse().ok()?)?)?.id.to_string());
        ["a", "b", "c"].map(|id| find(id).unwrap_or_else(|| "-".to_owned())).concat()
    };
    let before = resolve();
    replica.reload();
    assert_eq!(resolve(), before);
    before
}

#[test]
fn a_chain_resolves_to_its_last_id_until_a_link_is_removed() {
    let mut replica = CatalogReplica::new();
    create(&mut replica, json!({"item": "a", "available": false}));
    create(&mut replica, json!({"item": "b", "available": false, "former_ids": ["a"]}));
    create(&mut replica, json!({"item": "c", "former_ids": ["b"]}));
    assert_eq!(resolve_ids(&replica), "ccc");

    create(&mut replica, json!({"item": "c", "former_ids": []}));
    assert_eq!(resolve_ids(&replica), "bbc");

    create(&mut replica, json!({"item": "c", "former_ids": ["a", "b"]}));
    assert_eq!(
        (resolve_ids(&replica), &replica.read_item("b")["former_ids"]),
        ("ccc".into(), &Value::Null)
    );

    replica.delete_item("c");
    assert_eq!(resolve_ids(&replica), "ab-");
    create(&mut replica, json!({"item": "a", "available": true}));
}

#[test]
fn a_deleted_link_hands_its_former_ids_on() {
    let mut replica = CatalogReplica::new();
    create(&mut replica, json!({"item": "b", "available": false, "former_ids": ["a"]}));
    create(&mut replica, json!({"item": "c", "former_ids": ["b"]}));
    replica.delete_item("b");
    assert_eq!(resolve_ids(&replica), "ccc");
    assert_eq!(replica.read_item("a")["former_ids"], json!(["a", "b"]));
}

#[test]
fn an_item_inherits_the_limits_of_its_former_ids_also_later_ones() {
    let mut replica = CatalogReplica::new();
    create(
        &mut replica,
        json!({"item": "a", "available": false, "min_age": 18, "barred_in": ["IN"]}),
    );
    create(&mut replica, json!({"item": "b", "available": false, "former_ids": ["a"]}));
    create(&mut replica, json!({"item": "c", "former_ids": ["b"], "barred_in": ["US"]}));
    create(&mut replica, json!({"item": "a", "sensitive": ["health"]}));
    create(&mut replica, json!({"item": "c", "min_age": 0}));

    let item = replica.read_item("c");
    assert_eq!(
        json!([item["min_age"], item["barred_in"], item["sensitive"]]),
        json!([18, ["US", "IN"], ["health"]])
    );
}

#[test]
fn a_ring_a_listed_item_and_a_taken_id_are_refused() {
    let mut replica = CatalogReplica::new();
    create(&mut replica, json!({"item": "a", "available": false}));
    create(&mut replica, json!({"item": "b", "available": false, "former_ids": ["a"]}));
    create(&mut replica, json!({"item": "c", "skus": ["c-1"]}));
    for (change, refusal) in [
        (json!({"item": "a", "former_ids": ["b"]}), "ring"),
        (json!({"item": "b", "former_ids": ["c"]}), "still listed"),
        (json!({"item": "b", "former_ids": ["c-1"]}), "is a SKU"),
        (json!({"item": "c", "former_ids": ["a"]}), "belongs to `b`"),
        (json!({"item": "c", "skus": ["a"]}), "former id of `b`"),
        (json!({"item": "a", "available": true}), "stays hidden"),
    ] {
        let found = replica.patch_item(change).unwrap();
        assert!(found.contains(refusal), "{found}");
    }
    assert_eq!(resolve_ids(&replica), "bbc");
}

#[test]
fn what_was_learned_under_a_former_id_serves_the_new_one_at_once() {
    let mut replica = CatalogReplica::new();
    create(&mut replica, json!({"item": "a", "available": false}));
    let numbering = Arc::new(ItemNumbering::new(vec!["a".parse().unwrap()]));
    replica.catalog.serve_lists(Arc::new(ServedLists { numbering, ..ServedLists::default() }));
    let find_bound_item = |replica: &CatalogReplica| {
        let view = replica.catalog.view();
        let row = view.served_lists().unwrap().number_to_index(0).unwrap();
        view.metadata(row).unwrap().id.to_string()
    };

    create(&mut replica, json!({"item": "b", "former_ids": ["a"]}));
    assert_eq!(find_bound_item(&replica), "b");
    replica.delete_item("a");
    assert_eq!(find_bound_item(&replica), "b");
    create(&mut replica, json!({"item": "a", "available": false}));
    assert_eq!(find_bound_item(&replica), "b");
    create(&mut replica, json!({"item": "b", "former_ids": []}));
    assert_eq!(find_bound_item(&replica), "a");
}
