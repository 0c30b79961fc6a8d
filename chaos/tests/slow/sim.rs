//! Short simulations: some seeds of every scenario, the seeds that failed once, and seeds that run twice.

use std::process::{Command, Stdio};

use bailiwick_chaos::sim::run::SimOutcome;

/// Runs `bailiwick-chaos`, and fails if a promise did not hold.
fn check(arguments: &[&str]) {
    let done =
        Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos")).args(arguments).output().unwrap();
    let (stdout, stderr) =
        (String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr));
    assert!(done.status.success(), "{arguments:?}\n{stdout}\n{stderr}");
}

#[test]
fn seeds_hold_every_promise_first_third() {
    check(&["sim", "all", "--seeds", "10", "--from", "1"]);
}

#[test]
fn seeds_hold_every_promise_second_third() {
    check(&["sim", "all", "--seeds", "10", "--from", "11"]);
}

#[test]
fn seeds_hold_every_promise_last_third() {
    check(&["sim", "all", "--seeds", "10", "--from", "21"]);
}

#[test]
fn seeds_that_failed_once_hold_now() {
    check(&["sim", "kept"]);
}

#[test]
fn a_seed_gives_the_same_bytes_twice() {
    check(&["meta", "all", "--seeds", "8", "--from", "1"]);
    check(&["meta", "partitions", "--seed", "7"]);
}

#[test]
fn a_seed_gives_the_same_bytes_beside_other_simulations() {
    let start = |_| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos"));
        command.args(["sim", "calm", "--here"]).stdout(Stdio::piped()).spawn().unwrap()
    };
    let digests = std::array::from_fn::<_, 5, _>(start).map(|run| {
        let printed = run.wait_with_output().unwrap().stdout;
        serde_json::from_slice::<SimOutcome>(&printed).unwrap().trace
    });
    assert!(digests.iter().all(|digest| Some(digest) == digests.first()), "{digests:?}");
}
