//! Tests of the recall on a few thousand clustered vectors, after a build and after merges. They also check that a
//! build always gives the same graph.

use bailiwick_ann::{
    Bitmap, Filter, IndexOptions, LiveIndex, Metric, RowId, SearchPlan, SearchRequest,
    VectorPrecision, VectorSpace,
};

const WIDTH: usize = 24;
const K: usize = 10;

/// A generator of numbers in -1..1. It always gives the same ones.
struct Noise(u64);

impl Noise {
    fn next(&mut self) -> f32 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 40) as f32 / (1u64 << 23) as f32 - 1.0
    }

    fn vector(&mut self) -> Vec<f32> {
        (0..WIDTH).map(|_| self.next()).collect()
    }
}

/// Vectors of uneven length around a hundred centres. The last `later` vectors lie around other centres.
fn vectors(count: usize, later: usize) -> Vec<Vec<f32>> {
    let mut noise = Noise(7);
    let centres: Vec<Vec<f32>> = (0..200).map(|_| noise.vector()).collect();
    let around = |at: usize, noise: &mut Noise| -> Vec<f32> {
        let size = 1.0 + 0.5 * noise.next();
        centres[at].iter().map(|c| (c + 0.5 * noise.next()) * size).collect()
    };
    let first = (0..count).map(|row| row * 37 % 100);
    first.chain((0..later).map(|row| 100 + row % 100)).map(|at| around(at, &mut noise)).collect()
}

fn index(metric: Metric, threads: usize) -> LiveIndex {
    let space = VectorSpace::new("m1", WIDTH, metric).unwrap();
    LiveIndex::new(space, IndexOptions { threads, ..IndexOptions::default() }).unwrap()
}

fn fill(index: &LiveIndex, vectors: &[Vec<f32>], from: usize) {
    for (row, vector) in (0..).zip(vectors).skip(from) {
        index.upsert(row, vector).unwrap();
    }
}

/// Rounded vectors take less memory and find nearly the same rows, also after merges and from files.
#[test]
#[ignore = "slow"]
fn rounded_vectors_find_nearly_the_same() {
    let all = vectors(4500, 300);
    for metric in [Metric::Cosine, Metric::InnerProduct, Metric::L2] {
        let exact = index(metric, 2);
        let options =
            IndexOptions { vector_precision: VectorPrecision::Rounded, ..IndexOptions::default() };
        let space = VectorSpace::new("m1", WIDTH, metric).unwrap();
        let rounded = LiveIndex::new(space.clone(), options.clone()).unwrap();
        for index in [&exact, &rounded] {
            fill(index, &all[..4500], 0);
            index.merge().unwrap();
            fill(index, &all, 4500);
            index.merge().unwrap();
        }
        assert!(rounded.size_bytes() < exact.size_bytes());
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("index");
        rounded.save(&path, 0).unwrap();
        let (opened, _) = LiveIndex::open(&path, &space, options, None).unwrap();
        let queries: Vec<&[f32]> = all.iter().step_by(41).map(Vec::as_slice).collect();
        let rows = |index: &LiveIndex| -> Vec<Vec<RowId>> {
            let batch = index.search_batch(&queries, K, 80, Filter::All).unwrap();
            batch.iter().map(|hits| hits.iter().map(|hit| hit.row).collect()).collect()
        };
        let wanted = rows(&exact);
        for other in [&rounded, &opened] {
            let pairs = wanted.iter().zip(rows(other));
            let same: usize =
                pairs.map(|(w, found)| found.iter().filter(|row| w.contains(row)).count()).sum();
            assert!(same * 100 >= queries.len() * K * 97, "{metric:?}: {same}");
        }
    }
}

/// The share of the exact best rows that a search with this plan finds.
fn recall(index: &LiveIndex, queries: &[Vec<f32>], filter: Filter<'_>, plan: SearchPlan) -> f64 {
    let rows = |query: &[f32], plan| -> Vec<RowId> {
        let request = SearchRequest { query, k: K, ef: 80, filter, budget: None, plan: Some(plan) };
        index.search_with(&request).unwrap().hits.iter().map(|hit| hit.row).collect()
    };
    let mut found = 0;
    let mut wanted = 0;
    for query in queries {
        let exact = rows(query, SearchPlan::Scan);
        wanted += exact.len();
        found += rows(query, plan).iter().filter(|row| exact.contains(row)).count();
    }
    found as f64 / wanted as f64
}

