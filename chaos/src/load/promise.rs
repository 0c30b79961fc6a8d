//! The promise of speed under overload, for a cluster whose processes share one core.

use std::fmt;
use std::time::Duration;

use bailiwick_tests::wait::percentile;

use super::generator::LoadResult;

/// The runs whose median is judged.
pub(super) const RUNS: usize = 3;
/// The loads, as multiples of the capacity.
pub(super) const LOAD_FACTORS: [f64; 4] = [0.5, 1.0, 2.0, 5.0];
/// Below the full load, the largest share of requests that may be refused.
const REFUSED_SHARE_MAX: f64 = 0.01;
/// From the full load on, the highest p99 of admitted requests, as a multiple of a single client's.
const LATENCY_RATIO_MAX: f64 = 5.0;
/// The share of the capacity that must be served up to twice the load.
const SERVED_SHARE_MIN: f64 = 0.6;
/// The same above twice the load. Each refusal takes time from the same core.
const SERVED_SHARE_MIN_ABOVE_TWICE: f64 = 0.5;

/// The figures at one load, each relative to the same run without overload.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct LoadFigures {
    latency_ratio: f64,
    served_share: f64,
    refused_share: f64,
}

impl LoadFigures {
    pub(super) fn new(result: &LoadResult, capacity: f64, single_p99: Duration) -> Self {
        let latency_ratio = match result.admitted.as_slice() {
            [] => f64::INFINITY,
            admitted => percentile(admitted, 99).div_duration_f64(single_p99),
        };
        let refused_share = result.shed.len() as f64 / result.asked as f64;
        Self { latency_ratio, served_share: result.goodput() / capacity, refused_share }
    }

    /// Returns the median of each figure. Without a run they are NaN.
    pub(super) fn find_median(runs: &[Self]) -> Self {
        let median = |figure: fn(&Self) -> f64| {
            let mut values: Vec<f64> = runs.iter().map(figure).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
        };
        Self {
            latency_ratio: median(|run| run.latency_ratio),
            served_share: median(|run| run.served_share),
            refused_share: median(|run| run.refused_share),
        }
    }

    pub(super) fn find_violations(&self, load: f64) -> Vec<String> {
        let served_min = if load > 2.0 { SERVED_SHARE_MIN_ABOVE_TWICE } else { SERVED_SHARE_MIN };
        let promises = if load < 1.0 {
            vec![(
                self.refused_share <= REFUSED_SHARE_MAX,
                format!("more than {:.0} % is refused", REFUSED_SHARE_MAX * 100.0),
            )]
        } else {
            vec![
                (
                    self.latency_ratio <= LATENCY_RATIO_MAX,
                    format!("p99 is over {LATENCY_RATIO_MAX} times a single client's"),
                ),
                (
                    self.served_share >= served_min,
                    format!("less than {:.0} % of the capacity is served", served_min * 100.0),
                ),
            ]
        };
        let broken = promises.into_iter().filter(|(holds, _)| !holds);
        broken.map(|(_, what)| format!("at {load:.1} x capacity {what}")).collect()
    }
}

impl fmt::Display for LoadFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p99 {:.1} times a single client's, {:.0} % of the capacity served, {:.1} % refused",
            self.latency_ratio,
            self.served_share * 100.0,
            self.refused_share * 100.0
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(latency_ratio: f64, served_share: f64, refused_share: f64) -> LoadFigures {
        LoadFigures { latency_ratio, served_share, refused_share }
    }

    #[test]
    fn each_load_has_its_own_bounds() {
        for (load, figures, broken) in [
            (0.5, figures(20.0, 0.49, 0.01), 0),
            (0.5, figures(1.0, 0.49, 0.011), 1),
            (1.0, figures(5.0, 0.6, 0.4), 0),
            (1.0, figures(5.1, 0.6, 0.4), 1),
            (2.0, figures(5.0, 0.59, 0.7), 1),
            (5.0, figures(5.0, 0.5, 0.9), 0),
            (5.0, figures(5.1, 0.49, 0.9), 2),
            (1.0, LoadFigures::find_median(&[]), 2),
        ] {
            assert_eq!(figures.find_violations(load).len(), broken, "at {load}: {figures}");
        }
    }

    #[test]
    fn one_bad_run_is_outvoted_and_two_are_not() {
        let good = figures(2.0, 0.8, 0.0);
        let bad = figures(9.0, 0.3, 0.5);
        assert_eq!(LoadFigures::find_median(&[good, bad, good]), good);
        assert_eq!(LoadFigures::find_median(&[bad, good, bad]), bad);
    }
}
