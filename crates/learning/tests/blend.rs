//! Tests of item scores. A cluster that scores candidates and an evaluation that scores all items use the same code.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use bailiwick_core::policy::SupportFloor;
use bailiwick_core::ranking::ItemMetadata;
use bailiwick_learning::{
    CatalogScorer, EmbeddingModel, InteractionMatrix, ItemNeighbors, Matrix, NeighborScores,
    ScoreWeights, SimilarityScorer, TextIndex, UserItems, build_taste_lists,
};
use bailiwick_testseed::properties::prop::collection::{btree_set, vec};
use bailiwick_testseed::properties::*;

const ITEMS: usize = 30;

fn model(seed: u64) -> EmbeddingModel {
    let block = |seed| Matrix::from_seed(ITEMS, 4, seed);
    EmbeddingModel::new(block(seed), block(seed + 1)).unwrap()
}

fn lists(users: &[Vec<u32>]) -> ItemNeighbors {
    let mut taken =
        InteractionMatrix::new(ITEMS).with_support_floor(SupportFloor { item_min: 1, pair_min: 1 });
    for user in users {
        taken.push(user, 100).unwrap();
    }
    build_taste_lists(&taken)
}

fn texts() -> TextIndex {
    let describe = |item: usize| ItemMetadata {
        creator: Some(format!("creator {}", item % 7).into()),
        ..ItemMetadata::new(item.to_string().parse().unwrap())
    };
    TextIndex::default().with_items((0..ITEMS).map(describe).collect::<Vec<_>>().iter().map(Some))
}

fn people() -> impl Strategy<Value = Vec<Vec<u32>>> {
    let user = btree_set(0..ITEMS as u32, 1..8).prop_map(|items| items.into_iter().collect());
    vec(user, 1..30)
}

fn taken() -> impl Strategy<Value = Vec<(u32, f32)>> {
    vec((0..ITEMS as u32, -1.0_f32..1.0), 0..10)
}

