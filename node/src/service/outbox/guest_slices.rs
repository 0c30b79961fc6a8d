//! A merged guest is no further person in the domains that it has visited either.

use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::GuestMerged;
use bailiwick_proto::peer::home_notice::Content;
use bailiwick_proto::store::{ChangeOrigin, MergedRow, UserRole};
use bailiwick_raft::types::LogVersion;

use crate::service::UserAccess;
use crate::service::user::access::LocalUser;

impl UserAccess {
    /// Queues the news of a merge for the domains with a slice of the guest.
    pub(in crate::service) async fn announce_merge(&self, user: &LocalUser) -> Result<(), Failure> {
        if self.read_links(user).await?.account.is_some()
            && let Some(source) = self.find_merged_source(user, self.context.now()).await?
        {
            self.store_notice(&source, &self.list_slices(user)?, Content::Merged(GuestMerged {}))
                .await?;
        }
        Ok(())
    }

    /// Takes a slice out of the counts. Its account is unknown here, so it becomes the guest of a stand-in.
    pub(in crate::service) async fn mark_guest_slice(
        &self,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        user.shard.group.require_log_version(LogVersion::PERSONS)?;
        if self.read_known(user)?.role != UserRole::Open {
            return Ok(());
        }
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        if self.find_visitor_home(user).is_none() {
            return Ok(());
        }
        let account = self.locate_stand_in(user, b"an account abroad").await?.key;
        let link = MergedRow { account: Some(account.as_bytes().into()), ..MergedRow::default() };
        let LocalUser { key, shard } = &user.with_origin(ChangeOrigin::Link);
        let when = self.context.now().into();
        let build = || shard.builder.record_merge(shard.group.reader(), key, link.clone(), when);
        self.propose_with_retry(shard, &build).await?;
        Ok(())
    }
}
