//! Tests of whole runs: their sums, their tests on held-out items, and their end.

use std::assert_matches;
use std::collections::BTreeSet;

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
    TrainingOptions { dimensions: 16, stops_early: true, ..TrainingOptions::default() }
}

/// Trains until the next round has the task `until`, or to the end.
fn advance(training: &mut TrainingRun, domains: &[InteractionMatrix], until: Option<RoundTask>) {
    while let Some(round) = training.next_round().filter(|round| Some(round.task) != until) {
        let total = sum_updates(domains, &round, &training.model_for_round()).unwrap();
        training.apply_update(&total).unwrap();
    }
}

/// Trains to the end. In each round, sums over the same users in other domains must agree. Sums over
/// history vectors are bit-identical. Sums over target vectors differ by at most 1e-6 of the largest value.
fn advance_beside(
    training: &mut TrainingRun,
    domains: &[InteractionMatrix],
    others: &[Vec<InteractionMatrix>],
) {
    while let Some(round) = training.next_round() {
        let model = training.model_for_round();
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

/// The vectors equal those of pooled data. A domain without users changes nothing.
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
    advance(&mut central, &dealt(&people, 1), Some(RoundTask::Test));
    advance(&mut apart, &dealt(&people, 3), Some(RoundTask::Test));
    advance(&mut beside_nobody, &with_nobody, Some(RoundTask::Test));
    assert_eq!(central.next_round().unwrap().task, RoundTask::Test);
    for other in [&apart, &beside_nobody] {
        let one = central.model_for_round();
        let other = other.model_for_round();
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

/// The holdout changes no bit before a test. The last rounds learn from it.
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
    advance(&mut training, &domains, Some(RoundTask::Test));
    advance(&mut without, &[rest], Some(RoundTask::Test));
    assert_eq!(kept(&training), kept(&without));
    while let Some(round) = training.next_round().filter(|round| round.holdout.is_some()) {
        let total = sum_updates(&domains, &round, &training.model_for_round()).unwrap();
        training.apply_update(&total).unwrap();
    }
    assert_eq!(training.next_round().unwrap().task, RoundTask::Contrastive);
}

/// A run can be resumed at any round. It then computes the same bits and ends at the same round.
#[test]
fn a_run_goes_on_to_the_bit_through_all_tasks() {
    let domains = dealt(&people(60), 2);
    let mut whole = started(&domains, options());
    let mut tasks = BTreeSet::new();
    while let Some(round) = whole.next_round() {
        tasks.insert(round.task as u8);
        let resumed = TrainingRun::resume(options(), ITEMS, kept(&whole)).unwrap();
        assert_eq!(kept(&resumed), kept(&whole));
        assert_eq!(resumed.next_round(), whole.next_round());
        assert_eq!(resumed.progress(), whole.progress());
        let total = sum_updates(&domains, &round, &resumed.model_for_round()).unwrap();
        whole.apply_update(&total).unwrap();
    }
    assert_eq!(tasks.len(), 2);
}

fn count_rounds(users: u32, options: TrainingOptions) -> u32 {
    let domains = dealt(&people(users), 3);
    let mut training = started(&domains, options);
    advance(&mut training, &domains, None);
    training.progress().0
}

/// Three clear tastes are learned in a few rounds. Half of the users have a holdout, so 30 users can't tell that.
#[test]
fn a_run_stops_when_enough_users_gain_no_more() {
    assert!(count_rounds(90, options()) <= 100);
    assert_eq!(count_rounds(30, options()), options().rounds);
    assert_eq!(count_rounds(90, TrainingOptions { stops_early: false, ..options() }), 168);
}

/// A privacy budget pays for every sum, so every round trains the vectors.
#[test]
fn under_a_budget_every_round_is_contrastive() {
    let domains = dealt(&people(60), 2);
    let mut training =
        started(&domains, options().with_budget(PrivacyBudget::new(50.0, 1e-6).unwrap()));
    assert_eq!(training.next_round().unwrap().holdout, None);
    advance(&mut training, &domains, Some(RoundTask::Test));
    assert_eq!(training.progress(), (168, 168));
}

/// A sum that honest domains can't give is refused, and changes nothing.
#[test]
fn a_sum_of_a_task_that_cannot_be_is_refused() {
    let domains = dealt(&people(60), 2);
    let mut training = started(&domains, options());
    advance(&mut training, &domains, Some(RoundTask::Test));
    let round = training.next_round().unwrap();
    let before = kept(&training);
    let valid = sum_updates(&domains, &round, &training.model_for_round()).unwrap();
    let mut greater = valid.clone();
    greater.add_counts(9000, 0, 0.0);
    assert_matches!(training.apply_update(&greater), Err(LearningError::BoundExceeded { .. }));
    assert_matches!(
        training.apply_update(&DomainUpdate::zeros(ITEMS, 16)),
        Err(LearningError::ShapeMismatch { .. })
    );
    assert_eq!(kept(&training), before);
    training.apply_update(&valid).unwrap();
}

/// With `balance`, a user of a small origin counts as several users.
#[test]
fn a_user_of_triple_weight_gives_three_times_the_update() {
    let plain = dealt(&people(60), 1);
    let heavy = [plain[0].clone().with_user_weights(vec![3.0; 60])];
    let balance = DomainBalancing::new(1.0).unwrap();
    let training = started(&plain, TrainingOptions { balance, ..options() });
    let round = training.next_round().unwrap();
    let model = training.model_for_round();
    let [one, three] =
        [&plain[..], &heavy].map(|users| sum_updates(users, &round, &model).unwrap());
    for (one, three) in one.matrices().into_iter().zip(three.matrices()).take(2) {
        let one = one.to_scaled_matrix(3.0);
        let three = three.to_scaled_matrix(1.0);
        let most = one.values().iter().fold(0.0_f32, |most, value| most.max(value.abs()));
        let near = |(a, b): (&f32, &f32)| (a - b).abs() <= 1e-5 * most;
        assert!(most > 0.0 && one.values().iter().zip(three.values()).all(near));
    }
}
