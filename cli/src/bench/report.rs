//! The report of a bench, as a table and as JSON.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::{BenchArgs, Protocol, Workload};
use crate::bench::fixture::BenchFixture;
use crate::bench::load_generator::{LatencyRecorder, LoadMeasurement};

/// The measurements of either the load or the baseline.
#[derive(Debug, Clone, Serialize)]
pub struct LatencySummary {
    /// Requests that were answered.
    pub answered: u64,
    /// Answers per second while this side was measured.
    pub per_second: f64,
    /// The median latency in milliseconds, counted from when a request was due.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The largest latency.
    pub max_ms: f64,
    /// Requests that failed, by kind.
    pub errors: BTreeMap<&'static str, u64>,
}

/// The latencies of the load divided by those of the baseline. `None` if the baseline got no answer.
#[derive(Debug, Clone, Serialize)]
pub struct LatencyRatios {
    /// The ratio of the medians.
    pub p50: Option<f64>,
    /// The ratio of the 99th percentiles.
    pub p99: Option<f64>,
    /// The ratio of the 99.9th percentiles.
    pub p999: Option<f64>,
}

/// The report of a run.
#[derive(Debug, Clone, Serialize)]
pub struct BenchReport {
    /// The router.
    pub target: String,
    /// The interface.
    pub over: Protocol,
    /// The kind of requests.
    pub workload: Workload,
    /// The scheduled requests per second.
    pub rate: u32,
    /// The seconds of load. The baseline took as long again.
    pub duration_s: u32,
    /// The seconds that the whole run took.
    pub took_s: f64,
    /// The number of users.
    pub people: usize,
    /// The number of generated items that the run added. With 0 the cluster had only its own items.
    pub items_put: u32,
    pub load: LatencySummary,
    /// The baseline: echo requests that take the same path with the same number of bytes.
    pub floor: LatencySummary,
    /// Load divided by baseline.
    pub ratios: LatencyRatios,
}

impl BenchReport {
    pub(super) fn new(args: &BenchArgs, fixture: &BenchFixture, measured: LoadMeasurement) -> Self {
        // If answers came late, both sides ran for longer than planned.
        let seconds = (measured.duration.as_secs_f64() / 2.0).max(f64::from(args.duration_s));
        let load = LatencySummary::new(&measured.load, args, seconds);
        let floor = LatencySummary::new(&measured.baseline, args, seconds);
        let over = |a: f64, b: f64| (b > 0.0).then(|| a / b);
        let ratios = LatencyRatios {
            p50: over(load.p50_ms, floor.p50_ms),
            p99: over(load.p99_ms, floor.p99_ms),
            p999: over(load.p999_ms, floor.p999_ms),
        };
        Self {
            target: fixture.address.clone(),
            over: args.over,
            workload: args.workload,
            rate: args.rate,
            duration_s: args.duration_s,
            took_s: measured.duration.as_secs_f64(),
            people: fixture.user_tokens.len(),
            items_put: args.items,
            load,
            floor,
            ratios,
        }
    }
}

impl LatencySummary {
    fn new(recorder: &LatencyRecorder, args: &BenchArgs, seconds: f64) -> Self {
        let at = |quantile| recorder.latencies_us.value_at_quantile(quantile) as f64 / 1000.0;
        let answered = recorder.latencies_us.len();
        let mut errors = recorder.errors.clone();
        let scheduled = u64::from(args.rate).saturating_mul(u64::from(args.duration_s));
        let finished = answered.saturating_add(errors.values().sum());
        if scheduled > finished {
            errors.insert("unfinished", scheduled - finished);
        }
        Self {
            answered,
            per_second: answered as f64 / seconds,
            p50_ms: at(0.5),
            p99_ms: at(0.99),
            p999_ms: at(0.999),
            max_ms: if answered == 0 { 0.0 } else { recorder.latencies_us.max() as f64 / 1000.0 },
            errors,
        }
    }
}

impl fmt::Display for BenchReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, duration_s, people, items_put, .. } = self;
        writeln!(f, "{:?} over {:?}, {}", self.workload, self.over, self.target)?;
        writeln!(f, "{rate} per second for {duration_s} s, open loop; {people} users")?;
        match items_put {
            0 => writeln!(f, "items: those that the cluster had")?,
            n => writeln!(f, "items: {n} made-up ones, and those that the cluster had")?,
        }
        writeln!(f)?;
        writeln!(
            f,
            "{:8}{:>12}{:>12}{:>12}{:>12}{:>12}",
            "", "a second", "p50 ms", "p99 ms", "p999 ms", "max ms"
        )?;
        for (name, s) in [("load", &self.load), ("baseline", &self.floor)] {
            write!(f, "{name:8}{:>12.1}{:>12.2}", s.per_second, s.p50_ms)?;
            writeln!(f, "{:>12.2}{:>12.2}{:>12.2}", s.p99_ms, s.p999_ms, s.max_ms)?;
        }
        let ratio = |r: Option<f64>| r.map_or_else(|| "-".to_owned(), |r| format!("{r:.2}x"));
        let LatencyRatios { p50, p99, p999 } = self.ratios;
        writeln!(f, "{:20}{:>12}{:>12}{:>12}", "ratio", ratio(p50), ratio(p99), ratio(p999))?;
        for (name, summary) in [("load", &self.load), ("baseline", &self.floor)] {
            for (kind, count) in &summary.errors {
                writeln!(f, "{name}: {count} {kind}")?;
            }
        }
        Ok(())
    }
}
