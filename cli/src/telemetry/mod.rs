//! The log of the program, and its traces. Neither holds a personal value.

mod repeats;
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

use self::repeats::{CountingFormat, RepeatCounter};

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

/// The parts of log and traces that have something left to write at the end.
pub(crate) struct Telemetry {
    provider: Option<SdkTracerProvider>,
    repeats: RepeatCounter,
}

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
        let repeats = RepeatCounter::default();
        let mut layers =
            vec![create_log_layer(filter, repeats.clone(), format, || WatchedLog(stderr()))];
        layers.extend(provider.as_ref().map(traces::create_layer));
        Registry::default().with(layers).init();
        if let Some(error) = failure {
            tracing::error!(%error, "no traces are sent: check OTEL_EXPORTER_OTLP_ENDPOINT");
        }
        if let Err(error) = repeats.start_summaries() {
            tracing::error!(%error, "repeated lines are told only when the process ends");
        }
        Self { provider, repeats }
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        self.repeats.log_summary();
        // A collector that is down loses the last traces, and must not fail the stop.
        let _ = self
            .provider
            .as_ref()
            .map(|provider| provider.shutdown_with_timeout(traces::EXPORT_TIMEOUT));
    }
}

/// Creates the layer that writes logs. Below `info`, it takes only messages of this program's own crates.
/// Libraries log the headers of requests there, and with them the users' tokens.
fn create_log_layer(
    filter: EnvFilter,
    repeats: RepeatCounter,
    format: LogFormat,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> BoxedLayer {
    let is_free_of_tokens = filter_fn(|metadata| {
        *metadata.level() <= Level::INFO
            || metadata.target().starts_with("bailiwick") && metadata.target() != TRACE_TARGET
    });
    // Without a hint, libraries would prepare their messages of every level.
    let filter = filter.and(is_free_of_tokens.with_max_level_hint(Level::TRACE));
    let layer = fmt::layer::<Registry>().with_writer(writer);
    match format {
        LogFormat::Text => layer
            .with_ansi(stderr().is_terminal())
            .map_event_format(|inner| CountingFormat { inner, repeats })
            .with_filter(filter)
            .boxed(),
        LogFormat::Json => layer
            .json()
            .flatten_event(true)
            .with_span_list(false)
            .map_event_format(|inner| CountingFormat { inner, repeats })
            .with_filter(filter)
            .boxed(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_warning_is_counted_and_hides_no_other_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let repeats = RepeatCounter::default();
        let layer = create_log_layer(
            EnvFilter::new("info"),
            repeats.clone(),
            LogFormat::Json,
            file.reopen().unwrap(),
        );
        tracing::subscriber::with_default(Registry::default().with(vec![layer]), || {
            let warn = |cause: &str, term: u32| tracing::warn!(term, "{cause}");
            for term in 0..100 {
                warn("no vote", term);
            }
            warn("a full disk", 0);
            for _ in 0..3 {
                tracing::info!("an operator acts");
            }
            repeats.log_summary();
            warn("no vote", 100);
            repeats.log_summary();
            // A quiet minute ends the count.
            repeats.log_summary();
            warn("no vote", 101);
        });
        let text = std::fs::read_to_string(file.path()).unwrap();
        let count = |message| text.matches(message).count();
        assert_eq!(["no vote", "a full disk", "an operator acts"].map(count), [5, 1, 3], "{text}");
        assert_eq!(
            [r#""repeats":98"#, r#""repeats":1"#, r#""term":101"#].map(count),
            [1; 3],
            "{text}"
        );
    }

    #[test]
    fn no_filter_lets_a_library_log_headers() {
        for filter in ["trace", "h2=trace,hyper=debug,bailiwick_net=trace"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let filter = EnvFilter::new(filter);
            let log = Registry::default().with(create_log_layer(
                filter,
                RepeatCounter::default(),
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
