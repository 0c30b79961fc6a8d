//! The traffic of a shop's backend. Each day has the same amount and mix, so its costs should stay the same too.
//!
//! A *step* is one batch from the shop's event queue and a few single requests: two recommendations with their
//! impressions, a login, a withdrawal of consent and an erasure. *Members* have consented, and *visitors* have not.

use std::ops::Range;
use std::time::{Duration, Instant};

use bailiwick_cli_client::{ApiClient, ClientError, RetryBackoff, parse_response};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::SoakArgs;
use crate::ChaosError;

pub(super) const STEP_EVENTS: u32 = 1000;
/// Several steps run at once, so that a withdrawal meets the batches of others.
const CONCURRENT_STEPS: usize = 4;
const EVENTS_PER_MEMBER: u32 = 100;
const EVENTS_PER_VISITOR: u32 = 5;
const EVENTS_PER_ITEM: u32 = 50;
const ITEMS_MAX: u32 = 20_000;
const ITEMS_PER_UPLOAD: usize = 2000;
const TOPICS: u32 = 20;
/// The shares of a batch's entries that are of members, and that are orders.
const MEMBER_SHARE: f64 = 0.2;
const ORDER_SHARE: f64 = 0.01;
/// The share of a user's items that are of the user's topic. It gives the training something to learn.
const OWN_TOPIC_SHARE: f64 = 0.6;
/// The checks read all events of the most active members, and the batch, login and erasure of some steps.
const SAMPLED_MEMBERS: u32 = 20;
const STEPS_PER_SAMPLE: u32 = 47;
const HOME: &str = "DE";
const AGE_BAND: &str = "18+";
/// A request that a busy cluster refuses for this long ends the run.
const RETRY_TIME_MAX: Duration = Duration::from_secs(120);

/// The acknowledged requests of one day, as far as the checks need them.
#[derive(Default)]
pub(super) struct DayTraffic {
    pub(super) day: u32,
    pub(super) events: u64,
    pub(super) slowest_withdrawal: Duration,
    pub(super) linked_events: Vec<LinkedEvent>,
    pub(super) batches: Vec<Vec<v1::EventsBatchEntry>>,
    pub(super) erasures: Vec<UserErasure>,
}

/// An event that must be in its user's export until it expires.
pub(super) struct LinkedEvent {
    pub(super) user: String,
    pub(super) id: String,
}

pub(super) struct UserErasure {
    pub(super) user: String,
    pub(super) receipt_id: String,
}

impl DayTraffic {
    pub(super) fn new(day: u32) -> Self {
        Self { day, ..Self::default() }
    }

    fn add_step(&mut self, step: Self) {
        self.events += step.events;
        self.slowest_withdrawal = self.slowest_withdrawal.max(step.slowest_withdrawal);
        self.linked_events.extend(step.linked_events);
        self.batches.extend(step.batches);
        self.erasures.extend(step.erasures);
    }

    fn expect_in_export(&mut self, user: &str, events: &[v1::Event]) {
        let link = |event: &v1::Event| LinkedEvent { user: user.to_owned(), id: event.id.clone() };
        self.linked_events.extend(events.iter().map(link));
    }
}

/// The calls of a shop's backend. Each is repeated while the cluster is too busy for it.
pub(super) struct ShopBackend {
    client: ApiClient,
    seed: u64,
    members: u32,
    visitors: u32,
    items: u32,
}

impl ShopBackend {
    pub(super) fn new(client: ApiClient, args: &SoakArgs) -> Self {
        Self {
            client: client.with_header(
                HeaderName::from_static("x-request-timeout-ms"),
                HeaderValue::from_static("20000"),
            ),
            seed: args.seed,
            members: args.events / EVENTS_PER_MEMBER,
            visitors: args.events / EVENTS_PER_VISITOR,
            items: (args.events / EVENTS_PER_ITEM).min(ITEMS_MAX),
        }
    }

    pub(super) fn client(&self) -> &ApiClient {
        &self.client
    }

