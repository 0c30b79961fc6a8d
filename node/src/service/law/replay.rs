//! Decides past requests under two laws, and counts where the answers differ.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    ApplicablePolicy, Decision, DecisionInput, PackSet, decide, decide_with, decision_to_cells,
    describe_gaps, list_ended_guarantees, shipped_cases,
};
use bailiwick_ledger::guarantee_to_proto;
use bailiwick_node_users::decision_log::folder::{list_logs, list_record_files};
use bailiwick_node_users::decision_log::{LoggedRecord, record_to_input, visit_records};
use bailiwick_proto::peer::ReplayedGroup;
use bailiwick_proto::store::DecisionRecord;
use bailiwick_proto::v1;
use jiff::civil::Date;

/// The most pairs of home and location whose laws are kept resolved.
const PAIRS_MAX: usize = 4096;

/// The number of changed decisions, by place and by the variants before and after.
#[derive(Default)]
pub(super) struct ChangeCounts(BTreeMap<([String; 3], bool), ReplayedGroup>);

impl ChangeCounts {
    pub(super) fn add(&mut self, part: ReplayedGroup) {
        let key = ([&part.place, &part.before, &part.after].map(String::clone), part.is_anonymous);
        let empty = || ReplayedGroup { count: 0, users: Vec::new(), ..part.clone() };
        let group = self.0.entry(key).or_insert_with(empty);
        group.count += part.count;
        group.users_min = group.users_min.max(part.users_min);
        for user in part.users {
            if group.users.len() < group.users_min as usize && !group.users.contains(&user) {
                group.users.push(user);
            }
        }
    }

    pub(super) fn into_groups(self) -> Vec<ReplayedGroup> {
        self.0.into_values().collect()
    }

    /// Returns the groups of at least `k_min` users. An author could write a rule that matches one person, so even the
    /// existence of a smaller group stays secret.
    pub(super) fn into_rows(self) -> Vec<v1::ChangedDecisions> {
        let mut counts = BTreeMap::new();
        for ((key, _), group) in self.0 {
            if group.users.len() >= group.users_min.max(1) as usize {
                *counts.entry(key).or_default() += group.count;
            }
        }
        let to_row = |([place, before, after], count): ([String; 3], u64)| v1::ChangedDecisions {
            place,
            before,
            after,
            count,
        };
        counts.into_iter().map(to_row).collect()
    }
}

/// Adds the user of a record. Each request without a token counts as one. A visitor counts as none, since only the log
/// at home names users.
fn add_user(changed: ReplayedGroup, record: &DecisionRecord) -> ReplayedGroup {
    let is_anonymous = record.row_key.is_empty()
        && record.operation == "recommend"
        && record.home == record.location;
    let name = if is_anonymous { &record.log_id } else { &record.row_key };
    ReplayedGroup {
        users: name.get(..8).map(<[u8]>::to_vec).into_iter().collect(),
        is_anonymous,
        ..changed
    }
}

#[derive(Default)]
pub(super) struct ReplayedLog {
    pub(super) decisions: u64,
    pub(super) changes: ChangeCounts,
    pub(super) is_incomplete: bool,
}

/// The law before and after a draft, as of one day.
pub(super) struct LawComparison {
    laws: [PackSet; 2],
    day: Date,
    resolved: HashMap<(Jurisdiction, Jurisdiction), [ApplicablePolicy; 2]>,
}

/// Returns whether a user would notice a difference. Other reason codes alone are none.
fn has_other_outcome([before, after]: &[Decision; 2]) -> bool {
    before.granted_signals != after.granted_signals
        || before.profile_read != after.profile_read
        || before.event_placement != after.event_placement
        || before.diversity_floor() != after.diversity_floor()
        || before.local_share() != after.local_share()
}

fn describe_outcome(decision: &Decision) -> String {
    let [variant, read, store, third_party, _] = decision_to_cells(decision);
    let mut message = format!(
        "{variant}; profile read: {read}; events: {store}; third-party data: {third_party}"
    );
    if decision.diversity_floor() > 0.0 {
        message += &format!("; diversity: {}", decision.diversity_floor());
    }
    if decision.local_share() != Default::default() {
        message += &format!("; shares: {}", decision.local_share());
    }
    message
}

