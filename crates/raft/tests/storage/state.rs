//! Tests of a group's applied state: it is rebuilt whenever a check fails, and it is equal on every replica.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bailiwick_raft::adapter::membership_guard::MembershipRefusal;
use bailiwick_raft::adapter::state_machine::GroupOpenError;
use bailiwick_raft::store::StoreOptions;
use bailiwick_raft::store::log_reserve::LogReserve;
use bailiwick_raft::types::{Entry, LogId, Membership};
use bailiwick_testseed::properties::*;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};

use crate::support::state::{Node, command, copy, member, membership, send};

/// The layer that [`a_past`] leaves.
const LAYER: &str = "state/users-eu-0/901";

fn applied_index(node: &Node) -> u64 {
    node.machine.reader().applied_state().applied_index()
}

/// Returns commands that put 300 different keys. Every seventh command deletes one.
fn commands(from: u64, count: u64) -> impl Iterator<Item = String> {
    (from..from + count).map(|i| match i % 7 {
        6 => format!("del key-{}", (i * 31) % 300),
        _ => format!("put key-{} {}", (i * 17) % 300, "x".repeat((i % 90) as usize)),
    })
}

/// Creates a node with a snapshot and a log behind it, and closes it. Returns the node's state.
async fn a_past(path: &Path) -> (BTreeMap<Vec<u8>, Vec<u8>>, String) {
    let mut node = Node::open(path);
    let members = EntryPayload::Membership(membership(&["eu", "eu"]));
    let first = Entry { log_id: LogId::new_term_index(1, 0), payload: members };
    node.log.blocking_append([first.clone()]).await.unwrap();
    node.apply(vec![first]).await;
    node.run(commands(1, 900)).await;
    node.compact().await;
    node.run(commands(901, 300)).await;
    node.store.flush().unwrap();
    node.run(commands(1201, 50)).await;
    node.machine.write_buffered_changes().await.unwrap();
    node.summary()
}

/// Damages the database of a node, and expects that the node rebuilds the same state from the rest.
async fn check_rebuilt(what: &str, spoil: impl Fn(&Path)) {
    let scratch = tempfile::tempdir().unwrap();
    let before = a_past(scratch.path()).await;
    spoil(&scratch.path().join(LAYER));
    let mut node = Node::open(scratch.path());
    assert_eq!(applied_index(&node), 900, "{what}");
    node.recover().await;
    assert_eq!(node.summary(), before, "{what}");
    node.store.flush().unwrap();
    drop(node);
    let mut node = Node::open(scratch.path());
    assert_eq!(applied_index(&node), 1250, "{what}, opened again");
    node.recover().await;
    assert_eq!(node.summary(), before, "{what}, opened again");
}

#[tokio::test]
async fn a_database_that_is_gone_empty_or_behind_is_rebuilt() {
    check_rebuilt("removed", |state| fs::remove_dir_all(state).unwrap()).await;
    check_rebuilt("emptied", |state| {
        fs::remove_dir_all(state).unwrap();
        fs::create_dir(state).unwrap();
    })
    .await;
    check_rebuilt("its file is empty", |state| fs::write(state.join("db"), b"").unwrap()).await;
    let old = tempfile::tempdir().unwrap();
    let mut node = Node::open(old.path());
    node.run(commands(0, 100)).await;
    node.store.flush().unwrap();
    drop(node);
    check_rebuilt("an old one", |state| {
        fs::remove_dir_all(state).unwrap();
        copy(&old.path().join("state/users-eu-0/0"), state);
    })
    .await;
}

#[tokio::test]
async fn a_flipped_byte_anywhere_is_never_believed() {
    let scratch = tempfile::tempdir().unwrap();
    let before = a_past(&scratch.path().join("good")).await;
    let db = fs::read(scratch.path().join("good").join(LAYER).join("db")).unwrap();
    let written: Vec<usize> = (0..db.len()).filter(|at| db[*at] != 0).collect();
    let mut rebuilt = 0;
    for nth in 0..24 {
        let at = written[nth * (written.len() - 1) / 23];
        let bad = scratch.path().join(format!("bad-{nth}"));
        copy(&scratch.path().join("good"), &bad);
        let mut bytes = db.clone();
        bytes[at] ^= 0x20;
        fs::write(bad.join(LAYER).join("db"), &bytes).unwrap();
        let mut node = Node::open(&bad);
        rebuilt += usize::from(applied_index(&node) < 1250);
        node.recover().await;
        assert_eq!(node.summary(), before, "byte {at}");
    }
    // Some bytes belong to pages that were replaced since, so a flip there does no harm. But not all do.
    assert!(rebuilt > 0, "no flip was noticed");
}

