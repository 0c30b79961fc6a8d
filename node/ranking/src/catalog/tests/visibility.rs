//! Tests of what visitors don't get: private attributes, drafts and hidden items.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::{CandidateFilter as _, ExpiryFilter, ItemLookup as _};
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{ChangePrivateAttributes, PatchItems, PrivateAttributesRecord};
use bailiwick_proto::validate::{AttributeAccess, validate_patch};
use bailiwick_raft::types::LogVersion;
use serde_json::{Value, json};

use crate::catalog::testing::{CatalogReplica, test_item};
use crate::catalog::{FORMAT, hide_by_date, patch_to_command, read};

const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

fn to_names(names: &str) -> Vec<String> {
    names.split_whitespace().map(str::to_owned).collect()
}

fn put_list(replica: &mut CatalogReplica, names: &str) {
    let list =
        PrivateAttributesRecord { format: FORMAT, names: to_names(names), ..Default::default() };
    assert_eq!(replica.apply(Change::PutPrivateAttributes(list)).refused, "");
}

/// Returns the refusal, or an empty text.
fn change_list(replica: &mut CatalogReplica, add: &str, remove: &str) -> String {
    let change = ChangePrivateAttributes { add: to_names(add), remove: to_names(remove) };
    replica.apply(Change::ChangePrivateAttributes(change)).refused
}

fn stock_pot(fields: Value) -> CatalogReplica {
    let mut replica = CatalogReplica::new();
    replica.put_items([test_item("pot", &[1.0, 0.0])]);
    patch_pot(&mut replica, fields);
    replica
}

/// Changes the item as a node does, whatever the version of the log.
fn patch_pot(replica: &mut CatalogReplica, mut fields: Value) {
    fields["item"] = "pot".into();
    let patch = patch_to_command(validate_patch(serde_json::from_value(fields).unwrap()).unwrap());
    let mut change = Change::PatchItems(PatchItems { patches: vec![patch] });
    if replica.group.log_version < LogVersion::HIDDEN_ITEMS {
        hide_by_date(&mut change, &replica.group.reader()).unwrap();
    }
    assert_eq!(replica.apply(change).changed, 1);
}

fn is_recommended(replica: &CatalogReplica) -> bool {
    let view = replica.catalog.view();
    let index = view.find_index(&"pot".parse().unwrap()).unwrap();
    ExpiryFilter { now: NOW }.is_allowed(index, view.metadata(index).unwrap())
}

#[test]
fn only_a_command_that_names_an_imported_attribute_publishes_it() {
    let mut replica = stock_pot(json!({"attributes": {"cost": 7, "margin": 2, "depot": "A"}}));
    put_list(&mut replica, "Depot");
    assert_eq!(change_list(&mut replica, "cost margin", ""), "");
    assert_eq!(replica.read_item("pot")["attributes"], json!({}));

    put_list(&mut replica, "");
    replica.reload();
    assert_eq!(replica.catalog.view().private_attributes(), ["cost", "margin"]);
    assert_eq!(replica.read_item("pot")["attributes"], json!({"depot": "A"}));

    change_list(&mut replica, "", "Margin");
    put_list(&mut replica, "");
    assert_eq!(replica.read_item("pot")["attributes"], json!({"depot": "A", "margin": 2}));
}

#[test]
fn names_that_do_not_fit_change_nothing() {
    let mut replica = CatalogReplica::new();
    change_list(&mut replica, "cost", "");
    let names: Vec<_> = (0..500).map(|number| format!("a{number}")).collect();
    let refusal = change_list(&mut replica, &names.join(" "), "cost");
    assert!(refusal.contains("500") && refusal.contains("128"), "{refusal}");
    assert_eq!(replica.catalog.view().private_attributes(), ["cost"]);
}

#[test]
fn no_feed_undoes_hide_before_or_after_an_upgrade() {
    let old = LogVersion::RELEASE_0_7;
    let new = LogVersion::NEWEST;
    for (of_hide, of_feed) in [(old, old), (old, new), (new, new)] {
        let mut replica = stock_pot(json!({"title": "Pot"}));
        replica.group.log_version = of_hide;
        patch_pot(&mut replica, json!({"hidden": true}));
        replica.group.log_version = of_feed;
        for end in ["2999-01-01T00:00:00Z", ""] {
            patch_pot(&mut replica, json!({"available": true, "expires_at": end}));
            replica.reload();
            assert!(!is_recommended(&replica));
            assert_eq!(replica.read_item("pot")["hidden"], true);
        }
        patch_pot(&mut replica, json!({"hidden": false}));
        assert!(is_recommended(&replica));
    }
}

