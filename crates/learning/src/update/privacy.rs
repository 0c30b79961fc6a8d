//! Differential privacy of a run: noise in every value of every sum, and its cost.
//!
//! - Unit: one user, with all their items.
//! - Mechanism: Gaussian noise.
//! - Accounting: zero-concentrated differential privacy (Bun and Steinke 2016, "Concentrated Differential Privacy").
//!
//! Let one user change a sum by a length of at most `D`. Noise of standard deviation `s` then costs
//! `rho = D^2 / (2 s^2)` (Prop. 1.6). The costs of sums and of runs add up (Lemma 1.7). A cost of `rho` means
//! `(rho + 2 sqrt(rho ln(1 / delta)), delta)`-privacy (Prop. 1.3).

use crate::LearningError;

/// Allowed epsilon. A larger one promises nothing, and with a smaller one nothing is learned.
pub const EPSILON_RANGE: std::ops::RangeInclusive<f64> = 0.001..=1000.0;
/// Allowed delta, the chance that more is revealed than epsilon says.
pub const DELTA_RANGE: std::ops::RangeInclusive<f64> = 1e-12..=1e-3;

/// The privacy budget of a run: a limit on what it reveals about any one user.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PrivacyBudget {
    epsilon: f64,
    delta: f64,
}

/// The privacy cost of sums, `rho`. The costs of several sums add up.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Default)]
pub struct PrivacyCost(pub f64);

/// The noise in the sums of a run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct NoiseMultiplier {
    /// Standard deviation of the noise, in units of the largest change by one user.
    multiplier: f64,
}

impl PrivacyBudget {
    /// Creates a budget with `epsilon` from 0.001 to 1,000 and `delta` from 1e-12 to 0.001. `delta` should be far
    /// below 1 divided by the number of users.
    ///
    /// # Errors
    /// [`LearningError::InvalidBudget`] for other values.
    pub fn new(epsilon: f64, delta: f64) -> Result<Self, LearningError> {
        let within = |field, value, range: std::ops::RangeInclusive<f64>| {
            if range.contains(&value) {
                Ok(())
            } else {
                let least = *range.start();
                let most = *range.end();
                Err(LearningError::InvalidBudget { field, value, least, most })
            }
        };
        within("epsilon", epsilon, EPSILON_RANGE)?;
        within("delta", delta, DELTA_RANGE)?;
        Ok(Self { epsilon, delta })
    }

    /// Limit on what the run reveals. A larger one reveals more.
    pub fn epsilon(self) -> f64 {
        self.epsilon
    }

    /// The chance that the run reveals more than `epsilon` says.
    pub fn delta(self) -> f64 {
        self.delta
    }

    /// The largest cost that all sums may have together.
    pub fn cost_max(self) -> PrivacyCost {
        let chance = log_inverse(self.delta);
        PrivacyCost(((chance + self.epsilon).sqrt() - chance.sqrt()).powi(2))
    }

    /// The cost of `some` sums of a run. All `sums` of the run together cost [`PrivacyBudget::cost_max`].
    pub fn cost_of_sums(self, sums: u32, some: u64) -> PrivacyCost {
        PrivacyCost(self.cost_max().0 * (some as f64 / f64::from(sums.max(1))))
    }

    /// The number of sums that `rho` pays for. All `sums` of the run together cost [`PrivacyBudget::cost_max`].
    pub fn affordable_sums(self, sums: u32, rho: PrivacyCost) -> u64 {
        // The tolerance covers rounding errors of a cost that is paid in parts.
        (rho.0 / self.cost_max().0 * f64::from(sums.max(1)) + 1e-6) as u64
    }

    /// The noise with which this number of sums costs no more than the budget.
    pub fn noise_multiplier(self, sums: u32) -> NoiseMultiplier {
        NoiseMultiplier { multiplier: (f64::from(sums.max(1)) / (2.0 * self.cost_max().0)).sqrt() }
    }
}

