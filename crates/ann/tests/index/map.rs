//! Tests that a mapped index equals the saved one and can change like any other.

use std::assert_matches;
use std::fs::{File, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::Path;

use bailiwick_ann::{
    AnnError, Filter, IndexOptions, LiveIndex, LoadedIndex, Metric, RowId, SearchPlan,
    SearchRequest, SearchResponse, VectorPrecision, VectorSpace,
};
use bailiwick_testseed::properties::*;

const HASH_BYTES: usize = 32;

fn space(metric: Metric) -> VectorSpace {
    VectorSpace::new("m1", 3, metric).unwrap()
}

fn options(precision: VectorPrecision) -> IndexOptions {
    IndexOptions { threads: 1, vector_precision: precision, ..IndexOptions::default() }
}

fn map(path: &Path) -> Result<LoadedIndex, AnnError> {
    LiveIndex::open_mapped(path, &space(Metric::L2), options(VectorPrecision::Exact), None)
}

/// An index file in which some rows have equal vectors, some are dead and some are fresh.
fn saved(path: &Path) -> Vec<u8> {
    let index = LiveIndex::new(space(Metric::L2), options(VectorPrecision::Exact)).unwrap();
    for row in 0..70 {
        index.upsert(row, &vector(row)).unwrap();
    }
    index.merge().unwrap();
    index.remove(3);
    index.upsert(77, &[5.5, 1.0, 2.0]).unwrap();
    index.save_with_note(path, 12, |rows| vec![7; rows.len()]).unwrap();
    std::fs::read(path).unwrap()
}

fn vector(row: RowId) -> [f32; 3] {
    let of = row % 65;
    [of as f32, 1.0, (of % 7) as f32]
}

/// The answers of an index, with the bits of each score.
fn answers(index: &LiveIndex) -> Vec<(RowId, u32)> {
    let near = |query| index.search(&vector(query), 20, 40, Filter::All).unwrap();
    (0..9).flat_map(|query| near(query * 7)).map(|hit| (hit.row, hit.score.to_bits())).collect()
}

/// Writes a byte into the file. The file must not be mapped at that time.
fn put(file: &mut File, at: usize, byte: u8) {
    file.seek(SeekFrom::Start(at as u64)).unwrap();
    file.write_all(&[byte]).unwrap();
}

#[test]
fn a_flip_of_any_byte_is_noticed_and_in_the_hash_if_one_is_expected() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    let whole = saved(&path);
    let hash: [u8; HASH_BYTES] = whole[whole.len() - HASH_BYTES..].try_into().unwrap();
    let expecting = |hash: &[u8; HASH_BYTES]| {
        LiveIndex::open_mapped(
            &path,
            &space(Metric::L2),
            options(VectorPrecision::Exact),
            Some(hash),
        )
    };
    let before = map(&path).unwrap();
    assert_eq!(
        (before.file_info.sha256, before.file_info.stamp, before.file_info.rows),
        (hash, 12, 70)
    );
    assert_eq!(before.note, [7; 70]);
    assert!(expecting(&hash).is_ok());
    let expected = answers(&before.index);
    drop(before);
    let mut file = OpenOptions::new().write(true).open(&path).unwrap();
    for at in 0..whole.len() {
        put(&mut file, at, whole[at] ^ 1 << (at % 8));
        if at < whole.len() - HASH_BYTES {
            assert!(map(&path).is_err(), "flipped at {at}");
        } else {
            assert_eq!(answers(&map(&path).unwrap().index), expected);
            assert_matches!(expecting(&hash), Err(AnnError::HashMismatch { .. }));
        }
        put(&mut file, at, whole[at]);
    }
    assert_eq!(answers(&map(&path).unwrap().index), expected);
}

#[test]
fn a_cut_at_any_byte_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    let whole = saved(&path);
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    for length in (0..whole.len()).rev() {
        file.set_len(length as u64).unwrap();
        assert!(map(&path).is_err(), "cut at {length}");
    }
}

#[test]
fn a_file_that_goes_on_after_its_end_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    saved(&path);
    OpenOptions::new().append(true).open(&path).unwrap().write_all(&[0]).unwrap();
    assert!(map(&path).is_err());
}

