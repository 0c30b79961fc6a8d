//! Tests of slates that are composed for more than relevance.

use std::num::NonZeroU64;

use super::*;
use crate::ranking::constraints::{RemainingQuotas, VectorSum, usize_to_f32};
use crate::time::DAY_MS;

const CATEGORIES: [&str; 4] = ["Art", "Bach", "Chess", "Dance"];
const CREATORS: [&str; 4] = ["Ann", "Ben", "Cleo", "Dan"];

/// The features of an item that objectives read: categories as bits, a creator, an age in days.
type Look = (u8, usize, i64);

fn looks() -> impl Strategy<Value = Vec<Look>> {
    vec((0_u8..16, 0..=CREATORS.len(), 0_i64..100), 40)
}

impl Few {
    fn looking(mut self, looks: &[Look]) -> Self {
        for ((metadata, _), (bits, creator, days)) in self.items.iter_mut().zip(looks) {
            let chosen = CATEGORIES.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            metadata.category = chosen.map(|(_, name)| (*name).to_owned()).collect();
            metadata.creator = CREATORS.get(*creator).map(|name| (*name).into());
            metadata.published = Some(UnixMillis(-days * DAY_MS));
        }
        self
    }
}

fn ratio(value: f64) -> Ratio {
    Ratio::new(value).unwrap()
}

fn weighing(calibration: f64, freshness: f64) -> SlateObjectives {
    SlateObjectives::from_weights(ratio(calibration), ratio(freshness)).unwrap()
}

fn aims(catalog: &Few, history: &[ItemIndex], objectives: SlateObjectives) -> ObjectiveContext {
    let target =
        CategoryDistribution::from_items(catalog, history.iter().map(|index| (*index, 1.0)));
    ObjectiveContext { objectives, target_distribution: target, ..ObjectiveContext::default() }
}

fn falling(catalog: &Few) -> Vec<(ItemIndex, f32)> {
    (0..)
        .take(catalog.items.len())
        .map(|index: ItemIndex| (index, 1.0 / (index + 1) as f32))
        .collect()
}

fn shown(slate: &Slate) -> Vec<ItemIndex> {
    slate.items.iter().map(|(index, _)| *index).collect()
}

/// Computes the calibration divergence term by term, as defined.
fn by_terms(catalog: &Few, history: &[ItemIndex], indices: &[ItemIndex]) -> f64 {
    let has = |index: ItemIndex, name: &str| {
        catalog.items[index as usize].0.category.iter().any(|c| c == name)
    };
    let part = |index: ItemIndex, name: &str| {
        let categories = catalog.items[index as usize].0.category.len().max(1);
        if has(index, name) { 1.0 / categories as f64 } else { 0.0 }
    };
    let counted =
        history.iter().filter(|index| !catalog.items[**index as usize].0.category.is_empty());
    let counted = counted.count() as f64;
    let place = |at: usize| 1.0 / (2.0 + at as f64).log2();
    let weight: f64 = (0..indices.len()).map(place).sum();
    let term = |name: &&str| {
        let p = history.iter().map(|index| part(*index, name)).sum::<f64>() / counted;
        let q = indices.iter().enumerate().map(|(at, index)| place(at) * part(*index, name));
        let q = if indices.is_empty() { 0.0 } else { q.sum::<f64>() / weight };
        if p > 0.0 { p * (p / (0.99 * q + 0.01 * p)).ln() } else { 0.0 }
    };
    CATEGORIES.iter().map(term).sum()
}

/// Composes a slate with the algorithm that existed before objectives.
fn without_objectives(
    catalog: &Few,
    ranked: &[(ItemIndex, f32)],
    limit: usize,
    constraints: &SlateConstraints,
) -> Slate {
    let by = |trade: f32| {
        let mut left = ranked.to_vec();
        let mut chosen = Vec::new();
        let mut sum = VectorSum::default();
        let mut quota = RemainingQuotas::new(&constraints.origin_quotas, limit);
        while chosen.len() < limit {
            let due = quota.required_items() > 0 && quota.required_items() >= limit - chosen.len();
            let mut best: Option<(usize, u8, f32)> = None;
            for (at, (index, score)) in left.iter().enumerate() {
                let gain = if due { quota.quota_gain(catalog, *index) } else { 0 };
                let near = catalog.embedding(*index).map_or(0.0, |vector| sum.dot(vector));
                let distance = (1.0 - near / usize_to_f32(chosen.len().max(1))) / 2.0;
                let value = (1.0 - trade) * score / ranked[0].1 + trade * distance;
                if best.is_none_or(|(_, most, highest)| (gain, value) > (most, highest)) {
                    best = Some((at, gain, value));
                }
            }
            let item = left.remove(best.unwrap().0);
            if let Some(vector) = catalog.embedding(item.0) {
                sum.add(vector);
            }
            quota = quota.after_adding(catalog, item.0);
            chosen.push(item);
        }
        chosen.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
        let indices: Vec<ItemIndex> = chosen.iter().map(|(index, _)| *index).collect();
        (chosen, intra_list_diversity(catalog, &indices))
    };
    let mut best = by(0.0);
    if best.1 < constraints.diversity {
        best = by(1.0);
        let mut low = 0.0;
        let mut high = 1.0;
        for _ in 0..6 {
            let trade = (low + high) / 2.0;
            let tried = by(trade);
            let enough = tried.1 >= constraints.diversity;
            if enough || tried.1 > best.1 {
                best = tried;
            }
            (low, high) = if enough { (low, trade) } else { (trade, high) };
        }
    }
    let indices: Vec<ItemIndex> = best.0.iter().map(|(index, _)| *index).collect();
    Slate { items: best.0, unmet_constraints: constraints.find_unmet(catalog, &indices) }
}

