//! Runs tests that fail on purpose in a process of their own, and reads what they print.

use std::process::Command;

use super::properties::*;
use super::*;

/// Makes the two tests below fail, so that they print what they drew.
const FAIL_VARIABLE: &str = "BAILIWICK_TESTS_FAIL_ON_PURPOSE";

#[test]
fn sample_keys() {
    let keys = [draw_key(), draw_key()];
    assert_ne!(keys[0], keys[1]);
    assert!(env::var_os(FAIL_VARIABLE).is_none(), "drew {keys:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::default() })]
    #[test]
    fn sample_cases(number in any::<u64>()) {
        prop_assert!(env::var_os(FAIL_VARIABLE).is_none(), "drew {number}");
    }
}

fn fail_tests(filter: &str, seed: Option<&str>) -> String {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([filter, "--test-threads=1"]).env(FAIL_VARIABLE, "1").env_remove(SEED_VARIABLE);
    let output = command.envs(seed.map(|seed| (SEED_VARIABLE, seed))).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

fn list_draws(filter: &str, seed: Option<&str>) -> Vec<String> {
    let output = fail_tests(filter, seed);
    output.lines().filter(|line| line.contains("drew ")).map(str::to_owned).collect()
}

#[test]
fn the_seed_alone_decides_what_a_test_draws() {
    let together = list_draws("sample_", None);
    assert_eq!(
        together,
        [list_draws("sample_cases", None), list_draws("sample_keys", None)].concat()
    );
    assert_eq!(together, list_draws("sample_", Some("1")));
    let others = list_draws("sample_", Some("7"));
    assert!(others.len() == 2 && others.iter().all(|draw| !together.contains(draw)), "{others:?}");
}

#[test]
fn each_failure_says_how_to_repeat_it() {
    let output = fail_tests("sample_", Some("7"));
    assert_eq!(output.matches("again with BAILIWICK_TESTS_SEED=7").count(), 2, "{output}");
}

#[test]
fn a_seed_that_is_no_number_is_refused() {
    let output = fail_tests("sample_keys", Some("seven"));
    assert!(output.contains("give a whole number"), "{output}");
}
