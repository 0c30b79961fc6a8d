//! Tests of whole runs: both parts of the vectors, and the search for score weights.

use std::collections::BTreeSet;

use bailiwick_core::ranking::ScoreWeights;
use bailiwick_core::rng::CounterRng;

use crate::*;

const ITEMS: usize = 60;

/// Users of three tastes. A taste has 20 items, and a user takes about 12 of them.
fn people(count: u32) -> Vec<Vec<u32>> {
    let of = |person: u32| {
        let draws = CounterRng::new(person.into());
        let taken = (0..16).map(|at| (person % 3) * 20 + draws.draw_below(at, 20) as u32);
        taken.collect::<BTreeSet<u32>>().into_iter().collect()
    };
    (0..count).map(of).collect()
}

fn dealt(people: &[Vec<u32>], domains: usize) -> Vec<InteractionMatrix> {
    let mut parts = vec![InteractionMatrix::new(ITEMS); domains];
    for (tag, taken) in people.iter().enumerate() {
        parts[tag % domains].push_with_tag(tag as u64, taken, 1000).unwrap();
    }
    parts
}

fn options() -> TrainingOptions {
    TrainingOptions { dimensions: 16, rounds: MULTI_TASK_ROUNDS_MIN, ..TrainingOptions::default() }
}

/// Trains until the next round has the task `until`, or to the end.
fn advance(training: &mut TrainingRun, domains: &[InteractionMatrix], until: Option<RoundTask>) {
    while let Some(round) = training.next_round().filter(|round| Some(round.task) != until) {
        let total = sum_updates(domains, &round, &training.model_for_round().unwrap()).unwrap();
        training.apply_update(&total).unwrap();
    }
}

/// Trains until the weight search. In each round, sums over the same users in other domains must agree. Sums over
/// history vectors are bit-identical. Sums over target vectors differ by at most 1e-6 of the largest value.
fn advance_beside(
    training: &mut TrainingRun,
    domains: &[InteractionMatrix],
    others: &[Vec<InteractionMatrix>],
) {
    while let Some(round) =
        training.next_round().filter(|round| round.task != RoundTask::WeightSearch)
    {
        let model = training.model_for_round().unwrap();
        let total = sum_updates(domains, &round, &model).unwrap();
        for other in others {
            let other = sum_updates(other, &round, &model).unwrap();
            if round.task == RoundTask::Contrastive {
                assert!(total.matrices()[1] == other.matrices()[1]);
            }
            for (one, other) in total.matrices().into_iter().zip(other.matrices()) {
                let one = one.to_scaled_matrix(1.0);
                let other = other.to_scaled_matrix(1.0);
                let most = one.values().iter().fold(0.0_f32, |most, value| most.max(value.abs()));
                let far = |(a, b): (&f32, &f32)| (a - b).abs() > 1e-6 * most;
                assert!(!one.values().iter().zip(other.values()).any(far), "{:?}", round.task);
            }
        }
        training.apply_update(&total).unwrap();
    }
}

fn started(domains: &[InteractionMatrix], options: TrainingOptions) -> TrainingRun {
    let none = PopulationStats { people: 0, pairs: 0 };
    let population =
        domains.iter().map(PopulationStats::from_interactions).fold(none, PopulationStats::plus);
    TrainingRun::start(options, ITEMS, population).unwrap()
}

fn kept(training: &TrainingRun) -> TrainingState<Vec<f32>> {
    let TrainingState { population, rounds_done, quantization_steps, decay_powers, values } =
        training.to_state();
    let values = values.into_iter().map(Into::into).collect();
    TrainingState { population, rounds_done, quantization_steps, decay_powers, values }
}

