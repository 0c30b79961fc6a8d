//! The pages that show the law in force.

pub(super) mod diff;
mod map;
pub(super) mod pack;
pub(super) mod places;
pub(super) mod public;
pub(super) mod trial;
