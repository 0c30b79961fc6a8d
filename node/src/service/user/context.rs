//! The user's consent, choices and profile for one request. They come from the user's home or from a consent receipt.
//!
//! `HOME_UNREACHABLE` is also reported if the user's consent could not be read. The switch then counts as off, so no
//! stored signal is granted and none is dropped. The decision itself would give no reason for the poorer answer.

use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, AlgorithmVariant, ApplicableLaw, Consent, Decision, HomeStatus,
    PersonalizationToggle, ReasonCode, RequestFacts, Service, Signal, SignalSet,
};
use bailiwick_node_ranking::recommend::{InterestProfile, PastInteraction, UserHistory};
use bailiwick_node_users::consent_receipt::{ExpectedSubject, ReceiptClaims, ReceiptFreshness};
use bailiwick_node_users::{
    ChoicesInForce, Datum, EventKind, KnownUser, ProfileEntry, UserRecord, is_younger,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::validate::normalize_text;
use bailiwick_raft::mutant::{Mutant, is_planted};

use super::access::LocalUser;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::shards::OpenUser;

/// Tells whether the user's choices could be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum ConsentSource {
    /// The choices were read at home or from a receipt, or the caller has none.
    Read,
    /// Home can't be reached and there is no receipt. The decision may grant less than the user chose.
    Unread,
}

/// The request for which a context is loaded.
#[derive(Clone, Copy)]
pub(in crate::service) enum ContextUse<'a> {
    /// A list needs the user's profile and blocks, and carries a receipt.
    List,
    /// The events of this user need only the choices.
    Events(&'a LocalUser),
}

/// The user's choices, and their source.
pub(in crate::service) struct UserContext {
    pub(in crate::service) choices: ChoicesInForce,
    /// The age that home has stored, if it is a child's.
    child_age: Option<(AgeBand, AgeAssurance)>,
    pub(in crate::service) home_status: HomeStatus,
    /// Tells whether the choices above are the user's own.
    pub(in crate::service) consent_source: ConsentSource,
    /// True if home lives, but did not tell the choices in time. It may do so at the next request.
    pub(in crate::service) is_home_late: bool,
    /// The items that the user has blocked. They are never shown.
    pub(in crate::service) blocked: Vec<ItemId>,
    /// The user at home, if some holder of the rows answers.
    pub(in crate::service) at_home: Option<LocalUser>,
    /// The user's rows; `None` away from home, and for events.
    pub(in crate::service) person: Option<Arc<OpenUser>>,
    /// A fresh consent receipt; `None` away from home, and for events.
    pub(in crate::service) receipt: Option<String>,
}

impl UserContext {
    /// The context of a caller without a token, or of a user whose home stores nothing.
    fn anonymous() -> Self {
        Self {
            consent_source: ConsentSource::Read,
            choices: ChoicesInForce::default(),
            child_age: None,
            home_status: HomeStatus::Reachable,
            is_home_late: false,
            blocked: Vec::new(),
            at_home: None,
            person: None,
            receipt: None,
        }
    }

    /// The context of a user without a valid receipt whose home can't be reached.
    fn home_unreachable() -> Self {
        let mut choices = ChoicesInForce::default();
        choices.toggle = PersonalizationToggle::Off;
        Self {
            consent_source: ConsentSource::Unread,
            choices,
            home_status: HomeStatus::Unreachable,
            ..Self::anonymous()
        }
    }

    fn from_receipt(facts: ReceiptClaims, home_status: HomeStatus) -> Self {
        Self {
            choices: facts.to_choices(),
            child_age: facts.child_age.map(|band| (band, AgeAssurance::Declared)),
            home_status,
            consent_source: ConsentSource::Read,
            is_home_late: false,
            blocked: facts.blocked_items,
            at_home: None,
            person: None,
            receipt: None,
        }
    }

    fn from_home(known: &KnownUser) -> Self {
        // A list stores nothing, and events are judged again, so the age of the token does not matter.
        let mut choices = known.judge(Datum::from_request(None)).choices;
        if is_planted(Mutant::StaleConsent) && choices.consent != Consent::None {
            choices.consent = Consent::Granted;
        }
        Self { choices, child_age: known.child_age(), ..Self::anonymous() }
    }

    /// Returns the facts that a decision reads, with the younger of the stated and the stored age.
    pub(in crate::service) fn request_facts(
        &self,
        caller: &VerifiedCaller,
        anonymous_service: Service,
    ) -> RequestFacts {
        let stored = self.child_age.filter(|(band, _)| is_younger(*band, caller.age_band()));
        let (age_band, age_assurance) =
            stored.unwrap_or((caller.age_band(), caller.age_assurance()));
        RequestFacts {
            age_band,
            age_assurance,
            consent: self.choices.consent,
            toggle: self.choices.toggle,
            gpc: caller.gpc,
            sensitive_consent: self.choices.sensitive,
            home_status: self.home_status,
            ..RequestFacts::anonymous(caller.service_or(anonymous_service))
        }
    }

