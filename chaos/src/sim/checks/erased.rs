//! Checks that erased users stay erased, even after the cluster has healed and has delivered buffered events.

use std::time::Duration;

use tokio::time::Instant;

use crate::invariants::erased_stays;
use crate::sim::clients::{ERASED_USER, SimWorkload};
use crate::sim::observe::PromiseViolation;

/// The name of the promise.
pub const PROMISE: &str = "erased stays erased";

const EXPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the events that came back.
pub async fn check(workload: &SimWorkload) -> Vec<PromiseViolation> {
    let Some(export) = workload.export_user(ERASED_USER, Instant::now() + EXPORT_TIMEOUT).await
    else {
        return vec![("heals", format!("{ERASED_USER}: no export"))];
    };
    let kept = export.events.into_iter().map(|event| event.id);
    let back = erased_stays::check(ERASED_USER, &workload.erased_event_ids(), kept);
    back.map(|message| (PROMISE, message)).into_iter().collect()
}