/// Until the weight search, both parts equal those of pooled data. From then on each domain has its own neighbor
/// lists. A domain without users changes nothing.
///
/// Values are rounded to 16 bits on their way to the domains, and some may fall to either side. So a few values
/// differ by one such step, and none by more.
#[test]
fn a_run_in_domains_is_a_run_on_pooled_data() {
    let people = people(90);
    let mut central = started(&dealt(&people, 1), options());
    let mut apart = started(&dealt(&people, 3), options());
    let with_nobody = [dealt(&people, 3), vec![InteractionMatrix::new(ITEMS)]].concat();
    let mut beside_nobody = started(&with_nobody, options());
    advance_beside(
        &mut central.clone(),
        &dealt(&people, 1),
        &[dealt(&people, 3), with_nobody.clone()],
    );
    advance(&mut central, &dealt(&people, 1), Some(RoundTask::WeightSearch));
    advance(&mut apart, &dealt(&people, 3), Some(RoundTask::WeightSearch));
    advance(&mut beside_nobody, &with_nobody, Some(RoundTask::WeightSearch));
    assert_eq!(central.next_round().unwrap().task, RoundTask::WeightSearch);
    for other in [&apart, &beside_nobody] {
        let one = central.model_for_round().unwrap();
        let other = other.model_for_round().unwrap();
        assert_eq!(one.contrastive_dimensions(), 16);
        for (a, b) in [
            (one.target_vectors(), other.target_vectors()),
            (one.history_vectors(), other.history_vectors()),
        ] {
            let off = a.values().iter().zip(b.values()).map(|(a, b)| (a - b).abs());
            let off: Vec<f32> = off.collect();
            let step = 1.0 / 128.0;
            let few = off.len() / 20;
            let most = a.values().iter().fold(0.0_f32, |most, value| most.max(value.abs()));
            assert!(off.iter().all(|off| *off <= most * step), "{off:?}");
            assert!(off.iter().filter(|off| **off > 1e-6).count() <= few, "{off:?}");
        }
    }
}

/// The holdout changes no bit before the weight search. Later rounds learn from it.
#[test]
fn what_judges_was_not_learned_from() {
    let whole = people(60);
    let domains = dealt(&whole, 1);
    let mut training = started(&domains, options());
    let holdout = training.next_round().unwrap().holdout.unwrap();
    let mut rest = InteractionMatrix::new(ITEMS);
    for (tag, taken) in domains[0].tagged_rows() {
        rest.push_with_tag(tag, &holdout.split_items(tag, taken).0, 1000).unwrap();
    }
    // The population is known to all. The rest looks as if users had never taken the held-out items.
    let mut without = training.clone();
    advance(&mut training, &domains, Some(RoundTask::WeightSearch));
    advance(&mut without, &[rest], Some(RoundTask::WeightSearch));
    assert_eq!(kept(&training), kept(&without));
    let round = training.next_round().unwrap();
    assert!(round.holdout.is_some());
    let total = sum_updates(&domains, &round, &training.model_for_round().unwrap()).unwrap();
    training.apply_update(&total).unwrap();
    while let Some(round) = training.next_round() {
        assert_eq!(round.holdout, None);
        let total = sum_updates(&domains, &round, &training.model_for_round().unwrap()).unwrap();
        training.apply_update(&total).unwrap();
    }
}

/// A run can be resumed at any round. It then computes the same bits and finds the same score weights.
#[test]
fn a_run_goes_on_to_the_bit_through_all_tasks() {
    let domains = dealt(&people(60), 2);
    let mut whole = started(&domains, options());
    let mut tasks = BTreeSet::new();
    while let Some(round) = whole.next_round() {
        tasks.insert(round.task as u8);
        let resumed = TrainingRun::resume(options(), ITEMS, kept(&whole)).unwrap();
        assert_eq!(kept(&resumed), kept(&whole));
        assert_eq!(
            (resumed.next_round(), resumed.weight_search_result()),
            (whole.next_round(), whole.weight_search_result())
        );
        let total = sum_updates(&domains, &round, &resumed.model_for_round().unwrap()).unwrap();
        whole.apply_update(&total).unwrap();
    }
    assert_eq!(tasks.len(), 3);
    let mut state = kept(&whole);
    let last = state.values.len() - 1;
    state.values[last][1] = f32::NAN;
    assert!(TrainingRun::resume(options(), ITEMS, state).is_err());
}