#[test]
fn what_is_not_wanted_is_refused_by_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    let whole = saved(&path);
    let refused = |path: &Path, space: &VectorSpace, memory_max: u64| {
        let options = IndexOptions { memory_max, ..options(VectorPrecision::Exact) };
        LiveIndex::open_mapped(path, space, options, None).unwrap_err()
    };
    let other = VectorSpace::new("m2", 3, Metric::L2).unwrap();
    assert_matches!(refused(&path, &other, u64::MAX), AnnError::SpaceMismatch { .. });
    let other = space(Metric::Cosine);
    assert_matches!(refused(&path, &other, u64::MAX), AnnError::SpaceMismatch { .. });
    let none = folder.path().join("none");
    assert_matches!(refused(&none, &other, u64::MAX), AnnError::Io { .. });
    let mut later = whole.clone();
    later[8] += 1;
    std::fs::write(&none, later).unwrap();
    let error = refused(&none, &space(Metric::L2), u64::MAX);
    assert_matches!(&error, AnnError::File { why } if why.contains("version"));
    // The mapped index needs little memory of its own. The file itself does not count.
    assert_matches!(refused(&path, &space(Metric::L2), 70 * 5), AnnError::Memory { .. });
    let options = IndexOptions { memory_max: 1000, ..options(VectorPrecision::Exact) };
    assert!(whole.len() > 4000);
    assert!(LiveIndex::open(&path, &space(Metric::L2), options.clone(), None).is_err());
    assert_eq!(
        LiveIndex::open_mapped(&path, &space(Metric::L2), options, None).unwrap().index.len(),
        70
    );
}

#[test]
fn an_empty_index_is_mapped_and_filled() {
    for metric in [Metric::Cosine, Metric::InnerProduct, Metric::L2] {
        for precision in [VectorPrecision::Exact, VectorPrecision::Rounded] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("index");
            LiveIndex::new(space(metric), options(precision)).unwrap().save(&path, 0).unwrap();
            let index = LiveIndex::open_mapped(&path, &space(metric), options(precision), None)
                .unwrap()
                .index;
            assert!(index.is_empty());
            assert!(index.search(&[1.0, 2.0, 3.0], 5, 10, Filter::All).unwrap().is_empty());
            index.upsert(4, &[1.0, 2.0, 3.0]).unwrap();
            index.merge().unwrap();
            assert_eq!(index.search(&[1.0, 2.0, 3.0], 5, 10, Filter::All).unwrap()[0].row, 4);
        }
    }
}

/// The rows with the bits of their scores, the vectors compared, and the nodes expanded.
type Answered = (Vec<(RowId, u32)>, usize, usize);

/// The result and the work of each kind of search.
fn all_answers(index: &LiveIndex, queries: &[Vec<f32>]) -> Vec<Answered> {
    let sparse = (0..4000).step_by(9).collect();
    let some = [Filter::All, Filter::Where(&|row| row % 3 == 0), Filter::Rows(&sparse)];
    let plans =
        [None, Some(SearchPlan::Scan), Some(SearchPlan::PostFilter), Some(SearchPlan::TwoHop)];
    let mut all = Vec::new();
    for query in queries {
        for (filter, plan) in some.iter().flat_map(|f| plans.iter().map(move |p| (*f, *p))) {
            let request = SearchRequest { query, k: 10, ef: 30, filter, budget: None, plan };
            let SearchResponse { hits, compared, expanded, .. } =
                index.search_with(&request).unwrap();
            let hits = hits.iter().map(|hit| (hit.row, hit.score.to_bits())).collect();
            all.push((hits, compared, expanded));
        }
    }
    all
}

