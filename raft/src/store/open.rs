//! The code that opens a node's applied state. The state is checked against its own hash and the last checkpoint, and
//! rebuilt if a check fails.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use parking_lot::Mutex;

use super::checkpoint::{self, CheckpointEntries};
use super::data_dir::DataDir;
use super::engine::{DatabaseTree, StateDatabase, catch_panic};
use super::error::StoreError;
use super::group::{GroupStore, generation_key, tree_name};
use super::patch::finish_all_patches;
use super::rows::STATE_KEY;
use super::state::AppliedState;
use super::view::clamp_to_group_keys;
use crate::store::log_reserve::LogReserve;

/// The options of the store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The bytes of sled's page cache.
    pub cache_bytes: u64,
    /// The room that snapshots leave to the log.
    pub log_reserve: LogReserve,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { cache_bytes: 16 << 20, log_reserve: LogReserve::default() }
    }
}

/// The result of the checks when the store was opened.
#[derive(Debug, Clone)]
pub enum StoreRecovery {
    /// All checks passed, or there was no data yet.
    Intact,
    /// A check failed. Every group starts empty and is rebuilt from its snapshot and log, as if nothing had ever been
    /// applied.
    Rebuilt {
        /// The failed check.
        why: StoreError,
        /// The directory that the old database was moved to.
        moved_to: PathBuf,
    },
}

/// The applied state of all groups of a node.
#[derive(Debug, Clone)]
pub struct StateStore {
    inner: Arc<StateStoreInner>,
}

#[derive(Debug)]
struct StateStoreInner {
    dir: DataDir,
    engine: Arc<StateDatabase>,
    groups: Mutex<BTreeMap<GroupId, GroupStore>>,
    recovery: StoreRecovery,
    checkpoint_lock: Mutex<()>,
    log_reserve: LogReserve,
}

type CheckedDatabase = (StateDatabase, BTreeMap<GroupId, (u64, AppliedState)>);

impl StateStore {
    /// Opens the store of a data directory and checks all of it. Blocks while every row is read.
    ///
    /// # Errors
    /// [`StoreError`] when the environment (rights, space) forbids it, or when no new store can be created.
    pub fn open(dir: &DataDir, options: StoreOptions) -> Result<Self, StoreError> {
        let first = checkpoint::read(&dir.checkpoint_path())
            .and_then(|entries| catch_panic(|| open_checked(dir, options.cache_bytes, &entries)));
        let (found, recovery) = match first {
            Ok(found) => (found, StoreRecovery::Intact),
            Err(why) if why.is_environmental() => return Err(why),
            Err(why) => {
                let moved_to = move_aside(dir)?;
                tracing::error!(%why, moved_to = %moved_to.display(), "the applied state is rebuilt");
                (
                    open_checked(dir, options.cache_bytes, &CheckpointEntries::new())?,
                    StoreRecovery::Rebuilt { why, moved_to },
                )
            }
        };
        let engine = Arc::new(found.0);
        let mut groups = BTreeMap::new();
        for (id, (generation, state)) in found.1 {
            groups.insert(id.clone(), GroupStore::new(id, engine.clone(), generation, state)?);
        }
        let inner = StateStoreInner {
            dir: dir.clone(),
            engine,
            groups: Mutex::new(groups),
            recovery,
            checkpoint_lock: Mutex::new(()),
            log_reserve: options.log_reserve,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the result of the checks when the store was opened.
    #[must_use]
    pub fn recovery(&self) -> &StoreRecovery {
        &self.inner.recovery
    }

    /// Returns the data directory.
    #[must_use]
    pub fn data_dir(&self) -> &DataDir {
        &self.inner.dir
    }

    /// Returns the room that snapshots leave to the log.
    pub(crate) fn log_reserve(&self) -> &LogReserve {
        &self.inner.log_reserve
    }

    /// Returns the state of one group. It is empty if the node did not have the group yet.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails.
    pub fn open_group(&self, id: &GroupId) -> Result<GroupStore, StoreError> {
        let mut groups = self.inner.groups.lock();
        if let Some(group) = groups.get(id) {
            return Ok(group.clone());
        }
        let engine = self.inner.engine.clone();
        let group = GroupStore::new(id.clone(), engine, 0, AppliedState::default())?;
        groups.insert(id.clone(), group.clone());
        Ok(group)
    }

    /// Removes a group's rows, checkpoint entry and snapshots, since the node has left it. Its log is not touched.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails.
    pub fn remove_group(&self, id: &GroupId) -> Result<(), StoreError> {
        self.inner.groups.lock().remove(id);
        self.write_checkpoint()?;
        let engine = &self.inner.engine;
        let prefix = format!("{id}/");
        for name in engine.tree_names().iter().filter(|name| name.starts_with(&prefix)) {
            engine.drop_tree(name)?;
        }
        let pointer = generation_key(id);
        engine.root_tree().apply_batch(std::iter::once((pointer.as_bytes(), None)))?;
        engine.flush_durably()?;
        let snapshots = self.inner.dir.snapshots_path(id);
        match fs::remove_dir_all(&snapshots) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(StoreError::io("remove", &snapshots)(error))
            }
            _ => Ok(()),
        }
    }

