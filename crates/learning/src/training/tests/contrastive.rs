//! Tests of the contrastive loss: its gradient, the largest change by one user, and sums over domains.

use bailiwick_core::math::{fast_exp, l2_norm};
use bailiwick_core::rng::CounterRng;
use bailiwick_core::simd::{SimdKernel, dispatch};
use bailiwick_testseed::properties::*;

use crate::math::matmul::{PackedLhs, PackedRhs};
use crate::*;

const ITEMS: usize = 40;
const DIMENSIONS: usize = 16;

fn form() -> ContrastiveParams {
    ContrastiveParams {
        person_examples_max: 8,
        negatives: 30,
        negative_weight: 20.0,
        temperature: 0.2,
        dropout: 0.3,
        contribution_max: 1000.0,
    }
}

fn bounds(people_min: u32) -> UpdateBounds {
    UpdateBounds {
        people_min,
        person_examples_max: 8,
        contributions_max: [std::f64::consts::SQRT_2, 4.0],
        weight_max: 1.0,
        deviation: 0.0,
    }
}

fn round(seed: u64) -> TrainingRound {
    let task = RoundTask::Contrastive;
    let holdout = None;
    let quantization_steps = Default::default();
    TrainingRound {
        seed,
        sampling_rate: 0.7,
        groups: 3,
        contrastive: form(),
        task,
        holdout,
        quantization_steps,
    }
}

fn model(seed: u64) -> EmbeddingModel {
    let block = |seed| Matrix::from_seed(ITEMS, DIMENSIONS, seed);
    EmbeddingModel::new(block(seed), block(!seed)).unwrap()
}

/// Distributes users with tags over `domains`.
fn dealt(people: &[Vec<u32>], domains: usize) -> Vec<InteractionMatrix> {
    let mut all = vec![InteractionMatrix::new(ITEMS); domains];
    for (tag, taken) in people.iter().enumerate() {
        all[tag * 7 % domains].push_with_tag(tag as u64, taken, 1000).unwrap();
    }
    all
}

fn people() -> impl Strategy<Value = Vec<Vec<u32>>> {
    prop::collection::vec(prop::collection::vec(0..ITEMS as u32, 0..12), 1..40)
}

fn share_of(
    people: &InteractionMatrix,
    round: &TrainingRound,
    model: &EmbeddingModel,
) -> DomainUpdate {
    round.compute_update(people, model, &round.split_into_groups(people)).unwrap()
}