fn contents(index: &LiveIndex) -> Vec<Option<Vec<f32>>> {
    (0..4000).map(|row| index.vector(row)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// An index that was saved is bit-identical, whether it is read or mapped. It stays so after the mapped one is
    /// saved, written to and merged.
    #[test]
    fn mapped_read_and_saved_answer_alike_to_the_bit(
        values in prop::collection::vec(-1.0f32..1.0, 8 * 1500),
        metric in prop_oneof![Just(Metric::Cosine), Just(Metric::InnerProduct), Just(Metric::L2)],
        rounded in any::<bool>(),
        spaced in 1_u32..3,
        alike in any::<bool>(),
        removed in prop::collection::vec(0_u32..1500, 0..60),
        fresh in prop::collection::btree_set(0_u32..4000, 0..60),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("index");
        let space = VectorSpace::new("m1", 8, metric).unwrap();
        let precision = if rounded { VectorPrecision::Rounded } else { VectorPrecision::Exact };
        let vectors: Vec<&[f32]> = values.chunks(8).collect();
        let index = LiveIndex::new(space.clone(), options(precision)).unwrap();
        for (row, at) in (0_u32..).zip(0..vectors.len()) {
            let at = if alike { at / 5 * 5 + at % 5 % 4 } else { at };
            index.upsert(row * spaced, vectors[at]).unwrap();
        }
        index.merge().unwrap();
        index.tune_ef_on_samples(10, 0.9, 1).unwrap();
        for row in &removed {
            index.remove(row * spaced);
        }
        let write = |index: &LiveIndex, by: usize| {
            for (row, at) in fresh.iter().zip(by..) {
                index.upsert(*row, vectors[at]).unwrap();
            }
        };
        write(&index, 0);
        let saved = index.save(&path, 5).unwrap();
        let queries: Vec<Vec<f32>> = (0..5).map(|at| values[at * 11 + 3..][..8].to_vec()).collect();
        let alike = |other: &LiveIndex| {
            assert_eq!(all_answers(other, &queries), all_answers(&index, &queries));
            assert_eq!(contents(other), contents(&index));
            assert_eq!((other.len(), other.unmerged_len(), other.ef()), (index.len(), index.unmerged_len(), index.ef()));
        };
        let (read, was) =
            LiveIndex::open(&path, &space, options(precision), Some(&saved.sha256)).unwrap();
        let mapped =
            LiveIndex::open_mapped(&path, &space, options(precision), Some(&saved.sha256)).unwrap();
        prop_assert_eq!((was, mapped.file_info), (saved, saved));
        let mapped = mapped.index;
        alike(&read);
        alike(&mapped);
        let again = folder.path().join("again");
        prop_assert_eq!(mapped.save(&again, 5).unwrap(), saved);
        prop_assert_eq!(read.to_bytes(5).unwrap(), std::fs::read(&again).unwrap());
        for other in [&index, &read, &mapped] {
            write(other, 700);
            for row in &removed {
                other.remove(row * spaced + 1);
            }
        }
        alike(&read);
        alike(&mapped);
        std::fs::remove_file(&path).unwrap();
        for other in [&index, &read, &mapped] {
            other.merge().unwrap();
        }
        alike(&read);
        alike(&mapped);
    }
}

/// A file says in which precision it stores vectors. Opening it converts them to the wanted precision, mapping it
/// does not.
#[test]
fn vectors_kept_in_one_way_are_opened_in_the_other() {
    let folder = tempfile::tempdir().unwrap();
    let rows: Vec<[f32; 3]> = (0..2000)
        .map(|n| [n as f32, (n * n % 89) as f32, (n % 13) as f32].map(|v| v.sin()))
        .collect();
    let file = |precision: VectorPrecision| {
        let index = LiveIndex::new(space(Metric::L2), options(precision)).unwrap();
        for (row, vector) in (0..).zip(&rows) {
            index.upsert(row, vector).unwrap();
        }
        index.merge().unwrap();
        let path = folder.path().join(format!("{precision:?}"));
        index.save(&path, 0).unwrap();
        (path, index.size_bytes())
    };
    let [(exact, large), (rounded, small)] =
        [VectorPrecision::Exact, VectorPrecision::Rounded].map(file);
    assert!(small < large);
    let opened = |path: &Path, precision: VectorPrecision| {
        let index = LiveIndex::open(path, &space(Metric::L2), options(precision), None).unwrap().0;
        for (row, vector) in (0..).zip(&rows) {
            let found = index.vector(row).unwrap();
            assert!(found.iter().zip(vector).all(|(a, b)| (a - b).abs() < 1e-3));
        }
        index.size_bytes()
    };
    assert_eq!(
        (opened(&exact, VectorPrecision::Exact), opened(&exact, VectorPrecision::Rounded)),
        (large, small)
    );
    assert_eq!(
        (opened(&rounded, VectorPrecision::Exact), opened(&rounded, VectorPrecision::Rounded)),
        (large, small)
    );
    let mapped = |precision: VectorPrecision| {
        LiveIndex::open_mapped(&rounded, &space(Metric::L2), options(precision), None)
            .unwrap()
            .index
    };
    assert_eq!(
        (
            mapped(VectorPrecision::Exact).size_bytes(),
            mapped(VectorPrecision::Rounded).size_bytes()
        ),
        (small, small)
    );
    let index = mapped(VectorPrecision::Exact);
    index.merge().unwrap();
    assert!(index.size_bytes() > small);
}
