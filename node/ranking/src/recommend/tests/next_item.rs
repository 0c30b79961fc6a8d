//! Tests that slates follow the last item, from the first day, and tell of nobody.

use bailiwick_ann::{Metric, VectorSpace};
use bailiwick_core::ranking::BlendPart;
use bailiwick_learning::{ItemTrend, ItemTrends};
use bailiwick_proto::store::NamedRowRecord;
use bailiwick_proto::store::catalog_command::Change;

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::testing::CatalogReplica;

fn with_lists(lists: ServedLists) -> ItemCatalog {
    let catalog = ItemCatalog::standalone(None, (0..ITEMS).map(item).collect());
    catalog.serve_lists(Arc::new(lists));
    catalog
}

fn viewing(item: &str) -> v1::RecommendRequest {
    let context = v1::RequestContext { item: Some(item.into()), ..Default::default() };
    v1::RecommendRequest { context: Some(context), ..Default::default() }
}

fn session(items: &[u32]) -> v1::RecommendRequest {
    v1::RecommendRequest {
        session: items.iter().map(|item| name(*item).to_string()).collect(),
        ..Default::default()
    }
}

fn in_order(items: &[u32]) -> UserHistory {
    let behavior = items.iter().zip(0..).map(|(item, at)| like(name(*item), at)).collect();
    UserHistory { behavior, ..UserHistory::default() }
}

fn indices(
    catalog: &ItemCatalog,
    history: &UserHistory,
    asked: v1::RecommendRequest,
) -> Vec<ItemIndex> {
    answer(&catalog.view(), history, asked).items.iter().map(|item| item.index).collect()
}

#[test]
fn the_last_click_weighs_most_in_a_profile_and_in_a_session() {
    let catalog = with_lists(two_series());
    for (taken, next) in [([10, 110], 111), ([110, 10], 11)] {
        assert_eq!(indices(&catalog, &in_order(&taken), session(&[]))[0], next);
        assert_eq!(indices(&catalog, &liked(&[]), session(&taken))[0], next);
    }
    assert_eq!(
        indices(&catalog, &liked(&[]), session(&[10; 200])),
        indices(&catalog, &liked(&[]), session(&[10]))
    );
}

#[test]
fn with_nothing_hidden_the_session_s_items_rank_by_how_often_users_return() {
    let ask = |return_rate, hide: Option<[&str; 0]>| {
        let mut lists = two_series();
        lists.lists.return_rate = return_rate;
        let asked = serde_json::json!({"session": ["0110", "0010"], "hide": hide, "limit": 100});
        let slate = indices(&with_lists(lists), &liked(&[]), from_json(asked));
        [10, 110].map(|own| slate.iter().position(|index| *index == own))
    };
    assert_eq!(ask(Some(0.2), Some([])), [Some(0), Some(1)]);
    assert!(ask(Some(0.0), Some([])).iter().all(|place| *place > Some(10)), "users never return");
    assert_eq!(ask(Some(0.2), None), [None, None]);
}

#[test]
fn a_new_item_s_twin_leads_although_texts_weigh_little_for_other_items() {
    let kettle = |number, title: &str| v1::Item { title: title.into(), ..item(number) };
    let kettles = [kettle(ITEMS, "Copper kettle small"), kettle(ITEMS + 1, "Copper kettle large")];
    let catalog = ItemCatalog::standalone(None, (0..ITEMS).map(item).chain(kettles).collect());
    let trend = |item| ItemTrend { item, users: 30, rate: 9.0, liveliness: 0.5, novelty: 0.0 };
    let weights =
        [(BlendPart::Adjacent, 0.88), (BlendPart::Rising, 0.1), (BlendPart::RecentTexts, 0.02)];
    let blend =
        Blend { weights: BlendPart::list_weights(&weights), ..Blend::prior(Occasion::InView) };
    catalog.serve_lists(Arc::new(ServedLists {
        trends: ItemTrends::new((100..130).map(trend).collect()),
        blends: Blends([blend; _]),
        ..two_series()
    }));
    assert_eq!(indices(&catalog, &liked(&[]), viewing("0400"))[0], ITEMS + 1);
}

