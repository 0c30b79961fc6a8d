//! Tests that a stored file matches its name, or is removed.

use std::fs;
use std::path::Path;

use bailiwick_core::hash::sha256_of;

use super::*;

const BYTES: &[u8] = b"some bytes that came from a peer, in two parts";

fn content(bytes: &[u8]) -> BlobId {
    BlobId { sha256: sha256_of(bytes), length: u64::try_from(bytes.len()).unwrap() }
}

fn names(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Writes the parts that a peer sends for a requested file. Returns whether the file was accepted.
fn arrives(store: &BlobStore, asked: BlobId, parts: &[&[u8]]) -> bool {
    let mut writer = store.open_writer(asked).unwrap();
    parts.iter().all(|part| writer.write(part).is_ok()) && writer.finish().is_ok()
}

#[test]
fn only_what_was_named_is_taken_and_of_all_else_nothing_is_left() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "model").unwrap();
    let asked = content(BYTES);
    for at in 0..BYTES.len() {
        let mut flipped = BYTES.to_vec();
        flipped[at] ^= 4;
        assert!(!arrives(&store, asked, &[&flipped]), "flipped at {at}");
        assert!(!arrives(&store, asked, &[&BYTES[..at]]), "cut at {at}");
    }
    assert!(!arrives(&store, asked, &[BYTES, b"more"]));
    drop(store.open_writer(asked).unwrap());
    assert_eq!(names(dir.path()), Vec::<String>::new());
    assert!(arrives(&store, asked, &[&BYTES[..9], &BYTES[9..]]));
    assert_eq!(fs::read(store.find_verified(&asked).unwrap().unwrap()).unwrap(), BYTES);
}

/// Two fetches of one file at the same time do not write to the same path.
#[test]
fn one_file_may_arrive_twice_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "model").unwrap();
    let asked = content(BYTES);
    let mut one = store.open_writer(asked).unwrap();
    let mut other = store.open_writer(asked).unwrap();
    one.write(BYTES).unwrap();
    other.write(&BYTES[..9]).unwrap();
    one.finish().unwrap();
    drop(other);
    assert!(store.find_verified(&asked).unwrap().is_some());
}

#[test]
fn a_file_that_decays_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "model").unwrap();
    let asked = content(BYTES);
    assert_eq!(store.find_verified(&asked).unwrap(), None);
    fs::write(store.blob_path(&asked.sha256), b"something else").unwrap();
    assert_eq!(store.find_verified(&asked).unwrap(), None);
    assert_eq!(names(dir.path()), Vec::<String>::new());
}

#[test]
fn what_is_not_named_and_what_never_arrived_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), "model").unwrap();
    for bytes in [b"a", b"b"] {
        let part = store.new_temp_path();
        fs::write(&part, bytes).unwrap();
        assert_eq!(store.commit_temp_file(&part).unwrap(), content(bytes));
    }
    fs::write(dir.path().join("7.part"), b"torn").unwrap();
    let named = content(b"b");
    BlobStore::open(dir.path(), "model").unwrap().retain_blobs([named.sha256.as_slice()]).unwrap();
    assert!(store.find_verified(&named).unwrap().is_some());
    assert_eq!(names(dir.path()).len(), 1);
    store.retain_blobs([]).unwrap();
    assert_eq!(names(dir.path()).len(), 0);
}
