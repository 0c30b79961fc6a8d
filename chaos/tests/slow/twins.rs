//! A few seeds of the twin worlds. `.ci/full` runs more.

use std::process::Command;

use bailiwick_chaos::sim::run::SimOutcome;
use bailiwick_proto::routes::Operation;

fn check_seed(seed: &str) -> SimOutcome {
    check_scenario("twins", seed)
}

fn check_scenario(scenario: &str, seed: &str) -> SimOutcome {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos"));
    let done = command.args(["sim", scenario, "--here", "--seed", seed]).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let outcome: SimOutcome = serde_json::from_slice(&done.stdout).unwrap();
    assert!(outcome.violations.is_empty(), "seed {seed}: {:#?}", outcome.violations);
    outcome
}

#[test]
fn a_texan_who_undoes_is_renamed_and_moves_keeps_each_promise() {
    check_seed("2");
}

#[test]
fn a_traveling_child_who_is_erased_during_a_cut_keeps_each_promise() {
    check_seed("9");
}

#[test]
fn no_order_and_no_score_tells_of_a_renamed_person_who_is_restored() {
    check_scenario("ranked-twins", "1");
}

#[test]
fn the_observers_of_a_german_call_every_route_and_learn_nothing() {
    let statuses = check_seed("4").statuses;
    let is_called = |route: &Operation| {
        let expected = match route {
            // No model exists, and the draft is active by then.
            Operation::ReleaseModel | Operation::RollBackModel => 404,
            Operation::DiscardDraft => 409,
            _ => route.success_statuses()[0].as_u16(),
        };
        statuses.get(route.name()).is_some_and(|found| found.contains(&expected))
    };
    let missed: Vec<_> = Operation::ALL.into_iter().filter(|route| !is_called(route)).collect();
    assert_eq!(missed, [], "give them a request in chaos/src/sim/twins/questions.rs: {statuses:?}");
}