    /// Makes everything durable that was applied so far, and records the position of each group. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError`] when the state could not be made durable. The old record then stays.
    pub fn write_checkpoint(&self) -> Result<(), StoreError> {
        let _one = self.inner.checkpoint_lock.lock();
        // The positions are taken first. So the flushed state is at least as new as they say.
        let groups: Vec<GroupStore> = self.inner.groups.lock().values().cloned().collect();
        let entries = groups
            .iter()
            .filter_map(|group| {
                Some((group.id().clone(), checkpoint::state_to_entry(&group.applied_state())?))
            })
            .collect();
        self.inner.engine.flush_durably()?;
        checkpoint::write(&self.inner.dir.checkpoint_path(), &entries)
    }
}

fn open_checked(
    dir: &DataDir,
    cache_bytes: u64,
    entries: &CheckpointEntries,
) -> Result<CheckedDatabase, StoreError> {
    let engine = StateDatabase::open(&dir.state_path(), cache_bytes)?;
    if !entries.is_empty() && !engine.was_recovered() {
        return Err(damaged_error(
            "the database",
            "it is empty, and was not at the checkpoint".to_owned(),
        ));
    }
    finish_all_patches(&engine)?;
    let found = check_trees(&engine, entries)?;
    Ok((engine, found))
}

fn check_trees(
    engine: &StateDatabase,
    entries: &CheckpointEntries,
) -> Result<BTreeMap<GroupId, (u64, AppliedState)>, StoreError> {
    let mut found = BTreeMap::new();
    for name in engine.tree_names() {
        let (id, generation) = parse_tree_name(&name)?;
        if generation == read_generation(engine, &id)? {
            let state = check_tree(&name, &engine.open_tree(&name)?)?;
            found.insert(id, (generation, state));
        } else {
            // The process ended while a snapshot was being installed, or just after it had taken over.
            engine.drop_tree(&name)?;
        }
    }
    for (id, entry) in entries {
        let state = found.get(id).map(|(_, state)| state);
        let at = state.and_then(|s| s.last_applied);
        let same = at == Some(entry.last_applied);
        if at < Some(entry.last_applied) || (same && state.map(|s| s.hash) != Some(entry.hash)) {
            let why = format!("it is at {at:?}, the checkpoint at {:?}", entry.last_applied);
            return Err(damaged_error(&id.to_string(), why));
        }
    }
    Ok(found)
}

fn parse_tree_name(name: &str) -> Result<(GroupId, u64), StoreError> {
    let parts = name
        .rsplit_once('/')
        .and_then(|(id, generation)| Some((id.parse().ok()?, generation.parse().ok()?)));
    parts
        .filter(|(id, generation)| tree_name(id, *generation) == name)
        .ok_or_else(|| damaged_error("the database", "a tree belongs to no group".to_owned()))
}

fn read_generation(engine: &StateDatabase, id: &GroupId) -> Result<u64, StoreError> {
    let Some(value) = engine.root_tree().get(generation_key(id).as_bytes())? else { return Ok(0) };
    let bytes = value.as_ref().try_into();
    bytes
        .map(u64::from_be_bytes)
        .map_err(|_| damaged_error(&id.to_string(), "invalid generation".to_owned()))
}

