//! An account and its guests are one person. A stricter choice under one id is written to all others, so that a request
//! and a training run read only the rows of one user.
//!
//! The request that brings the choice shares it. If it breaks off, its row in the outbox is left for the leader.

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_core::policy::{AgeBand, Consent, RequestFacts, Signal, SignalSet, decide_with};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{MergedUsers, RecordReader, read_merged_users};
use bailiwick_node_users::{
    ChoicesInForce, DataOrigin, StoredRequestFacts, UserClaim, UserPrivacyState, UserProfile,
    UserReadError,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::outbox_record::Message;
use bailiwick_proto::store::{ChangeOrigin, OutboxOutcome};
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;

use super::access::LocalUser;
use crate::join::join_all;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::service::outbox::build_answer;

/// The guests whose commands are under way at once.
pub(in crate::service) const CONCURRENT_GUESTS: usize = 64;

impl UserAccess {
    /// Reads with whom a user was merged, as this replica has it. It first repairs what release 0.6 has falsely linked.
    pub(in crate::service) async fn read_links(
        &self,
        user: &LocalUser,
    ) -> Result<MergedUsers, Failure> {
        let links = self.read_stored_links(user).await?;
        if links != MergedUsers::default() && self.repair_links_of(user, &links).boxed().await? {
            return self.read_stored_links(user).await;
        }
        Ok(links)
    }

    /// Reads the same without a repair, for a caller that follows no link. A user who can't be read can still be erased.
    pub(in crate::service) async fn read_stored_links(
        &self,
        user: &LocalUser,
    ) -> Result<MergedUsers, Failure> {
        let read =
            |rows: &RecordReader| match read_merged_users(rows, &user.shard.cipher, &user.key) {
                Err(error @ UserReadError::Store(_)) => Err(error),
                read => Ok(read.unwrap_or_default()),
            };
        user.shard.group.read(read).await
    }

    /// Does the same, as the group's leader has it.
    pub(in crate::service) async fn read_merged(
        &self,
        user: &LocalUser,
    ) -> Result<MergedUsers, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        self.read_links(user).await
    }

    /// Returns a guest's account, and all guests of that. A link counts only if both have it: one of them may have
    /// expired, and its id may be another person's by now.
    pub(in crate::service) async fn find_account(
        &self,
        guest: &LocalUser,
        named: Option<UserKey>,
    ) -> Result<Option<(LocalUser, Vec<UserKey>)>, Failure> {
        let Some(named) = named else { return Ok(None) };
        let account = self.locate_key(named).await?;
        let guests = self.read_merged(&account).await?.guests;
        Ok(guests.contains(&guest.key).then_some((account, guests)))
    }

    /// Returns the guests of a user that name it as their account, the oldest first.
    pub(in crate::service) async fn list_guests(
        &self,
        account: &LocalUser,
    ) -> Result<Vec<LocalUser>, Failure> {
        let mut found = Vec::new();
        for keys in self.read_links(account).await?.guests.chunks(CONCURRENT_GUESTS) {
            let guests: Vec<_> = keys.iter().map(|key| self.find_guest(account, *key)).collect();
            for guest in join_all(guests).await {
                found.extend(guest?);
            }
        }
        Ok(found)
    }

    async fn find_guest(
        &self,
        account: &LocalUser,
        key: UserKey,
    ) -> Result<Option<LocalUser>, Failure> {
        let guest = self.locate_key(key).await?;
        Ok(self.is_guest_of(&guest, account.key).await?.then_some(guest))
    }

    /// Returns whether an id that an account lists names that account too, as the group's leader has it.
    pub(in crate::service) async fn is_guest_of(
        &self,
        guest: &LocalUser,
        account: UserKey,
    ) -> Result<bool, Failure> {
        guest.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(self.read_stored_links(guest).await?.account == Some(account))
    }

    /// Shares an age that is about to be stored, if it is lower than the stored one. The others get it first, so the
    /// next request tries again after a failure.
    pub(in crate::service) async fn share_age(
        &self,
        user: &LocalUser,
        stated: &StoredRequestFacts,
    ) -> Result<(), Failure> {
        if !stated.is_minor() {
            return Ok(());
        }
        let known = self.read_known(user)?;
        let merged = known.merge(UserClaim::Token(stated))?;
        if merged.minor_age() == known.minor_age() {
            return Ok(());
        }
        self.share_knowledge(user, &merged).boxed().await
    }

    /// Lets the person's other ids obey what is stored about a user, and a guest its account.
    pub(in crate::service) async fn share_choices(&self, user: &LocalUser) -> Result<(), Failure> {
        if self.read_links(user).await? == MergedUsers::default() {
            return Ok(());
        }
        let share = async {
            // INVARIANT: the row is read before the choices. So its answer never covers a later one.
            let mut rows = self.list_waiting(user).await?;
            rows.retain(|row| matches!(row.message, Some(Message::Word(_))));
            self.deliver_choices(user).await?;
            let answers = rows.iter().map(|row| build_answer(row, OutboxOutcome::Done)).collect();
            self.record_answers(&user.shard, answers).await
        };
        share.boxed().await.map_err(|failure| Failure { kind: ErrorKind::Uncertain, ..failure })
    }

    /// Does the same, and leaves the outbox as it is.
    pub(in crate::service) async fn deliver_choices(
        &self,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        self.share_knowledge(user, &self.read_known(user)?).boxed().await?;
        self.tell_holders(user).boxed().await
    }

    /// Checks that the caller may erase or reset all ids of a user. A device that keeps its guest id after a login may
    /// serve another person next, so a guest's token must be from before that login.
    pub(in crate::service) async fn check_right_to_delete(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        if caller.api_key.is_some() {
            return Ok(());
        }
        let links = self.read_merged(user).await?;
        let is_from_before =
            caller.issued_at_max().is_some() && caller.issued_at_max() <= links.merged_at;
        if links.is_renamed
            || is_from_before
            || self.find_account(user, links.account).await?.is_none()
        {
            return Ok(());
        }
        let message =
            "this guest has logged in to an account; send the request with the account's token";
        Err(Failure::new(ErrorKind::Refused, message))
    }

    /// Deletes the history of all ids of a person, also abroad. Returns the log index and the number of the caller's events.
    pub(in crate::service) async fn reset_person(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<(u64, u32), Failure> {
        let deleted = self.delete_history(user, None, Some(self.encrypt_user_id(caller)?)).await?;
        // A merged guest's history has gone to its account.
        let account = self.find_account(user, self.read_links(user).await?.account).await?;
        if let Some((account, _)) = &account {
            self.delete_history(account, None, None).await?;
        }
        let account = account.as_ref().map_or(user, |(account, _)| account);
        // Until an upgrade is finalized, the account's choices have no time of a reset.
        if !account.shard.has_outbox() {
            for guest in self.list_guests(account).await? {
                self.delete_history(&guest, None, None).await?;
            }
        }
        self.share_choices(account).await.map(|()| deleted)
    }

    async fn share_knowledge(
        &self,
        user: &LocalUser,
        known: &UserPrivacyState,
    ) -> Result<(), Failure> {
        let named = self.read_links(user).await?.account;
        let Some((account, _)) = self.find_account(user, named).await? else {
            return self.instruct_guests(user, known).await;
        };
        let before = self.read_known(&account)?;
        let after = before.merge(UserClaim::Guest(known))?;
        if after == before {
            return self.instruct_guest(user, &after).await;
        }
        self.instruct_guests(&account, &after).await?;
        self.store_shared(&account, UserClaim::Guest(known)).await
    }

    async fn instruct_guests(
        &self,
        account: &LocalUser,
        known: &UserPrivacyState,
    ) -> Result<(), Failure> {
        for guests in self.list_guests(account).await?.chunks(CONCURRENT_GUESTS) {
            let calls: Vec<_> =
                guests.iter().map(|guest| self.instruct_guest(guest, known)).collect();
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    async fn instruct_guest(
        &self,
        guest: &LocalUser,
        account: &UserPrivacyState,
    ) -> Result<(), Failure> {
        let before = self.read_known(guest)?;
        let after = before.merge(UserClaim::Account(account))?;
        // The history goes before the age is stored. So a second try still finds that age new.
        if guest.shard.group.require_log_version(LogVersion::RIGHTS).is_ok()
            && let Some(facts) = after.facts().filter(|facts| facts.is_minor())
        {
            let barred = self.list_adult_signals(facts, [&after, account]);
            let record = self.read_record(guest)?;
            // This domain can't see what a slice has.
            let is_abroad = after.minor_age() != before.minor_age()
                && !record.slices.is_empty()
                && !injected_bug!(KeepChildSlices);
            // Destructured, so that a new part of the profile can't be forgotten here.
            let UserProfile { explicit, behavior, older_items, follows, showings } =
                &record.profile;
            let has_behavior = is_abroad
                || !behavior.is_empty()
                || !older_items.is_empty()
                || !showings.is_empty();
            let has_opinions = is_abroad || !explicit.is_empty();
            if barred.contains(Signal::Behavior) && has_behavior
                || barred.contains(Signal::Explicit) && has_opinions
                || barred.contains(Signal::Follows) && !follows.is_empty()
            {
                self.delete_history(guest, None, None).await?;
            }
        }
        self.store_shared(guest, UserClaim::Account(account)).await
    }

    /// Stores the choices and the age after a choice of another id.
    async fn store_shared(&self, user: &LocalUser, claim: UserClaim<'_>) -> Result<(), Failure> {
        // Such a change makes no user, so it need not come before an erasure to be harmless.
        let requested_at = self.context.now().plus_ms(limits::CLOCK_SKEW_MS_MAX);
        let before = self.read_known(user)?;
        let user = user.with_origin(ChangeOrigin::Link);
        let after = self.merge_choices(&user, claim, requested_at).await?;
        if let Some(facts) = after.facts()
            && after.facts() != before.facts()
        {
            self.store_facts(&user, facts, requested_at).await?;
        }
        Ok(())
    }

    /// Returns the signals that the law stores of an adult, but not of this child. `ids` may have a guardian's consent.
    fn list_adult_signals(
        &self,
        facts: &StoredRequestFacts,
        ids: [&UserPrivacyState; 2],
    ) -> SignalSet {
        let consents =
            ids.map(|known| known.check_access(DataOrigin::from_request(None)).choices.consent);
        let consent = if consents.contains(&Consent::Parental) {
            Consent::Parental
        } else {
            Consent::Granted
        };
        let child = RequestFacts { consent, ..facts.to_request_facts(ChoicesInForce::default()) };
        let policy = self.context.resolve_policy(&facts.home, &facts.home);
        let [as_child, as_adult] = [child, RequestFacts { age_band: AgeBand::Adult, ..child }]
            .map(|facts| decide_with(&policy, &facts).trace.storable_signals);
        as_adult.difference(as_child)
    }

    /// Returns a guest and its account as this node knows them, without asking a leader.
    async fn read_pair(
        &self,
        key: UserKey,
    ) -> Result<Option<(LocalUser, [UserPrivacyState; 2])>, Failure> {
        let guest = self.locate_key(key).await?;
        let Some(account) = self.read_links(&guest).await?.account else { return Ok(None) };
        let account = self.locate_key(account).await?;
        if !self.read_links(&account).await?.guests.contains(&key) {
            return Ok(None);
        }
        let pair = [self.read_known(&guest)?, self.read_known(&account)?];
        Ok(Some((guest, pair)))
    }

    /// Returns whether a guest's account has all of the guest's refusals, or has answered since.
    pub(crate) async fn is_covered_by_account(&self, key: UserKey) -> Result<bool, Failure> {
        let Some((_, [guest, account])) = self.read_pair(key).await? else { return Ok(false) };
        let merged = account.merge(UserClaim::Guest(&guest))?;
        Ok(account.has_records() && account.plan_change(&merged).patch.is_none())
    }
}