proptest! {
    #[test]
    fn without_weights_a_slate_is_what_it_was(
        vectors in vectors(),
        looks in looks(),
        origins in vec(0_usize..ORIGINS.len(), 40),
        quotas in shares(),
        limit in 0_usize..25,
        diversity in 0.0_f32..0.9,
    ) {
        let catalog = Few::of(vectors).from(&origins).looking(&looks);
        let ranked = falling(&catalog);
        let constraints = SlateConstraints { diversity, origin_quotas: quotas };
        let limit = limit.min(ranked.len());
        let expected = without_objectives(&catalog, &ranked, limit, &constraints);
        let objectives = aims(&catalog, &[0], SlateObjectives::default());
        let slate = compose_slate(&catalog, &ranked, limit, &constraints, &objectives);
        // The results are bit-identical, so floats are compared exactly.
        prop_assert_eq!(slate, expected);
    }

    #[test]
    fn the_divergence_and_what_an_item_gains_follow_the_definition(
        looks in looks(),
        history in vec(0_u32..40, 1..20),
        indices in vec(0_u32..40, 0..20),
        next in 0_u32..40,
    ) {
        let mut catalog = Few::plain(40).looking(&looks);
        catalog.items.push((item(40), Vec::new()));
        let target =
            CategoryDistribution::from_items(&catalog, history.iter().map(|index| (*index, 1.0)));
        let with = |index: ItemIndex| [indices.as_slice(), &[index]].concat();
        let near = |a: f64, b: f64| (a - b).abs() < 1e-9;
        if target.is_empty() {
            prop_assert_eq!(calibration_divergence(&catalog, &target, &indices), 0.0);
            return Ok(());
        }
        prop_assert!(near(
            calibration_divergence(&catalog, &target, &indices),
            by_terms(&catalog, &history, &indices)
        ));
        let mut state = super::super::calibration::CalibrationState::new(&target);
        for index in &indices {
            state.add_item(&target.item_categories(&catalog, *index));
        }
        let gain = state.calibration_gain(&target.item_categories(&catalog, next));
        let nothing = by_terms(&catalog, &history, &with(40));
        let place = |at: usize| 1.0 / (2.0 + at as f64).log2();
        let part = place(indices.len()) / (0..=indices.len()).map(place).sum::<f64>();
        let gained = nothing - by_terms(&catalog, &history, &with(next));
        prop_assert!(near(gain * part, gained), "{} {}", gain * part, gained);
    }

    #[test]
    fn calibration_alone_never_goes_further_from_the_history(
        looks in looks(),
        history in vec(0_u32..40, 1..20),
        limit in 0_usize..25,
        freshness in 0.0_f64..1.0,
    ) {
        let catalog = Few::plain(40).looking(&looks);
        let ranked = falling(&catalog);
        let constraints = SlateConstraints::default();
        let off = |calibration, freshness| {
            let objectives = aims(&catalog, &history, weighing(calibration, freshness));
            let slate = compose_slate(&catalog, &ranked, limit, &constraints, &objectives);
            (
                calibration_divergence(&catalog, &objectives.target_distribution, &shown(&slate)),
                slate,
            )
        };
        let plain = off(0.0, 0.0);
        let calibrated = off(1.0, 0.0);
        prop_assert!(calibrated.0 <= plain.0 + 1e-9, "{calibrated:?} {plain:?}");
        prop_assert_eq!(calibrated.1.items.len(), plain.1.items.len());
        // An item's score stays its relevance, whatever other objectives count.
        let mixed = off(1.0 - freshness, freshness).1;
        prop_assert!(mixed.items.iter().all(|item| ranked.contains(item)));
    }

    #[test]
    fn objectives_cost_no_floor(
        vectors in vectors(),
        looks in looks(),
        origins in vec(0_usize..ORIGINS.len(), 40),
        quotas in shares(),
        history in vec(0_u32..40, 0..20),
        limit in 0_usize..25,
        diversity in 0.0_f32..0.9,
        calibration in 0.0_f64..0.6,
        freshness in 0.0_f64..0.4,
        share in 0.0_f64..1.0,
    ) {
        let catalog = Few::of(vectors).from(&origins).looking(&looks);
        let ranked = falling(&catalog);
        let constraints = SlateConstraints { diversity, origin_quotas: quotas };
        let there: Vec<ItemIndex> =
            history.into_iter().filter(|index| (*index as usize) < catalog.items.len()).collect();
        let wish = weighing(calibration, freshness).with_creator_share_max(ratio(share));
        let of = |objectives| {
            compose_slate(
                &catalog, &ranked, limit, &constraints, &aims(&catalog, &there, objectives),
            )
        };
        let plain = of(SlateObjectives::default());
        let slate = of(wish);
        let indices = shown(&slate);
        prop_assert_eq!(indices.len(), limit.min(ranked.len()));
        let distinct: std::collections::BTreeSet<_> = indices.iter().collect();
        prop_assert_eq!(distinct.len(), indices.len());
        prop_assert!(slate.items.iter().all(|item| ranked.contains(item)));
        prop_assert_eq!(&slate.unmet_constraints, &constraints.find_unmet(&catalog, &indices));
        prop_assert!(slate.unmet_constraints.len() <= plain.unmet_constraints.len(), "{slate:?} {plain:?}");
    }

    #[test]
    fn no_creator_takes_more_than_a_share_while_there_are_others(
        looks in looks(),
        limit in 1_usize..25,
        millionths in share_millionths(),
        freshness in prop_oneof![Just(0.0), 0.0_f64..1.0],
    ) {
        check_creator_share(&looks, limit, millionths, freshness);
    }
}

