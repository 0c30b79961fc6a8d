//! The number of rows in one call. It shrinks after a timeout, since the same call would time out again on a slow link.

use std::cell::Cell;
use std::ops::RangeInclusive;

/// A timeout divides the size by this. Halving would not help, since a router passes on up to 1,000 rows at a time.
const SHRINK_FACTOR: usize = 8;
/// Each answer adds this many rows again, so one election does not slow the whole import.
const GROWTH_ROWS: usize = 10;

pub(super) struct CallSize {
    rows: Cell<usize>,
    bounds: RangeInclusive<usize>,
}

impl CallSize {
    /// Begins with the largest size. A call of the smallest one is repeated as it is, since its size is not the cause.
    pub(super) fn new(bounds: RangeInclusive<usize>) -> Self {
        Self { rows: Cell::new(*bounds.end()), bounds }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows.get()
    }

    pub(super) fn can_divide(&self, call_rows: usize) -> bool {
        call_rows > *self.bounds.start()
    }

    pub(super) fn note_timeout(&self, call_rows: usize) {
        self.rows.set((call_rows / SHRINK_FACTOR).max(*self.bounds.start()));
    }

    pub(super) fn note_answer(&self) {
        self.rows.set((self.rows() + GROWTH_ROWS).min(*self.bounds.end()));
    }
}
