//! Short attacks on real processes, links and disks: kills under load, domains that are cut off, and a power cut of a
//! whole cluster.

use std::io::Write as _;
use std::process::{Command, Output};

fn chaos(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos")).args(arguments).output().unwrap()
}

/// Fails if a promise did not hold.
fn check(arguments: &[&str], done: &Output) {
    let stdout = String::from_utf8_lossy(&done.stdout);
    let stderr = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{arguments:?}\n{stdout}\n{stderr}");
}

/// Returns whether the program said `message`, which mean that this machine can't run the test. Then prints a skip.
fn skipped(test: &str, message: &str, done: &Output) -> bool {
    let stderr = String::from_utf8_lossy(&done.stderr);
    let why = stderr.lines().find(|line| line.contains(message));
    if let Some(why) = why {
        // The test harness would capture `eprintln!`.
        let line = format!("SKIP {test}: {why}\n");
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    }
    why.is_some()
}

#[test]
fn faults_on_processes_break_no_promise() {
    let arguments = ["live", "--faults", "4", "--seed", "3"];
    check(&arguments, &chaos(&arguments));
}

#[test]
fn domains_that_are_cut_off_are_missed_and_break_no_promise() {
    // On a busy machine, a cut of two seconds can end before any list has given up on its home.
    let arguments = ["live", "--faults", "2", "--only", "cut-off", "--seconds", "8", "--seed", "3"];
    let done = chaos(&arguments);
    let test = "domains_that_are_cut_off_are_missed_and_break_no_promise";
    if skipped(test, "no network namespaces can be made here", &done) {
        return;
    }
    check(&arguments, &done);
    let stdout = String::from_utf8_lossy(&done.stdout);
    let missed = stdout.lines().find(|line| line.contains("of them without home")).unwrap();
    assert!(!missed.contains(" 0 of them without home"), "the links were not cut: {missed}");
}

#[test]
fn a_power_cut_breaks_no_promise() {
    let arguments = ["power", "--cuts", "2", "--seed", "3"];
    let done = chaos(&arguments);
    if skipped("a_power_cut_breaks_no_promise", "no disk can be made here", &done) {
        return;
    }
    check(&arguments, &done);
}