    pub(super) async fn put_items(&self) -> Result<(), ChaosError> {
        let build_item = |number| v1::Item {
            item: name_item(number),
            title: format!("Item {number} of topic{}", number % TOPICS),
            category: vec![format!("topic{}", number % TOPICS)],
            ..v1::Item::default()
        };
        let items: Vec<_> = (0..self.items).map(build_item).collect();
        for part in items.chunks(ITEMS_PER_UPLOAD) {
            let answer = retry(async || self.client.put_items(part).await).await?;
            if let Some(refused) = answer.errors.first() {
                return Err(ChaosError::WrongAnswer(refused.error.clone()));
            }
        }
        Ok(())
    }

    pub(super) async fn grant_consent_of_members(&self, day: u32) -> Result<(), ChaosError> {
        let grant = async |number| self.put_consent(&name_member(day, number), "granted").await;
        let grants = stream::iter(0..self.members).map(grant);
        grants.buffer_unordered(CONCURRENT_STEPS).try_collect().await
    }

    /// Sends the steps with these numbers, and adds them to the day's `traffic`.
    pub(super) async fn send_steps(
        &self,
        numbers: Range<u32>,
        traffic: &mut DayTraffic,
    ) -> Result<(), ChaosError> {
        let day = traffic.day;
        let steps = stream::iter(numbers).map(|number| TrafficStep::new(self, day, number).send());
        let mut steps = steps.buffer_unordered(CONCURRENT_STEPS);
        while let Some(step) = steps.try_next().await? {
            traffic.add_step(step);
        }
        Ok(())
    }

    /// Sends a request in the name of a user.
    pub(super) async fn call<A: serde::de::DeserializeOwned>(
        &self,
        user: &str,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<A, ChaosError> {
        let mut client = self.client.clone();
        for (name, value) in
            [("x-user", user), ("x-user-home", HOME), ("x-user-age-band", AGE_BAND)]
        {
            let value = value.parse().map_err(|_| ClientError::InvalidHeader { what: name })?;
            client = client.with_header(HeaderName::from_static(name), value);
        }
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        retry(async || parse_response(&client.send(method.clone(), path, body.clone()).await?))
            .await
    }

    pub(super) async fn create_token(&self, guest: &str) -> Result<v1::UserToken, ChaosError> {
        self.call(guest, Method::POST, "/v1/tokens", Some(json!({"guest": true}))).await
    }

    async fn put_consent(&self, user: &str, consent: &str) -> Result<(), ChaosError> {
        let body = Some(json!({"consent": consent}));
        self.call::<v1::Consent>(user, Method::PUT, "/v1/me/consent", body).await.map(drop)
    }

    async fn send_events(&self, user: &str, events: &[v1::Event]) -> Result<(), ChaosError> {
        let body = Some(json!({"events": events}));
        require_all_taken(&self.call(user, Method::POST, "/v1/events", body).await?, events.len())
    }

    /// Sends a batch, and then its failed entries until each is acknowledged. Returns the acknowledgments.
    pub(super) async fn send_batch(
        &self,
        entries: Vec<v1::EventsBatchEntry>,
    ) -> Result<Vec<v1::RecordEventsResponse>, ChaosError> {
        let mut batch = v1::RecordEventsBatchRequest { requests: entries };
        let mut acknowledgments = Vec::new();
        let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
        loop {
            let v1::RecordEventsBatchResponse { answers } =
                retry(async || self.client.post("/v1/events/batch", &batch).await).await?;
            if answers.len() != batch.requests.len() {
                return Err(ChaosError::WrongAnswer("a batch lacks some answers".to_owned()));
            }

            let mut last_error = None;
            for (entry, answer) in std::mem::take(&mut batch.requests).into_iter().zip(answers) {
                if let Some(error) = answer.error {
                    last_error = Some(error);
                    batch.requests.push(entry);
                } else {
                    let sent = entry.request.map_or(0, |request| request.events.len());
                    require_all_taken(&answer, sent)?;
                    acknowledgments.push(answer);
                }
            }
            let Some(error) = last_error else { return Ok(acknowledgments) };
            backoff.wait_for_retry(batch_error_to_client_error(error)).await?;
        }
    }
}

/// One step. Its choices depend only on the seed, the day and its number.
struct TrafficStep<'a> {
    shop: &'a ShopBackend,
    rng: ChaCha8Rng,
    /// The step's place in its day.
    number: u32,
    /// The text that makes the step's ids unique.
    name: String,
    is_sampled: bool,
    traffic: DayTraffic,
}

