//! A test user, as an app sees one: a token, a router and the requests that the user may send.

use std::time::Duration;

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_cli_client::{ApiClient, ClientError, RawResponse};
use bailiwick_core::ids::Subject;
use bailiwick_core::policy::{AgeAssurance, AgeBand};
use bailiwick_proto::v1;
use bailiwick_proto::v1::recommendations_client::RecommendationsClient;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde_json::{Value, json};
use tonic::Request;

use crate::cluster::Cluster;
use crate::wait::eventually;

/// The header for Global Privacy Control.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GpcHeader {
    /// `Sec-GPC: 1` is sent.
    Sent,
    /// The header is not sent.
    Absent,
}

/// A user with a token.
#[derive(Debug, Clone)]
pub struct TestUser<'a> {
    cluster: &'a Cluster,
    args: TokenArgs,
    gpc: GpcHeader,
    receipt: Option<String>,
    /// The token of all requests. Without one, each request gets a new token.
    kept_token: Option<String>,
}

impl<'a> TestUser<'a> {
    /// Creates an adult with the home `home`, who uses a general app.
    pub fn new(cluster: &'a Cluster, subject: &str, home: &str) -> Self {
        Self {
            cluster,
            args: cluster.token_args(subject, home),
            gpc: GpcHeader::Absent,
            receipt: None,
            kept_token: None,
        }
    }

    /// Sets the user's age.
    #[must_use]
    pub fn with_age(mut self, age: AgeBand) -> Self {
        self.args.age = age;
        self
    }

    /// Sets how sure the age is.
    #[must_use]
    pub fn with_assurance(mut self, assurance: AgeAssurance) -> Self {
        self.args.age_assurance = Some(assurance);
        self
    }

    /// Sets the app that the user uses, for example `demo-social` or `demo-vlop`.
    #[must_use]
    pub fn with_app(mut self, client: &str) -> Self {
        client.clone_into(&mut self.args.client);
        self
    }

    /// Sets whether the user's browser sends the header for Global Privacy Control.
    #[must_use]
    pub fn with_gpc(mut self, gpc: GpcHeader) -> Self {
        self.gpc = gpc;
        self
    }

    /// Sets the consent receipt that the user's app sends with events.
    #[must_use]
    pub fn with_receipt(mut self, receipt: Option<&String>) -> Self {
        self.receipt = receipt.cloned();
        self
    }

    /// Returns the same user on a device that keeps a token from this moment.
    #[must_use]
    pub fn keep_token(&self) -> Self {
        Self { kept_token: Some(self.mint_token()), ..self.clone() }
    }

    /// Mints a token of the user.
    pub fn mint_token(&self) -> String {
        self.kept_token.clone().unwrap_or_else(|| self.cluster.mint_token(&self.args))
    }

    /// Mints a token that marks the user as a guest, as a merge needs it.
    pub fn mint_guest_token(&self) -> String {
        self.cluster.mint_token(&TokenArgs { guest: true, ..self.args.clone() })
    }

    /// Returns the domain of the user's home.
    pub fn home_domain(&self) -> String {
        self.args.home.as_str().split('-').next().unwrap_or_default().to_lowercase()
    }

    /// Returns a client of the router in domain `at`, with the user's token.
    ///
    /// # Panics
    /// If the token is not valid.
    pub fn client_at(&self, at: &str) -> ApiClient {
        let client = self.cluster.anonymous_client(at).with_token(&self.mint_token()).unwrap();
        match self.gpc {
            GpcHeader::Absent => client,
            GpcHeader::Sent => client
                .with_header(HeaderName::from_static("sec-gpc"), HeaderValue::from_static("1")),
        }
    }

    /// Requests a slate from the router in domain `at`, over HTTP. Repeats the request until home is reachable.
    ///
    /// # Panics
    /// If there is no slate.
    pub async fn recommend(
        &self,
        at: &str,
        request: &v1::RecommendRequest,
    ) -> v1::RecommendResponse {
        let client = self.client_at(at);
        retry_until_home_reachable(|| async {
            client.post("/v1/recommendations", request).await.unwrap()
        })
        .await
    }

    /// As [`TestUser::recommend`], over gRPC.
    ///
    /// # Panics
    /// If there is no slate.
    pub async fn recommend_grpc(
        &self,
        at: &str,
        request: &v1::RecommendRequest,
    ) -> v1::RecommendResponse {
        retry_until_home_reachable(|| self.recommend_grpc_once(at, request)).await
    }

    async fn recommend_grpc_once(
        &self,
        at: &str,
        request: &v1::RecommendRequest,
    ) -> v1::RecommendResponse {
        let address = self.cluster.router_url(at);
        let mut client = RecommendationsClient::connect(address).await.unwrap();
        let mut request = Request::new(request.clone());
        let token = format!("Bearer {}", self.mint_token());
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        if self.gpc == GpcHeader::Sent {
            request.metadata_mut().insert("sec-gpc", "1".parse().unwrap());
        }
        client.recommend(request).await.unwrap().into_inner()
    }

    /// Changes the user's consent or switches, at home.
    ///
    /// # Panics
    /// If the change is refused.
    pub async fn set_consent(&self, change: Value) -> v1::Consent {
        put_consent(&self.client_at(&self.home_domain()), &change).await
    }

