//! Tests that searches under predicates find the same rows as brute force, after any sequence of changes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use bailiwick_ann::{
    AnnError, Attributes, ColumnKind, Filter, IndexOptions, LiveIndex, LoadedIndex, Metric,
    Predicate, RowId, SearchPlan, SearchRequest, SearchResponse, VectorSpace,
};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_testseed::properties::*;

const ROWS: RowId = 120;
const HASH_BYTES: usize = 32;

fn space() -> VectorSpace {
    VectorSpace::new("m1", 3, Metric::L2).unwrap()
}

fn options() -> IndexOptions {
    IndexOptions { threads: 1, ..IndexOptions::default() }
}

fn empty() -> LiveIndex {
    let index = LiveIndex::new(space(), options()).unwrap();
    for (column, kind) in [
        ("colour", ColumnKind::Keywords),
        ("tag", ColumnKind::Keywords),
        ("year", ColumnKind::Numbers),
        ("price", ColumnKind::Numbers),
    ] {
        index.declare_column(column, kind).unwrap();
    }
    index
}

/// The vector of a seed. There are only sixty, so that some rows share one.
fn vector(seed: u32) -> [f32; 3] {
    let of = seed % 60;
    [of as f32, 1.0, (of % 7) as f32]
}

fn score(a: [f32; 3], b: [f32; 3]) -> f32 {
    -a.iter().zip(b).map(|(a, b)| (a - b).powi(2)).sum::<f32>()
}

/// The content that an index should have.
type Held = BTreeMap<RowId, ([f32; 3], Attributes)>;

fn attributes() -> impl Strategy<Value = Attributes> {
    let colours = prop::collection::btree_set(0..5, 0..3);
    let tags = prop::collection::btree_set(0..40, 0..4);
    let number = prop_oneof![Just(i64::MIN + 1), Just(i64::MAX), -3_i64..4, any::<i64>()];
    let price = prop::option::of(number.prop_map(|n| n.max(i64::MIN + 1)));
    (colours, tags, prop::option::of(1990_i64..2000), price).prop_map(
        |(colours, tags, year, price)| {
            let mut all = Attributes::new();
            for colour in colours {
                all = all.with_keyword("colour", format!("c{colour}"));
            }
            for tag in tags {
                all = all.with_keyword("tag", format!("t{tag}"));
            }
            for (column, number) in [("year", year), ("price", price)] {
                all = number.into_iter().fold(all, |all, n| all.with_number(column, n));
            }
            all
        },
    )
}

fn predicate() -> impl Strategy<Value = Predicate> {
    let year = || 1988_i64..2002;
    let leaf = prop_oneof![
        (0..6).prop_map(|n| Predicate::has_keyword("colour", format!("c{n}"))),
        (0..42).prop_map(|n| Predicate::has_keyword("tag", format!("t{n}"))),
        prop::collection::vec(0..42, 0..6).prop_map(|all| Predicate::has_any_keyword(
            "tag",
            all.into_iter().map(|n| format!("t{n}"))
        )),
        year().prop_map(|n| Predicate::at_least("year", n)),
        year().prop_map(|n| Predicate::at_most("year", n)),
        (year(), year()).prop_map(|(a, b)| Predicate::between("year", a, b)),
        (any::<i64>(), any::<i64>()).prop_map(|(a, b)| Predicate::between("price", a, b)),
        (-3_i64..4).prop_map(|n| Predicate::at_least("price", n)),
        Just(Predicate::at_most("price", i64::MAX)),
        Just(Predicate::at_most("price", i64::MIN)),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let some = prop::collection::vec(inner.clone(), 0..4);
        prop_oneof![
            some.clone().prop_map(Predicate::And),
            some.prop_map(Predicate::Or),
            inner.prop_map(|part| Predicate::Not(Box::new(part))),
        ]
    })
}

#[derive(Debug, Clone)]
enum Step {
    Upsert(RowId, u32, Attributes),
    Plain(RowId, u32),
    Remove(RowId),
    Merge,
    Map,
    Open,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        40 => (0..ROWS, any::<u32>(), attributes()).prop_map(|(r, v, a)| Step::Upsert(r, v, a)),
        4 => (0..ROWS, any::<u32>()).prop_map(|(row, v)| Step::Plain(row, v)),
        8 => (0..ROWS).prop_map(Step::Remove),
        3 => Just(Step::Merge),
        1 => Just(Step::Map),
        1 => Just(Step::Open),
    ]
}

