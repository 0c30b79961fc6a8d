//! Tests that send a generation from one catalog to another whose rows have other numbers.

use std::fs;

use bailiwick_ann::MergeReport;
use bailiwick_proto::store::GenerationManifest;

use super::*;
use crate::blobs::{BlobId, BlobStore};
use crate::catalog::testing::{CatalogReplica, test_item};

const ITEMS: u16 = 600;

fn vector(number: u16) -> [f32; 4] {
    let angle = f32::from(number) * 0.37;
    [angle.sin(), angle.cos(), f32::from(number % 29) * 0.1, f32::from(number % 7) * 0.2]
}

fn id(number: u16) -> String {
    format!("item-{number:03}")
}

fn items(numbers: impl Iterator<Item = u16>) -> CatalogReplica {
    let mut replica = CatalogReplica::new();
    // The items are put one by one. In one batch, they would come in the order of their keys.
    for number in numbers {
        replica.put_items([test_item(&id(number), &vector(number))]);
    }
    replica
}

fn built(replica: &CatalogReplica, store: &BlobStore) -> (GenerationManifest, MergeReport) {
    let index = replica.catalog.vector_index().unwrap();
    let merged = index.merge().unwrap();
    let node = "eu-west-1".parse().unwrap();
    (write_generation_file(&replica.catalog, &index, &merged, store, &node).unwrap(), merged)
}

fn take(
    replica: &CatalogReplica,
    store: &BlobStore,
    manifest: &GenerationManifest,
) -> Result<MergeReport, GenerationError> {
    let index = replica.catalog.vector_index().unwrap();
    import_generation_file(&replica.catalog, &index, manifest, &store.blob_path(&manifest.sha256))
}

#[test]
fn what_was_built_there_is_found_here_and_what_changed_since_too() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "index").unwrap();
    let there = items(0..ITEMS);
    let (manifest, _) = built(&there, &store);
    assert_eq!((manifest.rows, manifest.log_index), (u64::from(ITEMS), u64::from(ITEMS)));

    let mut here = items((0..ITEMS).rev());
    here.put_items([
        test_item("new", &[9.0, 0.0, 0.0, -5.0]),
        test_item(&id(5), &[-3.0, 0.0, 0.0, -9.0]),
    ]);
    here.delete_item(&id(6));
    let plain = |vector: &[f32]| here.find_nearest(vector, 40);
    let queries: Vec<[f32; 4]> = (0..40).map(|n| vector(n * 11)).collect();
    let before: Vec<_> = queries.iter().map(|query| plain(query)).collect();
    let merged = take(&here, &store, &manifest).unwrap();
    assert_eq!(merged.rows, usize::from(ITEMS) - 2);
    assert_eq!(
        here.catalog.vector_index().unwrap().unmerged_len(),
        2,
        "the new one and the changed one"
    );
    for (query, before) in queries.iter().zip(before) {
        let after = plain(query);
        let scores = |found: &[(_, f32)]| found.iter().map(|(_, score)| *score).collect::<Vec<_>>();
        assert_eq!(scores(&after), scores(&before), "the same scores to the bit");
    }
    assert_eq!(plain(&[9.0, 0.0, 0.0, -5.0])[0].0.as_str(), "new");
    assert_eq!(plain(&[-3.0, 0.0, 0.0, -9.0])[0].0.as_str(), id(5));
    assert!(plain(&vector(6)).iter().all(|(item, _)| item.as_str() != id(6)));
}

#[test]
fn a_file_that_is_not_what_was_named_leaves_the_index_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "index").unwrap();
    let (manifest, _) = built(&items(0..ITEMS), &store);
    let here = items(0..ITEMS);
    let check = |manifest: &GenerationManifest| {
        assert!(take(&here, &store, manifest).is_err());
        let index = here.catalog.vector_index().unwrap();
        assert_eq!((index.generation(), index.unmerged_len()), (0, usize::from(ITEMS)));
    };
    check(&GenerationManifest { log_index: manifest.log_index + 1, ..manifest.clone() });
    check(&GenerationManifest { sha256: vec![1; 32], ..manifest.clone() });
    let path = store.blob_path(&manifest.sha256);
    let whole = fs::read(&path).unwrap();
    for at in (0..whole.len()).step_by(whole.len() / 50).chain([whole.len() - 1]) {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        fs::write(&path, flipped).unwrap();
        // The last 32 bytes are a hash. Damage there leaves the index intact, but the file no longer matches
        // its name.
        if at < whole.len() - 32 {
            check(&manifest);
        }
        let content = BlobId::from_parts(&manifest.sha256, manifest.length).unwrap();
        assert!(store.find_verified(&content).unwrap().is_none(), "{at}");
    }
    fs::write(&path, &whole).unwrap();
    assert!(take(&here, &store, &manifest).is_ok());
    // A second import brings nothing new.
    assert!(take(&here, &store, &manifest).unwrap_err().is_redundant());
}