impl PrivacyCost {
    /// The epsilon that this cost means, with the chance `delta` of revealing more.
    pub fn to_epsilon(self, delta: f64) -> f64 {
        let epsilon = self.0 + 2.0 * (self.0 * log_inverse(delta)).sqrt();
        // Without rounding, a budget of 3 could come back as 3.0000000000000004 and miss a pack's bound of 3.
        (epsilon * 1e10).round() / 1e10
    }

    /// Adds two costs.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }
}

fn log_inverse(delta: f64) -> f64 {
    (1.0 / delta).ln()
}

impl NoiseMultiplier {
    /// Standard deviation of the noise in a sum that one user changes by at most `sensitivity`.
    pub fn standard_deviation(self, sensitivity: f64) -> f64 {
        self.multiplier * sensitivity
    }

    /// The noise in a sum to which each of several domains adds all of this noise.
    #[must_use]
    pub fn added_by_each(self, domains: usize) -> Self {
        Self { multiplier: self.multiplier * (domains.max(1) as f64).sqrt() }
    }

    /// The part of the noise that each of several domains adds. Together they add all of it. Domains that know the
    /// others' noise see a domain's update under its own part alone.
    #[must_use]
    pub fn split_among(self, domains: usize) -> Self {
        Self { multiplier: self.multiplier / (domains.max(1) as f64).sqrt() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_what_its_sums_cost() {
        for (epsilon, delta) in [(0.5, 1e-6), (8.0, 1e-5), (100.0, 1e-9)] {
            let budget = PrivacyBudget::new(epsilon, delta).unwrap();
            assert!((budget.cost_max().to_epsilon(delta) - epsilon).abs() < 1e-9);
            // D^2 / (2 s^2) per sum.
            let sums = 161;
            let deviation = budget.noise_multiplier(sums).standard_deviation(3.0);
            let cost = f64::from(sums) * 9.0 / (2.0 * deviation.powi(2));
            assert!((cost - budget.cost_max().0).abs() < 1e-9);
        }
    }

    #[test]
    fn runs_add_up_and_more_noise_costs_less() {
        let budget = PrivacyBudget::new(1.0, 1e-6).unwrap();
        let twice = budget.cost_max().plus(budget.cost_max()).to_epsilon(1e-6);
        assert!(twice > 1.0 && twice < 2.0, "{twice}: less than the plain sum");
        let less = PrivacyBudget::new(0.1, 1e-6).unwrap();
        assert!(
            less.noise_multiplier(10).standard_deviation(1.0)
                > budget.noise_multiplier(10).standard_deviation(1.0)
        );
        let parts =
            3.0 * budget.noise_multiplier(10).split_among(3).standard_deviation(1.0).powi(2);
        assert!((parts - budget.noise_multiplier(10).standard_deviation(1.0).powi(2)).abs() < 1e-9);
    }

    #[test]
    fn what_sums_cost_pays_for_them() {
        for (epsilon, sums) in [(0.001, 1), (0.5, 161), (1000.0, 10_001)] {
            let budget = PrivacyBudget::new(epsilon, 1e-6).unwrap();
            let mut paid = budget.cost_of_sums(sums, sums.into());
            assert!((paid.0 - budget.cost_max().0).abs() < 1e-9 * paid.0);
            assert_eq!(budget.affordable_sums(sums, paid), sums.into());
            for more in 1..=50 {
                paid = paid.plus(budget.cost_of_sums(sums, 1));
                assert_eq!(budget.affordable_sums(sums, paid), u64::from(sums) + more);
            }
            assert_eq!(
                budget.affordable_sums(sums, PrivacyCost(budget.cost_of_sums(sums, 1).0 * 0.999)),
                0
            );
        }
    }

    #[test]
    fn a_budget_out_of_bounds_is_named() {
        for (epsilon, delta, field) in [
            (0.0, 1e-6, "epsilon"),
            (f64::NAN, 1e-6, "epsilon"),
            (1.0, 0.1, "delta"),
            (1.0, 0.0, "delta"),
        ] {
            let wrong = PrivacyBudget::new(epsilon, delta).unwrap_err().to_string();
            assert!(wrong.starts_with(field), "{wrong}");
        }
    }
}