/// The model knows item 5, and not the last one. Both have the seed's creator.
#[test]
fn texts_stand_in_for_a_missing_vector() {
    let by_ben = |number| v1::Item {
        creator: [4, 5, ITEMS - 1].contains(&number).then(|| "Ben".to_owned()),
        ..item(number)
    };
    let catalog = serving_of(by_ben);
    let asked = v1::RecommendRequest { limit: Some(100), ..session(&[4]) };
    let ranking = answer(&catalog.view(), &liked(&[]), asked);
    let rare = ranking.items.iter().find(|item| item.index == ITEMS - 1).unwrap();
    let (by_model, _) = rare.contributions.iter().find(|(it, _)| it.source == "session").unwrap();
    assert!(by_model.score > 0.05 && by_model.explanation_item == Some(4), "{rare:?}");
}

#[test]
fn uploaded_vectors_lead_similar_across_the_shop_s_sections_only_if_the_row_says_so() {
    let describe = |number: u32| {
        let mut vector = vec![0.0; 4096];
        vector[number as usize % 10] = 1.0;
        vector[10 + number as usize] = 0.8;
        v1::Item { vector, category: vec![format!("section {}", number % 7)], ..item(number) }
    };
    let mut replica = CatalogReplica::new();
    replica.put_items((0..120).map(describe));
    let catalog = Arc::clone(&replica.catalog);
    let asked = serde_json::json!({"row": "similar", "context": {"item": "0003"}, "limit": 10});
    let shown = indices(&catalog, &liked(&[]), from_json(asked.clone()));
    assert!(shown.len() == 10 && shown.iter().all(|index| index % 7 == 3), "{shown:?}");

    let definition = serde_json::json!({"name": "similar", "kind": "similar", "vector_share": 1});
    let definition = Some(from_json(definition));
    replica.apply(Change::PutNamedRow(NamedRowRecord {
        format: FORMAT,
        definition,
        changed_index: None,
    }));
    let shown = indices(&catalog, &liked(&[]), from_json(asked));
    assert!(shown.len() == 10 && shown.iter().all(|index| index % 10 == 3), "{shown:?}");
}

#[test]
fn the_item_in_view_chooses_the_slate_and_the_profile_only_reorders_it() {
    let catalog = with_lists(two_series());
    let guest = indices(&catalog, &liked(&[]), viewing("0005"));
    let known = indices(&catalog, &in_order(&[110, 111, 112, 22]), viewing("0005"));
    assert_eq!(guest.iter().collect::<BTreeSet<_>>(), known.iter().collect::<BTreeSet<_>>());
    let place = |slate: &[ItemIndex]| slate.iter().position(|index| *index == 19).unwrap();
    assert!(known[0] == 6 && place(&known) < place(&guest), "{guest:?} {known:?}");
}

#[test]
fn an_item_in_view_that_is_unknown_or_stands_alone_leaves_the_slate_to_the_profile() {
    let catalog = with_lists(two_series());
    for item in ["gone", "0300"] {
        assert_eq!(indices(&catalog, &in_order(&[110]), viewing(item))[0], 111);
    }
}

#[test]
fn on_the_first_day_an_item_finds_its_kin_and_a_guest_gets_no_alphabet() {
    let kettle = |number, title: &str| v1::Item { title: title.into(), ..item(number) };
    let kettles = [kettle(ITEMS, "Copper kettle small"), kettle(ITEMS + 1, "Copper kettle large")];
    let catalog = ItemCatalog::standalone(None, (0..ITEMS).map(item).chain(kettles).collect());
    assert_eq!(indices(&catalog, &liked(&[]), viewing("0400"))[0], ITEMS + 1);
    let view = catalog.view();
    let history = liked(&[]);
    let shown = items_to_proto(
        &ranked(&view, &history),
        &view,
        &history,
        HistoryDisclosure::Named,
        &validate::validate_recommend_request(Default::default()).unwrap(),
        &TextCatalog::default(),
    );
    assert!(shown.iter().all(|item| item.why[0].key == "catalog"), "no editor chose them");
    assert!(shown.iter().filter(|shown| shown.item.as_str() < "0040").count() < 10);
}

