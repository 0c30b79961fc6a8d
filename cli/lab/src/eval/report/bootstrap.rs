//! Confidence intervals of means, by resampling users.

use bailiwick_core::rng::CounterRng;

/// The number of resamples. With 1000, each tail of 2.5 % rests on 25 of them.
const RESAMPLES: u64 = 1000;

/// Returns the mean, and the interval that contains 95 % of the resampled means (percentile bootstrap, Efron 1979).
#[expect(clippy::indexing_slicing, reason = "each draw and percentile is below the length")]
pub(in crate::eval) fn mean_with_interval(values: &[f64], seed: u64) -> (f64, [f64; 2]) {
    let count = values.len().max(1) as f64;
    let mean = values.iter().sum::<f64>() / count;
    let mut means: Vec<f64> = (0..RESAMPLES)
        .map(|resample| {
            let draws = CounterRng::new(seed).derive_stream(resample);
            let pick = |place| values[draws.draw_below(place, values.len() as u64) as usize];
            (0..values.len() as u64).map(pick).sum::<f64>() / count
        })
        .collect();
    means.sort_by(f64::total_cmp);
    let at = |part: f64| means[(part * RESAMPLES as f64) as usize];
    (mean, [at(0.025), at(0.975)])
}
