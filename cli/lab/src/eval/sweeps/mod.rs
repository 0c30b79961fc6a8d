//! Evaluations that vary one setting and show what it costs.

pub(super) mod constraints;
pub(super) mod objectives;
pub(super) mod privacy;
