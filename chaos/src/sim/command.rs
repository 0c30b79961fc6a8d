//! The commands `bailiwick-chaos sim` and `meta`. Each seed runs in its own process, so that no seed sees what
//! another left behind. A seed that hangs or aborts does not affect the others.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use bailiwick_base::mutant::MUTANT_ENV_VAR;
use clap::builder::PossibleValuesParser;
use rayon::prelude::*;

use super::run::{self, SimOutcome};
use super::scenario::Scenario;
use super::seeds;
use crate::ChaosError;
use crate::report::ScenarioReport;

const ALL: &str = "all";
const KEPT: &str = "kept";

/// The arguments of `bailiwick-chaos sim` and `meta`.
#[derive(Debug, Clone, clap::Args)]
pub struct SimArgs {
    /// The scenario. With `all`, each seed chooses one. `kept` runs the seeds that failed once.
    #[arg(default_value = ALL, value_parser = list_scenarios())]
    pub scenario: String,
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    pub seed: Option<u64>,
    /// The number of seeds.
    #[arg(long, default_value_t = 1)]
    pub seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub from: u64,
    /// Write a trace into this file. Of several seeds, it keeps the last.
    #[arg(long)]
    pub trace: Option<PathBuf>,
    /// Run in this process and print the outcome as JSON. `sim` itself needs this.
    #[arg(long, hide = true)]
    pub here: bool,
}

fn list_scenarios() -> PossibleValuesParser {
    let scenarios = Scenario::ALL.into_iter().chain(Scenario::LONG).map(Scenario::name);
    PossibleValuesParser::new([ALL, KEPT].into_iter().chain(scenarios))
}

impl SimArgs {
    /// Creates arguments for this number of seeds, beginning with `from`. Each seed chooses its scenario.
    pub fn with_seeds(seeds: u64, from: u64) -> Self {
        let scenario = ALL.to_owned();
        Self { scenario, seed: None, seeds, from, trace: None, here: false }
    }

    fn list_runs(&self) -> Vec<(Scenario, u64)> {
        if self.scenario == KEPT {
            return seeds::load_regression_seeds()
                .into_iter()
                .map(|kept| (kept.scenario, kept.seed))
                .collect();
        }
        let (from, count) = self.seed.map_or((self.from, self.seeds), |seed| (seed, 1));
        let of =
            |seed| Scenario::from_name(&self.scenario).unwrap_or_else(|| Scenario::from_seed(seed));
        (from..from.saturating_add(count)).map(|seed| (of(seed), seed)).collect()
    }
}

