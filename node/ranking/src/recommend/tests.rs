//! Tests that the served slates match what an evaluation measures.

use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    AgeBand, AlgorithmVariant, Consent, Decision, DecisionInput, PackFile, PackSet,
    PrivacyThresholds, Ratio, RequestFacts, Service, Signal, SupportFloor, decide,
};
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, Blend, Blends, CandidateScorer as _, CandidateSource,
    CategoryDistribution, ItemFilter, ItemIndex, ItemLookup as _, Occasion, RankingResult,
    ScoredItem, SlateObjectives, SourceScore,
};
use bailiwick_core::rng::CounterRng;
use bailiwick_languages::TextCatalog;
use bailiwick_learning::{
    CatalogScorer, DomainLists, EmbeddingModel, ItemNumbering, Matrix, OrderCounts, ScoreWeights,
    TimedHistory, UserItems,
};
use bailiwick_proto::v1;
use bailiwick_proto::validate::EventKind;
use bailiwick_proto::validate::{self, RecommendQuery};

use super::evidence::Evidence;
use super::history::{PastInteraction, UserHistory};
use super::plan::RankingPlan;
use super::row::RequestedRow;
use super::seeded::{SearchBounds, SeededSource};
use super::seeds::SeedItems;
use super::{
    HistoryDisclosure, RecommendationInput, ShownItems, explored_to_proto, items_to_proto,
    recommend_items,
};
use crate::catalog::{CatalogView, ItemCatalog, PassingItems};
use crate::models::{ModelFile, ServedLists, ServedModel};
use crate::recommend::source_table::{SEEDED_KINDS, SeededKind};

mod feeds;
mod filters;
mod kept;
mod languages;
mod next_item;
mod orders;
mod popular;
mod private_attributes;
mod rare_items;
mod rows;
mod series;
mod shared;
mod sources;
mod texts;
mod unpublished;

const ITEMS: u32 = 400;

fn name(item: u32) -> ItemId {
    format!("{item:04}").parse().unwrap()
}

fn item(number: u32) -> v1::Item {
    v1::Item { item: name(number).to_string(), ..v1::Item::default() }
}

fn numbering() -> ItemNumbering {
    ItemNumbering::new((0..ITEMS).map(name).collect())
}

/// Returns a model that knows all items but the last.
fn model() -> EmbeddingModel {
    let block = |seed| {
        let mut values = Matrix::from_seed(ITEMS as usize, 8, seed).values().to_vec();
        let known_len = values.len() - 8;
        values[known_len..].fill(0.0);
        Matrix::new(ITEMS as usize, 8, values).unwrap()
    };
    EmbeddingModel::new(block(1), block(2)).unwrap()
}

/// Returns the lists of users who took these items, one after the other.
fn lists_of(users: &[Vec<u32>]) -> ServedLists {
    let times: Vec<_> = (0..ITEMS.into()).map(UnixMillis).collect();
    let histories: Vec<_> =
        users.iter().map(|items| TimedHistory { items, times: &times[..items.len()] }).collect();
    let lists = DomainLists::build(ITEMS as usize, &histories, SupportFloor::default());
    ServedLists {
        numbering: Arc::new(numbering()),
        lists: lists.unwrap(),
        ..ServedLists::default()
    }
}

/// Returns the lists of users who went through the items 0 to 29, or 100 to 129.
fn two_series() -> ServedLists {
    let series = |first: u32| std::iter::repeat_n((first..first + 30).collect::<Vec<_>>(), 6);
    lists_of(&series(0).chain(series(100)).collect::<Vec<_>>())
}

/// Returns the lists of 1,200 users. A profile is ranked by taste alone, with the weights of `eval`.
fn lists() -> ServedLists {
    let take = |user: u32| (0..9).map(|at| (user * 37 + at * at * 11) % (ITEMS - 1)).collect();
    let mut lists = lists_of(&(0..1200).map(take).collect::<Vec<_>>());
    let own = ScoreWeights::DEFAULT;
    let mut weights = [0.0; bailiwick_core::ranking::BlendPart::ALL.len()];
    weights[..4].copy_from_slice(&[own.embedding, 0.0, own.together, own.texts]);
    lists.blends.0[Occasion::Profile as usize] =
        Blend { weights, stale: 1.0, powers: Default::default() };
    lists
}

