//! Sends traces by OTLP over HTTP. The usual `OTEL_*` variables set the address, headers and sampling.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_net::trace::{ALLOWED_ATTRIBUTES, TRACE_TARGET};
use futures::FutureExt as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::WithHttpConfig as _;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::filter_fn;

use super::BoxedLayer;

pub(super) const EXPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The exporter has a thread of its own, so its client may block.
#[derive(Debug)]
struct BlockingClient(reqwest::blocking::Client);

#[tonic::async_trait]
impl HttpClient for BlockingClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let answer = self.0.execute(request.map(Vec::from).try_into()?)?;
        // The exporter decides by the status and `Retry-After` whether to try again.
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = answer.status();
        *response.headers_mut() = answer.headers().clone();
        *response.body_mut() = answer.bytes()?;
        Ok(response)
    }
}

/// Drops all that is not on the allow-list, whoever has added it to a span.
#[derive(Debug)]
struct AllowListExporter<E>(E);

/// Tells of the first failed export, and again after each success. The exporter's crate logs nothing.
fn log_outcome(outcome: &OTelSdkResult) {
    static IS_FAILING: AtomicBool = AtomicBool::new(false);
    match (IS_FAILING.swap(outcome.is_err(), Ordering::Relaxed), outcome) {
        (false, Err(error)) => tracing::warn!(%error, "traces don't reach the collector"),
        (true, Ok(())) => tracing::info!("traces reach the collector again"),
        _ => {}
    }
}

impl<E: SpanExporter> SpanExporter for AllowListExporter<E> {
    fn export(&self, mut batch: Vec<SpanData>) -> impl Future<Output = OTelSdkResult> + Send {
        for span in &mut batch {
            span.attributes
                .retain(|attribute| ALLOWED_ATTRIBUTES.contains(&attribute.key.as_str()));
            (span.events, span.links, span.status) = Default::default();
        }
        self.0.export(batch).inspect(log_outcome)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.0.set_resource(resource);
    }
}

/// Returns `None` unless the environment names a collector.
pub(super) fn create_provider() -> Result<Option<SdkTracerProvider>, Box<dyn Error>> {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    if !is_set("OTEL_EXPORTER_OTLP_ENDPOINT") && !is_set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") {
        return Ok(None);
    }
    let builder = reqwest::blocking::ClientBuilder::from(bailiwick_auth::https_client_builder());
    let client = BlockingClient(builder.timeout(EXPORT_TIMEOUT).build()?);
    let exporter =
        opentelemetry_otlp::SpanExporter::builder().with_http().with_http_client(client).build()?;
    let resource = if is_set("OTEL_SERVICE_NAME") {
        Resource::builder()
    } else {
        Resource::builder().with_service_name("bailiwick")
    };
    let provider = SdkTracerProvider::builder().with_resource(resource.build());
    Ok(Some(provider.with_batch_exporter(AllowListExporter(exporter)).build()))
}

pub(super) fn create_layer(provider: &SdkTracerProvider) -> BoxedLayer {
    let only_traces = filter_fn(|metadata| metadata.is_span() && metadata.target() == TRACE_TARGET);
    tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("bailiwick"))
        .with_filter(only_traces)
        .boxed()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[derive(Debug)]
    struct Collector(Sender<SpanData>);

    impl SpanExporter for Collector {
        async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
            for span in batch {
                self.0.send(span).unwrap();
            }
            Ok(())
        }
    }

    #[test]
    fn a_value_added_to_a_span_does_not_leave_the_process() {
        let (sender, exported) = channel();
        let provider = SdkTracerProvider::builder()
            .with_simple_exporter(AllowListExporter(Collector(sender)))
            .build();
        tracing::subscriber::with_default(
            tracing_subscriber::registry().with(create_layer(&provider)),
            || {
                let _request = tracing::trace_span!(target: TRACE_TARGET, "request", operation = "recommend", user = "alice").entered();
                tracing::error_span!("of a library", user = "alice")
                    .in_scope(|| tracing::error!("alice"));
            },
        );
        let spans: Vec<_> = exported.try_iter().collect();
        let text = format!("{spans:?}");
        assert!(
            spans.len() == 1 && text.contains("recommend") && !text.contains("alice"),
            "{text}"
        );
    }
}
