//! One request's access to a users group, wherever the group is. It goes on when the group leaves this node.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_node_cluster::replication::{
    CommittedCommand, GroupError, LEADER_TRANSFER_POLL_INTERVAL, LEADER_TRANSFER_WAIT_MAX,
    RaftGroup, forward_command, require_log_version,
};
use bailiwick_node_users::UserPrivacyState;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{RecordReader, prefix_to_end, touch_records};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{RowRange, RowsRequest};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::HolderClient;

/// The time limit of a fetch for a request.
const READ_TIMEOUT: Duration = Duration::from_millis(300);
/// The time limit of each page of a scan.
const SCAN_TIMEOUT: Duration = Duration::from_secs(5);
/// The bytes of a record's key up to the end of its kind and tenant, and up to the end of its user.
const KIND_BYTES: usize = 5;
const USER_BYTES: usize = KIND_BYTES + 32;

/// Reads a group's records and proposes its commands.
pub struct GroupAccess {
    holders: Arc<HolderClient>,
    /// The user whose records each fetch brings along.
    user: Option<UserKey>,
    replica: Option<Arc<RaftGroup>>,
    reader: RecordReader,
    /// `None` until the first fetch.
    last_fetch: Mutex<Option<FetchFacts>>,
    /// The choices and facts of `user` as they were last read, with the log index of that time.
    last_known: Mutex<Option<(u64, Arc<UserPrivacyState>)>>,
}

#[derive(Clone)]
struct FetchFacts {
    /// The records hold all that was committed before this moment.
    confirmed_at: Option<Instant>,
    leader: Option<NodeId>,
}

impl GroupAccess {
    pub(super) fn new(holders: Arc<HolderClient>, user: Option<UserKey>) -> Self {
        let replica = holders.groups.get_served(&holders.group);
        let reader = replica
            .as_ref()
            .map_or_else(RecordReader::without_records, |it| it.reader().clone().into());
        Self {
            holders,
            user,
            replica,
            reader,
            last_fetch: Mutex::default(),
            last_known: Mutex::default(),
        }
    }

    /// The group's id.
    pub fn id(&self) -> &GroupId {
        &self.holders.group
    }

    /// This node's replica, while the records come from it.
    pub fn replica(&self) -> Option<&Arc<RaftGroup>> {
        self.replica.as_ref().filter(|group| self.reader.is_replica() && group.is_served())
    }

    /// The records. After any call that waits, it has the user's records except events, complaints and merges.
    /// `read` gets the others.
    pub fn reader(&self) -> &RecordReader {
        &self.reader
    }

    /// Returns what `read` has last found about a user, unless the group has applied a command since.
    pub(crate) fn cached_privacy_state(
        &self,
        user: &UserKey,
        read: impl FnOnce() -> Result<UserPrivacyState, Failure>,
    ) -> Result<Arc<UserPrivacyState>, Failure> {
        if self.user.as_ref() != Some(user) {
            return read().map(Arc::new);
        }
        let applied = self.reader.applied_index();
        if let Some((index, known)) = &*self.last_known.lock()
            && *index == applied
        {
            return Ok(Arc::clone(known));
        }

        let known = Arc::new(read()?);
        *self.last_known.lock() = Some((applied, Arc::clone(&known)));
        Ok(known)
    }

    /// Whether this node leads.
    pub fn is_leader(&self) -> bool {
        self.replica().is_some_and(|group| group.is_leader())
    }

    /// As [`RaftGroup::require_log_version`].
    pub(crate) fn require_log_version(&self, version: LogVersion) -> Result<(), Failure> {
        require_log_version(self.id(), self.reader.log_version(), version)
    }

    /// Fetches the records, of any age, unless this node has them.
    pub(crate) async fn open(&self) -> Result<(), GroupError> {
        if self.replica().is_some() || self.last_fetch.lock().is_some() {
            Ok(())
        } else {
            self.fetch_again(RowsRequest::default(), READ_TIMEOUT).await
        }
    }

