//! Packs and decisions in English, for the command line and the console.

mod reasons;
mod sentences;
mod steps;
mod variants;

pub use reasons::{StepTopic, describe_reason};
pub use sentences::LawSentence;
pub use steps::{DecisionStep, explain_decision};
pub use variants::{VariantWords, describe_variant};
