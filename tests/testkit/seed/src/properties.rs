//! The prelude of proptest, with a `proptest!` that draws its cases from the seed.

pub use ::proptest::prelude::*;
#[doc(hidden)]
pub use ::proptest::proptest as unseeded_proptest;
use ::proptest::test_runner::RngSeed;

pub use crate::seeded_proptest as proptest;

/// Returns `config` with the seed. It keeps no file of failed cases, since such a file would change the next run.
#[doc(hidden)]
pub fn seed_config(config: ProptestConfig) -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(*crate::SEED), failure_persistence: None, ..config }
}

/// Declares property tests as proptest's own macro does. Their cases follow from the seed.
#[macro_export]
macro_rules! seeded_proptest {
    (#![proptest_config($config:expr)] $($tests:tt)*) => {
        $crate::properties::unseeded_proptest! {
            #![proptest_config($crate::properties::seed_config($config))]
            $($tests)*
        }
    };
    ($($tests:tt)*) => {
        $crate::seeded_proptest! {
            #![proptest_config($crate::properties::ProptestConfig::default())]
            $($tests)*
        }
    };
}