#[tokio::test]
async fn a_killed_node_applies_again_only_what_its_database_lacked() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(&scratch.path().join("alive"));
    for round in 0..30 {
        let value = round.to_string().repeat(500);
        node.run((0..50).map(|key| format!("put key-{} {value}", (key * 7 + round) % 200))).await;
        node.run([format!("del key-{round}")]).await;
    }
    let killed = scratch.path().join("killed");
    copy(node.dir.path(), &killed);
    let mut again = Node::open(&killed);
    assert!(applied_index(&again) < applied_index(&node));
    again.recover().await;
    assert_eq!(again.summary(), node.summary());

    node.store.flush().unwrap();
    let stopped = scratch.path().join("stopped");
    copy(node.dir.path(), &stopped);
    assert_eq!(Node::open(&stopped).summary(), node.summary());
}

#[tokio::test]
async fn a_killed_node_finds_all_that_was_committed() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(&scratch.path().join("alive"));
    for round in 0..5 {
        node.run(commands(round * 100, 100)).await;
        let killed = scratch.path().join(format!("killed-{round}"));
        copy(node.dir.path(), &killed);
        let mut again = Node::open(&killed);
        again.recover().await;
        assert_eq!(again.summary(), node.summary(), "round {round}");
        if round == 2 {
            node.compact().await;
        }
    }
}

#[tokio::test]
async fn a_state_that_log_and_snapshot_cannot_rebuild_must_be_fetched() {
    let scratch = tempfile::tempdir().unwrap();
    a_past(scratch.path()).await;
    fs::remove_dir_all(scratch.path().join("state")).unwrap();
    fs::remove_dir_all(scratch.path().join("snapshots")).unwrap();
    let error = Node::try_open(scratch.path()).map(|_| ()).unwrap_err();
    assert_matches!(error, GroupOpenError::MustFetch { have: 0, purged: 900, .. });
}

/// A member without its log could vote again in a term in which it has voted.
#[tokio::test]
async fn a_state_without_any_log_must_be_fetched() {
    let scratch = tempfile::tempdir().unwrap();
    a_past(scratch.path()).await;
    fs::remove_dir_all(scratch.path().join("log")).unwrap();
    let error = Node::try_open(scratch.path()).map(|_| ()).unwrap_err();
    assert_matches!(error, GroupOpenError::LogLost { have: 1250, .. });
    assert!(error.is_member_lost());
}

