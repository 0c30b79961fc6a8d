//! Refuses the excess of an overload before it is routed.
//!
//! At five times the capacity, most requests are refused. Routing them and writing their error would take the
//! processor from the admitted ones. So this answer is prepared once, and only copied.

use std::sync::Arc;

use axum::body::Body;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::routes::Operation;
use bytes::Bytes;
use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS};
use http::request::Parts;
use http::{HeaderValue, Response};

use super::api::has_small_body;
use super::response::HttpFailure;
use crate::admission::fairness::ClientStanding;
use crate::span::RequestGuard;
use crate::state::{NO_ROOM, RouterState, overload_failure};

/// The operations that have an adaptive limit.
const LIMITED_OPERATIONS: [Operation; 2] = [Operation::Recommend, Operation::RecordEvents];

/// The prepared answer to an HTTP request that finds no room.
pub(crate) struct EarlyRefusal {
    state: Arc<RouterState>,
    answer: Response<Bytes>,
}

impl EarlyRefusal {
    pub(crate) fn new(state: Arc<RouterState>) -> Self {
        let failure = overload_failure(NO_ROOM);
        let body = serde_json::to_vec(&failure.to_body()).unwrap_or_default();
        let mut answer = HttpFailure::from(failure).into_response().map(|_| body.into());
        // The answer does not pass the CORS layer, and a page must still be able to read it.
        for name in [ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS] {
            answer.headers_mut().insert(name, HeaderValue::from_static("*"));
        }
        Self { state, answer }
    }

    /// Returns the refusal if the request finds no room. A large body must be drained, so its route refuses it.
    pub(crate) async fn refuse_excess(
        &self,
        parts: &Parts,
        standing: ClientStanding,
    ) -> Option<Response<Body>> {
        let is_asked = |operation: &Operation| {
            parts.uri.path() == operation.path() && parts.method == operation.method()
        };
        let operation = LIMITED_OPERATIONS.into_iter().find(is_asked)?;
        if !has_small_body(parts) || self.state.wait_for_room(operation, standing).await {
            return None;
        }
        self.state.metrics.shed.inc();
        RequestGuard::begin(&self.state, operation).finish_failed(ErrorKind::Overloaded);
        Some(self.answer.clone().map(Body::from))
    }
}
