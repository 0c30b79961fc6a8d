//! A user's visit, with the routing of the SDKs.

use bailiwick_proto::v1;
use http::{HeaderName, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{ApiClient, ClientError};

const VISIT_LOCATION: HeaderName = HeaderName::from_static("x-visit-location");

/// A visit. It has the location that its first router has found, whichever edges its requests reach.
pub struct UserVisit {
    location: HeaderValue,
    /// The addresses to which a redirect may lead.
    edges: Vec<v1::Edge>,
}

impl UserVisit {
    /// Begins a visit at a router.
    ///
    /// # Errors
    /// [`ClientError`] if the router does not list the edges.
    pub async fn from_first_edge(first_edge: &ApiClient) -> Result<Self, ClientError> {
        let v1::ListEdgesResponse { edges, location, visit_location, .. } =
            first_edge.get("/v1/edges").await?;
        let location = HeaderValue::try_from(visit_location.unwrap_or(location))
            .map_err(|_| ClientError::InvalidHeader { what: "location" })?;
        Ok(Self { location, edges })
    }

    /// Returns the same client, which states the visit's location.
    #[must_use]
    pub fn add_location(&self, edge: &ApiClient) -> ApiClient {
        edge.with_header(VISIT_LOCATION, self.location.clone())
    }

    /// Sends `POST path` to an edge, and follows one redirect to a listed edge, with the token.
    ///
    /// # Errors
    /// [`ClientError`] of the last edge that was asked.
    pub async fn post<Q, A>(
        &self,
        edge: &ApiClient,
        path: &str,
        message: &Q,
    ) -> Result<A, ClientError>
    where
        Q: Serialize + Sync,
        A: DeserializeOwned,
    {
        let edge = self.add_location(edge);
        let answer = edge.post(path, message).await;
        if let Err(ClientError::Redirect { to }) = &answer
            && let Some(target) = self.find_target(to, path)
        {
            return edge.with_address(target)?.post(path, message).await;
        }
        answer
    }

    fn find_target(&self, redirect: &str, path: &str) -> Option<&str> {
        let mut addresses = self.edges.iter().map(|edge| edge.url.trim_end_matches('/'));
        addresses.find(|address| redirect.starts_with(&format!("{address}{path}")))
    }
}
