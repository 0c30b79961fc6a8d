//! Tests of matrix operations and of the learned item vectors.

use bailiwick_core::math::{dot, l2_norm};
use bailiwick_testseed::properties::*;

use super::*;

const ITEMS: usize = 12;

fn interactions(people: &[Vec<u32>]) -> InteractionMatrix {
    let mut all = InteractionMatrix::new(ITEMS);
    for taken in people {
        all.push(taken, 1000).unwrap();
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn columns_become_orthonormal_or_negligible(seed: u64, rank in 1..6_usize) {
        // Six columns of rank `rank`: the later ones repeat the earlier.
        let wide = Matrix::from_seed(200, rank, seed);
        let values = wide.rows().flat_map(|row| (0..6).map(move |c| row[c % rank])).collect();
        let (q, found) = math::eigen::find_singular_vectors(&Matrix::new(200, 6, values).unwrap());
        prop_assert_eq!(found.iter().filter(|value| **value > 0.0).count(), rank);
        for (at, value) in q.gram_matrix().into_iter().enumerate() {
            let expected = if at % 7 == 0 && at / 7 < rank { 1.0 } else { 0.0 };
            // A column without a direction holds the rounding errors of the others, magnified.
            let error_max = if at / 6 < rank && at % 6 < rank { 1e-5 } else { 2e-3 };
            prop_assert!((value - expected).abs() < error_max, "{at}: {value}");
        }
    }

    #[test]
    fn the_singular_vectors_rebuild_the_products_of_rows(seed: u64, columns in 1..20_usize) {
        let tall = Matrix::from_seed(150, columns, seed);
        let (vectors, values) = math::eigen::find_singular_vectors(&tall);
        prop_assert!(values.is_sorted_by(|a, b| a >= b));
        let scaled = vectors.scale_columns(&values);
        let built = scaled.multiply_transposed(&scaled);
        for (a, b) in [(0, 0), (3, 149), (130, 17)] {
            let expected = dot(tall.row(a).unwrap(), tall.row(b).unwrap());
            prop_assert!((built.row(a).unwrap()[b] - expected).abs() < 1e-4);
        }
    }

    #[test]
    fn the_best_items_are_those_of_a_full_sort(
        scores in prop::collection::vec(0..20_u8, 0..300), most in 0..12_usize,
    ) {
        let scores: Vec<f32> = scores.into_iter().map(f32::from).collect();
        let mut sorted: Vec<(u32, f32)> = (0..).zip(scores.clone()).skip(1).collect();
        sorted.sort_by(|a, b| b.1.total_cmp(&a.1));
        sorted.truncate(most);
        prop_assert_eq!(top_items(&scores, most, |item| item > 0), sorted);
    }
}

/// Two groups of users took different items. Items of one group are similar, and unlike those of the other group.
#[test]
fn item_vectors_tell_tastes_apart() {
    let people: Vec<Vec<u32>> = (0..40_u32)
        .map(|person| (0..4).map(|i| (person % 2) * 5 + (person / 2 + i) % 5).collect())
        .collect();
    let (first, second) = people.split_at(13);
    let vectors = learn_item_vectors(&[interactions(first), interactions(second)], 2).unwrap();
    let cosine = |a: usize, b: usize| {
        let [a, b] = [a, b].map(|item| vectors.row(item).unwrap());
        dot(a, b) / (l2_norm(a) * l2_norm(b))
    };
    for (a, b) in (0..10).flat_map(|a| (0..10).map(move |b| (a, b))) {
        assert_eq!(cosine(a, b) > 0.5, a / 5 == b / 5, "{a} and {b}: {}", cosine(a, b));
    }
    assert!(vectors.row(11).unwrap().iter().all(|&v| v == 0.0), "no user has item 11");
}

#[test]
fn item_vectors_do_not_depend_on_who_is_in_which_domain() {
    let people: Vec<Vec<u32>> = (0..30_u32).map(|p| vec![p % 7, (p * 5) % 11, 3]).collect();
    let (first, second) = people.split_at(11);
    let apart = learn_item_vectors(&[interactions(first), interactions(second)], 4).unwrap();
    let pooled = learn_item_vectors(&[interactions(&people)], 4).unwrap();
    for (a, b) in apart.values().iter().zip(pooled.values()) {
        assert!((a - b).abs() < 1e-3, "{a} and {b}");
    }
}

#[test]
fn a_person_counts_by_their_newest_items_once_each() {
    let mut all = InteractionMatrix::new(ITEMS);
    all.push(&[3, 1, 2, 1, 4], 3).unwrap();
    assert_eq!(all.rows().collect::<Vec<_>>(), [&[1, 2, 4]]);
    assert_eq!(format!("{all:?}"), "InteractionMatrix { items: 12, people: 1, pairs: 3 }");
}

/// Learning from nothing is no error: without users, with an empty history, with an empty catalog.
#[test]
fn nothing_to_learn_from_gives_zeros() {
    for people in [vec![], vec![vec![]]] {
        let vectors = learn_item_vectors(&[interactions(&people)], 2).unwrap();
        assert!(vectors.values().iter().all(|&v| v == 0.0));
    }
    assert!(learn_item_vectors(&[InteractionMatrix::new(0)], 2).unwrap().row(0).is_none());
}

#[test]
fn parts_of_the_wrong_shape_are_refused() {
    let refused = [
        Matrix::new(2, 2, vec![0.0; 3]).err(),
        Matrix::new(1, 2, vec![0.0, f32::NAN]).err(),
        InteractionMatrix::new(3).push(&[3], 9).err(),
        learn_item_vectors(&[], 2).err(),
        learn_item_vectors(&[interactions(&[vec![1]]), InteractionMatrix::new(3)], 2).err(),
    ];
    for (at, error) in refused.into_iter().enumerate() {
        assert!(error.is_some(), "case {at}");
    }
}
