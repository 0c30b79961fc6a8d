//! Makes logged decisions again, under the law that the ledger had at their time.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    ApplicablePolicy, Decision, DecisionInput, PackSet, ReasonCode, decide, decide_with,
};
use bailiwick_ledger::Ledger;
use bailiwick_node_users::decision_log::{LoggedRecord, record_to_input};
use bailiwick_proto::store::DecisionRecord;
use bailiwick_proto::v1;

use crate::service::log_decision::decided_pack;
use crate::service::user_controls::time_to_rfc3339;

/// A node may decide by an older law for the minute of its lease, and clocks differ.
const SLACK_MS: i64 = 120_000;

/// Replays the records of one file after the other.
pub(super) struct DecisionReplayer {
    ledger: Arc<Ledger>,
    /// The times of the statements, in rising order.
    times: Vec<i64>,
    /// The laws so far, by their number of statements.
    laws: HashMap<usize, PackSet>,
    /// The result for each content of this file and its range of laws. Most records repeat one.
    faults: HashMap<(u32, [usize; 2]), Option<String>>,
    /// The first time and the number of the records with each fault.
    differences: BTreeMap<String, (i64, u64)>,
    replayed: u64,
    skipped: u64,
}

/// `HOME_UNREACHABLE` is left out, since a node also adds it when it can't read a user's choices.
fn has_same_outcome(record: &DecisionRecord, decision: &Decision) -> bool {
    let is_decided = |code: &String| *code != ReasonCode::HomeUnreachable.to_string();
    let reasons = decision.reasons.iter().map(|code| code.to_string()).filter(is_decided);
    record.variant == decision.variant.to_string()
        && record.profile_read == decision.profile_read.to_string()
        && record.event_store == decision.event_placement.to_string()
        && record.packs.iter().cloned().eq(decision.packs.iter().map(decided_pack))
        && record.reason_codes.iter().filter(|code| is_decided(code)).cloned().eq(reasons)
}

fn may_follow(record: &DecisionRecord, packs: &PackSet, input: &DecisionInput) -> bool {
    let strict = PackSet::empty();
    [(packs, packs), (&strict, &strict), (packs, &strict), (&strict, packs)].into_iter().any(
        |(home, location)| {
            let law = ApplicablePolicy::new(
                home.resolve_place(&input.home, input.date),
                location.resolve_place(&input.location, input.date),
            );
            has_same_outcome(record, &decide_with(&law, &input.facts))
        },
    )
}

impl DecisionReplayer {
    pub(super) fn new(ledger: Arc<Ledger>) -> Self {
        let mut times: Vec<_> = ledger.list_statement_times().map(|at| at.0).collect();
        times.sort_unstable();
        let laws = HashMap::new();
        let faults = HashMap::new();
        let differences = BTreeMap::new();
        Self { ledger, times, laws, faults, differences, replayed: 0, skipped: 0 }
    }

    fn find_position(&self, at_ms: i64) -> usize {
        self.times.partition_point(|time| *time <= at_ms)
    }

    pub(super) fn replay(&mut self, logged: LoggedRecord<'_>) {
        if !logged.is_decision() {
            return;
        }
        // Earlier releases decided by rules that were corrected since.
        let Some(number) = logged.content_number else {
            self.skipped += 1;
            return;
        };
        self.replayed += 1;
        let range = [-SLACK_MS, SLACK_MS]
            .map(|slack| self.find_position(logged.at_ms.saturating_add(slack)));
        if !self.faults.contains_key(&(number, range)) {
            let fault = self.find_fault(&logged.to_record(), range);
            self.faults.insert((number, range), fault);
        }
        if let Some(Some(fault)) = self.faults.get(&(number, range)) {
            self.differences.entry(fault.clone()).or_insert((logged.at_ms, 0)).1 += 1;
        }
    }

    fn restore_law(&mut self, position: usize) -> &PackSet {
        let until = position
            .checked_sub(1)
            .and_then(|last| self.times.get(last))
            .map_or(i64::MIN, |at| *at);
        self.laws.entry(position).or_insert_with(|| self.ledger.restore_law(UnixMillis(until)))
    }

    /// A record is right if one of the laws around its time gives it. Either place may have been STRICT for lack of a lease.
    fn find_fault(&mut self, record: &DecisionRecord, [first, last]: [usize; 2]) -> Option<String> {
        let Some(input) = record_to_input(record) else {
            return Some("their facts can't be read".to_owned());
        };
        let due = decide(self.restore_law(self.find_position(record.at_ms)), &input);
        let eve = UnixMillis(record.at_ms - SLACK_MS).utc_date().unwrap_or(input.date);
        let inputs = [DecisionInput { date: eve, ..input.clone() }, input];
        let is_right = has_same_outcome(record, &due)
            || (first..=last).rev().any(|position| {
                inputs.iter().any(|input| may_follow(record, self.restore_law(position), input))
            });
        let terms = if record.variant == due.variant.to_string() { " on other terms" } else { "" };
        (!is_right).then(|| {
            format!(
                "the log has {}, and the policy of that time gives {}{terms}",
                record.variant, due.variant
            )
        })
    }

    /// Adds the results of a file to an answer.
    pub(super) fn finish_file(&mut self, file: &str, audit: &mut v1::LogAudit) {
        self.faults.clear();
        audit.replayed += std::mem::take(&mut self.replayed);
        audit.skipped += std::mem::take(&mut self.skipped);
        for (fault, (first_ms, count)) in std::mem::take(&mut self.differences) {
            let first = time_to_rfc3339(UnixMillis(first_ms)).unwrap_or_default();
            let problem = format!("{count} decisions from {first} on differ: {fault}");
            audit.findings.push(v1::LogFinding { file: file.to_owned(), problem });
        }
    }
}