/// The same share for one call with all queries. Each hit must have the score that a separate search gives.
fn recall_of_batch(index: &LiveIndex, queries: &[Vec<f32>], filter: Filter<'_>) -> f64 {
    let batch: Vec<&[f32]> = queries.iter().map(Vec::as_slice).collect();
    let mut found = 0;
    let mut wanted = 0;
    for (query, hits) in batch.iter().zip(index.search_batch(&batch, K, 80, filter).unwrap()) {
        let request = SearchRequest {
            query,
            k: K,
            ef: 80,
            filter,
            budget: None,
            plan: Some(SearchPlan::Scan),
        };
        let exact = index.search_with(&request).unwrap().hits;
        wanted += exact.len();
        found += hits.iter().filter(|hit| exact.contains(hit)).count();
    }
    found as f64 / wanted as f64
}

fn check(metric: Metric) {
    let all = vectors(4500, 1500);
    let index = index(metric, 2);
    fill(&index, &all[..4500], 0);
    index.merge().unwrap();
    // Twice, some rows are removed, rows come in where there were none, and a merge follows.
    for round in 0..2_usize {
        for row in 0..200 {
            let _ = index.remove(row * 7 + round as RowId);
        }
        fill(&index, &all[..4500 + 750 * (round + 1)], 4500 + 750 * round);
        index.merge().unwrap();
    }
    let queries: Vec<Vec<f32>> = all.iter().step_by(41).cloned().collect();
    let some: Bitmap = (0..6000).filter(|row| row % 3 == 0).collect();
    let prepared = index.prepare_filter(some.clone());
    for (filter, plan, least) in [
        (Filter::All, SearchPlan::PostFilter, 0.95),
        (Filter::Rows(&some), SearchPlan::PostFilter, 0.95),
        (Filter::Prepared(&prepared), SearchPlan::PostFilter, 0.95),
        (Filter::Prepared(&prepared), SearchPlan::TwoHop, 0.90),
    ] {
        let found = recall(&index, &queries, filter, plan);
        assert!(found >= least, "{metric:?} {filter:?} {plan:?}: {found}");
    }
    for filter in [Filter::All, Filter::Rows(&some), Filter::Prepared(&prepared)] {
        let found = recall_of_batch(&index, &queries, filter);
        assert!(found >= 0.95, "{metric:?} {filter:?} at once: {found}");
    }
    if metric == Metric::InnerProduct {
        return;
    }
    let lives = |row: &RowId| index.vector(*row).is_some();
    let lost = (0..6000).filter(lives).filter(|&row| {
        let query = &all[row as usize];
        let request = SearchRequest {
            query,
            k: 1,
            ef: 64,
            filter: Filter::All,
            budget: None,
            plan: Some(SearchPlan::PostFilter),
        };
        index.search_with(&request).unwrap().hits[0].row != row
    });
    assert_eq!(lost.count(), 0, "{metric:?}: every row finds itself");
}

#[test]
fn cosine_finds_its_neighbours_after_merges() {
    check(Metric::Cosine);
}

#[test]
fn inner_product_finds_its_neighbours_after_merges() {
    check(Metric::InnerProduct);
}

#[test]
fn l2_finds_its_neighbours_after_merges() {
    check(Metric::L2);
}

#[test]
fn tuning_keeps_what_suffices_and_files_keep_it() {
    let all = vectors(4500, 0);
    let index = index(Metric::Cosine, 2);
    fill(&index, &all[..4400], 0);
    let queries: Vec<&[f32]> = all[4400..].iter().map(Vec::as_slice).collect();
    index.merge().unwrap();
    let some = index.tune_ef(&queries, K, 0.80).unwrap().unwrap();
    let most = index.tune_ef(&queries, K, 0.98).unwrap().unwrap();
    assert!(some.recall >= 0.80 && most.recall >= 0.98 && some.ef <= most.ef);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    index.save(&path, 0).unwrap();
    let (opened, _) = LiveIndex::open(&path, index.space(), IndexOptions::default(), None).unwrap();
    assert_eq!((index.ef(), opened.ef()), (most.ef, most.ef));
}

#[test]
#[ignore = "slow"]
fn a_build_is_the_same_on_one_thread_and_on_two() {
    let all = vectors(9500, 0);
    let folder = tempfile::tempdir().unwrap();
    let hash = |threads: usize| {
        let index = index(Metric::L2, threads);
        fill(&index, &all, 0);
        index.merge().unwrap();
        index.save(&folder.path().join(format!("{threads}")), 0).unwrap().sha256
    };
    assert_eq!(hash(1), hash(2));
}

#[test]
fn a_budget_bounds_the_work_and_is_owned_up_to() {
    let all = vectors(4500, 0);
    let index = index(Metric::Cosine, 2);
    fill(&index, &all, 0);
    index.merge().unwrap();
    let none = Bitmap::new();
    for filter in [Filter::All, Filter::Rows(&none), Filter::Where(&|row| row == 4000)] {
        let request =
            SearchRequest { query: &all[9], k: K, ef: 4000, filter, budget: Some(500), plan: None };
        let response = index.search_with(&request).unwrap();
        assert!(response.compared <= 500 + 400, "{filter:?}: {}", response.compared);
        assert!(response.hits.len() == K || !response.complete || response.hits.is_empty());
    }
}