fn take(index: LiveIndex, held: &mut Held, step: Step, path: &Path) -> LiveIndex {
    match step {
        Step::Upsert(row, seed, attributes) => {
            index.upsert_with_attributes(row, &vector(seed), &attributes).unwrap();
            held.insert(row, (vector(seed), attributes));
        }
        Step::Plain(row, seed) => {
            index.upsert(row, &vector(seed)).unwrap();
            held.insert(row, (vector(seed), Attributes::new()));
        }
        Step::Remove(row) => assert_eq!(index.remove(row), held.remove(&row).is_some()),
        Step::Merge => _ = index.merge().unwrap(),
        Step::Map => {
            let saved = index.save(path, 0).unwrap();
            return map(path, Some(&saved.sha256)).unwrap().index;
        }
        Step::Open => {
            let bytes = index.to_bytes(0).unwrap();
            return LiveIndex::from_bytes(&bytes, &space(), options()).unwrap();
        }
    }
    index
}

fn map(path: &Path, hash: Option<&[u8; HASH_BYTES]>) -> Result<LoadedIndex, AnnError> {
    LiveIndex::open_mapped(path, &space(), options(), hash)
}

fn answer(
    index: &LiveIndex,
    query: [f32; 3],
    predicate: &Predicate,
    plan: Option<SearchPlan>,
) -> SearchResponse {
    let filter = Filter::Matching(predicate);
    let k = ROWS as usize;
    let ef = ROWS as usize;
    index.search_with(&SearchRequest { query: &query, k, ef, filter, budget: None, plan }).unwrap()
}

/// The rows of an answer. Each hit must have the score of its row's vector.
fn rows(answer: &SearchResponse, query: [f32; 3], held: &Held) -> BTreeSet<RowId> {
    assert!(answer.hits.windows(2).all(|pair| pair[0].score >= pair[1].score));
    let rows: BTreeSet<RowId> = answer.hits.iter().map(|hit| hit.row).collect();
    assert_eq!(rows.len(), answer.hits.len());
    for hit in &answer.hits {
        assert!((hit.score - score(held[&hit.row].0, query)).abs() < 1e-3);
    }
    rows
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn what_is_found_is_what_brute_force_finds(
        steps in prop::collection::vec(step(), 1..160),
        predicates in prop::collection::vec(predicate(), 12),
        seed in any::<u32>(),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let mut index = empty();
        let mut held = Held::new();
        for (number, step) in steps.into_iter().enumerate() {
            index = take(index, &mut held, step, &folder.path().join(number.to_string()));
        }
        let query = vector(seed);
        for predicate in &predicates {
            let wanted: BTreeSet<RowId> =
                held.iter().filter(|(_, (_, a))| predicate.accepts(a)).map(|(row, _)| *row).collect();
            let matching: BTreeSet<RowId> = index.matching_rows(predicate).unwrap().iter().collect();
            prop_assert_eq!(&matching, &wanted, "{:?}", predicate);
            for plan in [None, Some(SearchPlan::Scan)] {
                let answer = answer(&index, query, predicate, plan);
                prop_assert_eq!(rows(&answer, query, &held), wanted.clone(), "{:?}", predicate);
            }
            for plan in [SearchPlan::PostFilter, SearchPlan::TwoHop] {
                let answer = answer(&index, query, predicate, Some(plan));
                prop_assert!(rows(&answer, query, &held).is_subset(&wanted), "{:?}", predicate);
            }
            let filter = Filter::Matching(predicate);
            let together = index.search_batch(&[&query, &vector(seed / 2)], 200, 200, filter).unwrap();
            prop_assert_eq!(together[0].iter().map(|hit| hit.row).collect::<BTreeSet<_>>(), wanted);
        }
        for row in 0..ROWS {
            let known = index.attributes(row).unwrap();
            prop_assert_eq!(known.as_ref(), held.get(&row).map(|(_, attributes)| attributes));
        }
    }
}

