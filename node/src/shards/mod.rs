//! The users of this domain, in one shard per users group. Any node reaches all of them.
//!
//! ```text
//! service ─┬─ GroupAccess ─┬─ this node's replica, if it serves the group
//!          │               └─ HolderClient ── sealed records ──> a holder; commands ──> the leader
//!          └─ HolderClient ── a whole call for a list or with events ──> a holder
//! ```
//! Other calls stay on the node that got them, which fetches records. So a merge or an import may touch any groups. A call
//! that no holder takes goes this way too.

mod access;
mod cached_users;
mod command_queue;
mod forwarding;
mod holder_calls;
mod shop;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ChangeOrigin;
use bytes::Bytes;
use futures::future::try_join_all;
use tokio::sync::Semaphore;

pub use self::access::GroupAccess;
pub(crate) use self::cached_users::{CachedUser, CachedUsers};
pub(crate) use self::command_queue::CommandQueue;
pub(crate) use self::forwarding::{ForwardOutcome, answer_forwarded};
pub(crate) use self::holder_calls::{HolderClient, answer_rows};
use bailiwick_node_cluster::replication::{CommittedCommand, GroupError, RaftGroups};
use bailiwick_node_users as users;
use bailiwick_node_users::crypto::{DomainSecret, PersonId, UserKey};
use bailiwick_node_users::{CommandBuilder, ItemPopularity, RecordCipher, UserRecord};

/// One users group as one request sees it, with its cipher and its commands. Clones share the records that were fetched.
#[derive(Clone)]
pub struct UserShard {
    pub group: Arc<GroupAccess>,
    /// The cipher that opens and seals the group's records.
    pub cipher: Arc<RecordCipher>,
    /// The builder of the group's commands.
    pub builder: Arc<CommandBuilder>,
    queue: Arc<CommandQueue>,
}

/// The batches whose events are on their way to one group at once. Further ones wait before their commands' time limits
/// begin, so a busy node does not take its own queue for a lost quorum.
pub(crate) const CONCURRENT_BATCHES_MAX: usize = 2;

/// The parts of a users group that every node of its domain has.
pub(crate) struct ShardParts {
    pub(crate) cipher: Arc<RecordCipher>,
    pub(crate) builder: Arc<CommandBuilder>,
    /// Empty while the group is not on this node.
    pub(crate) popularity: Arc<ItemPopularity>,
    pub(crate) holders: Arc<HolderClient>,
    pub(crate) queue: Arc<CommandQueue>,
    /// A permit for each batch whose events may be on their way to the group.
    pub(crate) batch_permits: Semaphore,
}

/// The shards of all users of this domain.
pub struct UserShards {
    pub(crate) secret: DomainSecret,
    pub(crate) groups: RaftGroups,
    /// By the group's number.
    pub(crate) parts: Vec<ShardParts>,
    pub(crate) cached_users: Arc<CachedUsers>,
    /// The domain's shop as this node last read it.
    pub(crate) last_shop: parking_lot::Mutex<Option<users::read::StoredShop>>,
}

impl UserShards {
    /// Returns the pseudonymous key of a person in this domain.
    pub fn user_key(&self, person: PersonId<'_>) -> UserKey {
        self.secret.user_key(person, self.parts_at(0).cipher.home())
    }

    /// Returns the id of the receipt for an erasure that the user requested at `asked`.
    pub fn erasure_id(&self, user: &UserKey, asked: UnixMillis) -> [u8; 16] {
        self.secret.erasure_receipt_id(user, asked)
    }

    /// Returns the id of a case about a user.
    pub fn case_id(&self, user: &UserKey, parts: &[&[u8]]) -> [u8; 16] {
        self.secret.case_id(user, parts)
    }

    /// Returns the shard that keeps what belongs to the whole domain: the heads of logs, the census and the shop.
    pub(crate) fn first(&self) -> UserShard {
        self.shard_at(0, None)
    }

    /// Returns the shard that a user belongs to.
    pub fn shard_of(&self, user: &UserKey) -> UserShard {
        self.shard_at(self.find_number(user), Some(*user))
    }

