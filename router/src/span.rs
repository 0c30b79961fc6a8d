//! The log lines, metrics and trace of a request: id, operation, outcome and duration. They never contain the user, the
//! location or the content.

use std::sync::Arc;
use std::time::Instant;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::trace::TRACE_TARGET;
use bailiwick_proto::routes::Operation;
use tracing::Span;
use tracing::field::Empty;

use crate::admission::admitted_request::AdmittedRequest;
use crate::metrics::{OperationLabels, RequestLabels};
use crate::state::RouterState;

/// Records the metrics of a request when dropped. Without an outcome, the client has given up.
pub(crate) struct RequestGuard {
    state: Arc<RouterState>,
    operation: &'static str,
    began: Instant,
    outcome: &'static str,
    /// The root of the request's trace. A client's own trace is not continued, since its id could name the user.
    pub(crate) trace: Span,
}

impl RequestGuard {
    pub(crate) fn begin(router: &Arc<RouterState>, operation: Operation) -> Self {
        router.metrics.in_flight.inc();
        let state = Arc::clone(router);
        let operation = operation.name();
        let trace = tracing::trace_span!(target: TRACE_TARGET, parent: None, "request", otel.kind = "server", operation, outcome = Empty);
        Self { state, operation, began: Instant::now(), outcome: "given_up", trace }
    }

    pub(crate) fn finish_answered(mut self, admitted: &AdmittedRequest) {
        self.outcome = "ok";
        tracing::debug!(request_id = &*admitted.request_id, operation = self.operation, "answered");
    }

    pub(crate) fn finish_redirected(mut self) {
        self.outcome = "redirect";
    }

    pub(crate) fn finish_failed(mut self, kind: ErrorKind) {
        self.outcome = kind.as_str();
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let operation = self.operation;
        let outcome = self.outcome;
        self.trace.record("outcome", outcome);
        let metrics = &self.state.metrics;
        metrics.in_flight.dec();
        metrics.requests.get_or_create(&RequestLabels { operation, outcome }).inc();
        let took = self.began.elapsed();
        let seconds = metrics.request_seconds.get_or_create(&OperationLabels { operation });
        seconds.observe(took.as_secs_f64());
        if operation == Operation::Recommend.name() {
            match outcome {
                "ok" => metrics.list_times.record_answer(took),
                "redirect" => {}
                _ => metrics.list_times.record_failure(),
            }
        }
        tracing::debug!(operation, outcome, took_us = took.as_micros(), "request");
    }
}
