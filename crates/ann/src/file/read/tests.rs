use bailiwick_testseed::properties::*;

use super::*;
use crate::columns::attributes::Attributes;
use crate::columns::predicate::Predicate;
use crate::file::header::START_LEN;
use crate::generation::planner::SearchPlan;
use crate::index::filter::Filter;
use crate::index::request::SearchRequest;
use crate::space::Metric;

fn space(metric: Metric) -> VectorSpace {
    VectorSpace::new("m1", 5, metric).unwrap()
}

fn options(precision: VectorPrecision) -> IndexOptions {
    IndexOptions { threads: 1, vector_precision: precision, ..IndexOptions::default() }
}

/// An index of ninety rows. In each group of three, two rows have equal vectors. Some rows are dead, some are
/// fresh.
fn index(metric: Metric, precision: VectorPrecision) -> LiveIndex {
    let index = LiveIndex::new(space(metric), options(precision)).unwrap();
    let vector = |row: u32| {
        let of = row / 3 * 2 + row % 3 / 2 + 1;
        [1.0, 2.0, 3.0, 4.0, 5.0].map(|v| (of as f32 * v).sin())
    };
    let attributes = |row: u32| {
        let attributes = Attributes::new().with_number("year", row.into());
        attributes.with_keyword("colour", ["red", "green", "blue"][row as usize % 3])
    };
    let put = |row, of| index.upsert_with_attributes(row, &vector(of), &attributes(of)).unwrap();
    for row in 0..90 {
        put(row, row);
    }
    index.merge().unwrap();
    for row in 0..5 {
        let _ = index.remove(row * 7);
    }
    for row in 0..5 {
        put(row * 11, row + 200);
    }
    index
}

/// Corrects all checksums, as far as the header says where they are.
fn reseal(file: &mut [u8]) -> Option<()> {
    let (content, end) = file.split_last_chunk_mut::<HASH_BYTES>()?;
    let length = u32::from_le_bytes(*content.get(START_LEN..)?.first_chunk()?) as usize;
    let number = |content: &[u8], at: usize| {
        let bytes = content.get(at..)?.first_chunk()?;
        usize::try_from(u64::from_le_bytes(*bytes)).ok()
    };
    let table = length.checked_sub(4 + SectionKind::ALL.len() * 20)?;
    for at in (0..SectionKind::ALL.len()).map(|part| table + part * 20) {
        let offset = number(content, at)?;
        let bytes = number(content, at + 8)?;
        let crc = crc32fast::hash(content.get(offset..offset.checked_add(bytes)?)?);
        content.get_mut(at + 16..at + 20)?.copy_from_slice(&crc.to_le_bytes());
    }
    let crc = crc32fast::hash(content.get(..length - 4)?);
    content.get_mut(length - 4..length)?.copy_from_slice(&crc.to_le_bytes());
    end.copy_from_slice(&Sha256::digest(content));
    Some(())
}

/// The range of the columns of both kinds of rows, with everything in between.
fn columns_of(file: &[u8]) -> std::ops::Range<usize> {
    let (header, _) = validate(file).unwrap();
    let [from, to] =
        [SectionKind::Columns, SectionKind::FreshColumns].map(|kind| header.section(kind));
    usize::try_from(from.offset).unwrap()..usize::try_from(to.offset + to.bytes).unwrap()
}