/// Runs one seed in this process and prints its outcome.
#[allow(clippy::print_stdout)] // the parent process reads the output
pub fn run_in_process(args: &SimArgs) -> ExitCode {
    let Some((scenario, seed)) = args.list_runs().pop() else { return ExitCode::FAILURE };
    let done = run::run(scenario, seed).and_then(|(outcome, trace)| {
        if let Some(file) = &args.trace {
            std::fs::write(file, trace)?;
        }
        serde_json::to_string(&outcome).map_err(super::SimError::from_error)
    });
    match done {
        Ok(outcome) => {
            println!("{outcome}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs one seed in its own process. `mutant` names a bug to plant.
///
/// # Errors
/// [`ChaosError`] if the process prints no outcome.
pub fn run_in_child(
    scenario: Scenario,
    seed: u64,
    trace: Option<&PathBuf>,
    mutant: Option<&str>,
) -> Result<SimOutcome, ChaosError> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["sim", scenario.name(), "--here", "--seed", &seed.to_string()]);
    command.env_remove(MUTANT_ENV_VAR);
    command.envs(mutant.map(|name| (MUTANT_ENV_VAR, name)));
    if let Some(file) = trace {
        command.arg("--trace").arg(file);
    }
    let done = command.output()?;
    serde_json::from_slice(&done.stdout).map_err(|_| ChaosError::SeedFailed {
        scenario: scenario.name().to_owned(),
        seed,
        said: String::from_utf8_lossy(&done.stderr).trim().to_owned(),
    })
}

/// Runs the seeds, one on each core. A seed that can't run counts as a violation.
///
/// # Errors
/// None today, because the report contains the seeds that can't run.
pub fn run(args: &SimArgs) -> Result<Vec<ScenarioReport>, ChaosError> {
    let runs = args.list_runs();
    let run_one = |(at, &(scenario, seed))| {
        let trace = if at + 1 == runs.len() { args.trace.as_ref() } else { None };
        (scenario, seed, run_in_child(scenario, seed, trace, None))
    };
    let outcomes: Vec<_> = runs.par_iter().enumerate().with_max_len(1).map(run_one).collect();
    let mut sums: Vec<ScenarioSummary> = Vec::new();
    for (scenario, seed, outcome) in outcomes {
        let at = sums.iter().position(|sum| sum.scenario == scenario);
        let at = at.unwrap_or_else(|| {
            sums.push(ScenarioSummary::new(scenario, seed));
            sums.len() - 1
        });
        if let Some(sum) = sums.get_mut(at) {
            sum.add_outcome(seed, outcome);
        }
    }
    sums.sort_by_key(|sum| sum.scenario.name());
    Ok(sums.into_iter().map(ScenarioSummary::into_report).collect())
}

/// The results of all seeds of one scenario.
struct ScenarioSummary {
    scenario: Scenario,
    run: ScenarioReport,
    seeds: u64,
    cpu_s: f64,
    virtual_s: f64,
}

impl ScenarioSummary {
    fn new(scenario: Scenario, seed: u64) -> Self {
        let run = ScenarioReport::new(&format!("sim {}", scenario.name()), seed);
        Self { scenario, run, seeds: 0, cpu_s: 0.0, virtual_s: 0.0 }
    }

    fn add_outcome(&mut self, seed: u64, outcome: Result<SimOutcome, ChaosError>) {
        self.seeds += 1;
        match outcome {
            Ok(outcome) => {
                self.cpu_s += outcome.cpu_s;
                self.virtual_s += outcome.virtual_s;
                self.run.add_outcome(&outcome);
                self.run.notes.extend(outcome.figures);
                for (promise, message) in &outcome.violations {
                    eprintln!("{} {seed}: {promise}: {message}", self.scenario.name());
                }
            }
            Err(error) => {
                eprintln!("{error}");
                self.run.violations.push((seed, format!("not run: {error}")));
            }
        }
    }

    fn into_report(mut self) -> ScenarioReport {
        #[allow(clippy::cast_precision_loss)] // there are few seeds
        let each = self.cpu_s / self.seeds.max(1) as f64;
        let virtual_s = self.virtual_s;
        let note =
            format!("{} seeds, {virtual_s:.0} s simulated, {each:.2} CPU-s each", self.seeds);
        self.run.notes.push(note);
        self.run
    }
}

/// Runs each seed twice. Traces that differ are violations.
///
/// # Errors
/// [`ChaosError`] if a seed can't run or its trace can't be read.
pub fn determinism(args: &SimArgs) -> Result<Vec<ScenarioReport>, ChaosError> {
    let folder = tempfile::tempdir()?;
    let files = ["one", "other"].map(|name| folder.path().join(name));
    let mut report = ScenarioReport::new("meta", args.seed.unwrap_or(args.from));
    for (scenario, seed) in args.list_runs() {
        let mut texts = Vec::new();
        for file in &files {
            report.add_outcome(&run_in_child(scenario, seed, Some(file), None)?);
            texts.push(std::fs::read_to_string(file)?);
        }
        report.notes.push(format!("{} {seed}: {} lines", scenario.name(), count_lines(&texts)));
        if let Some(message) = find_difference(&texts) {
            report.violations.push((seed, format!("{}: {message}", scenario.name())));
        }
    }
    Ok(vec![report])
}

fn count_lines(texts: &[String]) -> usize {
    texts.first().map_or(0, |text| text.lines().count())
}

/// Returns the first lines that differ.
fn find_difference(texts: &[String]) -> Option<String> {
    let [one, other] = texts else { return None };
    if one == other {
        return None;
    }
    let mut pairs = (1..).zip(one.lines().zip(other.lines()));
    let first = pairs.find(|(_, (a, b))| a != b);
    Some(first.map_or_else(
        || "one trace is longer".to_owned(),
        |(line, (a, b))| format!("line {line} is `{a}` and then `{b}`"),
    ))
}
