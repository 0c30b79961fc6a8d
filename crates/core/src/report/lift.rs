//! The lift of one arm over another, with an interval that holds at every look.
//!
//! The interval is an asymptotic confidence sequence with a normal mixture (Waudby-Smith and others, "Time-uniform central
//! limit theory", 2024). It is about 1.6 times as wide as one for a single look. The variance comes from the buckets,
//! so a user with a hundred clicks counts as one user, and not as a hundred observations.

use super::{BUCKETS, Tally, TallyKind};
use crate::statistics::normal_cdf;

/// The chance that an interval ever misses the true lift.
const ERROR_RATE: f64 = 0.05;
/// The fewest reactions of an arm. Below it, the normal distribution is no guide.
pub const REACTIONS_MIN: u64 = 20;
/// The interval is tightest at about eight times this many reactions. That is where a lift of 10 % shows.
const MIXTURE_REACTIONS: f64 = 500.0;

/// A bandit acts on its first verdict and looks every few seconds, so it would find the moment at which 32 buckets
/// understate the variance. Student's t distribution asks for this factor at its bound.
const BANDIT_VARIANCE_FACTOR: f64 = 1.2;

/// The relative gain in reactions a list: 0.1 is 10 % more.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LiftInterval {
    /// The gain so far.
    pub estimate: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end.
    pub high: f64,
    /// The standard error of the logarithm of the arms' ratio.
    standard_error: f64,
}

impl LiftInterval {
    /// Returns the probability that the true gain is above `gain`.
    pub fn probability_above(&self, gain: f64) -> f64 {
        let gap = self.estimate.ln_1p() - gain.ln_1p();
        normal_cdf(gap / self.standard_error.max(f64::MIN_POSITIVE))
    }

    /// Returns whether the whole interval lies above 0.
    pub fn is_gain(&self) -> bool {
        self.low > 0.0
    }

    /// Returns whether the whole interval lies below 0.
    pub fn is_loss(&self) -> bool {
        self.high < 0.0
    }
}

/// One arm by one measure.
struct ArmMeasure<'a> {
    lists: &'a Tally,
    /// The measure's sum in each bucket.
    values: Vec<u64>,
    reactions: u64,
}

impl ArmMeasure<'_> {
    /// Returns the value a list, and the variance of its logarithm by the delta method.
    fn measure_rate(&self) -> Option<(f64, f64)> {
        let total: f64 = self.values.iter().map(|value| *value as f64).sum();
        let lists = self.lists.sum_kind(TallyKind::List);
        let rate = total / lists as f64;
        let buckets = BUCKETS as f64;
        let residuals = (0..BUCKETS).map(|bucket| {
            let counts = self.lists.buckets.get(bucket).copied().unwrap_or_default();
            let value = self.values.get(bucket).copied().unwrap_or_default();
            value as f64 - rate * TallyKind::List.pick_count(&counts) as f64
        });
        let squares: f64 = residuals.map(|residual| residual * residual).sum();
        let variance = buckets / (buckets - 1.0) * squares / total.powi(2);
        (self.reactions >= REACTIONS_MIN && lists > 0 && total > 0.0).then_some((rate, variance))
    }
}

/// Returns the lift of the first arm over the second. The intervals of `groups` such pairs hold together.
pub fn estimate_lift(arms: &[Tally; 2], kind: TallyKind, groups: usize) -> Option<LiftInterval> {
    let [main, control] = select_sums(arms)?;
    let measure = |sums: &'_ Tally| sums.buckets.iter().map(|it| kind.pick_count(it)).collect();
    let [main_reactions, control_reactions] = arms.each_ref().map(|arm| match &arm.weighted {
        Some(weighted) => kind.pick_count(&weighted.counts),
        None => arm.sum_kind(kind),
    });
    compare_arms(
        &ArmMeasure { lists: main, values: measure(main), reactions: main_reactions },
        &ArmMeasure { lists: control, values: measure(control), reactions: control_reactions },
        groups,
        choose_variance_factor(arms),
    )
}

/// Returns the sums that may be compared: the weighted ones, if the test has any.
fn select_sums([main, control]: &[Tally; 2]) -> Option<[&Tally; 2]> {
    match (&main.weighted, &control.weighted) {
        (Some(main), Some(control)) => Some([&main.sums, &control.sums]),
        (None, None) => Some([main, control]),
        _ => None,
    }
}

