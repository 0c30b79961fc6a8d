//! The metrics of the router. Labels name operations, error kinds and domains. They never name a user, an item or an
//! address.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_core::ids::DomainId;
use bailiwick_net::metrics::register_build;
use bailiwick_pages::console::{LIST_TIME_BOUNDS_MS, ListTraffic};
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use tokio::time::Instant;

/// The labels of a finished request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RequestLabels {
    pub(crate) operation: &'static str,
    /// `ok`, `redirect` or a kind of failure.
    pub(crate) outcome: &'static str,
}

/// The label of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct OperationLabels {
    pub(crate) operation: &'static str,
}

/// The label of a ranking variant, as nodes name it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct VariantLabels {
    pub(crate) variant: String,
}

/// The label of a certificate: `own`, `issuer`, `root` or `public`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct CertificateLabels {
    pub(crate) certificate: &'static str,
}

/// The labels of a call to a node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct CallLabels {
    pub(crate) domain: String,
    pub(crate) outcome: CallOutcome,
}

/// The outcome of a call to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, EncodeLabelValue)]
pub(crate) enum CallOutcome {
    /// The node answered.
    Answered,
    /// The node returned a failure.
    Refused,
    /// The node did not answer in time.
    TimedOut,
    /// The connection broke, or could not be opened.
    Lost,
}

/// The times of the lists since the start, for the console. The library's histogram can only be printed.
pub(crate) struct ListTimes {
    began: Instant,
    /// The answered lists by [`LIST_TIME_BOUNDS_MS`]. The last count has the slower ones.
    answered: [AtomicU64; LIST_TIME_BOUNDS_MS.len() + 1],
    failed: AtomicU64,
}

impl ListTimes {
    pub(crate) fn record_answer(&self, took: Duration) {
        let bucket =
            LIST_TIME_BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < took);
        if let Some(count) = self.answered.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn record_failure(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn summarize_traffic(&self) -> ListTraffic {
        ListTraffic {
            uptime: self.began.elapsed(),
            answered: self.answered.iter().map(|count| count.load(Ordering::Relaxed)).collect(),
            failed: self.failed.load(Ordering::Relaxed),
        }
    }
}

pub(crate) struct RouterMetrics {
    pub(crate) list_times: ListTimes,
    pub(crate) requests: Family<RequestLabels, Counter>,
    pub(crate) request_seconds: Family<OperationLabels, Histogram>,
    pub(crate) shed: Counter,
    pub(crate) fallbacks: Counter,
    pub(crate) variants: Family<VariantLabels, Counter>,
    pub(crate) node_calls: Family<CallLabels, Counter>,
    pub(crate) node_call_seconds: Histogram,
    pub(crate) connections: Gauge,
    pub(crate) refused_connections: Counter,
    pub(crate) in_flight: Gauge,
    pub(crate) lease_seconds: Gauge,
    pub(crate) nodes_up: Gauge,
    pub(crate) certificate_expiry: Family<CertificateLabels, Gauge>,
    pub(crate) resident_bytes: Gauge,
    pub(crate) registry: Registry,
}

/// Builds a histogram from 0.25 ms to 8 s. Each bucket bound is twice the previous one.
fn build_latency_histogram() -> Histogram {
    Histogram::new(exponential_buckets(0.000_25, 2.0, 16))
}

impl RouterMetrics {
    pub(crate) fn new(domain: &DomainId) -> Self {
        let mut metrics = Self {
            list_times: ListTimes {
                began: Instant::now(),
                answered: Default::default(),
                failed: AtomicU64::default(),
            },
            requests: Family::default(),
            request_seconds: Family::new_with_constructor(build_latency_histogram),
            shed: Counter::default(),
            fallbacks: Counter::default(),
            variants: Family::default(),
            node_calls: Family::default(),
            node_call_seconds: build_latency_histogram(),
            connections: Gauge::default(),
            refused_connections: Counter::default(),
            in_flight: Gauge::default(),
            lease_seconds: Gauge::default(),
            nodes_up: Gauge::default(),
            certificate_expiry: Family::default(),
            resident_bytes: Gauge::default(),
            registry: Registry::with_prefix("bailiwick_router"),
        };
        metrics.register();
        register_build(&mut metrics.registry, domain);
        metrics
    }

    fn register(&mut self) {
        let to = &mut self.registry;
        to.register("requests", "Requests by operation and outcome", self.requests.clone());
        let help = "Time to answer, in seconds";
        to.register("request_seconds", help, self.request_seconds.clone());
        to.register("shed", "Requests sent away before any work", self.shed.clone());
        to.register("fallbacks", "Attempts after the first", self.fallbacks.clone());
        to.register("variants", "Ranked lists by variant", self.variants.clone());
        to.register("node_calls", "Calls of nodes by domain and outcome", self.node_calls.clone());
        let help = "Time of one call of a node, in seconds";
        to.register("node_call_seconds", help, self.node_call_seconds.clone());
        to.register("connections", "Open public connections", self.connections.clone());
        let help = "Connections closed at once, since a limit was reached";
        to.register("refused_connections", help, self.refused_connections.clone());
        to.register("in_flight", "Requests under way", self.in_flight.clone());
        let help = "What is left of the lease on the packs, in seconds";
        to.register("lease_seconds", help, self.lease_seconds.clone());
        to.register("nodes_up", "Nodes that answer", self.nodes_up.clone());
        let help = "The time until a certificate ends";
        to.register("certificate_expiry_seconds", help, self.certificate_expiry.clone());
        to.register(
            "resident_memory_bytes",
            "The memory of this process",
            self.resident_bytes.clone(),
        );
    }
}
