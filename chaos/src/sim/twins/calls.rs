//! The callers of a world, and their requests.

use std::time::Duration;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::routes::Operation as Route;
use http::{StatusCode, header};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::client::SimResponse;
use crate::sim::shop::UserHome;
use crate::sim::shop::calls::{ShopCaller, USER_SCOPES, text_at};

pub(super) const SHOP_SCOPES: &str =
    "recommend events person import export privacy:requests reports:read";
pub(super) const STAFF_SCOPES: &str = "import export items:write privacy:requests audit:read policy:read policy:write policy:approve cluster:admin";
/// It keeps a request out of the millisecond of its token, and of the request before it.
const TRAVEL_TIME: Duration = Duration::from_millis(3);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const ATTEMPTS_MAX: usize = 8;
/// The words by which an erasure's report, a list and a read of the catalog say that a far node was late.
const MISSED_NODE_SIGNS: [&str; 3] = [
    r#""pending":"that domain answers""#,
    r#""key":"home_unreachable""#,
    "no leader confirmed that in time",
];

/// Returns a caller at the edge of a home. An empty token is none.
pub(super) fn token_to_caller(token: &str, home: UserHome) -> ShopCaller {
    ShopCaller { edge: home.domain, bearer: token.to_owned(), named_user: None }
}

impl TwinWorld {
    pub(super) fn log_in(&self, name: &str, home: UserHome) -> Result<ShopCaller, SimError> {
        self.log_in_with_age(name, home, AgeBand::Adult)
    }

    pub(super) fn log_in_with_age(
        &self,
        name: &str,
        home: UserHome,
        age: AgeBand,
    ) -> Result<ShopCaller, SimError> {
        let token = self.cluster.tokens.mint_now(name, home.place, USER_SCOPES, age)?;
        Ok(token_to_caller(&token, home))
    }

    pub(super) fn staff(&self, home: UserHome) -> Result<ShopCaller, SimError> {
        let token =
            self.cluster.tokens.mint_now("staff", home.place, STAFF_SCOPES, AgeBand::Adult)?;
        Ok(token_to_caller(&token, home))
    }

    /// Returns a domain's server key, which may name a user.
    pub(super) fn backend(&self, name: Option<&str>, home: UserHome) -> ShopCaller {
        let bearer = self.server_keys.get(&home).cloned().unwrap_or_default();
        ShopCaller { edge: home.domain, bearer, named_user: name.map(|it| (it.to_owned(), home)) }
    }

    /// Returns a guest, whose token the shop has minted.
    pub(super) async fn guest(&self, name: &str, home: UserHome) -> Result<ShopCaller, SimError> {
        let backend = self.backend(Some(name), home);
        let minted = self.demand(&backend, Route::CreateToken, json!({"guest": true})).await?;
        Ok(token_to_caller(text_at(&minted, "/token"), home))
    }

    /// Sends a request, and repeats it after a server's error unless the domains are cut. `name` fills the path.
    pub(super) async fn call(
        &self,
        caller: &ShopCaller,
        route: Route,
        name: &str,
        body: &Value,
    ) -> SimResponse {
        let mut answer = SimResponse::unreachable();
        let Some(router) = self.cluster.routers.get(caller.edge) else { return answer };
        for _ in 0..ATTEMPTS_MAX {
            sleep(TRAVEL_TIME).await;
            let mut request = caller.build_request(route, name, body);
            if caller.bearer.is_empty() {
                request.headers_mut().remove(header::AUTHORIZATION);
            }
            answer = router.send(request).await;
            let status = answer.status;
            let text = String::from_utf8_lossy(&answer.body);
            let line =
                format!("{}@{} {body}: {} {text}", route.name(), caller.edge, status.as_u16());
            self.cluster.trace.add_line(line);
            // Three lost packets in a row can make any call miss a far node.
            let has_missed = route == Route::ClusterStatus && text.contains("it does not answer")
                || route == Route::FindUser && text.contains(r#""unreachable":[""#)
                || MISSED_NODE_SIGNS.iter().any(|sign| text.contains(sign));
            let is_late = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            if self.is_cut() || !(is_late || has_missed) {
                break;
            }
            sleep(RETRY_PAUSE).await;
        }
        answer
    }

    /// Sends a request that may be refused. Returns its answer if it succeeded.
    pub(super) async fn offer(
        &self,
        caller: &ShopCaller,
        route: Route,
        body: Value,
    ) -> Option<Value> {
        self.call(caller, route, "", &body).await.parse_body()
    }

    /// Sends a request that must succeed.
    pub(super) async fn demand(
        &self,
        caller: &ShopCaller,
        route: Route,
        body: Value,
    ) -> Result<Value, SimError> {
        let answer = self.call(caller, route, "", &body).await;
        let refusal = || SimError::Component(format!("{}: {}", route.name(), answer.summarize()));
        answer.parse_body().ok_or_else(refusal)
    }
}