proptest! {
    #[test]
    fn what_is_taken_along_is_the_sum_over_the_lists(
        users in people(), taken in taken(), hidden in btree_set(0..ITEMS as u32, 0..10),
    ) {
        let neighbors = lists(&users);
        let co_occurrence = NeighborScores::from_history(
            &neighbors, taken.iter().copied(), 1, |item| !hidden.contains(&item),
        );
        let share = |item: u32, (by, weight): (u32, f32)| {
            let found = neighbors.neighbors_of(by).iter().find(|(other, _)| *other == item);
            found.map_or(0.0, |(_, score)| weight * score)
        };
        let sum = |item: u32| taken.iter().map(|by| share(item, *by)).sum::<f32>();
        let shown = |item: &u32| !hidden.contains(item) && sum(*item) > 0.0;
        let greatest = (0..ITEMS as u32).filter(shown).map(sum).fold(0.0, f32::max);
        for item in (0..ITEMS as u32).filter(|item| !hidden.contains(item)) {
            let expected = if shown(&item) { sum(item) / greatest } else { 0.0 };
            prop_assert!((co_occurrence.score(item) - expected).abs() < 1e-4);
            prop_assert_eq!(
                co_occurrence.explanation_item(item).is_some(),
                co_occurrence.score(item) > 0.0
            );
            if let Some(by) = co_occurrence.explanation_item(item) {
                // An item that was taken twice contributes twice. The larger contribution explains the score.
                let of = |by: u32| taken.iter().filter(move |t| t.0 == by).map(|t| share(item, *t));
                let most = of(by).fold(f32::MIN, f32::max);
                prop_assert!(taken.iter().all(|t| share(item, *t) <= most + 1e-6));
            }
        }
        let best = co_occurrence.top_items(5, |_| true);
        prop_assert!(best.is_sorted_by(|a, b| a.1 >= b.1) && best.len() <= 5);
        let all = co_occurrence.top_items(ITEMS, |_| true);
        prop_assert_eq!(&all[..best.len()], &best[..]);
        prop_assert_eq!(all.len(), co_occurrence.scores().count());
    }

    #[test]
    fn a_score_is_the_weighted_sum_of_its_parts(
        users in people(), taken in btree_set(0..ITEMS as u32, 0..8), seed in 0_u64..50,
    ) {
        let model = model(seed);
        let neighbors = lists(&users);
        let taken: Vec<u32> = taken.into_iter().collect();
        let weights = ScoreWeights { embedding: 0.7, together: 0.4, texts: 0.2 };
        let texts = texts();
        let user = UserItems { taken: &taken, seen: &taken, neighbors: Some((&neighbors, &texts)) };
        let stranger = UserItems { taken: &[], ..user };
        let scores = CatalogScorer::new(&model, weights).score_users(&[stranger, user]).remove(1);
        let weighted = || taken.iter().map(|&item| (item, 1.0));
        let similarity = SimilarityScorer::from_history(&model, weighted());
        let shown = |item| !taken.contains(&item);
        let together = NeighborScores::from_history(&neighbors, weighted(), 1, shown);
        let texts = texts.score_history(weighted().rev(), ITEMS, shown);
        for (item, score) in (0..).zip(scores) {
            let near = similarity.as_ref().map_or(0.0, |similarity| similarity.score(item));
            prop_assert!((0.0..=1.0).contains(&near));
            let expected = if taken.contains(&item) {
                f32::NEG_INFINITY
            } else {
                0.7 * near + 0.4 * together.score(item) + 0.2 * texts.score(item)
            };
            prop_assert!(score == expected || (score - expected).abs() < 1e-6);
        }
    }

    #[test]
    fn what_carries_a_likeness_speaks_most_for_the_item(taken in taken(), seed in 0_u64..50) {
        let model = model(seed);
        let Some(similarity) = SimilarityScorer::from_history(&model, taken.iter().copied()) else {
            return Ok(())
            };
        let history = |by: u32| model.history_vectors().row(by as usize).unwrap();
        let length = |vector: &[f32]| vector.iter().map(|v| v * v).sum::<f32>().sqrt();
        let mut sum = [0.0_f32; 4];
        for (by, weight) in &taken {
            for (sum, v) in sum.iter_mut().zip(history(*by)) {
                *sum += weight * v;
            }
        }
        for item in 0..ITEMS as u32 {
            let target = model.target_vectors().row(item as usize).unwrap();
            let dot = |by: u32| history(by).iter().zip(target).map(|(a, b)| a * b).sum::<f32>();
            let cosine = |by: u32| dot(by) / length(history(by));
            let liked = taken.iter().filter(|(_, weight)| *weight > 0.0).map(|(by, _)| cosine(*by));
            let nearest = liked.fold(0.0, f32::max);
            // Each item contributes to the combined history vector. The nearest one also adds its own similarity.
            let share = |&(by, weight): &(u32, f32)| {
                let liked = taken.iter().any(|t| t.0 == by && t.1 > 0.0);
                let alone = liked && nearest > 0.0 && cosine(by) > nearest - 1e-6;
                weight * dot(by) / length(&sum) + if alone { 0.3 * nearest } else { 0.0 }
            };
            let most = taken.iter().map(share).fold(f32::MIN, f32::max);
            match similarity.explanation_item(item, taken.iter().copied()) {
                Some(by) => {
                    let of = taken.iter().filter(|t| t.0 == by).map(share);
                    prop_assert!((of.fold(f32::MIN, f32::max) - most).abs() < 1e-4 * most.max(1.0));
                }
                None => prop_assert!(most <= 1e-6),
            }
        }
    }
}

/// An empty history gives no scores. Neither do items that the model doesn't know, or weights that cancel out.
#[test]
fn nothing_is_said_where_nothing_is_known() {
    let model = model(3);
    let neighbors = lists(&[vec![0, 1], vec![0, 1, 2]]);
    for taken in [vec![], vec![(99, 1.0)], vec![(4, 1.0), (4, -1.0)]] {
        assert!(
            SimilarityScorer::from_history(&model, taken.iter().copied()).is_none(),
            "{taken:?}"
        );
        let co_occurrence =
            NeighborScores::from_history(&neighbors, taken.iter().copied(), 1, |_| true);
        assert_eq!(
            (co_occurrence.top_items(9, |_| true), co_occurrence.score(0)),
            (vec![], 0.0),
            "{taken:?}"
        );
    }
    let texts = texts();
    let nobody = UserItems { taken: &[], seen: &[], neighbors: Some((&neighbors, &texts)) };
    assert_eq!(CatalogScorer::new(&model, ScoreWeights::DEFAULT).score_user(nobody), [0.0; ITEMS]);
    let one = SimilarityScorer::from_history(&model, [(7, 1.0)]).unwrap();
    assert_eq!(one.explanation_item(99, [(7, 1.0)]), None, "an item outside");
    assert_eq!(one.score(99), 0.0);
}
