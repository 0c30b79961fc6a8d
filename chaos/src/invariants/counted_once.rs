//! The promise that no event is stored twice, and none that was never sent.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;

use crate::write_history::{HistoryEntries, UserWrites};

const LONG: Duration = Duration::from_secs(60);

/// Returns the events that are stored twice or were never sent.
pub async fn check(cluster: &Cluster, entries: &HistoryEntries) -> Vec<String> {
    let mut found = Vec::new();
    for (name, writes) in &entries.users {
        let user = TestUser::new(cluster, name, "EU-DE");
        let (export, _) = eventually("an export", LONG, || user.export()).await;
        let ids = export.events.into_iter().map(|event| event.id);
        found.extend(find_miscounted(name, writes, ids));
    }
    found
}

/// Finds events of a user that are stored twice or were never sent. `ids` are the stored events.
pub fn find_miscounted(
    name: &str,
    writes: &UserWrites,
    ids: impl Iterator<Item = String>,
) -> Vec<String> {
    let mut kept: BTreeMap<String, usize> = BTreeMap::new();
    for id in ids {
        *kept.entry(id).or_default() += 1;
    }
    let mut found = Vec::new();
    for (id, times) in kept {
        if times > 1 {
            found.push(format!("{name}: event {id} is kept {times} times"));
        }
        if !writes.acknowledged.contains_key(&id) && !writes.unacknowledged.contains(&id) {
            found.push(format!("{name}: event {id} was never sent"));
        }
    }
    found
}