/// Draws a share. Half of them are within a few millionths of a whole number of items, for some size of slate.
fn share_millionths() -> impl Strategy<Value = usize> {
    let near_a_step = (1_usize..25, 0_usize..24, 0_usize..7).prop_map(|(limit, items, shift)| {
        (items % limit * 1_000_000 / limit + shift).saturating_sub(3)
    });
    prop_oneof![0_usize..1_000_000, near_a_step]
}

/// Checks that a creator is above the share only if no other item could take the place. Returns each creator's items.
fn check_creator_share(
    looks: &[Look],
    limit: usize,
    millionths: usize,
    freshness: f64,
) -> [usize; 4] {
    let catalog = Few::plain(40).looking(looks);
    let wish = weighing(0.0, freshness).with_creator_share_max(ratio(millionths as f64 / 1e6));
    let ranked = falling(&catalog);
    let context = aims(&catalog, &[], wish);
    let indices =
        shown(&compose_slate(&catalog, &ranked, limit, &SlateConstraints::default(), &context));
    let creator = |index: ItemIndex| catalog.items[index as usize].0.creator.clone();
    let most = (limit * millionths / 1_000_000).max(1);
    let items =
        |name: &str| indices.iter().filter(|r| creator(**r).as_deref() == Some(name)).count();
    let above = CREATORS.iter().any(|name| items(name) > most);
    let left = (0..40).filter(|index| !indices.contains(index));
    let others =
        left.filter(|index| creator(*index).is_none_or(|name| items(&name) < most)).count();
    assert!(!above || others == 0, "{others} others are left: {indices:?}");
    CREATORS.map(items)
}

/// This share of 22 items is 2.999986 items. So a creator with two has no room, and takes no place from the others.
#[test]
fn a_share_just_below_three_items_allows_two() {
    let creators = [
        0, 4, 0, 1, 1, 3, 4, 2, 3, 1, 2, 3, 1, 2, 0, 1, 1, 0, 2, 0, 0, 4, 4, 2, 1, 2, 2, 0, 3, 4,
        0, 0, 2, 2, 1, 2, 1, 0, 1, 0,
    ];
    let ages = [
        96, 35, 95, 43, 62, 32, 58, 54, 60, 66, 1, 50, 93, 18, 78, 19, 67, 81, 91, 5, 5, 40, 83,
        33, 65, 94, 40, 45, 6, 94, 91, 55, 98, 39, 63, 56, 80, 99, 34, 16,
    ];
    let looks: Vec<_> =
        creators.into_iter().zip(ages).map(|(creator, days)| (0, creator, days)).collect();
    let items = check_creator_share(&looks, 22, 136_363, 0.513_904);
    assert!(items.contains(&2) && items.iter().any(|count| *count > 3), "{items:?}");
}

