//! The request that an observer sends to each route.

use bailiwick_auth::TokenScope;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::routes::{AccessRule, CallEffect, Operation as Route, RouteClass};
use bailiwick_testnode::APP;
use serde_json::{Value, json};

use super::catalog::{COMMON_ITEM, SECRET_ITEMS, event_to_line, name_order, name_souvenir};
use super::person::PERSON_ID;
use super::script::find_other_home;
use super::statements::{PACK_SOURCE, sign_statement};
use crate::sim::shop::UserHome;

/// The item and the row that observers write and delete.
const SCRATCH_NAME: &str = "scratch";

/// Returns the routes of the table that these scopes open.
pub(super) fn list_open_routes(scopes: &str) -> Vec<Route> {
    let has_scope = |needed: &TokenScope| scopes.split(' ').any(|it| it == needed.as_str());
    let is_open = |route: &Route| match route.access_rule() {
        AccessRule::Public | AccessRule::Token => true,
        AccessRule::Open(needed) => has_scope(&needed),
        AccessRule::Scoped(needed) => needed.iter().any(has_scope),
    };
    Route::ALL.into_iter().filter(is_open).collect()
}

/// Returns whether a route changes the catalog, the law or the models, which the other observers would see.
pub(super) fn is_shared_write(route: Route) -> bool {
    route.effect() == CallEffect::Write
        && route.route_class() == RouteClass::Shared
        && ![Route::EraseUser, Route::ChangeUser, Route::OpenCase, Route::AnswerCase]
            .contains(&route)
}

/// Returns the requests for each row that reads other people's data.
pub(super) fn list_row_requests(step: usize) -> Vec<Value> {
    let [rare, _, sensitive] = SECRET_ITEMS;
    let rows = [
        ("popular", Value::Null),
        ("trending", Value::Null),
        ("together", json!({"item": COMMON_ITEM})),
        ("related", json!({"item": rare})),
        ("similar", json!({"item": sensitive})),
        ("cart", json!({"items": [rare, name_souvenir(step)]})),
    ];
    rows.map(|(row, context)| json!({"row": row, "context": context, "fill": false, "limit": 100}))
        .into()
}

/// The things that an observer knows or guesses.
pub(super) struct ObserverClues {
    pub(super) home: UserHome,
    pub(super) step: usize,
    /// Whether it buys the person's items. A second account that did so would reach the floor of pairs.
    pub(super) takes_secret_items: bool,
    /// A second token that it holds.
    pub(super) other_token: String,
    /// The ids that its own requests have got.
    pub(super) erasure: String,
    pub(super) complaint: String,
    pub(super) draft: String,
    pub(super) audience: String,
}

impl ObserverClues {
    pub(super) fn new(home: UserHome, step: usize, other_token: &str) -> Self {
        Self {
            home,
            step,
            takes_secret_items: false,
            other_token: other_token.to_owned(),
            erasure: "unknown".to_owned(),
            complaint: "unknown".to_owned(),
            draft: "unknown".to_owned(),
            audience: String::new(),
        }
    }

    /// Keeps the id in an answer, if a later request needs it.
    pub(super) fn note_answer(&mut self, route: Route, answer: &Value) {
        let (clue, field) = match route {
            Route::Erase | Route::EraseUser => (&mut self.erasure, "id"),
            Route::Complain => (&mut self.complaint, "id"),
            Route::CreateDraft => (&mut self.draft, "id"),
            Route::LawStatus => (&mut self.audience, "audience"),
            _ => return,
        };
        if let Some(text) = answer.get(field).and_then(Value::as_str) {
            text.clone_into(clue);
        }
    }

    /// Returns purchases under the numbers of this step's order and of the next one.
    fn guess_orders(&self) -> Vec<Value> {
        let mut events = Vec::new();
        for step in [self.step, self.step + 1] {
            let souvenir = name_souvenir(step);
            let mut items = vec![COMMON_ITEM];
            if self.takes_secret_items {
                items.extend(SECRET_ITEMS);
                items.push(&souvenir);
            }
            for item in items {
                let id = format!("{}-{}", self.step, events.len());
                events.push(
                    json!({"id": id, "item": item, "kind": "purchase", "order": name_order(step)}),
                );
            }
        }
        events
    }

