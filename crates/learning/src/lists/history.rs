//! A user's items in the order of time, and the last ones, which test what comes next.

use std::cmp::Reverse;

use bailiwick_core::ids::UnixMillis;

/// The most users whose last items are test cases.
const TESTED_USERS_MAX: usize = 1000;
/// A user with this many items gives two cases instead of one.
const LONG_HISTORY_ITEMS: usize = 10;

/// The items of one user, oldest first and each once. They are personal data, so there is no `Debug`.
#[derive(Clone, Copy)]
pub struct TimedHistory<'a> {
    pub items: &'a [u32],
    /// The time of each item.
    pub times: &'a [UnixMillis],
}

impl<'a> TimedHistory<'a> {
    /// Returns the history without its `count` last items.
    #[must_use]
    pub fn without_last(self, count: usize) -> Self {
        let kept = ..self.items.len().saturating_sub(count);
        let times = self.times.get(kept).unwrap_or_default();
        Self { items: self.items.get(kept).unwrap_or_default(), times }
    }

    /// Returns each item with its time, oldest first.
    pub fn events(self) -> impl DoubleEndedIterator<Item = (u32, UnixMillis)> + 'a {
        self.items.iter().copied().zip(self.times.iter().copied())
    }
}

/// Returns for each user how many last items are test cases. The users who were active last give one or two.
///
/// No model learns these items. A later search for weights then tests only items that the served model has not seen:
/// each is newer than the model, or was a test case when it was learned.
#[expect(clippy::indexing_slicing, reason = "there is a count for each history")]
pub fn count_test_items(histories: &[TimedHistory<'_>]) -> Vec<usize> {
    let mut tested: Vec<_> =
        histories.iter().enumerate().filter(|(_, history)| history.items.len() > 1).collect();
    tested.sort_by_key(|(_, history)| Reverse(history.times.last()));
    let mut counts = vec![0; histories.len()];
    for (user, history) in tested.into_iter().take(TESTED_USERS_MAX) {
        counts[user] = 1 + usize::from(history.items.len() >= LONG_HISTORY_ITEMS);
    }
    counts
}

/// Returns the number of users of each item, or 0 if they are fewer than `users_min`.
pub(super) fn count_users(
    items: usize,
    histories: &[TimedHistory<'_>],
    users_min: u32,
) -> Vec<u32> {
    let mut counts = vec![0_u32; items];
    for &item in histories.iter().flat_map(|history| history.items) {
        if let Some(count) = counts.get_mut(item as usize) {
            *count += 1;
        }
    }
    for count in counts.iter_mut().filter(|count| **count < users_min) {
        *count = 0;
    }
    counts
}
