//! Tests of the index generation that a catalog publishes.

use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{
    CatalogCommand, DeleteItem, GenerationManifest, HideItem, NameGeneration, SpaceRecord,
};
use prost::Message as _;

use super::testing::{CatalogReplica, test_item};
use super::{FORMAT, check_catalog_proposal};

mod item_changes;
mod renames;
mod visibility;

/// Returns a manifest that the third entry of a log may publish.
fn good() -> GenerationManifest {
    GenerationManifest {
        format: FORMAT,
        sha256: vec![7; 32],
        length: 1000,
        space: Some(space("default", 2)),
        rows: 1,
        log_index: 1,
        node: "eu-west-1".into(),
    }
}

fn space(model: &str, dimensions: u32) -> SpaceRecord {
    SpaceRecord { format: FORMAT, model: model.into(), dimensions, metric: "cosine".into() }
}

fn name(replica: &mut CatalogReplica, generation: GenerationManifest) -> String {
    let naming = NameGeneration { generation: Some(generation) };
    replica.apply(Change::NameGeneration(naming)).refused
}

fn replica() -> CatalogReplica {
    let mut replica = CatalogReplica::new();
    replica.put_items([test_item("a", &[1.0, 0.0])]);
    replica.put_items([test_item("b", &[0.0, 1.0])]);
    replica
}

#[test]
fn only_a_well_formed_generation_of_the_catalogues_space_is_named() {
    let check = |bad: GenerationManifest, message: &str| {
        let mut replica = replica();
        let refused = name(&mut replica, bad);
        assert!(refused.contains(message), "{refused}");
        assert!(replica.catalog.published_generation().is_none(), "{message}");
    };
    check(GenerationManifest { format: FORMAT + 1, ..good() }, "format");
    check(GenerationManifest { sha256: vec![7; 31], ..good() }, "sha256");
    check(GenerationManifest { length: 0, ..good() }, "length");
    check(GenerationManifest { length: u64::MAX, ..good() }, "length");
    check(GenerationManifest { rows: 0, ..good() }, "rows");
    check(GenerationManifest { node: "../etc".into(), ..good() }, "node");
    check(GenerationManifest { space: None, ..good() }, "space");
    check(GenerationManifest { space: Some(space("other", 2)), ..good() }, "other");
    check(GenerationManifest { space: Some(space("default", 3)), ..good() }, "dimensions");
    // A generation can't hold rows that are written after it.
    check(GenerationManifest { log_index: 3, ..good() }, "log_index");
    let mut empty = CatalogReplica::new();
    empty.apply(Change::DeleteItem(DeleteItem { item: "none".into() }));
    assert!(name(&mut empty, good()).contains("no vectors"));
}

#[test]
fn only_a_newer_generation_takes_the_place_of_another() {
    let mut replica = replica();
    assert_eq!(name(&mut replica, good()), "");
    let newer = GenerationManifest { sha256: vec![8; 32], log_index: 3, ..good() };
    let as_old = GenerationManifest { sha256: vec![8; 32], ..good() };
    assert!(name(&mut replica, as_old).contains("log index 1"));
    assert_eq!(*replica.catalog.published_generation().unwrap(), good());
    assert_eq!(name(&mut replica, newer.clone()), "");
    assert!(name(&mut replica, good()).contains("log index 3"));
    assert_eq!(*replica.catalog.published_generation().unwrap(), newer);
    // The manifest is still there after a restart and after a snapshot.
    replica.reload();
    assert_eq!(*replica.catalog.published_generation().unwrap(), newer);
}

/// A peer may have the leader put items, but not publish a generation. A manifest does not prove what the file
/// holds.
#[test]
fn nobody_names_a_generation_through_another() {
    let peer = "us-east-1".parse().unwrap();
    let command = |change| CatalogCommand { format: FORMAT, at_ms: 0, change: Some(change) };
    let naming = NameGeneration { generation: Some(good()) };
    let naming = command(Change::NameGeneration(naming)).encode_to_vec();
    assert!(check_catalog_proposal(&peer, &naming).is_err());
    let delete = command(Change::DeleteItem(DeleteItem { item: "a".into() })).encode_to_vec();
    assert!(check_catalog_proposal(&peer, &delete).is_ok());
    // If a protobuf field comes twice, the last one counts. That holds here as in the state machine.
    assert!(check_catalog_proposal(&peer, &[delete.clone(), naming.clone()].concat()).is_err());
    assert!(check_catalog_proposal(&peer, &[naming, delete].concat()).is_err());
}

#[test]
fn vectors_change_their_length_and_may_change_back() {
    for is_restarted in [false, true] {
        let mut replica = replica();
        let check = |replica: &CatalogReplica, vector: &[f32], expected: &str| {
            if is_restarted {
                replica.reload();
            }
            let found = replica.find_nearest(vector, 5);
            assert_eq!(found.iter().map(|(item, _)| item.as_str()).collect::<Vec<_>>(), [expected]);
        };
        assert_eq!(name(&mut replica, good()), "");
        assert_eq!(replica.apply(Change::ResizeVectors(3)).changed, 1);
        assert!(replica.catalog.published_generation().is_none());
        replica.put_items([test_item("a", &[1.0, 0.0, 0.0])]);
        let show = HideItem { item: "b".into(), hidden: false };
        assert_eq!(replica.apply(Change::HideItem(show)).changed, 1);
        assert_eq!(replica.apply(Change::ResizeVectors(3)).changed, 0);
        check(&replica, &[1.0, 1.0, 1.0], "a");
        replica.apply(Change::ResizeVectors(2));
        check(&replica, &[1.0, 1.0], "b");
    }
}

#[test]
fn an_item_keeps_the_time_of_its_first_upload() {
    use bailiwick_core::ranking::ItemLookup as _;
    let mut replica = CatalogReplica::new();
    replica.put_items([test_item("a", &[])]);
    replica.put_items([test_item("a", &[]), test_item("b", &[])]);
    replica.reload();
    let view = replica.catalog.view();
    assert_eq!([0, 1].map(|row| view.metadata(row).unwrap().added.unwrap().0), [1, 2]);
}