impl<'a> TrafficStep<'a> {
    fn new(shop: &'a ShopBackend, day: u32, number: u32) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(shop.seed);
        rng.set_stream((u64::from(day) << 32) | u64::from(number));
        Self {
            shop,
            rng,
            number,
            name: format!("{day}-{number}"),
            is_sampled: number.is_multiple_of(STEPS_PER_SAMPLE),
            traffic: DayTraffic::new(day),
        }
    }

    async fn send(mut self) -> Result<DayTraffic, ChaosError> {
        for is_member in [true, false] {
            let user = self.draw_user(is_member);
            self.show_recommendations(&user).await?;
        }
        self.log_in().await?;
        self.withdraw_consent().await?;
        self.erase_user().await?;

        let mut entries = Vec::new();
        while self.traffic.events < STEP_EVENTS.into() {
            entries.push(self.draw_entry());
        }
        if self.is_sampled {
            self.traffic.batches.push(entries.clone());
        }
        self.shop.send_batch(entries).await?;
        Ok(self.traffic)
    }

    /// Asks for recommendations, and reports their impressions and a click on the first.
    async fn show_recommendations(&mut self, user: &ShopUser) -> Result<(), ChaosError> {
        let body = Some(json!({"limit": 10}));
        let answer: v1::RecommendResponse =
            self.shop.call(&user.name, Method::POST, "/v1/recommendations", body).await?;
        let log_id = answer.decision.map(|decision| decision.log_id);
        let impressions = answer.items.iter().zip(1..).map(|shown| ("impression", shown));
        let click = answer.items.first().map(|first| ("view", (first, 1)));
        let mut events = Vec::new();
        for (kind, (shown, position)) in impressions.chain(click) {
            let event = self.create_event(kind, shown.item.clone());
            events.push(v1::Event { log_id: log_id.clone(), position: Some(position), ..event });
        }
        // A new shop has nothing to recommend until its first items are popular.
        if events.is_empty() {
            return Ok(());
        }
        if user.is_sampled {
            self.traffic.expect_in_export(&user.name, &events);
        }
        self.shop.send_events(&user.name, &events).await
    }

    /// Lets a new user consent and view an item. Returns that event.
    async fn start_history(&mut self, user: &str) -> Result<v1::Event, ChaosError> {
        let item = self.draw_item(0);
        let view = self.create_event("view", item);
        self.shop.put_consent(user, "granted").await?;
        self.shop.send_events(user, std::slice::from_ref(&view)).await?;
        Ok(view)
    }

    async fn log_in(&mut self) -> Result<(), ChaosError> {
        let guest = format!("guest-{}", self.name);
        let account = format!("account-{}", self.name);
        let view = self.start_history(&guest).await?;
        self.shop.put_consent(&account, "granted").await?;
        let body = Some(json!({"token": self.shop.create_token(&guest).await?.token}));
        self.shop.call::<v1::MergeResponse>(&account, Method::POST, "/v1/me/merge", body).await?;
        if self.is_sampled {
            self.traffic.expect_in_export(&account, &[view]);
        }
        Ok(())
    }

    /// A withdrawal never expires. So the same users withdraw each day, or their records would pile up.
    async fn withdraw_consent(&mut self) -> Result<(), ChaosError> {
        let user = format!("withdrawing-{}", self.number);
        self.start_history(&user).await?;
        let began = Instant::now();
        self.shop.put_consent(&user, "withdrawn").await?;
        self.traffic.slowest_withdrawal = began.elapsed();
        Ok(())
    }

    async fn erase_user(&mut self) -> Result<(), ChaosError> {
        let user = format!("leaving-{}", self.name);
        self.start_history(&user).await?;
        let receipt: v1::ErasureReceipt =
            self.shop.call(&user, Method::DELETE, "/v1/me", None).await?;
        if self.is_sampled {
            self.traffic.erasures.push(UserErasure { user, receipt_id: receipt.id });
        }
        Ok(())
    }

