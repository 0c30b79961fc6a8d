//! The kinds of requests whose CPU is measured. Each request excludes other items, so no answer serves twice.

use std::collections::BTreeSet;

use bailiwick_cli_client::{ApiClient, ClientError, parse_response};
use bailiwick_core::limits;
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::v1;
use http::Method;
use serde_json::{Value, json};

use crate::bench::BenchError;
use crate::bench::fixture::BenchFixture;

/// Histories, sessions and exclusions are drawn from this many pages of 100 recommended items.
const PAGES: usize = 10;
const LONG_HISTORY_EVENTS: u64 = 500;
const USUAL_HISTORY_EVENTS: u64 = 50;
const SESSION_ITEMS: u64 = 3;
const EXCLUDED_ITEMS: u64 = 3;

#[derive(Clone, Copy)]
pub(super) enum RequestMix {
    EmptyEcho,
    FullEcho,
    LongHistory,
    OtherUsers,
    Anonymous,
    Category,
    Event,
    EventAndList,
}

impl RequestMix {
    /// The first is the unit of all ratios.
    pub(super) const READS: [Self; 6] = [
        Self::EmptyEcho,
        Self::FullEcho,
        Self::LongHistory,
        Self::OtherUsers,
        Self::Anonymous,
        Self::Category,
    ];
    /// Events make the cluster build its lists again, so these come last. They differ by the first list after an event.
    pub(super) const WRITES: [Self; 2] = [Self::Event, Self::EventAndList];

    pub(super) fn describe_request(self) -> &'static str {
        match self {
            Self::EmptyEcho => "an empty echo",
            Self::FullEcho => "an echo with a list's bytes",
            Self::LongHistory => "a user with a long history",
            Self::OtherUsers => "another user and session",
            Self::Anonymous => "anonymous",
            Self::Category => "anonymous, one category",
            Self::Event => "an event",
            Self::EventAndList => "an event, then a list",
        }
    }
}

pub(super) struct RequestSource {
    anonymous: ApiClient,
    admin: ApiClient,
    /// The first has the long history.
    users: Vec<ApiClient>,
    items: Vec<String>,
    categories: Vec<String>,
    full_echo: String,
    /// Keeps the ids of events apart from those of an earlier run.
    run_id: String,
}

fn pick_from<T>(all: &[T], draws: CounterRng, number: u64) -> Option<&T> {
    all.get(draws.draw_below(number, all.len().max(1) as u64) as usize)
}

/// Returns the items of the first pages of an anonymous list, and their categories.
async fn collect_items(client: &ApiClient) -> Result<[Vec<String>; 2], ClientError> {
    let mut items = Vec::new();
    let mut categories = BTreeSet::new();
    let mut page = Value::Null;
    for _ in 0..PAGES {
        let request = json!({"limit": 100, "include": ["category"], "page": page});
        let mut list: Value = client.post("/v1/recommendations", &request).await?;
        let to_text = |value: Option<&Value>| Some(value?.as_str()?.to_owned());
        for item in list.get("items").and_then(Value::as_array).into_iter().flatten() {
            items.extend(to_text(item.get("item")));
            categories.extend(to_text(item.pointer("/attributes/category/0")));
        }
        let Some(next) = list.get_mut("next_page") else { break };
        page = next.take();
    }
    Ok([items, categories.into_iter().collect()])
}

impl RequestSource {
    /// Gives each user of the bench a history. A second run sends the same events.
    pub(super) async fn with_histories(
        client: &ApiClient,
        fixture: &BenchFixture,
    ) -> Result<Self, BenchError> {
        let [items, categories] = collect_items(client).await?;
        let users = fixture.user_tokens.iter().map(|token| client.with_token(token));
        let users: Vec<_> = users.collect::<Result<_, _>>()?;
        for (user, client) in (0..).zip(&users) {
            let count = if user == 0 { LONG_HISTORY_EVENTS } else { USUAL_HISTORY_EVENTS };
            let events: Vec<_> = (0..count)
                .map(|number| {
                    let item = pick_from(&items, CounterRng::new(user), number);
                    let kind = if number % 2 == 0 { "like" } else { "view" };
                    json!({"id": format!("history-{number}"), "item": item, "kind": kind})
                })
                .collect();
            for events in events.chunks(limits::EVENTS_MAX) {
                let _: v1::RecordEventsResponse =
                    client.post("/v1/events", &json!({"events": events})).await?;
            }
        }
        Ok(Self {
            anonymous: client.clone(),
            admin: client.with_token(&fixture.admin_token)?,
            full_echo: json!(fixture.echo_recommend).to_string(),
            run_id: fixture.run_id.clone(),
            users,
            items,
            categories,
        })
    }

    /// Sends one request of a kind.
    pub(super) async fn send_request(&self, mix: RequestMix, seed: u64) -> Result<(), ClientError> {
        if matches!(mix, RequestMix::EventAndList) {
            self.send_call(RequestMix::Event, seed).await?;
        }
        self.send_call(mix, seed).await
    }

    async fn send_call(&self, mix: RequestMix, seed: u64) -> Result<(), ClientError> {
        let (client, path, body) = self.draw_call(mix, seed);
        let answer = client.send(Method::POST, path, body.into()).await?;
        if !answer.status.is_success() {
            parse_response::<Value>(&answer)?;
        }
        Ok(())
    }

    /// Returns the caller, the path and the body of a call.
    fn draw_call(&self, mix: RequestMix, seed: u64) -> (&ApiClient, &'static str, String) {
        let draws = CounterRng::new(seed);
        let draw_items = |stream, count| {
            (0..count)
                .filter_map(|at| pick_from(&self.items, draws.derive_stream(stream), at))
                .collect::<Vec<_>>()
        };
        let exclude = draw_items(0, EXCLUDED_ITEMS);
        let other_number =
            1 + draws.draw_below(0, self.users.len().saturating_sub(1).max(1) as u64);
        let other_user = self.users.get(other_number as usize).or(self.users.first());
        let (user, body) = match mix {
            RequestMix::Event => {
                // An item of the user's history, which so keeps its length.
                let item = pick_from(
                    &self.items,
                    CounterRng::new(other_number),
                    seed % USUAL_HISTORY_EVENTS,
                );
                let id = format!("{}-{seed:x}", self.run_id);
                let body = json!({"events": [{"id": id, "item": item, "kind": "view"}]});
                return (other_user.unwrap_or(&self.anonymous), "/v1/events", body.to_string());
            }
            RequestMix::EmptyEcho => return (&self.admin, "/v1/probe", "{}".into()),
            RequestMix::FullEcho => return (&self.admin, "/v1/probe", self.full_echo.clone()),
            RequestMix::LongHistory => (self.users.first(), json!({"exclude": exclude})),
            RequestMix::OtherUsers | RequestMix::EventAndList => {
                (other_user, json!({"exclude": exclude, "session": draw_items(1, SESSION_ITEMS)}))
            }
            RequestMix::Anonymous => (None, json!({"exclude": exclude})),
            RequestMix::Category => {
                let category = pick_from(&self.categories, draws, 0);
                (None, json!({"exclude": exclude, "context": {"category": category}}))
            }
        };
        (user.unwrap_or(&self.anonymous), "/v1/recommendations", body.to_string())
    }
}
