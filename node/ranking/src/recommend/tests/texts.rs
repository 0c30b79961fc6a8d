//! Tests of languages and of the row `similar`.

use serde_json::{Value, json};

use super::*;

fn rank_in(catalog: &ItemCatalog, decision: &Decision, asked: Value) -> RankingResult {
    let location = "US".parse().unwrap();
    let history = liked(&[]);
    let query = validate::validate_recommend_request(from_json(asked)).unwrap();
    let request = RecommendationInput {
        exploration_share_max: Ratio::ZERO,
        ..request(decision, &query, &location, &history, &[], 0)
    };
    recommend_items(&request, &catalog.view())
}

fn ask_sorted(catalog: &ItemCatalog, asked: Value) -> Vec<String> {
    let ranking = rank_in(catalog, &decided(agreeing()), asked);
    let mut ids: Vec<_> = list_ids(&catalog.view(), &ranking).into_iter().collect();
    ids.sort();
    ids
}

#[test]
fn a_reader_finds_the_few_books_in_her_language() {
    let few = ["DE", "de-DE", "den"].map(|tag| from_json(json!({"item": tag, "language": tag})));
    let many = (0..300).map(|number| v1::Item { language: Some("it".into()), ..item(number) });
    let catalog = ItemCatalog::standalone(None, many.chain(few).collect());
    let ask = |asked| ask_sorted(&catalog, asked);
    assert_eq!(ask(json!({"context": {"language": "de-AT"}, "limit": 2})), ["DE", "de-DE"]);
    assert_eq!(ask(json!({"context": {"language": "de"}, "limit": 5})).len(), 5);
    assert_eq!(ask(json!({"context": {"language": "fr"}})), ask(json!({})));
    assert_eq!(ask(json!({"filter": {"language": ["de"]}})), ["DE", "de-DE"]);
}

#[test]
fn a_compound_finds_its_alternatives() {
    let titles = ["Radtrikot", "Lauftrikot", "Teekanne"];
    let items = titles.map(|title| from_json::<v1::Item>(json!({"item": title, "title": title})));
    let asked = json!({"row": "similar", "context": {"item": "Radtrikot"}, "fill": false});
    assert_eq!(ask_sorted(&ItemCatalog::standalone(None, items.into()), asked), ["Lauftrikot"]);
}

#[test]
fn the_minimum_diversity_binds_related_items_but_no_alternatives() {
    let pack = include_str!("../../../../../deploy/policies/US.toml");
    let pack = format!(
        "{pack}\n[[rules]]\npurpose = [\"feed\"]\ndiversity_floor = 0.9\ncite = \"a test\"\nstatus = \"firm\"\n"
    );
    let packs = PackSet::compile([PackFile::parse(&pack).unwrap()]).unwrap();
    let input = DecisionInput {
        date: "2026-11-01".parse().unwrap(),
        home: "US".parse().unwrap(),
        location: "US".parse().unwrap(),
        facts: agreeing(),
    };
    let decision = decide(&packs, &input);
    let catalog = serving();
    for (row, unmet_count) in [("related", 1), ("similar", 0)] {
        let asked = json!({"row": row, "context": {"item": name(3).to_string()}});
        assert_eq!(
            rank_in(&catalog, &decision, asked).unmet_constraints.len(),
            unmet_count,
            "{row}"
        );
    }
}
