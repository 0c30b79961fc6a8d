//! Tests of the places that exploration fills.

use super::*;
use crate::rng::CounterRng;

const SEEDS: u64 = 4000;
const POOL: std::ops::Range<ItemIndex> = 30..42;

fn weigh(index: ItemIndex) -> u32 {
    1 + index % 3
}

fn exploring(share: f64, seed: u64) -> RankingRequest {
    let share_max = Ratio::new(share).unwrap();
    let draws = CounterRng::new(seed);
    let candidates = POOL
        .map(|index| ExplorationCandidate { index, weight: weigh(index), is_recent: true })
        .collect();
    let exploration = ExplorationOptions { share_max, candidates, draws };
    RankingRequest { exploration, ..rules(&[], 10) }
}

fn known() -> Given {
    let brought: Vec<(ItemIndex, f32)> =
        (0..30).map(|index| (index, 1.0 / (index + 1) as f32)).collect();
    Given::new("a", &[], &brought)
}

#[test]
fn chance_has_no_more_than_its_share_and_shows_nothing_that_is_filtered() {
    let mut catalog = Few::plain(42);
    catalog.items[31].0.available = false;
    catalog.items[32].0.min_age = 18;
    catalog.items[33].0.expires = Some(UnixMillis(1));
    catalog.items[34].0.barred_in = vec!["EU".parse().unwrap()];
    let filters: Vec<Box<dyn CandidateFilter>> = vec![
        Box::new(UnavailableFilter),
        Box::new(MinAgeFilter { age: 16 }),
        Box::new(ExpiryFilter { now: UnixMillis(1) }),
        Box::new(JurisdictionFilter { location: "EU-DE".parse().unwrap() }),
        Box::new(ExcludedItemsFilter { reason: "blocked", indices: ItemSet::from_iter([35]) }),
    ];
    for (share, places) in [(0.0, 0), (0.09, 0), (0.1, 1), (0.35, 3), (1.0, 7)] {
        for seed in 0..200 {
            let ranking = ranked(&exploring(share, seed), &[&known()], &filters, &catalog);
            let shown = indices(&ranking);
            assert_eq!((shown.len(), ranking.explored_items.len()), (10, places), "share {share}");
            for explored in &ranking.explored_items {
                assert_eq!(shown[explored.place - 1], explored.index);
                assert!(POOL.contains(&explored.index) && !(31..=35).contains(&explored.index));
            }
            let by_chance = shown.iter().filter(|index| POOL.contains(index)).count();
            assert_eq!(by_chance, places, "{shown:?}");
        }
    }
}

/// Runs Pearson's chi-squared test for each place. A fair draw exceeds the bound in one of a thousand tests, and the
/// seeds here are fixed. A draw that favors one item by a third lies far above the bound.
#[test]
fn what_is_drawn_is_drawn_as_often_as_it_is_said() {
    let catalog = Few::plain(42);
    /// The critical value for 11 degrees of freedom at 0.001.
    const BOUND: f64 = 31.26;
    let mut expected = vec![[0.0_f64; 12]; 3];
    let mut found = vec![[0.0_f64; 12]; 3];
    for seed in 0..SEEDS {
        let ranking = ranked(&exploring(0.3, seed), &[&known()], &[], &catalog);
        let mut left: Vec<ItemIndex> = POOL.collect();
        for (draw, explored) in ranking.explored_items.iter().enumerate() {
            // The probabilities of the remaining items follow from that of the one drawn.
            let per_weight = explored.propensity / f64::from(weigh(explored.index));
            for index in &left {
                expected[draw][(index - POOL.start) as usize] +=
                    per_weight * f64::from(weigh(*index));
            }
            found[draw][(explored.index - POOL.start) as usize] += 1.0;
            left.retain(|index| *index != explored.index);
        }
    }
    for (expected, found) in expected.iter().zip(&found) {
        assert!((expected.iter().sum::<f64>() - SEEDS as f64).abs() < 1e-6, "{expected:?}");
        let squares = expected.iter().zip(found).map(|(e, f)| (f - e).powi(2) / e);
        let statistic: f64 = squares.sum();
        assert!(statistic < BOUND, "{statistic} {found:?}");
    }
}

