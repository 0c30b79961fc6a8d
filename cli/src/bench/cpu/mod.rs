//! `bailiwick bench --cpu`: the processor time that router and nodes spend on a request.
//!
//! Sixteen connections send requests without a pause. The kinds take turns in several rounds, and each figure is that of
//! the kind's median round. So a list build or a busy neighbor spoils one round at most. A single client then
//! measures the latency.

mod pgvector;
mod report;
mod requests;
mod usage;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_proto::v1;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use self::report::{CpuReport, RequestCost};
use self::requests::{RequestMix, RequestSource};
use self::usage::ClusterMeter;
use super::fixture::BenchFixture;
use super::{BenchArgs, BenchError};

const CONNECTIONS: u64 = 16;
const ROUNDS: u32 = 5;
/// `dev` trains its first model a minute after its start.
const MODEL_TIMEOUT: Duration = Duration::from_secs(600);

/// An idle cluster takes less than this share of a core.
const IDLE_SHARE_MAX: f64 = 0.35;
/// The seconds for which a cluster must be idle.
const IDLE_SECONDS: u32 = 15;
const IDLE_TIMEOUT_S: u32 = 180;
const LATENCY_REQUESTS: u64 = 1000;

async fn wait_for_model(admin: &ApiClient, say: &mut impl FnMut(&str)) -> Result<(), BenchError> {
    let deadline = Instant::now() + MODEL_TIMEOUT;
    say("waiting until a model is served");
    while admin.get::<v1::LearningStatus>("/v1/learning").await?.active.is_none() {
        if Instant::now() > deadline {
            return Err(BenchError::Cpu("no model is served; run `bailiwick learn`".into()));
        }
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Waits for the work that the bench's histories have caused. Returns false if the cluster stays busy.
async fn wait_until_idle(meter: &ClusterMeter) -> Result<bool, BenchError> {
    let mut idle_seconds = 0;
    for _ in 0..IDLE_TIMEOUT_S {
        let before = meter.read_process_time()?;
        sleep(Duration::from_secs(1)).await;
        let is_idle = meter.read_process_time()? - before < IDLE_SHARE_MAX;
        idle_seconds = if is_idle { idle_seconds + 1 } else { 0 };
        if idle_seconds == IDLE_SECONDS {
            return Ok(true);
        }
    }
    Ok(false)
}

struct CpuBench {
    source: RequestSource,
    meter: ClusterMeter,
    round_time: Duration,
    /// Each request has its number as its seed.
    requests_sent: AtomicU64,
}

impl CpuBench {
    async fn send_request(&self, mix: RequestMix) -> Result<(), BenchError> {
        let seed = self.requests_sent.fetch_add(1, Ordering::Relaxed);
        Ok(self.source.send_request(mix, seed).await?)
    }

    async fn measure_round(&self, mix: RequestMix) -> Result<RequestCost, BenchError> {
        let before = self.meter.read_usage().await?;
        let end = Instant::now() + self.round_time;
        let connections = (0..CONNECTIONS).map(|_| async move {
            let mut sent = 0_u32;
            while Instant::now() < end {
                self.send_request(mix).await?;
                sent += 1;
            }
            Ok::<_, BenchError>(sent)
        });
        let sent = try_join_all(connections.collect::<Vec<_>>()).await?.into_iter().sum();
        let usage = self.meter.read_usage().await?.subtract_usage(&before);
        Ok(RequestCost::new(mix.describe_request(), &usage, sent, self.round_time))
    }

    async fn measure_latencies(&self, mix: RequestMix) -> Result<Vec<Duration>, BenchError> {
        let mut latencies = Vec::new();
        for _ in 0..LATENCY_REQUESTS {
            let began = Instant::now();
            self.send_request(mix).await?;
            latencies.push(began.elapsed());
        }
        Ok(latencies)
    }

    async fn measure_in_turns(&self, mixes: &[RequestMix]) -> Result<Vec<RequestCost>, BenchError> {
        let mut costs: Vec<_> = mixes.iter().map(|_| Vec::new()).collect();
        for _ in 0..=ROUNDS {
            for (mix, rounds) in mixes.iter().zip(&mut costs) {
                rounds.push(self.measure_round(*mix).await?);
            }
        }
        let mut medians = Vec::new();
        for (mix, mut rounds) in mixes.iter().zip(costs) {
            rounds.remove(0);
            rounds.sort_by(|one, other| one.cpu_ms.total_cmp(&other.cpu_ms));
            let median = rounds.swap_remove(ROUNDS as usize / 2);
            medians.push(median.with_latencies(self.measure_latencies(*mix).await?));
        }
        Ok(medians)
    }
}

pub(super) async fn measure_requests(
    args: &BenchArgs,
    mut say: impl FnMut(&str),
) -> Result<CpuReport, BenchError> {
    let client = args.connect()?;
    let layout = args.cluster.layout();
    let meter = ClusterMeter::open(&layout)?;
    let fixture = BenchFixture::prepare(args, &client, &mut say).await?;
    wait_for_model(&client.with_token(&fixture.admin_token)?, &mut say).await?;
    let source = RequestSource::with_histories(&client, &fixture).await?;
    say("waiting until the cluster is idle");
    if !wait_until_idle(&meter).await? {
        say("the cluster stays busy, so the figures include its other work");
    }
    let round_time = args.duration() / ROUNDS;
    say(&format!("{ROUNDS} rounds of {round_time:?} for each kind, after one to warm up"));
    let bench = CpuBench { source, meter, round_time, requests_sent: AtomicU64::new(0) };
    let mut costs = bench.measure_in_turns(&RequestMix::READS).await?;
    costs.extend(bench.measure_in_turns(&RequestMix::WRITES).await?);
    let search = args.pgvector.as_ref().map(|url| pgvector::measure_search(url, &layout));
    Ok(CpuReport::new(costs, search.transpose()?))
}
