//! The arguments of `bailiwick bench`.

use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

use bailiwick_cli_client::{ApiClient, RouterArgs};
use bailiwick_core::ids::Jurisdiction;
use clap::{Args, ValueEnum};
use serde::Serialize;

use super::BenchError;

/// The router for a bench that has a key or tokens, but neither `--router` nor a development cluster.
const DEFAULT_ROUTER: &str = "http://127.0.0.1:8080";

/// The requests that a bench sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Workload {
    /// Requests for 20 recommendations each.
    Recommend,
    /// Requests that report one event each.
    Events,
    /// Nine recommendation requests for each event.
    Mix,
}

/// The public interface that a bench measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// HTTP/1.1 and JSON.
    Http,
    /// gRPC.
    Grpc,
}

/// Send requests to a running cluster at a constant rate, and print the latencies beside those of echo requests.
#[derive(Debug, Clone, Args)]
#[command(
    mut_arg("router", |arg| arg.visible_alias("target")),
    mut_arg("token", |arg| arg.requires("tokens").help("With --tokens: a token with the scopes cluster:admin and items:write")),
    mut_arg("token_file", |arg| arg.requires("tokens").visible_alias("admin-token")),
)]
pub struct BenchArgs {
    /// Kind of requests to send.
    #[arg(long, value_enum, default_value = "mix")]
    pub workload: Workload,
    /// Interface to measure.
    #[arg(long, value_enum, default_value = "http")]
    pub over: Protocol,
    /// Requests per second.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub rate: u32,
    /// Seconds of load. The baseline of no-op requests takes as long again.
    #[arg(long = "duration", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=3600))]
    pub duration_s: u32,
    /// Number of users, who take turns.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub people: u32,
    /// First add this many generated items with vectors. The project's figures use 100000.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=10_000_000))]
    pub items: u32,
    /// Length of the generated vectors. It must be that of the cluster's model.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=2048))]
    pub dimensions: u32,
    /// Ed25519 key (PEM) that signs the cluster's tokens. The bench signs tokens for its own users with it. A
    /// development cluster needs none.
    #[arg(long, conflicts_with = "tokens")]
    pub key: Option<PathBuf>,
    /// The tokens' issuer.
    #[arg(long, default_value = "bailiwick-dev")]
    pub issuer: String,
    /// The tokens' audience.
    #[arg(long, default_value = "bailiwick")]
    pub audience: String,
    /// The tokens' client app.
    #[arg(long, default_value = "demo")]
    pub client: String,
    /// Home of the users. Choose a jurisdiction in the router's own domain.
    #[arg(long, default_value = "EU-DE")]
    pub home: Jurisdiction,
    /// File with the users' tokens, one per line, instead of a key.
    #[arg(long)]
    pub tokens: Option<PathBuf>,
    /// Print the CPU by stage and the latency of four kinds of recommendations, and of an event. It needs a cluster of
    /// `bailiwick dev` on Linux, and waits for its first model.
    #[arg(long, conflicts_with_all = ["workload", "over", "rate"])]
    pub cpu: bool,
    /// With --cpu: also measure pgvector's search in the model's vectors. It needs `psql`, and a superuser's URL.
    #[arg(long, value_name = "URL", requires = "cpu")]
    pub pgvector: Option<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    /// Allow a router that is not this machine.
    #[arg(long)]
    pub yes_remote: bool,
    /// The router to measure.
    #[command(flatten)]
    pub cluster: RouterArgs,
}

impl BenchArgs {
    pub(super) fn duration(&self) -> Duration {
        Duration::from_secs(self.duration_s.into())
    }

    /// Creates a client without a token. Refuses a router on another machine, unless `--yes-remote` allows it.
    pub(super) fn connect(&self) -> Result<ApiClient, BenchError> {
        let mut cluster = self.cluster.clone();
        if (self.key.is_some() || self.tokens.is_some()) && cluster.find_dev_router().is_none() {
            cluster.router.get_or_insert_with(|| DEFAULT_ROUTER.to_owned());
        }
        if let Some(target) =
            cluster.router.clone().filter(|to| !self.yes_remote && !is_loopback(to))
        {
            return Err(BenchError::RemoteTarget { target });
        }
        Ok(cluster.connect_without_token()?)
    }
}

fn is_loopback(address: &str) -> bool {
    let Ok(uri) = address.parse::<http::Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let Ok(found) = (host, 0_u16).to_socket_addrs() else { return false };
    let found: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    !found.is_empty() && found.iter().all(IpAddr::is_loopback)
}
