//! Tests of the languages that a result follows without `context.language`.

use bailiwick_learning::{CountryLanguages, LanguageReaders};
use bailiwick_proto::store::NamedRowRecord;
use bailiwick_proto::store::catalog_command::Change;
use serde_json::{Value, json};

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::testing::CatalogReplica;
use crate::recommend::InterestProfile;

/// The books from this number on are Italian, and the others German. A lower number is more popular.
const FIRST_ITALIAN: u32 = 300;

struct BookShop(CatalogReplica);

impl BookShop {
    fn new() -> Self {
        let mut replica = CatalogReplica::new();
        replica.put_items((0..ITEMS).map(|number| v1::Item {
            language: Some(if number < FIRST_ITALIAN { "de" } else { "IT-it" }.into()),
            ..item(number)
        }));
        let definition = json!({"name": "anywhere", "kind": "for_you", "infer_language": false});
        let definition = Some(from_json(definition));
        let row = NamedRowRecord { format: FORMAT, definition, changed_index: None };
        assert_eq!(replica.apply(Change::PutNamedRow(row)).changed, 1);

        let mut served = lists_of(&[]);
        let readers = [("EU-DE", "de", 900), ("EU-IT", "it", 100)];
        let readers = readers.map(|(country, language, users)| LanguageReaders {
            country: country.into(),
            language: language.into(),
            users,
        });
        served.lists.languages = CountryLanguages(readers.into());
        replica.catalog.serve_lists(Arc::new(served));
        Self(replica)
    }

    /// Returns the Italian books among 20, and the main parameter that names a preference.
    fn ask(
        &self,
        place: &str,
        history: &UserHistory,
        disclosure: HistoryDisclosure,
        asked: Value,
    ) -> (usize, Option<&'static str>) {
        let decision = decided(agreeing());
        let location = place.parse().unwrap();
        let query = validate::validate_recommend_request(from_json(asked)).unwrap();
        let popular: Vec<_> = (0..ITEMS).map(|it| (name(it), f64::from(500 - it))).collect();
        let request = RecommendationInput {
            exploration_share_max: Ratio::ZERO,
            disclosure,
            ..request(&decision, &query, &location, history, &popular, 0)
        };
        let catalog = self.0.catalog.view();
        let ranking = recommend_items(&request, &catalog);

        let ids = list_ids(&catalog, &ranking);
        assert_eq!(ids.len(), 20);
        let italian = ids.iter().filter(|id| id.parse::<u32>().unwrap() >= FIRST_ITALIAN).count();
        let mut parameters = ranking.main_parameters.iter().map(|it| it.source);
        let preference = parameters.find(|name| name.starts_with("language"));
        if let Some(name) = preference {
            let text =
                bailiwick_languages::Language::ENGLISH.find_text(&format!("parameter.{name}"));
            assert!(text.is_some(), "{name}");
        }
        (italian, preference)
    }

    fn ask_at_home(&self, place: &str, history: &UserHistory, asked: Value) -> usize {
        self.ask(place, history, HistoryDisclosure::Named, asked).0
    }
}

#[test]
fn a_visitor_gets_the_languages_of_the_country() {
    let shop = BookShop::new();
    let ask = |place, asked| shop.ask(place, &liked(&[]), HistoryDisclosure::Named, asked);
    assert_eq!(ask("EU-IT", json!({})), (20, Some("language_of_country")));
    assert_eq!(ask("EU-IT-21", json!({"row": "popular"})).0, 20);
    assert_eq!(ask("EU-DE", json!({})).0, 0);
    assert_eq!(ask("EU-ES", json!({})), (0, None));
}

#[test]
fn what_the_request_the_user_or_the_row_says_beats_a_guess() {
    let shop = BookShop::new();
    let new = liked(&[]);
    assert_eq!(shop.ask_at_home("EU-IT", &new, json!({"context": {"language": "de"}})), 0);
    assert_eq!(shop.ask_at_home("EU-IT", &new, json!({"row": "anywhere"})), 0);

    let interests = InterestProfile { languages: vec!["de".into()], ..InterestProfile::default() };
    assert_eq!(shop.ask_at_home("EU-IT", &UserHistory { interests, ..new }, json!({})), 0);
    let reader = liked(&[390, 391, 392, 393, 394, 395]);
    assert_eq!(shop.ask_at_home("EU-IT", &reader, json!({"row": "anywhere"})), 0);
}

#[test]
fn a_reader_gets_the_languages_of_the_history_only_at_home() {
    let shop = BookShop::new();
    let reader = liked(&[390, 391, 392, 393, 394, 395]);
    let ask = |disclosure| shop.ask("EU-DE", &reader, disclosure, json!({}));
    assert_eq!(ask(HistoryDisclosure::Named), (20, Some("language_of_reader")));
    assert_eq!(ask(HistoryDisclosure::Hidden), (0, None));
}

#[test]
fn a_session_in_another_language_counts_beside_a_long_history() {
    let shop = BookShop::new();
    let reader = liked(&(330..400).collect::<Vec<_>>());
    assert_eq!(shop.ask_at_home("EU-IT", &reader, json!({})), 20);
    assert_eq!(shop.ask_at_home("EU-IT", &reader, json!({"session": [name(7).to_string()]})), 0);
}