/// Returns a catalog with a model and lists. Items 3 and 200 have the same creator, and so have 5 and the last one.
fn serving() -> ItemCatalog {
    serving_of(|number| v1::Item {
        creator: [(3, "Ann"), (200, "Ann"), (5, "Ben"), (ITEMS - 1, "Ben")]
            .iter()
            .find_map(|(of, creator)| (*of == number).then(|| (*creator).to_owned())),
        ..item(number)
    })
}

fn serving_of(item: fn(u32) -> v1::Item) -> ItemCatalog {
    let item_catalog = ItemCatalog::standalone(None, (0..ITEMS).map(item).collect());
    serve_model(&item_catalog, 5);
    item_catalog.serve_lists(Arc::new(lists()));
    item_catalog
}

fn serve_model(catalog: &ItemCatalog, item_support_min: u32) {
    let mut file = ModelFile::new(numbering(), model());
    file.origin.item_support_min = item_support_min;
    catalog.serve_model(Some(Arc::new(ServedModel::from_file(vec![1], file).unwrap())));
}

fn like(item: ItemId, at: i64) -> PastInteraction {
    PastInteraction::new(item, EventKind::Like, 1.0, UnixMillis(at))
}

/// Returns likes that have not faded yet.
fn liked(items: &[u32]) -> UserHistory {
    UserHistory {
        explicit: items.iter().map(|item| like(name(*item), 600_000)).collect(),
        ..UserHistory::default()
    }
}

fn answer(
    catalog: &CatalogView<'_>,
    history: &UserHistory,
    asked: v1::RecommendRequest,
) -> RankingResult {
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let query = validate::validate_recommend_request(asked).unwrap();
    let request = request(&decision, &query, &location, history, &[], 0);
    recommend_items(&RecommendationInput { exploration_share_max: Ratio::ZERO, ..request }, catalog)
}

fn from_json<T: serde::de::DeserializeOwned>(value: serde_json::Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn list_ids(catalog: &CatalogView<'_>, ranking: &RankingResult) -> Vec<String> {
    let id = |item: &ScoredItem| catalog.metadata(item.index).unwrap().id.to_string();
    ranking.items.iter().map(id).collect()
}

fn ranked(catalog: &CatalogView<'_>, history: &UserHistory) -> RankingResult {
    answer(catalog, history, v1::RecommendRequest::default())
}

fn evidence<'a>(catalog: &'a CatalogView<'a>) -> Evidence<'a> {
    Evidence::from_served(catalog, PrivacyThresholds::default())
}

fn in_categories(catalog: &CatalogView<'_>, names: &[&str]) -> PassingItems {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    catalog.find_passing(AttributeFilter {
        conditions: vec![AttributeCondition::from_any("category", names)],
    })
}

fn seeds_of(catalog: &CatalogView<'_>, history: &UserHistory, now: i64) -> SeedItems {
    let interactions = history.explicit.iter().chain(&history.behavior);
    SeedItems::from_history(Signal::Behavior, interactions, catalog, UnixMillis(now))
}

/// Returns the best of all items by their weighted scores, as `eval` computes them.
fn judged(taken: &[u32]) -> Vec<(u32, f32)> {
    let model = model();
    let lists = lists();
    let catalog = serving();
    let catalog = catalog.view();
    let user =
        UserItems { taken, seen: taken, neighbors: Some((&lists.lists.taste, catalog.texts())) };
    let scores = CatalogScorer::new(&model, ScoreWeights::DEFAULT).score_user(user);
    let mut best: Vec<(u32, f32)> = (0..).zip(scores).collect();
    best.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    best.truncate(20);
    best
}

