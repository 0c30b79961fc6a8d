//! Calls the router's own public API as the person who is logged in. Each call passes the same checks as one from outside.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::PackFile;
use bailiwick_ledger::PublicKey;
use bailiwick_pages::console::{PageQuery, StaffLogin, StaffView};
use bailiwick_proto::v1;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::ServiceExt as _;

use super::{Console, ConsoleError, PageResult};

pub(super) const ANSWER_BYTES_MAX: usize = 16 << 20;
pub(super) const TIMEOUT_HEADER: &str = "x-request-timeout-ms";

#[derive(Clone)]
pub(super) struct StaffCaller {
    pub(super) console: Arc<Console>,
    pub(super) login: StaffLogin,
    pub(super) token: String,
}

/// Checks an id before it becomes a part of a path.
pub(super) fn check_draft_id(id: &str) -> Result<&str, ConsoleError> {
    let is_id = id.len() == 64 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_id.then_some(id).ok_or(ConsoleError::NotFound("draft"))
}

async fn read_json<A: DeserializeOwned>(body: Body) -> Result<A, ConsoleError> {
    let body = to_bytes(body, ANSWER_BYTES_MAX).await.map_err(|_| ConsoleError::Broken)?;
    serde_json::from_slice(&body).map_err(|_| ConsoleError::Broken)
}

/// Returns the named parameters of a page as a query of the API. Empty ones are left out.
pub(super) fn select_query(query: &PageQuery, names: &[&str]) -> String {
    let named = names.iter().filter_map(|name| query.get_key_value(*name));
    let filled = named.filter(|(_, value)| !value.is_empty());
    form_urlencoded::Serializer::new(String::new()).extend_pairs(filled).finish()
}

impl StaffCaller {
    /// Returns the answer, whatever its status.
    pub(super) async fn send_request(
        &self,
        mut request: Request<Body>,
    ) -> Result<http::Response<Body>, ConsoleError> {
        let bearer = HeaderValue::try_from(format!("Bearer {}", self.token));
        request.headers_mut().insert(AUTHORIZATION, bearer.map_err(|_| ConsoleError::Broken)?);
        request.headers_mut().entry(TIMEOUT_HEADER).or_insert(HeaderValue::from_static("30000"));
        let Ok(response) = self.console.api.clone().oneshot(request).await;
        Ok(response)
    }

    /// Returns the body of a successful answer, unread.
    pub(super) async fn open_call(
        &self,
        builder: http::request::Builder,
        body: Body,
    ) -> Result<Body, ConsoleError> {
        let request = builder.body(body).map_err(|_| ConsoleError::Broken)?;
        let response = self.send_request(request).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        let failure: Value = read_json(response.into_body()).await.unwrap_or_default();
        let message = failure.pointer("/error/message").and_then(Value::as_str);
        Err(message
            .map_or(ConsoleError::Broken, |message| ConsoleError::Api(status, message.to_owned())))
    }

    pub(super) async fn call<A: DeserializeOwned>(
        &self,
        builder: http::request::Builder,
        body: Body,
    ) -> Result<A, ConsoleError> {
        read_json(self.open_call(builder, body).await?).await
    }

    /// Gets a path below `/v1/policies/`.
    pub(super) async fn fetch<A: DeserializeOwned>(&self, path: &str) -> Result<A, ConsoleError> {
        self.call(Request::get(format!("/v1/policies/{path}")), Body::empty()).await
    }

    /// Returns whether the ledger has revoked a key. The key of a person who has just joined is not in the ledger yet.
    pub(super) async fn is_key_revoked(&self, key: PublicKey) -> Result<bool, ConsoleError> {
        let status: v1::LawStatus = self.fetch("status").await?;
        let key = key.to_string();
        Ok(status.keys.iter().any(|entered| entered.revoked && entered.key == key))
    }

    pub(super) async fn fetch_cluster(&self) -> Result<v1::ClusterStatus, ConsoleError> {
        self.call(Request::get("/v1/cluster"), Body::empty()).await
    }

    pub(super) async fn fetch_learning(&self) -> Result<v1::LearningStatus, ConsoleError> {
        self.call(Request::get("/v1/learning"), Body::empty()).await
    }

    pub(super) async fn fetch_shop(&self) -> Result<v1::Shop, ConsoleError> {
        self.call(Request::get("/v1/shop"), Body::empty()).await
    }

    pub(super) async fn fetch_report(&self, query: &str) -> Result<v1::Report, ConsoleError> {
        self.call(Request::get(format!("/v1/report?{query}")), Body::empty()).await
    }

    pub(super) async fn send_statement(
        &self,
        path: &str,
        signed: &v1::SignedRequest,
    ) -> Result<Value, ConsoleError> {
        self.call(Request::post(path), serde_json::json!(signed).to_string().into()).await
    }

    pub(super) async fn fetch_view(&self) -> Result<StaffView, ConsoleError> {
        let status: v1::LawStatus = self.fetch("status").await?;
        let waiting_keys = self.console.invitations.list_waiting(&status.keys);
        // The router's law can be a second old. A person must see the change that the status calls active.
        crate::upstream::lease::renew_lease(&self.console.router).await;
        let is_feed = self.console.router.tokens.service().is_feed();
        Ok(StaffView {
            law: self.console.read_law()?,
            status,
            waiting_keys,
            login: self.login.clone(),
            is_feed,
        })
    }

    pub(super) async fn fetch_draft(&self, id: &str) -> Result<v1::PolicyDraft, ConsoleError> {
        self.fetch(&format!("drafts/{}", check_draft_id(id)?)).await
    }

    /// Gets a version of a pack. The router's law lacks one that was withdrawn, but its draft still has the file.
    pub(super) async fn fetch_pack(
        &self,
        view: &StaffView,
        pack: &Jurisdiction,
        version: u32,
    ) -> Result<PackFile, ConsoleError> {
        if let Some(file) = view.law.packs.find_pack(pack, Some(version)) {
            return Ok(file.clone());
        }
        let mut own =
            view.status.packs.iter().filter(|stored| stored.owner() == view.status.domain);
        let stored = own.find(|stored| stored.pack == pack.as_str() && stored.version == version);
        let source = match stored.and_then(|stored| stored.draft.as_ref()) {
            Some(id) => self.fetch_draft(id).await?.source.unwrap_or_default(),
            None => self.fetch::<v1::Policy>(&format!("{pack}?version={version}")).await?.source,
        };
        PackFile::parse(&source).map_err(|_| ConsoleError::NotFound("readable version"))
    }

    pub(super) async fn render(
        &self,
        page: impl FnOnce() -> String + Send + 'static,
    ) -> PageResult {
        self.console.staff_renderer.render(page).await
    }
}
