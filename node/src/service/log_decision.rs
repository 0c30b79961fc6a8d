//! Writes policy decisions to the decision log. Each decision is logged before the response is sent.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{
    Decision, GlobalPrivacyControl, HomeStatus, LimitKind, PackRef, RequestFacts,
};
use bailiwick_node_users::UserPrivacyState;
use bailiwick_node_users::decision_log::{self, PendingRecord};
use bailiwick_node_users::read::read_decision_subjects;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{DecidedPack, DecisionRecord, ExploredItem, ListLabel};
use prost::Message as _;

use super::UserAccess;
use super::recommend::RecommendContext;
use super::user::access::LocalUser;
use super::user::context::UserContext;

/// The id of a decision in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogId {
    id: [u8; 16],
    /// The retention period of the decision, in days.
    log_days: u32,
}

/// The request that a decision is about: its operation, user and jurisdictions.
pub(super) struct DecisionSubject<'a> {
    pub(super) operation: &'a str,
    /// `None` outside the user's home domain, because only the log there may identify the user.
    pub(super) user: Option<&'a LocalUser>,
    pub(super) home: &'a Jurisdiction,
    pub(super) location: &'a Jurisdiction,
}

/// What the log stores about a request besides the policy's input and its decision.
struct LogEntry<'a> {
    id: [u8; 16],
    subject: DecisionSubject<'a>,
    pseudonym: Option<Vec<u8>>,
    /// The encoded [`ListLabel`] of a recommendation. It is empty for events.
    label: Vec<u8>,
}

impl UserAccess {
    /// Logs the decision for a recommendation. Returns its id, and the text that the response carries as `log_id`.
    pub(super) fn log_recommendation(
        &self,
        ctx: RecommendContext<'_>,
        nonce: [u8; 8],
        label: &ListLabel,
    ) -> Result<(LogId, String), Failure> {
        let RecommendContext { caller, user, facts, decision, .. } = ctx;

        let keys = self.context.keys.cluster.current_keys();
        let encoded_label = label.encode_to_vec();
        let id = keys.log_ids.derive_id(nonce, &encoded_label);
        let id_text = keys.log_ids.format_id(&id, &encoded_label);

        let subject = DecisionSubject {
            operation: "recommend",
            user: user.home_record.as_ref(),
            home: caller.home(),
            location: &caller.location,
        };
        // A mailing list that still has an erased user must not store that user again.
        let is_stale_entry = !caller.is_present
            && subject
                .user
                .is_some_and(|user| matches!(self.inspect_known(user, is_gone), Ok(true)));
        let pseudonym = if is_stale_entry { None } else { cached_pseudonym(user) };
        let entry = LogEntry { id, subject, pseudonym, label: encoded_label };
        let log_id = self.write_decision(entry, facts, decision)?;
        Ok((log_id, id_text))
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

        let pseudonym = subject.user.and_then(read_pseudonym);
        let entry = LogEntry { id, subject, pseudonym, label: Vec::new() };
        self.write_decision(entry, facts, decision)?;
        Ok(())
    }

    fn write_decision(
        &self,
        entry: LogEntry<'_>,
        facts: &RequestFacts,
        decision: &Decision,
    ) -> Result<LogId, Failure> {
        let LogEntry { id, subject, pseudonym, label } = entry;
        let log_id = LogId { id, log_days: decision.policy.limits.get(LimitKind::LogDays) };
        let record = DecisionRecord {
            format: decision_log::FORMAT,
            at_ms: self.context.now().0,
            log_id: log_id.id.to_vec(),
            operation: subject.operation.to_owned(),
            row_key: pseudonym.unwrap_or_default(),
            home: subject.home.to_string(),
            location: subject.location.to_string(),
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

    /// Logs the items that a response shows for exploration. This must happen before it is sent, because the
    /// probability of each item is stored nowhere else.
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

/// Returns whether the user was erased or has left, and has no new history that a result could use.
fn is_gone(known: &UserPrivacyState) -> bool {
    known.is_moved_or_erased() && (!known.has_records() || known.has_refusal())
}

/// Returns the user's pseudonym in the decision log, or `None` if the user's key can't be read. Such a user still gets
/// contextual recommendations, which are logged without a user.
fn read_pseudonym(user: &LocalUser) -> Option<Vec<u8>> {
    let shard = &user.shard;
    let subjects = read_decision_subjects(shard.group.reader(), &shard.cipher, &user.key).ok()?;
    Some(subjects.current.into())
}

/// Returns the user's pseudonym, and caches it with the user's decrypted records. It can't become stale, because a
/// new key rewrites those records, which evicts the user from the cache.
fn cached_pseudonym(user: &UserContext) -> Option<Vec<u8>> {
    let local_user = user.home_record.as_ref()?;
    let Some(cached_user) = &user.cached_user else {
        return read_pseudonym(local_user);
    };
    if let Some(pseudonym) = cached_user.decision_subject.get() {
        return Some(pseudonym.clone());
    }

    let pseudonym = read_pseudonym(local_user)?;
    Some(cached_user.decision_subject.get_or_init(|| pseudonym).clone())
}

/// Builds the record of explored items. It doesn't identify the user, since the decision's own record does that where
/// it is allowed.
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

pub(super) fn decided_pack(pack: &PackRef) -> DecidedPack {
    DecidedPack { pack: pack.pack.to_string(), version: pack.version, hash: pack.hash.to_string() }
}
