//! The one way in which two ids become one person: a guest logs in, or an import respells an id.
//!
//! Both ids get a row that names the other, and the link counts only once both have it. Each step can be repeated. The
//! commands that write those rows also queue the person's choices for all their ids.

use bailiwick_core::ids::UnixMillis;
use bailiwick_node_users::{CommandTime, UserClaim};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ChangeOrigin, MergedRecord, Sealed};

use super::access::LocalUser;
use crate::service::UserAccess;

/// The rows of an id, and the id itself, sealed.
pub(in crate::service) struct NamedRows {
    pub(in crate::service) user: LocalUser,
    pub(in crate::service) name: Sealed,
}

impl NamedRows {
    /// Returns the name, if it is that of `user`.
    fn find_name_of(&self, user: &LocalUser) -> Option<Sealed> {
        (self.user.key == user.key).then(|| self.name.clone())
    }
}

/// The proof that two ids are one person's.
pub(in crate::service) enum JoinCause {
    /// The caller has the tokens of both.
    Login {
        /// The time for the guest's commands.
        guest_time: UnixMillis,
        /// True if the guest's token was not marked as a guest's.
        is_unmarked: bool,
        /// The change by which a full account makes room.
        room: MergedRecord,
    },
    /// One id is another spelling of the other.
    Rename,
}

impl UserAccess {
    /// Joins an id, with its own guests, to an account. Returns the row that the id has got, or `None` if one of the two
    /// is the guest of another account. It stays there, since another person may share its device.
    pub(in crate::service) async fn join_ids(
        &self,
        joining: &NamedRows,
        account: &NamedRows,
        cause: JoinCause,
        requested_at: UnixMillis,
    ) -> Result<Option<MergedRecord>, Failure> {
        // A restore to an earlier time undoes what comes from an import.
        let is_rename = matches!(cause, JoinCause::Rename);
        let origin = if is_rename { ChangeOrigin::Import } else { ChangeOrigin::Request };
        let member = self.find_newest_id(&joining.user).await?.with_origin(origin);
        let keeper = self.find_newest_id(&account.user).await?.with_origin(origin);
        let links = self.read_merged(&member).await?;

        // The choices come first, so no data is ever linked against a refusal of the other id.
        let known = self.read_known(&member)?;
        if is_rename {
            self.merge_choices(&keeper, UserClaim::FormerId(&known), requested_at).await?;
        } else if links.account.is_none() {
            let claim = UserClaim::NewGuest(&known, requested_at.min(self.context.now()));
            self.merge_choices(&account.user, claim, requested_at).await?;
        }
        for user in [&member, &keeper] {
            let other = self.find_account(user, self.read_merged(user).await?.account).await?;
            if other.is_some_and(|(other, _)| other.key != keeper.key) {
                return Ok(None);
            }
        }

        let mut link = MergedRecord {
            account: Some(keeper.key.as_bytes().into()),
            name: joining.find_name_of(&member),
            ..MergedRecord::default()
        };
        let mut list = MergedRecord::default();
        let mut member_time = requested_at;
        match cause {
            JoinCause::Login { guest_time, is_unmarked, room } => {
                link.merged_ms = Some(self.context.now().0);
                link.is_unmarked = is_unmarked;
                list = room;
                member_time = guest_time;
            }
            JoinCause::Rename => {
                link.is_renamed = true;
                link.replaces_links = true;
                list.renamed_ms = Some(requested_at.0);
            }
        }
        list.name = account.find_name_of(&keeper);
        self.hand_over_guests(&member, &keeper, list.name.clone(), requested_at).await?;

        // The joining id is written before the account, so only one of two accounts gets a guest.
        self.store_link(&member, link.clone(), member_time).await?;
        if self.read_merged(&member).await?.account.is_some_and(|key| key != keeper.key) {
            return Ok(None);
        }
        list.guests.push(member.key.as_bytes().into());
        self.store_link(&keeper, list, requested_at).await?;
        Ok(Some(link))
    }

    /// Gives the guests of one id to another. The receiver lists them first, so each always has an account.
    async fn hand_over_guests(
        &self,
        from: &LocalUser,
        to: &LocalUser,
        name: Option<Sealed>,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let keys = self.read_links(from).await?.guests;
        if keys.is_empty() {
            return Ok(());
        }
        let guests = keys.iter().map(|key| key.as_bytes().to_vec()).collect();
        let list = MergedRecord {
            guests,
            name,
            renamed_ms: Some(requested_at.0),
            ..MergedRecord::default()
        };
        self.store_link(to, list, requested_at).await?;
        let link = MergedRecord {
            account: Some(to.key.as_bytes().into()),
            replaces_links: true,
            ..MergedRecord::default()
        };
        for guest in self.list_guests(from).await? {
            let guest = guest.with_origin(ChangeOrigin::Link);
            self.store_link(&guest, link.clone(), self.context.now()).await?;
        }
        Ok(())
    }

    /// Adds to the row that links a user with others.
    pub(in crate::service) async fn store_link(
        &self,
        LocalUser { key, shard }: &LocalUser,
        others: MergedRecord,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let when = CommandTime { requested_at, proposed_at: self.context.now() };
        let build = || shard.builder.record_merge(shard.group.reader(), key, others.clone(), when);
        self.commit_sealed(shard, &build).await
    }
}