/// Reads the whole tree, and compares its hash with the one that each batch stores.
fn check_tree(name: &str, tree: &DatabaseTree) -> Result<AppliedState, StoreError> {
    let state = tree.get(STATE_KEY)?.map(AppliedState::decode).transpose()?.unwrap_or_default();
    let mut found = AppliedState::default();
    if let Some(range) = clamp_to_group_keys((Bound::Unbounded, Bound::Unbounded)) {
        for row in tree.range(range) {
            let row = row?;
            found.hash.add(&row.key, &row.value);
            found.rows += 1;
        }
    }
    if (found.hash, found.rows) != (state.hash, state.rows) {
        let why = format!(
            "{} rows with hash {}, where {} with {} were written",
            found.rows, found.hash, state.rows, state.hash
        );
        return Err(damaged_error(name, why));
    }
    Ok(state)
}

fn damaged_error(what: &str, why: String) -> StoreError {
    StoreError::Damaged { what: what.to_owned(), why }
}

/// Moves the database aside and clears the checkpoint. An older database that was moved aside is removed.
fn move_aside(dir: &DataDir) -> Result<PathBuf, StoreError> {
    let (state, aside) = (dir.state_path(), dir.path().join("state.damaged"));
    if aside.exists() {
        fs::remove_dir_all(&aside).map_err(StoreError::io("remove", &aside))?;
    }
    if state.exists() {
        fs::rename(&state, &aside).map_err(StoreError::io("move aside", &state))?;
    }
    checkpoint::write(&dir.checkpoint_path(), &CheckpointEntries::new())?;
    Ok(aside)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes `spoil` to the tree of a sound database, and checks why the store is then rebuilt. If `expected` is
    /// empty, the store must stay as it is.
    fn check(spoil: &[(&[u8], Option<&[u8]>)], expected: &str) {
        let scratch = tempfile::tempdir().unwrap();
        let (cluster, node) = ("c".parse().unwrap(), "n".parse().unwrap());
        let dir = DataDir::open(scratch.path(), &cluster, &node).unwrap();
        let id: GroupId = "control".parse().unwrap();
        let store = StateStore::open(&dir, StoreOptions::default()).unwrap();
        let put = |view: &mut super::super::view::StateView<'_>| {
            view.put(b"a", "1").unwrap();
            view.put(b"b", "2").unwrap();
            super::super::group::AppliedUpdate::default()
        };
        store.open_group(&id).unwrap().apply(put).unwrap();
        drop(store);
        let engine = StateDatabase::open(&dir.state_path(), 1 << 20).unwrap();
        engine.open_tree(&tree_name(&id, 0)).unwrap().apply_batch(spoil.iter().copied()).unwrap();
        drop(engine);
        let why = match StateStore::open(&dir, StoreOptions::default()).unwrap().recovery() {
            StoreRecovery::Intact => String::new(),
            StoreRecovery::Rebuilt { why, .. } => why.to_string(),
        };
        assert!(why.contains(expected) && why.is_empty() == expected.is_empty(), "{why}");
    }

    #[test]
    fn a_row_changed_added_or_lost_is_noticed() {
        check(&[], "");
        check(&[(b"a", Some(b"3"))], "2 rows with hash");
        check(&[(b"c", Some(b"3"))], "3 rows with hash");
        check(&[(b"a", None)], "1 rows with hash");
        check(&[(STATE_KEY, None)], "where 0 with");
    }

    /// A lock that is still held is no damage. The store waits for it and rebuilds nothing.
    #[test]
    fn a_database_that_still_ends_is_waited_for() {
        let scratch = tempfile::tempdir().unwrap();
        let (cluster, node) = ("c".parse().unwrap(), "n".parse().unwrap());
        let dir = DataDir::open(scratch.path(), &cluster, &node).unwrap();
        drop(StateStore::open(&dir, StoreOptions::default()).unwrap());
        let held = fs::File::open(dir.state_path().join("db")).unwrap();
        held.lock().unwrap();
        let opening = std::thread::spawn({
            let dir = dir.clone();
            move || StateStore::open(&dir, StoreOptions::default()).unwrap().recovery().clone()
        });
        std::thread::sleep(std::time::Duration::from_millis(50));
        assert!(!opening.is_finished());
        drop(held);
        assert!(matches!(opening.join().unwrap(), StoreRecovery::Intact));
    }
}
