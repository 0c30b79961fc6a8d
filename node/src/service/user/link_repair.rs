//! Separates the people whom an import of release 0.6 has linked.
//!
//! That release linked any `former.person`, so one account may list strangers as its renamed ids. Such an account is
//! repaired before its links are read, so no other code meets a false link. After an upgrade is finalized, each group
//! repairs its remaining accounts once, and notes that.
//!
//! ```text
//! 10 <── 1, 2, Anna@x, anna@x, a guest       becomes       10    1    2    anna@x <── Anna@x    the guest
//! ```
//! A repair only takes ids off the account's list, because a link needs both sides. Release 0.6 applies that command too,
//! and two repairs at once can't undo what a request has linked in between. The id's own row goes on naming the account.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::spelling::normalize_id;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{
    MergedUsers, list_merged_users, read_last_scan, read_sealed_name,
};
use bailiwick_node_users::{UserClaim, UserPrivacyState};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ChangeOrigin, MergedRecord};
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;

use super::access::LocalUser;
use super::person::CONCURRENT_GUESTS;
use crate::join::join_all;
use crate::service::{UserAccess, UserShard};

/// The renamed ids of one account, by the normal form of their spelling. An id without a readable name stands alone.
type RenamedIds = BTreeMap<Result<String, UserKey>, Vec<LocalUser>>;

impl UserAccess {
    /// Repairs the accounts that a user's links name. Returns whether a link may have changed.
    pub(super) async fn repair_links_of(
        &self,
        user: &LocalUser,
        links: &MergedUsers,
    ) -> Result<bool, Failure> {
        let mut is_changed = false;
        if let Some(account) = links.account {
            is_changed |= self.repair_account(&self.locate_key(account).await?).await?;
        }
        if !links.guests.is_empty() {
            is_changed |= self.repair_account(user).await?;
        }
        Ok(is_changed)
    }

    async fn repair_account(&self, account: &LocalUser) -> Result<bool, Failure> {
        let last_scan = account.shard.group.read(read_last_scan).await?;
        if last_scan.is_some_and(|scan| scan.has_checked_links) || injected_bug!(LinkStrangers) {
            return Ok(false);
        }
        let listed = self.read_stored_links(account).await?.guests;
        if self.list_strangers(account, &listed).await?.0.is_empty() {
            return Ok(false);
        }
        self.separate_strangers(account).boxed().await.map(|()| true)
    }

    /// Returns the renamed ids of other people among those that an account lists, and its own renamed ids.
    async fn list_strangers(
        &self,
        account: &LocalUser,
        listed: &[UserKey],
    ) -> Result<(RenamedIds, Vec<LocalUser>), Failure> {
        let mut renamed = RenamedIds::new();
        for key in listed {
            let user = self.locate_key(*key).await?;
            let links = self.read_stored_links(&user).await?;
            if links.is_renamed && links.account == Some(account.key) {
                renamed.entry(self.read_normal_id(&user).await?).or_default().push(user);
            }
        }
        if renamed.is_empty() {
            return Ok((renamed, Vec::new()));
        }
        let own = renamed.remove(&self.read_normal_id(account).await?).unwrap_or_default();
        Ok((renamed, own))
    }

    async fn read_normal_id(&self, user: &LocalUser) -> Result<Result<String, UserKey>, Failure> {
        let LocalUser { key, shard } = user;
        let sealed = shard.group.read(|rows| read_sealed_name(rows, &shard.cipher, key)).await?;
        let name = sealed.and_then(|sealed| self.open_name(&sealed).ok());
        Ok(name.map(|name| normalize_id(name.subject.as_str())).ok_or(*key))
    }

    /// Each step can be repeated, and a stranger leaves the list last. So the next read finishes what breaks off.
    async fn separate_strangers(&self, account: &LocalUser) -> Result<(), Failure> {
        let timeout = self.context.time_limits.write_timeout;
        self.shards.list_confirmed(timeout).await?;
        let listed = self.read_stored_links(account).await?.guests;
        let (strangers, own) = self.list_strangers(account, &listed).await?;

        // INVARIANT: the choices are read before the link is confirmed. A user can answer again only after a repair, so
        // no withdrawal below takes back such an answer.
        let mut choices = Vec::new();
        for user in strangers.values().flatten().chain(&own).chain([account]) {
            user.shard.group.read_barrier(timeout).await?;
            choices.push((user, self.read_known(user)?));
        }
        account.shard.group.read_barrier(timeout).await?;
        let still_listed = self.read_stored_links(account).await?.guests;
        if !strangers.values().flatten().any(|user| still_listed.contains(&user.key)) {
            return Ok(());
        }
        for part in choices.chunks(CONCURRENT_GUESTS) {
            let calls: Vec<_> =
                part.iter().map(|(user, known)| self.withdraw_permissions(user, known)).collect();
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
        }

        // Release 0.6 gave every guest of a chain to its last id, and kept no note of the account that had logged in.
        let renamed: BTreeSet<_> =
            strangers.values().flatten().chain(&own).map(|user| user.key).collect();
        let guests: Vec<_> = listed.into_iter().filter(|key| !renamed.contains(key)).collect();
        self.drop_ids(account, &guests).await?;

        let mut keepers = Vec::new();
        for spellings in strangers.values() {
            let Some(keeper) = spellings.iter().min_by_key(|user| user.key) else { continue };
            for user in spellings.iter().filter(|user| user.key != keeper.key) {
                self.move_spelling(user, account, keeper).await?;
            }
            keepers.push(keeper.key);
        }
        self.drop_ids(account, &keepers).await?;
        tracing::warn!(
            users = keepers.len() + 1,
            guests = guests.len(),
            "users whom an import of 0.6 had linked are separated, and must consent again"
        );
        Ok(())
    }

