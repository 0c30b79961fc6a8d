//! Tests of secure aggregation: sums are exact, and masked updates reveal nothing.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::DomainId;
use bailiwick_learning::{
    InteractionMatrix, QuantizationStep, QuantizedUpdate, TrainingOptions, TrainingRound,
    TrainingRun,
};
use ring::rand::SystemRandom;

use super::*;

const RUN: RunId = RunId([7; 16]);
const FIRST: RoundAttempt = RoundAttempt { round: 1, attempt: 0 };
const AGAIN: RoundAttempt = RoundAttempt { round: 1, attempt: 1 };
const ITEMS: usize = 200;
const DIMENSIONS: usize = 16;

fn domain(name: &str) -> DomainId {
    name.parse().unwrap()
}

fn domains() -> BTreeSet<DomainId> {
    ["us", "eu", "in"].map(domain).into()
}

/// Every domain makes its keys, gets those of the others, and derives its masks.
fn agreed() -> BTreeMap<DomainId, PairMasks> {
    let all = domains();
    let offers: BTreeMap<_, _> = all
        .iter()
        .map(|own| (own.clone(), KeyExchange::new(RUN, own, &all, &SystemRandom::new()).unwrap()))
        .collect();
    let public: BTreeMap<_, _> =
        offers.iter().map(|(own, o)| (own.clone(), o.public_keys())).collect();
    let agree = |(own, offer): (DomainId, KeyExchange)| {
        let made_for_own = |(peer, keys): (&DomainId, &BTreeMap<DomainId, Vec<u8>>)| {
            keys.get(&own).map(|key| (peer.clone(), key.clone()))
        };
        let theirs = public.iter().filter_map(made_for_own).collect();
        let masks = offer.derive_masks(&theirs).unwrap();
        (own, masks)
    };
    offers.into_iter().map(agree).collect()
}

/// A real update, of users who took a few items each. Most of it is zero.
fn share(seed: u64) -> QuantizedUpdate {
    let mut people = InteractionMatrix::new(ITEMS);
    for person in 0..20 {
        let taken: Vec<u32> = (0..5).map(|i| (person * 13 + i * 7 + seed as u32) % 200).collect();
        people.push_with_tag(seed * 100 + u64::from(person), &taken, 100).unwrap();
    }
    let options = TrainingOptions { dimensions: DIMENSIONS, ..TrainingOptions::default() };
    let population = bailiwick_learning::PopulationStats::from_interactions(&people);
    let training = TrainingRun::start(options, ITEMS, population).unwrap();
    let mut round: TrainingRound = training.next_round().unwrap();
    round.contrastive.negatives = 20;
    let update =
        round.compute_update(&people, training.model(), &round.split_into_groups(&people)).unwrap();
    update.quantize(fineness())
}

fn fineness() -> [QuantizationStep; 2] {
    Default::default()
}

fn zeros() -> QuantizedUpdate {
    QuantizedUpdate::zeros((ITEMS, DIMENSIONS), fineness())
}

/// All words, and both halves of the 64-bit values.
fn words(share: &QuantizedUpdate) -> Vec<u32> {
    let words = share.words().into_iter().flatten().copied();
    let halves = share
        .counts_and_checksums()
        .iter()
        .flat_map(|number| [*number as u32, (number >> 32) as u32]);
    words.chain(halves).collect()
}

/// Chi-square of the bytes against a uniform distribution. With 255 degrees of freedom the mean is 255, and the
/// deviation 23.
fn unevenness(share: &QuantizedUpdate) -> f64 {
    let mut counts = [0_u32; 256];
    let bytes: Vec<u8> = words(share).iter().flat_map(|word| word.to_le_bytes()).collect();
    for &byte in &bytes {
        counts[usize::from(byte)] += 1;
    }
    let even = bytes.len() as f64 / 256.0;
    counts.iter().map(|&count| (f64::from(count) - even).powi(2) / even).sum()
}

#[test]
fn the_sum_of_masked_shares_is_the_sum_of_shares() {
    let mut aggregator =
        SecureAggregator::new(FIRST, domains(), (ITEMS, DIMENSIONS), fineness()).unwrap();
    let mut expected = zeros();
    for (seed, masks) in (1..).zip(agreed().values_mut()) {
        expected.add(&share(seed)).unwrap();
        aggregator.add_update(&masks.mask_update(FIRST, share(seed)).unwrap()).unwrap();
    }
    assert_eq!(aggregator.into_sum().unwrap(), expected);
}

/// This fails without masks, since an update is mostly zeros and small numbers.
#[test]
fn a_masked_share_shows_nothing() {
    for (seed, mut masks) in (1..).zip(agreed().into_values()) {
        let plain = share(seed);
        let masked = masks.mask_update(FIRST, plain.clone()).unwrap();
        let differ =
            words(&plain).iter().zip(words(masked.update())).filter(|(p, m)| *p != m).count();
        // By chance, one word of 2^32 has the mask 0.
        assert!(differ + 1 >= words(&plain).len(), "places are as they were");
        // The limit is 8 deviations above the mean. By chance one run in 10^15 exceeds it.
        assert!(unevenness(&plain) > 1000.0, "the measure sees nothing: {}", unevenness(&plain));
        assert!(unevenness(masked.update()) < 440.0, "{}", unevenness(masked.update()));
    }
}

