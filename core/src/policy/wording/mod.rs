//! Packs and decisions in English, for the command line and the console.

mod sentences;
mod steps;

pub use sentences::LawSentence;
pub use steps::{DecisionStep, explain_decision};
