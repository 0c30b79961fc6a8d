use bailiwick_testseed::properties::*;

use super::*;

fn check(metric: Metric, vectors: &[Vec<f32>], query: &[f32], k: usize) {
    let space = VectorSpace::new("m", query.len(), metric).unwrap();
    let Ok(query) = space.prepare_vector(query) else { return };
    let prepared: Vec<Vec<f32>> =
        vectors.iter().filter_map(|v| space.prepare_vector(v).ok()).collect();
    let entries =
        prepared.iter().zip(0..).map(|(v, row)| SegmentEntry { row, vector: v, attributes: None });
    let segment = MutableSegment::from_entries(query.len(), entries);
    let even = |row: RowId| row.is_multiple_of(2);
    let best = |least| {
        segment.search(&space, &query, ResultBounds { k, score_min: least }, 0, |row, _| even(row))
    };
    let mut found = best(f32::NEG_INFINITY);
    let mut exact: Vec<(f32, RowId)> =
        segment.live_entries(0, 0).map(|e| (space.score_pair(&query, e.vector), e.row)).collect();
    exact.retain(|(_, row)| even(*row));
    for list in [&mut found, &mut exact] {
        list.sort_by(|a, b| b.0.total_cmp(&a.0));
        list.truncate(k);
    }
    let scores = |list: &[(f32, RowId)]| list.iter().map(|s| s.0).collect::<Vec<_>>();
    assert_eq!(scores(&found), scores(&exact), "{metric:?}");
    // The scan finds every vector that scores at least `least`, whatever else it leaves out.
    let least = exact.get(exact.len() / 2).map_or(0.0, |(score, _)| *score);
    let mut above = best(least);
    above.sort_by(|a, b| b.0.total_cmp(&a.0));
    for list in [&mut above, &mut exact] {
        list.retain(|(score, _)| *score >= least);
    }
    above.truncate(k);
    assert_eq!(scores(&above), scores(&exact), "{metric:?}, at least {least}");
}

proptest! {
    #[test]
    fn the_scan_is_exact(
        vectors in prop::collection::vec(prop::collection::vec(-3.0f32..3.0, 9), 1..300),
        query in prop::collection::vec(-3.0f32..3.0, 9),
        scale in prop_oneof![Just(1.0f32), Just(1e-6), Just(1e6)],
        k in 1usize..30,
    ) {
        let scaled: Vec<Vec<f32>> = vectors.iter()
            .map(|v| v.iter().map(|x| x * scale).collect()).collect();
        for metric in [Metric::Cosine, Metric::InnerProduct, Metric::L2] {
            check(metric, &scaled, &query, k);
        }
    }
}