    /// Returns the leader, as far as a holder knows it.
    pub(crate) async fn find_leader(&self) -> Option<NodeId> {
        self.open().await.ok()?;
        match self.replica() {
            Some(group) => group.leader().map(|(_, node)| node),
            None => self.last_fetch.lock().as_ref()?.leader.clone(),
        }
    }

    /// As [`RaftGroup::list_members`]. Empty if no holder answers.
    pub(crate) async fn list_members(&self) -> Vec<(NodeId, &'static str)> {
        if let Some(group) = self.replica() {
            return group.list_members();
        }
        let answer =
            self.holders.fetch(RowsRequest::default(), READ_TIMEOUT).await.unwrap_or_default();
        let name = |(node, votes): (String, bool)| {
            Some((node.parse().ok()?, if votes { "voter" } else { "learner" }))
        };
        answer.voting.into_iter().filter_map(name).collect()
    }

    /// As [`RaftGroup::read_barrier`].
    ///
    /// # Errors
    /// [`GroupError`] when no leader confirms the records in time.
    pub async fn read_barrier(&self, within: Duration) -> Result<(), GroupError> {
        let request = RowsRequest { wants_barrier: true, ..RowsRequest::default() };
        match self.replica() {
            Some(group) => self.or_fetch(group.read_barrier(within).await, request, within).await,
            None => self.fetch_again(request, within).await,
        }
    }

    /// As [`RaftGroup::wait_applied`].
    pub(crate) async fn wait_applied(
        &self,
        index: u64,
        within: Duration,
    ) -> Result<(), GroupError> {
        let request = RowsRequest { index_min: index, ..RowsRequest::default() };
        match self.replica() {
            Some(group) => {
                self.or_fetch(group.wait_applied(index, within).await, request, within).await
            }
            None if !self.reader.is_replica() && self.reader.applied_index() >= index.max(1) => {
                Ok(())
            }
            None => self.fetch_again(request, within).await,
        }
    }

    /// As [`RaftGroup::ensure_fresh`].
    pub(crate) async fn ensure_fresh(
        &self,
        age_max: Duration,
        within: Duration,
    ) -> Result<(), GroupError> {
        let request = RowsRequest { wants_barrier: true, ..RowsRequest::default() };
        if let Some(group) = self.replica() {
            return self.or_fetch(group.ensure_fresh(age_max, within).await, request, within).await;
        }
        self.open().await?;
        let confirmed_at = self.last_fetch.lock().as_ref().and_then(|last| last.confirmed_at);
        if confirmed_at.is_some_and(|at| at.elapsed() <= age_max) {
            Ok(())
        } else {
            self.fetch_again(request, within).await
        }
    }

    /// Fetches if the replica has failed because the group has left meanwhile.
    async fn or_fetch(
        &self,
        local: Result<(), GroupError>,
        request: RowsRequest,
        within: Duration,
    ) -> Result<(), GroupError> {
        match local {
            Err(_) if self.replica().is_none() => self.fetch_again(request, within).await,
            local => local,
        }
    }