/// In a group with one member, no other node has the rows or votes.
#[tokio::test]
async fn the_only_member_goes_on_without_its_log() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(scratch.path());
    let id = node.dir.raft_id();
    let members = Membership::new(vec![[id].into()], BTreeMap::from([(id, member("eu"))]));
    let payload = EntryPayload::Membership(members.unwrap());
    node.apply(vec![Entry { log_id: LogId::new_term_index(1, 0), payload }]).await;
    node.run(commands(1, 20)).await;
    node.machine.write_buffered_changes().await.unwrap();
    let before = node.rows();
    drop(node);
    fs::remove_dir_all(scratch.path().join("log")).unwrap();
    assert_eq!(Node::open(scratch.path()).rows(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_built_under_applies_is_the_state_at_its_log_id() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(&scratch.path().join("busy"));
    let big: Vec<String> = (0..3000).map(|i| format!("put row-{i:05} {i}")).collect();
    node.run(big.clone()).await;
    for round in 0..3_u64 {
        let mut builder = node.machine.get_snapshot_builder().await;
        let change = |i: u64| match i % 3 {
            0 => format!("del row-{:05}", (i * 7919) % 3000),
            1 => format!("put row-{:05} changed-{i}", (i * 104_729) % 3000),
            _ => format!("put new-{i:05} {i}"),
        };
        let changes: Vec<String> = (round * 2000..(round + 1) * 2000).map(change).collect();
        let applying = async {
            for chunk in changes.chunks(40) {
                node.run(chunk.to_vec()).await;
                tokio::task::yield_now().await;
            }
        };
        let (snapshot, ()) = tokio::join!(builder.build_snapshot(), applying);
        let snapshot = snapshot.unwrap();
        let covered = snapshot.meta.last_log_id.unwrap();
        // One replica stopped at that entry, and another one received the snapshot.
        let mut stopped = Node::open(&scratch.path().join(format!("stopped-{round}")));
        let entries = node.shared_log.read("users-eu-0", 0..covered.index + 1, usize::MAX).unwrap();
        let entries =
            entries.into_iter().map(|e| bailiwick_raft::types::codec::Encode::decode(e.body));
        stopped.apply(entries.collect::<Result<_, _>>().unwrap()).await;
        let mut received = Node::open(&scratch.path().join(format!("received-{round}")));
        send(&snapshot, &mut received).await;
        assert_eq!(received.summary(), stopped.summary(), "round {round} at {covered}");
    }
}

#[tokio::test]
async fn an_installed_snapshot_replaces_what_was_there_and_survives() {
    let scratch = tempfile::tempdir().unwrap();
    let mut leader = Node::open(&scratch.path().join("leader"));
    leader.run(commands(0, 500)).await;
    let snapshot = leader.build_snapshot().await;
    let path = scratch.path().join("follower");
    let mut follower = Node::open(&path);
    follower.run(["put only-here 1".to_owned()]).await;
    send(&snapshot, &mut follower).await;
    assert_eq!(follower.summary(), leader.summary());
    leader.run(commands(500, 100)).await;
    let snapshot = leader.build_snapshot().await;
    send(&snapshot, &mut follower).await;
    assert_eq!(follower.summary(), leader.summary());
    assert_eq!(fs::read_dir(path.join("snapshots/users-eu-0")).unwrap().count(), 2);
    assert_eq!(fs::read_dir(path.join("state/users-eu-0")).unwrap().count(), 0);
    drop(follower);
    let follower = Node::open(&path);
    assert_eq!(follower.summary(), leader.summary());
}

#[tokio::test]
async fn a_snapshot_damaged_on_its_way_leaves_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let mut leader = Node::open(&scratch.path().join("leader"));
    leader.run(commands(0, 50)).await;
    let snapshot = leader.build_snapshot().await.snapshot;
    let bytes = fs::read(snapshot.path()).unwrap();
    let follower = Node::open(&scratch.path().join("follower"));
    let directory = scratch.path().join("follower/snapshots/users-eu-0");
    for at in (0..bytes.len()).step_by(97) {
        let mut bad = bytes.clone();
        bad[at] ^= 1;
        let mut receiver = follower.machine.receive_snapshot(snapshot.length).unwrap();
        receiver.write(&bad).unwrap();
        assert!(receiver.finish(snapshot.sha256).is_err(), "flip at {at}");
    }
    let mut receiver = follower.machine.receive_snapshot(snapshot.length).unwrap();
    receiver.write(&bytes[..bytes.len() - 1]).unwrap();
    assert!(receiver.finish(snapshot.sha256).is_err(), "a byte is missing");
    let mut receiver = follower.machine.receive_snapshot(snapshot.length - 1).unwrap();
    assert!(receiver.write(&bytes).is_err(), "a byte too many");
    drop(receiver);
    assert_eq!(fs::read_dir(directory).unwrap().count(), 0);
}

/// openraft ignores a snapshot that is no newer than what the member has.
#[tokio::test]
async fn a_received_snapshot_that_nobody_installs_leaves_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let mut leader = Node::open(&scratch.path().join("leader"));
    leader.run(commands(0, 50)).await;
    let snapshot = leader.build_snapshot().await.snapshot;
    let follower = Node::open(&scratch.path().join("follower"));
    let files = || fs::read_dir(scratch.path().join("follower/snapshots/users-eu-0")).unwrap();
    let mut receiver = follower.machine.receive_snapshot(snapshot.length).unwrap();
    receiver.write(&fs::read(snapshot.path()).unwrap()).unwrap();
    let received = receiver.finish(snapshot.sha256).unwrap();
    assert_eq!(files().count(), 1);
    drop(received);
    assert_eq!(files().count(), 0);
}