    /// Adds the reason `HOME_UNREACHABLE` to a decision if the user's choices could not be read. The decision may
    /// then grant less than the user chose. It names this reason itself only if it drops stored signals.
    pub(in crate::service) fn annotate(&self, mut decision: Decision) -> Decision {
        if is_planted(Mutant::WidenPack) {
            decision.variant = AlgorithmVariant::ProfileFull;
        }
        if self.consent_source == ConsentSource::Unread {
            decision.reasons.insert(ReasonCode::HomeUnreachable);
        }
        decision
    }
}

impl UserAccess {
    /// Loads the caller's context. Consent that is not fresh counts as `none`. At home, the replica may lag by at
    /// most `consent_age_max`. Elsewhere, consent comes from a receipt, which home sends or the app carries.
    pub(in crate::service) async fn load_user_context(
        &self,
        caller: &VerifiedCaller,
        usage: ContextUse<'_>,
        receipt: Option<&str>,
        law: &ApplicableLaw,
    ) -> Result<UserContext, Failure> {
        if caller.verified.is_none() {
            return Ok(UserContext::anonymous());
        }
        match &law.home.domain {
            None => Ok(UserContext::anonymous()),
            Some(home) if home == self.context.domain() => {
                let at_home = match usage {
                    ContextUse::Events(user) => Some(user.clone()),
                    ContextUse::List => match self.locate_user(caller).await {
                        Err(failure) if failure.kind == ErrorKind::Unavailable => None,
                        found => Some(found?),
                    },
                };
                let context = match (&at_home, usage) {
                    (Some(user), ContextUse::List) => {
                        self.load_home_context(caller, user, receipt, home).await?
                    }
                    (Some(user), ContextUse::Events(_)) => {
                        self.load_home_choices(caller, user, receipt, home).await?
                    }
                    (None, _) => None,
                };
                if let Some(user) = &at_home
                    && context.is_some()
                {
                    self.recheck_user(caller, user)?;
                }
                let context = context
                    .unwrap_or_else(|| self.consent_from_receipt(caller, receipt, Some(home)));
                Ok(UserContext { at_home, ..context })
            }
            Some(home) => Ok(self.load_visitor_context(caller, receipt, home).await),
        }
    }

    /// Asks another domain for the choices of its user. Without its answer, the app's receipt counts.
    async fn load_visitor_context(
        &self,
        caller: &VerifiedCaller,
        receipt: Option<&str>,
        home: &DomainId,
    ) -> UserContext {
        let is_home_late = match &caller.token {
            None => false,
            // Home is gone only if neither the router nor this node hears it.
            Some(_) if caller.home_unreachable => self.remote_domains.has_link(home),
            Some(token) => {
                match self.remote_domains.for_caller(caller).fetch_receipt(home, token).await {
                    Ok(text) => match self.read_receipt(caller, &text, home) {
                        Some(facts) => {
                            return UserContext::from_receipt(facts, HomeStatus::Reachable);
                        }
                        None => false,
                    },
                    Err(failure) => matches!(
                        failure.kind,
                        ErrorKind::Unavailable | ErrorKind::Uncertain | ErrorKind::Overloaded
                    ),
                }
            }
        };
        UserContext { is_home_late, ..self.consent_from_receipt(caller, receipt, Some(home)) }
    }

    /// Loads the context of a list from this replica; `None` if the replica may be out of date.
    async fn load_home_context(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        receipt: Option<&str>,
        home: &DomainId,
    ) -> Result<Option<UserContext>, Failure> {
        if self.ensure_fresh(user).await.is_err() {
            return Ok(None);
        }
        let mut record = self.open_user(user)?;
        // A receipt that was made of these very rows names no later revision, so it needs no check.
        if let Some(text) = receipt.filter(|text| !record.last_receipt.has_text(text)) {
            if !self.catch_up_with_receipt(caller, user, text, home).await {
                return Ok(None);
            }
            record = self.open_user(user)?;
        }

        let open = self.context.open_local(&record.record)?;
        let known = self.note_caller(caller, user, &open.known).await?;
        let blocked = open.blocked_items.iter().map(|block| block.item.clone()).collect();
        let receipt = self.issue_receipt(caller, &known, &open.blocked_items, &record.last_receipt);
        self.shards.open_users.recount_bytes(&record);
        let context = UserContext::from_home(&known);
        Ok(Some(UserContext { blocked, person: Some(record), receipt, ..context }))
    }

