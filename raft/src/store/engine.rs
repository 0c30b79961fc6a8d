//! The database under the applied state. No other file names sled.
//!
//! The rest of the store relies on these facts about sled 0.34.7:
//! - `flush` ends in `sync_file_range`, which does not promise durability. So [`StateDatabase::flush_durably`] adds
//!   an fdatasync of sled's `db` file.
//! - A page of more than a quarter of a segment is written to a file of its own, which is never synced. A page holds
//!   up to 19 rows side by side. So the segments are large enough for a page of the largest rows.
//! - Iterators are not snapshots.
//! - Dropping a tree takes quadratic time: each freed page is compared with all free pages.
//! - The pages that a batch replaces are freed only by later calls. So large batches in a row fill the memory.
//! - Opening a damaged directory may panic.
//! - A dropped database may hold its lock for a moment longer, since its threads end by themselves.

use std::fs::{File, TryLockError};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bailiwick_base::durable;
use bytes::Bytes;

use super::error::StoreError;
use super::rows::KeyValue;
use super::view::{KeyRange, RowChange};

/// The longest wait for a dropped database to release its lock.
const LOCK_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The bytes of a segment. 19 rows of the greatest length have 1.2 MiB, and a quarter of a segment is 2 MiB.
const SEGMENT_BYTES: usize = 8 << 20;

/// The bytes of a segment in databases of the first release. sled can't change them. Such a database keeps them until
/// it is rebuilt, for example after a power cut that emptied one of those files.
const FIRST_SEGMENT_BYTES: usize = 512 << 10;

/// A database with its trees.
#[derive(Debug)]
pub(crate) struct StateDatabase {
    db: sled::Db,
    file: File,
    path: PathBuf,
}

/// One tree of the database.
#[derive(Debug, Clone)]
pub(crate) struct DatabaseTree(sled::Tree);

fn convert_sled_error(what: &'static str) -> impl Fn(sled::Error) -> StoreError {
    move |error| match error {
        sled::Error::Io(source) => {
            StoreError::Io { what, path: PathBuf::from("the database"), source: Arc::new(source) }
        }
        other => StoreError::Database { what, why: other.to_string() },
    }
}

fn ivec_to_bytes(value: &sled::IVec) -> Bytes {
    Bytes::copy_from_slice(value)
}

/// Runs `open`, and turns a panic into an error. sled 0.34 panics on some damage. This catches such a panic only
/// while a directory is opened and read for the first time.
pub(crate) fn catch_panic<T>(
    open: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(open)).unwrap_or_else(|_| {
        Err(StoreError::Database { what: "open", why: "it panicked".to_owned() })
    })
}

/// Waits until a database that is ending releases its lock. sled asks for the lock only once, and a refusal must not
/// look like damage.
fn wait_until_unlocked(path: &Path) -> Result<(), StoreError> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(StoreError::io("open", path))?,
    };
    let since = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(()),
            Err(TryLockError::WouldBlock) if since.elapsed() < LOCK_RELEASE_TIMEOUT => {
                sleep(Duration::from_millis(5));
            }
            Err(error) => return Err(StoreError::io("lock", path)(error.into())),
        }
    }
}

fn open_sled(path: &Path, cache_bytes: u64, segment_bytes: usize) -> sled::Result<sled::Db> {
    sled::Config::new()
        .path(path)
        .cache_capacity(cache_bytes)
        .segment_size(segment_bytes)
        .flush_every_ms(None)
        .print_profile_on_drop(false)
        .open()
}

impl StateDatabase {
    /// Opens the directory, and creates it if necessary.
    pub(crate) fn open(path: &Path, cache_bytes: u64) -> Result<Self, StoreError> {
        let file_path = path.join("db");
        wait_until_unlocked(&file_path)?;
        let opened = match open_sled(path, cache_bytes, SEGMENT_BYTES) {
            Err(sled::Error::Unsupported(_)) => open_sled(path, cache_bytes, FIRST_SEGMENT_BYTES),
            opened => opened,
        };
        let db = opened.map_err(convert_sled_error("open"))?;
        // sled does not make the names of its files durable.
        durable::sync_parent(&file_path).map_err(StoreError::io("sync", &file_path))?;
        let file = File::open(&file_path).map_err(StoreError::io("open", &file_path))?;
        Ok(Self { db, file, path: file_path })
    }

    /// Whether the directory held a database before it was opened.
    pub(crate) fn was_recovered(&self) -> bool {
        self.db.was_recovered()
    }

