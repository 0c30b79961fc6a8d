//! Tests of saved and resumed trainings. They continue as if nothing had interrupted them.

use bailiwick_testseed::properties::*;

use crate::*;

const ITEMS: usize = 40;

fn people(count: u32) -> InteractionMatrix {
    let mut people = InteractionMatrix::new(ITEMS);
    for person in 0..count {
        let taken: Vec<u32> = (0..6).map(|at| (person * 7 + at * at * 3) % 40).collect();
        people.push_with_tag(person.into(), &taken, 100).unwrap();
    }
    people
}

fn options(seed: u64, private: bool) -> TrainingOptions {
    let rounds = 9;
    let options = TrainingOptions { dimensions: 8, rounds, seed, ..TrainingOptions::default() };
    let budget = PrivacyBudget::new(50.0, 1e-6).unwrap();
    if private { options.with_budget(budget) } else { options }
}

fn advance(training: &mut TrainingRun, rounds: u32) {
    let people = [people(60)];
    for _ in 0..rounds {
        let round = training.next_round().unwrap();
        let total = sum_updates(&people, &round, &training.model_for_round()).unwrap();
        training.apply_update(&total).unwrap();
    }
}

fn kept(training: &TrainingRun) -> TrainingState<Vec<f32>> {
    let TrainingState { population, rounds_done, quantization_steps, decay_powers, values } =
        training.to_state();
    let values = values.into_iter().map(Into::into).collect();
    TrainingState { population, rounds_done, quantization_steps, decay_powers, values }
}

fn bits(training: &TrainingRun) -> Vec<u32> {
    let values = training.to_state().values;
    values.iter().flat_map(|part| part.iter()).map(|value| value.to_bits()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_training_goes_on_to_the_bit(seed: u64, at in 0..9_u32, private: bool) {
        let options = options(seed, private);
        let mut whole = TrainingRun::start(options, ITEMS, PopulationStats::from_interactions(&people(60))).unwrap();
        advance(&mut whole, at);
        let mut resumed = TrainingRun::resume(options, ITEMS, kept(&whole)).unwrap();
        prop_assert_eq!(bits(&resumed), bits(&whole));
        prop_assert_eq!(resumed.next_round(), whole.next_round());
        advance(&mut whole, 9 - at);
        advance(&mut resumed, 9 - at);
        prop_assert_eq!(bits(&resumed), bits(&whole));
        prop_assert_eq!(kept(&resumed), kept(&whole));
        prop_assert_eq!(resumed.into_model(), whole.into_model());
    }
}

#[test]
fn what_no_training_was_is_refused() {
    let options = options(1, true);
    let mut training =
        TrainingRun::start(options, ITEMS, PopulationStats::from_interactions(&people(60)))
            .unwrap();
    advance(&mut training, 2);
    let refused = |change: &dyn Fn(&mut TrainingState<Vec<f32>>)| {
        let mut state = kept(&training);
        change(&mut state);
        TrainingRun::resume(options, ITEMS, state).unwrap_err().to_string()
    };
    let starts = |found: String, expected: &str| assert!(found.contains(expected), "{found}");
    starts(refused(&|s| s.values[0][3] = f32::NAN), "not finite");
    starts(refused(&|s| s.values[2][3] = -1.0), "no length");
    starts(refused(&|s| s.values[4][3] = -1.0), "below 0");
    starts(refused(&|s| s.values[7][3] = f32::INFINITY), "not finite");
    starts(refused(&|s| s.values[5].truncate(3)), "not as many");
    starts(refused(&|s| drop(s.values.pop())), "not as many");
    starts(refused(&|s| s.rounds_done = 10), "more rounds");
    starts(refused(&|s| s.decay_powers[1] = f64::NAN), "number of rounds");
    starts(refused(&|s| s.quantization_steps[1] = 40), "steps are none");
    starts(refused(&|s| s.population.people = 3), "at least 20");
}

#[test]
fn options_that_differ_have_other_bits() {
    let base = options(1, true);
    let others = [
        TrainingOptions { seed: 2, ..base },
        TrainingOptions { learning_rate: 0.041, ..base },
        TrainingOptions { balance: DomainBalancing::new(0.5).unwrap(), ..base },
        TrainingOptions {
            contrastive: ContrastiveParams { dropout: 0.3, ..base.contrastive },
            ..base
        },
        TrainingOptions { budget: None, ..base },
        base.with_budget(PrivacyBudget::new(50.0, 1e-7).unwrap()),
    ];
    assert_eq!(base.option_bits(), options(1, true).option_bits());
    assert!(others.iter().all(|other| other.option_bits() != base.option_bits()));
}
