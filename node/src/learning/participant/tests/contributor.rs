//! Tests of domains that learn together, without the links between them.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::ids::DomainId;
use bailiwick_core::pinned::{LocalDomain, Pinned};
use bailiwick_learning::{
    DomainBalancing, DomainUpdate, EmbeddingModel, InteractionMatrix, LearningError,
    PopulationStats, PrivacyBudget, QuantizationStep, TrainingOptions, TrainingRound, TrainingRun,
    sum_updates, train_model,
};
use bailiwick_testseed::properties::*;
use ring::rand::SystemRandom;

use crate::learning::wire::{ModelAssembler, UpdateAssembler, model_to_chunks, update_to_chunks};
use crate::learning::*;

const ITEMS: usize = 60;

fn options() -> TrainingOptions {
    TrainingOptions {
        dimensions: 16,
        rounds: 12,
        round_examples: 400,
        ..TrainingOptions::default()
    }
}

/// Items of a user who has one of two tastes.
fn taken(person: u32) -> Vec<u32> {
    (0..8).map(|at| (person % 2) * 30 + (person * 7 + at * at) % 30).collect()
}

fn people(numbers: impl Iterator<Item = u32>) -> InteractionMatrix {
    let mut people = InteractionMatrix::new(ITEMS);
    for person in numbers {
        people.push_with_tag(person.into(), &taken(person), 100).unwrap();
    }
    people
}

fn domains() -> BTreeSet<DomainId> {
    ["eu", "in", "us"].map(|name| name.parse().unwrap()).into()
}

fn terms(options: TrainingOptions) -> PrivacyTerms {
    PrivacyTerms { options, domain_count: 3 }
}

/// Three participants that have agreed on masks, with 120 users spread over them.
fn parties() -> BTreeMap<DomainId, MaskedContributor> {
    parties_on(terms(options()))
}

fn parties_on(terms: PrivacyTerms) -> BTreeMap<DomainId, MaskedContributor> {
    parties_paid(terms, &|_| Some(allowance(&Arc::default(), 0, 100)))
}

/// The quota of one node in a run.
fn allowance(counter: &Arc<UpdateCounter>, done: u64, paid: u64) -> UpdateQuota {
    UpdateQuota { counter: Arc::clone(counter), run: vec![3; 16], done, paid }
}

fn parties_paid(
    terms: PrivacyTerms,
    paid: &dyn Fn(&DomainId) -> Option<UpdateQuota>,
) -> BTreeMap<DomainId, MaskedContributor> {
    let all = domains();
    let run = RunId([3; 16]);
    let exchange = |own: &DomainId| KeyExchange::new(run, own, &all, &SystemRandom::new()).unwrap();
    let exchanges: BTreeMap<_, _> = all.iter().map(|own| (own.clone(), exchange(own))).collect();
    let public: BTreeMap<_, _> =
        exchanges.iter().map(|(own, o)| (own.clone(), o.public_keys())).collect();
    let mut parties = BTreeMap::new();
    for (at, (own, exchange)) in (0..).zip(exchanges) {
        let key = |(peer, keys): (&DomainId, &BTreeMap<DomainId, Vec<u8>>)| {
            keys.get(&own).map(|key| (peer.clone(), key.clone()))
        };
        let theirs = public.iter().filter_map(key).collect();
        let mine = people((0..120).filter(|person| person % 3 == at));
        let pinned = Pinned::new(own.clone(), mine);
        let local_domain = LocalDomain::from_certificate(own.clone());
        let mut contributor = MaskedContributor::new(pinned, local_domain, terms, paid(&own));
        contributor.set_masks(exchange.derive_masks(&theirs).unwrap());
        parties.insert(own, contributor);
    }
    parties
}

/// Sends an update in chunks and assembles it again.
fn sent(from: &DomainId, masked: &MaskedUpdate, shape: (usize, usize)) -> MaskedUpdate {
    let mut assembler = UpdateAssembler::new(shape, masked.update().quantization_steps());
    for part in update_to_chunks(masked) {
        assembler.push_chunk(&part).unwrap();
    }
    assert!(!assembler.is_incomplete());
    assembler.finish(from, masked.attempt()).unwrap()
}

