//! The history of a run: writes that were acknowledged, and writes that may have happened. The invariants rely on it
//! alone.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, MutexGuard};

/// The writes of one user.
#[derive(Debug, Clone, Default)]
pub struct UserWrites {
    /// The acknowledged events, and the place where each was said to be stored.
    pub acknowledged: BTreeMap<String, String>,
    /// The events that were sent but not acknowledged.
    pub unacknowledged: BTreeSet<String>,
    /// The last acknowledged interest.
    pub interest_acknowledged: Option<u64>,
    /// The last interest that was sent.
    pub interest_sent: Option<u64>,
}

/// All writes to a cluster, and its answers. All clients share it.
#[derive(Debug, Default)]
pub struct WriteHistory(Mutex<HistoryEntries>);

/// The entries of a history.
#[derive(Debug, Clone, Default)]
pub struct HistoryEntries {
    /// The writes by user.
    pub users: BTreeMap<String, UserWrites>,
    /// The acknowledged items, with their numbers.
    pub items: BTreeMap<String, u64>,
    /// The number of slates.
    pub answers: u64,
    /// The number of slates that were made without the user's home, and said so.
    pub without_home: u64,
    /// The number of failed requests for slates, by error message.
    pub failures: BTreeMap<String, u64>,
    /// The answers that the packs or the user's choices do not allow.
    pub violations: Vec<String>,
    /// The same in a simulation, each with the name of the promise that it breaks.
    pub broken_promises: Vec<(&'static str, String)>,
}

impl WriteHistory {
    /// Locks the entries for reading or writing.
    pub fn lock_entries(&self) -> MutexGuard<'_, HistoryEntries> {
        self.0.lock()
    }

    /// Records that an event is about to be sent.
    pub fn mark_sent(&self, user: &str, event: &str) {
        let mut entries = self.lock_entries();
        let writes = entries.users.entry(user.to_owned()).or_default();
        if !writes.acknowledged.contains_key(event) {
            writes.unacknowledged.insert(event.to_owned());
        }
    }

    /// Records that an event was acknowledged.
    pub fn mark_acknowledged(&self, user: &str, event: &str, stored: &str) {
        let mut entries = self.lock_entries();
        let writes = entries.users.entry(user.to_owned()).or_default();
        writes.unacknowledged.remove(event);
        writes.acknowledged.insert(event.to_owned(), stored.to_owned());
    }
}

impl HistoryEntries {
    /// Returns the number of acknowledgments and answers.
    pub fn operation_count(&self) -> u64 {
        let events: usize = self.users.values().map(|writes| writes.acknowledged.len()).sum();
        (events + self.items.len()) as u64 + self.answers
    }

    /// Summarizes the requests for slates, for a report.
    pub fn summarize(&self) -> Vec<String> {
        let failures: u64 = self.failures.values().sum();
        let all = format!(
            "slates: {} answered, {} of them without home, {failures} errors",
            self.answers, self.without_home
        );
        let each = self.failures.iter().map(|(why, times)| format!("{times} x {why}"));
        std::iter::once(all).chain(each).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_acknowledged_is_no_longer_unsure_nor_becomes_so_again() {
        let history = WriteHistory::default();
        history.mark_sent("a", "e-1");
        assert!(history.lock_entries().users["a"].unacknowledged.contains("e-1"));
        history.mark_acknowledged("a", "e-1", "linked@eu");
        history.mark_sent("a", "e-1");
        let entries = history.lock_entries();
        assert!(entries.users["a"].unacknowledged.is_empty());
        assert_eq!(entries.operation_count(), 1);
    }
}