#[tokio::test]
async fn without_room_no_snapshot_is_begun_or_received() {
    let scratch = tempfile::tempdir().unwrap();
    let log_reserve = LogReserve::new(u64::MAX);
    let options = StoreOptions { log_reserve, ..StoreOptions::default() };
    let mut node = Node::try_open_with(scratch.path(), options).unwrap();
    node.run(commands(0, 50)).await;
    assert!(node.machine.try_create_snapshot_builder(false).await.is_none());
    assert!(node.machine.receive_snapshot(1000).is_err());
    assert_eq!(node.machine.declined_snapshots(), 2);
    // Raft can't do without this one.
    let mut builder = node.machine.try_create_snapshot_builder(true).await.unwrap();
    assert!(builder.build_snapshot().await.unwrap().meta.last_log_id.is_some());
}

/// An error here would end the group, and the node with it.
#[tokio::test]
async fn a_snapshot_that_fails_half_way_counts_as_an_old_one() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(scratch.path());
    node.run(commands(0, 50)).await;
    let mut builder = node.machine.try_create_snapshot_builder(false).await.unwrap();
    fs::remove_dir_all(scratch.path().join("snapshots/users-eu-0")).unwrap();
    assert_eq!(builder.build_snapshot().await.unwrap().meta.last_log_id, None);
    assert_eq!(node.machine.declined_snapshots(), 1);

    // Its rows stay frozen, also over a restart, and the next snapshot takes them.
    node.run(commands(50, 50)).await;
    node.machine.write_buffered_changes().await.unwrap();
    let before = node.summary();
    drop((builder, node));
    let mut node = Node::open(scratch.path());
    assert_eq!(node.summary(), before);
    for covered in [49, 99] {
        assert_eq!(node.build_snapshot().await.meta.last_log_id.unwrap().index, covered);
        assert_eq!(node.summary(), before);
    }
}

#[tokio::test]
async fn a_flipped_byte_in_the_snapshot_is_never_served_and_the_next_start_sets_the_file_aside() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(scratch.path());
    node.run(commands(0, 900)).await;
    let path = node.build_snapshot().await.snapshot.path().to_owned();
    let before = node.summary();
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert!(node.machine.reader().scan_prefix(b"", None, usize::MAX).is_err());
    drop(node);
    let mut node = Node::open(scratch.path());
    node.recover().await;
    assert_eq!(node.summary(), before);
    assert_eq!(node.dir.list_leftovers(), [path.with_extension("damaged")]);
}

fn count_files_with(dir: &Path, word: &[u8]) -> usize {
    let count = |path: std::path::PathBuf| {
        if path.is_dir() {
            count_files_with(&path, word)
        } else {
            fs::read(path).unwrap().windows(word.len()).any(|it| it == word).into()
        }
    };
    fs::read_dir(dir).unwrap().map(|entry| count(entry.unwrap().path())).sum()
}