/// An `ef` that was tuned on the index's own vectors also holds for other queries of the kind. A file keeps it.
#[test]
#[ignore = "slow"]
fn what_was_tuned_holds_and_travels() {
    let all = vectors(6000, 0);
    for metric in [Metric::Cosine, Metric::InnerProduct, Metric::L2] {
        let index = index(metric, 2);
        fill(&index, &all, 0);
        index.merge().unwrap();
        let tuned = index.tune_ef_on_samples(30, 0.95, 5).unwrap().unwrap();
        assert!(tuned.recall >= 0.95 && tuned.ef == index.ef(), "{metric:?}: {tuned:?}");
        let queries: Vec<Vec<f32>> = all
            .iter()
            .step_by(97)
            .zip(all.iter().skip(11).step_by(89))
            .map(|(a, b)| a.iter().zip(b).map(|(a, b)| (a + b) / 2.0).collect())
            .collect();
        let rows = |plan: SearchPlan| -> Vec<Vec<RowId>> {
            let found = queries.iter().map(|query| {
                let ef = index.ef();
                let filter = Filter::All;
                let request =
                    SearchRequest { query, k: 30, ef, filter, budget: None, plan: Some(plan) };
                index.search_with(&request).unwrap().hits.iter().map(|hit| hit.row).collect()
            });
            found.collect()
        };
        let wanted = rows(SearchPlan::Scan);
        let found = rows(SearchPlan::PostFilter);
        let hits: usize =
            wanted.iter().zip(found).map(|(w, f)| f.iter().filter(|r| w.contains(r)).count()).sum();
        assert!(hits * 100 >= queries.len() * 30 * 90, "{metric:?}: {hits}");
        let bytes = index.to_bytes(0).unwrap();
        let other = LiveIndex::from_bytes(&bytes, index.space(), IndexOptions::default()).unwrap();
        assert_eq!(other.ef(), tuned.ef);
    }
    let empty = index(Metric::Cosine, 1);
    assert!(empty.tune_ef_on_samples(10, 0.9, 1).unwrap().is_none());
}

/// Returns an index of tight clusters, with its vectors. It is large enough for a second start.
fn build_clusters() -> (LiveIndex, Vec<Vec<f32>>) {
    let mut noise = Noise(3);
    let centres: Vec<Vec<f32>> = (0..300).map(|_| noise.vector()).collect();
    let all: Vec<Vec<f32>> = (0..70_000)
        .map(|row| centres[row % 300].iter().map(|centre| centre + 0.3 * noise.next()).collect())
        .collect();
    let index = index(Metric::Cosine, 2);
    fill(&index, &all, 0);
    index.merge().unwrap();
    (index, all)
}

#[test]
#[ignore = "slow"]
fn a_search_is_as_wide_as_its_query_and_its_filter_need() {
    let (index, all) = build_clusters();
    let far_half: Bitmap =
        (0..).zip(&all).filter(|(_, own)| own[0] < 0.0).map(|(row, _)| row).collect();

    let items: Vec<_> = all.iter().filter(|own| own[0] > 0.3).take(50).cloned().collect();
    let mean =
        |three: &[Vec<f32>]| (0..WIDTH).map(|at| three.iter().map(|own| own[at]).sum()).collect();
    let tastes: Vec<Vec<f32>> = all.chunks(3).take(50).map(mean).collect();
    let (item_recall, item_cost) = measure_search(&index, &items, Filter::All);
    let (taste_recall, taste_cost) = measure_search(&index, &tastes, Filter::All);
    assert!(item_recall >= 0.99 && taste_recall >= 0.95, "{item_recall} {taste_recall}");
    assert!(2 * item_cost < taste_cost && taste_cost < all.len() / 8, "{item_cost} {taste_cost}");

    let (recall, cost) =
        measure_search(&index, &items, Filter::RowsWhere(&far_half, &|row| row % 10 != 0));
    assert!(recall >= 0.95 && cost < 2 * far_half.len(), "{recall} {cost}");
}

/// Returns the recall, and the mean number of comparisons.
fn measure_search(index: &LiveIndex, queries: &[Vec<f32>], filter: Filter<'_>) -> (f64, usize) {
    let mut found = 0;
    let mut compared = 0;
    for query in queries {
        let request = SearchRequest { query, k: 100, ef: 160, filter, budget: None, plan: None };
        let exact = index.search_with(&SearchRequest { plan: Some(SearchPlan::Scan), ..request });
        let response = index.search_with(&request).unwrap();
        found += exact.unwrap().hits[..20].iter().filter(|hit| response.hits.contains(hit)).count();
        compared += response.compared;
    }
    (found as f64 / (20 * queries.len()) as f64, compared / queries.len())
}
