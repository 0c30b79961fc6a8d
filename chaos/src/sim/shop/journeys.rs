//! New users whose events take a known way: a merge, a move, an import, or a server key. Each event has an item of its
//! own, by which it is found again.

use std::time::Duration;

use bailiwick_proto::routes::Operation as Route;
use bailiwick_testnode::APP;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::acknowledged::AcknowledgedWrite;
use super::calls::{ShopCaller, list_at, text_at};
use super::{GERMANY, Shop, ShopHost, TEXAS, UserHome, pick_name};

/// A replica may decide by a consent that is a second old.
const CONSENT_DELAY_MAX: Duration = Duration::from_millis(1200);

fn pick_linking_home(dice: &mut ChaCha8Rng) -> UserHome {
    if dice.random() { GERMANY } else { TEXAS }
}

impl<H: ShopHost> Shop<H> {
    pub(super) async fn grant_consent(&self, users: &[&ShopCaller]) -> Option<()> {
        for user in users {
            self.demand(user, Route::PutConsent, "", json!({"consent": "granted"})).await?;
        }
        sleep(CONSENT_DELAY_MAX).await;
        Some(())
    }

    /// Records a like. `None` unless it is stored with its user.
    pub(super) async fn like_item(&self, user: &ShopCaller, id: &str, item: &str) -> Option<()> {
        let events = json!({"events": [{"id": id, "item": item, "kind": "like"}]});
        let answer = self.demand(user, Route::RecordEvents, "", events).await?;
        text_at(&answer, "/stored").starts_with("linked@").then_some(())
    }

    /// Notes that one of these users must have the event of an item.
    pub(super) fn note_event(&self, item: &str, holders: &[(&str, UserHome)]) {
        let holders = holders.iter().map(|(name, home)| ((*name).to_owned(), *home)).collect();
        self.note_write(item, AcknowledgedWrite::Event { holders });
    }

    pub(super) async fn merge_guest(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let home = pick_linking_home(dice);
        let id = pick_name(dice);
        let [account_name, guest_name] = ["account", "guest"].map(|role| format!("{role}-{round}"));
        let account = self.user(&account_name, home);
        let guest = self.user(&guest_name, home);
        self.grant_consent(&[&account, &guest]).await?;
        // Both events have one id.
        self.like_item(&account, id, &account_name).await?;
        self.note_event(&account_name, &[(&account_name, home)]);
        self.like_item(&guest, id, &guest_name).await?;
        self.note_event(&guest_name, &[(&account_name, home), (&guest_name, home)]);
        let merged =
            self.demand(&account, Route::Merge, "", json!({"token": guest.bearer})).await?;
        if text_at(&merged, "/left_behind").is_empty() {
            self.note_event(&guest_name, &[(&account_name, home)]);
        }
        Some(())
    }

    pub(super) async fn move_user(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let (from, to) = if dice.random_ratio(1, 4) { (GERMANY, TEXAS) } else { (TEXAS, GERMANY) };
        let name = format!("mover-{round}");
        let before = self.user(&name, from);
        let after = self.user(&name, to);
        self.grant_consent(&[&before, &after]).await?;
        self.like_item(&before, pick_name(dice), &name).await?;
        self.note_event(&name, &[(&name, from), (&name, to)]);
        let moved = self.demand(&after, Route::MoveHome, "", json!({"from": from.place})).await?;
        if moved.get("done") == Some(&Value::Bool(true)) {
            self.note_event(&name, &[(&name, to)]);
        }
        self.refuse_after_move(&format!("refuser-{round}")).await
    }

    /// Moves a user, whose former home then imports a withdrawal.
    async fn refuse_after_move(&self, name: &str) -> Option<()> {
        let resident = self.user(name, TEXAS);
        self.grant_consent(&[&resident]).await?;
        // The logs of releases 0.1 and 0.2 can't store a move. They take no undo either, so this waits for their upgrade.
        let undo = json!({"events": [{"id": "undo", "item": name, "kind": "undo", "of": "like"}]});
        let answer = self.demand(&resident, Route::RecordEvents, "", undo).await?;
        if text_at(&answer, "/stored").starts_with("buffer@") {
            return None;
        }

        let arrival = self.user(name, GERMANY);
        let moved =
            self.demand(&arrival, Route::MoveHome, "", json!({"from": TEXAS.place})).await?;
        if moved.get("done") != Some(&Value::Bool(true)) {
            return None;
        }

        let file = json!([{"person": name, "home": TEXAS.place, "consent": "withdrawn"}]);
        let report = self.demand(&self.staff(TEXAS), Route::ImportEvents, "", file).await?;
        if list_at(&report, "/unstored_refusals").is_empty() {
            self.note_write(name, AcknowledgedWrite::MovedRefusal { home: GERMANY });
        }
        Some(())
    }