/// Does the same for the revenue a list in one currency.
pub fn estimate_revenue_lift(
    arms: &[Tally; 2],
    currency: &str,
    groups: usize,
) -> Option<LiftInterval> {
    let [main, control] = select_sums(arms)?.map(|arm| {
        let revenue = arm.revenue.get(currency)?;
        Some(ArmMeasure {
            lists: arm,
            values: revenue.amounts.clone(),
            reactions: revenue.purchases,
        })
    });
    compare_arms(&main?, &control?, groups, choose_variance_factor(arms))
}

fn choose_variance_factor([main, _]: &[Tally; 2]) -> f64 {
    if main.weighted.is_some() { BANDIT_VARIANCE_FACTOR } else { 1.0 }
}

fn compare_arms(
    main: &ArmMeasure<'_>,
    control: &ArmMeasure<'_>,
    groups: usize,
    variance_factor: f64,
) -> Option<LiftInterval> {
    let (rate, variance) = main.measure_rate()?;
    let (base, base_variance) = control.measure_rate()?;
    let progress = (main.reactions + control.reactions) as f64 / MIXTURE_REACTIONS;
    let error_rate = ERROR_RATE / groups as f64;
    let squared_errors = (1.0 + 1.0 / progress) * ((progress + 1.0) / error_rate.powi(2)).ln();
    let ratio = rate / base;
    let factor = (squared_errors * variance_factor * (variance + base_variance)).sqrt().exp();
    Some(LiftInterval {
        estimate: ratio - 1.0,
        low: ratio / factor - 1.0,
        high: ratio * factor - 1.0,
        standard_error: (variance + base_variance).sqrt(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::TallyCounts;
    use crate::rng::SplitMix64;

    fn count_clicks(lists: u64, clicks: u64) -> TallyCounts {
        let mut counts = TallyCounts::default();
        counts[..3].copy_from_slice(&[lists, lists, clicks]);
        counts
    }

    /// Returns the interval of each of 28 days. Each shopper has a pace and a taste for clicking, and both stay.
    fn simulate_shop(seed: u64, shoppers: usize, lift: f64) -> Vec<LiftInterval> {
        let mut rng = SplitMix64::new(seed);
        let mut arms = <[Tally; 2]>::default();
        let mut draw_shopper = || {
            let visits = rng.next_f64().powi(3);
            let clicks = 0.6 * rng.next_f64().powi(3);
            (rng.next_index(2), rng.next_index(BUCKETS), visits, clicks)
        };
        let shoppers: Vec<_> = (0..shoppers).map(|_| draw_shopper()).collect();
        let pass_day = |_| {
            for &(arm, bucket, visits, clicks) in &shoppers {
                let chance = if arm == 0 { clicks * (1.0 + lift) } else { clicks };
                if rng.next_f64() < visits {
                    arms[arm]
                        .add_counts(bucket, &count_clicks(1, u64::from(rng.next_f64() < chance)));
                }
            }
            estimate_lift(&arms, TallyKind::Click, 1)
        };
        (0..28).filter_map(pass_day).collect()
    }

    #[test]
    fn daily_looks_at_equal_arms_seldom_claim_a_difference() {
        let has_claim = |seed: &u64| {
            simulate_shop(*seed, 3000, 0.0).iter().any(|day| day.low > 0.0 || day.high < 0.0)
        };
        let claims = (0..200).filter(has_claim).count();
        println!("{claims} of 200 experiments claim a difference");
        assert!(claims <= 10, "{claims}");
    }

    #[test]
    fn a_lift_of_a_tenth_is_found() {
        for seed in 0..5 {
            let last = *simulate_shop(seed, 60_000, 0.1).last().unwrap();
            assert!(0.0 < last.low && last.low < 0.1 && 0.1 < last.high, "{last:?}");
        }
    }

    #[test]
    fn a_few_clicks_give_no_interval() {
        let mut arms = <[Tally; 2]>::default();
        arms[0].add_counts(0, &count_clicks(100, 90));
        arms[1].add_counts(0, &count_clicks(100, 19));
        assert_eq!(estimate_lift(&arms, TallyKind::Click, 1), None);
    }
}