/// A slate that is found through an index and lists equals one that scores every item. Each source scores all
/// candidates that it can judge, whichever source found them.
#[test]
fn what_is_served_scores_what_is_judged() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    for taken in [vec![3], vec![5, 80, 200], (0..300).step_by(7).collect::<Vec<u32>>()] {
        let ranking = ranked(&catalog, &liked(&taken));
        let shown: Vec<(u32, f32)> =
            ranking.items.iter().map(|item| (item.index, item.score)).collect();
        let expected = judged(&taken);
        assert_eq!(
            shown.iter().map(|(item, _)| item).collect::<Vec<_>>(),
            expected.iter().map(|(item, _)| item).collect::<Vec<_>>()
        );
        for ((_, shown), (_, judged)) in shown.iter().zip(&expected) {
            assert!((shown - judged).abs() < 1e-6, "{shown} {judged}");
        }
        let lists = lists().lists.taste;
        for item in &ranking.items {
            let named = item.contributions.iter().find(|(score, _)| score.source == "profile");
            let is_joined =
                |seed: &u32| lists.neighbors_of(item.index).iter().any(|(other, _)| other == seed);
            let seed = named.and_then(|(score, _)| score.explanation_item);
            assert!(seed.iter().all(is_joined), "no reason names a pair below the floor: {item:?}");
        }
        assert!(
            ranking.items.iter().any(|item| item.contributions[0].0.explanation_item.is_some())
        );
    }
}

/// The model has no vectors for the last item, since no user took it. Its creator still leads to another item.
#[test]
fn an_item_without_vectors_is_in_the_lists() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let history = liked(&[ITEMS - 1]);
    let ranking = ranked(&catalog, &history);
    for (disclosure, from) in
        [(HistoryDisclosure::Named, Some("0399")), (HistoryDisclosure::Hidden, None)]
    {
        let shown = &items_to_proto(
            &ranking,
            &catalog,
            &history,
            disclosure,
            &validate::validate_recommend_request(Default::default()).unwrap(),
            &TextCatalog::default(),
        )[0];
        assert_eq!((shown.item.as_str(), shown.why[0].from.as_deref()), ("0005", from));
    }
}

/// The history is empty, or has only unknown items.
#[test]
fn who_is_not_known_is_told_nothing_by_the_model() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let gone =
        UserHistory { explicit: vec![like("gone".parse().unwrap(), 0)], ..UserHistory::default() };
    for history in [UserHistory::default(), gone] {
        let ranking = ranked(&catalog, &history);
        let sources = ranking
            .items
            .iter()
            .flat_map(|item| &item.contributions)
            .map(|(score, _)| score.source);
        assert_eq!(
            (sources.collect::<BTreeSet<_>>(), ranking.source_errors),
            (["catalog"].into(), vec![])
        );
    }
}

/// If the requested categories have few items, the index scores only these. It finds the same items, without
/// those that a filter drops.
#[test]
fn a_category_of_few_is_gone_through_and_the_same_are_found() {
    let of = |number: u32| v1::Item { category: vec![format!("c{}", number % 20)], ..item(number) };
    let item_catalog = serving_of(of);
    let catalog = item_catalog.view();
    let indices = in_categories(&catalog, &["c3", "c7", "none"]);
    assert_eq!(indices.count(), 40);
    let seeds = seeds_of(&catalog, &liked(&[3, 80]), 0);
    let evidence = evidence(&catalog);
    let keep = |index: ItemIndex| indices.contains(index) && !index.is_multiple_of(3);
    let found = |passing| {
        let among = SearchBounds { passing, ..SearchBounds::default() };
        let source = SeededSource::new(
            SeededKind::from_name("profile").unwrap(),
            &evidence,
            &seeds,
            among,
            false,
        );
        source.find_candidates(100, &ItemFilter::new(&keep)).unwrap()
    };
    let listed = found(Some(&indices));
    assert!(listed.len() > 10);
    assert_eq!(listed, found(None));
}

/// With 10^5 events, the newest are used for ranking, all count as seen, and the slate is full.
#[test]
fn a_very_long_history_is_ranked_by_its_newest() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let touch = |at: u32| like(name(if at < 99_000 { 100 + at % 100 } else { at % 50 }), at.into());
    let history =
        UserHistory { behavior: (0..100_000).map(touch).collect(), ..UserHistory::default() };
    let seeds = seeds_of(&catalog, &history, 100_000).items;
    assert!(seeds.len() == 150 && seeds[..50].iter().all(|seed| seed.index < 50));
    let ranking = ranked(&catalog, &history);
    assert_eq!((ranking.items.len(), ranking.source_errors.len()), (20, 0));
    let seen = |item: &ScoredItem| [0..50, 100..200].iter().any(|seen| seen.contains(&item.index));
    assert!(!ranking.items.iter().any(seen));
}