    /// Does the same for events. It decodes no profile, and signs no receipt.
    async fn load_home_choices(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        receipt: Option<&str>,
        home: &DomainId,
    ) -> Result<Option<UserContext>, Failure> {
        if self.ensure_fresh(user).await.is_err() {
            return Ok(None);
        }
        if let Some(text) = receipt
            && !self.catch_up_with_receipt(caller, user, text, home).await
        {
            return Ok(None);
        }

        let known = self.note_caller(caller, user, &self.recall_known(user)?).await?;
        Ok(Some(UserContext::from_home(&known)))
    }

    /// Waits for the revision that a fresh receipt names, so that the choice in it always counts. Returns false if the
    /// replica stays behind.
    async fn catch_up_with_receipt(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        text: &str,
        home: &DomainId,
    ) -> bool {
        match self.read_receipt(caller, text, home) {
            Some(facts) if facts.freshness == ReceiptFreshness::Fresh => {
                let within = self.context.time_limits.read_timeout;
                user.shard.group.wait_applied(facts.revision, within).await.is_ok()
            }
            _ => true,
        }
    }

    /// Stores what the caller's token newly says about a stored user. Returns all that is known then.
    async fn note_caller(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        known: &KnownUser,
    ) -> Result<KnownUser, Failure> {
        if known.has_rows() {
            self.note_token(caller, user, known).await;
        }
        self.merge_caller(caller, known)
    }

    /// Returns a user's record, which stays open until it changes.
    pub(in crate::service) fn open_user(&self, user: &LocalUser) -> Result<Arc<OpenUser>, Failure> {
        self.shards.open_users.open_user(&user.shard, &user.key, &self.context.local_domain)
    }

    /// Returns the context from the app's receipt. Without a valid receipt, the choices count as unread.
    fn consent_from_receipt(
        &self,
        caller: &VerifiedCaller,
        receipt: Option<&str>,
        home: Option<&DomainId>,
    ) -> UserContext {
        let facts =
            receipt.zip(home).and_then(|(text, home)| self.read_receipt(caller, text, home));
        match facts {
            Some(facts) => UserContext::from_receipt(facts, HomeStatus::Unreachable),
            None => UserContext::home_unreachable(),
        }
    }

    fn read_receipt(
        &self,
        caller: &VerifiedCaller,
        text: &str,
        home: &DomainId,
    ) -> Option<ReceiptClaims> {
        let (user_digest, audience) = caller.receipt_subject()?;
        let holder = ExpectedSubject { user_digest: &user_digest, home, audience };
        let bundle = self.trust.current();
        let ledger = self.context.policy.read_ledger();
        let keys = bundle.domains.iter().map(|(domain, trust)| {
            let later = ledger.list_key_changes(domain).map(|change| change.key.0);
            (domain.clone(), [trust.receipt_key].into_iter().chain(later).collect())
        });
        let read = bailiwick_node_users::consent_receipt::ReceiptKeys::new(keys.collect()).verify(
            text,
            &holder,
            self.context.now(),
        );
        read.inspect_err(|refusal| tracing::debug!(%refusal, "a receipt was rejected")).ok()
    }
}

/// Returns the part of the user's history that `granted` lets the ranking read. Blocked items are always in it.
pub(in crate::service) fn build_history(
    record: Option<&UserRecord>,
    blocked: &[ItemId],
    granted: SignalSet,
) -> UserHistory {
    let mut history = UserHistory { blocked: blocked.to_vec(), ..UserHistory::default() };
    let Some(record) = record else { return history };
    // A visitor's slice may have blocks that never reached home.
    history.blocked.extend(record.blocked_items.iter().map(|block| block.item.clone()));
    if granted.contains(Signal::Follows) {
        history.follows.clone_from(&record.profile.follows);
    }
    if granted.contains(Signal::Explicit) {
        history.explicit = to_past_interactions(&record.profile.explicit);
        let interests = &record.interests;
        history.interests = InterestProfile {
            categories: interests.categories.iter().cloned().map(normalize_text).collect(),
            creators: interests.creators.iter().cloned().map(normalize_text).collect(),
            languages: interests.languages.iter().cloned().map(normalize_text).collect(),
        };
    }
    if granted.contains(Signal::Behavior) {
        history.behavior = to_past_interactions(&record.profile.behavior);
        history.older_items.clone_from(&record.profile.older_items);
        history.showings.clone_from(&record.profile.showings);
    }
    history
}

fn to_past_interactions(entries: &[ProfileEntry]) -> Vec<PastInteraction> {
    let touch = |entry: &ProfileEntry| PastInteraction {
        item: entry.item.clone(),
        kind: entry.kind.parse().unwrap_or(EventKind::View),
        weight: entry.weight,
        at: entry.at,
        other_kinds: entry.other_kinds,
        purchase_times: entry.purchase_times.clone(),
        progress: entry.progress,
    };
    // Profiles from before log version 4 hold blocks. A block only takes its own item away.
    entries.iter().filter(|entry| entry.kind != EventKind::Block.as_str()).map(touch).collect()
}