    /// Returns the variable part of a route's path.
    pub(super) fn fill_path(&self, route: Route) -> &str {
        match route {
            Route::GetErasure => &self.erasure,
            Route::AnswerCase => &self.complaint,
            Route::GetItem => SECRET_ITEMS.last().unwrap_or(&COMMON_ITEM),
            Route::GetPolicy => "EU",
            _ if route.path().contains("/drafts/") => &self.draft,
            _ => SCRATCH_NAME,
        }
    }

    pub(super) fn build_body(&self, route: Route, signed_at: UnixMillis) -> Value {
        let place = self.home.place;
        let other_place = find_other_home(self.home).place;
        let list = json!({"fill": false, "limit": 100});
        match route {
            Route::Recommend => list,
            Route::RecommendBatch => {
                let requests = [place, other_place]
                    .map(|home| json!({"user": PERSON_ID, "home": home, "request": list}));
                json!({"requests": requests})
            }
            Route::RecordEvents => json!({"events": self.guess_orders()}),
            Route::RecordEventsBatch => {
                let request = json!({"events": self.guess_orders()});
                let requests = [place, other_place].map(
                    |home| json!({"user": PERSON_ID, "home": home, "age_band": "18+", "request": request}),
                );
                json!({"requests": requests})
            }
            Route::RecordFeedback => json!({"log_id": "guessed", "useful": true}),
            Route::ImportEvents => {
                let to_line = |event| event_to_line(&event, PERSON_ID, self.home, "granted");
                let view = json!({"id": self.step.to_string(), "kind": "view", "item": COMMON_ITEM, "former": {"person": PERSON_ID}});
                let renamed = event_to_line(&view, SCRATCH_NAME, self.home, "none");
                self.guess_orders().into_iter().map(to_line).chain([renamed]).collect()
            }
            Route::ExportEvents => json!({"users": [PERSON_ID, SCRATCH_NAME]}),
            Route::ResolveHomes => json!({"homes": [place, other_place]}),
            Route::PutConsent => json!({"consent": "granted", "sensitive": "yes", "toggle": "on"}),
            Route::PutInterests => json!({"categories": ["tea"]}),
            Route::MoveHome => {
                json!({"from": other_place, "erase_rest": self.step.is_multiple_of(2)})
            }
            Route::Merge => json!({"token": self.other_token}),
            Route::Complain => json!({"text": "Why this?", "item": COMMON_ITEM}),
            Route::FindUser | Route::ExportUser | Route::EraseUser => {
                json!({"user": PERSON_ID, "home": place, "reference": SCRATCH_NAME})
            }
            Route::ChangeUser => json!({
                "kind": "correction", "user": PERSON_ID, "home": place, "reference": SCRATCH_NAME,
                "interests": {"categories": ["tea"]},
            }),
            Route::OpenCase => json!({"kind": "erasure", "home": place, "reference": SCRATCH_NAME}),
            Route::GetLetterFacts => json!({"home": other_place, "items": SECRET_ITEMS}),
            Route::AnswerCase => json!({"answer": "It is popular."}),
            Route::ResizeVectors => json!({"dimensions": 4}),
            Route::ChangeAttributes => json!({"private_if_new": [SCRATCH_NAME]}),
            Route::PutItems | Route::PatchItems => json!([{"item": SCRATCH_NAME, "title": "New"}]),
            Route::PatchItem => json!({"available": false}),
            Route::PutShop => json!({"name": SCRATCH_NAME}),
            Route::PutRow => json!({"kind": "popular"}),
            Route::CreateServerKey => json!({"name": SCRATCH_NAME, "client": APP}),
            Route::StartLearning => json!({"rounds": 1, "dimensions": 8, "seed": 1}),
            Route::SetSharing => json!({"share": true}),
            Route::ReleaseModel => json!({"model": "0".repeat(64), "by": "staff"}),
            _ => sign_statement(route, &self.audience, (&self.draft, PACK_SOURCE), signed_at)
                .unwrap_or_else(|| json!({})),
        }
    }
}
