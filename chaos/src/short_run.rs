//! The command `bailiwick-chaos report`: a short run of the simulation, of real faults and of power cuts.

use crate::netns::NetworkNamespaces;
use crate::report::{Report, ScenarioReport};
use crate::sim::command;
use crate::{ChaosError, power_loss, process_faults};

/// The arguments of `bailiwick-chaos report`.
#[derive(Debug, Clone, clap::Args)]
pub struct ReportArgs {
    /// The number of power cuts.
    #[arg(long, default_value_t = 3)]
    pub cuts: u64,
    /// The number of faults on processes.
    #[arg(long, default_value_t = 6)]
    pub faults: u64,
    /// The number of simulated seeds.
    #[arg(long, default_value_t = 30)]
    pub seeds: u64,
    /// The seed of all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Runs each scenario for a short time.
///
/// # Errors
/// [`ChaosError`] if a scenario can't run at all.
pub async fn run(
    args: &ReportArgs,
    namespaces: Option<&NetworkNamespaces>,
) -> Result<Report, ChaosError> {
    let live = process_faults::ProcessFaultArgs {
        faults: args.faults,
        seed: args.seed,
        only: None,
        seconds: None,
        loopback: false,
    };
    let mut runs = command::run(&command::SimArgs::with_seeds(args.seeds, args.seed))?;
    runs.push(process_faults::run(&live, namespaces).await?);
    let power = power_loss::PowerLossArgs {
        moves: false,
        cuts: args.cuts,
        seed: args.seed,
        disk_mib: 2048,
        folder: None,
    };
    match power_loss::run(&power).await {
        Ok(run) => runs.push(run),
        // The report shows that the scenario was skipped.
        Err(why @ ChaosError::NoDisk(_)) => {
            let mut skipped = ScenarioReport::new("power", args.seed);
            skipped.notes.push(format!("SKIP chaos_power: {why}"));
            runs.push(skipped);
        }
        Err(error) => return Err(error),
    }
    Ok(Report::new(runs))
}
