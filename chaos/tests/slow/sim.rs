//! Short simulations: a seed of every scenario, and seeds that run twice. `.ci/full` runs more of both.

use std::process::{Command, Stdio};

use bailiwick_chaos::sim::run::SimOutcome;
use bailiwick_chaos::sim::scenario::Scenario;
use bailiwick_proto::routes::{CallEffect, Operation};

/// Runs `bailiwick-chaos`, and fails if a promise did not hold.
fn check(arguments: &[&str]) {
    let done =
        Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos")).args(arguments).output().unwrap();
    let stdout = String::from_utf8_lossy(&done.stdout);
    let stderr = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{arguments:?}\n{stdout}\n{stderr}");
}

pub fn run_calm_seed(variables: &[(&str, &str)]) -> SimOutcome {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos"));
    command.args(["sim", "calm", "--here", "--seed", "2"]).envs(variables.iter().copied());
    serde_json::from_slice(&command.output().unwrap().stdout).unwrap()
}

#[test]
fn a_seed_of_four_scenarios_holds_every_promise() {
    check(&["sim", "all", "--seeds", "4", "--from", "1"]);
}

#[test]
fn the_workload_uses_every_route_that_writes() {
    let statuses = run_calm_seed(&[]).statuses;
    // These change nothing that their caller could repeat, but store decisions, counts or cases.
    let storing_reads = [
        Operation::Recommend,
        Operation::RecommendBatch,
        Operation::CreateToken,
        Operation::FindUser,
        Operation::ExportUser,
        Operation::ExportEvents,
    ];
    let writes = Operation::ALL.into_iter().filter(|route| route.effect() == CallEffect::Write);
    let is_used = |route: &Operation| {
        // Only a model that is worse than the served one waits for its release.
        let is_served =
            |status: &u16| *status < 300 || (*route, *status) == (Operation::ReleaseModel, 404);
        statuses.get(route.name()).is_some_and(|found| found.iter().any(is_served))
    };
    let unused: Vec<_> = writes.chain(storing_reads).filter(|route| !is_used(route)).collect();
    assert_eq!(unused, [], "add them to a task in chaos/src/sim/shop/: {statuses:?}");
}

/// `.ci/run` leaves these to `.ci/full`.
mod long {
    use super::*;

    #[test]
    fn a_seed_of_each_other_scenario_holds_every_promise() {
        check(&["sim", "all", "--seeds", &(Scenario::ALL.len() - 4).to_string(), "--from", "5"]);
    }

    #[test]
    fn a_domain_serves_while_its_former_leader_stays_slow() {
        check(&["sim", "lasting", "--seed", "2"]);
    }

    #[test]
    fn a_seed_gives_the_same_bytes_twice() {
        check(&["meta", "everything", "--seed", "1"]);
        check(&["meta", "partitions", "--seed", "7"]);
    }

    #[test]
    fn a_seed_gives_the_same_bytes_beside_other_simulations() {
        let start = |_| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos"));
            command.args(["sim", "calm", "--here"]).stdout(Stdio::piped()).spawn().unwrap()
        };
        let digests = std::array::from_fn::<_, 3, _>(start).map(|run| {
            let printed = run.wait_with_output().unwrap().stdout;
            serde_json::from_slice::<SimOutcome>(&printed).unwrap().trace
        });
        assert!(digests.iter().all(|digest| Some(digest) == digests.first()), "{digests:?}");
    }
}
