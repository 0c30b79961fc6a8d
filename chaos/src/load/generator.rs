//! Asks for slates, at fixed times or without a pause, and measures the answers.

use std::io;
use std::process::Command;
use std::time::Duration;

use bailiwick_cli_client::{ApiClient, ClientError, RawResponse};
use bailiwick_router::RouterLimits;
use bailiwick_tests::person::recommend_request;
use bailiwick_tests::wait::percentile;
use bytes::Bytes;
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use http::Method;
use tokio::time::Instant;

use super::timer::ExactTimer;

pub(super) const PATH: &str = "/v1/recommendations";
/// The connections that the generator allows for each request in flight. A request that finds no idle connection opens
/// one, and takes another if that is free sooner. Both stay in the pool.
const CONNECTIONS_PER_REQUEST: usize = 4;

/// The measurements at one load.
pub(super) struct LoadResult {
    pub(super) asked: usize,
    pub(super) admitted: Vec<Duration>,
    pub(super) shed: Vec<Duration>,
    pub(super) without_retry_after: usize,
    /// The statuses of other answers, and the errors of connections.
    pub(super) errors: Vec<String>,
    took: Duration,
}

/// Lets this process go before all others on its core, and returns a note for the report. Latency counts from the time
/// at which a request is due. So a generator that waits for its core would blame the cluster, and then send a burst.
pub(super) fn raise_priority() -> String {
    let own = std::process::id().to_string();
    let args = ["--all-tasks", "--reset-on-fork", "--fifo", "--pid", "1", &own];
    if Command::new("chrt").args(args).output().is_ok_and(|output| output.status.success()) {
        "the load generator has real-time priority".to_owned()
    } else {
        "the load generator may be late: real-time priority needs root".to_owned()
    }
}

async fn send_request(client: &ApiClient, body: &Bytes) -> Result<RawResponse, ClientError> {
    client.send(Method::POST, PATH, body.clone()).await
}

fn request_body() -> Bytes {
    serde_json::to_vec(&recommend_request(10)).unwrap_or_default().into()
}

/// Runs clients that send the next request as soon as they get an answer. Returns the latencies of the successful
/// ones.
pub(super) async fn run_closed_loop(
    client: &ApiClient,
    clients: usize,
    duration: Duration,
) -> Vec<Duration> {
    let end = Instant::now() + duration;
    let one = || async {
        let body = request_body();
        let mut took = Vec::new();
        while Instant::now() < end {
            let began = Instant::now();
            if send_request(client, &body).await.is_ok_and(|raw| raw.status.is_success()) {
                took.push(began.elapsed());
            }
        }
        took
    };
    join_all((0..clients).map(|_| one())).await.into_iter().flatten().collect()
}

/// Sends requests at fixed times, whether or not the earlier ones were answered.
///
/// A router closes the excess connections of one address unanswered, so a request waits here while too many are in
/// flight. That wait counts as latency.
pub(super) async fn run_open_loop(
    client: &ApiClient,
    rate: f64,
    duration: Duration,
) -> io::Result<LoadResult> {
    let mut result = LoadResult {
        asked: 0,
        admitted: Vec::new(),
        shed: Vec::new(),
        without_retry_after: 0,
        errors: Vec::new(),
        took: duration,
    };
    let in_flight_max = RouterLimits::default().connections_per_peer_max / CONNECTIONS_PER_REQUEST;
    let body = request_body();
    let interval = Duration::from_secs_f64(1.0 / rate);
    let start = Instant::now();
    let timer = ExactTimer::start(interval)?;
    let one = |due: Instant| {
        let body = &body;
        async move { (send_request(client, body).await, due.elapsed()) }
    };
    let mut under_way = FuturesUnordered::new();
    loop {
        let due = start + interval.mul_f64(result.asked as f64);
        if due >= start + duration {
            break;
        }
        while under_way.len() >= in_flight_max || Instant::now() < due {
            let full = under_way.len() >= in_flight_max;
            tokio::select! {
                biased;
                Some((raw, took)) = under_way.next(), if !under_way.is_empty() => {
                    result.add_answer(raw, took);
                }
                ticked = timer.wait_tick(), if !full => ticked?,
            }
        }
        result.asked += 1;
        under_way.push(one(due));
    }
    while let Some((raw, took)) = under_way.next().await {
        result.add_answer(raw, took);
    }
    result.took = start.elapsed();
    Ok(result)
}

impl LoadResult {
    fn add_answer(&mut self, raw: Result<RawResponse, ClientError>, took: Duration) {
        match raw {
            Ok(raw) if raw.status.is_success() => self.admitted.push(took),
            Ok(raw) if raw.status.as_u16() == 429 => {
                self.shed.push(took);
                let has_retry_after = raw.headers.contains_key(http::header::RETRY_AFTER);
                self.without_retry_after += usize::from(!has_retry_after);
            }
            Ok(raw) => self.errors.push(raw.status.to_string()),
            Err(error) => self.errors.push(error.to_string()),
        }
    }

    pub(super) fn goodput(&self) -> f64 {
        self.admitted.len() as f64 / self.took.as_secs_f64()
    }

    pub(super) fn summarize(&self) -> String {
        let of = |times: &[Duration], percent| match times {
            [] => "-".to_owned(),
            times => format!("{:.2} ms", duration_to_ms(percentile(times, percent))),
        };
        format!(
            "{} asked, goodput {:.0}/s, p50 {}, p99 {}; {} shed, p99 {}; {} errors",
            self.asked,
            self.goodput(),
            of(&self.admitted, 50),
            of(&self.admitted, 99),
            self.shed.len(),
            of(&self.shed, 99),
            self.errors.len()
        )
    }
}

pub(super) fn duration_to_ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
