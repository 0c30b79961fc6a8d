//! The news for the domains that have rows of a user: a reset, a child's age, and a guest's login.

use bailiwick_core::ids::DomainId;
use bailiwick_node_users::UserClaim;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::home_notice::Content;
use bailiwick_proto::peer::{ChildAge, FreshStart, GuestMerged};
use bailiwick_proto::store::{ChangeOrigin, MergedRecord, Sealed, UserRole};
use bailiwick_raft::types::LogVersion;

use super::NoticeSource;
use crate::service::UserAccess;
use crate::service::user::access::LocalUser;

impl UserAccess {
    pub(super) fn list_slices(&self, user: &LocalUser) -> Result<Vec<DomainId>, Failure> {
        let record = user.shard.read_user(&user.key)?;
        Ok(self.context.open_local(&record)?.slices.clone())
    }

    /// Returns the other domains that have rows of a user.
    pub(super) fn list_holders(&self, user: &LocalUser) -> Result<Vec<DomainId>, Failure> {
        let mut domains = self.list_slices(user)?;
        if self.read_known(user)?.has_left() {
            domains.extend(self.read_new_home(user)?);
        }
        Ok(domains)
    }

    /// Queues all that the holders must know. The command that has changed the user has queued this call.
    pub(in crate::service) async fn tell_holders(&self, user: &LocalUser) -> Result<(), Failure> {
        let Some(mut source) = self.find_stored_source(user, self.context.now()).await? else {
            return Ok(());
        };
        let known = self.read_known(user)?;
        let slices = self.list_slices(user)?;
        // A person counts in the slice of the account, or of the newest id.
        if known.role() == UserRole::Guest || known.newest_id().is_some() {
            self.store_notice(&source, &slices, Content::Merged(GuestMerged {})).await?;
        }
        if let Some(child) = known.facts().and_then(|facts| facts.to_child_age())
            && user.has_owner()
        {
            self.store_notice(&source, &slices, Content::Child(child)).await?;
        }
        if let Some(until) = known.to_reset_notice() {
            source.requested_at = until;
            self.store_notice(&source, &self.list_holders(user)?, Content::Reset(FreshStart {}))
                .await?;
        }
        Ok(())
    }

    /// Makes the first attempt for a reset that was just stored. The token in `name` opens more than the stored id.
    pub(in crate::service) async fn pass_on_reset(
        &self,
        user: &LocalUser,
        name: Option<Sealed>,
    ) -> Result<(), Failure> {
        // The reset has queued its own row. A request that it is only a part of must not wait for a domain that is cut off.
        if name.is_none() && user.has_owner() {
            return Ok(());
        }
        let requested_at = self.read_known(user)?.to_reset_notice().unwrap_or(self.context.now());
        let source = match name {
            Some(name) => Some(NoticeSource { user, name, requested_at }),
            None => self.find_stored_source(user, requested_at).await?,
        };
        let Some(source) = source else { return Ok(()) };
        self.queue_notice(&source, &self.list_holders(user)?, Content::Reset(FreshStart {})).await
    }

    /// Stores the age that a user's home has learned. Training then leaves the slice out.
    pub(super) async fn receive_child_age(
        &self,
        user: &LocalUser,
        child: &ChildAge,
    ) -> Result<(), Failure> {
        let known = self.read_known(user)?;
        let Some(facts) = known.facts() else { return Ok(()) };
        let merged = known.merge(UserClaim::RestrictOnly(&facts.with_child_age(child)?))?;
        match merged.facts().filter(|merged| *merged != facts) {
            Some(facts) => {
                self.store_facts(&user.with_origin(ChangeOrigin::Link), facts, self.context.now())
                    .await
            }
            None => Ok(()),
        }
    }

    /// Returns the key that stands for the account of a guest's slice. The account itself is unknown here.
    pub(in crate::service) fn derive_account_abroad(&self, slice: &LocalUser) -> UserKey {
        self.shards.secret.stand_in_key(&slice.key, b"an account abroad")
    }

    /// Takes the slice of a merged guest out of the counts.
    pub(in crate::service) async fn mark_guest_slice(
        &self,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        user.shard.group.require_log_version(LogVersion::PERSONS)?;
        if self.read_known(user)?.role() != UserRole::Open {
            return Ok(());
        }
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        if self.find_visitor_home(user).is_none() {
            return Ok(());
        }
        let account = self.derive_account_abroad(user).as_bytes().into();
        let link = MergedRecord { account: Some(account), ..MergedRecord::default() };
        self.store_link(&user.with_origin(ChangeOrigin::Link), link, self.context.now()).await
    }
}
