//! The privacy ledger: how much privacy budget each training run has spent. It outlives runs and their
//! coordinators.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::PrivacyCost;
use bailiwick_proto::store::{DomainLearning, PrivacyLedger, PrivacySpent, SpendPrivacy};

use super::ChangeResult;
use super::runs::require_running;

/// The age after which spent budget no longer counts.
const LEDGER_WINDOW_MS: i64 = 365 * DAY_MS;
/// The most entries in the ledger. Beyond it, the oldest entry is added to the next one.
const ENTRIES_MAX: usize = 1000;

fn is_recent(spent: &PrivacySpent, now_ms: i64) -> bool {
    spent.at_ms > now_ms.saturating_sub(LEDGER_WINDOW_MS)
}

/// Returns the entries that count at `now`, oldest first.
pub fn recent_privacy_costs(
    ledger: &PrivacyLedger,
    now: UnixMillis,
) -> impl Iterator<Item = &PrivacySpent> {
    ledger.spent.iter().filter(move |spent| is_recent(spent, now.0))
}

/// Returns the total privacy cost of all runs with noise, as far as it counts at `now`.
pub fn total_privacy_cost(ledger: &PrivacyLedger, now: UnixMillis) -> PrivacyCost {
    recent_privacy_costs(ledger, now)
        .filter_map(|spent| spent.rho)
        .map(PrivacyCost)
        .fold(PrivacyCost::default(), PrivacyCost::plus)
}

/// Returns the privacy cost of a run, summed over all its coordinators.
pub fn cost_of_run(ledger: &PrivacyLedger, run: &[u8]) -> PrivacyCost {
    let of_run = ledger.spent.iter().filter(|spent| spent.run == run);
    of_run
        .filter_map(|spent| spent.rho)
        .map(PrivacyCost)
        .fold(PrivacyCost::default(), PrivacyCost::plus)
}

/// Records the budget that a run is about to spend.
pub(super) fn record_privacy_cost(
    state: &mut DomainLearning,
    spend: &SpendPrivacy,
    at_ms: i64,
) -> ChangeResult {
    require_running(state, &spend.run)?;
    let spent = spend.spent.clone().ok_or("nothing is spent")?;
    if spent.rho.is_some_and(|rho| !rho.is_finite() || rho <= 0.0) {
        return Err("rho must be finite and above 0".into());
    }
    add_entry(state, PrivacySpent { run: spend.run.clone(), at_ms, ..spent }, at_ms);
    Ok(())
}

/// Adds the runs that a domain made alone. They had no noise, and so no budget.
pub(super) fn merge_plain_runs(state: &mut DomainLearning, alone: &DomainLearning, at_ms: i64) {
    let entries = alone.privacy.iter().flat_map(|ledger| &ledger.spent);
    for spent in entries.filter(|spent| spent.rho.is_none() && is_recent(spent, at_ms)) {
        if state.privacy.as_ref().is_none_or(|known| !known.spent.contains(spent)) {
            add_entry(state, spent.clone(), at_ms);
        }
    }
}

fn add_entry(state: &mut DomainLearning, spent: PrivacySpent, at_ms: i64) {
    let ledger = state.privacy.get_or_insert_default();
    ledger.spent.retain(|spent| is_recent(spent, at_ms));
    ledger.spent.push(spent);
    if ledger.spent.len() > ENTRIES_MAX {
        let oldest = ledger.spent.remove(0);
        if let (Some(next), Some(rho)) = (ledger.spent.first_mut(), oldest.rho) {
            next.rho = Some(next.rho.unwrap_or_default() + rho);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_long_ago_no_longer_counts() {
        let at = |at_ms: i64, rho| PrivacySpent { at_ms, rho, ..PrivacySpent::default() };
        let spent = vec![at(0, Some(4.0)), at(10, Some(1.0)), at(20, None), at(30, Some(2.0))];
        let ledger = PrivacyLedger { spent };
        let total = |now: i64| super::total_privacy_cost(&ledger, UnixMillis(now)).0;
        assert_eq!(
            [total(40), total(LEDGER_WINDOW_MS), total(LEDGER_WINDOW_MS + 15)],
            [7.0, 3.0, 2.0]
        );
        assert_eq!(recent_privacy_costs(&ledger, UnixMillis(LEDGER_WINDOW_MS + 25)).count(), 1);
    }
}
