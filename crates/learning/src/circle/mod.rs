//! Learning circles: the domains that learn together.
//!
//! Sums and models can be decoded into the items of single users. So they may go only where those users' data may go.

mod law;
mod noise;

pub use law::{CirclePlan, CircleRefusal, CircleTerms, LearningLaw};
pub use noise::{PlannedNoise, WIDE_COST_MAX, describe_disclosure};

#[cfg(test)]
mod tests;