/// With users of clear tastes, most held-out items are found. The served model has the score weights that found them.
#[test]
fn the_blend_that_is_served_was_judged() {
    let domains = dealt(&people(90), 3);
    let mut training = started(&domains, options());
    advance(&mut training, &domains, Some(RoundTask::WeightSearch));
    let round = training.next_round().unwrap();
    let total = sum_updates(&domains, &round, &training.model_for_round().unwrap()).unwrap();
    let best = WeightGrid::find_best(&total, options().people_min).unwrap();
    advance(&mut training, &domains, None);
    assert_eq!(training.weight_search_result(), best);
    let result = best.unwrap();
    assert!(result.people > 20 && result.recall > 0.6, "{result:?}");
    let model = training.into_model();
    assert_eq!(model.score_weights(), result.weights);
    let rank = if result.weights.spectral > 0.0 { ITEMS } else { 0 };
    assert_eq!((model.contrastive_dimensions(), model.dimensions()), (16, 16 + rank));
}

/// With too few users for a weight search, the default weights hold and the run continues.
#[test]
fn too_few_judges_choose_nothing() {
    // Half of them would have a holdout.
    let domains = dealt(&people(30), 2);
    let mut training = started(&domains, TrainingOptions { people_min: 25, ..options() });
    advance(&mut training, &domains, None);
    assert_eq!(training.weight_search_result(), None);
    assert_eq!(training.into_model().score_weights(), ScoreWeights::DEFAULT);
}

/// The spectral vectors are the leading eigenvectors of all users' interactions.
#[test]
fn the_spectral_part_is_made_of_eigenvectors() {
    let domains = dealt(&people(90), 3);
    let mut training = started(&domains, options());
    advance(&mut training, &domains, None);
    let spectrum = training.spectrum.as_ref().unwrap();
    let leading = &spectrum.basis.split_columns(8)[0];
    // By column and item.
    let mut answer = vec![vec![0.0_f64; ITEMS]; 8];
    for taken in domains.iter().flat_map(InteractionMatrix::rows) {
        let weight = f64::from((taken.len() as f32).powf(-0.5));
        let scale = |item: u32| f64::from(spectrum.item_scales[item as usize]);
        for (at, column) in answer.iter_mut().enumerate() {
            let of = |&item: &u32| scale(item) * f64::from(leading.row(item as usize).unwrap()[at]);
            let pooled: f64 = taken.iter().map(of).sum();
            for &item in taken {
                column[item as usize] += weight * scale(item) * pooled;
            }
        }
    }
    // Three tastes give three eigenvalues far above the rest. A few rounds find them well.
    for (at, (column, &value)) in answer.iter().zip(&spectrum.eigenvalues).take(3).enumerate() {
        for (row, found) in leading.rows().zip(column) {
            let expected = f64::from(row[at]) * f64::from(value);
            assert!((found - expected).abs() < 0.02 * f64::from(value), "{found} {expected}");
        }
    }
}

/// A privacy budget pays for every sum, so every round trains the vectors.
#[test]
fn under_a_budget_every_round_is_contrastive() {
    let domains = dealt(&people(60), 2);
    let options = options().with_budget(PrivacyBudget::new(50.0, 1e-6).unwrap());
    let training = started(&domains, options);
    let round = training.next_round().unwrap();
    assert_eq!((round.task, round.holdout), (RoundTask::Contrastive, None));
    let schedule = training.schedule();
    assert!(
        !schedule.has_spectrum(MULTI_TASK_ROUNDS_MIN)
            && !schedule.has_weight_search_result(MULTI_TASK_ROUNDS_MIN)
    );
}

/// A sum that honest domains can't give is refused, and changes nothing.
#[test]
fn a_sum_of_a_task_that_cannot_be_is_refused() {
    let domains = dealt(&people(60), 2);
    let mut training = started(&domains, options());
    advance(&mut training, &domains, Some(RoundTask::Spectral));
    let round = training.next_round().unwrap();
    let before = kept(&training);
    let valid = sum_updates(&domains, &round, &training.model_for_round().unwrap()).unwrap();
    let mut greater = valid.clone();
    for item in 0..ITEMS as u32 {
        greater.add_target(item, &[9000.0; 32], 1.0);
    }
    assert!(matches!(training.apply_update(&greater), Err(LearningError::BoundExceeded { .. })));
    assert!(matches!(
        training.apply_update(&DomainUpdate::zeros(ITEMS, 16)),
        Err(LearningError::ShapeMismatch { .. })
    ));
    assert_eq!(kept(&training), before);
    training.apply_update(&valid).unwrap();
}