    /// Lets a guardian consent for the user, at home.
    ///
    /// # Panics
    /// If the change is refused.
    pub async fn set_guardian_consent(&self, change: Value) -> v1::Consent {
        let guardian = format!("guardian-of-{}", self.args.sub.as_str());
        let args = TokenArgs {
            sub: Subject::new(guardian).unwrap(),
            age: AgeBand::Adult,
            scope: "guardian".into(),
            child: Some(self.args.sub.clone()),
            ..self.args.clone()
        };
        let client = self.cluster.anonymous_client(&self.home_domain());
        let client = client.with_token(&self.cluster.mint_token(&args)).unwrap();
        put_consent(&client, &change).await
    }

    /// Sends events to the router in domain `at`. The answer may have any status.
    ///
    /// # Errors
    /// A text that says why there is no answer.
    pub async fn send_events(&self, at: &str, events: &Value) -> Result<RawResponse, String> {
        let mut body = json!({ "events": events });
        if let Some(receipt) = &self.receipt {
            body["receipt"] = json!(receipt);
        }
        let body = body.to_string();
        let sent = self.client_at(at).send(Method::POST, "/v1/events", Bytes::from(body)).await;
        sent.map_err(|error| error.to_string())
    }

    /// Sends events at home until their group has them. A busy node buffers them instead.
    pub async fn store_events(&self, events: &Value) -> RawResponse {
        let look = || async {
            let raw = self.send_events(&self.home_domain(), events).await?;
            if matches!(raw.status.as_u16(), 202 | 503 | 504) {
                Err(raw.status.to_string())
            } else {
                Ok(raw)
            }
        };
        eventually("the events are stored", Duration::from_secs(60), look).await.0
    }

    /// Sends one event, which home must accept.
    ///
    /// # Panics
    /// If home does not accept it.
    pub async fn send_event(&self, id: &str, kind: &str, item: &str) -> v1::RecordEventsResponse {
        let events = json!([{ "id": id, "kind": kind, "item": item }]);
        bailiwick_cli_client::parse_response(
            &self.send_events(&self.home_domain(), &events).await.unwrap(),
        )
        .unwrap()
    }

    /// Waits until all nodes at home have the user's writes so far. A read without a revision may be a second behind.
    ///
    /// # Panics
    /// If a node stays behind.
    pub async fn await_replicas(&self) {
        // An export asks the leader. So its revision also covers the age, which is stored after a consent.
        let (export, _) = eventually("the export", Duration::from_secs(60), || self.export()).await;
        let revision = export.consent.unwrap().revision.unwrap();
        let nodes = self.cluster.node_names_in(&self.home_domain());
        self.cluster.await_revision(&nodes, &revision).await;
    }

    /// Returns everything that is stored about the user.
    ///
    /// # Errors
    /// A text that says why there is no answer.
    pub async fn export(&self) -> Result<v1::ExportResponse, String> {
        let answer = self.client_at(&self.home_domain()).get("/v1/me/export").await;
        answer.map_err(|error| error.to_string())
    }
}

/// Repeats a request until the answer no longer says that home is out of reach. On a busy machine a replica may not
/// be confirmed in time. Then the answer rightly says so.
async fn retry_until_home_reachable<F>(mut ask: impl FnMut() -> F) -> v1::RecommendResponse
where
    F: Future<Output = v1::RecommendResponse>,
{
    let look = || {
        let asked = ask();
        async {
            let answer = asked.await;
            let codes = answer.decision.iter().flat_map(|decision| &decision.reason_codes);
            if codes.into_iter().any(|code| code == "HOME_UNREACHABLE") {
                Err(decision_to_line(&answer))
            } else {
                Ok(answer)
            }
        }
    };
    eventually("home is in reach", Duration::from_secs(60), look).await.0
}

/// Writes a decision as one line, in the format of the case tables:
/// `variant,profile_read,event_store,third_party_data,reason_codes`.
pub fn decision_to_line(answer: &v1::RecommendResponse) -> String {
    let decision = answer.decision.clone().unwrap_or_default();
    let v1::Decision { variant, profile_read, event_store, third_party_data, .. } = &decision;
    let codes = decision.reason_codes.join(";");
    format!("{variant},{profile_read},{event_store},{third_party_data},{codes}")
}

/// Returns the item ids of a slate, in order.
pub fn item_ids(answer: &v1::RecommendResponse) -> Vec<&str> {
    answer.items.iter().map(|item| item.item.as_str()).collect()
}

/// Creates a request for `limit` items.
pub fn recommend_request(limit: u32) -> v1::RecommendRequest {
    v1::RecommendRequest { limit: Some(limit), ..v1::RecommendRequest::default() }
}

/// Sends a choice again after a 503, which says that nothing was stored. On a busy machine a group can lose its leader.
async fn put_consent(client: &ApiClient, change: &Value) -> v1::Consent {
    let look = || async {
        match client.put("/v1/me/consent", change).await {
            Err(error @ ClientError::Failed { status: StatusCode::SERVICE_UNAVAILABLE, .. }) => {
                Err(error.to_string())
            }
            answer => Ok(answer.unwrap()),
        }
    };
    eventually("the choice is stored", Duration::from_secs(60), look).await.0
}
