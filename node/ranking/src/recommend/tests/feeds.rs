//! Tests of feeds: skips, blocks, fatigue, and a row's own goals.

use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{PopularItem, PopularList};
use bailiwick_proto::store::NamedRowRecord;
use bailiwick_proto::store::catalog_command::Change;
use serde_json::{Value, json};

use super::*;
use crate::catalog::FORMAT;
use crate::catalog::testing::CatalogReplica;

pub(super) const NOW: UnixMillis = UnixMillis(100 * DAY_MS);

/// A video service, and one of its viewers.
pub(super) struct Viewer {
    pub(super) replica: CatalogReplica,
    pub(super) history: UserHistory,
    pub(super) service: Service,
    pub(super) disclosure: HistoryDisclosure,
    pub(super) popular: Vec<(ItemId, f64)>,
}

impl Viewer {
    /// The first item is the most popular, and each other one a little less.
    pub(super) fn new(items: Vec<Value>) -> Self {
        let items: Vec<v1::Item> = items.into_iter().map(from_json).collect();
        let weights = (0..1000).map(|place| 0.99_f64.powi(place));
        let popular = items.iter().map(|own| own.item.parse().unwrap()).zip(weights).collect();
        let mut replica = CatalogReplica::new();
        replica.put_items(items);
        Self {
            replica,
            history: UserHistory::default(),
            service: Service::VideoOnDemand,
            disclosure: HistoryDisclosure::Named,
            popular,
        }
    }

    pub(super) fn define_row(&mut self, definition: Value) {
        let definition = Some(from_json(definition));
        let row = NamedRowRecord { format: FORMAT, definition, changed_index: None };
        assert_eq!(self.replica.apply(Change::PutNamedRow(row)).changed, 1);
    }

    /// Adds a play that is later than all others.
    pub(super) fn play(&mut self, item: &str, progress: f64) {
        let at = NOW.plus_ms(self.history.behavior.len() as i64 - 1000);
        let weight = if progress < 0.1 { 0.0 } else { 0.5 };
        let play = PastInteraction::new(item.parse().unwrap(), EventKind::Play, weight, at);
        self.history.behavior.insert(0, PastInteraction { progress: Some(progress), ..play });
    }

    pub(super) fn with_request<T>(
        &self,
        asked: &Value,
        read: impl FnOnce(RecommendationInput<'_>, &CatalogView<'_>) -> T,
    ) -> T {
        let decision = decided(RequestFacts { service: self.service, ..agreeing() });
        let location = "US".parse().unwrap();
        let query = validate::validate_recommend_request(from_json(asked.clone())).unwrap();
        let request = RecommendationInput {
            now: NOW,
            disclosure: self.disclosure,
            exploration_share_max: Ratio::ZERO,
            ..request(&decision, &query, &location, &self.history, &self.popular, 0)
        };
        read(request, &self.replica.catalog.view())
    }

    pub(super) fn ask(&self, asked: Value) -> Vec<String> {
        self.with_request(&asked, |request, catalog| {
            list_ids(catalog, &recommend_items(&request, catalog))
        })
    }
}

/// Returns a viewer of 60 films. The last ten are by one director.
fn film_viewer() -> Viewer {
    let film = |n: i64| {
        let published = jiff::Timestamp::from_millisecond(n * DAY_MS).unwrap().to_string();
        json!({"item": format!("f{n}"), "creator": (n >= 50).then_some("Craven"), "published_at": published})
    };
    Viewer::new((0..60).map(film).collect())
}

#[test]
fn a_skipped_or_blocked_film_is_no_seed() {
    let plain = film_viewer().ask(json!({"limit": 3}));
    let mut viewer = film_viewer();
    viewer.play("f59", 0.5);
    assert!(viewer.ask(json!({"limit": 3})).iter().all(|id| id.starts_with("f5")));
    viewer.history.blocked.push("f59".parse().unwrap());
    assert_eq!(viewer.ask(json!({"limit": 3})), plain);
    assert_eq!(viewer.ask(json!({"limit": 3, "session": ["f59"]})), plain);
    let mut viewer = film_viewer();
    viewer.play("f59", 0.05);
    assert_eq!(viewer.ask(json!({"limit": 3})), plain);
    assert!(viewer.ask(json!({"row": "again"})).is_empty());
}

