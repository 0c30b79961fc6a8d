//! Sends more requests than the cluster can answer, at fixed times (open loop). Admitted requests must stay fast. The
//! others must get a 429 at once, with the time after which to try again. Memory must not grow with the load.
//!
//! The speed of a shared machine drifts, so the promises of speed are judged by the median of three runs. An error or
//! a lost event counts in any run.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::wait::percentile;

use super::cluster::PinnedCluster;
use super::event_writer::EventWriter;
use super::generator::{
    LoadResult, duration_to_ms, raise_priority, run_closed_loop, run_open_loop,
};
use super::promise::{LOAD_FACTORS, LoadFigures, RUNS};
use crate::ChaosError;
use crate::report::ScenarioReport;

/// The clients that send requests without a pause. Their throughput is the capacity.
const CLIENT_COUNT: usize = 16;
/// The duration of the two measurements: of the capacity, and of the latency without load.
const MEASURE_TIME: Duration = Duration::from_secs(4);
/// The admission limit may need this long to adapt.
const WARMUP_TIME: Duration = Duration::from_secs(2);
/// The share by which memory may grow within a run.
const MEMORY_GROWTH_MAX: f64 = 0.25;

/// The arguments of `bailiwick-chaos overload`.
#[derive(Debug, Clone, clap::Args)]
pub struct OverloadArgs {
    /// Seconds at each load, in each of the three runs.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub seconds: u64,
}

/// Runs three times: measures the capacity and the latency without load, then sends requests at half the capacity, at
/// the capacity, and at two and five times the capacity.
///
/// # Errors
/// [`ChaosError`] if no cluster can be started.
pub async fn run(args: &OverloadArgs) -> Result<ScenarioReport, ChaosError> {
    let mut report = ScenarioReport::new("overload", 0);
    let cluster = PinnedCluster::start(&mut report).await?;
    report.notes.push(raise_priority());
    let mut overload = OverloadRuns {
        client: cluster.user().client_at("eu"),
        writer: EventWriter::new(cluster.writer().client_at("eu")),
        load_time: Duration::from_secs(args.seconds),
        figures: Default::default(),
        asked: 0,
        violations: Vec::new(),
    };
    for number in 1..=RUNS {
        // No run inherits the idle connections of the one before.
        overload.client = cluster.user().client_at("eu");
        let before = cluster.sum_resident_bytes();
        let mut notes = overload.run_all_loads().await?;
        let after = cluster.sum_resident_bytes();
        notes.push(format!(
            "memory of all processes: {} MiB before, {} after",
            before >> 20,
            after >> 20
        ));
        if after as f64 > before as f64 * (1.0 + MEMORY_GROWTH_MAX) {
            overload.violations.push("memory grew with the load".to_owned());
        }
        report.notes.extend(notes.iter().map(|note| format!("run {number}: {note}")));
    }
    let OverloadRuns { writer, figures, asked, mut violations, .. } = overload;
    for (load, runs) in LOAD_FACTORS.into_iter().zip(figures) {
        let median = LoadFigures::find_median(&runs);
        report.notes.push(format!("median at {load:.1} x capacity: {median}"));
        violations.extend(median.find_violations(load));
    }
    report
        .notes
        .push(format!("{} events were acknowledged meanwhile", writer.count_acknowledged()));
    violations.extend(writer.find_violations().await);
    report.record_fault(0, asked as u64, violations);
    Ok(report)
}

struct OverloadRuns {
    client: ApiClient,
    writer: EventWriter,
    load_time: Duration,
    /// The figures of each run, for each of the [`LOAD_FACTORS`].
    figures: [Vec<LoadFigures>; LOAD_FACTORS.len()],
    asked: usize,
    violations: Vec<String>,
}

impl OverloadRuns {
    /// Makes one run, and returns its notes.
    async fn run_all_loads(&mut self) -> Result<Vec<String>, ChaosError> {
        run_closed_loop(&self.client, CLIENT_COUNT, WARMUP_TIME).await;
        let single = run_closed_loop(&self.client, 1, MEASURE_TIME).await;
        let busy = run_closed_loop(&self.client, CLIENT_COUNT, MEASURE_TIME).await;
        if single.is_empty() || busy.is_empty() {
            self.violations.push("clients get no answer without overload".to_owned());
            return Ok(Vec::new());
        }
        let capacity = busy.len() as f64 / MEASURE_TIME.as_secs_f64();
        let single_p99 = percentile(&single, 99);
        let mut notes = vec![format!(
            "without a pause, one client: p50 {:.2} ms, p99 {:.2} ms; {CLIENT_COUNT} clients: {capacity:.0} a second",
            duration_to_ms(percentile(&single, 50)),
            duration_to_ms(single_p99)
        )];
        for (load, figures) in LOAD_FACTORS.into_iter().zip(&mut self.figures) {
            run_open_loop(&self.client, load * capacity, WARMUP_TIME).await?;
            let (result, ()) = tokio::join!(
                run_open_loop(&self.client, load * capacity, self.load_time),
                self.writer.write_for(self.load_time),
            );
            let result = result?;
            notes.push(format!("{load:.1} x capacity: {}", result.summarize()));
            figures.push(LoadFigures::new(&result, capacity, single_p99));
            self.asked += result.asked;
            self.violations.extend(find_errors(&result, load));
        }
        Ok(notes)
    }
}

fn find_errors(result: &LoadResult, load: f64) -> impl Iterator<Item = String> {
    let failed = result
        .errors
        .first()
        .map(|first| format!("{} requests failed, the first with: {first}", result.errors.len()));
    let unclear = (result.without_retry_after > 0)
        .then(|| format!("{} were shed without a delay", result.without_retry_after));
    failed.into_iter().chain(unclear).map(move |what| format!("at {load:.1} x capacity {what}"))
}
