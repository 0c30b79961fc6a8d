//! The metrics of the mesh: plain atomics that the node renders. No label contains personal data.

use std::sync::atomic::{AtomicU64, Ordering};

use bailiwick_core::error_kind::ErrorKind;

use crate::rpc::RpcMethod;

const METHOD_COUNT: usize = RpcMethod::NAMES.len();
/// The number of outcomes: `ok` and the nine error kinds.
const OUTCOME_COUNT: usize = 1 + ErrorKind::ALL.len();

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SampleType {
    /// A number that only grows.
    Counter,
    /// A number that goes up and down.
    Gauge,
}

/// One value of a metric, ready to be rendered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricSample {
    /// The metric's name, without a prefix. Names of counters end in `_total`.
    pub name: &'static str,
    /// The type of the metric.
    pub sample_type: SampleType,
    /// The names and values of the labels, each from a fixed list.
    pub labels: Vec<(&'static str, &'static str)>,
    /// The value.
    pub value: u64,
}

/// The direction of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallDirection {
    /// This process made the call.
    Out,
    /// The peer made the call.
    In,
}

/// The number of calls, by method and outcome.
type CallCounters = [[AtomicU64; OUTCOME_COUNT]; METHOD_COUNT];

/// All metrics of the mesh.
#[derive(Debug, Default)]
pub struct NetMetrics {
    pub(crate) dials: AtomicU64,
    pub(crate) dial_failures: AtomicU64,
    pub(crate) handshake_failures: AtomicU64,
    pub(crate) handshakes_shed: AtomicU64,
    pub(crate) connections_out: AtomicU64,
    pub(crate) connections_in: AtomicU64,
    pub(crate) bytes_out: AtomicU64,
    pub(crate) bytes_in: AtomicU64,
    pub(crate) frames_out: AtomicU64,
    pub(crate) frames_in: AtomicU64,
    pub(crate) placements_refused: AtomicU64,
    pub(crate) pinned_sends_refused: AtomicU64,
    pub(crate) calls_shed: AtomicU64,
    calls_out: CallCounters,
    calls_in: CallCounters,
}

pub(crate) fn add_to_counter(counter: &AtomicU64, n: usize) {
    counter.fetch_add(n as u64, Ordering::Relaxed);
}

fn outcome_name(at: usize) -> &'static str {
    match at.checked_sub(1) {
        None => "ok",
        Some(kind) => ErrorKind::ALL.get(kind).map_or("broken", |kind| kind.as_str()),
    }
}

fn outcome_ordinal(outcome: Option<ErrorKind>) -> usize {
    match outcome {
        None => 0,
        Some(kind) => {
            1 + ErrorKind::ALL.iter().position(|k| *k == kind).unwrap_or(ErrorKind::ALL.len() - 1)
        }
    }
}

/// Adds one to a gauge for as long as the guard lives.
pub(crate) struct GaugeGuard<'a>(&'a AtomicU64);

