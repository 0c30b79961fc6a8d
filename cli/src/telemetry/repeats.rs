//! Counts warnings and errors that repeat, so that the first one stays visible.
//!
//! Lines are of one kind if they come from one place in the code, and differ only in their numbers.

use std::collections::{BTreeMap, HashMap};
use std::fmt::{Debug, Write as _};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::marker_watch::LOG_WATCH;
use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::field::Field;
use tracing::{Event, Level};
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};

const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);
const SUMMARY_TARGET: &str = "bailiwick::repeats";
/// The lines of a kind that are written. The next ones are counted, until an interval has none.
const WRITTEN_LINES_MAX: u32 = 2;
/// Further kinds from one place count as one. A stranger chooses the words of a failed handshake.
const KINDS_PER_PLACE_MAX: usize = 32;

#[derive(Default)]
struct RepeatedLine {
    written_count: u32,
    withheld_count: u64,
    last_text: String,
    is_error: bool,
}

/// The lines of one place, by their text without digits.
type LineKinds = BTreeMap<String, RepeatedLine>;

/// The counts of repeated lines.
#[derive(Clone, Default)]
pub(super) struct RepeatCounter(Arc<Mutex<HashMap<Identifier, LineKinds>>>);

fn event_to_text(event: &Event<'_>) -> String {
    let mut text = format!("{}:", event.metadata().target());
    event.record(&mut |field: &Field, value: &dyn Debug| {
        let _ = match field.name() {
            "message" => write!(text, " {value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
    });
    text
}

impl RepeatCounter {
    /// Logs the counts once a minute. The log outlives each runtime, so it has a thread of its own.
    pub(super) fn start_summaries(&self) -> std::io::Result<()> {
        let counter = self.clone();
        let summarize = move || {
            loop {
                std::thread::sleep(SUMMARY_INTERVAL);
                counter.log_summary();
            }
        };
        std::thread::Builder::new().name("log-repeats".into()).spawn(summarize).map(drop)
    }

    /// Logs the last line of each kind that was withheld, with their number. Forgets the other kinds.
    pub(super) fn log_summary(&self) {
        let mut due = Vec::new();
        for kinds in self.0.lock().values_mut() {
            kinds.retain(|_, line| line.withheld_count > 0);
            for line in kinds.values_mut() {
                due.push(std::mem::take(line));
                line.written_count = WRITTEN_LINES_MAX;
            }
        }
        for RepeatedLine { withheld_count: repeats, last_text, is_error, .. } in due {
            if is_error {
                tracing::error!(target: SUMMARY_TARGET, repeats, "{last_text}");
            } else {
                tracing::warn!(target: SUMMARY_TARGET, repeats, "{last_text}");
            }
        }
    }

    /// Counts an event, and returns whether its line is written.
    fn admit_event(&self, event: &Event<'_>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::WARN || metadata.target() == SUMMARY_TARGET {
            return true;
        }
        let text = event_to_text(event);
        let mut kind = text.replace(|letter: char| letter.is_ascii_digit(), "");
        let mut places = self.0.lock();
        let kinds = places.entry(metadata.callsite()).or_default();
        if kinds.len() >= KINDS_PER_PLACE_MAX && !kinds.contains_key(&kind) {
            kind.clear();
        }
        let line = kinds.entry(kind).or_default();
        if line.written_count < WRITTEN_LINES_MAX {
            line.written_count += 1;
            return true;
        }
        // An audit must also find a leak whose line is only counted this time.
        LOG_WATCH.observe(text.as_bytes());
        line.withheld_count += 1;
        line.last_text = text;
        line.is_error = *metadata.level() == Level::ERROR;
        false
    }
}

/// A format that writes nothing for a repeated line. A layer's filter that refuses single events trips a debug
/// assertion of tracing-subscriber 0.3.23.
pub(super) struct CountingFormat<F> {
    pub(super) inner: F,
    pub(super) repeats: RepeatCounter,
}

impl<N, F> FormatEvent<Registry, N> for CountingFormat<F>
where
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<Registry, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, Registry, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        if self.repeats.admit_event(event) {
            self.inner.format_event(context, writer, event)
        } else {
            Ok(())
        }
    }
}
