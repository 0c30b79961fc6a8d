//! Stores what a claim changes of a user's choices and facts. [`UserPrivacyState::merge`] says what that is.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, GlobalPrivacyControl};
use bailiwick_node_users::{
    CommandTime, CountingPolicy, RecordChange, StoredRequestFacts, UserClaim, UserPrivacyState,
    read,
};
use bailiwick_proto::failure::Failure;
use bailiwick_raft::types::LogVersion;
use tokio::time::timeout;

use super::access::LocalUser;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;

impl UserAccess {
    /// Returns what this replica knows about a user.
    pub(in crate::service) fn read_known(
        &self,
        user: &LocalUser,
    ) -> Result<UserPrivacyState, Failure> {
        let known =
            read::read_known_user(user.shard.group.reader(), &user.shard.cipher, &user.key)?;
        Ok(self.context.open_local(&known)?.clone().doubt_future_times(self.context.now()))
    }

    /// Looks at the same, and opens the record only once for a request. It may lack a command that this replica is still
    /// applying, for which no caller has been answered yet.
    pub(in crate::service) fn inspect_known<T>(
        &self,
        user: &LocalUser,
        inspect: impl FnOnce(&UserPrivacyState) -> T,
    ) -> Result<T, Failure> {
        if let Some(open) = self.shards.cached_users.find_user(&user.shard, &user.key) {
            return Ok(inspect(&self.context.open_local(&open.record)?.known));
        }
        let known = user.shard.group.cached_privacy_state(&user.key, || self.read_known(user))?;
        Ok(inspect(&known))
    }

    /// Returns a copy of what [`Self::inspect_known`] shows.
    pub(in crate::service) fn cached_privacy_state(
        &self,
        user: &LocalUser,
    ) -> Result<UserPrivacyState, Failure> {
        let known = self.inspect_known(user, UserPrivacyState::clone)?;
        Ok(known.doubt_future_times(self.context.now()))
    }

    /// Returns the knowledge about a user after the facts of a request.
    pub(in crate::service) fn merge_caller(
        &self,
        caller: &VerifiedCaller,
        known: &UserPrivacyState,
    ) -> Result<UserPrivacyState, Failure> {
        let stated = caller.facts_at_home(self.context.anonymous_service);
        Ok(known.merge(caller.to_claim(&stated))?)
    }

    /// Stores the choices and the reset after a claim of a move, an import or a merge, and returns all that is known then.
    pub(in crate::service) async fn merge_choices(
        &self,
        user: &LocalUser,
        claim: UserClaim<'_>,
        requested_at: UnixMillis,
    ) -> Result<UserPrivacyState, Failure> {
        match self.merge_choices_once(user, claim, requested_at).await {
            // The user has chosen meanwhile, or was erased.
            Err(failure) if failure.kind == ErrorKind::Stale => {
                user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
                self.merge_choices_once(user, claim, requested_at).await
            }
            merged => merged,
        }
    }

    async fn merge_choices_once(
        &self,
        user: &LocalUser,
        claim: UserClaim<'_>,
        requested_at: UnixMillis,
    ) -> Result<UserPrivacyState, Failure> {
        let known = self.cached_privacy_state(user)?;
        let shard = &user.shard;
        let merged = known.merge(claim)?;
        let RecordChange { patch, reset_until } = known.plan_change(&merged);
        if let Some(patch) = patch {
            let when = CommandTime { requested_at, proposed_at: self.context.now() };
            let build = || shard.builder.put_consent(shard.group.reader(), &user.key, patch, when);
            self.commit_sealed(shard, &build).await?;
        }
        if reset_until.is_some()
            && shard.group.require_log_version(LogVersion::CHOICE_RECORD).is_ok()
        {
            Box::pin(self.delete_history(user, reset_until, None)).await?;
        }
        Ok(merged)
    }

    /// Stores facts that came without a linked event. `is_stored` says that the request itself has just made rows. Of an
    /// unknown user, only a child's new age is worth a row: a later import must not make an adult of it.
    pub(in crate::service) async fn note_facts(
        &self,
        user: &LocalUser,
        stated: &StoredRequestFacts,
        requested_at: UnixMillis,
        is_stored: bool,
    ) -> Result<(), Failure> {
        let known = self.cached_privacy_state(user)?;
        // A former home learns nothing more, unless it is stricter.
        let claim = if known.has_left() {
            UserClaim::RestrictOnly(stated)
        } else {
            UserClaim::Token(stated)
        };
        let merged = known.merge(claim)?;
        let is_from_child = stated.is_minor() && merged.minor_age() != known.minor_age();
        if merged == known || !(is_stored || known.has_records() || is_from_child) {
            return Ok(());
        }
        self.share_age(user, stated).await?;
        let held = if known.has_left() { merged.facts() } else { None };
        self.store_facts(user, held.unwrap_or(stated), requested_at).await
    }

    /// Stores the home, the age and the opt-out signal of a stored user's request without events, if they differ from
    /// the known ones. Only events lift the signal, since a user's devices differ. If this fails, the next request tries again.
    pub(in crate::service) async fn store_token_facts(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        known: &UserPrivacyState,
    ) {
        let mut stated = caller.facts_at_home(self.context.anonymous_service);
        if !caller.can_correct_facts() {
            match known
                .merge(UserClaim::RestrictOnly(&stated))
                .map(|merged| merged.facts().cloned())
            {
                Ok(Some(stricter)) if caller.is_present => stated = stricter,
                _ => return,
            }
        }
        if let Some(stored) = known.facts() {
            if stated.age_band == AgeBand::Unknown {
                stated.age_band = stored.age_band;
                stated.age_assurance = stored.age_assurance;
            }
            if stated.home == stored.home {
                stated.location = stored.location.clone();
                stated.service = stored.service;
            }
            if stored.gpc == GlobalPrivacyControl::Sent {
                stated.gpc = stored.gpc;
            }
            if (StoredRequestFacts { stated_at: stored.stated_at, ..stated.clone() }) == *stored {
                return;
            }
        }
        let noted = self.note_facts(user, &stated, caller.requested_at, true);
        if !matches!(timeout(self.context.time_limits.read_timeout, noted).await, Ok(Ok(()))) {
            tracing::debug!("the facts of a token wait for its next request");
        }
    }

    /// Does the same after a request that has changed the user's rows.
    pub(in crate::service) async fn note_token_of_change(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) {
        if let Ok(known) = self.read_known(user) {
            self.store_token_facts(caller, user, &known).await;
        }
    }

    pub(in crate::service) async fn store_facts(
        &self,
        LocalUser { key, shard }: &LocalUser,
        facts: &StoredRequestFacts,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        if shard.group.require_log_version(LogVersion::ANSWER_TIMES).is_err() {
            return Ok(());
        }
        let reader = shard.group.reader();
        let counting = CountingPolicy::Uncounted;
        let when = CommandTime { requested_at, proposed_at: self.context.now() };
        let build =
            || shard.builder.record_linked_events(reader, key, &[], Some(facts), counting, when);
        self.commit_sealed(shard, &build).await
    }
}
