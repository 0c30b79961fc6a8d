//! The HTTP side of the operations. Only those stand here whose status or body is more than their message as JSON.

mod export;

use std::sync::Arc;

use axum::body::Body;
use bailiwick_proto::address::split_edge_url;
use bailiwick_proto::routes::{HttpInput, Operation};
use bailiwick_proto::{v1, validate};
use http::header::LOCATION;
use http::{HeaderValue, Response, StatusCode};

use super::response::{HttpFailure, escape_location, to_json_response};
use crate::admission::admitted_request::AdmittedRequest;
use crate::state::RouterState;

type HttpResult = Result<Response<Body>, HttpFailure>;

impl RouterState {
    /// Answers an HTTP request. Uploads have a handler of their own, since their body is a stream.
    pub(crate) async fn answer_http(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        input: &HttpInput,
    ) -> HttpResult {
        let operation = admitted.operation;
        if operation == Operation::RecordEvents {
            return self.record_json_events(admitted, input).await;
        }
        if operation == Operation::RecordEventsBatch {
            return self.record_json_batch(admitted, input).await;
        }
        let request = operation.read_http_request(input)?;
        match operation {
            Operation::Export | Operation::ExportLocal => {
                self.stream_export(admitted, request.downcast()?).await
            }
            Operation::ExportUser => self.stream_user_export(admitted, request.downcast()?).await,
            Operation::Erase => {
                let edge = self.config.own_edge_url.clone().or_else(|| self.own_edge());
                let (_, prefix) = split_edge_url(edge.as_deref().unwrap_or_default());
                build_erasure_response(&self.erase(admitted).await?, prefix)
            }
            _ => match self.answer_request(admitted, request).await {
                Ok(answer) => to_json_response(&*answer),
                Err(failure) => Err(HttpFailure::from_coded(failure, operation)),
            },
        }
    }

    async fn record_json_events(
        &self,
        admitted: &AdmittedRequest,
        input: &HttpInput,
    ) -> HttpResult {
        let whole = admitted.operation.read_http_request(input).and_then(|it| it.downcast());
        let batch = validate::JsonEvents::recover(whole, &input.body);
        if batch.is_err() && admitted.token.is_none() {
            validate::check_guest_events(&[])?;
        }
        let batch = batch?;
        let mut response = self.record_events(admitted, &batch.request).await?;
        batch.restore_errors(&mut response);
        build_events_response(&response)
    }

    async fn record_json_batch(&self, admitted: &AdmittedRequest, input: &HttpInput) -> HttpResult {
        let whole = admitted.operation.read_http_request(input).and_then(|it| it.downcast());
        let mut batch = validate::JsonEventsBatch::recover(whole, &input.body)?;
        let request = std::mem::take(&mut batch.request);
        let mut response = self.record_events_batch(admitted, request).await?;
        batch.restore_errors(&mut response);
        to_json_response(&response)
    }
}

/// Answers 202 for events that are buffered until their Raft group is available.
fn build_events_response(answer: &v1::RecordEventsResponse) -> HttpResult {
    let mut response = to_json_response(answer)?;
    if answer.is_buffered() {
        *response.status_mut() = StatusCode::ACCEPTED;
    }
    Ok(response)
}

/// Answers 202, since the erasure continues in the background, and names the path of its progress.
/// `prefix` is the path of a proxy.
fn build_erasure_response(receipt: &v1::ErasureReceipt, prefix: &str) -> HttpResult {
    let mut response = to_json_response(receipt)?;
    *response.status_mut() = StatusCode::ACCEPTED;
    let place = escape_location(&format!("{prefix}/v1/erasures/{}", receipt.id));
    if let Ok(place) = HeaderValue::try_from(place) {
        response.headers_mut().insert(LOCATION, place);
    }
    Ok(response)
}
