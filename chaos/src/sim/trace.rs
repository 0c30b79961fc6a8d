//! The trace of a simulation: each line is one thing that happened, with its virtual time. The same seed must give
//! the same bytes.

use std::fmt::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

/// The number of lines that [`SimTrace::last_lines`] returns.
const LAST_LINES: usize = 40;

/// The trace of one run. Clones share it.
#[derive(Clone)]
pub struct SimTrace(Arc<Mutex<TraceInner>>);

struct TraceInner {
    began: Instant,
    root: String,
    text: String,
}

impl SimTrace {
    /// Creates a trace that begins now. It omits `root` from its lines, because the folder has another name in every
    /// run.
    pub fn new(root: &Path) -> Self {
        let began = Instant::now();
        let root = root.display().to_string();
        Self(Arc::new(Mutex::new(TraceInner { began, root, text: String::new() })))
    }

    /// Adds a line.
    pub fn add_line(&self, what: impl fmt::Display) {
        let mut inner = self.0.lock();
        let at = inner.began.elapsed().as_micros();
        let what = what.to_string().replace(&inner.root, "");
        // Writing to a string does not fail.
        let _ = writeln!(inner.text, "{at:>10} {what}");
    }

    /// Returns the virtual time since the start, in microseconds.
    pub fn now_us(&self) -> u64 {
        u64::try_from(self.0.lock().began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the whole trace.
    pub fn text(&self) -> String {
        self.0.lock().text.clone()
    }

    /// Returns the last lines. They help to find out why a run did not finish.
    pub fn last_lines(&self) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        lines.get(lines.len().saturating_sub(LAST_LINES)..).unwrap_or_default().join("\n")
    }

    /// Returns the first eight bytes of the trace's SHA-256, in hexadecimal.
    pub fn digest(&self) -> String {
        short_hex(&Sha256::digest(self.0.lock().text.as_bytes()))
    }
}

/// Returns the first eight bytes, in hexadecimal.
pub fn short_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes.get(..8).unwrap_or(bytes))
}
