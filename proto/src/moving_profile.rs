//! The parts of a profile that moves to an account or a new home.

use crate::store::{Interaction, MovingProfile};

impl MovingProfile {
    /// Returns every list of entries. A filter that goes through these can't miss one.
    pub fn parts_mut(&mut self) -> [&mut Vec<Interaction>; 3] {
        let Self { entries, follows, older, forgotten_ms: _, interests_ms: _, counted_items: _ } =
            self;
        [entries, follows, older]
    }
}
