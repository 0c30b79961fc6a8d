//! Tests of the comparison of models, and of the items that it uses.

use bailiwick_core::ids::ItemId;
use bailiwick_core::rng::SplitMix64;

use super::*;

/// Users whose results vary by chance. The new model reaches `factor` times the old one's NDCG.
fn users(group: &str, count: usize, factor: f64, seed: u64) -> Vec<UserComparison> {
    let mut rng = SplitMix64::new(seed);
    let mut draw =
        |factor: f64| RankingQuality { ndcg: factor * (0.2 + 0.2 * rng.next_f64()), recall: 0.0 };
    (0..count)
        .map(|_| UserComparison {
            groups: vec![group.into()],
            new: draw(factor),
            old: Some(draw(1.0)),
        })
        .collect()
}

#[test]
fn a_small_group_that_loses_is_found_although_all_users_gain() {
    let all = [users("de", 900, 1.1, 1), users("mt", 60, 0.7, 2), users("la", 19, 0.1, 3)].concat();
    let found = compare_by_group(&all, 20);
    let losses: Vec<_> = found
        .iter()
        .map(|group| (group.group.as_str(), (group.clear_loss * 10.0).round()))
        .collect();
    assert_eq!(losses, [("all", 0.0), ("de", 0.0), ("mt", 3.0)]);
}

#[test]
fn chance_seldom_holds_a_model_that_is_as_good() {
    let held = (0..400)
        .filter(|seed| compare_by_group(&users("de", 30, 1.0, *seed), 20)[0].clear_loss > 0.0);
    assert!((1..20).contains(&held.count()));
}

#[test]
fn no_figure_rests_on_a_few_users_or_lacks_only_a_few() {
    assert_eq!(compare_by_group(&[], 20), []);
    assert_eq!(compare_by_group(&users("de", 19, 0.1, 1), 20), []);
    assert_eq!(compare_by_group(&users("de", 49, 0.1, 1), 50), [], "a pack raises k_min");
    assert_eq!(
        compare_by_group(&[users("de", 50, 1.0, 1), users("mt", 1, 1.0, 2)].concat(), 20).len(),
        1
    );
}

#[test]
fn a_model_that_scores_all_items_alike_finds_nothing() {
    let mut scores = [0.0; 101];
    let measure = |scores: &[f32], item| RankingQuality::from_scores(scores, &[item]);
    assert_eq!(
        measure(&scores, Some(0)),
        RankingQuality { ndcg: 1.0 / 52_f64.log2(), recall: 0.0 }
    );
    scores[7] = 1.0;
    assert_eq!(measure(&scores, Some(7)), RankingQuality { ndcg: 1.0, recall: 1.0 });
    assert!(measure(&scores, None).ndcg < measure(&scores, Some(0)).ndcg);
}

#[test]
fn the_probes_of_a_grown_domain_and_catalog_were_probes_before() {
    let ids: Vec<ItemId> = (0..110).map(|number| format!("i{number}").parse().unwrap()).collect();
    let earlier = ProbeSampler::new(&ids[10..], Some(6_000));
    let later = ProbeSampler::new(&ids, Some(100_000));
    let mut probes = 0;
    for tag in 0..1000 {
        let before = earlier.split_history(tag, &(0..100).collect::<Vec<_>>()).hidden;
        let now = later.split_history(tag, &(10..110).collect::<Vec<_>>()).hidden;
        assert!(now.iter().all(|item| before.contains(&(item - 10))));
        assert_eq!(earlier.split_history(tag, &[1, 2]).known, [1, 2]);
        probes += now.len();
    }
    assert!((900..1100).contains(&probes), "{probes}");
}

/// Of 10,000 users with ten items each, 100 read French.
#[test]
fn a_small_language_gets_enough_probes_unless_the_older_model_has_learned_them() {
    let ids: Vec<ItemId> = (0..20).map(|number| format!("i{number}").parse().unwrap()).collect();
    let languages = || (0..20).map(|item| Some(if item < 10 { "fr" } else { "en" }));
    let interactions = std::iter::repeat_n("en", 99_000).chain(std::iter::repeat_n("fr", 1000));
    let shares = LanguageShares::from_interactions(interactions);
    let count_tested = |shares: &LanguageShares| {
        let probes = ProbeSampler::new(&ids, Some(100_000)).with_languages(languages(), shares);
        let french: Vec<_> = (0..10).collect();
        (0..100).filter(|tag| !probes.split_history(*tag, &french).hidden.is_empty()).count()
    };
    assert!(count_tested(&shares) >= 2 * GROUP_USERS_MIN);
    assert!(count_tested(&shares.intersect(&LanguageShares::default())) < GROUP_USERS_MIN);
}

#[test]
fn only_fresh_items_are_hidden_and_one_item_stays_known() {
    let hidden = |items: &[u32], fresh| HistorySplit::from_fresh_items(items, fresh).hidden;
    assert_eq!(hidden(&[1, 2, 3, 4, 5], 3), [4, 5]);
    assert!(
        hidden(&[1, 2], 0).is_empty() && hidden(&[1], 1).is_empty() && hidden(&[], 0).is_empty()
    );
}