#[tokio::test]
async fn after_a_snapshot_and_a_rewrite_no_file_has_a_deleted_row() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(scratch.path());
    node.run(["put a secret".to_owned()]).await;
    node.compact().await;
    node.run(["put b secret".to_owned()]).await;
    node.machine.write_buffered_changes().await.unwrap();
    node.run(["del a", "del b"].map(String::from)).await;
    node.store.flush().unwrap();
    assert_eq!(count_files_with(scratch.path(), b"secret"), 3, "log, sled and snapshot");
    node.compact().await;
    node.run(commands(0, 20)).await;
    node.shared_log.begin_rewrite().unwrap();
    while node.shared_log.is_rewriting() {
        tokio::task::yield_now().await;
    }
    assert_eq!(count_files_with(scratch.path(), b"secret"), 0);
    let before = node.summary();
    drop(node);
    fs::remove_dir_all(scratch.path().join("state")).unwrap();
    let mut node = Node::open(scratch.path());
    node.recover().await;
    assert_eq!(node.summary(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_finds_all_rows_while_a_snapshot_takes_over() {
    let scratch = tempfile::tempdir().unwrap();
    let mut leader = Node::open(&scratch.path().join("leader"));
    leader.run((0..3000).map(|i| format!("put row-{i} {i}"))).await;
    let snapshot = leader.build_snapshot().await;
    let mut follower = Node::open(&scratch.path().join("follower"));
    send(&snapshot, &mut follower).await;
    let reader = follower.machine.reader();
    let done = Arc::new(AtomicBool::new(false));
    let reading = std::thread::spawn({
        let done = done.clone();
        move || {
            while !done.load(Ordering::Relaxed) {
                assert_eq!(reader.scan_prefix(b"row", None, usize::MAX).unwrap().len(), 3000);
            }
        }
    });
    for _ in 0..10 {
        send(&snapshot, &mut follower).await;
    }
    done.store(true, Ordering::Relaxed);
    reading.join().unwrap();
}

#[tokio::test]
async fn members_abroad_are_refused_before_anything_is_written() {
    let scratch = tempfile::tempdir().unwrap();
    let mut node = Node::open(scratch.path());
    node.run(commands(0, 3)).await;
    let before = node.log.get_log_state().await.unwrap();
    let payload = EntryPayload::Membership(membership(&["eu", "us"]));
    let abroad = Entry { log_id: LogId::new_term_index(1, 4), payload };
    let error = node.log.blocking_append([command(3, "del a"), abroad]).await.unwrap_err();
    assert!(error.to_string().contains("a-node stands in us"), "{error}");
    assert_eq!(node.log.get_log_state().await.unwrap(), before);

    let snapshot = node.build_snapshot().await;
    let mut meta = snapshot.meta.clone();
    meta.last_membership =
        bailiwick_raft::types::StoredMembership::new(meta.last_log_id, membership(&["us"]));
    let error = node.machine.install_snapshot(&meta, snapshot.snapshot).await.unwrap_err();
    let refusal = error.get_ref().and_then(|e| e.downcast_ref::<MembershipRefusal>()).unwrap();
    let MembershipRefusal::Placement(refusal) = refusal else { panic!("{refusal}") };
    assert_eq!(refusal.found.as_str(), "us");
}

#[tokio::test]
async fn a_group_that_was_left_leaves_nothing_behind() {
    let scratch = tempfile::tempdir().unwrap();
    a_past(scratch.path()).await;
    let node = Node::open(scratch.path());
    node.log.remove_group().await.unwrap();
    node.store.remove_group(node.log.group()).unwrap();
    drop(node);
    let node = Node::open(scratch.path());
    assert!(node.rows().is_empty() && node.log.last_purged_log_id().is_none());
    assert_eq!(
        node.machine.reader().applied_state(),
        bailiwick_raft::store::state::AppliedState::default()
    );
}

fn line() -> impl Strategy<Value = String> {
    let key = "[ab]{1,3}";
    prop_oneof![
        5 => (key, "[x-z]{0,4}").prop_map(|(k, v)| format!("put {k} {v}")),
        2 => key.prop_map(|k| format!("del {k}")),
        3 => ("[ab]{0,2}", "[ab]{0,3}", 0_usize..6).prop_map(|(p, a, n)| format!("scan {p} {a} {n}")),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// Outcomes and hash depend neither on the batches nor on snapshots between them. The rows equal those of a map.
    #[test]
    fn replicas_that_apply_the_same_entries_are_alike(
        lines in prop::collection::vec(line(), 1..120), cut in 1_usize..50,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let scratch = tempfile::tempdir().unwrap();
        let entries: Vec<Entry> = (0..).zip(&lines).map(|(i, l)| command(i, l)).collect();
        let mut one = Node::open(&scratch.path().join("one"));
        let mut other = Node::open(&scratch.path().join("other"));
        runtime.block_on(async {
            one.apply(entries.clone()).await;
            for chunk in entries.chunks(cut) {
                other.build_snapshot().await;
                other.apply(chunk.to_vec()).await;
            }
        });
        prop_assert_eq!(one.summary(), other.summary());
        let mut map = BTreeMap::new();
        for line in &lines {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["put", k, v] => drop(map.insert(k.as_bytes().to_vec(), v.as_bytes().to_vec())),
                ["del", k] => drop(map.remove(k.as_bytes())),
                _ => {}
            }
        }
        prop_assert_eq!(one.rows(), map);
    }
}