/// The mix of categories comes only from seeds that the variant uses. Disliked items do not count.
#[test]
fn a_taste_is_read_where_the_history_may_be() {
    let of =
        |number: u32, category: &str| v1::Item { category: vec![category.into()], ..item(number) };
    let item_catalog =
        ItemCatalog::standalone(None, vec![of(1, "Art"), of(2, "Bach"), of(3, "Chess")]);
    let catalog = item_catalog.view();
    let mut history = liked(&[1, 2]);
    history.explicit[1].weight = -1.0;
    let asked = v1::RecommendRequest { session: vec![name(3).to_string()], ..Default::default() };
    let query = validate::validate_recommend_request(asked).unwrap();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let evidence = evidence(&catalog);
    let request = request(&decision, &query, &location, &history, &[], 0);
    let row = RequestedRow::resolve(&request, &catalog);
    let preferred = |signals: &[Signal]| {
        RankingPlan::from_request(&request, &row, &evidence, signals.iter().copied().collect())
            .preferred_categories()
    };
    let only = |number| {
        CategoryDistribution::from_items(
            &catalog,
            [(catalog.find_index(&name(number)).unwrap(), 1.0)],
        )
    };
    assert_eq!(preferred(&[Signal::Behavior, Signal::Session]), only(1));
    assert_eq!(preferred(&[Signal::Session]), only(3));
    assert_eq!(preferred(&[Signal::Aggregate, Signal::Context]), CategoryDistribution::default());
}

/// Popularity has its full weight for an unknown user, and little beside a history.
#[test]
fn what_stands_in_gives_way_to_what_is_known() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let evidence = evidence(&catalog);
    let weigh = |history: &UserHistory, source| {
        let plan = RankingPlan::new(&evidence, vec![seeds_of(&catalog, history, 0).into()]);
        let score = SourceScore { source, signal: None, score: 1.0, explanation_item: None };
        plan.build_scorer(&Blends::default()).contribution(0, &score)
    };
    let known = liked(&[3]);
    assert!(weigh(&liked(&[]), "popular") > 10.0 * weigh(&known, "popular"));
    assert!(weigh(&known, "profile_next") > 10.0 * weigh(&known, "popular"));
}

/// An item that was pushed out of the profile is not shown again.
#[test]
fn what_was_seen_long_ago_stays_seen() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let first = judged(&[3])[0].0;
    let history = UserHistory { older_items: vec![name(first)], ..liked(&[3]) };
    let seen: ItemIndex = catalog.find_index(&name(first)).unwrap();
    let ranking = ranked(&catalog, &history);
    assert!(ranking.items.iter().all(|item| item.index != seen));
}

/// Returns a decision under the default packs of the United States.
fn decided(asking: RequestFacts) -> Decision {
    let file = PackFile::parse(include_str!("../../../../deploy/policies/US.toml")).unwrap();
    let packs = PackSet::compile([file]).unwrap();
    let home = "US".parse().unwrap();
    let location = "US".parse().unwrap();
    decide(
        &packs,
        &DecisionInput { date: "2026-11-01".parse().unwrap(), home, location, facts: asking },
    )
}

fn agreeing() -> RequestFacts {
    RequestFacts {
        age_band: AgeBand::Adult,
        consent: Consent::Granted,
        ..RequestFacts::anonymous(Service::General)
    }
}

fn request<'a>(
    decision: &'a Decision,
    query: &'a RecommendQuery,
    location: &'a Jurisdiction,
    history: &UserHistory,
    popular: &[(ItemId, f64)],
    seed: u64,
) -> RecommendationInput<'a> {
    RecommendationInput {
        decision,
        thresholds: decision.privacy_thresholds(),
        query,
        now: UnixMillis(1000),
        location,
        other_locations: &[],
        age_min: 16,
        history: Box::leak(Box::new(history.clone().into())),
        disclosure: HistoryDisclosure::Named,
        shown: ShownItems::NONE,
        popular: Box::leak(Box::new(popular.to_vec().into())),
        exposure: Default::default(),
        objectives: SlateObjectives::default(),
        exploration_share_max: Ratio::new(0.3).unwrap(),
        rng: CounterRng::new(seed),
    }
}