fn received(model: &EmbeddingModel) -> EmbeddingModel {
    let shape = model.target_vectors().shape();
    let mut assembler = ModelAssembler::new(shape);
    for part in model_to_chunks(model) {
        assembler.push_chunk(&part).unwrap();
    }
    assembler.finish().unwrap()
}

fn gathered(
    parties: &mut BTreeMap<DomainId, MaskedContributor>,
    at: RoundAttempt,
    shape: (usize, usize),
    quantization_steps: [QuantizationStep; 2],
    ask: impl Fn(&mut MaskedContributor) -> MaskedUpdate,
) -> DomainUpdate {
    let mut aggregator = SecureAggregator::new(at, domains(), shape, quantization_steps).unwrap();
    for (domain, contributor) in parties {
        aggregator.add_update(&sent(domain, &ask(contributor), shape)).unwrap();
    }
    aggregator.into_sum().unwrap().dequantize().unwrap()
}

fn first() -> [QuantizationStep; 2] {
    Default::default()
}

/// The same users give the same model, up to rounding. It makes no difference whether their domains send masked
/// updates or all data is pooled.
#[test]
fn federated_equals_central() {
    let mut parties = parties();
    let at = RoundAttempt { round: 0, attempt: 1 };
    let total = gathered(&mut parties, at, (0, 1), first(), |contributor| {
        contributor.take_census(at, crate::learning::Census::Population).unwrap()
    });
    let population = PopulationStats::from_update(&total);
    assert_eq!(population, PopulationStats::from_interactions(&people(0..120)));
    let mut training = TrainingRun::start(options(), ITEMS, population).unwrap();
    while let Some(round) = training.next_round() {
        let at = RoundAttempt { round: training.progress().0 + 1, attempt: 1 };
        let model = received(&training.model_for_round());
        assert_eq!(model, training.model_for_round(), "all domains compute with the same bits");
        let shape = model.target_vectors().shape();
        let total = gathered(&mut parties, at, shape, round.quantization_steps, |contributor| {
            contributor.compute_update(at, &round, &model, population.people).unwrap()
        });
        training.apply_update(&total).unwrap();
    }
    let federated = training.into_model();
    let all = [people(0..120)];
    let central =
        train_model(&all, options(), |round, model| sum_updates(&all, round, model), |_, _, _| ());
    let central = central.unwrap();
    for (ours, theirs) in [
        (federated.target_vectors(), central.target_vectors()),
        (federated.history_vectors(), central.history_vectors()),
    ] {
        let pairs = ours.values().iter().zip(theirs.values());
        let apart = pairs.map(|(a, b)| (a - b).abs()).fold(0.0, f32::max);
        assert!(apart <= 1e-6, "{apart}");
    }
    assert!((0..60).any(|item| central.has_embedding(item)), "something was learned");
}

