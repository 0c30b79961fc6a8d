//! The command line of `bailiwick-chaos`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tokio::runtime::Builder;

use crate::load::{flood, overload};
use crate::netns::NetworkNamespaces;
use crate::sim::command as sim;
use crate::{
    ChaosError, domain_outage, mutants, netns, power_loss, process_faults, report, short_run, soak,
};

/// Attack a cluster on this machine, and report which promises held.
#[derive(Debug, Parser)]
#[command(name = "bailiwick-chaos", version)]
struct ChaosArgs {
    /// The attack to run.
    #[command(subcommand)]
    command: ChaosCommand,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum ChaosCommand {
    /// Cut the power of a whole cluster, again and again. Needs root, for loop devices.
    Power(power_loss::PowerLossArgs),
    /// Kill, halt and wipe processes of a cluster under load.
    Live(process_faults::ProcessFaultArgs),
    /// Take a whole domain away for a while, under load.
    HomeGone(domain_outage::DomainOutageArgs),
    /// Send more requests than the cluster can answer.
    Overload(overload::OverloadArgs),
    /// Let one caller open, stall and flood as much as the limits allow, beside an ordinary user.
    Flood(flood::FloodArgs),
    /// Send days of traffic to a process with a shifted clock, and watch what grows. Needs `faketime`.
    Soak(soak::SoakArgs),
    /// Simulate whole clusters by seed, each in one thread and with its own clock.
    Sim(sim::SimArgs),
    /// Run each seed twice and compare the traces byte for byte.
    Meta(sim::SimArgs),
    /// Plant one bug after the other and check that each is found. Needs a debug build, or the feature `mutants`.
    Mutants(mutants::MutantArgs),
    /// Run a command beside network namespaces, one for each domain, whose links can be bad. Needs root.
    Proxy(netns::NetnsArgs),
    /// Run `sim`, `live` and `power` for a short time, and print one report.
    Report(short_run::ReportArgs),
}

impl ChaosCommand {
    /// Returns the seed of the link faults if the command wants a network namespace for each domain.
    fn namespace_seed(&self) -> Option<u64> {
        match self {
            Self::Live(args) if !args.loopback => Some(args.seed),
            Self::HomeGone(args) if args.cut => Some(0),
            Self::Proxy(args) => Some(args.seed),
            Self::Report(args) => Some(args.seed),
            _ => None,
        }
    }
}

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    // This binary also contains the product: `bailiwick-chaos dev` is `bailiwick dev`.
    let product = ["dev", "node", "router", "key", "backup", "cluster", "join"];
    if std::env::args().nth(1).is_some_and(|first| product.contains(&first.as_str())) {
        return bailiwick::command::main();
    }
    let arguments = ChaosArgs::parse();
    if let ChaosCommand::Sim(args) = &arguments.command
        && args.here
    {
        return sim::run_in_process(args);
    }
    // This must happen before any other thread starts, because all threads must be in the clients' namespace.
    let namespaces = arguments.command.namespace_seed().and_then(enter_namespaces);
    let mut runtime = match arguments.command {
        // A load generator has one core. Threads would wait for each other, and that would count as latency.
        ChaosCommand::Overload(_) | ChaosCommand::Flood(_) => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    let runtime = runtime.enable_all().build();
    let done = match runtime {
        Ok(runtime) => runtime.block_on(run_command(arguments.command, namespaces.as_ref())),
        Err(error) => Err(error.into()),
    };
    match done {
        Ok(report) => {
            report.print(arguments.json);
            if report.violation_count() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("bailiwick-chaos: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Creates and enters the network namespaces. Without them, all faults but those of links still work on loopback.
fn enter_namespaces(seed: u64) -> Option<NetworkNamespaces> {
    let namespaces = NetworkNamespaces::enter(seed);
    namespaces.inspect_err(|why| eprintln!("SKIP link faults: {why}")).ok()
}

async fn run_command(
    command: ChaosCommand,
    namespaces: Option<&NetworkNamespaces>,
) -> Result<report::Report, ChaosError> {
    Ok(match command {
        ChaosCommand::Power(args) => report::Report::new(vec![power_loss::run(&args).await?]),
        ChaosCommand::Live(args) => {
            report::Report::new(vec![process_faults::run(&args, namespaces).await?])
        }
        ChaosCommand::HomeGone(args) => {
            report::Report::new(vec![domain_outage::run(&args, namespaces).await?])
        }
        ChaosCommand::Overload(args) => report::Report::new(vec![overload::run(&args).await?]),
        ChaosCommand::Flood(args) => report::Report::new(vec![flood::run(&args).await?]),
        ChaosCommand::Soak(args) => report::Report::new(vec![soak::run(&args).await?]),
        ChaosCommand::Sim(args) => report::Report::new(sim::run(&args)?),
        ChaosCommand::Meta(args) => report::Report::new(sim::determinism(&args)?),
        ChaosCommand::Mutants(args) => report::Report::new(mutants::run(&args).await?),
        ChaosCommand::Proxy(args) => {
            netns::run(&args, namespaces).await?;
            report::Report::new(Vec::new())
        }
        ChaosCommand::Report(args) => short_run::run(&args, namespaces).await?,
    })
}
