//! Tests that start a catalog from saved indexes which are old, damaged or cut off.

use std::fs;

use bailiwick_core::ranking::ItemLookup as _;
use bailiwick_proto::store::PrivateAttributesRecord;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::v1;
use tempfile::TempDir;

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::generation::write_generation_file;
use crate::catalog::testing::{CatalogReplica, test_item};

fn build_item(number: u16, title: &str) -> v1::Item {
    let angle = f32::from(number) * 0.37;
    let vector = [angle.sin(), angle.cos(), title.len() as f32 * 0.1];
    v1::Item { title: format!("{title} {number}"), ..test_item(&format!("i{number}"), &vector) }
}

/// Returns a catalog whose indexes were saved, and which has changed since.
fn save_and_change() -> (CatalogReplica, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let folder = Arc::new(IndexFolder::new(dir.path()));
    let mut replica = CatalogReplica::from_folder(&folder);
    for number in (0..60).rev() {
        replica.put_items([build_item(number, "tent")]);
    }
    replica.delete_item("i9");
    let index = replica.catalog.vector_index().unwrap();
    let merged = index.merge().unwrap();
    let node = "eu-west-1".parse().unwrap();
    write_generation_file(&replica.catalog, &index, &merged, &folder.generations, &node).unwrap();
    folder.save_texts(&replica.catalog).unwrap();
    assert_eq!(replica.catalog.view().texts().count_unsaved(), 0);

    replica.put_items([build_item(3, "stove"), build_item(70, "stove")]);
    replica.delete_item("i5");
    replica.patch_item(serde_json::json!({"item": "i6", "vector": [0]}));
    (replica, dir)
}

/// Returns the items that each search finds, and the mean vector.
fn describe_indexes(replica: &CatalogReplica) -> String {
    let nearest = replica.find_nearest(&[1.0, 0.2, 0.4], 100);
    let view = replica.catalog.view();
    let matches = ["tent", "stove"].map(|word| {
        let found = view.texts().score_query(word).find_best(100, |_| true, |_| true);
        let mut ids: Vec<_> = found.iter().map(|at| &view.metadata(*at).unwrap().id).collect();
        ids.sort();
        ids
    });
    format!("{nearest:?} {matches:?} {:.4?}", view.mean_vector())
}

#[test]
fn a_start_indexes_only_what_has_changed_since_the_save() {
    let (mut replica, _dir) = save_and_change();
    let before = describe_indexes(&replica);
    replica.reload();
    assert_eq!(describe_indexes(&replica), before);
    assert_eq!(replica.catalog.view().texts().count_unsaved(), 3, "i3, i5 and i70");
    assert_eq!(replica.catalog.vector_index().unwrap().unmerged_len(), 2, "i3 and i70");

    // New items get the indices of deleted ones, and inherit nothing from them.
    replica.put_items([test_item("a", &[]), test_item("b", &[])]);
    assert_eq!(describe_indexes(&replica), before);
}

#[test]
fn a_damaged_or_cut_file_changes_no_answer() {
    let flip: fn(&mut Vec<u8>) = |bytes| *bytes.iter_mut().nth_back(100).unwrap() ^= 1;
    for spoil in [flip, |bytes| bytes.truncate(bytes.len() / 2), Vec::clear] {
        let (replica, dir) = save_and_change();
        let before = describe_indexes(&replica);
        for file in fs::read_dir(dir.path()).unwrap() {
            let path = file.unwrap().path();
            let mut bytes = fs::read(&path).unwrap();
            spoil(&mut bytes);
            fs::remove_file(&path).unwrap();
            fs::write(path, bytes).unwrap();
        }
        replica.reload();
        assert_eq!(describe_indexes(&replica), before);
        assert_eq!(replica.catalog.vector_index().unwrap().generation(), 0);
        assert_eq!(replica.catalog.view().texts().count_unsaved(), 59);
    }
}

#[test]
fn saved_texts_lose_an_attribute_that_has_become_private() {
    let dir = tempfile::tempdir().unwrap();
    let folder = Arc::new(IndexFolder::new(dir.path()));
    let mut replica = CatalogReplica::from_folder(&folder);
    let attributes = [("tags".to_owned(), "clearance".to_owned())].into();
    replica.put_items([v1::Item { attributes, ..test_item("pot", &[]) }]);
    folder.save_texts(&replica.catalog).unwrap();
    let count_matches = |replica: &CatalogReplica| {
        replica.reload();
        let view = replica.catalog.view();
        view.texts().score_query("clearance").find_best(9, |_| true, |_| true).len()
    };
    assert_eq!(count_matches(&replica), 1);
    let names = vec!["tags".to_owned()];
    let list = PrivateAttributesRecord { format: FORMAT, names, ..Default::default() };
    replica.apply(Change::PutPrivateAttributes(list));
    assert_eq!(count_matches(&replica), 0);
}
