//! The chances of new items in exploration, from the clicks that their earlier draws have got.
//!
//! Each item's click rate has a gamma posterior. Its weight is the probability that this rate exceeds a bound which one
//! item is expected to exceed. That is close to Thompson sampling, but a formula, so all nodes find the same weights.

use crate::statistics::GammaDistribution;

/// The prior is worth this many clicks at the usual rate.
const PRIOR_CLICKS: f64 = 2.0;
/// Before any count, one showing in this many is taken to get a click.
const PRIOR_SHOWINGS_PER_CLICK: f64 = 60.0;
/// The share of the draws that all items get evenly, so that none is given up.
const EVEN_SHARE: f64 = 0.1;
/// The sum of all weights, apart from rounding.
const WEIGHT_SUM: f64 = 1e9;
const SEARCH_STEPS: usize = 20;

/// The released counts of the draws of one item, or of all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ItemTrial {
    /// The showings, or 0 while fewer than `k_min` people have had one.
    pub showings: u64,
    /// The clicks, if `k_min` people have clicked.
    pub clicks: Option<u64>,
}

impl ItemTrial {
    fn estimate_rate(self) -> f64 {
        let showings = self.clicks.map_or(0, |_| self.showings);
        let clicks = self.clicks.unwrap_or_default().min(showings);
        (clicks + 1) as f64 / (showings as f64 + PRIOR_SHOWINGS_PER_CLICK)
    }

    /// An item below the threshold is taken to have the usual rate, as far as so few people could give it that.
    fn guess_clicks(self, usual_rate: f64, k_min: u32) -> f64 {
        let hidden = (usual_rate * self.showings as f64).min(k_min.saturating_sub(1).into());
        self.clicks.map_or(hidden, |clicks| clicks.min(self.showings) as f64)
    }
}

/// Returns a weight above 0 for each item. The first `pool_len` items are those of a draw without filters, so only they
/// compete for the bound.
///
/// `total` has the draws of all items, and gives the usual rate. The released items alone would overstate that rate,
/// because they are the best ones.
pub fn weigh_item_trials(
    trials: &[ItemTrial],
    total: ItemTrial,
    pool_len: usize,
    k_min: u32,
) -> Vec<u32> {
    let pool_len = pool_len.min(trials.len());
    let usual_rate = total.estimate_rate();
    let to_posterior = |trial: &ItemTrial| GammaDistribution {
        shape: PRIOR_CLICKS + trial.guess_clicks(usual_rate, k_min),
        rate: PRIOR_CLICKS / usual_rate + trial.showings as f64,
    };
    let posteriors: Vec<_> = trials.iter().map(to_posterior).collect();

    let bound = find_bound(posteriors.split_at(pool_len).0);
    let chances: Vec<_> = posteriors.iter().map(|own| own.probability_above(bound)).collect();
    let sum = chances.iter().take(pool_len).sum::<f64>().max(f64::MIN_POSITIVE);
    let even = EVEN_SHARE / pool_len.max(1) as f64;
    let to_weight = |chance| (WEIGHT_SUM * ((1.0 - EVEN_SHARE) * chance / sum + even)) as u32;
    chances.into_iter().map(to_weight).collect()
}

/// Returns the click rate that one item is expected to exceed, by bisection of its logarithm.
fn find_bound(posteriors: &[GammaDistribution]) -> f64 {
    let mut low = 1e-7_f64;
    let mut high = 10.0;
    for _ in 0..SEARCH_STEPS {
        let middle = (low * high).sqrt();
        if posteriors.iter().map(|own| own.probability_above(middle)).sum::<f64>() > 1.0 {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clicked_item_rises_and_an_ignored_one_sinks_but_keeps_a_chance() {
        let total = ItemTrial { showings: 4000, clicks: Some(60) };
        let mut trials = vec![ItemTrial::default(); 50];
        assert!(
            weigh_item_trials(&trials, total, 50, 20).windows(2).all(|pair| pair[0] == pair[1])
        );

        trials[0] = ItemTrial { showings: 300, clicks: None };
        let weights = weigh_item_trials(&trials, total, 50, 20);
        assert!(weights[0] > 0 && weights[0] < weights[2] / 4, "{weights:?}");

        trials[1] = ItemTrial { showings: 100, clicks: Some(30) };
        trials[3] = ItemTrial { showings: 3000, clicks: None };
        let weights = weigh_item_trials(&trials, total, 50, 20);
        assert!(weights[1] > 10 * weights[2], "{weights:?}");
    }
}
