//! Loads a user's privacy choices and profile for one request, from the user's home domain or from a consent receipt.
//!
//! If neither is available, personalization counts as switched off. The policy decision then sees an ordinary opt-out,
//! and gives no reason for the less personal result. So [`UserContext::annotate`] adds `HOME_UNREACHABLE`.

use std::iter;
use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, AlgorithmVariant, ApplicablePolicy, Consent, Decision, HomeStatus,
    PersonalizationToggle, ReasonCode, RequestFacts, Service, Signal, SignalSet,
};
use bailiwick_node_ranking::recommend::{InterestProfile, PastInteraction, UserHistory};
use bailiwick_node_users::consent_receipt::{
    ExpectedSubject, ReceiptClaims, ReceiptFreshness, ReceiptKeys,
};
use bailiwick_node_users::{
    ChoicesInForce, DataOrigin, EventKind, ProfileEntry, UserPrivacyState, UserRecord, is_younger,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::normalize_text;

use super::access::LocalUser;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::shards::CachedUser;

/// Whether the user's choices could be read.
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
    /// A recommendation needs the user's profile and blocked items, and its response carries a consent receipt.
    Recommend,
    /// Recording events needs only the privacy choices of the given user.
    Events(&'a LocalUser),
}

/// What a request knows about its user: their privacy choices, and where those were read.
pub(in crate::service) struct UserContext {
    pub(in crate::service) choices: ChoicesInForce,
    /// The age that the home domain has stored, if the user is a child.
    child_age: Option<(AgeBand, AgeAssurance)>,
    pub(in crate::service) home_status: HomeStatus,
    /// Whether `choices` are the user's own, or a strict fallback.
    pub(in crate::service) consent_source: ConsentSource,
    /// True if the home domain is up, but didn't return the choices in time. A retry may succeed.
    pub(in crate::service) home_timed_out: bool,
    /// The items that the user has blocked. They are never shown.
    pub(in crate::service) blocked: Vec<ItemId>,
    /// The user's key and shard, if this is the home domain and a replica of the shard answers.
    pub(in crate::service) home_record: Option<LocalUser>,
    /// The user's decrypted records; `None` away from home, and for events.
    pub(in crate::service) cached_user: Option<Arc<CachedUser>>,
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
            home_timed_out: false,
            blocked: Vec::new(),
            home_record: None,
            cached_user: None,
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

    fn from_receipt(claims: ReceiptClaims, home_status: HomeStatus) -> Self {
        Self {
            choices: claims.to_choices(),
            child_age: claims.child_age.map(|band| (band, AgeAssurance::Declared)),
            home_status,
            blocked: claims.blocked_items,
            ..Self::anonymous()
        }
    }

    pub(in crate::service) fn from_home(known: &UserPrivacyState) -> Self {
        // It doesn't matter here when the token was issued: a recommendation stores nothing, and events are checked
        // again before they are stored.
        let mut choices = known.check_access(DataOrigin::from_request(None)).choices;
        if injected_bug!(StaleConsent) && choices.consent != Consent::None {
            choices.consent = Consent::Granted;
        }
        Self { choices, child_age: known.minor_age(), ..Self::anonymous() }
    }

    /// Returns the input of the policy decision. Of the caller's age and the stored one, the younger counts.
    pub(in crate::service) fn request_facts(
        &self,
        caller: &VerifiedCaller,
        anonymous_service: Service,
    ) -> RequestFacts {
        let (age_band, age_assurance) = match self.child_age {
            Some((band, assurance)) if is_younger(band, caller.age_band()) => (band, assurance),
            _ => (caller.age_band(), caller.age_assurance()),
        };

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

    /// Adds the reason `HOME_UNREACHABLE` to a decision if the user's choices could not be read, because the decision
    /// may then grant less than the user chose. The policy itself gives this reason only if it drops stored signals.
    pub(in crate::service) fn annotate(&self, mut decision: Decision) -> Decision {
        if injected_bug!(WidenPack) {
            decision.variant = AlgorithmVariant::ProfileFull;
        }
        if self.consent_source == ConsentSource::Unread {
            decision.reasons.insert(ReasonCode::HomeUnreachable);
        }
        decision
    }
}

impl UserAccess {
    /// Loads the caller's context.
    ///
    /// Stale consent counts as `none`. In the home domain, the replica may lag by at most `consent_age_max`. Elsewhere,
    /// consent comes from a receipt, which is fetched from home or sent by the app.
    pub(in crate::service) async fn load_user_context(
        &self,
        caller: &VerifiedCaller,
        usage: ContextUse<'_>,
        receipt: Option<&str>,
        policy: &ApplicablePolicy,
    ) -> Result<UserContext, Failure> {
        if caller.is_anonymous() {
            return Ok(UserContext::anonymous());
        }
        let Some(home) = &policy.home.domain else {
            return Ok(UserContext::anonymous());
        };
        if home != self.context.domain() {
            return Ok(self.load_visitor_context(caller, receipt, home).await);
        }

        let user = match usage {
            ContextUse::Events(user) => user.clone(),
            ContextUse::Recommend => match self.locate_user(caller).await {
                Ok(user) => user,
                Err(failure) if failure.kind == ErrorKind::Unavailable => {
                    return Ok(self.context_from_receipt(caller, receipt, home));
                }
                Err(failure) => return Err(failure),
            },
        };

        let stored = match usage {
            ContextUse::Recommend => self.load_home_context(caller, &user, receipt, home).await?,
            ContextUse::Events(_) => self.load_home_choices(caller, &user, receipt, home).await?,
        };
        let context = match stored {
            Some(context) => {
                self.recheck_user(caller, &user)?;
                context
            }
            None => self.context_from_receipt(caller, receipt, home),
        };
        Ok(UserContext { home_record: Some(user), ..context })
    }

    /// Fetches a visitor's choices from their home domain. If that fails, falls back to the receipt that the app sent.
    async fn load_visitor_context(
        &self,
        caller: &VerifiedCaller,
        receipt: Option<&str>,
        home: &DomainId,
    ) -> UserContext {
        let Some(token) = &caller.token else {
            return self.context_from_receipt(caller, receipt, home);
        };

        let home_timed_out = if caller.home_unreachable {
            // The router couldn't reach home. It only counts as down if this node has no link to it either.
            self.remote_domains.has_link(home)
        } else {
            match self.remote_domains.for_caller(caller).fetch_receipt(home, token).await {
                Ok(fetched) => {
                    if let Some(claims) = self.verify_receipt(caller, &fetched, home) {
                        return UserContext::from_receipt(claims, HomeStatus::Reachable);
                    }
                    false
                }
                Err(failure) => matches!(
                    failure.kind,
                    ErrorKind::Unavailable | ErrorKind::Uncertain | ErrorKind::Overloaded
                ),
            }
        };

        UserContext { home_timed_out, ..self.context_from_receipt(caller, receipt, home) }
    }

    /// Loads the context for a recommendation from this replica. Returns `None` if the replica may be stale.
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

        let mut cached_user = self.open_user(user)?;
        // A receipt that was issued from the cached records can't be newer than they are, so it needs no check.
        if let Some(receipt) = receipt
            && !cached_user.last_receipt.has_text(receipt)
        {
            if !self.catch_up_with_receipt(caller, user, receipt, home).await {
                return Ok(None);
            }
            cached_user = self.open_user(user)?;
        }

        let record = self.context.open_local(&cached_user.record)?;
        let known = self.update_known_user(caller, user, &record.known).await?;
        let blocked = record.blocked_items.iter().map(|block| block.item.clone()).collect();
        let new_receipt =
            self.issue_receipt(caller, &known, &record.blocked_items, &cached_user.last_receipt);
        self.recount_bytes(&cached_user);

        Ok(Some(UserContext {
            blocked,
            cached_user: Some(cached_user),
            receipt: new_receipt,
            ..UserContext::from_home(&known)
        }))
    }

    /// Loads only the privacy choices from this replica, because events need neither the profile nor a
    /// new receipt. Returns `None` if the replica may be stale.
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
        if let Some(receipt) = receipt
            && !self.catch_up_with_receipt(caller, user, receipt, home).await
        {
            return Ok(None);
        }

        let known = self.update_known_user(caller, user, &self.cached_privacy_state(user)?).await?;
        Ok(Some(UserContext::from_home(&known)))
    }

    /// Waits until this replica has applied the revision in a fresh receipt, so that users read their own writes.
    /// Returns `false` if it doesn't catch up in time.
    async fn catch_up_with_receipt(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        receipt: &str,
        home: &DomainId,
    ) -> bool {
        match self.verify_receipt(caller, receipt, home) {
            Some(claims) if claims.freshness == ReceiptFreshness::Fresh => {
                let timeout = self.context.time_limits.read_timeout;
                user.shard.group.wait_applied(claims.revision, timeout).await.is_ok()
            }
            _ => true,
        }
    }

    /// Merges the facts in the caller's token into what is known about the user. New facts are also stored, but only
    /// for a user who has records already.
    async fn update_known_user(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        known: &UserPrivacyState,
    ) -> Result<UserPrivacyState, Failure> {
        if known.has_records() {
            self.store_token_facts(caller, user, known).await;
        }
        self.merge_caller(caller, known)
    }

    /// Returns a user's decrypted records, which are cached until they change.
    pub(in crate::service) fn open_user(
        &self,
        user: &LocalUser,
    ) -> Result<Arc<CachedUser>, Failure> {
        self.shards.cached_users.open_user(&user.shard, &user.key, &self.context.local_domain)
    }

    /// Reads what this domain has stored about a visitor. The records in their home domain are
    /// never sent here.
    pub(in crate::service) async fn open_visitor_slice(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<Arc<CachedUser>, Failure> {
        let user = self.locate_user(caller).await?;
        self.ensure_fresh(&user).await?;

        let cached_user = self.open_user(&user)?;
        self.recheck_user(caller, &user)?;
        Ok(cached_user)
    }

    /// Updates the size of a user's entry in the cache, after a request has added to it.
    pub(in crate::service) fn recount_bytes(&self, cached_user: &Arc<CachedUser>) {
        self.shards.cached_users.recount_bytes(cached_user);
    }

    /// Returns the shop's settings as this node has last read them.
    pub(in crate::service) fn cached_shop(&self) -> Arc<v1::Shop> {
        self.shards.cached_shop()
    }

    /// Returns the context from the app's receipt. Without a valid receipt, the choices count as unread.
    fn context_from_receipt(
        &self,
        caller: &VerifiedCaller,
        receipt: Option<&str>,
        home: &DomainId,
    ) -> UserContext {
        match receipt.and_then(|receipt| self.verify_receipt(caller, receipt, home)) {
            Some(claims) => UserContext::from_receipt(claims, HomeStatus::Unreachable),
            None => UserContext::home_unreachable(),
        }
    }

    /// Verifies a consent receipt. Returns `None` unless it is valid, and was issued to this caller by `home`.
    fn verify_receipt(
        &self,
        caller: &VerifiedCaller,
        receipt: &str,
        home: &DomainId,
    ) -> Option<ReceiptClaims> {
        let (user_digest, audience) = caller.receipt_subject()?;
        let subject = ExpectedSubject { user_digest: &user_digest, home, audience };

        match self.receipt_keys().verify(receipt, &subject, self.context.now()) {
            Ok(claims) => Some(claims),
            Err(refusal) => {
                tracing::debug!(%refusal, "rejected consent receipt");
                None
            }
        }
    }

    /// Returns each domain's public keys for receipts: the first from the trust bundle, and later ones from the ledger.
    fn receipt_keys(&self) -> ReceiptKeys {
        let bundle = self.trust.current();
        let ledger = self.context.policy.read_ledger();

        let keys = bundle.domains.iter().map(|(domain, trust)| {
            let rotated = ledger.list_key_changes(domain).map(|change| change.key.0);
            (domain.clone(), iter::once(trust.receipt_key).chain(rotated).collect())
        });
        ReceiptKeys::new(keys.collect())
    }
}

/// Returns the part of the user's history that `granted` lets the ranking read. Blocked items are always in it.
pub(in crate::service) fn build_history(
    record: Option<&UserRecord>,
    blocked: &[ItemId],
    granted: SignalSet,
) -> UserHistory {
    let mut history = UserHistory { blocked: blocked.to_vec(), ..UserHistory::default() };
    let Some(record) = record else {
        return history;
    };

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
    entries
        .iter()
        // Profiles from before log version 4 contain blocks. A block only hides its item, and says nothing about taste.
        .filter(|entry| entry.kind != EventKind::Block.as_str())
        .map(|entry| PastInteraction {
            item: entry.item.clone(),
            kind: entry.kind.parse().unwrap_or(EventKind::View),
            weight: entry.weight,
            at: entry.at,
            other_kinds: entry.other_kinds,
            purchase_times: entry.purchase_times.clone(),
            progress: entry.progress,
        })
        .collect()
}
