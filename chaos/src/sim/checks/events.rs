//! Checks that acknowledged events survive, that each is stored once, that none is stored that was never sent, and
//! that old ones expire.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::invariants::{counted_once, survives};
use crate::sim::clients::{OLD_SUFFIX, SimWorkload};
use crate::sim::observe::PromiseViolation;
use crate::write_history::HistoryEntries;

/// Buffered events may need this long to arrive.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(20);

const LAST_EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the events that are lost, stored twice or were never sent. With `expects_expiry`, also the old ones.
pub async fn check(
    workload: &SimWorkload,
    entries: &HistoryEntries,
    expects_expiry: bool,
) -> Vec<PromiseViolation> {
    let mut found = Vec::new();
    for (user, writes) in &entries.users {
        let until = Instant::now() + DELIVERY_TIME_MAX;
        loop {
            // A last answer may come shortly after the time limit for buffered events.
            let Some(export) = workload.export_user(user, until + LAST_EXPORT_TIMEOUT).await else {
                found.push(("heals", format!("{user}: no export")));
                break;
            };
            let ids = export.events.into_iter().map(|event| event.id);
            let (old, ids): (Vec<_>, Vec<_>) = ids.partition(|id| id.ends_with(OLD_SUFFIX));
            let overdue = if expects_expiry { old.first() } else { None };
            let kept = overdue.map(|id| format!("{user}: {id} is kept"));
            let lost = survives::find_lost_events(
                user,
                writes,
                &ids.iter().cloned().collect::<BTreeSet<_>>(),
            );
            if (lost.is_some() || kept.is_some()) && Instant::now() < until {
                sleep(Duration::from_millis(200)).await;
                continue;
            }
            found.extend(lost.map(|lost| ("acknowledged survives", lost)));
            found.extend(kept.map(|kept| ("old events expire", kept)));
            let wrong = counted_once::find_miscounted(user, writes, ids.into_iter());
            found.extend(wrong.into_iter().map(|wrong| ("counted once", wrong)));
            break;
        }
    }
    found
}
