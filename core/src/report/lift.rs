//! The lift of one arm over another, with an interval that holds at every look.
//!
//! The interval is an asymptotic confidence sequence with a normal mixture (Waudby-Smith and others, "Time-uniform central
//! limit theory", 2024). It is about 1.6 times as wide as one for a single look. The variance comes from the buckets,
//! so a user with a hundred clicks counts as one user, and not as a hundred observations.

use super::{BUCKETS, Tally, TallyKind};

/// The chance that an interval ever misses the true lift.
const ERROR_RATE: f64 = 0.05;
/// The fewest reactions of an arm. Below it, the normal distribution is no guide.
const REACTIONS_MIN: u64 = 20;
/// The interval is tightest at about eight times this many reactions. That is where a lift of 10 % shows.
const MIXTURE_REACTIONS: f64 = 500.0;

/// The relative gain in reactions a list: 0.1 is 10 % more.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LiftInterval {
    /// The gain so far.
    pub estimate: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end.
    pub high: f64,
}

/// Returns the reactions a list, and the variance of their logarithm by the delta method.
fn measure_rate(arm: &Tally, kind: TallyKind) -> Option<(f64, f64)> {
    let (reactions, lists) = (arm.sum_kind(kind), arm.sum_kind(TallyKind::List));
    let (rate, buckets) = (reactions as f64 / lists as f64, BUCKETS as f64);
    let residuals = arm.buckets.iter().map(|counts| {
        kind.pick_count(counts) as f64 - rate * TallyKind::List.pick_count(counts) as f64
    });
    let squares: f64 = residuals.map(|residual| residual * residual).sum();
    let variance = buckets / (buckets - 1.0) * squares / (reactions as f64).powi(2);
    (reactions >= REACTIONS_MIN && lists > 0).then_some((rate, variance))
}

/// Returns the lift of the first arm over the second. The intervals of `groups` such pairs hold together.
#[must_use]
pub fn estimate_lift(
    [main, control]: &[Tally; 2],
    kind: TallyKind,
    groups: usize,
) -> Option<LiftInterval> {
    let ((rate, variance), (base, base_variance)) =
        (measure_rate(main, kind)?, measure_rate(control, kind)?);
    let progress = (main.sum_kind(kind) + control.sum_kind(kind)) as f64 / MIXTURE_REACTIONS;
    let error_rate = ERROR_RATE / groups as f64;
    let squared_errors = (1.0 + 1.0 / progress) * ((progress + 1.0) / error_rate.powi(2)).ln();
    let (ratio, factor) = (rate / base, (squared_errors * (variance + base_variance)).sqrt().exp());
    Some(LiftInterval {
        estimate: ratio - 1.0,
        low: ratio / factor - 1.0,
        high: ratio * factor - 1.0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::SplitMix64;

    /// Returns the interval of each of 28 days. Each shopper has a pace and a taste for clicking, and both stay.
    fn simulate_shop(seed: u64, shoppers: usize, lift: f64) -> Vec<LiftInterval> {
        let (mut rng, mut arms) = (SplitMix64::new(seed), <[Tally; 2]>::default());
        let mut draw_shopper = || {
            let (visits, clicks) = (rng.next_f64().powi(3), 0.6 * rng.next_f64().powi(3));
            (rng.next_index(2), rng.next_index(BUCKETS), visits, clicks)
        };
        let shoppers = Vec::from_iter((0..shoppers).map(|_| draw_shopper()));
        let pass_day = |_| {
            for &(arm, bucket, visits, clicks) in &shoppers {
                let chance = if arm == 0 { clicks * (1.0 + lift) } else { clicks };
                if rng.next_f64() < visits {
                    arms[arm].add_counts(bucket, &[1, 1, u64::from(rng.next_f64() < chance), 0]);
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
        arms[0].add_counts(0, &[100, 100, 90, 0]);
        arms[1].add_counts(0, &[100, 100, 19, 0]);
        assert_eq!(estimate_lift(&arms, TallyKind::Click, 1), None);
    }
}
