//! One caller opens all the connections that it may, stalls on some and floods the others. A user at another address
//! must still be answered, and nearly as fast as before.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_router::RouterLimits;
use bailiwick_tests::wait::percentile;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use http::Request;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use super::cluster::PinnedCluster;
use super::generator::{PATH, duration_to_ms, run_open_loop};
use crate::ChaosError;
use crate::report::ScenarioReport;

/// The address of the caller who floods. The user has 127.0.0.1.
const FLOOD_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// The user's requests a second.
const USER_RATE: f64 = 200.0;
/// The pause between two new connections.
const CONNECT_INTERVAL: Duration = Duration::from_millis(2);
/// The time in which all connections are opened, and the limits adapt.
const WARMUP_TIME: Duration = Duration::from_secs(6);
/// The streams that a router allows on one HTTP/2 connection.
const STREAM_COUNT: usize = 256;
/// The user's highest p99 during the flood, as a multiple of the one before.
const LATENCY_RATIO_MAX: f64 = 2.0;
/// The share of the user's requests that must get a slate.
const ANSWERED_RATIO_MIN: f64 = 0.99;

/// The arguments of `bailiwick-chaos flood`.
#[derive(Debug, Clone, clap::Args)]
pub struct FloodArgs {
    /// Seconds of measuring, before the flood and during it.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=1200))]
    pub seconds: u64,
}

/// Measures a user's latency without and with the flood.
///
/// # Errors
/// [`ChaosError`] if no cluster can be started.
pub async fn run(args: &FloodArgs) -> Result<ScenarioReport, ChaosError> {
    let mut run = ScenarioReport::new("flood", 0);
    let cluster = PinnedCluster::start(&mut run).await?;
    let client = cluster.user().client_at("eu");
    let measure = async || {
        run_open_loop(&client, USER_RATE, WARMUP_TIME).await?;
        run_open_loop(&client, USER_RATE, Duration::from_secs(args.seconds)).await
    };
    let quiet = measure().await?;
    let router =
        client.address().trim_start_matches("http://").parse().map_err(io::Error::other)?;
    let caller = FloodingCaller { router, slates: 0.into(), refusals: 0.into() };
    let flooded = tokio::select! {
        biased;
        flooded = measure() => flooded?,
        () = caller.flood() => return Err(io::Error::other("the flood has no connections").into()),
    };
    let slates = caller.slates.into_inner();
    let refusals = caller.refusals.into_inner();
    run.notes.push(format!("quiet: {}", quiet.summarize()));
    run.notes.push(format!("flooded: {}", flooded.summarize()));
    run.notes.push(format!("the flood got {slates} slates and {refusals} refusals"));
    let mut found = Vec::new();
    let answered = flooded.admitted.len().min(quiet.admitted.len());
    if refusals == 0 {
        found.push(format!("the flood from {FLOOD_ADDRESS} reached no limit"));
    } else if (answered as f64) < flooded.asked as f64 * ANSWERED_RATIO_MIN {
        found.push(format!("the user got {answered} of {} slates", flooded.asked));
    } else {
        let [before, during] =
            [&quiet, &flooded].map(|r| duration_to_ms(percentile(&r.admitted, 99)));
        if during > before * LATENCY_RATIO_MAX {
            found.push(format!("the user's p99 rose from {before:.2} to {during:.2} ms"));
        }
    }
    run.record_fault(0, flooded.asked as u64, found);
    Ok(run)
}

/// The caller who floods, with the answers that it got.
struct FloodingCaller {
    router: SocketAddr,
    slates: AtomicU64,
    refusals: AtomicU64,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

impl FloodingCaller {
    /// Keeps all connections in use. One that the router closes is opened again.
    async fn flood(&self) {
        let count = RouterLimits::default().connections_per_peer_max;
        let keep_open = async |number: u32| {
            sleep(CONNECT_INTERVAL * number).await;
            loop {
                let _ = self.use_connection(number).await;
                sleep(CONNECT_INTERVAL).await;
            }
        };
        join_all((0..).take(count).map(keep_open)).await;
    }

    async fn use_connection(&self, number: u32) -> Result<(), AnyError> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((FLOOD_ADDRESS, 0).into())?;
        let mut stream = socket.connect(self.router).await?;
        let head = format!("POST {PATH} HTTP/1.1\r\nhost: x\r\n");
        match number % 256 {
            0 => self.ask_on_all_streams(stream).await,
            1..32 => stall_after(stream, "").await,
            32..64 => stall_after(stream, &format!("{head}content-length: 9\r\n\r\n{{")).await,
            // Asks and never reads.
            64..72 => {
                stream.write_all(format!("{head}\r\n").repeat(1000).as_bytes()).await?;
                std::future::pending().await
            }
            _ => self.ask_without_pause(stream).await,
        }
    }

    async fn ask_without_pause(&self, stream: TcpStream) -> Result<(), AnyError> {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let ask = async {
            loop {
                sender.ready().await?;
                self.count_answer(sender.send_request(self.build_request()?).await?).await?;
            }
        };
        tokio::select! { failed = ask => failed, closed = connection => Ok(closed?) }
    }

    async fn ask_on_all_streams(&self, stream: TcpStream) -> Result<(), AnyError> {
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        let ask = async |mut sender: http2::SendRequest<_>| -> Result<(), AnyError> {
            loop {
                self.count_answer(sender.send_request(self.build_request()?).await?).await?;
            }
        };
        let streams = try_join_all(vec![sender; STREAM_COUNT].into_iter().map(ask));
        tokio::select! { failed = streams => failed.map(drop), closed = connection => Ok(closed?) }
    }

    fn build_request(&self) -> http::Result<Request<Empty<Bytes>>> {
        Request::post(format!("http://{}{PATH}", self.router)).body(Empty::new())
    }

    async fn count_answer(&self, response: http::Response<Incoming>) -> hyper::Result<()> {
        let count = if response.status().is_success() { &self.slates } else { &self.refusals };
        count.fetch_add(1, Ordering::Relaxed);
        response.into_body().collect().await.map(drop)
    }
}

/// Sends the beginning of a request, and waits until the router gives up.
async fn stall_after(mut stream: TcpStream, beginning: &str) -> Result<(), AnyError> {
    stream.write_all(beginning.as_bytes()).await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    Ok(())
}