    /// Returns the number of a user's group.
    pub(crate) fn find_number(&self, user: &UserKey) -> usize {
        usize::from(self.secret.slot_of(user).get()) % self.parts.len()
    }

    /// Returns whether some group is not served on this node.
    pub(crate) fn lacks_groups(&self) -> bool {
        self.parts.iter().any(|parts| self.groups.get_served(parts.cipher.group()).is_none())
    }

    /// Returns the way to the holders of a user's group.
    pub(crate) fn holders_of(&self, user: &UserKey) -> &HolderClient {
        &self.parts_at(self.find_number(user)).holders
    }

    pub(crate) fn parts_at(&self, number: usize) -> &ShardParts {
        // INVARIANT: a configuration has at least one users group.
        self.parts.get(number % self.parts.len()).unwrap_or_else(|| unreachable!())
    }

    /// Returns the shard of any number. Numbers beyond the last group begin again at the first.
    pub(crate) fn shard_at(&self, number: usize, user: Option<UserKey>) -> UserShard {
        let parts = self.parts_at(number);
        let group = GroupAccess::new(Arc::clone(&parts.holders), user).into();
        UserShard {
            group,
            cipher: Arc::clone(&parts.cipher),
            builder: Arc::clone(&parts.builder),
            queue: Arc::clone(&parts.queue),
        }
    }

    /// Returns the shard of a group of this domain.
    pub(crate) fn find(&self, group: &GroupId) -> Option<UserShard> {
        let number = self.parts.iter().position(|parts| parts.cipher.group() == group)?;
        Some(self.shard_at(number, None))
    }

    /// Returns the bytes of the users whose records this node keeps open.
    pub fn count_open_bytes(&self) -> usize {
        self.cached_users.count_bytes()
    }

    /// Returns all shards.
    pub fn list(&self) -> Vec<UserShard> {
        (0..self.parts.len()).map(|number| self.shard_at(number, None)).collect()
    }

    /// Returns all shards, with everything that was committed when the call began.
    pub(crate) async fn list_confirmed(&self, within: Duration) -> Result<Vec<UserShard>, Failure> {
        let shards = self.list();
        try_join_all(shards.iter().map(|it| it.group.read_barrier(within)).collect::<Vec<_>>())
            .await?;
        Ok(shards)
    }

    /// Returns the counters of a group, if this node serves it.
    fn popularity_of(&self, group: &GroupId) -> Option<Arc<ItemPopularity>> {
        let parts = self.parts.iter().find(|parts| parts.cipher.group() == group)?;
        self.groups.get_served(group).map(|_| Arc::clone(&parts.popularity))
    }

    /// Returns the counters of all groups, if this node serves them all.
    pub(crate) fn list_popularity(&self) -> Option<Vec<Arc<ItemPopularity>>> {
        self.parts.iter().map(|parts| self.popularity_of(parts.cipher.group())).collect()
    }
}

impl UserShard {
    /// Returns the same shard, for changes that have come by this way.
    pub(crate) fn with_origin(&self, origin: ChangeOrigin) -> Self {
        Self { builder: self.builder.with_origin(origin).into(), ..self.clone() }
    }

    /// Proposes a command with events. It may share its entry of the log with those of other requests.
    pub(crate) async fn propose_events(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        self.queue.propose(&self.group, command, within).await
    }

    /// Reads an erasure by the hash of its receipt's id.
    pub(crate) async fn read_erasure(
        &self,
        receipt: &[u8; 32],
    ) -> Result<Option<users::ErasureProgress>, Failure> {
        self.group.read(|rows| users::read::read_erasure(rows, receipt)).await
    }

    /// Returns the user's records as the shard has them. If there are none, the result is empty.
    ///
    /// # Errors
    /// A failure if the records can't be read or opened.
    pub fn read_user(&self, user: &UserKey) -> Result<Pinned<UserRecord>, Failure> {
        Ok(users::read::read_user(self.group.reader(), &self.cipher, user)?)
    }
}