/// With a privacy budget each domain adds its part of the noise. Together they add what the budget requires.
#[test]
fn parties_add_the_noise_that_the_budget_asks_for() {
    let private = options().with_budget(PrivacyBudget::new(5.0, 1e-6).unwrap());
    let mut parties = parties_on(terms(private));
    let at = RoundAttempt { round: 0, attempt: 1 };
    let total = gathered(&mut parties, at, (0, 1), first(), |contributor| {
        contributor.take_census(at, crate::learning::Census::Population).unwrap()
    });
    assert_ne!(
        PopulationStats::from_update(&total),
        PopulationStats::from_interactions(&people(0..120)),
        "the census has noise too"
    );
    let training =
        TrainingRun::start(private, ITEMS, PopulationStats::from_interactions(&people(0..120)))
            .unwrap();
    let round = training.next_round().unwrap();
    let model = training.model_for_round();
    let at = RoundAttempt { round: 1, attempt: 1 };
    let shape = model.target_vectors().shape();
    let total = gathered(&mut parties, at, shape, round.quantization_steps, |contributor| {
        contributor.compute_update(at, &round, &model, 120).unwrap()
    });
    let plain = sum_updates(&[people(0..120)], &round, &model).unwrap();
    for (noisy, plain) in total.matrices().into_iter().zip(plain.matrices()).take(2) {
        let noisy = noisy.to_scaled_matrix(1.0);
        let plain = plain.to_scaled_matrix(1.0);
        let apart = noisy.values().iter().zip(plain.values()).map(|(n, p)| f64::from(n - p));
        let squares: Vec<f64> = apart.map(|apart| apart.powi(2)).collect();
        let deviation = (squares.iter().sum::<f64>() / squares.len() as f64).sqrt();
        let wanted = private.noise_deviation(|whole| whole);
        // 960 draws: five standard errors are 11 %.
        assert!((deviation / wanted - 1.0).abs() < 0.12, "{deviation} where {wanted} is asked for");
    }
}

/// With noise the coordinator can't choose the quantization steps. Steps larger than the noise would not hide the
/// update.
#[test]
fn a_party_gives_no_noisy_share_in_other_steps() {
    let mut contributor = parties_on(terms(private())).pop_first().unwrap().1;
    let training =
        TrainingRun::start(private(), ITEMS, PopulationStats::from_interactions(&people(0..120)))
            .unwrap();
    let round = training.next_round().unwrap();
    let model = training.model_for_round();
    let at = |round| RoundAttempt { round, attempt: 1 };
    let coarse =
        TrainingRound { quantization_steps: [QuantizationStep::new(4).unwrap(); 2], ..round };
    let refused = contributor.compute_update(at(1), &coarse, &model, 120).unwrap_err();
    assert_matches!(refused, ContributorError::StepMismatch);
    assert!(contributor.compute_update(at(1), &round, &model, 120).is_ok());
}

/// A coordinator beyond the packs' reach may be hostile. It could make one user's part larger than any noise.
#[test]
fn a_party_gives_no_noisy_share_that_its_noise_would_not_hide() {
    use bailiwick_learning::{EmbeddingModel, Matrix, RoundTask};

    let mut contributor = parties_on(terms(private())).pop_first().unwrap().1;
    let population = PopulationStats::from_interactions(&people(0..120));
    let training = TrainingRun::start(private(), ITEMS, population).unwrap();
    let round = training.next_round().unwrap();
    let model = training.model_for_round();
    let targets = model.target_vectors();
    let history = model.history_vectors();
    let (items, dimensions) = targets.shape();
    let huge = || Matrix::new(items, dimensions, vec![1e30; items * dimensions]).unwrap();
    for (task, targets, history) in [
        (RoundTask::Test, targets.clone(), history.clone()),
        (RoundTask::Contrastive, huge(), history.clone()),
        (RoundTask::Contrastive, targets.clone(), huge()),
    ] {
        let model = EmbeddingModel::from_raw_vectors(targets, history).unwrap();
        let at = RoundAttempt { round: 1, attempt: 1 };
        let asked = contributor.compute_update(at, &TrainingRound { task, ..round }, &model, 120);
        assert_matches!(asked, Err(ContributorError::Unbounded), "{task:?}");
    }
}

