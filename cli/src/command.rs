//! The command line. It parses the arguments, starts the runtime and runs one command.

use std::io::{stderr, stdout};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tracing::{Level, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, fmt};

use crate::{bench, dev, eval, import, learn, pki, policy, serve};

/// An edge-distributed recommendation cluster with jurisdiction-aware routing.
#[derive(Debug, Parser)]
#[command(name = "bailiwick", version)]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Run a whole cluster on this machine, with users and items.
    Dev(Box<dev::DevArgs>),
    /// Import events or items from the file of another program.
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Run one node.
    Node(serve::ServeArgs),
    /// Run one router.
    Router(serve::ServeArgs),
    /// Check, explain and compare policy packs, and change the law of a cluster.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Create CAs, keys and certificates.
    #[command(subcommand)]
    Pki(pki::PkiCommand),
    /// Measure the speed of a running cluster or of the vector index.
    Bench(Box<bench::ann::BenchCommand>),
    /// Train a model on the data of all domains with federated learning, and serve it.
    Learn(Box<learn::LearnArgs>),
    /// Train on a public data set, and measure how good and how fair the slates are.
    Eval(eval::EvalArgs),
}

/// Runs the command that the process's arguments name.
#[must_use]
pub fn main() -> ExitCode {
    crate::allocator::configure_purge();
    let command = Cli::parse().command;
    init_logging(&command);
    match command {
        CliCommand::Policy(command) => command.run(&mut stdout().lock(), &mut stderr().lock()),
        CliCommand::Pki(command) => result_to_exit_code(pki::run(command)),
        CliCommand::Dev(args) => block_on(dev::run(*args)),
        CliCommand::Import(command) => {
            result_to_exit_code(command.run(&mut stdout(), &mut stderr()))
        }
        CliCommand::Node(args) => block_on(serve::run_node(args)),
        CliCommand::Router(args) => block_on(serve::run_router(args)),
        CliCommand::Bench(args) => block_on(bench::ann::run_command(*args)),
        CliCommand::Learn(args) => block_on(learn::run_command(*args)),
        CliCommand::Eval(args) => result_to_exit_code(eval::run_and_report(&args)),
    }
}

/// Sets up logs to standard error. `RUST_LOG` sets the filter. Logs never contain personal values.
fn init_logging(command: &CliCommand) {
    // A call to a stopped Raft group returns an error to its caller. openraft's message about it is no cluster error.
    let default = match command {
        CliCommand::Node(_) | CliCommand::Router(_) => {
            "info,openraft=warn,openraft::raft::raft_inner=off,openraft::raft::stream_append=off"
        }
        _ => "error,openraft::raft::raft_inner=off,openraft::raft::stream_append=off",
    };
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default));
    create_log_subscriber(filter, stderr).init();
}

/// Creates the subscriber that writes logs. Below `info`, it takes only messages of this program's own crates.
/// Libraries log the headers of requests there, and with them the users' tokens.
fn create_log_subscriber(
    filter: EnvFilter,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> impl Subscriber + Send + Sync {
    let is_free_of_tokens = filter_fn(|metadata| {
        *metadata.level() <= Level::INFO || metadata.target().starts_with("bailiwick")
    });
    fmt().with_env_filter(filter).with_writer(writer).finish().with(is_free_of_tokens)
}

fn block_on<E: std::fmt::Display>(work: impl Future<Output = Result<(), E>>) -> ExitCode {
    match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => {
            let code = result_to_exit_code(runtime.block_on(work));
            // All ordered work has ended. The program does not wait for blocked tasks, for example on a full disk.
            runtime.shutdown_background();
            code
        }
        Err(error) => result_to_exit_code(Err(error)),
    }
}

fn result_to_exit_code<E: std::fmt::Display>(result: Result<(), E>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bailiwick: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_filter_lets_a_library_log_headers() {
        for filter in ["trace", "h2=trace,hyper=debug,bailiwick_net=trace"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let filter = EnvFilter::new(filter);
            let log = create_log_subscriber(filter, file.reopen().unwrap());
            tracing::subscriber::with_default(log, || {
                tracing::trace!(target: "h2::codec::framed_read", "authorization: Bearer a.b.c");
                tracing::debug!(target: "hyper::proto", "authorization: Bearer a.b.c");
                tracing::info!(target: "h2", "from a library");
                tracing::trace!(target: "bailiwick_net::mesh", "from this program");
            });
            let text = std::fs::read_to_string(file.path()).unwrap();
            assert!(
                text.contains("from a library") && text.contains("from this program"),
                "{text}"
            );
            assert!(!text.contains("Bearer"), "{text}");
        }
    }
}
