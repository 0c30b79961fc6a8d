//! openraft's log storage: one group's part of the shared write-ahead log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::GroupId;
use openraft::entry::RaftPayload;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use crate::adapter::membership_guard::{MembershipCheck, refusal_to_io_error};
use crate::types::codec::Encode;
use crate::types::{Entry, LogId, TypeConfig, Vote};
use crate::wal::{DurabilityCallback, LogEntry, LogError, LogPosition, WriteAheadLog};

/// The most bytes of entries in one replication request. Only a request with a single entry may have more.
const REPLICATION_BYTES_MAX: usize = 1 << 20;

/// The log of one group. Clones share it.
#[derive(Clone)]
pub struct GroupLog {
    log: WriteAheadLog,
    group: GroupId,
    name: Arc<str>,
    membership_check: MembershipCheck,
}

impl Debug for GroupLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupLog({})", self.group)
    }
}

fn position_to_log_id(at: LogPosition) -> LogId {
    LogId::new_term_index(at.term, at.index)
}

fn log_id_to_position(id: &LogId) -> LogPosition {
    LogPosition { term: id.leader_id.term, index: id.index }
}

fn bounds_to_range(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

/// Creates a callback, and a future that waits for its call.
fn durability_channel() -> (DurabilityCallback, impl Future<Output = Result<(), LogError>>) {
    let (sender, receiver) = oneshot::channel();
    let done: DurabilityCallback = Box::new(move |outcome| {
        // If the group was shut down meanwhile, nothing waits for the outcome.
        let _ = sender.send(outcome);
    });
    (done, async move { receiver.await.unwrap_or(Err(LogError::Closed)) })
}

impl GroupLog {
    /// Creates the part of `group` in the node's log. `membership_check` says which memberships may be written.
    pub fn new(log: WriteAheadLog, group: GroupId, membership_check: MembershipCheck) -> Self {
        let name = group.to_string().into();
        Self { log, group, name, membership_check }
    }

    pub fn group(&self) -> &GroupId {
        &self.group
    }

    /// Whether the log has neither a vote nor an entry of the group, not even a purged one. Returns `false` also if the
    /// log has failed.
    pub fn is_empty(&self) -> bool {
        let log = &self.log;
        let name = &self.name;
        let found = (log.vote(name), log.last_position(name), log.last_purged(name));
        matches!(found, (Ok(None), Ok(None), Ok(None)))
    }

    /// Returns the last entry that was purged. Returns `None` also if the log has failed.
    pub fn last_purged_log_id(&self) -> Option<LogId> {
        self.log.last_purged(&self.name).ok().flatten().map(position_to_log_id)
    }

    /// Returns the last entry, or the last purged one if there is no other. Returns `None` also if the log has
    /// failed.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.log
            .last_position(&self.name)
            .ok()
            .flatten()
            .map(position_to_log_id)
            .max(self.last_purged_log_id())
    }

    /// Removes the group from the log, durably. This is only for a member that has left the group for good.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub async fn remove_group(&self) -> Result<(), LogError> {
        let (done, durable) = durability_channel();
        self.log.remove_group(&self.name, done)?;
        durable.await
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let entries = self.log.read(&self.name, range, bytes_max)?;
        entries.into_iter().map(|entry| Ok(Entry::decode(entry.body)?)).collect()
    }

    /// Encodes an entry. If it names a member that placement forbids, it is refused before anything is written.
    fn check_and_encode(&self, entry: &Entry) -> io::Result<LogEntry> {
        if let Some(membership) = entry.payload.get_membership()
            && !injected_bug!(AdmitAbroad)
        {
            (self.membership_check)(&membership).map_err(refusal_to_io_error)?;
        }
        Ok(LogEntry { at: log_id_to_position(&entry.log_id), body: entry.encode() })
    }
}

impl RaftLogReader<TypeConfig> for GroupLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(bounds_to_range(&range), usize::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read(start..end, REPLICATION_BYTES_MAX)?;
        // A purge may overtake a stream. Raft would send the later entries as if they began at `start`.
        let is_whole = entries.first().is_some_and(|first| first.log_id.index == start);
        Ok(if is_whole { entries } else { Vec::new() })
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.log.vote(&self.name)?;
        Ok(vote.map(Vote::decode).transpose()?)
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        Ok(LogState {
            last_purged_log_id: self.log.last_purged(&self.name)?.map(position_to_log_id),
            last_log_id: self.log.last_position(&self.name)?.map(position_to_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (done, durable) = durability_channel();
        self.log.save_vote(&self.name, vote.encode(), done)?;
        Ok(durable.await?)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.log.save_committed(&self.name, committed.as_ref().map(log_id_to_position))?)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.last_committed(&self.name)?.map(position_to_log_id))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<LogEntry> = entries
            .into_iter()
            .map(|entry| self.check_and_encode(&entry))
            .collect::<Result<_, _>>()?;
        let bytes = entries.iter().map(|entry| entry.body.len()).sum();
        let permit = self.log.reserve_queue_bytes(bytes).await?;
        let done: DurabilityCallback = Box::new(move |outcome| {
            drop(permit);
            callback.io_completed(outcome.map_err(Into::into));
        });
        Ok(self.log.append(&self.name, entries, done)?)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |last| last.index + 1);
        let (done, durable) = durability_channel();
        self.log.truncate(&self.name, from, done)?;
        Ok(durable.await?)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let (done, durable) = durability_channel();
        self.log.purge(&self.name, log_id_to_position(&upto), done)?;
        Ok(durable.await?)
    }
}
