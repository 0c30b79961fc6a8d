//! The database under the applied state. No other file names sled.
//!
//! The rest of the store relies on these facts about sled 0.34.7:
//! - `flush` does not promise durability. A power cut may leave an older state, or a damaged one.
//! - A page of more than a quarter of a segment is written to a file of its own, which a deleted layer would lose. A page holds
//!   up to 19 rows side by side. So the segments are large enough for a page of the largest rows.
//! - All databases of a process share one lock. A batch takes it to write, and each read takes it to read.
//! - Iterators are not snapshots.
//! - Its file keeps replaced and deleted values. Only deleting the directory removes them.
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

use bytes::Bytes;

use super::error::StoreError;
use super::priority::assert_foreground;
use super::rows::KeyValue;
use super::view::KeyRange;

/// The longest wait for a dropped database to release its lock.
const LOCK_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The bytes of a segment. 19 rows of the greatest length have 1.2 MiB, and a quarter of a segment is 2 MiB.
const SEGMENT_BYTES: usize = 8 << 20;

/// An ordered map in a directory.
#[derive(Debug)]
pub(crate) struct StateDatabase(sled::Db);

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

impl StateDatabase {
    /// Opens the directory, and creates it if necessary.
    pub(crate) fn open(path: &Path, cache_bytes: u64) -> Result<Self, StoreError> {
        wait_until_unlocked(&path.join("db"))?;
        let config = sled::Config::new()
            .path(path)
            .cache_capacity(cache_bytes)
            .segment_size(SEGMENT_BYTES)
            .flush_every_ms(None)
            .print_profile_on_drop(false);
        config.open().map(Self).map_err(convert_sled_error("open"))
    }

    /// Hands all writes to the system.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        self.0.flush().map(drop).map_err(convert_sled_error("flush"))
    }

    /// The value of `key`.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        assert_foreground();
        let value = self.0.get(key).map_err(convert_sled_error("read"))?;
        Ok(value.as_ref().map(ivec_to_bytes))
    }

    /// Returns the rows in the order of their keys. This is not a snapshot: later writes may show.
    pub(crate) fn range<'k>(
        &self,
        range: KeyRange<'k>,
    ) -> impl Iterator<Item = Result<KeyValue, StoreError>> + use<'k> {
        assert_foreground();
        self.0.range::<&[u8], _>(range).map(|row| {
            let (key, value) = row.map_err(convert_sled_error("scan"))?;
            Ok(KeyValue { key: ivec_to_bytes(&key), value: ivec_to_bytes(&value) })
        })
    }

    /// Writes all rows or none.
    pub(crate) fn apply_batch<'c>(
        &self,
        rows: impl Iterator<Item = (&'c [u8], Vec<u8>)>,
    ) -> Result<(), StoreError> {
        assert_foreground();
        let mut batch = sled::Batch::default();
        for (key, value) in rows {
            batch.insert(key, value);
        }
        self.0.apply_batch(batch).map_err(convert_sled_error("write"))
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::limits::VALUE_BYTES_MAX;

    use super::*;
    use crate::store::rows::KEY_BYTES_MAX;

    #[test]
    fn the_longest_rows_get_no_files_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let database = StateDatabase::open(dir.path(), 1 << 20).unwrap();
        for number in 0..60 {
            database.0.insert(vec![number; KEY_BYTES_MAX], vec![7; VALUE_BYTES_MAX]).unwrap();
        }
        database.flush().unwrap();
        assert_eq!(std::fs::read_dir(dir.path().join("blobs")).unwrap().count(), 0);
    }

    /// A lock that is still held is no damage.
    #[test]
    fn a_database_that_still_ends_is_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        drop(StateDatabase::open(dir.path(), 1 << 20).unwrap());
        let held = File::open(dir.path().join("db")).unwrap();
        held.lock().unwrap();
        let path = dir.path().to_owned();
        let opening = std::thread::spawn(move || StateDatabase::open(&path, 1 << 20).is_ok());
        sleep(Duration::from_millis(50));
        assert!(!opening.is_finished());
        drop(held);
        assert!(opening.join().unwrap());
    }
}