/// The weight search tests what users get. At every point, it has the scores of [`CatalogScorer`].
#[test]
fn a_blend_is_judged_by_the_scores_that_it_serves() {
    let item = |number: usize| bailiwick_core::ranking::ItemMetadata {
        creator: Some(format!("creator {}", number % 7)),
        ..bailiwick_core::ranking::ItemMetadata::new(number.to_string().parse().unwrap())
    };
    let items: Vec<_> = (0..ITEMS).map(item).collect();
    let texts = TextIndex::default().with_items(items.iter().map(Some));
    let domains = [dealt(&people(90), 1).remove(0).with_texts(texts.clone().into())];
    let mut training = started(&domains, options());
    advance(&mut training, &domains, Some(RoundTask::WeightSearch));
    let round = training.next_round().unwrap();
    let model = training.model_for_round().unwrap();
    let total = sum_updates(&domains, &round, &model).unwrap();
    let holdout = round.holdout.unwrap();
    let neighbors = HomeNeighbors::build(&holdout.training_part(&domains[0]));
    let [ndcgs, _, _] = total.matrices().map(|block| block.to_scaled_matrix(1.0));
    let gain = |place: usize| 1.0 / (place as f32 + 2.0).log2();
    let points = WeightGrid::list_points().into_iter().zip(ndcgs.values());
    for ((decay, weights), found) in points.step_by(37) {
        let factors = [vec![1.0; 16], decay.factors(ITEMS)].concat();
        let served = model.clone().scale_dimensions(&factors).unwrap();
        let served = served.with_contrastive_dimensions(16).unwrap();
        let scorer = CatalogScorer::new(&served, weights);
        let mut expected = 0.0;
        for (tag, taken) in domains[0].tagged_rows() {
            let (kept, held) = holdout.split_items(tag, taken);
            let user =
                UserItems { taken: &kept, seen: &kept, neighbors: Some((&neighbors, &texts)) };
            let slate = top_items(&scorer.score_user(user), 20, |_| true).into_iter().enumerate();
            let hits = slate.filter(|(_, (item, _))| held.contains(item));
            let ideal: f32 = (0..held.len().max(1)).map(gain).sum();
            expected += hits.map(|(place, _)| gain(place)).sum::<f32>() / ideal;
        }
        assert!((found - expected).abs() < 1e-2, "{decay:?} {weights:?}: {found} {expected}");
    }
}

/// With `balance`, a user of a small language counts as several users in both parts of the vectors.
#[test]
fn a_user_of_triple_weight_gives_three_times_the_update() {
    let plain = dealt(&people(60), 1);
    let heavy = [plain[0].clone().with_user_weights(vec![3.0; 60])];
    let balance = DomainBalancing::new(1.0).unwrap();
    let mut training = started(&plain, TrainingOptions { balance, ..options() });
    for task in [RoundTask::Contrastive, RoundTask::Spectral] {
        advance(&mut training, &heavy, Some(task));
        let round = training.next_round().unwrap();
        let model = training.model_for_round().unwrap();
        let [one, three] =
            [&plain[..], &heavy].map(|users| sum_updates(users, &round, &model).unwrap());
        for (one, three) in one.matrices().into_iter().zip(three.matrices()).take(2) {
            let one = one.to_scaled_matrix(3.0);
            let three = three.to_scaled_matrix(1.0);
            let most = one.values().iter().fold(0.0_f32, |most, value| most.max(value.abs()));
            let near = |(a, b): (&f32, &f32)| (a - b).abs() <= 1e-5 * most;
            assert!(most > 0.0 && one.values().iter().zip(three.values()).all(near), "{task:?}");
        }
    }
}
