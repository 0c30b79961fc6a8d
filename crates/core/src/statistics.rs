//! The distributions behind Thompson sampling.

/// Returns the probability that a standard normal variable is below `z`.
pub(crate) fn normal_cdf(z: f64) -> f64 {
    0.5 * libm::erfc(-z / std::f64::consts::SQRT_2)
}

/// The belief about a click rate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GammaDistribution {
    pub(crate) shape: f64,
    pub(crate) rate: f64,
}

impl GammaDistribution {
    /// Returns the probability of a value above `bound`. The cube root of a gamma variable is nearly normal (Wilson and
    /// Hilferty 1931).
    pub(crate) fn probability_above(self, bound: f64) -> f64 {
        let variance = 1.0 / (9.0 * self.shape);
        let root = (bound * self.rate / self.shape).cbrt();
        normal_cdf((1.0 - variance - root) / variance.sqrt())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tail_of_a_gamma_distribution_is_close_to_the_exact_one() {
        for bound in [0.5_f64, 2.0, 6.0] {
            let found = GammaDistribution { shape: 2.0, rate: 1.0 }.probability_above(bound);
            let exact = (1.0 + bound) * (-bound).exp();
            assert!((found - exact).abs() < 0.01, "{found} {exact}");
        }
    }
}