    /// Links a renamed id with another spelling of itself, in place of a stranger.
    async fn move_spelling(
        &self,
        user: &LocalUser,
        from: &LocalUser,
        to: &LocalUser,
    ) -> Result<(), Failure> {
        let list =
            MergedRecord { guests: vec![user.key.as_bytes().into()], ..MergedRecord::default() };
        self.store_repair(to, list).await?;
        let link = MergedRecord {
            account: Some(to.key.as_bytes().into()),
            is_renamed: true,
            replaces_links: true,
            ..MergedRecord::default()
        };
        self.store_repair(user, link).await?;
        self.drop_ids(from, &[user.key]).await
    }

    async fn drop_ids(&self, account: &LocalUser, keys: &[UserKey]) -> Result<(), Failure> {
        for part in keys.chunks(CONCURRENT_GUESTS) {
            let mut calls = Vec::new();
            for key in part {
                let dropped_guest = Some(key.as_bytes().into());
                calls.push(self.store_repair(
                    account,
                    MergedRecord { dropped_guest, ..MergedRecord::default() },
                ));
            }
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    async fn store_repair(&self, user: &LocalUser, change: MergedRecord) -> Result<(), Failure> {
        self.store_link(&user.with_origin(ChangeOrigin::Link), change, self.context.now()).await
    }

    async fn withdraw_permissions(
        &self,
        user: &LocalUser,
        known: &UserPrivacyState,
    ) -> Result<(), Failure> {
        let Some(patch) = known.plan_change(&known.merge(UserClaim::FalseLink)?).patch else {
            return Ok(());
        };
        let LocalUser { key, shard } = &user.with_origin(ChangeOrigin::Link);
        let build =
            || shard.builder.put_consent(shard.group.reader(), key, patch, self.context.now());
        match self.commit_sealed(shard, &build).await {
            // The user has answered since. If that was no permission, the earlier ones may still stand.
            Err(failure) if failure.kind == ErrorKind::Stale => Err(Failure::unavailable(
                "a user has answered while a link was repaired; try again",
            )),
            stored => stored,
        }
    }

    /// Repairs all accounts of a group, and lets its truly renamed ids count under their newest ones. Returns one key for
    /// each user whom a false link of the group's ids has concerned, also if an earlier call has repaired it.
    pub(crate) async fn repair_group(
        &self,
        shard: &UserShard,
    ) -> Result<BTreeSet<UserKey>, Failure> {
        shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let mut concerned = BTreeSet::new();
        let mut after = None;
        loop {
            let keys = shard.group.read(|rows| list_merged_users(rows, after)).await?;
            for key in &keys {
                concerned.extend(self.repair_user(&self.locate_key(*key).await?).await?);
                tokio::task::yield_now().await;
            }
            let Some(last) = keys.last() else { return Ok(concerned) };
            after = Some(*last);
        }
    }

    /// Returns the user and the former account, if those two have been separated.
    async fn repair_user(&self, user: &LocalUser) -> Result<Vec<UserKey>, Failure> {
        let stored = self.read_stored_links(user).await?;
        if !stored.is_renamed && stored.guests.is_empty() {
            return Ok(Vec::new());
        }
        let links = self.read_links(user).await?;
        let Some(named) = links.account.filter(|_| links.is_renamed) else { return Ok(Vec::new()) };
        if self.find_account(user, Some(named)).await?.is_none() {
            return Ok(vec![user.key, named]);
        }
        if links.newest_id.is_none()
            && user.shard.group.require_log_version(LogVersion::CHECKED_LINKS).is_ok()
        {
            let account = Some(named.as_bytes().into());
            self.store_repair(
                user,
                MergedRecord { account, is_renamed: true, ..MergedRecord::default() },
            )
            .await?;
        }
        Ok(Vec::new())
    }
}
