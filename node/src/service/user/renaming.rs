//! An import renames `Anna@x.com` to `anna@x.com`. The former id becomes a guest of the new one, and so do its own guests.
//!
//! An app may go on with either id. So the former one keeps its history, and a permission or a block under one holds
//! for both.

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_node_users::UserClaim;
use bailiwick_node_users::read::has_traces;
use bailiwick_proto::failure::Failure;

use super::access::LocalUser;
use super::joining::{JoinCause, NamedRows};
use crate::service::UserAccess;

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

    /// Makes one person of two spellings of an id. Returns whether the link is new: the same rename again changes
    /// nothing, and neither does its reverse.
    pub(in crate::service) async fn link_renamed(
        &self,
        former: &NamedRows,
        new: &NamedRows,
    ) -> Result<bool, Failure> {
        // An erasure from now on refuses the steps below.
        let requested_at = self.context.now();
        let is_upgraded = former.user.has_owner() && new.user.has_owner();
        let was_stored = has_traces(former.user.shard.group.reader(), &former.user.key)?;
        if !is_upgraded || !was_stored || injected_bug!(NoRenameLink) {
            return Ok(false);
        }
        let leaving = self.find_newest_id(&former.user).await?;
        let account = self.find_newest_id(&new.user).await?;
        if leaving.key == account.key {
            // A link of release 0.7 has carried no blocks.
            self.unite_blocks([&leaving, &account]).await?;
            return Ok(false);
        }
        let known = self.read_known(&leaving)?;
        let before = self.read_known(&account)?;
        let merged = before.merge(UserClaim::FormerId(&known))?;
        let is_news = before.plan_change(&merged).reset_until.is_some()
            || merged.to_consent() != before.to_consent();
        // An erasure has reached both ids. Their link would store an erased person's ids again.
        if !(known.has_records() || before.has_records() || is_news) || before.has_left() {
            return Ok(false);
        }
        self.unite_blocks([&leaving, &account]).await?;
        let link = match self.join_ids(former, new, JoinCause::Rename, requested_at).await {
            // One of the two was erased meanwhile. The next import passes that on.
            Err(failure) if failure.kind == ErrorKind::Stale => None,
            joined => joined?,
        };
        self.share_choices(&leaving).await?;
        self.share_choices(&account).await?;
        Ok(link.is_some())
    }
}