/// Runs every kind of search and read that uses the index's tables. The answers may be wrong.
fn ask(index: &LiveIndex) {
    let query = [0.3, -0.2, 0.5, 0.1, 0.9];
    let sparse = (0..200).step_by(3).collect();
    let prepared = index.prepare_filter((0..150).collect());
    for filter in [
        Filter::All,
        Filter::Rows(&sparse),
        Filter::Prepared(&prepared),
        Filter::Where(&|row| row % 2 == 0),
    ] {
        for plan in
            [None, Some(SearchPlan::Scan), Some(SearchPlan::PostFilter), Some(SearchPlan::TwoHop)]
        {
            let request =
                SearchRequest { query: &query, k: 10, ef: 20, filter, budget: None, plan };
            let hits = index.search_with(&request).unwrap().hits;
            assert!(hits.len() <= 10);
        }
    }
    let some = Predicate::between("year", 3, 70);
    for predicate in [
        Predicate::has_keyword("colour", "red"),
        Predicate::And(vec![Predicate::has_keyword("colour", "blue"), some.clone()]),
        Predicate::Not(Box::new(some.clone())),
        some,
        Predicate::between("year", 5, 6),
    ] {
        // The forged file may lack a column, or the rows of a keyword.
        for plan in
            [None, Some(SearchPlan::Scan), Some(SearchPlan::PostFilter), Some(SearchPlan::TwoHop)]
        {
            let filter = Filter::Matching(&predicate);
            let request =
                SearchRequest { query: &query, k: 10, ef: 20, filter, budget: None, plan };
            _ = index.search_with(&request).map(|answer| assert!(answer.hits.len() <= 10));
        }
        _ = index.matching_rows(&predicate);
    }
    _ = (0..200).map(|row| index.attributes(row)).collect::<Vec<_>>();
    _ = (0..200).map(|row| index.vector(row)).collect::<Vec<_>>();
    for row in 0..9 {
        index.upsert(row * 20, &query).unwrap();
    }
    for row in 0..9 {
        let _ = index.remove(row * 13);
    }
    index.to_bytes(0).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// A forged file with valid checksums makes answers wrong, and does nothing else.
    #[test]
    fn a_forged_file_leads_nobody_astray(
        metric in prop_oneof![Just(Metric::Cosine), Just(Metric::InnerProduct), Just(Metric::L2)],
        rounded in any::<bool>(),
        forged in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0..3), 1..5),
    ) {
        let precision = if rounded { VectorPrecision::Rounded } else { VectorPrecision::Exact };
        let mut file = index(metric, precision).to_bytes(7).unwrap();
        let columns = columns_of(&file);
        for (at, byte, place) in forged {
            let at = match place {
                0 => at.index(400),
                1 => columns.start + at.index(columns.len()),
                _ => at.index(file.len() - HASH_BYTES),
            };
            file[at] = byte;
        }
        reseal(&mut file);
        if let Ok(index) = LiveIndex::from_bytes(&file, &space(metric), options(precision)) {
            ask(&index);
            index.merge().unwrap();
            ask(&index);
        }
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("index");
        std::fs::write(&path, &file).unwrap();
        if let Ok(opened) =
            LiveIndex::open_mapped(&path, &space(metric), options(precision), None)
        {
            ask(&opened.index);
        }
    }
}

#[test]
fn what_is_put_right_is_what_was_written() {
    let whole = index(Metric::L2, VectorPrecision::Exact).to_bytes(7).unwrap();
    let mut file = whole.clone();
    reseal(&mut file).unwrap();
    assert_eq!(file, whole);
}

#[test]
fn numbers_are_turned_round_and_bytes_are_not() {
    for precision in [VectorPrecision::Exact, VectorPrecision::Rounded] {
        let file = index(Metric::Cosine, precision).to_bytes(7).unwrap();
        let (header, _) = validate(&file).unwrap();
        let mut turned = file.clone();
        swap_bytes(&mut turned, &header);
        for kind in SectionKind::ALL {
            let SectionEntry { offset, bytes, .. } = header.section(kind);
            let range = usize::try_from(offset).unwrap()..usize::try_from(offset + bytes).unwrap();
            let same = file[range.clone()] == turned[range.clone()];
            let bytes = matches!(
                kind,
                SectionKind::Codes
                    | SectionKind::Links
                    | SectionKind::Columns
                    | SectionKind::FreshColumns
            ) || kind == SectionKind::Vectors && precision == VectorPrecision::Rounded;
            assert_eq!(same, bytes || range.is_empty(), "{kind:?}");
            let back = turned[range.clone()].chunks(4).flat_map(|n| n.iter().rev());
            assert!(same || back.eq(&file[range]));
        }
    }
}

/// A merge builds a generation in memory. The file is unmapped when the last reader of the old generation is
/// gone.
#[cfg(target_os = "linux")]
#[test]
fn a_mapping_goes_with_its_last_reader() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    index(Metric::L2, VectorPrecision::Exact).save(&path, 0).unwrap();
    let is_mapped = || {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        maps.contains(folder.path().to_str().unwrap())
    };
    let open =
        || LiveIndex::open_mapped(&path, &space(Metric::L2), options(VectorPrecision::Exact), None);
    let index = open().unwrap().index;
    let reader = index.state.load_full();
    let vectors = || {
        let frozen = &reader.generation.frozen;
        (0..90).map(|slot| frozen.slot_vector(slot)).collect::<Vec<_>>()
    };
    let before = vectors();
    index.merge().unwrap();
    assert!(is_mapped());
    std::fs::remove_file(&path).unwrap();
    assert_eq!(vectors(), before);
    drop(reader);
    assert!(!is_mapped());
}
