//! `bailiwick bench`: measures a running cluster under a constant rate of requests, beside a baseline.
//!
//! The load is open-loop. Requests are due at fixed times, whether or not earlier ones were answered. A latency
//! counts from the time when a request was *due*. So a stall of the cluster shows in every request that it delays.
//!
//! The baseline is an echo request that takes the same path with the same number of bytes. It is measured in the same
//! run: slices of load and of baseline alternate at the same rate. The JSON report calls it `floor`.

mod args;
mod clients;
mod command;
mod cpu;
mod error;
mod fixture;
mod load_generator;
mod plan;
mod report;

pub use args::{BenchArgs, Protocol, Workload};
pub use command::BenchCommand;
pub use error::BenchError;
pub use report::{BenchReport, LatencyRatios, LatencySummary};

use fixture::BenchFixture;
use plan::RequestSchedule;

/// Runs the bench. `say` receives messages about the preparation, for the operator.
///
/// Must be called inside a tokio runtime with time and network.
///
/// # Errors
/// [`BenchError`] if the target is not allowed or does not answer, or if a key or token file can't be read. Also if
/// the cluster refuses the preparation. Failures under load are not errors: the report counts them.
pub async fn run(args: &BenchArgs, mut say: impl FnMut(&str)) -> Result<BenchReport, BenchError> {
    let client = args.connect()?;
    let fixture = BenchFixture::prepare(args, &client, &mut say).await?;
    let schedule = RequestSchedule::new(args.rate, args.duration(), args.workload);
    say(&format!(
        "{} requests of load and as many for the baseline, {} per second, {} s in all",
        schedule.load_request_count(),
        args.rate,
        args.duration_s.saturating_mul(2),
    ));
    let measured = load_generator::run_schedule(&schedule, &fixture).await?;
    Ok(BenchReport::new(args, &fixture, measured))
}

/// Runs the bench and prints its report.
#[allow(clippy::print_stdout)] // a command prints its result to standard output
pub async fn run_and_report(args: BenchArgs) -> Result<(), BenchError> {
    let say = |line: &str| eprintln!("{line}");
    let text = if args.cpu {
        format_report(&cpu::measure_requests(&args, say).await?, args.json)
    } else {
        format_report(&run(&args, say).await?, args.json)
    };
    println!("{text}");
    Ok(())
}

fn format_report(report: &(impl serde::Serialize + ToString), is_json: bool) -> String {
    if is_json { serde_json::to_string(report).unwrap_or_default() } else { report.to_string() }
}

#[cfg(test)]
mod tests;
