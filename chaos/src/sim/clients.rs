//! The users and the operator of a simulation. The users are at home in Germany. One of them changes consent again
//! and again, another is erased again and again. The operator writes items. The write history and the register
//! histories record the answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_proto::v1;
use futures::future::{join, join_all};
use http::{Method, StatusCode};
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::SimError;
use super::client::{SimClient, SimResponse};
use super::history::{RegisterAction, RegisterHistories, RegisterOperation};
use super::tap::CANARY_PREFIX;
use super::trace::SimTrace;
use crate::invariants::{consent_is_fresh, policy_respected};
use crate::sim::checks::{filters, floors};
use crate::sim::cluster::{ROUTERS, SimCluster};
use crate::write_history::WriteHistory;

/// The users who consent once and keep to it.
pub const CONSENTING_USERS: [&str; 3] = ["ada", "ben", "cleo"];
/// The user who changes consent again and again.
pub const CONSENT_CHANGER: &str = "finn";
/// The user who is erased and comes back, again and again.
pub const ERASED_USER: &str = "ella";
/// The users whose interests are checked as registers.
pub const INTEREST_USERS: [&str; 2] = ["ida", "jan"];
/// The home of all users.
pub const HOME_JURISDICTION: &str = "EU-DE";
/// The promise that no user is refused access to their own data for good, whatever goes wrong.
pub const NO_REFUSAL: &str = "nothing is refused for good";
/// The items that are written again and again.
pub const REWRITTEN_ITEMS: [&str; 3] = ["stock-1", "stock-2", "stock-3"];
/// The number of items that are written before the faults begin.
pub const SHELF_ITEM_COUNT: u64 = 12;

/// The end of the ids of events that are past their time when they arrive.
pub const OLD_SUFFIX: &str = "-old";

const USER_SCOPES: &str = "recommend events person";
const OPERATOR_SCOPES: &str = "items:write recommend";
/// Data that home reads about a user may be this old.
const READ_STALENESS_MAX: Duration = Duration::from_secs(1);
/// This long after a change of consent, every replica knows the change, or knows that it is behind.
const CONSENT_DELAY_MAX: Duration = Duration::from_millis(1200);
/// The pause between two actions of a user, in milliseconds.
const THINK_TIME_MS: std::ops::Range<u64> = 60..420;

/// All users and the operator, with the answers that they got. Clones share them.
#[derive(Clone)]
pub struct SimWorkload {
    clients: Arc<ClientTable>,
    /// The acknowledged events, and the slates.
    pub ledger: Arc<WriteHistory>,
    /// The histories of the registers.
    pub histories: Arc<RegisterHistories>,
    trace: SimTrace,
    seed: u64,
    next_number: Arc<AtomicU64>,
    /// The events that were sent before an erasure.
    erased_event_ids: Arc<Mutex<BTreeSet<String>>>,
    stop: Arc<AtomicBool>,
}

struct ClientTable(Vec<(String, String, SimClient)>);

impl ClientTable {
    fn get(&self, user: &str, domain: &str) -> Option<&SimClient> {
        let found = self.0.iter().find(|(name, at, _)| name == user && at == domain);
        found.map(|(_, _, client)| client)
    }
}

fn create_clients(cluster: &SimCluster) -> Result<ClientTable, SimError> {
    let users =
        CONSENTING_USERS.iter().chain([&CONSENT_CHANGER, &ERASED_USER]).chain(&INTEREST_USERS);
    let everybody = users.map(|name| (*name, USER_SCOPES)).chain([("operator", OPERATOR_SCOPES)]);
    let mut clients = Vec::new();
    for (name, scopes) in everybody {
        let token = cluster.tokens.mint(name, HOME_JURISDICTION, scopes)?;
        for (domain, router) in &cluster.routers {
            clients.push((name.to_owned(), domain.clone(), SimClient::new(router, &token)));
        }
    }
    Ok(ClientTable(clients))
}

fn shelf_item_id(at: u64) -> String {
    format!("shelf-{at}")
}

/// Returns whether an item is from the users' home. Every fourth is. By chance, a slate would often have fewer of
/// them than the packs require.
fn has_local_origin(at: u64) -> bool {
    at.is_multiple_of(4)
}

fn is_local(item: &str) -> bool {
    (1..=SHELF_ITEM_COUNT).any(|at| has_local_origin(at) && shelf_item_id(at) == item)
}

