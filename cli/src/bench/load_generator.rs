//! The load generator. It sends each request when it is due, whether or not earlier ones were answered.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hdrhistogram::Histogram;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::BenchError;
use super::plan::{RequestKind, RequestSchedule, ScheduledRequest};
use crate::bench::clients::FailureLabel;
use crate::bench::fixture::{BenchFixture, build_recommend_request};

/// A request without an answer after this long has failed.
pub(super) const DEADLINE: Duration = Duration::from_secs(10);
/// Requests in flight at once. A request beyond this limit waits, and its latency includes the wait.
const IN_FLIGHT_MAX: usize = 1024;
/// The largest latency that the histogram can hold, in microseconds.
const LATENCY_US_MAX: u64 = 120_000_000;

/// The latencies and errors of either the load or the baseline.
pub(super) struct LatencyRecorder {
    pub(super) latencies_us: Histogram<u64>,
    pub(super) errors: BTreeMap<&'static str, u64>,
}

impl LatencyRecorder {
    fn new() -> Result<Self, BenchError> {
        let latencies_us = Histogram::new_with_bounds(1, LATENCY_US_MAX, 3)?;
        Ok(Self { latencies_us, errors: BTreeMap::new() })
    }

    fn record_result(&mut self, latency: Duration, result: Result<usize, FailureLabel>) {
        match result {
            Ok(_) => {
                let micros = u64::try_from(latency.as_micros()).unwrap_or(LATENCY_US_MAX);
                self.latencies_us.saturating_record(micros.max(1));
            }
            Err(kind) => *self.errors.entry(kind).or_default() += 1,
        }
    }
}

/// The measurements of load and baseline, and the duration of the run.
pub(super) struct LoadMeasurement {
    pub(super) load: LatencyRecorder,
    pub(super) baseline: LatencyRecorder,
    pub(super) duration: Duration,
}

struct CompletedRequest {
    request: ScheduledRequest,
    latency: Duration,
    result: Result<usize, FailureLabel>,
}

/// Sends every request when it is due. Then waits for unfinished requests, but not longer than [`DEADLINE`].
pub(super) async fn run_schedule(
    schedule: &RequestSchedule,
    fixture: &BenchFixture,
) -> Result<LoadMeasurement, BenchError> {
    let load = LatencyRecorder::new()?;
    let baseline = LatencyRecorder::new()?;
    let mut measured = LoadMeasurement { load, baseline, duration: Duration::ZERO };
    let start = Instant::now();
    let mut under_way = FuturesUnordered::new();
    for request in schedule.requests() {
        let at = start + request.offset;
        // The loop collects responses until the next request is due and within the limit.
        while under_way.len() >= IN_FLIGHT_MAX || Instant::now() < at {
            let full = under_way.len() >= IN_FLIGHT_MAX;
            tokio::select! {
                biased;
                Some(done) = under_way.next(), if !under_way.is_empty() => measured.record_request(done),
                () = sleep_until(at), if !full => break,
            }
        }
        under_way.push(send_request(fixture, request, at));
    }
    let last = Instant::now() + DEADLINE;
    while let Ok(Some(done)) = timeout_at(last, under_way.next()).await {
        measured.record_request(done);
    }
    measured.duration = start.elapsed();
    Ok(measured)
}

impl LoadMeasurement {
    fn record_request(&mut self, done: CompletedRequest) {
        let side =
            if done.request.kind.is_baseline() { &mut self.baseline } else { &mut self.load };
        side.record_result(done.latency, done.result);
    }
}

/// Sends one request. Its latency counts from when it was due, not from when it could be sent.
async fn send_request(
    fixture: &BenchFixture,
    request: ScheduledRequest,
    due_at: Instant,
) -> CompletedRequest {
    let client = &fixture.client;
    let token = fixture.user_token(request.number);
    let result = match request.kind {
        RequestKind::Recommend => client.recommend(token, &build_recommend_request()).await,
        // The preparation has already used number 0.
        RequestKind::Event => {
            client
                .record_events(
                    token,
                    &fixture.build_event_request(request.number.saturating_add(1)),
                )
                .await
        }
        RequestKind::BaselineRecommend => {
            client.echo(&fixture.admin_token, &fixture.echo_recommend).await
        }
        RequestKind::BaselineEvent => client.echo(&fixture.admin_token, &fixture.echo_event).await,
    };
    CompletedRequest { request, latency: due_at.elapsed(), result }
}
