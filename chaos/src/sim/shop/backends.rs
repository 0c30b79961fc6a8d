//! The work of backends that keep one API key: batches of events, and moves to another id.

use bailiwick_proto::routes::Operation as Route;
use bailiwick_testnode::APP;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::calls::{ShopCaller, list_at, text_at};
use super::{GERMANY, Shop, ShopHost, TEXAS, UserHome, pick_name};
use crate::sim::clients::NO_REFUSAL;

/// The items that the regular views in each round. From the second round on, they make a long profile.
const REGULAR_VIEWS: u64 = 40;

fn build_entry(user: &str, home: UserHome, events: Vec<Value>) -> Value {
    json!({"user": user, "home": home.place, "age_band": "18+", "request": {"events": events}})
}

fn build_view(item: &str) -> Value {
    json!({"id": item, "item": item, "kind": "view"})
}

impl<H: ShopHost> Shop<H> {
    /// Returns the backend of a domain, which may name a user.
    async fn open_backend(
        &self,
        user: Option<&str>,
        home: UserHome,
        dice: &mut ChaCha8Rng,
    ) -> Option<ShopCaller> {
        let kept = self.record.lock().keys.get(&home).cloned();
        let bearer = match kept {
            Some(key) => key,
            None => {
                // A repeated request finds its name taken, so each attempt has a new one.
                let body =
                    json!({"name": format!("backend-{}", dice.random::<u32>()), "client": APP});
                let made = self.offer(&self.staff(home), Route::CreateServerKey, "", body).await?;
                let key = text_at(&made, "/secret").to_owned();
                self.record.lock().keys.entry(home).or_insert(key).clone()
            }
        };
        let named_user = user.map(|name| (name.to_owned(), home));
        Some(ShopCaller { edge: home.domain, bearer, named_user })
    }

    /// Sends one batch twice. It has a user twice, a regular, users without consent, and two entries that must fail.
    pub(super) async fn send_batch(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let backend = self.open_backend(None, GERMANY, dice).await?;
        let name = format!("queued-{round}");
        self.grant_consent(&[&self.user(&name, GERMANY), &self.user("regular", GERMANY)]).await?;
        let own_item = |number| format!("regular-{round}-{number}");
        let views = (0..REGULAR_VIEWS).map(|number| build_view(&own_item(number))).collect();
        let mut requests = vec![
            build_entry(&name, GERMANY, vec![build_view(&name)]),
            build_entry("regular", GERMANY, views),
            build_entry(&name, GERMANY, vec![build_view(&name)]),
            build_entry(&name, GERMANY, Vec::new()),
            build_entry(&name, TEXAS, vec![build_view(&name)]),
        ];
        for number in 0..8 {
            let view = json!({"id": round.to_string(), "item": pick_name(dice), "kind": "view"});
            requests.push(build_entry(&format!("passer-{number}"), GERMANY, vec![view]));
        }

        let body = json!({"requests": requests});
        for _ in 0..2 {
            let batch = self.demand(&backend, Route::RecordEventsBatch, "", body.clone()).await?;
            let [single, regular, _, empty, foreign, ..] = list_at(&batch, "/answers") else {
                self.record.lock().violations.push((NO_REFUSAL, format!("a batch got {batch}")));
                return None;
            };
            if [empty, foreign].iter().any(|answer| text_at(answer, "/error/kind").is_empty()) {
                self.record.lock().violations.push((NO_REFUSAL, format!("a batch got {batch}")));
            }
            if text_at(single, "/stored").starts_with("linked@") {
                self.note_event(&name, &[(&name, GERMANY)]);
            }
            if text_at(regular, "/stored").starts_with("linked@") {
                self.note_event(&own_item(0), &[("regular", GERMANY)]);
            }
        }
        Some(())
    }

    /// Ends the move of an earlier round, and releases the next user. So a release must outlast all that lies between.
    pub(super) async fn move_by_keys(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let name_ids = |round| ["leaver", "arrival"].map(|role| format!("{role}-{round}"));
        let released_round = self.record.lock().released_round;
        if let Some(earlier) = released_round {
            let [former_id, new_id] = name_ids(earlier);
            let arrival = self.open_backend(Some(&new_id), GERMANY, dice).await?;
            let moved =
                self.demand(&arrival, Route::MoveHome, "", json!({"from": TEXAS.place})).await?;
            if moved.get("done") == Some(&Value::Bool(true)) {
                self.note_event(&former_id, &[(&new_id, GERMANY)]);
            }
            self.record.lock().released_round = None;
        }

        let [former_id, new_id] = name_ids(round);
        let leaver = self.open_backend(Some(&former_id), TEXAS, dice).await?;
        // Her event comes from a guest, so the move follows a merge.
        let guest_id = format!("leaver-guest-{round}");
        let guest = self.user(&guest_id, TEXAS);
        self.grant_consent(&[&leaver, &guest, &self.user(&new_id, GERMANY)]).await?;
        self.like_item(&guest, pick_name(dice), &former_id).await?;
        let merged = self.demand(&leaver, Route::Merge, "", json!({"token": guest.bearer})).await?;
        if !text_at(&merged, "/left_behind").is_empty() {
            return None;
        }

        self.note_event(&former_id, &[(&former_id, TEXAS), (&new_id, GERMANY)]);
        let release = json!({"to": GERMANY.place, "new_id": new_id});
        self.demand(&leaver, Route::MoveHome, "", release).await?;
        self.record.lock().released_round = Some(round);
        Some(())
    }
}
