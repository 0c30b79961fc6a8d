//! A small state machine, and a group that is opened as a node opens it.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use bailiwick_raft::adapter::log_storage::GroupLog;
use bailiwick_raft::adapter::membership_guard::build_membership_check;
use bailiwick_raft::adapter::state_machine::{
    BlockingExecutor, GroupOpenError, GroupParts, GroupStateMachine,
};
use bailiwick_raft::snapshot::Snapshot;
use bailiwick_raft::store::machine::{
    CommandPosition, StateChange, StateMachine, StateReader, StateView,
};
use bailiwick_raft::store::{DataDir, StateStore, StoreError, StoreOptions};
use bailiwick_raft::types::{
    EncodedCommand, Entry, GroupMember, LogId, LogVersion, Membership, TypeConfig, Vote,
};
use bailiwick_raft::wal::{LogOptions, RealDisk, SyncMode, WriteAheadLog};
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder, StorageHelper};
use parking_lot::Mutex;

pub const GROUP: &str = "users-eu-0";

/// Commands are lines: `put KEY VALUE`, `del KEY`, `scan PREFIX AFTER LIMIT`.
#[derive(Default)]
pub struct Lines {
    /// The rows, as the reported changes add up.
    pub told: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
}

impl StateMachine for Lines {
    fn apply(&self, _: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let text = std::str::from_utf8(command).unwrap();
        let words: Vec<&str> = text.split(' ').collect();
        match words[..] {
            ["put", key, value] => match view.put(key.as_bytes(), value.as_bytes().to_vec()) {
                Ok(()) => view.get(key.as_bytes()).unwrap().to_vec(),
                Err(refusal) => refusal.to_string().into_bytes(),
            },
            ["del", key] => {
                view.delete(key.as_bytes());
                Vec::new()
            }
            ["scan", prefix, after, limit] => {
                let after = (!after.is_empty()).then_some(after.as_bytes());
                let rows = view.scan_prefix(prefix.as_bytes(), after, limit.parse().unwrap());
                let keys = rows.iter().map(|row| [&row.key[..], b"=", &row.value, b";"].concat());
                keys.collect::<Vec<_>>().concat()
            }
            _ => panic!("{text}"),
        }
    }

    fn on_applied(&self, change: StateChange<'_>, _: u64) -> Result<(), StoreError> {
        let mut reported = self.told.lock();
        match change {
            StateChange::Batch(rows) => {
                for (key, value) in rows {
                    match value {
                        Some(value) => reported.insert(key.to_vec(), value.to_vec()),
                        None => reported.remove(&key[..]),
                    };
                }
            }
            StateChange::FullReload(reader) => *reported = rows(reader),
        }
        Ok(())
    }
}

/// All rows of a group.
pub fn rows(reader: &StateReader) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let rows = reader.scan_prefix(b"", None, usize::MAX).unwrap();
    rows.into_iter().map(|row| (row.key.to_vec(), row.value.to_vec())).collect()
}

/// A node with one group.
pub struct Node {
    pub dir: DataDir,
    pub store: StateStore,
    pub shared_log: WriteAheadLog,
    pub log: GroupLog,
    pub machine: GroupStateMachine,
    pub lines: Arc<Lines>,
}

pub fn data_dir(path: &Path) -> DataDir {
    DataDir::open(path, &"test".parse().unwrap(), &"eu-1".parse().unwrap()).unwrap()
}

impl Node {
    pub fn open(path: &Path) -> Self {
        Self::try_open(path).unwrap()
    }

    pub fn try_open(path: &Path) -> Result<Self, GroupOpenError> {
        Self::try_open_with(path, StoreOptions::default())
    }

    pub fn try_open_with(path: &Path, options: StoreOptions) -> Result<Self, GroupOpenError> {
        let dir = data_dir(path);
        let disk = Arc::new(RealDisk { sync_mode: SyncMode::Skipped });
        let shared_log =
            WriteAheadLog::open(disk, &dir.log_path(), dir.id(), LogOptions::default()).unwrap();
        let check = build_membership_check(GROUP.parse().unwrap(), LogVersion::NEWEST);
        let log = GroupLog::new(shared_log.clone(), GROUP.parse().unwrap(), check.clone());
        let store = StateStore::open(&dir, options).unwrap();
        let lines = Arc::new(Lines::default());
        let machine = lines.clone();
        let offload = BlockingExecutor::Pool;
        let parts = GroupParts {
            store: store.clone(),
            machine,
            membership_check: check,
            blocking_executor: offload,
        };
        let machine = GroupStateMachine::open(parts, &log)?;
        Ok(Self { dir, store, shared_log, log, machine, lines })
    }