    /// Returns the tree of that name, and creates it if necessary.
    pub(crate) fn open_tree(&self, name: &str) -> Result<DatabaseTree, StoreError> {
        self.db.open_tree(name).map(DatabaseTree).map_err(convert_sled_error("open a tree"))
    }

    /// Removes a tree and its rows.
    pub(crate) fn drop_tree(&self, name: &str) -> Result<(), StoreError> {
        self.db.drop_tree(name).map(drop).map_err(convert_sled_error("drop a tree"))
    }

    /// The names of all trees but the default one.
    pub(crate) fn tree_names(&self) -> Vec<String> {
        let default = self.db.name();
        let names = self.db.tree_names().into_iter().filter(|name| *name != default);
        names.map(|name| String::from_utf8_lossy(&name).into_owned()).collect()
    }

    /// Returns the tree of the rows that belong to no group.
    pub(crate) fn root_tree(&self) -> DatabaseTree {
        DatabaseTree((*self.db).clone())
    }

    /// Makes everything durable that was written so far.
    pub(crate) fn flush_durably(&self) -> Result<(), StoreError> {
        self.db.flush().map_err(convert_sled_error("flush"))?;
        self.file.sync_data().map_err(StoreError::io("sync", &self.path))
    }
}

impl DatabaseTree {
    /// The value of `key`.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.0.get(key).map_err(convert_sled_error("read"))?;
        Ok(value.as_ref().map(ivec_to_bytes))
    }

    /// Returns the rows in the order of their keys. This is not a snapshot: later writes may show.
    pub(crate) fn range<'k>(
        &self,
        range: KeyRange<'k>,
    ) -> impl Iterator<Item = Result<KeyValue, StoreError>> + use<'k> {
        self.0.range::<&[u8], _>(range).map(|row| {
            let (key, value) = row.map_err(convert_sled_error("scan"))?;
            Ok(KeyValue { key: ivec_to_bytes(&key), value: ivec_to_bytes(&value) })
        })
    }

    /// Writes all changes or none. A change without a value deletes its key.
    pub(crate) fn apply_batch<'c>(
        &self,
        changes: impl Iterator<Item = (&'c [u8], Option<&'c [u8]>)>,
    ) -> Result<(), StoreError> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.0.apply_batch(batch).map_err(convert_sled_error("write"))
    }

    /// Writes any number of changes, one by one. A kill may leave some of them.
    pub(crate) fn write_each(
        &self,
        mut changes: impl Iterator<Item = Result<RowChange, StoreError>>,
    ) -> Result<(), StoreError> {
        changes.try_for_each(|change| {
            let written = match change? {
                (key, Some(value)) => self.0.insert(&*key, &*value),
                (key, None) => self.0.remove(&*key),
            };
            written.map(drop).map_err(convert_sled_error("write"))
        })
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::limits::VALUE_BYTES_MAX;

    use super::*;
    use crate::store::rows::KEY_BYTES_MAX;

    const ROWS: u8 = 60;

    /// Writes the longest rows that a group may have, one by one. Returns their keys.
    fn write_longest_rows(tree: &sled::Tree) -> Vec<Vec<u8>> {
        let keys: Vec<Vec<u8>> = (0..ROWS).map(|n| vec![n; KEY_BYTES_MAX]).collect();
        for key in &keys {
            tree.insert(key, vec![7; VALUE_BYTES_MAX]).unwrap();
        }
        keys
    }

    fn count_unsynced_files(path: &Path) -> usize {
        std::fs::read_dir(path.join("blobs")).unwrap().count()
    }

    #[test]
    fn the_longest_rows_are_in_the_file_that_is_synced() {
        let dir = tempfile::tempdir().unwrap();
        let database = StateDatabase::open(dir.path(), 1 << 20).unwrap();
        write_longest_rows(&database.open_tree("rows").unwrap().0);
        database.flush_durably().unwrap();
        assert_eq!(count_unsynced_files(dir.path()), 0);
    }

    #[test]
    fn a_database_of_the_first_release_opens_with_all_its_rows() {
        let dir = tempfile::tempdir().unwrap();
        let old = open_sled(dir.path(), 1 << 20, FIRST_SEGMENT_BYTES).unwrap();
        let keys = write_longest_rows(&old.open_tree("rows").unwrap());
        old.flush().unwrap();
        assert!(count_unsynced_files(dir.path()) > 0, "its pages have files of their own");
        drop(old);
        let database = StateDatabase::open(dir.path(), 1 << 20).unwrap();
        assert!(database.was_recovered());
        let tree = database.open_tree("rows").unwrap();
        assert!(keys.iter().all(|key| tree.get(key).unwrap().is_some()));
    }
}
