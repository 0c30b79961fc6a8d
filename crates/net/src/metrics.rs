//! The metrics of the mesh. No label contains personal data.

use std::sync::atomic::AtomicU64;

use bailiwick_base::marker_watch::MarkerWatch;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use crate::rpc::RpcMethod;

/// The number of open connections.
pub(crate) type ConnectionGauge = Gauge<u64, AtomicU64>;

/// The names and values of a metric's labels, each from a fixed list.
type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The direction of a call or connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallDirection {
    /// This process began it.
    Out,
    /// The peer began it.
    In,
}

impl CallDirection {
    fn to_label(self) -> (&'static str, &'static str) {
        match self {
            Self::Out => ("direction", "out"),
            Self::In => ("direction", "in"),
        }
    }
}

/// All metrics of the mesh.
#[derive(Debug, Default)]
pub struct NetMetrics {
    /// Sees all that this process receives, for the audit of residency.
    pub received_markers: MarkerWatch,
    pub(crate) dials: Counter,
    pub(crate) dial_failures: Counter,
    pub(crate) handshake_failures: Counter,
    pub(crate) handshakes_shed: Counter,
    pub(crate) bytes_out: Counter,
    pub(crate) bytes_in: Counter,
    pub(crate) frames_out: Counter,
    pub(crate) frames_in: Counter,
    pub(crate) placements_refused: Counter,
    pub(crate) pinned_sends_refused: Counter,
    pub(crate) calls_shed: Counter,
    connections: Family<Labels<1>, ConnectionGauge>,
    calls: Family<Labels<3>, Counter>,
}

/// Adds one to a gauge for as long as the guard lives.
pub(crate) struct GaugeGuard(ConnectionGauge);

impl GaugeGuard {
    pub(crate) fn increment(gauge: &ConnectionGauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl NetMetrics {
    /// Adds the metrics to a registry, under the prefix `net`. The encoder appends `_total` to a counter's name.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("net");
        for (name, counter, help) in [
            ("dials", &self.dials, "Connections that this node tried to open"),
            ("dial_failures", &self.dial_failures, "Dials that failed"),
            ("handshake_failures", &self.handshake_failures, "Handshakes of peers that failed"),
            ("handshakes_shed", &self.handshakes_shed, "Handshakes refused for lack of room"),
            ("sent_bytes", &self.bytes_out, "Bytes sent to peers"),
            ("received_bytes", &self.bytes_in, "Bytes received from peers"),
            ("sent_frames", &self.frames_out, "Frames sent to peers"),
            ("received_frames", &self.frames_in, "Frames received from peers"),
            (
                "placements_refused",
                &self.placements_refused,
                "Calls refused by their group's placement",
            ),
            ("pins_refused", &self.pinned_sends_refused, "Pinned values kept from other domains"),
            ("shed", &self.calls_shed, "Calls refused for lack of room"),
        ] {
            registry.register(name, help, counter.clone());
        }
        // Both directions are shown from the start. A count of calls appears with its first call.
        for direction in [CallDirection::Out, CallDirection::In] {
            self.connections(direction);
        }
        registry.register("connections", "Open connections to peers", self.connections.clone());
        registry.register("calls", "Calls, by method and outcome", self.calls.clone());
    }

    pub(crate) fn connections(&self, direction: CallDirection) -> ConnectionGauge {
        self.connections.get_or_create_owned(&[direction.to_label()])
    }

    pub(crate) fn record_call(
        &self,
        direction: CallDirection,
        method: RpcMethod,
        outcome: Option<ErrorKind>,
    ) {
        let outcome = outcome.map_or("ok", |kind| kind.as_str());
        let labels = [direction.to_label(), ("lane", method.as_str()), ("outcome", outcome)];
        self.calls.get_or_create(&labels).inc();
    }

    pub(crate) fn count_sent_frame(&self, bytes: usize) {
        self.frames_out.inc();
        self.bytes_out.inc_by(bytes as u64);
    }

    pub(crate) fn count_received_frame(&self, bytes: usize) {
        self.frames_in.inc();
        self.bytes_in.inc_by(bytes as u64);
    }

    /// Returns how many calls and streams were refused since the start because of their group's placement. Both sides
    /// count.
    pub fn placements_refused(&self) -> u64 {
        self.placements_refused.get()
    }

    /// Returns how many pinned values were not sent to peers since the start, because their home is another domain.
    pub fn pinned_sends_refused(&self) -> u64 {
        self.pinned_sends_refused.get()
    }
}

/// Adds the metric that names a process's release and domain. Alerts find the processes of a domain by it.
pub fn register_build(registry: &mut Registry, domain: &DomainId) {
    let labels =
        vec![("version", env!("CARGO_PKG_VERSION").to_owned()), ("domain", domain.to_string())];
    registry.register("build", "The release and the domain of this process", Info::new(labels));
}

/// Returns the resident memory of this process. Only Linux tells it.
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
        metrics.record_call(CallDirection::In, RpcMethod::Unknown(255), Some(ErrorKind::Refused));
        let mut registry = Registry::default();
        let mut text = String::new();
        metrics.register(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let mut calls: Vec<_> = text.lines().filter(|line| line.starts_with("net_calls")).collect();
        calls.sort_unstable();
        assert_eq!(
            calls,
            [
                r#"net_calls_total{direction="in",lane="custom",outcome="refused"} 1"#,
                r#"net_calls_total{direction="out",lane="vote",outcome="ok"} 1"#,
            ]
        );
    }

    #[test]
    fn a_gauge_comes_down_again() {
        let metrics = NetMetrics::default();
        drop(GaugeGuard::increment(&metrics.connections(CallDirection::In)));
        assert_eq!(metrics.connections(CallDirection::In).get(), 0);
    }
}
