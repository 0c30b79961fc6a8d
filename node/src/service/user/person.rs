//! An account and its guests are one person. A stricter choice under one id is written to all others, so that a request
//! and a training run read only the rows of one user.
//!
//! The request that brings the choice shares it. If it breaks off, its row in the outbox is left for the leader.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_core::policy::{AgeBand, Consent, RequestFacts, Signal, decide_with};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{MergedUsers, RowReader, read_merged_users};
use bailiwick_node_users::{ConsentState, KnownUser, StoredRequestFacts, UserClaim, UserReadError};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::outbox_row::Message;
use bailiwick_proto::store::{ChangeOrigin, OutboxOutcome};
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;

use super::access::LocalUser;
use crate::join::join_all;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::service::outbox::{NoticeSource, build_answer};

/// The guests whose commands are under way at once.
pub(in crate::service) const CONCURRENT_GUESTS: usize = 64;

impl UserAccess {
    /// Reads with whom a user was merged, as this replica has it. A user who can't be read can still be erased.
    pub(in crate::service) async fn read_links(
        &self,
        user: &LocalUser,
    ) -> Result<MergedUsers, Failure> {
        let read = |rows: &RowReader| match read_merged_users(rows, &user.shard.cipher, &user.key) {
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
        Ok((self.read_merged(&guest).await?.account == Some(account.key)).then_some(guest))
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
        if merged.child_age() == known.child_age() {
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
        self.announce_merge(user).boxed().await
    }

    /// Deletes the history of all ids of a person, also abroad. Returns the log index and the number of the caller's events.
    pub(in crate::service) async fn reset_person(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<(u64, u32), Failure> {
        let deleted = self.delete_history(user, None).await?;
        let asked_at = self
            .read_known(user)?
            .forgotten_at
            .filter(|_| user.shard.has_outbox())
            .unwrap_or(caller.stated_at);
        self.pass_on_reset(&NoticeSource { user, name: self.seal_caller(caller)?, asked_at })
            .await?;
        // A merged guest's history has gone to its account.
        let account = self.find_account(user, self.read_links(user).await?.account).await?;
        if let Some((account, _)) = &account {
            self.pass_on_merged_reset(account, asked_at).await?;
            self.delete_history(account, None).await?;
        }
        let account = account.as_ref().map_or(user, |(account, _)| account);
        // Until an upgrade is finalized, the account's choices have no time of a reset.
        if !account.shard.has_outbox() {
            for guest in self.list_guests(account).await? {
                self.delete_history(&guest, None).await?;
            }
        }
        self.share_choices(account).await.map(|()| deleted)
    }

    async fn pass_on_merged_reset(&self, user: &LocalUser, at: UnixMillis) -> Result<(), Failure> {
        let Some(source) = self.find_merged_source(user, at).await? else { return Ok(()) };
        self.pass_on_reset(&source).boxed().await
    }

    async fn share_knowledge(&self, user: &LocalUser, known: &KnownUser) -> Result<(), Failure> {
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
        self.store_shared(&account, UserClaim::Guest(known)).await.map(drop)
    }

    async fn instruct_guests(&self, account: &LocalUser, known: &KnownUser) -> Result<(), Failure> {
        for guests in self.list_guests(account).await?.chunks(CONCURRENT_GUESTS) {
            let calls: Vec<_> =
                guests.iter().map(|guest| self.instruct_guest(guest, known)).collect();
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    async fn instruct_guest(&self, guest: &LocalUser, account: &KnownUser) -> Result<(), Failure> {
        if let Some(at) = account.forgotten_at
            && self.read_known(guest)?.forgotten_at < Some(at)
        {
            self.pass_on_merged_reset(guest, at).await?;
        }
        let known = self.store_shared(guest, UserClaim::Account(account)).await?;
        let can_delete = guest.shard.group.require_log_version(LogVersion::RIGHTS).is_ok();
        if can_delete && self.has_barred_history(guest, &known, account)? {
            self.delete_history(guest, None).await?;
        }
        Ok(())
    }

    /// Stores the choices and the age after a choice of another id.
    async fn store_shared(
        &self,
        user: &LocalUser,
        claim: UserClaim<'_>,
    ) -> Result<KnownUser, Failure> {
        // Such a change makes no user, so it need not come before an erasure to be harmless.
        let asked_at = self.context.now().plus_ms(limits::CLOCK_SKEW_MS_MAX);
        let before = self.read_known(user)?;
        let user = user.with_origin(ChangeOrigin::Link);
        let after = self.merge_choices(&user, claim, asked_at).await?;
        if let Some(facts) = after.facts.as_ref()
            && after.facts != before.facts
        {
            self.store_facts(&user, facts, asked_at).await?;
        }
        Ok(after)
    }

    /// Returns whether a guest has a history that was linked only because nobody knew it for a child's.
    fn has_barred_history(
        &self,
        guest: &LocalUser,
        known: &KnownUser,
        account: &KnownUser,
    ) -> Result<bool, Failure> {
        let Some(facts) = known.facts.as_ref().filter(|facts| facts.is_minor()) else {
            return Ok(false);
        };
        let has_guardian =
            [known, account].iter().any(|it| it.choices.consent == Consent::Parental);
        let consent = if has_guardian { Consent::Parental } else { Consent::Granted };
        let child = facts.to_request_facts(&ConsentState { consent, ..ConsentState::default() });
        let law = self.context.resolve_law(&facts.home, &facts.home);
        let [as_child, as_adult] = [child, RequestFacts { age_band: AgeBand::Adult, ..child }]
            .map(|facts| decide_with(&law, &facts).trace.storable_signals);
        let barred = as_adult.difference(as_child);
        let record = guest.shard.read_user(&guest.key)?;
        let profile = &self.context.open_local(&record)?.profile;
        Ok(barred.contains(Signal::Behavior) && !profile.behavior.is_empty()
            || barred.contains(Signal::Explicit) && !profile.explicit.is_empty())
    }

    /// Returns a guest and its account as this node knows them, without asking a leader.
    async fn read_pair(
        &self,
        key: UserKey,
    ) -> Result<Option<(LocalUser, [KnownUser; 2])>, Failure> {
        let guest = self.locate_key(key).await?;
        let Some(account) = self.read_links(&guest).await?.account else { return Ok(None) };
        let pair = [self.read_known(&guest)?, self.read_known(&self.locate_key(account).await?)?];
        Ok(Some((guest, pair)))
    }

    /// Returns whether a guest's account has all of the guest's refusals, or has answered since.
    pub(crate) async fn is_covered_by_account(&self, key: UserKey) -> Result<bool, Failure> {
        let Some((_, [guest, account])) = self.read_pair(key).await? else { return Ok(false) };
        Ok(account.has_rows && account.merge(UserClaim::Guest(&guest))?.choices == account.choices)
    }
}