#[test]
fn of_films_that_fit_alike_the_one_that_people_finish_leads() {
    for (finished, left) in [("f52", "f56"), ("f56", "f52")] {
        let mut viewer = film_viewer();
        viewer.popular.clear();
        viewer.play("f59", 1.0);
        let ids = (50..60).map(|number| format!("f{number}").parse().unwrap());
        let numbering = ItemNumbering::new(ids.collect());
        let counts = numbering.item_ids().iter().zip(0..).map(|(id, item)| {
            let share =
                [(finished, 0.9), (left, 0.2)].into_iter().find(|(own, _)| *own == id.as_str());
            PopularItem {
                item,
                users: 30,
                weight: 1.0,
                added_weight: 0.0,
                played_share: share.map(|(_, it)| it),
            }
        });
        let popular = PopularList::new(counts.collect());
        viewer.replica.catalog.serve_lists(Arc::new(ServedLists {
            numbering: Arc::new(numbering),
            lists: DomainLists {
                popular,
                floor: SupportFloor { item_min: 1000, pair_min: 1000 },
                ..DomainLists::default()
            },
            ..ServedLists::default()
        }));
        let list = viewer.ask(json!({"limit": 5}));
        assert!(list[0] == finished && list.iter().all(|id| id != left), "{list:?}");
    }
}

#[test]
fn an_ignored_list_gives_way_and_comes_back_after_weeks() {
    let mut viewer = film_viewer();
    let first = viewer.ask(json!({}));
    let ignore = |at| first.iter().map(|id| (id.parse().unwrap(), vec![at])).collect();
    viewer.history.showings = ignore(NOW);
    assert!(viewer.ask(json!({})).iter().all(|id| !first.contains(id)));
    assert_eq!(viewer.ask(json!({"row": "popular"})), first, "a chart is the same for all");
    viewer.history.showings = ignore(NOW.plus_ms(-30 * DAY_MS));
    assert_eq!(viewer.ask(json!({})), first);
}

#[test]
fn a_weekly_mail_does_not_repeat_what_was_ignored() {
    let mut viewer = film_viewer();
    viewer.history.showings = vec![("f0".parse().unwrap(), vec![NOW.plus_ms(-21 * DAY_MS)])];
    viewer.history.showings.push(("f1".parse().unwrap(), vec![NOW.plus_ms(-7 * DAY_MS)]));
    assert_eq!(viewer.ask(json!({"limit": 1})), ["f0"]);
    assert_eq!(viewer.ask(json!({"limit": 1, "purpose": "notification"})), ["f2"]);
}

#[test]
fn the_service_decides_about_fatigue_unless_the_row_does() {
    let mut viewer = film_viewer();
    viewer.history.showings = vec![("f0".parse().unwrap(), vec![NOW])];
    viewer.define_row(json!({"name": "steady", "kind": "for_you", "fatigue": false}));
    viewer.define_row(json!({"name": "changing", "kind": "popular", "fatigue": true}));
    assert_eq!(viewer.ask(json!({"row": "steady", "limit": 1})), ["f0"]);
    viewer.service = Service::General;
    assert_eq!(viewer.ask(json!({"limit": 1})), ["f0"]);
    assert_eq!(viewer.ask(json!({"row": "changing", "limit": 1})), ["f1"]);
    viewer.play("f0", 1.0);
    viewer.history.behavior[0].at = NOW;
    assert_eq!(viewer.ask(json!({"row": "changing", "limit": 1})), ["f0"], "she took it");
}

#[test]
fn a_row_prefers_new_films_by_its_own_objective() {
    let mut viewer = film_viewer();
    viewer
        .define_row(json!({"name": "fresh", "kind": "for_you", "objectives": {"freshness": 0.9}}));
    assert_eq!(viewer.ask(json!({"row": "fresh", "limit": 1})), ["f59"]);
    assert_eq!(viewer.ask(json!({"limit": 1})), ["f0"]);
}
