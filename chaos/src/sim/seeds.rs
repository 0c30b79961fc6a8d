//! The seeds that failed once. `seeds.txt` keeps them with their stories, and the tests run them again.

use super::scenario::Scenario;

const KEPT: &str = include_str!("../../seeds.txt");

/// A seed that failed once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegressionSeed {
    /// The scenario in which it failed.
    pub scenario: Scenario,
    pub seed: u64,
    /// The cause of the failure.
    pub story: String,
}

/// Loads all seeds that failed once. A line is `SCENARIO SEED STORY`, and a line that begins with `#` is a comment.
pub fn load_regression_seeds() -> Vec<RegressionSeed> {
    KEPT.lines().filter_map(parse_line).collect()
}

fn parse_line(line: &str) -> Option<RegressionSeed> {
    let mut words = line.splitn(3, ' ');
    let scenario = Scenario::from_name(words.next()?)?;
    let seed = words.next()?.parse().ok()?;
    Some(RegressionSeed { scenario, seed, story: words.next()?.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_a_remark_or_a_seed() {
        for line in KEPT.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            assert!(parse_line(line).is_some(), "{line}");
        }
    }
}
