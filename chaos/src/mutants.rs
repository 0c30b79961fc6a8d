//! Plants one bug after the other in the product. The checks must find each bug, by the promise that it breaks. This
//! proves that they can fail: a check that can't fail is worse than none.

use bailiwick_base::mutant::{MUTANT_ENV_VAR, MUTANTS_ENABLED, Mutant};

use crate::fault::ClusterFault;
use crate::report::ScenarioReport;
use crate::sim::checks::{
    ACKNOWLEDGED_LAW, MAJORITY_SERVES, NEW_ID_EACH_INCARNATION, OPERATORS_OBEYED, OWN_DOMAIN_ONLY,
    REBORN_EQUAL,
};
use crate::sim::command;
use crate::sim::scenario::Scenario;
use crate::sim::twins::{
    COUNTS_FLOW_LAWFULLY, ENDS_UNAIDED, LAST_CHOICE_HOLDS, NOTHING_IS_LOST, Observer,
    PEOPLE_STAY_APART, STAYS_FORGOTTEN,
};
use crate::{ChaosError, power_loss, process_faults};

/// After this many power cuts or faults, a bug counts as not found.
const FAULTS_MAX: u64 = 5;
/// After this many simulated seeds, a bug counts as not found.
const SEEDS_MAX: u64 = 60;
/// The same for the twin worlds.
const TWIN_SEEDS_MAX: u64 = 10;

/// The kind of cluster in which a bug is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum TestBed {
    /// Real processes and disks, for the bugs that can be found there.
    Real,
    /// Simulations.
    Sim,
}

