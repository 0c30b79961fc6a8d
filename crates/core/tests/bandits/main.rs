//! Simulates the bandits of A/B tests and of exploration, with the product's own sampling and verdicts.
//!
//! The click rates are made up, unless `BAILIWICK_CLICK_RATES` names a folder with real ones: `pairs.txt` has the two rates
//! of a test on each line, and `items.txt` the rate of a new item. Add `--nocapture` to see the figures.
#![expect(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test")]

mod arms;
mod items;

/// The privacy threshold of the default packs.
const K_MIN: u32 = 20;
const HOURS_PER_DAY: u32 = 24;

/// Returns the numbers of a file of real rates.
fn read_real_rates(name: &str) -> Option<Vec<f64>> {
    let folder = std::path::PathBuf::from(std::env::var_os("BAILIWICK_CLICK_RATES")?);
    let text = std::fs::read_to_string(folder.join(name)).unwrap();
    Some(text.split_whitespace().map(|rate| rate.parse().unwrap()).collect())
}