/// Nine of ten of the best items are art. A user who took as much chess as art gets as much of both.
#[test]
fn a_history_of_two_kinds_gives_a_slate_of_two_kinds() {
    let looks: Vec<Look> =
        (0..40).map(|index| (if index % 10 == 9 { 4 } else { 1 }, 0, 0)).collect();
    let catalog = Few::plain(40).looking(&looks);
    let of = |calibration| {
        let context = aims(&catalog, &[0, 9], weighing(calibration, 0.0));
        let slate =
            compose_slate(&catalog, &falling(&catalog), 6, &SlateConstraints::default(), &context);
        (
            shown(&slate),
            calibration_divergence(&catalog, &context.target_distribution, &shown(&slate)),
        )
    };
    let (plain, off) = of(0.0);
    assert_eq!(plain, [0, 1, 2, 3, 4, 5]);
    let (calibrated, near) = of(0.9);
    assert_eq!(calibrated.iter().filter(|index| *index % 10 == 9).count(), 3, "{calibrated:?}");
    assert!(off > 1.9 && near < 0.05, "{off} {near}");
    assert_eq!(calibrated[0], 0, "items that calibrate equally well are sorted by relevance");
}

#[test]
fn the_new_come_first_where_only_that_counts() {
    let looks: Vec<Look> = [(0, 0, 9), (0, 0, 3), (0, 0, 6)].to_vec();
    let mut catalog = Few::plain(4).looking(&looks);
    catalog.items[3].0.published = None;
    let of = |freshness, days| {
        let half_life = NonZeroU64::new(days * DAY_MS as u64).unwrap();
        let wish = weighing(0.0, freshness).with_half_life_ms(half_life);
        let context = aims(&catalog, &[], wish);
        shown(&compose_slate(
            &catalog,
            &falling(&catalog),
            3,
            &SlateConstraints::default(),
            &context,
        ))
    };
    assert_eq!(of(1.0, 3), [1, 2, 0], "an unknown age is not new");
    assert_eq!(of(0.4, 3000), [0, 1, 2], "with such a long half-life all are equally fresh");
}

#[test]
fn what_counted_is_told_with_its_weight() {
    let catalog = Few::plain(4).looking(&[(1, 0, 0), (2, 1, 0), (1, 2, 0), (2, 3, 0)]);
    let brings = Given::new("a", &[], &[(0, 0.9), (1, 0.8), (2, 0.7)]);
    let parameters = |history: &[ItemIndex], objectives| {
        let request =
            RankingRequest { objectives: aims(&catalog, history, objectives), ..rules(&[], 2) };
        let ranking = ranked(&request, &[&brings], &[], &catalog);
        for item in &ranking.items {
            assert_eq!(item.contributions.iter().map(|(_, share)| share).sum::<f32>(), item.score);
        }
        let parameters = ranking.main_parameters.into_iter();
        parameters.map(|weight| (weight.source, weight.weight)).collect::<Vec<_>>()
    };
    assert_eq!(parameters(&[3], SlateObjectives::default()), [("a", 1.0)]);
    let wish = weighing(0.25, 0.125);
    assert_eq!(parameters(&[3], wish), [("a", 0.625), ("calibration", 0.25), ("freshness", 0.125)]);
    // For a user without a history, calibration does not count.
    assert_eq!(parameters(&[], wish), [("a", 0.875), ("freshness", 0.125)]);
    let limited = SlateObjectives::default().with_creator_share_max(ratio(0.5));
    assert_eq!(parameters(&[3], limited), [("a", 1.0), ("creator_share_max", 0.0)]);
    assert_eq!(SlateObjectives::from_weights(ratio(0.6), ratio(0.5)), None);
}

#[test]
fn near_items_and_small_creators_rise_by_their_weights() {
    let mut catalog = Few::plain(4).looking(&[(0, 0, 0), (0, 0, 0), (0, 0, 0), (0, 1, 0)]);
    for ((item, _), origin) in catalog.items.iter_mut().zip(["US", "EU-FR", "DE", "US"]) {
        item.origin = Some(origin.into());
    }
    let order = |nearness, small_creators, location: &str| {
        let objectives = SlateObjectives::default()
            .with_fairness(ratio(nearness), ratio(small_creators))
            .unwrap();
        let context =
            ObjectiveContext { location: location.parse().ok(), ..aims(&catalog, &[], objectives) };
        shown(&compose_slate(
            &catalog,
            &falling(&catalog),
            4,
            &SlateConstraints::default(),
            &context,
        ))
    };
    assert_eq!(order(0.8, 0.0, "EU-DE"), [2, 1, 0, 3]);
    assert_eq!(order(0.8, 0.0, ""), [0, 1, 2, 3], "the location may not be used");
    assert_eq!(order(0.0, 0.8, "EU-DE"), [3, 0, 1, 2]);
    assert_eq!(weighing(0.3, 0.3).with_fairness(ratio(0.3), ratio(0.2)), None);
}
