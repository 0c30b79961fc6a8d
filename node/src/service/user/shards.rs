//! The users of this domain, in one shard per users group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::{GroupId, Issuer, NodeId, Subject, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::types::{Membership, RaftId};
use openraft::async_runtime::WatchReceiver as _;

use crate::cluster::{ClockMonitor, RaftGroup};
use crate::crypto::{DEFAULT_TENANT, DomainSecret, UserKey};
use crate::users::{self, CommandBuilder, ItemPopularity, RowCipher, UserReadError, UserRecord};

/// One users group with its cipher, its commands and its popular items.
pub struct UserShard {
    /// The Raft group.
    pub group: Arc<RaftGroup>,
    /// The cipher that opens and seals the group's rows.
    pub cipher: Arc<RowCipher>,
    /// The builder of the group's commands.
    pub builder: CommandBuilder,
    /// The item counts that the group releases.
    pub popularity: Arc<ItemPopularity>,
}

/// The shards of all users of this domain.
pub struct UserShards {
    secret: DomainSecret,
    shards: BTreeMap<GroupId, UserShard>,
}

impl From<UserReadError> for Failure {
    fn from(error: UserReadError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl UserShards {
    /// The users in `shards`. The domain's `secret` decides which shard a user belongs to.
    #[must_use]
    pub fn new(secret: DomainSecret, shards: Vec<UserShard>) -> Self {
        let by_id = shards.into_iter().map(|shard| (shard.group.id().clone(), shard));
        Self { secret, shards: by_id.collect() }
    }

    /// Returns the pseudonymous key of a user in this domain.
    #[must_use]
    pub fn user_key(&self, issuer: &Issuer, subject: &Subject) -> UserKey {
        self.secret.user_key(DEFAULT_TENANT, issuer, subject)
    }

    /// Returns the id of the receipt for an erasure that the user requested at `asked`.
    #[must_use]
    pub fn erasure_id(&self, user: &UserKey, asked: UnixMillis) -> [u8; 16] {
        self.secret.erasure_receipt_id(user, asked)
    }

    /// Returns the shard that a user belongs to.
    ///
    /// # Errors
    /// A failure of kind `broken` if this node has no users group.
    pub fn shard_of(&self, user: &UserKey) -> Result<&UserShard, Failure> {
        let slot = usize::from(self.secret.slot_of(user).get());
        let none = || {
            Failure::new(
                bailiwick_core::error_kind::ErrorKind::Broken,
                "this node has no users group",
            )
        };
        let place = slot.checked_rem(self.shards.len()).ok_or_else(none)?;
        self.shards.values().nth(place).ok_or_else(none)
    }

    /// Returns all shards.
    pub fn iter(&self) -> impl Iterator<Item = &UserShard> {
        self.shards.values()
    }
}

impl UserShard {
    /// Returns the user's rows as this replica has them. Without rows, the record is empty.
    ///
    /// # Errors
    /// A failure if the rows can't be read or opened.
    pub fn read_user(&self, user: &UserKey) -> Result<Pinned<UserRecord>, Failure> {
        let found = users::read::read_user(self.group.reader(), &self.cipher, user)?;
        Ok(found.unwrap_or_else(|| Pinned::new(self.cipher.home().clone(), UserRecord::default())))
    }

    /// Hands the group over to a voter whose clock is right, if this node leads the group.
    pub(in crate::service) async fn yield_leadership(&self, clock_monitor: &ClockMonitor) {
        let raft = self.group.raft();
        if !self.group.is_leader() {
            return;
        }
        let metrics = raft.metrics().borrow_watched().clone();
        let replication = metrics.replication.unwrap_or_default();
        let successor = choose_successor(
            metrics.membership_config.membership(),
            |id| Some(replication.get(&id)?.as_ref()?.index),
            |name| clock_monitor.is_peer_right(name),
        );
        let Some(successor) = successor else { return };
        tracing::warn!(group = %self.group.id(), successor, "hands over, since its clock is wrong");
        if let Err(error) = raft.trigger().transfer_leader(successor).await {
            tracing::debug!(group = %self.group.id(), %error, "the group was not handed over");
        }
    }
}

/// Returns the voter with the newest log among those whose clock is right. `log_index` returns the last entry that a
/// member is known to have.
fn choose_successor(
    membership: &Membership,
    log_index: impl Fn(RaftId) -> Option<u64>,
    is_clock_right: impl Fn(&NodeId) -> bool,
) -> Option<RaftId> {
    let is_right =
        |id: &RaftId| membership.get_node(id).is_some_and(|m| is_clock_right(&m.node_id()));
    membership.voter_ids().filter(is_right).max_by_key(|id| log_index(*id))
}

#[cfg(test)]
mod tests {
    use bailiwick_core::placement::NodeLocation;
    use bailiwick_raft::types::{GroupMember, LogVersion};

    use super::*;

    /// Nodes 1 to 3 vote, and node 4 only follows. Node 1 leads with a wrong clock.
    #[test]
    fn a_group_goes_to_a_voter_whose_clock_is_right() {
        let member = |id: RaftId| {
            let location = NodeLocation {
                name: format!("eu-west-{id}").parse().unwrap(),
                domain: "eu".parse().unwrap(),
                region: "eu-west".parse().unwrap(),
            };
            (id, GroupMember::new(location, LogVersion::NEWEST))
        };
        let nodes: BTreeMap<RaftId, GroupMember> = (1..=4).map(member).collect();
        let membership = Membership::new(vec![[1, 2, 3].into()], nodes).unwrap();
        let choose = |right: &[&str]| {
            let log_index = |id: RaftId| (id > 1).then_some(100 - id);
            choose_successor(&membership, log_index, |node| right.contains(&node.name.as_str()))
        };
        assert_eq!(choose(&["eu-west-2", "eu-west-3", "eu-west-4"]), Some(2));
        assert_eq!(choose(&["eu-west-3", "eu-west-4"]), Some(3));
        assert_eq!(choose(&["eu-west-4"]), None);
    }
}