impl SimWorkload {
    /// Creates the clients of all users and of the operator, at every router of the cluster.
    ///
    /// # Errors
    /// [`SimError`] if a token can't be minted.
    pub fn new(cluster: &SimCluster) -> Result<Self, SimError> {
        Ok(Self {
            clients: Arc::new(create_clients(cluster)?),
            ledger: Arc::default(),
            histories: Arc::default(),
            trace: cluster.trace.clone(),
            seed: cluster.seed,
            next_number: Arc::default(),
            erased_event_ids: Arc::default(),
            stop: Arc::default(),
        })
    }

    /// Lets all users finish what they are doing.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    fn next_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn rng_for(&self, of: &str) -> ChaCha8Rng {
        let of =
            of.bytes().fold(self.seed, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        ChaCha8Rng::seed_from_u64(of)
    }

    async fn send(
        &self,
        user: &str,
        domain: &str,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Option<SimResponse> {
        let client = self.clients.get(user, domain)?;
        let answer = client.send(method.clone(), path, body).await;
        self.trace
            .add_line(format_args!("{user}@{domain} {method} {path}: {}", answer.summarize()));
        // All users ask for their own data. Whatever goes wrong is temporary, so no refusal may be final.
        if answer.status == StatusCode::FORBIDDEN {
            let message = format!("{user} {method} {path}: {}", answer.summarize());
            self.ledger.lock_entries().broken_promises.push((NO_REFUSAL, message));
        }
        Some(answer)
    }

    /// Writes the first items, and grants the consent of the users who keep to it. Repeats each request until it
    /// succeeds.
    pub async fn load_initial_data(&self) {
        for at in 1..=SHELF_ITEM_COUNT {
            let item = json!({
                "item": shelf_item_id(at), "title": format!("Title {at}"), "category": ["drama"],
                "language": "de", "editorial_rank": at, "origin": has_local_origin(at).then_some(HOME_JURISDICTION),
            });
            while self.goes_on()
                && !self.put_item("eu", &item).await.is_some_and(|a| a.status.is_success())
            {
                sleep(CONSENT_DELAY_MAX).await;
            }
        }
        for user in CONSENTING_USERS {
            let body = json!({ "consent": "granted" });
            while self.goes_on() {
                let put = self.send(user, "eu", Method::PUT, "/v1/me/consent", &body).await;
                if put.is_some_and(|answer| answer.status.is_success()) {
                    break;
                }
                sleep(CONSENT_DELAY_MAX).await;
            }
        }
        sleep(CONSENT_DELAY_MAX).await;
    }

    async fn put_item(&self, at: &str, item: &Value) -> Option<SimResponse> {
        let client = self.clients.get("operator", at)?;
        let kind = "application/x-ndjson";
        let answer = client.send_text(Method::PUT, "/v1/items", kind, format!("{item}\n")).await;
        self.trace.add_line(format_args!("operator@{at} PUT items: {}", answer.summarize()));
        Some(answer)
    }

    /// Runs all users and the operator until [`SimWorkload::stop`].
    pub async fn run_until_stopped(&self) {
        let steady = join_all(CONSENTING_USERS.map(|user| self.simulate_user(user)));
        let twice = INTEREST_USERS.iter().flat_map(|user| [(*user, 1), (*user, 2)]);
        let registers =
            join_all(twice.map(|(user, device)| self.read_write_interests(user, device)));
        let stocking = join_all(["eu", "us"].map(|at| self.rewrite_items(at)));
        let minds = join(self.toggle_consent(), self.erase_repeatedly());
        join(join(steady, registers), join(stocking, minds)).await;
    }

    /// Sends events, some of them twice, and requests slates at home and abroad.
    async fn simulate_user(&self, user: &str) {
        let mut dice = self.rng_for(user);
        while self.goes_on() {
            sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
            match dice.random_range(0..3) {
                0 => self.request_slate(user, &mut dice).await,
                _ => self.send_event(user, &mut dice).await,
            }
        }
    }

    async fn send_event(&self, user: &str, dice: &mut ChaCha8Rng) {
        let id = format!("{CANARY_PREFIX}{}", self.next_number());
        let item = shelf_item_id(dice.random_range(1..=SHELF_ITEM_COUNT));
        let kind = ["view", "like", "play"].get(dice.random_range(0..3)).copied().unwrap_or("view");
        let event = json!({ "id": id, "item": item, "kind": kind });
        let old = json!({ "id": format!("{id}{OLD_SUFFIX}"), "item": item, "kind": kind, "at": "2001-01-01T00:00:00Z" });
        let body = json!({ "events": if dice.random_ratio(1, 4) { vec![event, old] } else { vec![event] } });
        self.ledger.mark_sent(user, &id);
        for _ in 0..dice.random_range(1..4) {
            let answer = self.send(user, "eu", Method::POST, "/v1/events", &body).await;
            if let Some(said) = answer.and_then(|a| a.parse_body::<v1::RecordEventsResponse>()) {
                self.ledger.mark_acknowledged(user, &id, &said.stored);
                // Sometimes the app misses the answer and sends the event again.
                if dice.random_ratio(3, 4) {
                    return;
                }
            }
            sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
        }
    }

    async fn request_slate(&self, user: &str, dice: &mut ChaCha8Rng) {
        let at = ROUTERS.get(dice.random_range(0..ROUTERS.len())).map_or("eu", |(_, at, _)| *at);
        let exclude = shelf_item_id(dice.random_range(1..=SHELF_ITEM_COUNT));
        let body = json!({ "limit": 5, "exclude": [exclude] });
        let Some(answer) = self.send(user, at, Method::POST, "/v1/recommendations", &body).await
        else {
            return;
        };
        let mut entries = self.ledger.lock_entries();
        match answer.parse_body::<v1::RecommendResponse>() {
            Some(slate) => {
                entries.answers += 1;
                entries
                    .broken_promises
                    .extend(policy_respected::check(at, &slate).map(|found| ("lawful", found)));
                let filtered = filters::check(&slate, 5, &[&exclude]);
                entries.broken_promises.extend(filtered.map(|found| ("filters hold", found)));
                let floors = floors::check(&slate, is_local);
                entries.broken_promises.extend(floors.map(|found| ("floors hold", found)));
                drop(entries);
                let variant = slate.decision.map(|decision| decision.variant);
                self.trace.add_line(format_args!("  {} items by {variant:?}", slate.items.len()));
            }
            None => *entries.failures.entry(answer.summarize()).or_default() += 1,
        }
    }

    /// Grants and refuses consent in turn, and requests a slate after each change.
    async fn toggle_consent(&self) {
        let mut dice = self.rng_for(CONSENT_CHANGER);
        for choice in ["granted", "refused"].into_iter().cycle() {
            let body = json!({ "consent": choice });
            loop {
                if !self.goes_on() {
                    return;
                }
                let put =
                    self.send(CONSENT_CHANGER, "eu", Method::PUT, "/v1/me/consent", &body).await;
                if put.is_some_and(|answer| answer.status.is_success()) {
                    break;
                }
                sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
            }
            sleep(CONSENT_DELAY_MAX).await;
            self.check_consent_fresh(choice).await;
        }
    }

    /// Erases a user again and again. Each time the user consents, repeats some events from before the last erasure,
    /// sends new ones, and is erased.
    async fn erase_repeatedly(&self) {
        let mut dice = self.rng_for(ERASED_USER);
        let mut past = Vec::new();
        while self.goes_on() {
            let granted = json!({ "consent": "granted" });
            self.send_until_accepted(Method::PUT, "/v1/me/consent", &granted, &mut dice).await;
            // The old events are repeated now, because without consent they would not be stored anyway.
            for body in past.iter().filter(|_| dice.random_ratio(1, 2)) {
                self.send(ERASED_USER, "eu", Method::POST, "/v1/events", body).await;
            }
            let mut sent = BTreeSet::new();
            let mut stored = Vec::new();
            for _ in 0..dice.random_range(1..5) {
                let id = format!("{CANARY_PREFIX}{}", self.next_number());
                sent.insert(id.clone());
                let item = shelf_item_id(dice.random_range(1..=SHELF_ITEM_COUNT));
                let body = json!({ "events": [{ "id": id, "item": item, "kind": "like" }] });
                let answer = self.send(ERASED_USER, "eu", Method::POST, "/v1/events", &body).await;
                let said =
                    answer.and_then(|answer| answer.parse_body::<v1::RecordEventsResponse>());
                // Only stored events are repeated later. An event that was never stored may count as new.
                if said.is_some_and(|said| said.accepted == 1 && said.stored == "linked@eu") {
                    stored.push(body);
                }
                sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
            }
            if !self.send_until_accepted(Method::DELETE, "/v1/me", &Value::Null, &mut dice).await {
                return;
            }
            self.erased_event_ids.lock().append(&mut sent);
            past = stored;
        }
    }

    /// Repeats a request until it succeeds. Returns false if the run ends first.
    async fn send_until_accepted(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        dice: &mut ChaCha8Rng,
    ) -> bool {
        while self.goes_on() {
            let answer = self.send(ERASED_USER, "eu", method.clone(), path, body).await;
            if answer.is_some_and(|answer| answer.status.is_success()) {
                return true;
            }
            sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
        }
        false
    }

    /// Returns the events that were sent before an acknowledged erasure.
    pub fn erased_event_ids(&self) -> BTreeSet<String> {
        self.erased_event_ids.lock().clone()
    }

    async fn check_consent_fresh(&self, choice: &str) {
        let body = json!({ "limit": 5 });
        let asked =
            self.send(CONSENT_CHANGER, "eu", Method::POST, "/v1/recommendations", &body).await;
        if let Some(slate) = asked.and_then(|answer| answer.parse_body::<v1::RecommendResponse>()) {
            let mut entries = self.ledger.lock_entries();
            entries.answers += 1;
            let stale = consent_is_fresh::check(choice, &slate);
            entries.broken_promises.extend(stale.map(|found| ("consent is fresh", found)));
        }
    }

    /// Writes and reads a user's interests. Another client does the same for the same user.
    async fn read_write_interests(&self, user: &str, device: u64) {
        let mut dice = self.rng_for(&format!("{user}{device}"));
        while self.goes_on() && !self.histories.is_full(user) {
            sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
            match dice.random_range(0..2) {
                0 => self.write_interest(user).await,
                _ => drop(self.read_interest(user).await),
            }
        }
    }

    async fn write_interest(&self, user: &str) {
        let value = self.next_number();
        let began = self.trace.now_us();
        let body = json!({ "categories": [format!("{CANARY_PREFIX}{value}")] });
        let answer = self.send(user, "eu", Method::PUT, "/v1/me/interests", &body).await;
        self.record_write(user, value, began, answer.as_ref());
    }

    fn record_write(
        &self,
        register: &str,
        value: u64,
        began_us: u64,
        answer: Option<&SimResponse>,
    ) {
        let Some(answer) = answer.filter(|answer| !answer.has_no_effect()) else { return };
        let ended_us = answer.status.is_success().then(|| self.trace.now_us());
        self.histories.add(
            register,
            RegisterOperation { action: RegisterAction::Write(value), began_us, ended_us },
        );
    }

    /// Reads a user's interests. Returns whether there was an answer.
    pub async fn read_interest(&self, user: &str) -> bool {
        let began = self.trace.now_us();
        let answer = self.send(user, "eu", Method::GET, "/v1/me/interests", &Value::Null).await;
        let Some(found) = answer.and_then(|answer| answer.parse_body::<Value>()) else {
            return false;
        };
        let text = found.pointer("/categories/0").and_then(Value::as_str);
        let value = text.and_then(|text| text.strip_prefix(CANARY_PREFIX)?.parse().ok());
        let stale = u64::try_from(READ_STALENESS_MAX.as_micros()).unwrap_or(u64::MAX);
        self.histories.add(
            user,
            RegisterOperation {
                action: RegisterAction::Read(value),
                began_us: began.saturating_sub(stale),
                ended_us: Some(self.trace.now_us()),
            },
        );
        true
    }

    /// Writes items, each time with a new title.
    async fn rewrite_items(&self, at: &str) {
        let mut dice = self.rng_for(at);
        while self.goes_on() {
            sleep(Duration::from_millis(dice.random_range(THINK_TIME_MS))).await;
            let Some(item) = REWRITTEN_ITEMS.get(dice.random_range(0..REWRITTEN_ITEMS.len()))
            else {
                continue;
            };
            if self.histories.is_full(item) {
                continue;
            }
            let value = self.next_number();
            let began = self.trace.now_us();
            let put = json!({ "item": item, "title": value.to_string() });
            let answer = self.put_item(at, &put).await;
            self.record_write(item, value, began, answer.as_ref());
        }
    }

    /// Reads an item at a time when every replica must have it. Returns whether there was an answer.
    pub async fn read_item(&self, item: &str, at: &str) -> bool {
        let began_us = self.trace.now_us();
        let path = format!("/v1/items/{item}");
        let answer = self.send("operator", at, Method::GET, &path, &Value::Null).await;
        let Some(answer) = answer else { return false };
        let found = answer.parse_body::<v1::Item>();
        if found.is_none() && answer.error_kind() != "not_found" {
            return false;
        }
        let value = found.and_then(|item| item.title.parse().ok());
        let ended_us = Some(self.trace.now_us());
        self.histories.add(
            item,
            RegisterOperation { action: RegisterAction::Read(value), began_us, ended_us },
        );
        true
    }

    /// Returns all stored data of a user. Repeats the request until there is an answer or `until` has passed.
    pub async fn export_user(&self, user: &str, until: Instant) -> Option<v1::ExportResponse> {
        while Instant::now() < until {
            let answer = self.send(user, "eu", Method::GET, "/v1/me/export", &Value::Null).await;
            if let Some(export) = answer.and_then(|answer| answer.parse_body()) {
                return Some(export);
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }
}