    /// Draws a view, or an order of two lines.
    fn draw_entry(&mut self) -> v1::EventsBatchEntry {
        let is_member = self.rng.random_bool(MEMBER_SHARE);
        let user = self.draw_user(is_member);
        let item = self.draw_item(user.topic);
        let has_room = self.traffic.events + 2 <= STEP_EVENTS.into();
        let events = if has_room && self.rng.random_bool(ORDER_SHARE) {
            let order = format!("order-{}-{}", self.name, self.traffic.events);
            let mut items = vec![item, self.draw_item(user.topic)];
            items.dedup();
            let buy = |item| v1::Event {
                order: Some(order.clone()),
                price: Some(19.9),
                currency: Some("EUR".to_owned()),
                ..self.create_event("purchase", item)
            };
            items.into_iter().map(buy).collect()
        } else {
            vec![self.create_event("view", item)]
        };
        if user.is_sampled {
            self.traffic.expect_in_export(&user.name, &events);
        }
        v1::EventsBatchEntry {
            user: Some(user.name),
            home: Some(HOME.to_owned()),
            age_band: Some(AGE_BAND.to_owned()),
            request: Some(v1::RecordEventsRequest { events, receipt: None }),
            ..Default::default()
        }
    }

    /// Creates an event with a new id, and counts it.
    fn create_event(&mut self, kind: &str, item: String) -> v1::Event {
        self.traffic.events += 1;
        let id = format!("{}-{}", self.name, self.traffic.events);
        v1::Event { id, item, kind: kind.to_owned(), ..v1::Event::default() }
    }

    fn draw_user(&mut self, is_member: bool) -> ShopUser {
        let day = self.traffic.day;
        if is_member {
            let number = self.draw_skewed(self.shop.members);
            let is_sampled = number < SAMPLED_MEMBERS;
            ShopUser { name: name_member(day, number), topic: number % TOPICS, is_sampled }
        } else {
            let number = self.rng.random_range(0..self.shop.visitors);
            let name = format!("visitor-{day}-{number}");
            ShopUser { name, topic: number % TOPICS, is_sampled: false }
        }
    }

    fn draw_item(&mut self, topic: u32) -> String {
        if self.rng.random_bool(OWN_TOPIC_SHARE) {
            name_item(self.draw_skewed(self.shop.items / TOPICS) * TOPICS + topic)
        } else {
            name_item(self.draw_skewed(self.shop.items))
        }
    }

    /// Draws a number below `count`, and mostly a small one. Of 10,000 numbers, 0 comes 50 times as often as the mean.
    fn draw_skewed(&mut self, count: u32) -> u32 {
        let outer = self.rng.random_range(0..count);
        let inner = self.rng.random_range(0..=outer);
        self.rng.random_range(0..=inner)
    }
}

struct ShopUser {
    name: String,
    topic: u32,
    /// True if the checks read the user's export.
    is_sampled: bool,
}

/// Every second member comes each day. The others never return, so all their records must expire.
fn name_member(day: u32, number: u32) -> String {
    if number.is_multiple_of(2) {
        format!("regular-{number}")
    } else {
        format!("member-{day}-{number}")
    }
}

fn name_item(number: u32) -> String {
    format!("sku-{number:05}")
}

async fn retry<T>(call: impl AsyncFn() -> Result<T, ClientError>) -> Result<T, ChaosError> {
    let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
    loop {
        match call().await {
            Ok(answer) => return Ok(answer),
            Err(error) => backoff.wait_for_retry(error).await?,
        }
    }
}

/// A repeated request may find its events stored, so duplicates count too.
fn require_all_taken(answer: &v1::RecordEventsResponse, sent: usize) -> Result<(), ChaosError> {
    if usize::try_from(answer.accepted + answer.duplicates) == Ok(sent) {
        return Ok(());
    }
    Err(ChaosError::WrongAnswer(format!("{sent} events got {answer:?}")))
}

/// Returns the error that a single request would have got.
fn batch_error_to_client_error(error: v1::BatchError) -> ClientError {
    let kind = ErrorKind::ALL.into_iter().find(|kind| kind.as_str() == error.kind);
    let kind = kind.unwrap_or(ErrorKind::Broken);
    let status = StatusCode::from_u16(kind.http_status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    ClientError::Failed { status, failure: Failure::new(kind, error.message) }
}
