//! Tests of training with noise: the largest change by one user, and how much is still learned.

use bailiwick_core::math::{dot, l2_norm};
use bailiwick_core::rng::CounterRng;
use bailiwick_testseed::properties::*;

use crate::*;

const ITEMS: usize = 60;

/// Draws from the standard normal distribution (Box and Muller 1958).
fn normal(seed: u64) -> impl FnMut() -> f64 {
    let draws = CounterRng::new(seed);
    let mut place = 0;
    let uniform = move || {
        place += 1;
        (draws.draw_below(place, 1 << 53) as f64 + 0.5) / 9_007_199_254_740_992.0
    };
    let mut uniform = uniform;
    move || (-2.0 * uniform().ln()).sqrt() * (std::f64::consts::TAU * uniform()).cos()
}

/// Items of a user of one of two tastes: below 25, or the next 25. No user takes the last ten items.
fn taken(person: u32) -> Vec<u32> {
    (0..8).map(|at| (person % 2) * 25 + (person * 7 + at * at) % 25).collect()
}

fn people(count: u32) -> InteractionMatrix {
    let mut people = InteractionMatrix::new(ITEMS);
    for person in 0..count {
        people.push_with_tag(person.into(), &taken(person), 100).unwrap();
    }
    people
}

fn learned(epsilon: f64) -> EmbeddingModel {
    let budget = PrivacyBudget::new(epsilon, 1e-6).unwrap();
    let options = TrainingOptions { dimensions: 16, rounds: 40, ..TrainingOptions::default() }
        .with_budget(budget);
    let people = [people(1200)];
    let mut normal = normal(7);
    let deviation = options.noise_deviation(|whole| whole);
    let sum = |round: &TrainingRound, model: &EmbeddingModel| {
        let mut total = sum_updates(&people, round, model)?;
        total.add_noise(deviation, &mut normal);
        assert_eq!(total.counts().loss.to_bits(), 0.0_f64.to_bits(), "the loss is not sent");
        Ok(total)
    };
    train_model(&people, options, sum, |_, _, _| {}).unwrap()
}

/// Difference between the mean scores of items of the user's taste and of other items.
fn taste(model: &EmbeddingModel) -> f32 {
    let Some(pooled) = model.pool_history(taken(0).into_iter().map(|item| (item, 1.0))) else {
        return 0.0;
    };
    let mean = |items: std::ops::Range<usize>| {
        let rows = model.target_vectors().rows().skip(items.start).take(items.len());
        rows.map(|row| dot(row, &pooled)).sum::<f32>() / 25.0
    };
    mean(0..25) - mean(25..50)
}

#[test]
fn the_more_may_be_told_the_more_is_learned() {
    let [much, little] = [1000.0, 0.01].map(learned);
    assert!(taste(&much) > 0.5, "{}", taste(&much));
    assert!(taste(&little) < 0.1, "{}", taste(&little));
    // An item with nothing but noise does not count as learned.
    let learned_items = |model: &EmbeddingModel| {
        (0..ITEMS as u32).filter(|item| model.has_embedding(*item)).count()
    };
    assert_eq!(learned_items(&much), 50);
    assert!(learned_items(&little) < 5, "{}", learned_items(&little));
}

#[test]
fn a_blurred_census_is_near_and_never_below_nothing() {
    let noise = PrivacyBudget::new(10.0, 1e-6).unwrap().noise_multiplier(41);
    let blurred = |population: PopulationStats, seed| {
        PopulationStats::from_update(
            &population.to_noisy_update(noise, 100, &mut normal(seed)).unwrap(),
        )
    };
    let found = blurred(PopulationStats { people: 10_000, pairs: 80_000 }, 3);
    assert!(
        found.people.abs_diff(10_000) < 200 && found.pairs.abs_diff(80_000) < 20_000,
        "{found:?}"
    );
    assert_ne!(found.people, 10_000);
    for seed in 0..20 {
        let none = blurred(PopulationStats { people: 0, pairs: 0 }, seed);
        assert!(none.people < 100 && none.pairs < 10_000, "{none:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The noise relies on this: no user changes an update by more, with or without a weight for the domain.
    #[test]
    fn a_person_moves_a_share_within_the_sensitivity(
        taken in prop::collection::vec(0..ITEMS as u32, 2..40),
        seed: u64,
        weight in 0.25..4.0_f64,
    ) {
        let contrastive = TrainingOptions::default().contrastive.with_one_example_per_user();
        let task = RoundTask::Contrastive;
        let holdout = None;
        let quantization_steps = Default::default();
        let round = TrainingRound { seed, sampling_rate: 1.0, groups: 3, contrastive, task, holdout, quantization_steps };
        let model = EmbeddingModel::new(Matrix::from_seed(ITEMS, 16, seed), Matrix::from_seed(ITEMS, 16, !seed)).unwrap();
        let mut people = InteractionMatrix::new(ITEMS);
        people.push_with_tag(seed, &taken, 1000).unwrap();
        let mut update = round.compute_update(&people, &model, &round.split_into_groups(&people)).unwrap();
        let moved = |update: &DomainUpdate| {
            let [targets, history, _] = update.matrices().map(|b| f64::from(l2_norm(b.to_scaled_matrix(1.0).values())));
            let UpdateCounts { examples, people, .. } = update.counts();
            (targets.powi(2) + history.powi(2) + examples.powi(2) + people.powi(2)).sqrt()
        };
        prop_assert!(moved(&update) <= contrastive.sensitivity() * 1.0001, "{}", moved(&update));
        update.scale_by(weight);
        prop_assert!(moved(&update) <= contrastive.sensitivity() * weight.max(1.0) * 1.0001, "{}", moved(&update));
    }

    /// A domain of weight 2 gives the sum of two such domains.
    #[test]
    fn a_weight_is_a_number_of_times(seed: u64) {
        let contrastive = TrainingOptions::default().contrastive;
        let task = RoundTask::Contrastive;
        let holdout = None;
        let quantization_steps = Default::default();
        let round = TrainingRound { seed, sampling_rate: 0.5, groups: 3, contrastive, task, holdout, quantization_steps };
        let model = EmbeddingModel::new(Matrix::from_seed(ITEMS, 16, seed), Matrix::from_seed(ITEMS, 16, !seed)).unwrap();
        let once = sum_updates(&[people(40)], &round, &model).unwrap();
        let mut twice = once.clone();
        let mut weighed = once.clone();
        twice.add(&once).unwrap();
        weighed.scale_by(2.0);
        let near = |a: &FixedPointMatrix, b: &FixedPointMatrix| {
            a.raw_values().iter().zip(b.raw_values()).all(|(a, b)| a.abs_diff(*b) <= 2)
        };
        prop_assert!(near(twice.matrices()[0], weighed.matrices()[0]));
        prop_assert!(near(twice.matrices()[1], weighed.matrices()[1]));
        prop_assert_eq!(weighed.counts().people.to_bits(), once.counts().people.to_bits());
    }
}