    /// As [`RaftGroup::propose`].
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        if let Some(group) = self.holders.groups.get_served(self.id()) {
            return group.propose(command, within).await;
        }
        let began = Instant::now();
        let mut leader = self.find_leader().await;
        loop {
            let left = within.saturating_sub(began.elapsed());
            let proposed = match &leader {
                Some(leader) => {
                    Box::pin(forward_command(
                        &self.holders.mesh,
                        self.id(),
                        leader,
                        command.clone(),
                        left,
                    ))
                    .await
                }
                None => Err(GroupError::NoLeader { group: self.id().clone() }),
            };
            // No leader means that nothing was done.
            if !matches!(proposed, Err(GroupError::NoLeader { .. }))
                || began.elapsed() > LEADER_TRANSFER_WAIT_MAX.min(within * 3 / 4)
            {
                return proposed.inspect(|done| self.holders.note_index(done.log_index));
            }
            sleep(LEADER_TRANSFER_POLL_INTERVAL).await;
            let answer = Box::pin(self.holders.fetch(RowsRequest::default(), READ_TIMEOUT)).await?;
            leader = answer.leader.parse().ok();
        }
    }

    /// Runs `read`, and again after fetching what it has lacked.
    pub(crate) async fn read<T, E: Into<Failure>>(
        &self,
        read: impl Fn(&RecordReader) -> Result<T, E>,
    ) -> Result<T, Failure> {
        self.read_until_complete(false, |reader| ready(read(&reader).map_err(Into::into))).await
    }

    /// Does the same for a read of many records. Each fetch reads ahead, and doubles what is here. So all repeats together
    /// cost about as much as the last one.
    pub(crate) async fn scan<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        scan: impl Fn(RecordReader) -> F,
    ) -> Result<T, Failure> {
        self.read_until_complete(true, scan).await
    }

    async fn read_until_complete<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        is_scan: bool,
        read: impl Fn(RecordReader) -> F,
    ) -> Result<T, Failure> {
        let mut pages = 1;
        let mut has_mixed_fetches = false;
        let mut has_begun_again = false;
        loop {
            self.open().await?;
            let mut missed = {
                let found = read(self.reader.clone()).await;
                let missed = self.reader.take_missed();
                let has_left =
                    found.is_err() && self.reader.is_replica() && self.replica().is_none();
                // The user's key may have been renewed between two fetches.
                let may_begin_again = has_mixed_fetches
                    && !has_begun_again
                    && found.as_ref().is_err_and(|failure| failure.kind == ErrorKind::Broken);
                if missed.is_empty() && !has_left && !may_begin_again {
                    return found;
                }
                missed
            };
            if missed.is_empty() && has_mixed_fetches {
                has_begun_again = true;
                self.fetch_again(RowsRequest::default(), READ_TIMEOUT).await?;
                continue;
            }
            has_mixed_fetches |= !missed.is_empty() && self.user.is_some();
            if is_scan {
                let shared = if self.user.is_some() { USER_BYTES } else { KIND_BYTES };
                for RowRange { from, to } in &mut missed {
                    *to = from.get(..shared).map(prefix_to_end).unwrap_or_default().max(to.clone());
                }
            }
            Box::pin(self.fetch_ranges(&self.reader, missed, is_scan, pages)).await?;
            pages *= if is_scan { 2 } else { 1 };
        }
    }

    /// Adds ranges to `reader`, in at most `pages` calls.
    async fn fetch_ranges(
        &self,
        reader: &RecordReader,
        mut ranges: Vec<RowRange>,
        is_scan: bool,
        pages: usize,
    ) -> Result<(), GroupError> {
        for _ in 0..pages {
            if ranges.is_empty() {
                break;
            }
            let index_min = reader.applied_index();
            let request =
                RowsRequest { ranges: ranges.clone(), index_min, is_scan, ..Default::default() };
            let answer = self
                .holders
                .fetch(request, if is_scan { SCAN_TIMEOUT } else { READ_TIMEOUT })
                .await?;
            for (wanted, got) in ranges.iter_mut().zip(&answer.ranges) {
                wanted.from.clone_from(&got.to);
            }
            ranges.retain(|range| range.from < range.to);
            reader.add_fetched(answer);
        }
        Ok(())
    }

    /// Replaces all records by newer ones. On the heap, since every request's future would otherwise carry these calls.
    fn fetch_again(
        &self,
        request: RowsRequest,
        within: Duration,
    ) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(async move {
            let fresh = RecordReader::without_records();
            let began = Instant::now();
            let list_missing = || {
                touch_records(&fresh, self.user.as_ref());
                fresh.take_missed()
            };
            let answer = self
                .holders
                .fetch(RowsRequest { ranges: list_missing(), ..request }, within)
                .await?;
            let age = answer.age_ms.map(|age_ms| Duration::from_millis(age_ms.into()));
            let confirmed_at = age.and_then(|age| began.checked_sub(age));
            let facts = FetchFacts { confirmed_at, leader: answer.leader.parse().ok() };
            fresh.add_fetched(answer);
            while let missing = list_missing()
                && !missing.is_empty()
            {
                self.fetch_ranges(&fresh, missing, false, 1).await?;
            }
            self.reader.replace_with(&fresh);
            *self.last_fetch.lock() = Some(facts);
            Ok(())
        })
    }
}
