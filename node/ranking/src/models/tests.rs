//! Tests of model files, the vector index and the shared copies of a model.

use std::assert_matches;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::ItemId;
use bailiwick_learning::{EmbeddingModel, ItemNumbering, Matrix};
use bailiwick_proto::store::ModelManifest;

use super::*;

fn item(number: usize) -> ItemId {
    format!("item-{number:02}").parse().unwrap()
}

fn small(seed: u64) -> ModelFile {
    let numbering = ItemNumbering::new((0..7).map(item).collect());
    let block = |seed| Matrix::from_seed(7, 8, seed);
    let model = EmbeddingModel::new(block(seed), block(seed + 1)).unwrap();
    ModelFile::new(numbering, model)
}

fn manifest(bytes: &[u8]) -> ModelManifest {
    ModelManifest {
        sha256: sha256_of(bytes).to_vec(),
        length: u64::try_from(bytes.len()).unwrap(),
        ..ModelManifest::default()
    }
}

#[test]
fn a_model_survives_its_file_bit_by_bit() {
    let file = small(1);
    assert_eq!(ModelFile::decode(&file.encode()).unwrap(), file);
}

/// Changes a file's bytes and corrects its checksum.
fn resealed(mut bytes: Vec<u8>, change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    bytes.truncate(bytes.len() - 4);
    change(&mut bytes);
    let checksum = crc32fast::hash(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Position of the dimensions before a spectral part. Magic number, version, origin, items and dimensions come before them.
const SPLIT_AT: usize = 24;

#[test]
fn a_model_of_an_older_build_is_read() {
    let bytes = resealed(small(1).encode(), |bytes| {
        bytes.drain(SPLIT_AT..SPLIT_AT + 24);
        bytes.drain(12..16);
        bytes[8..12].copy_from_slice(&2_u32.to_le_bytes());
    });
    assert_eq!(ModelFile::decode(&bytes).unwrap(), small(1));
}

#[test]
fn a_model_with_a_spectral_part_is_served_without_it() {
    let whole = small(1).with_index().unwrap();
    let of_version_4 = resealed(whole.encode(), |bytes| bytes[SPLIT_AT] = 5);
    let of_version_3 = resealed(of_version_4.clone(), |bytes| {
        bytes.drain(SPLIT_AT + 16..SPLIT_AT + 24);
        bytes.drain(12..16);
        bytes[8] = 3;
    });
    for bytes in [of_version_4, of_version_3] {
        let served = ServedModel::from_file(vec![1], ModelFile::decode(&bytes).unwrap()).unwrap();
        assert_eq!(served.embeddings().embedding(6), whole.model.embedding(6).unwrap().get(..5));
        assert_eq!((served.index().space().dimensions, served.index().len()), (5, 7));
    }
}

#[test]
fn a_model_of_a_newer_build_and_one_with_too_few_dimensions_are_refused() {
    let newer = resealed(small(1).encode(), |bytes| bytes[8] = 9);
    assert_matches!(ModelFile::decode(&newer), Err(ModelFileError::Newer { found: 9 }));
    let wide = resealed(small(1).encode(), |bytes| bytes[SPLIT_AT] = 9);
    assert!(ModelFile::decode(&wide).is_err(), "a first part of more values than there are");
}

#[test]
fn a_file_cut_or_flipped_anywhere_is_refused() {
    let bytes = small(1).encode();
    for at in 0..bytes.len() {
        assert!(ModelFile::decode(&bytes[..at]).is_err(), "cut at {at}");
        let mut flipped = bytes.clone();
        flipped[at] ^= 4;
        assert!(ModelFile::decode(&flipped).is_err(), "flipped at {at}");
    }
    let longer = [bytes.as_slice(), &[0]].concat();
    assert!(ModelFile::decode(&longer).is_err());
}

/// A node can die while it writes the file, or its disk can decay. The file is then removed, to be fetched again.
#[test]
fn a_torn_file_is_removed_and_never_served() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = small(1).encode();
    let models = ModelStore::open(dir.path()).unwrap();
    let named = manifest(&bytes);
    for at in 0..bytes.len() {
        std::fs::write(models.blob_store().blob_path(&named.sha256), &bytes[..at]).unwrap();
        assert_eq!(models.read(&named).unwrap(), None, "cut at {at}");
        assert!(!models.blob_store().blob_path(&named.sha256).exists());
    }
    // This file is whole, but of another model.
    let other = small(5).encode();
    assert!(models.put(&named.sha256, &other).is_err());
    std::fs::write(models.blob_store().blob_path(&named.sha256), &other).unwrap();
    assert_eq!(models.read(&named).unwrap(), None);

    models.put(&named.sha256, &bytes).unwrap();
    assert_eq!(models.read(&named).unwrap(), Some(small(1)));
    models.remove_unused(|| (vec![named.clone()], None)).unwrap();
    assert!(models.blob_store().blob_path(&named.sha256).exists());
    models.expect_file(b"run", &named.sha256);
    models.remove_unused(|| (Vec::new(), Some(b"run".to_vec()))).unwrap();
    assert!(models.has_model(&named).unwrap(), "its run is about to name it");
    models.remove_unused(Default::default).unwrap();
    assert!(!models.blob_store().blob_path(&named.sha256).exists());
}

#[test]
fn the_model_before_is_at_hand() {
    let dir = tempfile::tempdir().unwrap();
    let models = ModelStore::open(dir.path()).unwrap();
    let served = |seed| {
        let file = small(seed);
        let hash = sha256_of(&file.encode()).to_vec();
        std::sync::Arc::new(ServedModel::from_file(hash, file).unwrap())
    };
    let first = served(1);
    let second = served(3);
    assert_eq!(models.served_hash(), None);
    models.set_served(Some(first.clone()));
    models.set_served(Some(second.clone()));
    assert_eq!(models.served_hash().as_deref(), Some(second.sha256()));
    assert!(models.previous_model(second.sha256()).is_none());
    assert!(models.previous_model(first.sha256()).is_some());
}

/// The index comes with the model, and is checked before use. If it belongs to another model, the node builds its
/// own.
#[test]
fn an_index_that_is_not_the_model_s_is_not_believed() {
    let indexed = small(1).with_index().unwrap();
    assert!(!indexed.index.is_empty());
    let read = ModelFile::decode(&indexed.encode()).unwrap();
    assert_eq!(read, indexed);
    let own = super::index::read(&indexed.index, &indexed.model).expect("its own");
    assert_eq!(own.len(), 7);
    let other = small(5);
    assert!(super::index::read(&indexed.index, &other.model).is_none());
    for cut in [0, 1, indexed.index.len() / 2, indexed.index.len() - 1] {
        assert!(super::index::read(&indexed.index[..cut], &indexed.model).is_none(), "{cut}");
    }
    let strange = ModelFile { index: indexed.index, ..other.clone() };
    let served = ServedModel::from_file(vec![1], strange).unwrap();
    let direction = other.model.target_vectors().row(3).unwrap();
    let hits = served.index().search(direction, 1, 16, bailiwick_ann::Filter::All).unwrap();
    assert_eq!(hits.first().map(|hit| hit.row), Some(3));
}

/// The item nearest to a target vector is the item itself.
#[test]
fn the_index_finds_directions_by_number() {
    let served = ServedModel::from_file(vec![1], small(1)).unwrap();
    for number in 0..7 {
        let direction = served.embeddings().target_vectors().row(number as usize).unwrap().to_vec();
        let hits = served.index().search(&direction, 1, 16, bailiwick_ann::Filter::All).unwrap();
        assert_eq!(hits.first().map(|hit| hit.row), Some(number));
        assert_eq!(served.number_of(&item(number as usize)), Some(number));
    }
    assert_eq!(served.number_of(&"unknown".parse().unwrap()), None);
}

/// Nodes of one process share one copy of a model. It is freed when no node uses it.
#[test]
fn nodes_of_a_process_share_a_model() {
    let shared = |held_by_another: bool| {
        let taken = crate::models::cache::load_shared_model(&[77], |held| {
            assert_eq!(held.is_some(), held_by_another);
            let built = || ServedModel::from_file(vec![77], small(1)).unwrap();
            Ok::<_, ()>(Some(held.unwrap_or_else(|| std::sync::Arc::new(built()))))
        });
        taken.unwrap().unwrap()
    };
    let first = shared(false);
    let second = shared(true);
    assert!(std::sync::Arc::ptr_eq(&first, &second));
    let gone = std::sync::Arc::downgrade(&first);
    drop((first, second));
    assert!(gone.upgrade().is_none());
    drop(shared(false));
}