#[test]
fn a_model_of_an_earlier_release_is_masked_below_the_floor() {
    let catalog = with_lists(two_series());
    let by_model = |item: &str| {
        let ranking = answer(&catalog.view(), &liked(&[]), viewing(item)).items.into_iter();
        let scored = ranking
            .filter(|item| item.contributions.iter().any(|(score, _)| score.source == "in_view"));
        scored.map(|item| item.index).collect::<Vec<_>>()
    };
    serve_model(&catalog, 5);
    assert!(by_model("0300").iter().any(|index| *index > 200));
    serve_model(&catalog, 0);
    assert!(by_model("0300").is_empty());
    let common = by_model("0005");
    assert!(!common.is_empty() && common.iter().all(|index| index % 100 < 30 && *index < 200));
}

/// The items 100 to 129 are today's, and stale items count little.
#[test]
fn a_returning_reader_gets_today_s_items_but_the_archive_keeps_its_neighbors() {
    let today = (100..130).map(|item| ItemTrend {
        item,
        users: 30,
        rate: 9.0,
        liveliness: 0.5,
        novelty: 0.0,
    });
    let news = |occasion| {
        let mut blend = Blend { stale: 0.05, ..Blend::prior(occasion) };
        blend.weights[BlendPart::Rising as usize] = 0.2;
        blend
    };
    let trends = ItemTrends::new(today.collect());
    let blends = Blends(Occasion::ALL.map(news));
    let catalog = with_lists(ServedLists { trends, blends, ..two_series() });
    assert!(indices(&catalog, &in_order(&[4, 5]), session(&[])).iter().all(|index| *index >= 100));
    assert!(indices(&catalog, &liked(&[]), viewing("0005")).iter().all(|index| *index < 30));
}

/// The lists know item 0. The others came later: one from the archive, one of now, and one that is scheduled.
#[test]
fn an_article_is_new_before_the_lists_know_it() {
    let dates = [(0, "00.5"), (ITEMS, "00.1"), (ITEMS + 1, "00.9"), (ITEMS + 2, "59")];
    let items = dates.map(|(number, seconds)| v1::Item {
        published_at: Some(format!("1970-01-01T00:00:{seconds}Z")),
        ..item(number)
    });
    let catalog = ItemCatalog::standalone(None, items.into());
    let trends = ItemTrends::new(vec![ItemTrend { novelty: 1.0, ..ItemTrend::default() }]);
    catalog.serve_lists(Arc::new(ServedLists { trends, ..two_series() }));
    let view = catalog.view();
    let mut ranking = ranked(&view, &liked(&[]));
    ranking.items.retain(|item| item.contributions.iter().any(|(score, _)| score.source == "new"));
    assert_eq!(list_ids(&view, &ranking), ["0401", "0000"]);
}

/// All vectors share most of their direction, as those of a text model do. Item 0 has nothing else.
#[test]
fn an_item_near_the_mean_of_all_vectors_is_not_near_to_every_item() {
    let describe = |number: u32| {
        let mut vector = vec![0.0; 24];
        vector[0] = 5.0;
        if number > 0 {
            vector[1 + number as usize % 4] = 1.0;
            vector[5 + number as usize % 19] = 2.0;
        }
        v1::Item { vector, ..item(number) }
    };
    let space = VectorSpace::new("default", 24, Metric::Cosine).unwrap();
    let catalog = ItemCatalog::standalone(Some(&space), (0..380).map(describe).collect());
    let shown =
        indices(&catalog, &liked(&[]), v1::RecommendRequest { limit: Some(60), ..viewing("0001") });
    assert!(shown.iter().all(|index| index % 4 == 1 || index % 19 == 1), "{shown:?}");
}
