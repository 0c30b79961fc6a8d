//! To a visitor, a catalog with private attributes equals one that never had them.

use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{NamedRowRecord, PrivateAttributesRecord};
use bailiwick_proto::validate::AttributeAccess::{self, Full, Public};
use serde_json::{Value, json};

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::build_notices;

const PRIVATE_NAMES: [&str; 4] = ["cost", "margin", "tags", "type"];

fn stock_shop(has_secrets: bool) -> CatalogReplica {
    let titles = ["Road bike", "City bike", "Bell", "Lamp", "Lock", "Pump"];
    let mut shop = CatalogReplica::new();
    shop.put_items(titles.iter().enumerate().map(|(number, title)| {
        let sku = format!("{number}-large");
        let mut item = json!({"item": number.to_string(), "title": title, "skus": [sku], "attributes": {"price": 9}});
        if has_secrets {
            let tag = if number % 2 == 0 { "clearance" } else { "import" };
            let margin = if number == 0 { json!("unknown") } else { json!(number) };
            item["attributes"] = json!({"price": 9, "margin": margin, "tags": [tag], "type": tag});
            item["sku_details"] = json!({sku: {"attributes": {"cost": number}}});
        }
        from_json(item)
    }));
    shop
}

fn set_private(shop: &mut CatalogReplica, names: &[&str]) {
    let row = PrivateAttributesRecord {
        format: FORMAT,
        names: from_json(json!(names)),
        ..Default::default()
    };
    assert_eq!(shop.apply(Change::PutPrivateAttributes(row)).changed, 1);
}

fn ask_shop(shop: &CatalogReplica, access: AttributeAccess, asked: Value) -> Value {
    let catalog = shop.catalog.view();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let history = UserHistory::default();
    let mut query = validate::validate_recommend_request(from_json(asked)).unwrap();
    query.attribute_access = access;
    let request = request(&decision, &query, &location, &history, &[], 0);
    let ranking = recommend_items(&request, &catalog);
    let texts = TextCatalog::default();
    let items = items_to_proto(&ranking, &catalog, &history, request.disclosure, &query, &texts);
    json!({"items": items, "notices": build_notices(&request, &catalog, &ranking)})
}

fn observe_as_visitor(shop: &CatalogReplica) -> Vec<Value> {
    let requests = [
        json!({"include": ["margin", "cost", "price"]}),
        json!({"include": ["misspelled"]}),
        json!({"filter": {"attributes": {"margin": {"min": 3}}}}),
        json!({"filter": {"attributes": {"cost": {"any": [2]}, "price": {"min": 1}}}}),
        json!({"filter": {"attributes": {"tags": {"not": ["import"]}}}}),
        json!({"filter": {"attributes": {"tags": {"all": ["import"]}}}}),
        json!({"context": {"query": "clearance"}}),
        json!({"row": "similar", "context": {"item": "0"}}),
    ];
    let lists = requests.into_iter().map(|asked| ask_shop(shop, Public, asked));
    lists.chain(["1", "2-large"].map(|id| shop.read_item(id))).collect()
}

#[test]
fn a_visitor_cannot_tell_a_private_attribute_from_a_missing_one() {
    let plain = observe_as_visitor(&stock_shop(false));
    let mut shop = stock_shop(true);
    let exposed = observe_as_visitor(&shop);
    for (without, with) in plain.iter().zip(&exposed) {
        assert_ne!(without, with);
    }
    set_private(&mut shop, &PRIVATE_NAMES);
    assert_eq!(observe_as_visitor(&shop), plain);
    shop.reload();
    assert_eq!(observe_as_visitor(&shop), plain, "after a snapshot or a start");
    set_private(&mut shop, &[]);
    assert_eq!(observe_as_visitor(&shop), exposed);
    set_private(&mut shop, &PRIVATE_NAMES);
    assert_eq!(shop.patch_item(json!({"item": "3", "attributes": {"tags": "clearance"}})), None);
    assert_eq!(observe_as_visitor(&shop), plain, "after a later change");
}

#[test]
fn a_named_row_filters_by_a_private_attribute_and_names_it_only_to_staff() {
    let mut shop = stock_shop(true);
    set_private(&mut shop, &PRIVATE_NAMES);
    let filter = json!({"attributes": {"margin": {"min": 5}}});
    let definition = Some(from_json(json!({"name": "deals", "kind": "new", "filter": filter})));
    shop.apply(Change::PutNamedRow(NamedRowRecord {
        format: FORMAT,
        definition,
        changed_index: None,
    }));
    let seen = ask_shop(&shop, Public, json!({"row": "deals"}));
    assert_eq!(seen["items"].as_array().unwrap().len(), 1);
    assert!(!seen.to_string().contains("margin"), "{seen}");
    for mut asked in
        [json!({"row": "deals"}), json!({"row": "new", "filter": filter, "fill": true})]
    {
        asked["include"] = json!(["margin"]);
        let seen = ask_shop(&shop, Full, asked);
        assert_eq!(seen["items"][0]["attributes"], json!({"margin": 5}));
        assert_eq!(seen["notices"][0]["key"], "not_a_number");
    }
}
