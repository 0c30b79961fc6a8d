//! Tests of items as shops keep them: with SKUs, partial changes and a catalog that turns over.

use bailiwick_core::ranking::{AttributeCondition, AttributeFilter};
use serde_json::json;

use super::*;

fn shop() -> CatalogReplica {
    let mut replica = CatalogReplica::new();
    let shirt = json!({
        "item": "shirt", "title": "Linen shirt", "min_age": 12, "vector": [1, 0], "skus": ["shirt-S", "shirt-M"],
        "attributes": {"price": 30, "color": "blue"},
        "sku_details": {"shirt-S": {"attributes": {"size": "S"}}, "shirt-M": {"attributes": {"size": "M"}}},
    });
    replica.put_items([serde_json::from_value(shirt).unwrap()]);
    replica
}

fn list_sizes_on_sale(replica: &CatalogReplica) -> Vec<&'static str> {
    let is_on_sale = |size: &&str| {
        let conditions = vec![AttributeCondition::from_any("size", vec![(*size).to_owned()])];
        replica.catalog.view().find_passing(AttributeFilter { conditions }).count() == 1
    };
    ["S", "M"].into_iter().filter(is_on_sale).collect()
}

#[test]
fn a_product_is_on_sale_while_one_size_is() {
    let mut replica = shop();
    for (sku, is_available, expected) in
        [("shirt-S", false, &["M"][..]), ("shirt-M", false, &[]), ("shirt-S", true, &["S"])]
    {
        assert_eq!(replica.patch_item(json!({"item": sku, "available": is_available})), None);
        assert_eq!(list_sizes_on_sale(&replica), expected);
        replica.reload();
        assert_eq!(list_sizes_on_sale(&replica), expected);
    }
    replica.patch_item(json!({"item": "shirt-S", "available": false}));
    replica.patch_item(json!({"item": "shirt", "available": true, "sku_details": {"shirt-S": {"available": true}}}));
    assert_eq!(list_sizes_on_sale(&replica), ["S"]);
    replica.delete_item("shirt-M");
    assert_eq!(replica.read_item("shirt-S")["skus"], json!(["shirt-S"]));
    assert!(replica.read_item("shirt-M").is_null());
}

#[test]
fn a_size_has_the_price_of_its_own_sku() {
    let mut replica = shop();
    for (sku, size, price) in [("shirt-S", 42, "19.90"), ("shirt-M", 43, "24.90")] {
        replica.patch_item(json!({"item": sku, "attributes": {"size": size, "price": price}}));
    }
    let cheap = AttributeCondition {
        name: "price".into(),
        range: Some([19.0, 20.0]),
        ..Default::default()
    };
    for (size, count) in [("42", 1), ("43", 0)] {
        let conditions =
            vec![AttributeCondition::from_any("size", vec![size.into()]), cheap.clone()];
        assert_eq!(
            replica.catalog.view().find_passing(AttributeFilter { conditions }).count(),
            count
        );
    }
}

#[test]
fn a_sku_belongs_to_one_product() {
    let mut replica = shop();
    let refusal =
        replica.patch_item(json!({"item": "blouse", "create": true, "skus": ["shirt-M"]}));
    assert!(refusal.unwrap().contains("belongs to `shirt`"));
    assert!(
        replica
            .patch_item(json!({"item": "shirt-M", "title": "M"}))
            .unwrap()
            .contains("change its item `shirt`")
    );
    let limit = json!({"item": "shirt-M", "create": true, "min_age": 18});
    assert!(replica.patch_item(limit).unwrap().contains("give it to its item `shirt`"));
    replica.delete_item("shirt");
    assert_eq!(
        replica.patch_item(json!({"item": "blouse", "create": true, "skus": ["shirt-M"]})),
        None
    );
    assert_eq!(replica.read_item("shirt-M")["item"], "blouse");
}

#[test]
fn a_change_keeps_what_it_does_not_name_and_leaves_the_index_alone() {
    let mut replica = shop();
    let index = replica.catalog.vector_index().unwrap();
    index.merge().unwrap();
    let change =
        json!({"item": "shirt", "attributes": {"price": 25.5, "color": null, "tags": ["eco"]}});
    assert_eq!(replica.patch_item(change), None);
    let shirt = replica.read_item("shirt");
    assert_eq!(shirt["attributes"], json!({"price": 25.5, "tags": ["eco"]}));
    assert_eq!((&shirt["title"], &shirt["min_age"]), (&json!("Linen shirt"), &json!(12)));
    assert_eq!(index.unmerged_changes(), 0);
    assert!(
        replica.patch_item(json!({"item": "gone", "title": "?"})).unwrap().contains("no such item")
    );
}

#[test]
fn a_catalog_that_changes_nightly_uses_its_indices_again() {
    let mut replica = CatalogReplica::new();
    for night in 0..5_u8 {
        let ids: Vec<_> = (0..10).map(|number| format!("{night}-{number}")).collect();
        replica.put_items(ids.iter().map(|id| test_item(id, &[1.0, night.into()])));
        assert!(replica.catalog.view().iter_items().all(|(row, _)| row < 10));
        let found = replica.find_nearest(&[1.0, 0.0], 50);
        assert!(found.len() == 10 && found.iter().all(|(id, _)| ids.contains(&id.to_string())));
        for id in &ids {
            replica.delete_item(id);
        }
    }
}