/// A sum that overflows is requested again with larger steps. It then has the value that it should have had.
#[test]
fn a_sum_that_went_round_is_had_in_greater_steps() {
    let mut parties = parties();
    let training =
        TrainingRun::start(options(), ITEMS, PopulationStats::from_interactions(&people(0..120)))
            .unwrap();
    let round = training.next_round().unwrap();
    let model = training.model_for_round();
    let shape = model.target_vectors().shape();
    let mut asked = |attempt, bits| {
        let round = TrainingRound {
            quantization_steps: [QuantizationStep::new(bits).unwrap(); 2],
            ..round
        };
        let at = RoundAttempt { round: 1, attempt };
        let mut aggregator =
            SecureAggregator::new(at, domains(), shape, round.quantization_steps).unwrap();
        for (domain, contributor) in &mut parties {
            let update = contributor.compute_update(at, &round, &model, 120).unwrap();
            aggregator.add_update(&sent(domain, &update, shape)).unwrap();
        }
        aggregator.into_sum().unwrap().dequantize()
    };
    assert_eq!(asked(1, 36), Err(LearningError::Overflow));
    let found = asked(2, 24).unwrap();
    let dealt = [0, 1, 2].map(|at| people((0..120).filter(|person| person % 3 == at)));
    let plain = sum_updates(&dealt, &round, &model).unwrap();
    // Each of the three updates was rounded by at most half a step of 2^-24. Such a step is 2^12 steps of the sum.
    for (found, plain) in found.matrices().into_iter().zip(plain.matrices()).take(2) {
        let pairs = found.raw_values().iter().zip(plain.raw_values());
        let apart = pairs.map(|(a, b)| a.abs_diff(*b)).max().unwrap();
        assert!(apart <= 3 << 11, "{apart}");
    }
}

fn private() -> TrainingOptions {
    options().with_budget(PrivacyBudget::new(5.0, 1e-6).unwrap())
}

/// A coordinator that requests more sums than it paid for gets no update, in however many sessions.
#[test]
fn a_party_gives_no_more_noisy_shares_than_are_paid_for() {
    let counter: Arc<UpdateCounter> = Arc::default();
    let eu: DomainId = "eu".parse().unwrap();
    let session = |paid| {
        let mut all = parties_paid(terms(private()), &|_| Some(allowance(&counter, 0, paid)));
        all.remove(&eu).unwrap()
    };
    let training =
        TrainingRun::start(private(), ITEMS, PopulationStats::from_interactions(&people(0..120)))
            .unwrap();
    let round = training.next_round().unwrap();
    let model = training.model().clone();
    let share = |contributor: &mut MaskedContributor, at: u32| {
        contributor
            .compute_update(RoundAttempt { round: at, attempt: 1 }, &round, &model, 120)
            .map(drop)
    };
    let mut first = session(3);
    assert!(
        first
            .take_census(RoundAttempt { round: 0, attempt: 1 }, crate::learning::Census::Population)
            .is_ok()
    );
    assert!(share(&mut first, 1).is_ok());
    // The domains begin a new session and repeat the round. This takes one sum more than without the repetition.
    let mut second = session(3);
    assert!(share(&mut second, 1).is_ok());
    for contributor in [&mut first, &mut second, &mut session(3)] {
        let refused = share(contributor, 2).unwrap_err();
        assert_eq!(refused.to_string(), "3 shares under noise were given, 3 are paid for");
    }
    assert!(share(&mut session(4), 2).is_ok(), "the next is paid for");
    let mut unpaid = parties_paid(terms(private()), &|_| None).remove(&eu).unwrap();
    assert_matches!(
        share(&mut unpaid, 1),
        Err(ContributorError::Unpaid(_)),
        "nothing says it is paid"
    );
    let mut plain = parties_paid(terms(options()), &|_| None).remove(&eu).unwrap();
    assert!(share(&mut plain, 1).is_ok(), "without a budget shares cost nothing");
}

proptest! {
    /// Runs may pay at any time, and several may be in progress. No run gets more updates than it paid for. None gets
    /// fewer, apart from those given before the process began.
    #[test]
    fn shares_given_are_shares_paid_for(
        steps in prop::collection::vec((0..3_u8, prop::bool::ANY), 1..200),
        done in 0..5_u64,
    ) {
        let counter = Arc::default();
        let mut paid = [0_u64; 3];
        let mut given = [0_u64; 3];
        for (run, pays) in steps {
            let at = usize::from(run);
            if pays {
                paid[at] += 1;
                continue;
            }
            let allowed =
                UpdateQuota { counter: Arc::clone(&counter), run: vec![run], done, paid: paid[at] };
            let taken = allowed.consume().is_ok();
            prop_assert_eq!(taken, given[at] + done < paid[at]);
            given[at] += u64::from(taken);
        }
    }
}

