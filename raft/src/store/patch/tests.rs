use std::collections::BTreeMap;
use std::path::Path;

use proptest::prelude::*;

use super::*;
use crate::store::group::tree_name;
use crate::store::{DataDir, GroupStore, StateStore, StoreOptions, StoreRecovery};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

const TREE: &str = "control/0";

/// Returns the rows `from..to`. Every hundredth has the value `edition`.
fn numbered_rows(from: u32, to: u32, edition: &str) -> Rows {
    let value = |n: u32| if n.is_multiple_of(100) { edition } else { "same" };
    (from..to).map(|n| (format!("row-{n:05}").into(), value(n).into())).collect()
}

fn stream(rows: &Rows) -> impl Iterator<Item = Result<KeyValue, StoreError>> {
    rows.clone()
        .into_iter()
        .map(|(key, value)| Ok(KeyValue { key: key.into(), value: value.into() }))
}

fn collect(rows: Vec<KeyValue>) -> Rows {
    rows.into_iter().map(|row| (row.key.into(), row.value.into())).collect()
}

fn state_of(rows: &Rows) -> AppliedState {
    let mut state = AppliedState::default();
    for row in stream(rows).flatten() {
        update_hash_and_count(&mut state, &row.key, None, Some(&row.value));
    }
    state
}

fn data_dir(path: &Path) -> DataDir {
    DataDir::open(path, &"c".parse().unwrap(), &"n".parse().unwrap()).unwrap()
}

fn open_group(dir: &DataDir) -> GroupStore {
    let store = StateStore::open(dir, StoreOptions::default()).unwrap();
    assert!(matches!(store.recovery(), StoreRecovery::Intact), "{:?}", store.recovery());
    store.open_group(&"control".parse().unwrap()).unwrap()
}

fn install(group: &GroupStore, rows: &Rows) {
    group.replace_state(stream(rows), state_of(rows)).unwrap();
}

fn read_all(group: &GroupStore) -> Rows {
    collect(group.reader().scan_prefix(b"row", None, usize::MAX).unwrap())
}

fn open_engine(dir: &DataDir) -> StateDatabase {
    StateDatabase::open(&dir.state_path(), 1 << 20).unwrap()
}

#[test]
fn a_node_that_was_away_keeps_its_tree_and_writes_only_what_it_missed() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = data_dir(scratch.path());
    let (old, new) = (numbered_rows(0, 2000, "old"), numbered_rows(5, 2010, "new"));
    assert_eq!(find_changes(stream(&old), stream(&new)).count(), 5 + 19 + 10);
    let group = open_group(&dir);
    install(&group, &old);
    install(&group, &new);
    assert_eq!(read_all(&group), new);
    let first_loaded = tree_name(group.id(), 1);
    drop(group);
    assert_eq!(open_engine(&dir).tree_names(), [first_loaded]);
    assert_eq!(read_all(&open_group(&dir)), new);
}

/// Runs the steps of an installation that a process got to before it was killed. Returns the rows after a start.
fn restart_after(steps: impl FnOnce(&StateDatabase), old: &Rows) -> Rows {
    let scratch = tempfile::tempdir().unwrap();
    let dir = data_dir(scratch.path());
    let engine = open_engine(&dir);
    SnapshotPatch::write(&engine, TREE, stream(old), &state_of(old)).unwrap();
    finish_patch(&engine, TREE).unwrap();
    steps(&engine);
    drop(engine);
    let rows = read_all(&open_group(&dir));
    assert_eq!(open_engine(&dir).tree_names(), [TREE]);
    rows
}

#[test]
fn a_kill_leaves_the_old_state_before_the_commit_and_the_new_one_after_it() {
    let (old, new) = (numbered_rows(0, 500, "old"), numbered_rows(50, 600, "new"));
    let commit = |engine: &StateDatabase| {
        SnapshotPatch::write(engine, TREE, stream(&new), &state_of(&new)).unwrap()
    };
    let uncommitted = |engine: &StateDatabase| {
        commit(engine).0.apply_batch(std::iter::once((STATE_KEY, None))).unwrap();
    };
    assert_eq!(restart_after(uncommitted, &old), old);
    for merged_rows in [0, 1, 70, usize::MAX] {
        let merge_some = |engine: &StateDatabase| {
            let changes = commit(engine).read_changes((Bound::Unbounded, Bound::Unbounded));
            engine.open_tree(TREE).unwrap().write_each(changes.take(merged_rows)).unwrap();
        };
        assert_eq!(restart_after(merge_some, &old), new, "{merged_rows} rows were merged");
    }
}

#[test]
fn a_snapshot_with_other_rows_than_it_announces_changes_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let group = open_group(&data_dir(scratch.path()));
    let [old, wrong, new] = ["old", "wrong", "new"].map(|edition| numbered_rows(0, 500, edition));
    install(&group, &old);
    let extra = stream(&wrong).chain(stream(&numbered_rows(600, 601, "")).collect::<Vec<_>>());
    assert!(matches!(group.replace_state(extra, state_of(&new)), Err(StoreError::Damaged { .. })));
    assert_eq!(read_all(&group), old);
    install(&group, &new);
    assert_eq!(read_all(&group), new);
}

#[test]
fn a_reader_sees_one_state_or_the_other_and_never_a_mix() {
    let scratch = tempfile::tempdir().unwrap();
    let group = open_group(&data_dir(scratch.path()));
    // The last state is so much larger that it is loaded into a new tree.
    let states = [(0, 900, "a"), (300, 1100, "b"), (0, 2500, "c")]
        .map(|(from, to, edition)| numbered_rows(from, to, edition));
    install(&group, &states[0]);
    std::thread::scope(|scope| {
        let install_all =
            || [1, 0, 1, 0, 2].repeat(4).into_iter().for_each(|at| install(&group, &states[at]));
        let installer = scope.spawn(install_all);
        while !installer.is_finished() {
            assert!(states.contains(&read_all(&group)));
        }
    });
}

fn few_rows() -> impl Strategy<Value = Rows> {
    let bytes = |lengths| proptest::collection::vec(1..4_u8, lengths);
    proptest::collection::btree_map(bytes(1..3_usize), bytes(0..2_usize), 0..10)
}

#[test]
fn a_patched_tree_reads_as_the_snapshot_before_and_after_the_merge() {
    let scratch = tempfile::tempdir().unwrap();
    let engine = open_engine(&data_dir(scratch.path()));
    let tree = engine.open_tree(TREE).unwrap();
    proptest!(ProptestConfig::with_cases(40), |(rows in few_rows())| {
        let old: Vec<_> = tree.range(GROUP_KEYS).flatten().collect();
        let patch = SnapshotPatch::write(&engine, TREE, stream(&rows), &state_of(&rows)).unwrap();
        prop_assert_eq!(&collect(patch.scan_range(&tree, GROUP_KEYS, usize::MAX).unwrap()), &rows);
        for key in collect(old).keys().chain(rows.keys()) {
            prop_assert_eq!(patch.get(&tree, key).unwrap().map(Vec::from), rows.get(key).cloned());
        }
        finish_patch(&engine, TREE).unwrap();
        prop_assert_eq!(collect(tree.range(GROUP_KEYS).flatten().collect()), rows);
    });
}
