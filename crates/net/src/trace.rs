//! The spans that leave a process as traces, and their way from a router to a node.

use http::HeaderMap;
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use std::collections::HashMap;
use tonic::metadata::MetadataMap;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// The target of the spans that are exported. No other span is, and no event.
pub const TRACE_TARGET: &str = "bailiwick_trace";
/// The attributes that an exported span may keep. None tells of a user, a place or an item.
pub const ALLOWED_ATTRIBUTES: [&str; 2] = ["operation", "outcome"];

const PARENT_HEADER: &str = "traceparent";

/// Names the current span in a call, if it is part of a trace.
pub fn write_parent(metadata: &mut MetadataMap) {
    let span = Span::current();
    if span.metadata().is_none_or(|span| span.target() != TRACE_TARGET) {
        return;
    }
    let mut fields = HashMap::new();
    TraceContextPropagator::new().inject_context(&span.context(), &mut fields);
    if let Some(Ok(parent)) = fields.get(PARENT_HEADER).map(|parent| parent.parse()) {
        metadata.insert(PARENT_HEADER, parent);
    }
}

/// Opens the span of a call that names a parent. Other calls, such as probes, get none.
pub fn continue_trace(headers: &HeaderMap, method: &str) -> Span {
    let Some(Ok(parent)) = headers.get(PARENT_HEADER).map(|parent| parent.to_str()) else {
        return Span::none();
    };
    let span = tracing::trace_span!(target: TRACE_TARGET, "serve", otel.kind = "server", operation = method);
    let fields = HashMap::from([(PARENT_HEADER.to_owned(), parent.to_owned())]);
    // It fails if this process exports no traces.
    let _ = span.set_parent(TraceContextPropagator::new().extract(&fields));
    span
}
