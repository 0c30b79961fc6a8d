//! The shop's requests. Each is repeated until its answer is final, as the clients do.

use std::time::Duration;

use bailiwick_proto::routes::{BodyKind, Operation};
use http::{StatusCode, header};
use serde_json::Value;
use tokio::time::sleep;

use super::{Shop, ShopHost, UserHome};
use crate::sim::client::SimResponse;
use crate::sim::clients::NO_REFUSAL;

pub(in crate::sim) const USER_SCOPES: &str = "recommend events person";
const STAFF_SCOPES: &str = "items:write import export policy:read policy:write policy:approve cluster:admin privacy:requests audit:read reports:read";
const RETRY_PAUSE: Duration = Duration::from_millis(400);
/// The most attempts of one request. They outlast a fault.
const ATTEMPTS_MAX: usize = 20;

/// The sender of a request, and the router that it calls.
#[derive(Clone)]
pub(in crate::sim) struct ShopCaller {
    pub(in crate::sim) edge: &'static str,
    /// A token, or a server key.
    pub(in crate::sim) bearer: String,
    /// The user whom a server key names.
    pub(in crate::sim) named_user: Option<(String, UserHome)>,
}

/// Returns whether another attempt may get another answer. A router refuses a server key until it has heard of it.
fn is_passing(status: StatusCode) -> bool {
    status.is_server_error()
        || [StatusCode::TOO_MANY_REQUESTS, StatusCode::UNAUTHORIZED].contains(&status)
}

impl ShopCaller {
    /// Builds a request. `name` fills the variable part of the path.
    pub(in crate::sim) fn build_request(
        &self,
        route: Operation,
        name: &str,
        body: &Value,
    ) -> http::Request<String> {
        let parts =
            route.path().split('/').map(|part| if part.starts_with('{') { name } else { part });
        let (kind, text) = match (route.body_kind(), body.as_array()) {
            (BodyKind::Nothing, _) => ("application/json", String::new()),
            (BodyKind::Lines, Some(lines)) => {
                ("application/x-ndjson", lines.iter().map(|line| format!("{line}\n")).collect())
            }
            _ => ("application/json", body.to_string()),
        };
        let mut request = http::Request::builder()
            .method(route.method())
            .uri(parts.collect::<Vec<_>>().join("/"))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.bearer))
            .header(header::CONTENT_TYPE, kind)
            .header(header::CONTENT_LENGTH, text.len());
        if let Some((user, home)) = &self.named_user {
            request = request
                .header("x-user", user)
                .header("x-user-home", home.place)
                .header("x-user-age-band", "18+");
        }
        request.body(text).unwrap_or_default()
    }
}

impl<H: ShopHost> Shop<H> {
    /// Returns a user at the edge of their home.
    pub(super) fn user(&self, name: &str, home: UserHome) -> ShopCaller {
        self.record.lock().users.insert((name.to_owned(), home));
        let bearer = self.host.mint_token(name, home.place, USER_SCOPES);
        ShopCaller { edge: home.domain, bearer, named_user: None }
    }

    /// Returns a member of a domain's staff, who has every right.
    pub(super) fn staff(&self, home: UserHome) -> ShopCaller {
        let bearer = self.host.mint_token("staff", home.place, STAFF_SCOPES);
        ShopCaller { edge: home.domain, bearer, named_user: None }
    }

    /// Returns the final answer. `None` if none came.
    pub(super) async fn call(
        &self,
        caller: &ShopCaller,
        route: Operation,
        name: &str,
        body: &Value,
    ) -> Option<SimResponse> {
        for _ in 0..ATTEMPTS_MAX {
            let answer = self.host.send(caller.edge, caller.build_request(route, name, body)).await;
            if !is_passing(answer.status) {
                let mut record = self.record.lock();
                record
                    .statuses
                    .entry(route.name().to_owned())
                    .or_default()
                    .insert(answer.status.as_u16());
                return Some(answer);
            }
            sleep(RETRY_PAUSE).await;
        }
        None
    }

    /// Sends a request that may clash with what is stored. Returns its answer if it succeeded.
    pub(super) async fn offer(
        &self,
        caller: &ShopCaller,
        route: Operation,
        name: &str,
        body: Value,
    ) -> Option<Value> {
        self.call(caller, route, name, &body).await?.parse_body()
    }

    /// Sends a request that nothing may refuse for good. Returns its answer, if one came.
    pub(super) async fn demand(
        &self,
        caller: &ShopCaller,
        route: Operation,
        name: &str,
        body: Value,
    ) -> Option<Value> {
        let answer = self.call(caller, route, name, &body).await?;
        if !answer.status.is_success() {
            let message =
                format!("{} {name} at {}: {}", route.name(), caller.edge, answer.summarize());
            self.record.lock().violations.push((NO_REFUSAL, message));
        }
        answer.parse_body()
    }
}

/// Returns the text at a JSON pointer, or an empty one.
pub(in crate::sim) fn text_at<'a>(answer: &'a Value, pointer: &str) -> &'a str {
    answer.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the list at a JSON pointer, or an empty one.
pub(in crate::sim) fn list_at<'a>(answer: &'a Value, pointer: &str) -> &'a [Value] {
    answer.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
