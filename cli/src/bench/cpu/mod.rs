//! `bailiwick bench --cpu`: the processor time that router and nodes spend on a request.
//!
//! Sixteen connections send requests without a pause. The kinds take turns in several rounds, and each figure is that of
//! the kind's median round. So a list build or a busy neighbor spoils one round at most.

mod pgvector;
mod report;
mod requests;
mod usage;

use std::time::Duration;

use bailiwick_cli_client::{ApiClient, parse_response};
use bailiwick_proto::v1;
use futures::future::try_join_all;
use http::Method;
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

/// Sends requests of one kind for a time, and returns their number. No two of a bench have the same `stream`.
async fn send_requests(
    source: &RequestSource,
    mix: RequestMix,
    stream: u64,
    time: Duration,
) -> Result<u32, BenchError> {
    let end = Instant::now() + time;
    let connections = (0..CONNECTIONS).map(|connection| async move {
        let mut sent = 0;
        while Instant::now() < end {
            let seed = ((stream * CONNECTIONS + connection) << 32) + u64::from(sent);
            let (client, path, body) = source.draw_request(mix, seed);
            let answer = client.send(Method::POST, path, body.into()).await?;
            if !answer.status.is_success() {
                parse_response::<serde_json::Value>(&answer)?;
            }
            sent += 1;
        }
        Ok::<_, BenchError>(sent)
    });
    Ok(try_join_all(Vec::from_iter(connections)).await?.into_iter().sum())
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
    let time = args.duration() / ROUNDS;
    let mut costs = RequestMix::ALL.map(|_| Vec::new());
    say(&format!("{ROUNDS} rounds of {time:?} for each kind, after one to warm up"));
    let mut streams = 0..;
    for _ in 0..=ROUNDS {
        for ((mix, costs), stream) in RequestMix::ALL.into_iter().zip(&mut costs).zip(&mut streams)
        {
            let before = meter.read_usage().await?;
            let sent = send_requests(&source, mix, stream, time).await?;
            let usage = meter.read_usage().await?.subtract_usage(&before);
            costs.push(RequestCost::new(mix.describe_request(), &usage, sent, time));
        }
    }
    let medians = costs.into_iter().filter_map(|mut rounds| {
        rounds.remove(0);
        rounds.sort_by(|one, other| one.cpu_ms.total_cmp(&other.cpu_ms));
        rounds.into_iter().nth(ROUNDS as usize / 2)
    });
    let search = args.pgvector.as_ref().map(|url| pgvector::measure_search(url, &layout));
    Ok(CpuReport::new(medians.collect(), search.transpose()?))
}
