//! The log of decisions. Each decision is logged before the answer goes out.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{Decision, GlobalPrivacyControl, HomeStatus, LimitKind, RequestFacts};
use bailiwick_node_users::decision_log;
use bailiwick_node_users::decision_log::PendingRecord;
use bailiwick_node_users::read::read_decision_subjects;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{DecidedPack, DecisionRecord, ExploredItem, ListLabel};
use prost::Message as _;

use super::UserAccess;
use super::caller::VerifiedCaller;
use super::user::access::LocalUser;
use super::user::context::UserContext;

/// The user, the places and the name of what was decided.
pub(super) struct DecisionSubject<'a> {
    pub(super) operation: &'a str,
    /// Only the log at the user's home names the user.
    pub(super) user: Option<&'a LocalUser>,
    pub(super) home: &'a Jurisdiction,
    pub(super) location: &'a Jurisdiction,
}

impl UserAccess {
    /// Logs the decision about a list. Also returns the `log_id` that the answer names.
    pub(super) fn log_list(
        &self,
        caller: &VerifiedCaller,
        user: &UserContext,
        facts: &RequestFacts,
        decision: &Decision,
        nonce: [u8; 8],
        label: &ListLabel,
    ) -> Result<(LogId, String), Failure> {
        let keys = self.context.keys.cluster.current_keys();
        let key = &keys.log_ids;
        let label = label.encode_to_vec();
        let id = key.derive_id(nonce, &label);
        let text = key.format_id(&id, &label);
        let home = caller.home();
        let location = &caller.location;
        let subject =
            DecisionSubject { operation: "recommend", user: user.at_home.as_ref(), home, location };
        let row_key = find_open_subject(user);
        Ok((self.write_decision(subject, row_key, facts, decision, id, label)?, text))
    }

    /// Logs a decision about a user's events.
    pub(super) fn log_user_decision(
        &self,
        subject: DecisionSubject<'_>,
        facts: &RequestFacts,
        decision: &Decision,
    ) -> Result<(), Failure> {
        let mut id = [0; 16];
        self.context.entropy.fill(&mut id)?;
        let row_key = subject.user.and_then(find_subject);
        self.write_decision(subject, row_key, facts, decision, id, Vec::new()).map(drop)
    }

    fn write_decision(
        &self,
        DecisionSubject { operation, home, location, .. }: DecisionSubject<'_>,
        row_key: Option<Vec<u8>>,
        facts: &RequestFacts,
        decision: &Decision,
        id: [u8; 16],
        label: Vec<u8>,
    ) -> Result<LogId, Failure> {
        let log_id = LogId { id, log_days: decision.policy.limits.get(LimitKind::LogDays) };
        let record = DecisionRecord {
            format: decision_log::FORMAT,
            at_ms: self.context.now().0,
            log_id: log_id.id.to_vec(),
            operation: operation.to_owned(),
            row_key: row_key.unwrap_or_default(),
            home: home.to_string(),
            location: location.to_string(),
            service: facts.service.to_string(),
            age_band: facts.age_band.to_string(),
            purpose: Some(facts.purpose.to_string()),
            local_hour: facts.local_hour.get().map(u32::from),
            age_assurance: Some(facts.age_assurance.to_string()),
            consent: facts.consent.to_string(),
            toggle: facts.toggle.to_string(),
            sensitive: facts.sensitive_consent.to_string(),
            gpc: facts.gpc == GlobalPrivacyControl::Sent,
            home_unreachable: facts.home_status == HomeStatus::Unreachable,
            packs: decision.packs.iter().map(decided_pack).collect(),
            variant: decision.variant.to_string(),
            profile_read: decision.profile_read.to_string(),
            event_store: decision.event_placement.to_string(),
            reason_codes: decision.reasons.iter().map(|reason| reason.to_string()).collect(),
            explored: Vec::new(),
            label,
        };
        self.context.decision_log.write(PendingRecord { record, log_days: log_id.log_days })?;
        Ok(log_id)
    }

    /// Logs the explored items of an answer before the answer goes out. Only this log holds the probability of each
    /// explored item.
    pub(super) fn log_explored(
        &self,
        log_id: &LogId,
        explored: Vec<ExploredItem>,
    ) -> Result<(), Failure> {
        if explored.is_empty() {
            return Ok(());
        }
        let record = explored_record(log_id, self.context.now().0, explored);
        self.context.decision_log.write(PendingRecord { record, log_days: log_id.log_days })
    }
}

/// A user whose key can't be read is still served by context, and the record names no user.
fn find_subject(LocalUser { key, shard }: &LocalUser) -> Option<Vec<u8>> {
    Some(read_decision_subjects(shard.group.reader(), &shard.cipher, key).ok()?.current.into())
}

/// Does the same once for an open user. A new key changes the user's rows, and so closes the user.
fn find_open_subject(user: &UserContext) -> Option<Vec<u8>> {
    let at_home = user.at_home.as_ref()?;
    let Some(open) = &user.person else { return find_subject(at_home) };
    if open.decision_subject.get().is_none() {
        let _ = open.decision_subject.set(find_subject(at_home)?);
    }
    open.decision_subject.get().cloned()
}

/// The id of a decision in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogId {
    id: [u8; 16],
    /// The days that the decision is kept.
    log_days: u32,
}

/// Returns the record of explored items. It names no user: the decision's own record does that where it may.
fn explored_record(log_id: &LogId, at_ms: i64, explored: Vec<ExploredItem>) -> DecisionRecord {
    DecisionRecord {
        format: decision_log::FORMAT,
        at_ms,
        log_id: log_id.id.to_vec(),
        operation: "explored".to_owned(),
        explored,
        ..DecisionRecord::default()
    }
}

pub(super) fn decided_pack(pack: &bailiwick_core::policy::PackRef) -> DecidedPack {
    DecidedPack { pack: pack.pack.to_string(), version: pack.version, hash: pack.hash.to_string() }
}