/// The index is large enough for a graph search. All hits must match and have their scores. They must include nearly
/// all of the best.
#[test]
fn many_matches_are_walked_to_and_few_listed() {
    const MANY: RowId = 6000;
    let space = VectorSpace::new("m1", 8, Metric::Cosine).unwrap();
    let index = LiveIndex::new(space.clone(), options()).unwrap();
    let at = |row: RowId| -> Vec<f32> {
        (1..9).map(|n| ((row * n + row * row % 911) as f32 * 0.37 + 0.5).sin()).collect()
    };
    let attrs = |row: RowId| {
        let half = if row.is_multiple_of(2) { "even" } else { "odd" };
        let rare = Attributes::new().with_keyword("half", half).with_number("row", row.into());
        if row.is_multiple_of(300) { rare.with_keyword("rare", "yes") } else { rare }
    };
    for row in 0..MANY {
        index.upsert_with_attributes(row, &at(row), &attrs(row)).unwrap();
    }
    index.merge().unwrap();
    for row in 0..50 {
        let _ = index.remove(row * 7);
    }
    for row in 0..50 {
        index.upsert_with_attributes(MANY + row, &at(MANY + row), &attrs(row)).unwrap();
    }
    let check = |predicate: Predicate, plan: SearchPlan| {
        let matching = index.matching_rows(&predicate).unwrap();
        let mut found = 0;
        let mut all = 0;
        for query in (0..20).map(|n| at(MANY * 2 + n)) {
            let search = |filter| {
                let request = SearchRequest {
                    query: &query,
                    k: 10,
                    ef: 120,
                    filter,
                    budget: None,
                    plan: None,
                };
                index.search_with(&request).unwrap()
            };
            let answer = search(Filter::Matching(&predicate));
            assert_eq!(answer.plan, Some(plan), "{predicate:?}");
            assert!(answer.hits.iter().all(|hit| matching.contains(hit.row)));
            let scan = Some(SearchPlan::Scan);
            let filter = Filter::Rows(&matching);
            let request =
                SearchRequest { query: &query, k: 10, ef: 120, filter, budget: None, plan: scan };
            let best = index.search_with(&request).unwrap().hits;
            found += best.iter().filter(|hit| answer.hits.contains(hit)).count();
            all += best.len();
        }
        assert!(found * 100 >= all * 95, "{found} of {all} under {predicate:?}");
    };
    let number = |least, most| Predicate::between("row", least, most);
    check(Predicate::has_keyword("half", "even"), SearchPlan::PostFilter);
    check(number(0, 5000), SearchPlan::PostFilter);
    check(
        Predicate::And(vec![Predicate::has_keyword("half", "odd"), number(100, 5900)]),
        SearchPlan::PostFilter,
    );
    check(Predicate::has_keyword("rare", "yes"), SearchPlan::Scan);
    check(number(70, 130), SearchPlan::Scan);
    check(
        Predicate::And(vec![Predicate::has_keyword("rare", "yes"), number(0, 3000)]),
        SearchPlan::Scan,
    );
    let none = Predicate::And(vec![
        Predicate::has_keyword("half", "odd"),
        Predicate::has_keyword("half", "even"),
    ]);
    assert!(index.search(&at(3), 10, 40, &none).unwrap().is_empty());
}

/// A write changes a vector and its attributes together. A reader that searches for the attributes of a round must
/// find only vectors of that round. It must find each row once.
#[test]
fn no_reader_sees_a_vector_with_other_attributes() {
    const MANY: RowId = 200;
    let index = empty();
    let at = |row: RowId, round: i64| [row as f32, round as f32, 1.0];
    let attrs =
        |round: i64| Attributes::new().with_number("year", round).with_keyword("tag", "all");
    let write = |round: i64| {
        for row in 0..MANY {
            index.upsert_with_attributes(row, &at(row, round), &attrs(round)).unwrap();
        }
    };
    write(0);
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 1..16 {
                write(round);
                if round % 3 == 0 {
                    index.merge().unwrap();
                }
            }
            done.store(true, Ordering::Release);
        });
        let mut round = 0;
        while !done.load(Ordering::Acquire) {
            round = (round + 1) % 16;
            let query = at(7, round);
            let this = Predicate::between("year", round, round);
            for hit in index.search(&query, MANY as usize, 400, &this).unwrap() {
                assert_eq!(hit.score, score(at(hit.row, round), query));
            }
            let all =
                index.search(&query, 1000, 1000, &Predicate::has_keyword("tag", "all")).unwrap();
            let rows: BTreeSet<RowId> = all.iter().map(|hit| hit.row).collect();
            assert_eq!((all.len(), rows.len()), (MANY as usize, MANY as usize));
        }
    });
}

