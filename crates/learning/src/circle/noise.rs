//! The noise under which a circle may be wider than the reach of its packs.

use super::CircleTerms;
use crate::{PrivacyBudget, PrivacyCost};

/// The most that a year's runs may cost if one of them leaves the reach: epsilon 10.02 at delta 1e-6. The decoder in
/// `tests/decoder.rs` finds nothing at this cost.
pub const WIDE_COST_MAX: PrivacyCost = PrivacyCost(1.36);

/// The noise of a run that is about to start.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PlannedNoise {
    /// The run's budget.
    pub budget: PrivacyBudget,
    /// The cost of the last year's runs.
    pub spent: PrivacyCost,
}

impl PlannedNoise {
    pub(super) fn total_cost(self) -> PrivacyCost {
        self.spent.plus(self.budget.cost_max())
    }

    /// The largest epsilon that a wide run may still have, rounded down to hundredths.
    pub(super) fn epsilon_left(self) -> f64 {
        let left = PrivacyCost((WIDE_COST_MAX.0 - self.spent.0).max(0.0));
        (left.to_epsilon(self.budget.delta()) * 100.0).floor() / 100.0
    }
}

/// Says in one sentence what a run can tell of a person.
pub fn describe_disclosure(terms: &CircleTerms, budget: Option<PrivacyBudget>) -> String {
    let circle = &terms.circle;
    let Some(budget) = budget.filter(|budget| budget.cost_max() <= WIDE_COST_MAX) else {
        return format!(
            "The sums and the model can reveal items of single people, so they stay inside {circle}."
        );
    };
    // Inside the reach the domains share the noise, so each sees the others' sums under less of it.
    let source = if terms.is_wide() { "the sums and the model" } else { "the model" };
    // The best guess between two normal distributions `sqrt(2 rho)` apart is right with `Phi(sqrt(rho / 2))`. The
    // tangent of `Phi` at 0 lies above that.
    let right = (50.0 + 50.0 * (budget.cost_max().0 / std::f64::consts::PI).sqrt()).ceil();
    format!(
        "From {source}, a guess whether a person took part is right at most {right} times in 100, where chance gives 50."
    )
}