#[test]
fn a_replaced_item_keeps_hide_its_vector_and_its_marks_but_old_entries_replay_as_before() {
    for (version, is_kept) in [(LogVersion::RELEASE_0_7, false), (LogVersion::NEWEST, true)] {
        let mut replica = CatalogReplica::new();
        replica.group.log_version = version;
        replica.put_items([test_item("pot", &[1.0, 0.0])]);
        replica.patch_item(json!({"item": "pot", "expires_at": "2000-01-01T00:00:00Z"}));
        replica.patch_item(json!({"item": "pot", "sensitive": ["health"], "former_ids": ["pan"]}));
        replica.put_items([test_item("pot", &[])]);
        assert_eq!(is_recommended(&replica), !is_kept);
        let items = read::list_items(&replica.group.reader(), "", true).unwrap().items;
        assert_eq!(items[0].vector.is_empty(), !is_kept);
        assert_eq!(items[0].sensitive.is_empty(), !is_kept);
        assert_eq!(items[0].former_ids.is_empty(), !is_kept);
        replica.patch_item(json!({"item": "pot", "sensitive": []}));
        let items = read::list_items(&replica.group.reader(), "", true).unwrap().items;
        assert!(items[0].sensitive.is_empty());
    }
}

#[test]
fn the_sku_of_a_draft_tells_a_visitor_nothing_and_no_draft_is_new() {
    let replica = stock_pot(json!({"skus": ["pot-S"], "published_at": "9999-01-01T00:00:00Z"}));
    let sku = "pot-S".parse().unwrap();
    assert_eq!(replica.catalog.view_for(AttributeAccess::Public, NOW).find_sku_owner(&sku), None);
    let view = replica.catalog.view_for(AttributeAccess::Full, NOW);
    assert_eq!(view.find_sku_owner(&sku).unwrap().as_str(), "pot");
    assert_eq!(view.newest_items().chain(view.latest_items()).count(), 0);
}

#[test]
fn a_replaced_item_stays_unpublished_until_it_gets_a_date_or_a_patch() {
    for date in ["9999-01-01T00:00:00Z", "2999-01-01T00:00:00Z"] {
        let mut replica = stock_pot(json!({"published_at": date}));
        replica.put_items([test_item("pot", &[])]);
        assert!(replica.read_item("pot").is_null());
        patch_pot(&mut replica, json!({"published_at": ""}));
        assert_eq!(replica.read_item("pot")["item"], "pot");
    }
}

fn list_sensitive(replica: &CatalogReplica, ids: &str) -> String {
    let view = replica.catalog.view();
    let ids = ids.split(' ').filter(|id| view.is_sensitive_id(&id.parse().unwrap()));
    ids.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_deleted_item_and_its_skus_stay_sensitive() {
    let mut replica = stock_pot(json!({"sensitive": ["health"], "skus": ["s", "m", "l"]}));
    replica.delete_item("s");
    patch_pot(&mut replica, json!({"skus": ["l"]}));
    replica.delete_item("pot");
    assert_eq!(list_sensitive(&replica, "pot s m l pan"), "pot s m l");
    replica.reload();
    assert_eq!(list_sensitive(&replica, "pot s m l pan"), "pot s m l");

    let pan = bailiwick_proto::v1::Item { skus: vec!["m".into()], ..test_item("pan", &[]) };
    replica.put_items([test_item("pot", &[]), pan]);
    assert_eq!(list_sensitive(&replica, "pot pan m"), "pot pan m");
    patch_pot(&mut replica, json!({"sensitive": []}));
    replica.delete_item("pot");
    assert_eq!(list_sensitive(&replica, "pot"), "");
}

#[test]
fn a_restore_to_an_earlier_time_keeps_later_marks() {
    let mut replica = stock_pot(json!({"title": "Pot"}));
    replica.restore_to_now();
    let later = json!({"item": "pot", "title": "Wrong", "sensitive": ["health"], "hidden": true,
        "published_at": "9999-01-01T00:00:00Z"});
    assert_eq!(replica.patch_item(later), None);
    assert_eq!(replica.patch_item(json!({"item": "new", "sensitive": ["health"]})), None);
    assert_eq!(list_sensitive(&replica, "pot new"), "pot new");
    assert!(!is_recommended(&replica));
    let view = replica.catalog.view_for(AttributeAccess::Public, NOW);
    assert_eq!(view.find_index(&"pot".parse().unwrap()), None);
    assert_eq!(&*view.metadata(0).unwrap().title, "Pot");
}
