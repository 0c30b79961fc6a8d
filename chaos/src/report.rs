//! The report of a run: scenario, seed, faults, checked operations, violations, and the slowest heal.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::sim::run::SimOutcome;

/// The result of one scenario.
#[derive(Debug, Clone, Serialize)]
pub struct ScenarioReport {
    /// The name of the scenario.
    pub scenario: String,
    /// The seed of its random choices.
    pub seed: u64,
    /// The number of injected faults.
    pub faults: u64,
    /// The number of acknowledgments and answers that were checked.
    pub operations: u64,
    /// The broken promises, each with the number of the fault before it.
    pub violations: Vec<(u64, String)>,
    /// The longest time from the end of a fault until the cluster was healthy again, in seconds.
    pub slowest_heal_s: f64,
    /// The duration of the run in seconds.
    pub took_s: f64,
    /// More figures of the scenario.
    pub notes: Vec<String>,
    #[serde(skip)]
    began: Option<Instant>,
}

impl ScenarioReport {
    /// Starts the report of a scenario.
    pub fn new(scenario: &str, seed: u64) -> Self {
        Self {
            scenario: scenario.to_owned(),
            seed,
            faults: 0,
            operations: 0,
            violations: Vec::new(),
            slowest_heal_s: 0.0,
            took_s: 0.0,
            notes: Vec::new(),
            began: Some(Instant::now()),
        }
    }

    /// Adds a fault and the violations that were found after it. `operations` counts from the start of the run.
    pub fn record_fault(&mut self, number: u64, operations: u64, found: Vec<String>) {
        self.faults += 1;
        self.operations = operations;
        eprintln!(
            "{} {number}: {operations} operations, {} violations, healed in {:.1} s",
            self.scenario,
            found.len(),
            self.slowest_heal_s
        );
        for violation in found {
            eprintln!("  {violation}");
            self.violations.push((number, violation));
        }
        self.took_s = self.began.map_or(0.0, |began| began.elapsed().as_secs_f64());
    }

    /// Adds the outcome of a simulated seed. The seed takes the place of the fault's number.
    pub fn add_outcome(&mut self, outcome: &SimOutcome) {
        self.faults += outcome.faults;
        self.operations += outcome.operations;
        self.slowest_heal_s = self.slowest_heal_s.max(outcome.heal_s);
        for (promise, message) in &outcome.violations {
            self.violations.push((outcome.seed, format!("{promise}: {message}")));
        }
        self.took_s = self.began.map_or(0.0, |began| began.elapsed().as_secs_f64());
    }

    /// Records how long a heal took. The report keeps the slowest.
    pub fn record_heal_time(&mut self, took: Duration) {
        self.slowest_heal_s = self.slowest_heal_s.max(took.as_secs_f64());
    }

    /// Returns the number of broken promises.
    pub fn violation_count(&self) -> usize {
        self.violations.len()
    }
}

/// The results of all scenarios.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    runs: Vec<ScenarioReport>,
}

impl Report {
    /// Creates a report of these results.
    pub fn new(runs: Vec<ScenarioReport>) -> Self {
        Self { runs }
    }

    /// Returns the number of broken promises in all scenarios.
    pub fn violation_count(&self) -> usize {
        self.runs.iter().map(ScenarioReport::violation_count).sum()
    }

    /// Prints the report, as JSON or as a table.
    #[allow(clippy::print_stdout)] // the report goes to standard output
    pub fn print(&self, json: bool) {
        if json {
            println!("{}", serde_json::to_string(self).unwrap_or_default())
        } else {
            print!("{}", self.render_table())
        }
    }

    fn render_table(&self) -> String {
        let mut text = format!(
            "{:18}{:>6}{:>8}{:>12}{:>12}{:>14}{:>9}\n",
            "scenario", "seed", "faults", "operations", "violations", "slowest heal", "took"
        );
        for run in &self.runs {
            let ScenarioReport {
                scenario, seed, faults, operations, slowest_heal_s, took_s, ..
            } = run;
            let violations = run.violation_count();
            // Writing to a string does not fail.
            let _ = writeln!(
                text,
                "{scenario:18}{seed:>6}{faults:>8}{operations:>12}{violations:>12}{slowest_heal_s:>12.1} s{took_s:>7.0} s"
            );
            for note in &run.notes {
                let _ = writeln!(text, "  {note}");
            }
            for (fault, violation) in &run.violations {
                let _ = writeln!(text, "  VIOLATION after fault {fault}: {violation}");
            }
        }
        text
    }
}