impl LawComparison {
    pub(super) fn new(laws: [PackSet; 2], day: Date) -> Self {
        Self { laws, day, resolved: HashMap::new() }
    }

    /// Returns the part of the effect that follows from the packs alone.
    pub(super) fn compare_packs(&self, today: Date) -> v1::DraftEffect {
        let [old, new] = &self.laws;
        let ended = list_ended_guarantees(old, new, today).into_iter();
        v1::DraftEffect {
            ended_guarantees: ended
                .map(|(guarantee, example)| guarantee_to_proto(&guarantee, Some(example)))
                .collect(),
            warnings: describe_gaps(old, new, today),
            ..self.compare_cases()
        }
    }

    /// Tries the worked cases. One from before the change is tried as of the change's day.
    fn compare_cases(&self) -> v1::DraftEffect {
        let mut effect = v1::DraftEffect { as_of: self.day.to_string(), ..Default::default() };
        for case in shipped_cases() {
            let input = DecisionInput { date: case.input.date.max(self.day), ..case.input };
            let decisions = self.laws.each_ref().map(|law| decide(law, &input));
            effect.cases += 1;
            if has_other_outcome(&decisions) {
                let DecisionInput { home, location, facts, .. } = input;
                let request = format!(
                    "{} {} for {home} in {location}, age {}, consent {}",
                    facts.service, facts.purpose, facts.age_band, facts.consent
                );
                let [before, after] = decisions.each_ref().map(describe_outcome);
                effect.changed_cases.push(v1::ChangedCase {
                    case_id: case.id,
                    request,
                    before,
                    after,
                });
            }
        }
        effect
    }

    /// Replays the log in `dir`, newest file first, for as long as `has_time` says so.
    pub(super) fn replay_log(
        &mut self,
        dir: &Path,
        since: UnixMillis,
        has_time: impl Fn() -> bool,
    ) -> ReplayedLog {
        let files = list_files_since(dir, since);
        let mut replayed = ReplayedLog { is_incomplete: files.is_err(), ..ReplayedLog::default() };
        for (_, path) in files.unwrap_or_default().iter().rev() {
            let replay = |logged: LoggedRecord<'_>| {
                let record = logged.to_record();
                if record.at_ms < since.0 {
                    return;
                }
                let Some(input) = record_to_input(&record) else {
                    return;
                };
                replayed.decisions += 1;
                if let Some(changed) = self.replay_decision(input) {
                    replayed.changes.add(add_user(changed, &record));
                }
            };
            let is_whole = has_time() && visit_records(path, replay).is_ok();
            replayed.is_incomplete |= !is_whole;
        }
        replayed
    }

    fn replay_decision(&mut self, input: DecisionInput) -> Option<ReplayedGroup> {
        if self.resolved.len() >= PAIRS_MAX {
            self.resolved.clear();
        }
        let laws = self.resolved.entry((input.home, input.location)).or_insert_with_key(
            |(home, location)| {
                self.laws.each_ref().map(|law| law.resolve_policy(home, location, self.day))
            },
        );
        let decisions = laws.each_ref().map(|law| decide_with(law, &input.facts));
        let [before, after] = Some(decisions).filter(has_other_outcome)?;
        // The pack stands for the place. The code in a token could be as fine as a street.
        let place = after.packs.first()?.pack.to_string();
        Some(ReplayedGroup {
            place,
            before: before.variant.to_string(),
            after: after.variant.to_string(),
            count: 1,
            users_min: before.k_min().max(after.k_min()),
            ..ReplayedGroup::default()
        })
    }
}

/// Lists the files of all logs from a day on, the oldest first.
fn list_files_since(dir: &Path, since: UnixMillis) -> std::io::Result<Vec<(UnixMillis, PathBuf)>> {
    let mut found = Vec::new();
    for log in list_logs(dir)?.values() {
        let files = list_record_files(log)?.into_iter().filter(|(name, _)| name.day_end() > since);
        found.extend(files.map(|(name, path)| (name.began, path)));
    }
    found.sort();
    Ok(found)
}