#[test]
fn all_recent_items_are_drawn_and_only_a_hundred_older_ones() {
    let catalog = Few::plain(330);
    let to_candidate = |index| ExplorationCandidate { index, weight: 1, is_recent: index < 180 };
    let mut drawn = std::collections::BTreeSet::new();
    for seed in 0..400 {
        let mut request = exploring(1.0, seed);
        request.exploration.candidates = (30..330).map(to_candidate).collect();
        let ranking = ranked(&request, &[&known()], &[], &catalog);
        drawn.extend(ranking.explored_items.iter().map(|explored| explored.index));
    }
    assert!(drawn.into_iter().eq(30..280));
}

#[test]
fn the_same_draws_give_the_same_slate_and_others_another() {
    let catalog = Few::plain(42);
    let of = |seed| ranked(&exploring(0.3, seed), &[&known()], &[], &catalog);
    assert_eq!(of(7), of(7));
    assert!((0..20).any(|seed| indices(&of(seed)) != indices(&of(7))));
    let without = ranked(&rules(&[], 10), &[&known()], &[], &catalog);
    assert_eq!(ranked(&exploring(0.0, 7), &[&known()], &[], &catalog), without);
    assert_eq!(indices(&of(7))[..7], indices(&without)[..7], "the last places are given away");
}

/// An explored item has only the scores that the sources give it. The parameters list exploration with its share.
#[test]
fn what_chance_brought_is_explained_by_what_is_said_of_it() {
    let catalog = Few::plain(42);
    let opinion = |index| (index == 40).then_some(0.125);
    let bring =
        |_: usize, _: &dyn Fn(ItemIndex) -> bool| (0..20).map(|index| (index, 0.5)).collect();
    let source = Making { bring: &bring, opinion, reason: |_| None };
    let sources: [Box<dyn CandidateSource + '_>; 1] = [Box::new(source)];
    let mut seen = 0;
    for seed in 0..100 {
        let ranking = rank_items(&exploring(0.2, seed), &sources, &[], &scorer(), &catalog);
        for explored in &ranking.explored_items {
            let item = &ranking.items[explored.place - 1];
            assert_eq!(item.contributions.iter().map(|(_, share)| share).sum::<f32>(), item.score);
            assert_eq!(item.score, if explored.index == 40 { 0.125 } else { 0.0 });
            assert!(
                item.contributions
                    .iter()
                    .any(|(source_score, _)| source_score.source == ExplorationOptions::NAME)
            );
            seen += usize::from(explored.index == 40);
        }
        let parameters: Vec<(&str, f32)> =
            ranking.main_parameters.iter().map(|w| (w.source, w.weight)).collect();
        assert_eq!(parameters, [("a", 0.8), (ExplorationOptions::NAME, 0.2)]);
    }
    assert!(seen > 0, "item 40 comes with a chance of a sixth");
}

proptest! {
    #[test]
    fn chance_costs_no_floor(
        vectors in vec(vec(-1.0_f32..1.0, 4), 42),
        origins in vec(0_usize..ORIGINS.len(), 42),
        quotas in shares(),
        limit in 0_usize..25,
        diversity in 0.0_f32..0.6,
        share in 0.0_f64..1.0,
        seed in any::<u64>(),
    ) {
        let catalog = Few::of(vectors).from(&origins);
        let request = RankingRequest {
            limit,
            constraints: SlateConstraints { diversity, origin_quotas: quotas },
            ..exploring(share, seed)
        };
        let without =
            RankingRequest { exploration: ExplorationOptions::default(), ..request.clone() };
        let ranking = ranked(&request, &[&known()], &[], &catalog);
        let plain = ranked(&without, &[&known()], &[], &catalog);
        prop_assert!(ranking.unmet_constraints.len() <= plain.unmet_constraints.len());
        prop_assert_eq!(
            &ranking.unmet_constraints,
            &request.constraints.find_unmet(&catalog, &indices(&ranking))
        );
        prop_assert_eq!(ranking.items.len(), plain.items.len());
        let most = request.exploration.share_max.floor_count(limit).min(10);
        prop_assert!(ranking.explored_items.len() <= most);
        for explored in &ranking.explored_items {
            prop_assert!(explored.propensity > 0.0 && explored.propensity <= 1.0);
        }
    }
}
