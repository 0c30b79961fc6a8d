//! The users of the pool. One name may live in several domains, and be a guest, an account, renamed and erased in any order.

use bailiwick_proto::routes::Operation as Route;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::calls::{ShopCaller, list_at, text_at};
use super::{Shop, ShopHost, UserHome, pick_home, pick_name};

/// A crowd of more users would seldom meet the same one twice.
const USER_NAMES: [&str; 4] = ["eu", "keu", "k@eu", "K@eu"];
const EVENT_KINDS: [&str; 9] =
    ["view", "cart", "like", "dislike", "purchase", "play", "follow", "block", "unblock"];

/// The route that a step of the crowd is about.
const STEPS: [Route; 14] = [
    Route::ExportEvents,
    Route::ImportEvents,
    Route::PutConsent,
    Route::PutInterests,
    Route::RecordEvents,
    Route::RecordEvents,
    Route::Recommend,
    Route::Complain,
    Route::Reset,
    Route::Merge,
    Route::MoveHome,
    Route::Erase,
    Route::EraseUser,
    Route::ChangeUser,
];

fn pick_from(words: &[&'static str], dice: &mut ChaCha8Rng) -> &'static str {
    words.choose(dice).copied().unwrap_or_default()
}

fn draw_event(dice: &mut ChaCha8Rng) -> Value {
    let id = pick_name(dice);
    let item = pick_name(dice);
    let kind = pick_from(&EVENT_KINDS, dice);
    match kind {
        "purchase" => json!({"id": id, "item": item, "kind": kind, "order": pick_name(dice)}),
        "play" => json!({"id": id, "item": item, "kind": kind, "progress": dice.random::<f64>()}),
        "like" | "view" if dice.random() => {
            json!({"id": id, "item": item, "kind": "undo", "of": kind})
        }
        _ => json!({"id": id, "item": item, "kind": kind}),
    }
}

impl<H: ShopHost> Shop<H> {
    pub(super) async fn stir_crowd(&self, dice: &mut ChaCha8Rng) -> Option<()> {
        let mut steps = STEPS;
        let home = pick_home(dice);
        steps.shuffle(dice);
        for route in steps {
            let name = pick_from(&USER_NAMES, dice);
            self.take_step(route, name, home, dice).await;
        }
        Some(())
    }

    async fn take_step(
        &self,
        route: Route,
        name: &str,
        home: UserHome,
        dice: &mut ChaCha8Rng,
    ) -> Option<Value> {
        let user = self.user(name, home);
        let body = match route {
            Route::ImportEvents => {
                let line = json!({"person": name, "former": {"person": pick_from(&USER_NAMES, dice)},
                    "home": home.place, "id": pick_name(dice), "item": pick_name(dice), "kind": "view"});
                return self.offer(&self.staff(home), route, "", json!([line])).await;
            }
            // An import of the own export must change nothing that the checks rely on.
            Route::ExportEvents => {
                let staff = self.staff(home);
                let export = self.offer(&staff, route, "", json!({"users": USER_NAMES})).await?;
                let lines = Value::from(list_at(&export, "/events"));
                return self.offer(&staff, Route::ImportEvents, "", lines).await;
            }
            Route::PutConsent if dice.random_ratio(1, 4) => {
                json!({"purposes": {"advertising": pick_from(&["on", "off"], dice)}})
            }
            Route::PutConsent => {
                json!({"consent": pick_from(&["granted", "granted", "withdrawn"], dice)})
            }
            Route::PutInterests => return self.declare_interests(&user, pick_name(dice)).await,
            Route::RecordEvents => {
                json!({"events": (0..4).map(|_| draw_event(dice)).collect::<Value>()})
            }
            Route::Merge => json!({"token": self.user(pick_from(&USER_NAMES, dice), home).bearer}),
            Route::MoveHome => json!({"erase_rest": dice.random::<bool>()}),
            Route::Recommend => return self.react_to_list(&user, dice).await,
            Route::Complain => return self.settle_complaint(&user, home).await,
            Route::ChangeUser => {
                let kind = pick_from(&["objection", "withdrawal", "correction"], dice);
                let interests = (kind == "correction").then(|| json!({"categories": ["tea"]}));
                let body =
                    json!({"kind": kind, "user": name, "home": home.place, "interests": interests});
                return self.offer(&self.staff(home), route, "", body).await;
            }
            Route::EraseUser => {
                let staff = self.staff(home);
                let intake = json!({"kind": "erasure", "home": home.place, "reference": "T-1", "note": name});
                let case =
                    self.offer(&staff, Route::OpenCase, "", intake).await.unwrap_or_default();
                let request = json!({"user": name, "home": home.place, "reference": text_at(&case, "/reference")});
                self.offer(&staff, Route::FindUser, "", request.clone()).await;
                self.offer(&staff, Route::ExportUser, "", request.clone()).await;
                return self.offer(&staff, route, "", request).await;
            }
            _ => json!({}),
        };
        self.offer(&user, route, "", body).await
    }

    /// After an erasure, an earlier token stores interests only once its user has permitted something again.
    async fn declare_interests(&self, user: &ShopCaller, category: &str) -> Option<Value> {
        let interests = json!({"categories": [category]});
        if let Some(stored) = self.offer(user, Route::PutInterests, "", interests.clone()).await {
            return Some(stored);
        }
        self.offer(user, Route::PutConsent, "", json!({"consent": "granted"})).await?;
        self.offer(user, Route::PutInterests, "", interests).await
    }

    /// Asks for a named row, which has an experiment. Then the user answers its question, and clicks and buys its first item.
    async fn react_to_list(&self, user: &ShopCaller, dice: &mut ChaCha8Rng) -> Option<Value> {
        let rows =
            self.offer(&self.staff(pick_home(dice)), Route::ListRows, "", Value::Null).await?;
        let row =
            list_at(&rows, "/rows").choose(dice).map_or("for_you", |row| text_at(row, "/name"));
        let list = self.offer(user, Route::Recommend, "", json!({"row": row, "limit": 3})).await?;
        let item = text_at(&list, "/items/0/item");
        let log_id = text_at(&list, "/decision/log_id");
        let reason = list.pointer("/items/0/why/0/key");
        let reason_item = list.pointer("/items/0/why/0/from");
        let events = ["impression", "view", "purchase"]
            .map(|kind| json!({"id": format!("{kind}-{}", pick_name(dice)), "item": item, "kind": kind, "log_id": log_id,
                "reason": reason, "reason_item": reason_item, "price": 9.5, "currency": "EUR"}));
        self.answer_question(user, &list, dice).await;
        self.offer(user, Route::RecordEvents, "", json!({"events": events})).await
    }

    /// Says whether a result was useful, if it asks.
    pub(super) async fn answer_question(
        &self,
        user: &ShopCaller,
        list: &Value,
        dice: &mut ChaCha8Rng,
    ) {
        if list.get("ask") == Some(&Value::Bool(true)) {
            let log_id = text_at(list, "/decision/log_id");
            let answer = json!({"log_id": log_id, "useful": dice.random::<bool>()});
            self.offer(user, Route::RecordFeedback, "", answer).await;
        }
    }

    async fn settle_complaint(&self, user: &ShopCaller, home: UserHome) -> Option<Value> {
        let complaint = self.offer(user, Route::Complain, "", json!({"text": "Why this?"})).await?;
        let answer = json!({"answer": "It is popular."});
        self.offer(&self.staff(home), Route::AnswerCase, text_at(&complaint, "/id"), answer).await
    }
}
