//! An import renames `Anna@x.com` to `anna@x.com`. The former id becomes a guest of the new one, and so do its own guests.
//!
//! An app may go on with either id. So the former one keeps its history, and a permission under one holds for both.

use bailiwick_node_users::read::has_traces;
use bailiwick_node_users::{CommandTime, UserClaim};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ChangeOrigin, MergedRow, Sealed};
use bailiwick_raft::mutant::{Mutant, is_planted};

use super::access::LocalUser;
use crate::service::UserAccess;

/// The rows of an id, and the id itself, sealed.
pub(in crate::service) struct NamedRows {
    pub(in crate::service) user: LocalUser,
    pub(in crate::service) name: Sealed,
}

impl UserAccess {
    /// Returns the id that keeps a user's links: the user, or the id to which an import has renamed it.
    pub(in crate::service) async fn find_newest_id(
        &self,
        user: &LocalUser,
    ) -> Result<LocalUser, Failure> {
        let links = self.read_links(user).await?;
        let account = self.find_account(user, links.account.filter(|_| links.is_renamed)).await?;
        Ok(account.map_or_else(|| user.clone(), |(account, _)| account))
    }

    /// Returns the other ids whose data a user's export has: its guests, and all ids of one that was renamed.
    pub(in crate::service) async fn list_other_ids(
        &self,
        user: &LocalUser,
    ) -> Result<Vec<LocalUser>, Failure> {
        let newest = self.find_newest_id(user).await?;
        let mut others = self.list_guests(&newest).await?;
        others.insert(0, newest);
        others.retain(|other| other.key != user.key);
        Ok(others)
    }

    /// Returns those of them that renames have joined with the user, the newest first.
    pub(in crate::service) async fn list_aliases(
        &self,
        user: &LocalUser,
    ) -> Result<Vec<LocalUser>, Failure> {
        let mut aliases = Vec::new();
        for other in self.list_other_ids(user).await? {
            let links = self.read_links(&other).await?;
            if links.is_renamed || links.account.is_none() {
                aliases.push(other);
            }
        }
        Ok(aliases)
    }

    /// Makes one person of two ids. The same rename again changes nothing, and neither does its reverse.
    pub(in crate::service) async fn link_renamed(
        &self,
        former: &NamedRows,
        new: &NamedRows,
    ) -> Result<(), Failure> {
        let is_upgraded = former.user.has_owner() && new.user.has_owner();
        let was_stored = has_traces(former.user.shard.group.reader(), &former.user.key)?;
        if !is_upgraded || !was_stored || is_planted(Mutant::NoRenameLink) {
            return Ok(());
        }
        let leaving = self.find_newest_id(&former.user).await?;
        let account = self.find_newest_id(&new.user).await?.with_origin(ChangeOrigin::Import);
        if leaving.key == account.key {
            return Ok(());
        }
        let known = self.read_known(&leaving)?;
        let before = self.read_known(&account)?;
        let merged = before.merge(UserClaim::FormerId(&known))?;
        let is_news = before.plan_change(&merged).reset_until.is_some()
            || merged.to_consent() != before.to_consent();
        // An erasure has reached both ids. Their link would store an erased person's ids again.
        if !(known.has_rows() || before.has_rows() || is_news) || before.has_left() {
            return Ok(());
        }
        self.merge_choices(&account, UserClaim::FormerId(&known), self.context.now()).await?;
        // The guest of a login stays with its own account, which another person may share.
        for user in [&leaving, &account] {
            if self.find_account(user, self.read_merged(user).await?.account).await?.is_some() {
                return self.share_choices(&account).await;
            }
        }
        // The former id comes last, so that the next import finishes what breaks off.
        let guests = self.read_links(&leaving).await?.guests;
        let moved = guests.iter().chain([&leaving.key]).map(|key| key.as_bytes().to_vec());
        let name = (account.key == new.user.key).then(|| new.name.clone());
        let list = MergedRow { guests: moved.collect(), name, ..MergedRow::default() };
        self.store_link(&account, list, self.context.now().into()).await?;
        let link = MergedRow {
            account: Some(account.key.as_bytes().into()),
            replaces_links: true,
            ..MergedRow::default()
        };
        for guest in self.list_guests(&leaving).await? {
            let guest = guest.with_origin(ChangeOrigin::Link);
            self.store_link(&guest, link.clone(), self.context.now().into()).await?;
        }
        let name = (leaving.key == former.user.key).then(|| former.name.clone());
        let link = MergedRow { name, is_renamed: true, ..link };
        self.store_link(&leaving, link, self.context.now().into()).await?;
        self.share_choices(&leaving).await?;
        self.share_choices(&account).await
    }

    /// Adds to the row that links a user with others.
    pub(in crate::service) async fn store_link(
        &self,
        LocalUser { key, shard }: &LocalUser,
        others: MergedRow,
        when: CommandTime,
    ) -> Result<(), Failure> {
        let build = || shard.builder.record_merge(shard.group.reader(), key, others.clone(), when);
        self.commit_sealed(shard, &build).await
    }
}