/// An index file with attributes in the generation and in the mutable segment.
fn saved(path: &Path) -> Vec<u8> {
    let index = LiveIndex::new(space(), options()).unwrap();
    let attrs = |row: RowId| {
        let colour = format!("c{}", row % 3);
        Attributes::new().with_keyword("colour", colour).with_number("year", (row % 5).into())
    };
    for row in 0..20 {
        index.upsert_with_attributes(row, &vector(row), &attrs(row)).unwrap();
    }
    index.merge().unwrap();
    index.remove(3);
    index
        .upsert_with_attributes(77, &[5.5, 1.0, 2.0], &attrs(1).with_keyword("tag", "new"))
        .unwrap();
    index.save(path, 12).unwrap();
    std::fs::read(path).unwrap()
}

#[test]
fn a_cut_and_a_flip_anywhere_are_noticed_with_columns_too() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    let whole = saved(&path);
    let new = map(&path, None)
        .unwrap()
        .index
        .matching_rows(&Predicate::has_keyword("tag", "new"))
        .unwrap();
    assert_eq!(new.iter().collect::<Vec<_>>(), [77]);
    let refused = |content: &[u8], what: &str, hash_too: bool| {
        _ = std::fs::remove_file(&path);
        std::fs::write(&path, content).unwrap();
        assert!(LiveIndex::from_bytes(content, &space(), options()).is_err(), "{what}");
        assert!(!hash_too || map(&path, None).is_err(), "{what}, mapped");
    };
    for at in 0..whole.len() {
        refused(&whole[..at], &format!("cut at {at}"), true);
        let mut flipped = whole.clone();
        flipped[at] ^= 1 << (at % 8);
        refused(&flipped, &format!("flipped at {at}"), at < whole.len() - HASH_BYTES);
    }
}

#[test]
fn what_an_index_can_not_be_asked_is_refused_and_changes_nothing() {
    let index = LiveIndex::new(space(), options()).unwrap();
    let refused = |outcome: Result<(), AnnError>, named: &str| {
        let error = outcome.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid);
        assert!(error.to_string().contains(named), "{error}");
    };
    let search = |predicate: Predicate| index.search(&vector(1), 5, 5, &predicate).map(drop);
    refused(
        search(Predicate::has_keyword("colour", "red")),
        "column colour: there is no such column",
    );
    index.declare_column("colour", ColumnKind::Keywords).unwrap();
    search(Predicate::has_keyword("colour", "red")).unwrap();
    refused(search(Predicate::at_least("colour", 3)), "column colour: it holds keywords");
    let wrong = Attributes::new().with_number("colour", 3).with_number("year", 1);
    refused(index.upsert_with_attributes(1, &vector(1), &wrong), "column colour");
    assert!(index.is_empty() && index.unmerged_len() == 0);
    refused(search(Predicate::at_least("year", 3)), "column year: there is no such column");
    refused(index.declare_column("colour", ColumnKind::Numbers), "column colour");
    index.declare_column("colour", ColumnKind::Keywords).unwrap();
}

/// An imported generation brings only its graph. The index keeps its own attributes.
#[test]
fn attributes_are_ones_own_after_a_generation_was_adopted() {
    let fill = |by: RowId, colour: fn(RowId) -> String| {
        let index = empty();
        for row in 0..2000 {
            let attrs = Attributes::new()
                .with_keyword("colour", colour(row))
                .with_number("year", row.into());
            index
                .upsert_with_attributes(row + by, &[row as f32, (row % 13) as f32, 1.0], &attrs)
                .unwrap();
        }
        index
    };
    let there = fill(0, |row| format!("c{}", row % 2));
    there.merge().unwrap();
    let here = fill(5, |row| format!("c{}", row % 3));
    here.upsert_with_attributes(5, &[0.5; 3], &Attributes::new().with_keyword("colour", "c9"))
        .unwrap();
    here.remove(6);
    let asked = [
        Predicate::has_keyword("colour", "c0"),
        Predicate::has_keyword("colour", "c9"),
        Predicate::between("year", 100, 200),
        Predicate::Not(Box::new(Predicate::at_least("year", 0))),
    ];
    let matching = || asked.iter().map(|p| here.matching_rows(p).unwrap()).collect::<Vec<_>>();
    let before = matching();
    let mut note = Vec::new();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    there
        .save_with_note(&path, 0, |rows| {
            note = rows.iter().map(|row| Some(row + 5)).collect();
            Vec::new()
        })
        .unwrap();
    let opened = map(&path, None).unwrap();
    here.import_generation(opened.index, &note).unwrap();
    assert!(here.unmerged_len() < 10);
    assert_eq!(matching(), before);
}
