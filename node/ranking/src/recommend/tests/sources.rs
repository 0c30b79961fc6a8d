//! Tests of the sources that bring candidates.

use super::*;

/// A source without a weight would count nothing, without any error.
#[test]
fn every_source_has_a_weight() {
    let item_catalog = serving();
    let catalog = item_catalog.view();
    let context = v1::RequestContext {
        category: Some("drama".into()),
        item: Some(name(3).to_string()),
        ..Default::default()
    };
    let session = vec![name(4).to_string()];
    let asked = v1::RecommendRequest { context: Some(context), session, ..Default::default() };
    let query = validate::validate_recommend_request(asked).unwrap();
    let decision = decided(agreeing());
    let location = "US".parse().unwrap();
    let history = liked(&[3]);
    let request = request(&decision, &query, &location, &history, &[], 0);
    let evidence = evidence(&catalog);
    let row = RequestedRow::resolve(&request, &catalog);
    let plan = RankingPlan::from_request(&request, &row, &evidence, decision.granted_signals);
    let sources = plan.build_sources(&request, &Blends::default(), None);
    let scorer = plan.build_scorer(&Blends::default());
    let names: Vec<_> = sources.iter().map(|s| s.name()).chain(["followed", "catalog"]).collect();
    assert_eq!(names.len(), SEEDED_KINDS.len() + 8);
    for source in names {
        let score = SourceScore { source, signal: None, score: 1.0, explanation_item: None };
        assert!(scorer.contribution(0, &score) > 0.0, "{source}");
    }
}

/// Explored items pass every filter, have no released count, and keep to their share of the slate.
#[test]
fn what_chance_brings_passes_every_filter() {
    let new = |number: u32| v1::Item {
        published_at: Some("1970-01-01T00:00:00.9Z".into()),
        ..item(number)
    };
    let odd = [
        v1::Item { available: Some(false), ..new(30) },
        v1::Item { expires_at: Some("1970-01-01T00:00:01Z".into()), ..new(31) },
        v1::Item { barred_in: vec!["US".into()], ..new(32) },
        v1::Item { min_age: 17, ..new(33) },
    ];
    let others = (0..30).map(item).chain((34..44).map(new));
    let item_catalog = ItemCatalog::standalone(None, others.chain(odd).collect());
    let catalog = item_catalog.view();
    let popular: Vec<(ItemId, f64)> = (0..30).chain([34]).map(|n| (name(n), 10.0)).collect();
    let history =
        UserHistory { blocked: vec![name(35)], older_items: vec![name(36)], ..liked(&[]) };
    let exclude = vec![name(37).to_string()];
    let asked = v1::RecommendRequest { limit: Some(10), exclude, ..Default::default() };
    let query = validate::validate_recommend_request(asked).unwrap();
    let location = "US".parse().unwrap();
    let decision = decided(agreeing());
    let mut brought = BTreeSet::new();
    for seed in 0..200 {
        let request = request(&decision, &query, &location, &history, &popular, seed);
        let ranking = recommend_items(&request, &catalog);
        assert_eq!((ranking.items.len(), ranking.explored_items.len()), (10, 3));
        let logged = explored_to_proto(&ranking, &catalog);
        let shown = items_to_proto(
            &ranking,
            &catalog,
            &history,
            HistoryDisclosure::Named,
            &query,
            &TextCatalog::default(),
        );
        for known in &logged {
            assert_eq!(shown[known.place as usize - 1].item, known.item);
            brought.insert(known.item.clone());
        }
    }
    let expected: BTreeSet<String> = (38..44).map(|n| name(n).to_string()).collect();
    assert_eq!(brought, expected);
}

/// An item that is unknown to the model and has no vector is found by its creator. The history must be readable.
#[test]
fn a_new_item_by_a_creator_one_liked_is_found() {
    let by =
        |number: u32, creator: &str| v1::Item { creator: Some(creator.into()), ..item(number) };
    let others = (0..ITEMS).filter(|number| *number != 3).map(item);
    let new = [by(ITEMS, "Ann"), by(ITEMS + 1, "Ben")];
    let item_catalog =
        ItemCatalog::standalone(None, others.chain([by(3, "Ann")]).chain(new).collect());
    serve_model(&item_catalog, 5);
    let catalog = item_catalog.view();
    let history = liked(&[3]);
    let location = "US".parse().unwrap();
    let asked = v1::RecommendRequest { limit: Some(1000), ..Default::default() };
    let query = validate::validate_recommend_request(asked).unwrap();
    let said = |asking: RequestFacts, history: &UserHistory| {
        let decision = decided(asking);
        let request = RecommendationInput {
            exploration_share_max: Ratio::ZERO,
            ..request(&decision, &query, &location, history, &[], 0)
        };
        let ranking = recommend_items(&request, &catalog);
        let of = |(part, _): &(SourceScore, f32)| part.source == "profile_texts";
        let brought = ranking.items.iter().filter(|item| item.contributions.iter().any(of));
        let from = |ranked: &ScoredItem| {
            ranked.contributions.iter().find(|why| of(why)).unwrap().0.explanation_item
        };
        let brought = brought.map(|ranked| {
            let sum: f32 = ranked.contributions.iter().map(|(_, share)| share).sum();
            assert!((sum - ranked.score).abs() < 1e-6);
            (ranked.index, from(ranked))
        });
        (decision.variant, brought.collect::<Vec<_>>())
    };
    let index = |number| catalog.find_index(&name(number)).unwrap();
    let found = vec![(index(ITEMS), Some(index(3)))];
    assert_eq!(said(agreeing(), &history), (AlgorithmVariant::ProfileStandard, found));
    assert_eq!(
        said(agreeing(), &UserHistory::default()),
        (AlgorithmVariant::ProfileStandard, vec![])
    );
    let mut disliked = history.clone();
    disliked.explicit[0].weight = -1.0;
    assert_eq!(said(agreeing(), &disliked), (AlgorithmVariant::ProfileStandard, vec![]));
    // A child without a parent's consent has the same history, but the decision grants nothing of it.
    let child =
        RequestFacts { age_band: AgeBand::UpTo11, ..RequestFacts::anonymous(Service::General) };
    assert_eq!(said(child, &history), (AlgorithmVariant::Contextual, vec![]));
}
