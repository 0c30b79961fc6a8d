//! Sends more requests than the cluster can answer, at fixed times (open loop). Admitted requests must stay fast. The
//! others must get a 429 at once, with the time after which to try again. Memory must not grow with the load.

use std::time::Duration;

use bailiwick_tests::wait::percentile;

use super::cluster::PinnedCluster;
use super::generator::{
    LoadResult, duration_to_ms, raise_priority, run_closed_loop, run_open_loop,
};
use crate::ChaosError;
use crate::report::ScenarioReport;

/// The clients that send requests without a pause. Their throughput is the capacity.
const CLIENT_COUNT: usize = 16;
/// The duration of the two measurements: of the capacity, and of the latency without load.
const MEASURE_TIME: Duration = Duration::from_secs(4);
/// The admission limit may need this long to adapt.
const WARMUP_TIME: Duration = Duration::from_secs(2);
/// The loads, as multiples of the capacity.
const LOAD_FACTORS: [f64; 4] = [0.5, 1.0, 2.0, 5.0];
/// Below the capacity, this share of the requests must be answered.
const ANSWERED_RATIO_MIN: f64 = 0.9;
/// At twice and five times the capacity, the goodput must be at least this share of the capacity.
const GOODPUT_RATIO_MIN: f64 = 0.7;
/// A light load at fixed times, as a share of the capacity. It is reported for comparison only. A client that
/// waits for each answer sends nothing while a node stalls, so its p99 leaves out most stalls (coordinated omission).
const QUIET_LOAD: f64 = 0.1;
/// The highest p99 of admitted requests, as a multiple of a single client's p99.
const LATENCY_RATIO_MAX: f64 = 2.0;
/// The share by which memory may grow.
const MEMORY_GROWTH_MAX: f64 = 0.25;

/// The arguments of `bailiwick-chaos overload`.
#[derive(Debug, Clone, clap::Args)]
pub struct OverloadArgs {
    /// Seconds at each load.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub seconds: u64,
}

/// Measures the capacity and the latency without load. Then sends requests at half the capacity, at the capacity, and
/// at two and five times the capacity.
///
/// # Errors
/// [`ChaosError`] if no cluster can be started.
pub async fn run(args: &OverloadArgs) -> Result<ScenarioReport, ChaosError> {
    let mut run = ScenarioReport::new("overload", 0);
    let cluster = PinnedCluster::start(&mut run).await?;
    run.notes.push(raise_priority());
    let client = cluster.user().client_at("eu");
    run_closed_loop(&client, CLIENT_COUNT, WARMUP_TIME).await;
    let single = run_closed_loop(&client, 1, MEASURE_TIME).await;
    if single.is_empty() {
        run.record_fault(0, 0, vec!["a single client gets no answer".to_owned()]);
        return Ok(run);
    }
    let busy = run_closed_loop(&client, CLIENT_COUNT, MEASURE_TIME).await;
    let capacity = busy.len() as f64 / MEASURE_TIME.as_secs_f64();
    run.notes.push(format!(
        "without a pause, one client: p50 {:.2} ms, p99 {:.2} ms; {CLIENT_COUNT} clients: {capacity:.0} a second",
        duration_to_ms(percentile(&single, 50)),
        duration_to_ms(percentile(&single, 99))
    ));
    let before = cluster.sum_resident_bytes();
    let (mut quiet, mut results) = (Vec::new(), Vec::new());
    for load in LOAD_FACTORS {
        // The speed of a shared machine drifts, so quiet times lie between the loads.
        quiet.extend(run_open_loop(&client, QUIET_LOAD * capacity, MEASURE_TIME).await?.admitted);
        run_open_loop(&client, load * capacity, WARMUP_TIME).await?;
        results.push((
            load,
            run_open_loop(&client, load * capacity, Duration::from_secs(args.seconds)).await?,
        ));
    }
    let [quiet_p50, quiet_p99] = [50, 99].map(|percent| percentile(&quiet, percent));
    run.notes.push(format!(
        "quiet: p50 {:.2} ms, p99 {:.2} ms",
        duration_to_ms(quiet_p50),
        duration_to_ms(quiet_p99)
    ));
    let (mut asked, mut found) = (0, Vec::new());
    for (load, result) in results {
        asked += result.asked;
        run.notes.push(format!("{load:.1} x capacity: {}", result.summarize()));
        found.extend(result.find_violations(load, capacity, percentile(&single, 99)));
    }
    let after = cluster.sum_resident_bytes();
    run.notes.push(format!(
        "memory of all processes: {} MiB before, {} after",
        before >> 20,
        after >> 20
    ));
    if after as f64 > before as f64 * (1.0 + MEMORY_GROWTH_MAX) {
        found.push("memory grew with the load".to_owned());
    }
    run.record_fault(0, asked as u64, found);
    Ok(run)
}

impl LoadResult {
    fn find_violations(&self, load: f64, capacity: f64, single_p99: Duration) -> Vec<String> {
        let mut found = Vec::new();
        let mut hold = |holds: bool, what: String| {
            if !holds {
                found.push(format!("at {load:.1} x capacity {what}"));
            }
        };
        let due = capacity * (load * ANSWERED_RATIO_MIN).min(GOODPUT_RATIO_MIN);
        hold(self.goodput() >= due, format!("goodput is {:.0}/s", self.goodput()));
        if let Some(first) = self.errors.first() {
            hold(false, format!("{} requests failed, the first with: {first}", self.errors.len()));
        }
        hold(
            self.without_retry_after == 0,
            format!("{} were shed without a delay", self.without_retry_after),
        );
        if let Some(p99) = (!self.admitted.is_empty()).then(|| percentile(&self.admitted, 99)) {
            let bound = single_p99.mul_f64(LATENCY_RATIO_MAX);
            hold(
                p99 <= bound,
                format!("p99 is {:.2} ms, over {:.2}", duration_to_ms(p99), duration_to_ms(bound)),
            );
        }
        found
    }
}
