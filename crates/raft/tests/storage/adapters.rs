//! A test of a group with one member under openraft: it starts, answers commands, and is restarted.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_raft::adapter::{Raft, config};
use bailiwick_raft::snapshot::{Snapshot, SnapshotFile};
use bailiwick_raft::store::StoreOptions;
use bailiwick_raft::store::log_reserve::LogReserve;
use bailiwick_raft::types::{EncodedCommand, GroupMember, LogVersion, TypeConfig, Vote};
use futures::future::join_all;
use openraft::Config;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::support::state::Node;

/// A network without any other member.
struct Alone;

fn nobody() -> Unreachable<TypeConfig> {
    Unreachable::from_string("there is no other member")
}

impl RaftNetworkFactory<TypeConfig> for Alone {
    type Network = Self;

    async fn new_client(&mut self, _: u64, _: &GroupMember) -> Self {
        Self
    }
}

impl RaftNetworkV2<TypeConfig> for Alone {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        Err(nobody().into())
    }

    async fn vote(
        &mut self,
        _: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        Err(nobody().into())
    }

    async fn full_snapshot(
        &mut self,
        _: Vote,
        _: Snapshot,
        _: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        Err(StreamingError::Unreachable(nobody()))
    }

    async fn transfer_leader(
        &mut self,
        _: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        Err(nobody().into())
    }
}

async fn start(node: &Node) -> Raft {
    let config = Config {
        heartbeat_interval: 20,
        election_timeout_min: 50,
        election_timeout_max: 100,
        max_in_snapshot_log_to_keep: 300 / config::KEPT_ENTRIES_DIVISOR,
        ..config::build_raft_config(&GroupId::Catalog(0), 300).unwrap()
    };
    let config = Arc::new(config.validate().unwrap());
    let id = node.dir.raft_id();
    Raft::new(id, config, Alone, node.log.clone(), node.machine.clone()).await.unwrap()
}

/// Waits until the last task of a stopped group has released the data directory.
async fn released(path: &Path) {
    use bailiwick_raft::store::DataDir;
    let cluster = "test".parse().unwrap();
    let node = "eu-1".parse().unwrap();
    let free = async {
        while DataDir::open(path, &cluster, &node).is_err() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), free).await.unwrap();
}

/// The rows of the node when one of its lives ended, and the term in which it led.
struct Life {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    term: u64,
}

/// Waits until a snapshot was built or declined.
async fn snapshot_tried(node: &Node, raft: &Raft) {
    let tried = async {
        while node.machine.declined_snapshots() == 0
            && raft.metrics().borrow_watched().snapshot.is_none()
        {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), tried).await.unwrap();
}

/// Runs one life of the node. It starts with `before` rows and writes 400 more. After 300 there is a snapshot.
async fn live(path: &Path, life: u64, before: usize) -> Life {
    live_with(StoreOptions::default(), path, life, before).await
}

async fn live_with(options: StoreOptions, path: &Path, life: u64, before: usize) -> Life {
    let node = Node::try_open_with(path, options).unwrap();
    let raft = start(&node).await;
    if life == 0 {
        let member = GroupMember {
            name: "eu-1".parse().unwrap(),
            domain: "eu".parse().unwrap(),
            region: "eu-west".parse().unwrap(),
            log_version: LogVersion::NEWEST,
        };
        raft.initialize(BTreeMap::from([(node.dir.raft_id(), member)])).await.unwrap();
    }
    let leads = raft.wait(None).current_leader(node.dir.raft_id(), "it leads").await;
    let term = leads.unwrap().current_term;
    let write = |i: u64| {
        let raft = raft.clone();
        async move {
            let text = format!("put life-{life}-{i} {i}");
            let command = EncodedCommand::new(text.into_bytes());
            let answer = raft.client_write(command).await.unwrap();
            assert_eq!(answer.response().as_bytes(), i.to_string().as_bytes());
            answer.log_id().index
        }
    };
    let indexes = join_all((0..400).map(write)).await;
    // A read that waits for its write finds it.
    let last = indexes.into_iter().max().unwrap();
    node.machine.reader().watch_applied_index().wait_for(|applied| *applied >= last).await.unwrap();
    let rows = node.rows();
    assert_eq!(rows.len(), before + 400);
    snapshot_tried(&node, &raft).await;
    raft.shutdown().await.unwrap();
    drop((raft, node));
    released(path).await;
    Life { rows, term }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_of_one_keeps_what_it_answered_over_restarts() {
    let scratch = tempfile::tempdir().unwrap();
    let mut before = Life { rows: BTreeMap::new(), term: 0 };
    for life in 0..3 {
        let now = live(scratch.path(), life, before.rows.len()).await;
        let kept = |(key, value)| now.rows.get(key) == Some(value);
        assert!(before.rows.iter().all(kept), "life {life}");
        // The leader's log may have lost entries that stand in other logs. In its old term it could reuse their
        // positions.
        assert!(now.term > before.term, "life {life} leads in term {} again", now.term);
        before = now;
        if life == 1 {
            std::fs::remove_dir_all(scratch.path().join("state")).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_room_for_a_snapshot_goes_on_over_restarts() {
    let scratch = tempfile::tempdir().unwrap();
    let mut rows = 0;
    for (life, free_bytes_min) in [(0, u64::MAX), (1, u64::MAX), (2, 0)] {
        let log_reserve = LogReserve::new(free_bytes_min);
        let options = StoreOptions { log_reserve, ..StoreOptions::default() };
        rows = live_with(options, scratch.path(), life, rows).await.rows.len();
        let snapshots = std::fs::read_dir(scratch.path().join("snapshots/users-eu-0")).unwrap();
        assert_eq!(snapshots.count() > 0, free_bytes_min == 0, "life {life}");
    }
}

/// A leader may apply entries that are not yet durable on its own disk. Here a power cut keeps all rows and loses the
/// end of the log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_are_ahead_of_the_log_are_not_believed() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("node");
    let kept = scratch.path().join("before");
    let first = live(&path, 0, 0).await;
    copy(&path, &kept);
    live(&path, 1, first.rows.len()).await;
    for folder in ["log", "snapshots"] {
        std::fs::remove_dir_all(path.join(folder)).unwrap();
        copy(&kept.join(folder), &path.join(folder));
    }
    let now = live(&path, 2, first.rows.len()).await;
    assert!(now.rows.keys().all(|key| !key.starts_with(b"life-1")));
    let kept = |(key, value)| now.rows.get(key) == Some(value);
    assert!(first.rows.iter().all(kept));
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to)
        } else {
            std::fs::copy(entry.path(), to).map(drop).unwrap()
        }
    }
}