/// Two updates of one domain share no mask, and neither do two domains in one attempt. So no difference over time
/// reveals an update, and no sum of all domains but one does.
#[test]
fn no_part_of_the_shares_shows_the_rest() {
    let masked = |masks: &mut PairMasks, at, seed| {
        masks.mask_update(at, share(seed)).unwrap().update().clone()
    };
    let mut all = agreed();
    let [eu, third, us] = all.values_mut().collect::<Vec<_>>().try_into().unwrap();
    let first = masked(eu, FIRST, 1);
    let again = masked(eu, AGAIN, 1);
    let mut difference = zeros();
    let pairs = difference.words_mut().into_iter().zip(first.words()).zip(again.words());
    for ((out, a), b) in pairs {
        let places = out.iter_mut().zip(a).zip(b);
        for ((out, a), b) in places {
            *out = a.wrapping_sub(*b);
        }
    }
    assert!(unevenness(&difference) < 440.0, "{}", unevenness(&difference));
    let mut two = first;
    two.add(&masked(us, FIRST, 2)).unwrap();
    assert!(unevenness(&two) < 440.0, "{}", unevenness(&two));
    two.add(&masked(third, FIRST, 3)).unwrap();
    assert!(unevenness(&two) > 1000.0, "the sum of all is to be read");
}

/// The Indian domain fails. The updates sent so far can't be read. The others repeat the round without it.
#[test]
fn a_domain_that_drops_out_costs_one_attempt() {
    let mut all = agreed();
    let gone = domain("in");
    let mut aggregator =
        SecureAggregator::new(FIRST, domains(), (ITEMS, DIMENSIONS), fineness()).unwrap();
    all.remove(&gone).unwrap();
    for (seed, masks) in (1..).zip(all.values_mut()) {
        aggregator.add_update(&masks.mask_update(FIRST, share(seed)).unwrap()).unwrap();
    }
    assert_eq!(aggregator.pending_domains(), &BTreeSet::from([gone.clone()]));
    assert_eq!(
        aggregator.into_sum().unwrap_err().to_string(),
        "1 of 3 shares are missing, the first that of in"
    );

    let left: BTreeSet<DomainId> = all.keys().cloned().collect();
    let mut aggregator =
        SecureAggregator::new(AGAIN, left, (ITEMS, DIMENSIONS), fineness()).unwrap();
    let mut expected = zeros();
    for (seed, masks) in (1..).zip(all.values_mut()) {
        masks.remove_peer(&gone).unwrap();
        expected.add(&share(seed)).unwrap();
        aggregator.add_update(&masks.mask_update(AGAIN, share(seed)).unwrap()).unwrap();
    }
    assert_eq!(aggregator.into_sum().unwrap(), expected);
}

#[test]
fn a_mask_serves_once() {
    let mut all = agreed();
    let masks = all.get_mut(&domain("eu")).unwrap();
    masks.mask_update(AGAIN, share(1)).unwrap();
    for spent in [FIRST, AGAIN] {
        assert_matches!(
            masks.mask_update(spent, share(2)),
            Err(AggregationError::AttemptReused { .. }),
            "{spent}"
        );
    }
    masks.mask_update(RoundAttempt { round: 2, attempt: 0 }, share(2)).unwrap();
}

#[test]
fn what_does_not_belong_is_refused() {
    let from = |name: &str, at, share| MaskedUpdate::new(domain(name), at, share);
    let mut aggregator =
        SecureAggregator::new(FIRST, domains(), (ITEMS, DIMENSIONS), fineness()).unwrap();
    aggregator.add_update(&from("eu", FIRST, zeros())).unwrap();
    let cases = [
        (from("eu", FIRST, zeros()), "eu sent its share already"),
        (from("cn", FIRST, zeros()), "cn does not take part in this sum"),
        (
            from("us", AGAIN, zeros()),
            "us sent a share of attempt 1 at round 1, attempt 0 at round 1",
        ),
        (
            from("us", FIRST, QuantizedUpdate::zeros((ITEMS, 2), fineness())),
            "a part has the shape (200, 2)",
        ),
    ];
    for (share, expected) in cases {
        let found = aggregator.add_update(&share).unwrap_err().to_string();
        assert!(found.starts_with(expected), "{found}");
    }
    assert_eq!(aggregator.pending_domains().len(), 2);
}

#[test]
fn nobody_sums_alone_and_no_key_is_guessed() {
    let random = SystemRandom::new();
    let alone = BTreeSet::from([domain("eu")]);
    assert_matches!(
        KeyExchange::new(RUN, &domain("eu"), &alone, &random),
        Err(AggregationError::TooFewDomains { .. })
    );
    assert_matches!(
        SecureAggregator::new(FIRST, alone, (1, 1), fineness()),
        Err(AggregationError::TooFewDomains { domains: 1 })
    );
    let offer = || KeyExchange::new(RUN, &domain("eu"), &domains(), &random).unwrap();
    assert_matches!(offer().derive_masks(&BTreeMap::new()), Err(AggregationError::NoKey { .. }));
    // All-zero keys are of small order, so every party knows the secret agreed on with them.
    let zero_keys = domains().into_iter().map(|peer| (peer, vec![0; 32])).collect();
    assert_matches!(offer().derive_masks(&zero_keys), Err(AggregationError::KeyAgreement { .. }));
    let short = domains().into_iter().map(|peer| (peer, vec![9; 5])).collect();
    assert_matches!(offer().derive_masks(&short), Err(AggregationError::KeyAgreement { .. }));

    let mut two = agreed().remove(&domain("eu")).unwrap();
    two.remove_peer(&domain("in")).unwrap();
    assert_matches!(two.remove_peer(&domain("us")), Err(AggregationError::TooFewDomains { .. }));
    assert_eq!(two.peers().collect::<Vec<_>>(), [&domain("us")]);
}