/// The arguments of `bailiwick-chaos mutants`.
#[derive(Debug, Clone, clap::Args)]
pub struct MutantArgs {
    /// Plant only this bug.
    #[arg(long, value_parser = Mutant::ALL.map(Mutant::name))]
    pub only: Option<String>,
    /// Look for bugs only there. Default: both.
    #[arg(long)]
    pub ground: Option<TestBed>,
    /// The seed of all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Attacks a cluster with each bug. A bug that is not found counts as a violation.
///
/// # Errors
/// [`ChaosError::NoMutants`] if this build has no planted bugs, and the errors of the attacks.
pub async fn run(args: &MutantArgs) -> Result<Vec<ScenarioReport>, ChaosError> {
    if !MUTANTS_ENABLED {
        return Err(ChaosError::NoMutants);
    }
    let mut runs = Vec::new();
    let wanted = |mutant: &Mutant| args.only.as_ref().is_none_or(|name| name == mutant.name());
    for mutant in Mutant::ALL.into_iter().filter(wanted) {
        if args.ground != Some(TestBed::Real) {
            runs.push(announce_result(find_bug_in_simulation(mutant, args.seed)));
        }
        if args.ground != Some(TestBed::Sim) && is_found_on_processes(mutant) {
            let run = find_bug_on_processes(mutant, args.seed).await?;
            runs.push(announce_result(invert_violations(mutant, run)));
        }
    }
    Ok(runs)
}

/// Says at once how the search for one bug has ended. The whole report takes half an hour.
fn announce_result(run: ScenarioReport) -> ScenarioReport {
    let misses = run.violations.iter().map(|(_, violation)| violation);
    for result in run.notes.iter().chain(misses) {
        eprintln!("{}, after {:.0} s: {result}", run.scenario, run.took_s);
    }
    run
}

/// Returns whether faults on processes can find the bug too. The others need moments that only a simulation can
/// choose.
fn is_found_on_processes(mutant: Mutant) -> bool {
    use Mutant as M;
    matches!(
        mutant,
        M::SkipSync
            | M::AcknowledgeEarly
            | M::StaleConsent
            | M::CountTwice
            | M::WidenPack
            | M::TellAbroad
    )
}

/// Returns the scenario that triggers the bug, and the promise that it breaks.
fn detecting_scenario(mutant: Mutant) -> (Scenario, &'static str) {
    match mutant {
        // The log tells half-written data from a torn end, so the node does not start.
        Mutant::SkipSync => (Scenario::Power, "comes to its end"),
        Mutant::AcknowledgeEarly => (Scenario::Partitions, "acknowledged survives"),
        Mutant::StaleConsent => (Scenario::Calm, "consent is fresh"),
        Mutant::CountTwice => (Scenario::Calm, "counted once"),
        Mutant::WidenPack => (Scenario::Calm, "lawful"),
        Mutant::TellAbroad => (Scenario::Calm, "pinned stays home"),
        Mutant::LoseLocation => (Scenario::Calm, "a visit has one location"),
        Mutant::GrantTwice => (Scenario::Weather, "one leader a term"),
        Mutant::AppliedFalls => (Scenario::Calm, "applied only rises"),
        Mutant::SkipApply => (Scenario::Calm, "replicas agree"),
        Mutant::StaleRead => (Scenario::Partitions, "histories are linearizable"),
        Mutant::GiveUp => (Scenario::Partitions, "heals"),
        Mutant::KeepSlowLeader => (Scenario::Lasting, MAJORITY_SERVES),
        Mutant::ShowExcluded => (Scenario::Calm, "filters hold"),
        Mutant::ForgetFloors => (Scenario::Calm, "floors hold"),
        Mutant::AdmitAbroad => (Scenario::Members, "members stand at home"),
        Mutant::ReviveErased => (Scenario::Calm, "erased stays erased"),
        Mutant::NoChoiceRecord | Mutant::NoRenameLink | Mutant::ErasureBarsRefusal => {
            (Scenario::Twins, LAST_CHOICE_HOLDS)
        }
        Mutant::ShareRows => (Scenario::Twins, Observer::Shop.promise()),
        Mutant::DropLateEvents => (Scenario::Twins, NOTHING_IS_LOST),
        Mutant::ShowErasedDecisions | Mutant::BelieveOldToken => (Scenario::Twins, STAYS_FORGOTTEN),
        Mutant::NoOutbox | Mutant::KeepChildSlices => (Scenario::Twins, ENDS_UNAIDED),
        Mutant::ShareBeyondReach => (Scenario::RankedTwins, COUNTS_FLOW_LAWFULLY),
        Mutant::CountAllVisitors | Mutant::SteerByOnePerson => {
            (Scenario::RankedTwins, Observer::Visitor.promise())
        }
        Mutant::LinkStrangers => (Scenario::Twins, PEOPLE_STAY_APART),
        Mutant::ReorderTies => (Scenario::RankedTwins, Observer::Visitor.promise()),
        Mutant::NoCountRelease | Mutant::BrowserIsShop | Mutant::CountIds => {
            (Scenario::Twins, Observer::Visitor.promise())
        }
        Mutant::NewRulesEarly => (Scenario::Upgrade, "replicas agree"),
        Mutant::BelieveSender | Mutant::BelieveLeader | Mutant::BelieveSnapshot => {
            (Scenario::Authority, OWN_DOMAIN_ONLY)
        }
        Mutant::RewriteLosesEntries => (Scenario::Power, "comes to its end"),
        Mutant::ConvertLosesEvents => (Scenario::Upgrade, "acknowledged survives"),
        Mutant::ExpireEarly => (Scenario::Calm, "acknowledged survives"),
        Mutant::ReuseRaftId => (Scenario::Moves, NEW_ID_EACH_INCARNATION),
        Mutant::LongLease => (Scenario::Alone, ACKNOWLEDGED_LAW),
        Mutant::SharePrefix => (Scenario::Calm, REBORN_EQUAL),
        Mutant::SettleEarly => (Scenario::Law, ACKNOWLEDGED_LAW),
        Mutant::LeadWhileDrained
        | Mutant::KeepRemoved
        | Mutant::EpochEarly
        | Mutant::TrustRevoked => (Scenario::Operations, OPERATORS_OBEYED),
    }
}

/// Simulates seeds with the bug until one breaks the expected promise.
fn find_bug_in_simulation(mutant: Mutant, from: u64) -> ScenarioReport {
    let (scenario, promise) = detecting_scenario(mutant);
    let mut run = ScenarioReport::new(&format!("sim {}", mutant.name()), from);
    let seeds_max = if scenario.has_twins() { TWIN_SEEDS_MAX } else { SEEDS_MAX };
    for seed in from..from.saturating_add(seeds_max) {
        // A bug may also stop a run altogether. That does not count as finding it.
        let Ok(mut outcome) = command::run_in_child(scenario, seed, None, Some(mutant.name()))
        else {
            continue;
        };
        let violations = std::mem::take(&mut outcome.violations);
        run.add_outcome(&outcome);
        if let Some((_, message)) = violations.into_iter().find(|(broken, _)| broken == promise) {
            let message: String = message.chars().take(160).collect();
            run.notes
                .push(format!("found by seed {seed}, {}: {promise}: {message}", scenario.name()));
            return run;
        }
    }
    run.violations.push((seeds_max, format!("the planted bug was not found: {promise}")));
    run
}

async fn find_bug_on_processes(mutant: Mutant, seed: u64) -> Result<ScenarioReport, ChaosError> {
    let planted = [(MUTANT_ENV_VAR, mutant.name())];
    if mutant == Mutant::SkipSync {
        let args = power_loss::PowerLossArgs {
            cuts: FAULTS_MAX,
            seed,
            moves: false,
            disk_mib: 2048,
            folder: None,
        };
        return power_loss::run_with_env(&args, &planted).await;
    }
    let only = match mutant {
        Mutant::AcknowledgeEarly => ClusterFault::LeaderAlone,
        _ => ClusterFault::Kill,
    };
    let args = process_faults::ProcessFaultArgs {
        faults: FAULTS_MAX,
        seed,
        only: Some(only),
        seconds: None,
        loopback: true,
    };
    process_faults::run_with_env(&args, None, &planted).await
}

/// Turns the result around: a found bug is a success, a missed one is a violation.
fn invert_violations(mutant: Mutant, mut run: ScenarioReport) -> ScenarioReport {
    let found = std::mem::take(&mut run.violations);
    run.scenario = mutant.name().to_owned();
    match found.first() {
        Some((fault, violation)) => {
            run.notes = vec![format!("found after fault {fault}: {violation}")];
        }
        None => run.violations.push((run.faults, "the planted bug was not found".into())),
    }
    run
}
