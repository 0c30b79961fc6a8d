//! The log of the program, and its traces. Neither holds a personal value.

mod traces;

use std::io::{IsTerminal as _, stderr};

use bailiwick_base::marker_watch::WatchedLog;
use bailiwick_net::trace::TRACE_TARGET;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tracing::Level;
use tracing_subscriber::filter::{FilterExt as _, filter_fn};
use tracing_subscriber::fmt::{self, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, Registry};

/// A call to a stopped Raft group returns an error to its caller. openraft's message about it is no cluster error.
/// It would also log each heartbeat to a dead peer, of which the mesh tells once.
const SILENCED: &str = "openraft::raft::raft_inner=off,openraft::raft::stream_append=off,\
    openraft::core::heartbeat=off,openraft::replication=error,openraft::engine::handler::replication_handler=error";

type BoxedLayer = Box<dyn Layer<Registry> + Send + Sync>;

/// The form of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// Lines for people.
    Text,
    /// One JSON object a line.
    Json,
}

/// The exporter of traces, if there is one.
pub(crate) struct Telemetry(Option<SdkTracerProvider>);

impl Telemetry {
    /// Sets up the log on standard error, with the filter of `RUST_LOG`. Call it outside any runtime.
    pub(crate) fn start(format: LogFormat, is_server: bool) -> Self {
        let level = if is_server { "info,openraft=warn" } else { "error" };
        let filter = EnvFilter::try_from_default_env()
            .unwrap_or_else(|_| EnvFilter::new(format!("{level},{SILENCED}")));
        let (provider, failure) = match traces::create_provider() {
            Ok(provider) => (provider, None),
            Err(error) => (None, Some(error)),
        };
        let mut layers = vec![create_log_layer(filter, format, || WatchedLog(stderr()))];
        layers.extend(provider.as_ref().map(traces::create_layer));
        Registry::default().with(layers).init();
        if let Some(error) = failure {
            tracing::error!(%error, "no traces are sent: check OTEL_EXPORTER_OTLP_ENDPOINT");
        }
        Self(provider)
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        // A collector that is down loses the last traces, and must not fail the stop.
        let _ =
            self.0.as_ref().map(|provider| provider.shutdown_with_timeout(traces::EXPORT_TIMEOUT));
    }
}

/// Creates the layer that writes logs. Below `info`, it takes only messages of this program's own crates.
/// Libraries log the headers of requests there, and with them the users' tokens.
fn create_log_layer(
    filter: EnvFilter,
    format: LogFormat,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> BoxedLayer {
    let is_free_of_tokens = filter_fn(|metadata| {
        *metadata.level() <= Level::INFO
            || metadata.target().starts_with("bailiwick") && metadata.target() != TRACE_TARGET
    });
    // Without a hint, libraries would prepare their messages of every level.
    let filter = filter.and(is_free_of_tokens.with_max_level_hint(Level::TRACE));
    let layer = fmt::layer().with_writer(writer);
    match format {
        LogFormat::Text => layer.with_ansi(stderr().is_terminal()).with_filter(filter).boxed(),
        LogFormat::Json => {
            layer.json().flatten_event(true).with_span_list(false).with_filter(filter).boxed()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_filter_lets_a_library_log_headers() {
        for filter in ["trace", "h2=trace,hyper=debug,bailiwick_net=trace"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let filter = EnvFilter::new(filter);
            let log = Registry::default().with(create_log_layer(
                filter,
                LogFormat::Text,
                file.reopen().unwrap(),
            ));
            tracing::subscriber::with_default(log, || {
                tracing::trace!(target: "h2::codec::framed_read", "authorization: Bearer a.b.c");
                tracing::debug!(target: "hyper::proto", "authorization: Bearer a.b.c");
                tracing::info!(target: "h2", "from a library");
                tracing::trace!(target: "bailiwick_net::mesh", "from this program");
            });
            let text = std::fs::read_to_string(file.path()).unwrap();
            assert!(
                text.contains("from a library") && text.contains("from this program"),
                "{text}"
            );
            assert!(!text.contains("Bearer"), "{text}");
        }
    }
}