    pub(super) async fn import_events(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let home = pick_linking_home(dice);
        let name = format!("imported-{round}");
        let user = self.user(&name, home);
        let undone = format!("undone-{round}");
        let row = |person: &str, item: &str, consent: &str| {
            json!({
                "person": person, "home": home.place, "age_band": "18+", "consent": consent, "toggle": "unset",
                "id": item, "item": item, "kind": "purchase", "order": round.to_string(),
            })
        };
        let rows = json!([row(&name, &name, "granted"), row(&name, &undone, "granted")]);
        let report = self.demand(&self.staff(home), Route::ImportEvents, "", rows).await?;
        if report.get("linked") == Some(&json!(2)) {
            self.note_event(&name, &[(&name, home)]);
            sleep(CONSENT_DELAY_MAX).await;
            let undo = json!({"events": [{"id": pick_name(dice), "item": undone, "kind": "undo", "of": "purchase"}]});
            let answer = self.demand(&user, Route::RecordEvents, "", undo).await?;
            if answer.get("undone") == Some(&json!(1)) {
                self.note_write(&undone, AcknowledgedWrite::Undo { user: (name, home) });
            }
        }
        // Some orders have no customer.
        let person = if round.is_multiple_of(2) { "" } else { pick_name(dice) };
        let order: Value = (0..3).map(|_| row(person, pick_name(dice), "none")).collect();
        self.demand(&self.staff(home), Route::ImportEvents, "", order).await.map(drop)
    }

    /// Lets a backend with a new key name a user, mint a token and ask for a batch. Every second key is revoked.
    pub(super) async fn use_server_key(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let key_name = format!("{}-key-{round}", pick_name(dice));
        let name = format!("customer-{round}");
        let key = self.host.create_key(&key_name).await?;
        let backend = ShopCaller { edge: GERMANY.domain, bearer: key.clone(), named_user: None };
        let customer = ShopCaller { named_user: Some((name.clone(), GERMANY)), ..backend.clone() };
        self.grant_consent(&[&customer]).await?;
        let minted = self.demand(&customer, Route::CreateToken, "", json!({})).await?;
        let browser =
            ShopCaller { bearer: text_at(&minted, "/token").to_owned(), ..backend.clone() };
        if self.like_item(&browser, pick_name(dice), &name).await.is_some() {
            self.note_event(&name, &[(&name, GERMANY)]);
        }
        let requests = [name.as_str(), pick_name(dice)]
            .map(|user| json!({"user": user, "home": GERMANY.place, "age_band": "18+", "request": {"limit": 3}}));
        self.demand(&backend, Route::RecommendBatch, "", json!({"requests": requests})).await?;
        let is_revoked = round.is_multiple_of(2);
        if !is_revoked || self.host.revoke_key(&key_name).await {
            self.note_write(&key_name, AcknowledgedWrite::ServerKey { key, is_revoked });
        }
        self.revoke_key_as_staff(&format!("key-of-staff-{round}")).await;
        Some(())
    }

    /// Makes a key over the public API, and revokes it. A repeated request finds the name taken.
    async fn revoke_key_as_staff(&self, name: &str) -> Option<()> {
        let staff = self.staff(GERMANY);
        let made = self
            .offer(&staff, Route::CreateServerKey, "", json!({"name": name, "client": APP}))
            .await?;
        self.offer(&staff, Route::RevokeServerKey, name, Value::Null).await?;
        let key = text_at(&made, "/secret").to_owned();
        self.note_write(name, AcknowledgedWrite::ServerKey { key, is_revoked: true });
        Some(())
    }
}