impl<'a> GaugeGuard<'a> {
    pub(crate) fn increment(gauge: &'a AtomicU64) -> Self {
        gauge.fetch_add(1, Ordering::Relaxed);
        Self(gauge)
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl NetMetrics {
    pub(crate) fn record_call(
        &self,
        direction: CallDirection,
        method: RpcMethod,
        outcome: Option<ErrorKind>,
    ) {
        let counters = match direction {
            CallDirection::Out => &self.calls_out,
            CallDirection::In => &self.calls_in,
        };
        let cell = counters.get(method.ordinal()).and_then(|row| row.get(outcome_ordinal(outcome)));
        if let Some(cell) = cell {
            add_to_counter(cell, 1);
        }
    }

    pub(crate) fn count_sent_frame(&self, bytes: usize) {
        add_to_counter(&self.frames_out, 1);
        add_to_counter(&self.bytes_out, bytes);
    }

    pub(crate) fn count_received_frame(&self, bytes: usize) {
        add_to_counter(&self.frames_in, 1);
        add_to_counter(&self.bytes_in, bytes);
    }

    /// Returns how many calls and streams were refused since the start because of their group's placement. Both sides
    /// count.
    #[must_use]
    pub fn placements_refused(&self) -> u64 {
        self.placements_refused.load(Ordering::Relaxed)
    }

    /// Returns how many pinned values were not sent to peers since the start, because their home is another domain.
    #[must_use]
    pub fn pinned_sends_refused(&self) -> u64 {
        self.pinned_sends_refused.load(Ordering::Relaxed)
    }

    /// Returns the present value of every metric. It leaves out counts of calls that are still zero.
    #[must_use]
    pub fn snapshot(&self) -> Vec<MetricSample> {
        let counters = [
            ("net_dials_total", &self.dials),
            ("net_dial_failures_total", &self.dial_failures),
            ("net_handshake_failures_total", &self.handshake_failures),
            ("net_handshakes_shed_total", &self.handshakes_shed),
            ("net_sent_bytes_total", &self.bytes_out),
            ("net_received_bytes_total", &self.bytes_in),
            ("net_sent_frames_total", &self.frames_out),
            ("net_received_frames_total", &self.frames_in),
            ("net_placements_refused_total", &self.placements_refused),
            ("net_pins_refused_total", &self.pinned_sends_refused),
            ("net_shed_total", &self.calls_shed),
        ];
        let plain = counters
            .into_iter()
            .map(|(name, cell)| load_sample(name, SampleType::Counter, Vec::new(), cell));
        let open = [("out", &self.connections_out), ("in", &self.connections_in)];
        let gauges = open.into_iter().map(|(direction, cell)| {
            load_sample("net_connections", SampleType::Gauge, vec![("direction", direction)], cell)
        });
        let mut samples: Vec<MetricSample> = plain.chain(gauges).collect();
        samples.extend(call_samples("out", &self.calls_out));
        samples.extend(call_samples("in", &self.calls_in));
        samples
    }
}

fn load_sample(
    name: &'static str,
    sample_type: SampleType,
    labels: Vec<(&'static str, &'static str)>,
    cell: &AtomicU64,
) -> MetricSample {
    MetricSample { name, sample_type, labels, value: cell.load(Ordering::Relaxed) }
}

fn call_samples(direction: &'static str, counters: &CallCounters) -> Vec<MetricSample> {
    let mut samples = Vec::new();
    for (method, row) in RpcMethod::NAMES.into_iter().zip(counters) {
        for (at, cell) in row.iter().enumerate() {
            let labels =
                vec![("direction", direction), ("lane", method), ("outcome", outcome_name(at))];
            samples.push(load_sample("net_calls_total", SampleType::Counter, labels, cell));
        }
    }
    samples.retain(|sample| sample.value > 0);
    samples
}

/// Returns the resident memory of this process. Only Linux tells it.
#[must_use]
pub fn read_resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_found_again_under_its_lane_and_outcome() {
        let metrics = NetMetrics::default();
        metrics.record_call(CallDirection::Out, RpcMethod::Vote, None);
        metrics.record_call(CallDirection::In, RpcMethod::Custom(9), Some(ErrorKind::Refused));
        let calls: Vec<_> =
            metrics.snapshot().into_iter().filter(|s| s.name == "net_calls_total").collect();
        let labels: Vec<Vec<&str>> =
            calls.iter().map(|s| s.labels.iter().map(|l| l.1).collect()).collect();
        assert_eq!(labels, [["out", "vote", "ok"], ["in", "custom", "refused"]]);
    }

    #[test]
    fn a_gauge_comes_down_again() {
        let metrics = NetMetrics::default();
        drop(GaugeGuard::increment(&metrics.connections_in));
        assert_eq!(metrics.connections_in.load(Ordering::Relaxed), 0);
    }
}
