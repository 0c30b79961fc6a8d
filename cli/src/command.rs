//! The command line. It parses the arguments, starts the runtime and runs one command.

use std::io::{stderr, stdout};
use std::process::ExitCode;

use bailiwick_cli_client::RouterArgs;
use bailiwick_demo::dev;
use bailiwick_lab::eval;
use clap::{Parser, Subcommand};

use crate::telemetry::{LogFormat, Telemetry};
use crate::{
    bench, cluster, console, export, import, learn, local_secrets, machine, pki, policy, rights,
    serve, standalone,
};

/// An edge-distributed recommendation cluster with jurisdiction-aware routing.
#[derive(Debug, Parser)]
#[command(name = "bailiwick", version)]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
    /// The form of the log on standard error.
    #[arg(long, global = true, env = "BAILIWICK_LOG_FORMAT", value_enum, default_value = "text")]
    log_format: LogFormat,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Run a whole cluster on this machine, with users and items.
    Dev(Box<dev::DevArgs>),
    /// Run a real domain on this machine: one node, its router and the console.
    Serve(Box<standalone::StandaloneArgs>),
    /// Print a link that opens the console once.
    ///
    /// Outside the folder of `dev` or `serve`, give the console's address as --router, and an API key as the token.
    Console(RouterArgs),
    /// Import events or items from the file of another program.
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Export the catalog, or users' events and privacy choices, in a form that `import` reads.
    #[command(subcommand)]
    Export(export::ExportCommand),
    /// Create a data residency domain, invite machines, and manage its members, certificates and keys.
    Cluster(cluster::ClusterArgs),
    /// Show the cluster's health. The same as `cluster status`.
    Status(cluster::StatusArgs),
    /// Create, list and revoke the API keys of backends.
    Key(cluster::KeyArgs),
    /// Invite the people who write and approve policies.
    Staff(cluster::StaffArgs),
    /// Make, list and verify the backup of a domain.
    Backup(cluster::BackupArgs),
    /// Restore an empty node from its domain's backup.
    Restore(cluster::RestoreArgs),
    /// Make this machine a node or a router, with the line of `cluster invite`, and serve.
    Join(machine::JoinArgs),
    /// Check the settings, files, names and disk of this machine's node or router.
    Doctor(machine::DoctorArgs),
    /// Print a configuration with every setting, its default and its reason.
    Config(machine::ExampleArgs),
    /// Run one node.
    Node(serve::ServeArgs),
    /// Run one router.
    Router(serve::ServeArgs),
    /// Check, explain and compare policy packs, and change the policies of a cluster.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Find, export and erase a named person.
    #[command(subcommand)]
    User(rights::UserCommand),
    /// Verify and replay the decision log, report to a regulator, and check data residency.
    #[command(subcommand)]
    Audit(rights::AuditCommand),
    /// Create CAs, keys and certificates.
    #[command(subcommand)]
    Pki(pki::PkiCommand),
    /// Measure the speed of a running cluster or of the vector index.
    Bench(Box<bench::BenchCommand>),
    /// Train and serve a model in each circle, a set of domains that may learn together (federated learning).
    Learn(Box<learn::LearnArgs>),
    /// Measure the quality of recommendations, on your shop's orders or on a public data set.
    Eval(eval::EvalArgs),
}

/// Runs the command that the process's arguments name.
pub fn main() -> ExitCode {
    local_secrets::hide_arguments();
    crate::allocator::configure_purge();
    crate::open_files::raise_limit();
    let Cli { command, log_format } = Cli::parse_from(local_secrets::read_arguments());
    if matches!(command, CliCommand::User(_) | CliCommand::Export(_)) {
        local_secrets::close_output();
    }
    let is_server =
        matches!(command, CliCommand::Node(_) | CliCommand::Router(_) | CliCommand::Join(_))
            || matches!(&command, CliCommand::Serve(args) if args.has_server_log());
    // It sends the last traces when it is dropped.
    let _telemetry = Telemetry::start(log_format, is_server);
    match command {
        CliCommand::Policy(command) => command.run(&mut stdout().lock(), &mut stderr().lock()),
        CliCommand::User(command) => block_on(command.run(&mut stdout())),
        CliCommand::Audit(command) => block_on(command.run(&mut stdout())),
        CliCommand::Pki(command) => block_on(pki::run(command)),
        CliCommand::Cluster(args) => block_on(args.run()),
        CliCommand::Status(args) => block_on(args.run()),
        CliCommand::Key(args) => block_on(args.run()),
        CliCommand::Backup(args) => block_on(args.run()),
        CliCommand::Restore(args) => block_on(args.run()),
        CliCommand::Join(args) => block_on(args.run()),
        CliCommand::Serve(args) => block_on(args.run()),
        CliCommand::Console(args) => block_on(console::print_link(args)),
        CliCommand::Staff(args) => block_on(args.run()),
        CliCommand::Doctor(args) => block_on(args.run()),
        CliCommand::Config(args) => result_to_exit_code(args.run()),
        CliCommand::Dev(args) => block_on(dev::run(*args, import::import_upload)),
        CliCommand::Import(command) => {
            result_to_exit_code(command.run(&mut stdout(), &mut stderr()))
        }
        CliCommand::Export(command) => result_to_exit_code(command.run()),
        CliCommand::Node(args) => block_on(serve::run_node(args)),
        CliCommand::Router(args) => block_on(serve::run_router(args)),
        CliCommand::Bench(args) => block_on(args.run()),
        CliCommand::Learn(args) => block_on(learn::run_command(*args)),
        CliCommand::Eval(args) => result_to_exit_code(eval::run_and_report(&args)),
    }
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
