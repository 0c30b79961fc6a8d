//! The reason why a replica does not catch up, in words for an operator.

use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_proto::failure::Failure;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::RaftGroup;

/// A leader repeats what was refused. So an older note is of no present cause.
const NOTE_AGE_MAX: Duration = Duration::from_secs(30);

/// The last thing of one kind that happened to a replica.
#[derive(Default)]
struct TimedNote(Mutex<Option<(Instant, String)>>);

impl TimedNote {
    fn set(&self, text: Option<String>) {
        *self.0.lock() = text.map(|text| (Instant::now(), text));
    }

    fn read(&self, age_max: Duration) -> Option<String> {
        let note = self.0.lock();
        note.as_ref().filter(|(at, _)| at.elapsed() < age_max).map(|(_, text)| text.clone())
    }
}

/// The notes of a replica about what its leader has sent.
#[derive(Default)]
pub(super) struct LagNotes {
    refusal: TimedNote,
    transfer: TimedNote,
}

impl RaftGroup {
    /// Notes that this replica has refused entries.
    pub(crate) fn note_refused_entries(&self, from: &NodeId, failure: &Failure) {
        self.lag
            .refusal
            .set(Some(format!("it refuses the entries of {from}: {}", failure.message)));
    }

    /// Notes how far a snapshot has arrived.
    pub(crate) fn note_snapshot_bytes(&self, from: &NodeId, received: u64, length: u64) {
        let text =
            format!("it has received {received} of {length} bytes of a snapshot from {from}");
        self.lag.transfer.set(Some(text));
    }

    /// Notes the end of a snapshot's transfer. `failure` is the reason why the snapshot was not installed.
    pub(crate) fn note_snapshot_end(&self, from: &NodeId, failure: Option<&Failure>) {
        let describe =
            |why: &Failure| format!("it refuses the snapshot of {from}: {}", why.message);
        self.lag.refusal.set(failure.map(describe));
        self.lag.transfer.set(None);
    }

    /// Returns a cause of the lag that does not pass by itself.
    pub fn find_obstacle(&self) -> Option<String> {
        let running = self.raft().metrics().borrow_watched().running_state.clone();
        // A refusal from before the last confirmation has not held the replica back.
        let age_max = self.staleness().map_or(NOTE_AGE_MAX, |age| age.min(NOTE_AGE_MAX));
        let stopped = running.err().map(|fatal| format!("its Raft has stopped: {fatal}"));
        stopped.or_else(|| self.lag.refusal.read(age_max))
    }

    /// Returns why this replica is behind.
    pub fn explain_lag(&self) -> String {
        if let Some(why) = self.find_obstacle().or_else(|| self.lag.transfer.read(NOTE_AGE_MAX)) {
            return why;
        }
        let metrics = self.raft().metrics().borrow_watched().clone();
        let applied = metrics.last_applied.map_or(0, |id| id.index);
        let logged = metrics.last_log_index.unwrap_or_default();
        match self.leader() {
            None if metrics.last_log_index.is_none() => "no leader has sent it anything yet".into(),
            None => "it knows no leader, and an election needs a majority of the voters".into(),
            Some(_) if self.is_leader() => "it leads, and no majority of the voters answers".into(),
            Some((_, leader)) if !self.mesh.is_connected(&leader) => {
                format!("its leader {leader} does not answer")
            }
            Some((_, leader)) => format!(
                "it has applied {applied} of {logged} entries, and waits for its leader {leader}"
            ),
        }
    }
}