fn assert_near(a: &DomainUpdate, b: &DomainUpdate) {
    for (a, b) in a.matrices().into_iter().zip(b.matrices()) {
        let a = a.to_scaled_matrix(1.0);
        let b = b.to_scaled_matrix(1.0);
        for (a, b) in a.values().iter().zip(b.values()) {
            assert!((a - b).abs() <= 1e-6 * (1.0 + a.abs()), "{a} and {b}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Users can be spread over domains in any way: the sum of the updates equals that of pooled data.
    #[test]
    fn domains_sum_to_the_whole(people in people(), seed: u64) {
        let round = round(seed);
        let model = model(seed);
        let central = sum_updates(&dealt(&people, 1), &round, &model).unwrap();
        assert_near(&sum_updates(&dealt(&people, 3), &round, &model).unwrap(), &central);
    }

    /// With the same groups, the order of computing and adding updates changes no bit.
    #[test]
    fn order_changes_no_bit(people in people(), seed: u64) {
        let round = round(seed);
        let model = model(seed);
        let domains = dealt(&people, 3);
        let expected = sum_updates(&domains, &round, &model).unwrap();
        let mut found = DomainUpdate::zeros(ITEMS, DIMENSIONS);
        for people in domains.iter().rev() {
            for group in round.split_into_groups(people).iter().rev() {
                found.add(&round.compute_update(people, &model, [group]).unwrap()).unwrap();
            }
        }
        prop_assert_eq!(found, expected);
    }

    /// One user changes a sum by no more than the bound on their examples.
    #[test]
    fn a_person_is_bounded(taken in prop::collection::vec(0..ITEMS as u32, 2..40), seed: u64) {
        let bounded = ContrastiveParams { contribution_max: 0.5, person_examples_max: 3, ..form() };
        let round = TrainingRound { sampling_rate: 1.0, contrastive: bounded, ..round(seed) };
        let update = share_of(&dealt(&[taken], 1)[0], &round, &model(seed));
        let counts = update.counts();
        prop_assert!(counts.examples <= 3.0 && counts.people <= 1.0);
        let [targets, history, _] = update.matrices().map(|block| l2_norm(block.to_scaled_matrix(1.0).values()));
        prop_assert!(targets <= 3.0 * 1.4143, "{}", targets);
        prop_assert!(history <= 3.0 * 0.5001, "{}", history);
        let contributions_max = [std::f64::consts::SQRT_2, 0.5];
        let bounds = UpdateBounds { person_examples_max: 3, contributions_max, ..bounds(0) };
        prop_assert_eq!(update.check_bounds(&bounds), Ok(counts));
    }

    #[test]
    fn products_are_products(rows in 1..9_usize, columns in 1..40_usize, depth in 1..20_usize, seed: u64) {
        let left = Matrix::from_seed(rows, depth, seed);
        let right = Matrix::from_seed(columns, depth, !seed);
        let product = PackedLhs::from_row_major(left.values(), depth).matmul(&PackedRhs::from_transposed(right.values(), depth));
        for (strip, four) in product.column_strips().zip(right.values().chunks(depth * 16)) {
            for (l, found) in left.rows().zip(strip) {
                for (r, found) in four.chunks(depth).zip(found) {
                    let expected: f32 = l.iter().zip(r).map(|(l, r)| l * r).sum();
                    prop_assert!((found - expected).abs() < 1e-4, "{} {}", found, expected);
                }
            }
        }
    }

    #[test]
    fn the_exponential_is_one(x in -80.0..80.0_f32) {
        let expected = f64::from(x).exp();
        prop_assert!((f64::from(fast_exp(x)) - expected).abs() <= 3e-7 * expected, "{}: {}", x, fast_exp(x));
    }

    #[test]
    fn fixed_point_keeps_what_it_is_given(values in prop::collection::vec(-100.0..100.0_f32, 16)) {
        let mut block = FixedPointMatrix::zeros(1, 16);
        block.add_row(0, &values, 1.0);
        for (found, expected) in block.to_scaled_matrix(1.0).values().iter().zip(&values) {
            prop_assert!((found - expected).abs() <= 1e-5, "{} {}", found, expected);
        }
    }
}

/// A matrix product that runs as a kernel.
struct Product<'a>(&'a Matrix, &'a Matrix);

impl SimdKernel for Product<'_> {
    type Output = Vec<[f32; 16]>;
    #[inline(always)]
    fn run(self) -> Self::Output {
        let depth = self.0.shape().1;
        let left = PackedLhs::from_row_major(self.0.values(), depth);
        let strips = left.matmul(&PackedRhs::from_transposed(self.1.values(), depth));
        strips.column_strips().flatten().map(|row| row.map(|v| fast_exp(v / 9.0))).collect()
    }
}

/// A cluster of different processors must learn the same model.
#[test]
fn the_width_of_registers_changes_no_bit() {
    let left = Matrix::from_seed(13, 70, 1);
    let right = Matrix::from_seed(50, 70, 2);
    assert_eq!(dispatch(Product(&left, &right)), Product(&left, &right).run());
}

/// The gradient predicts how the loss changes when a vector moves a little.
#[test]
fn the_gradient_foretells_the_loss() {
    let people = dealt(
        &(0..30).map(|p| (0..6).map(|i| (p * p + i * 5) % 40).collect()).collect::<Vec<_>>(),
        1,
    );
    let round = round(5);
    let at = model(9);
    let loss = |model: &EmbeddingModel| sum_updates(&people, &round, model).unwrap().counts().loss;
    let update = sum_updates(&people, &round, &at).unwrap();
    let [targets, history, _] = update.matrices().map(|block| block.to_scaled_matrix(1.0 / 0.2));
    let moved = |block: &Matrix, place: usize, by: f32| {
        let mut values = block.values().to_vec();
        values[place] += by;
        Matrix::new(ITEMS, DIMENSIONS, values).unwrap()
    };
    let step = 2e-3;
    for place in (0..ITEMS * DIMENSIONS).step_by(37) {
        let by_history = |by| {
            EmbeddingModel::new(at.target_vectors().clone(), moved(at.history_vectors(), place, by))
                .unwrap()
        };
        let slope = (loss(&by_history(step)) - loss(&by_history(-step))) / f64::from(2.0 * step);
        let expected = f64::from(history.values()[place]);
        assert!(
            (slope - expected).abs() < 0.02 * (1.0 + expected.abs()),
            "{place}: {slope} {expected}"
        );

        let by_target = |by| {
            EmbeddingModel::new(moved(at.target_vectors(), place, by), at.history_vectors().clone())
                .unwrap()
        };
        let slope = (loss(&by_target(step)) - loss(&by_target(-step))) / f64::from(2.0 * step);
        let row = place / DIMENSIONS;
        let gradient = targets.row(row).unwrap();
        let unit = at.target_vectors().row(row).unwrap();
        let along: f32 = gradient.iter().zip(unit).map(|(g, u)| g * u).sum();
        let expected =
            f64::from(targets.values()[place] - along * at.target_vectors().values()[place]);
        assert!(
            (slope - expected).abs() < 0.02 * (1.0 + expected.abs()),
            "{place}: {slope} {expected}"
        );
    }
}

fn options() -> TrainingOptions {
    let defaults = TrainingOptions::default();
    TrainingOptions {
        dimensions: DIMENSIONS,
        rounds: 30,
        learning_rate: 0.05,
        people_min: 2,
        ..defaults
    }
}

fn trained(
    domains: &[InteractionMatrix],
    options: TrainingOptions,
) -> Result<EmbeddingModel, LearningError> {
    train_model(domains, options, |round, model| sum_updates(domains, round, model), |_, _, _| ())
}

/// Two tastes have no item in common. A user with items of one taste gets the rest of that taste.
#[test]
fn tastes_are_told_apart_across_domains() {
    let people: Vec<Vec<u32>> = (0..60_u32)
        .map(|person| {
            let draws = CounterRng::new(person.into());
            (0..5).map(|i| (person % 2) * 10 + draws.draw_below(i, 10) as u32).collect()
        })
        .collect();
    let model = trained(&dealt(&people, 3), options()).unwrap();
    let scores = model.score_catalog(&model.pool_history([(0, 1.0), (1, 0.5)]).unwrap());
    let worst_of_mine = scores[..10].iter().copied().fold(f32::INFINITY, f32::min);
    let best_of_theirs = scores[10..].iter().copied().fold(f32::NEG_INFINITY, f32::max);
    assert!(worst_of_mine > best_of_theirs + 0.1, "{scores:?}");
    assert!(model.has_embedding(0) && !model.has_embedding(30) && !model.has_embedding(99));
    assert_eq!(model.pool_history([(30, 1.0), (99, 1.0)]), None);
    assert_eq!(model, trained(&dealt(&people, 3), options()).unwrap());
}

/// The update without a user has no trace of them. Adding their own update gives the update with them.
#[test]
fn who_gives_nothing_leaves_no_trace() {
    let all: Vec<Vec<u32>> =
        (0..20_u32).map(|p| (0..6).map(|i| (p * 3 + i * 7) % 40).collect()).collect();
    let with = dealt(&all, 1);
    let mut without = InteractionMatrix::new(ITEMS);
    for (tag, taken) in all.iter().enumerate().filter(|(tag, _)| *tag != 4) {
        without.push_with_tag(tag as u64, taken, 1000).unwrap();
    }
    let round = round(3);
    let with = share_of(&with[0], &round, &model(1));
    let without = share_of(&without, &round, &model(1));
    assert_ne!(with, without);
    let mut alone = InteractionMatrix::new(ITEMS);
    alone.push_with_tag(4, &all[4], 1000).unwrap();
    let mut sum = without;
    sum.add(&share_of(&alone, &round, &model(1))).unwrap();
    assert_near(&sum, &with);
}

#[test]
fn sums_that_cannot_be_are_refused() {
    let bounds = bounds(2);
    let people = dealt(&[vec![1, 2, 3], vec![2, 3, 4]], 1);
    let valid = share_of(&people[0], &TrainingRound { sampling_rate: 1.0, ..round(1) }, &model(1));
    assert!(valid.check_bounds(&bounds).is_ok());
    let refused = |change: fn(&mut DomainUpdate), bounds: UpdateBounds| {
        let mut update = valid.clone();
        change(&mut update);
        update.check_bounds(&bounds).unwrap_err().to_string()
    };
    let cases = [
        (refused(|_| (), UpdateBounds { people_min: 3, ..bounds }), "2 people contributed"),
        (refused(|s| s.add_target(0, &[900.0; 16], 1.0), bounds), "the sum over targets is"),
        (refused(|s| s.add_history(0, &[900.0; 16], 1.0), bounds), "the sum over history is"),
        (refused(|s| s.add_counts(90, 0, 0.0), bounds), "examples is 96"),
        (refused(|s| s.add_counts(0, 50, 0.0), bounds), "the people who gave them is 52"),
        (refused(|s| s.add_counts(0, 0, -900.0), bounds), "loss is"),
    ];
    for (found, expected) in cases {
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn bad_input_is_refused_and_changes_nothing() {
    let people = dealt(&[vec![1, 2, 3], vec![2, 3]], 1);
    let population = PopulationStats::from_interactions(&people[0]);
    assert_eq!(population, PopulationStats { people: 2, pairs: 5 });
    let start = |change: fn(&mut TrainingOptions)| {
        let mut options = options();
        change(&mut options);
        TrainingRun::start(options, ITEMS, population)
            .map(|_| ())
            .map_err(|error| error.to_string())
    };
    assert_eq!(start(|_| ()), Ok(()));
    assert_eq!(start(|o| o.rounds = 0).unwrap_err(), "rounds is 0, it must be at least 1");
    assert!(
        start(|o| o.contrastive.temperature = f32::NAN)
            .unwrap_err()
            .starts_with("temperature is NaN")
    );
    assert!(start(|o| o.people_min = 3).unwrap_err().starts_with("2 people contributed"));

    let mut training = TrainingRun::start(options(), ITEMS, population).unwrap();
    let before = training.model().clone();
    assert!(training.apply_update(&DomainUpdate::zeros(ITEMS, 3)).is_err());
    assert!(training.apply_update(&DomainUpdate::zeros(ITEMS, DIMENSIONS)).is_err());
    assert_eq!((training.model(), training.progress()), (&before, (0, 30)));
    assert!(round(1).compute_update(&InteractionMatrix::new(3), &before, &[]).is_err());
    assert!(EmbeddingModel::new(Matrix::zeros(2, 3), Matrix::zeros(3, 2)).is_err());
    assert!(
        DomainUpdate::new(
            FixedPointMatrix::zeros(2, 2),
            FixedPointMatrix::zeros(2, 2),
            FixedPointMatrix::zeros(1, 2)
        )
        .is_err()
    );
    assert!(FixedPointMatrix::new(2, 2, vec![0; 3]).is_err());
    assert!(trained(&[], options()).is_err());
}

/// No user, one item, the same item twice: these give no example, and an update of the usual shape.
#[test]
fn short_histories_give_no_example() {
    let people = dealt(&[vec![], vec![1], vec![2, 2]], 1);
    let update = share_of(&people[0], &TrainingRound { sampling_rate: 1.0, ..round(1) }, &model(1));
    assert_eq!(update, DomainUpdate::zeros(ITEMS, DIMENSIONS));
}