    /// Writes commands to the log and applies them, as a group of one would.
    pub async fn run(&mut self, commands: impl IntoIterator<Item = String>) {
        let last = self.log.get_log_state().await.unwrap().last_log_id;
        let next = last.map_or(0, |id| id.index + 1);
        let entries: Vec<Entry> = (next..).zip(commands).map(|(i, c)| command(i, &c)).collect();
        self.log.blocking_append(entries.clone()).await.unwrap();
        let committed = entries.last().map(|entry| entry.log_id);
        self.log.save_committed(committed).await.unwrap();
        // The committed position is saved without waiting for the disk. Saving a vote waits for the vote and all
        // before it.
        let vote = self.log.read_vote().await.unwrap().unwrap_or_else(|| Vote::new(1, 1));
        self.log.save_vote(&vote).await.unwrap();
        self.apply(entries).await;
    }

    pub async fn apply(&mut self, entries: Vec<Entry>) {
        let items = entries.into_iter().map(|entry| Ok((entry, None)));
        self.machine.apply(futures::stream::iter(items)).await.unwrap();
    }

    /// Brings the state up to date from snapshot and log, as openraft does when it starts.
    pub async fn recover(&mut self) {
        StorageHelper::<TypeConfig, _, _>::new(&mut self.log, &mut self.machine)
            .with_id(1)
            .get_initial_state()
            .await
            .unwrap();
    }

    pub async fn build_snapshot(&mut self) -> Snapshot {
        self.machine.get_snapshot_builder().await.build_snapshot().await.unwrap()
    }

    /// Builds a snapshot and purges the log up to it.
    pub async fn compact(&mut self) {
        let snapshot = self.build_snapshot().await;
        self.log.purge(snapshot.meta.last_log_id.unwrap()).await.unwrap();
    }

    pub fn rows(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        rows(&self.machine.reader())
    }

    /// Everything that must be equal after a rebuild.
    pub fn summary(&self) -> (BTreeMap<Vec<u8>, Vec<u8>>, String) {
        assert_eq!(self.rows(), *self.lines.told.lock(), "memory has fallen behind");
        let state = self.machine.reader().applied_state();
        assert_eq!(*self.machine.reader().watch_applied_index().borrow(), state.applied_index());
        (self.rows(), format!("{state:?}"))
    }
}

pub fn command(index: u64, text: &str) -> Entry {
    let payload = EntryPayload::Normal(EncodedCommand::new(text.as_bytes().to_vec()));
    Entry { log_id: LogId::new_term_index(1, index), payload }
}

pub fn member(domain: &str) -> GroupMember {
    GroupMember {
        name: "a-node".parse().unwrap(),
        domain: domain.parse().unwrap(),
        region: "a-region".parse().unwrap(),
        log_version: LogVersion::NEWEST,
    }
}

/// A group whose members stand in these domains.
pub fn membership(domains: &[&str]) -> Membership {
    let nodes: BTreeMap<u64, GroupMember> = (1..).zip(domains.iter().map(|d| member(d))).collect();
    Membership::new(vec![[1].into()], nodes).unwrap()
}

/// Copies a directory as a killed process would leave it.
pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target)
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Streams a snapshot to another node and installs it there.
pub async fn send(snapshot: &Snapshot, to: &mut Node) {
    let mut receiver = to.machine.receive_snapshot(snapshot.snapshot.length).unwrap();
    let mut reader = snapshot.snapshot.reader();
    let mut buffer = vec![0; 777];
    loop {
        let read = reader.read(&mut buffer).unwrap();
        if read == 0 {
            break;
        }
        receiver.write(&buffer[..read]).unwrap();
    }
    let file = receiver.finish(snapshot.snapshot.sha256).unwrap();
    to.machine.install_snapshot(&snapshot.meta, file).await.unwrap();
}