/// With a balance, the update of a small domain counts as much as its weight says.
#[test]
fn a_small_domain_weighs_its_share() {
    let balanced = TrainingOptions { balance: DomainBalancing::new(1.0).unwrap(), ..options() };
    let training =
        TrainingRun::start(options(), ITEMS, PopulationStats::from_interactions(&people(0..120)))
            .unwrap();
    let round = training.next_round().unwrap();
    let model = training.model().clone();
    let own = people(0..20);
    let mut expected = round.compute_update(&own, &model, &round.split_into_groups(&own)).unwrap();
    let mut found = expected.clone();
    terms(balanced).apply(&mut found, &own, 120);
    expected.scale_by(2.0);
    assert_eq!(found, expected, "20 of 120 people over three domains count twice");
    terms(options()).apply(&mut found, &own, 120);
    assert_eq!(found, expected, "without a balance nothing is weighed");
}

#[test]
fn nothing_leaves_a_party_that_has_not_agreed() {
    let own: DomainId = "eu".parse().unwrap();
    let pinned = Pinned::new(own.clone(), people(0..30));
    let mut contributor =
        MaskedContributor::new(pinned, LocalDomain::from_certificate(own), terms(options()), None);
    let at = RoundAttempt { round: 0, attempt: 0 };
    assert_matches!(
        contributor.take_census(at, crate::learning::Census::Population),
        Err(ContributorError::NoMasks)
    );
}

/// A process of one domain can't read the users of another, with or without masks.
#[test]
fn a_party_reads_its_own_people_alone() {
    let mut parties = parties();
    let us: DomainId = "us".parse().unwrap();
    let eu: DomainId = "eu".parse().unwrap();
    let astray = Pinned::new(eu, people(0..30));
    let held = parties.remove(&us).unwrap();
    let mut contributor = held.with_interactions(astray);
    let at = RoundAttempt { round: 0, attempt: 0 };
    assert_matches!(
        contributor.take_census(at, crate::learning::Census::Population),
        Err(ContributorError::Pin(_))
    );
}

/// An update of the wrong form is refused, and nothing of it is added.
#[test]
fn what_is_not_a_share_is_refused() {
    let from = domains().pop_first().unwrap();
    let mut assembler = UpdateAssembler::new((2, 2), first());
    assert!(assembler.push_chunk(&[0; 4 * 5]).is_err(), "a part that goes on into the next block");
    assert!(assembler.push_chunk(&[0; 4 * 3 + 1]).is_err(), "half a value");
    assert!(assembler.push_chunk(&[]).is_err(), "a part without bytes");
    for values in [3, 1, 4] {
        assert!(assembler.is_incomplete());
        assembler.push_chunk(&vec![0; 4 * values]).unwrap();
    }
    assert!(assembler.push_chunk(&[0; 8 * 4 + 4]).is_err(), "half a number");
    assert!(assembler.push_chunk(&[0; 8 * 6]).is_err(), "a number too many");
    for numbers in [2, 3] {
        assert!(assembler.is_incomplete());
        assembler.push_chunk(&vec![0; 8 * numbers]).unwrap();
    }
    assert!(!assembler.is_incomplete());
    assert!(assembler.push_chunk(&[0; 8]).is_err(), "a value too many");
    assert!(assembler.finish(&from, RoundAttempt { round: 0, attempt: 0 }).is_ok());
    let half =
        UpdateAssembler::new((2, 2), first()).finish(&from, RoundAttempt { round: 0, attempt: 0 });
    assert!(half.is_err(), "a share of which nothing came");
    let mut model = ModelAssembler::new((1, 1));
    // The upper half of a NaN, and of 1.
    model.push_chunk(&0x7fc0_u16.to_le_bytes()).unwrap();
    model.push_chunk(&0x3f80_u16.to_le_bytes()).unwrap();
    assert!(model.finish().is_err(), "not a number");
}
