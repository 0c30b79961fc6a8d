//! The directory of a group's snapshots: the current one, and those that are still being written.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bailiwick_base::durable;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::part::PartFile;
use super::table::{SnapshotTable, side_path};
use crate::snapshot::{SnapshotFile, TRAILER_BYTES};
use crate::store::data_dir::remove_tree;
use crate::store::error::StoreError;
use crate::store::log_reserve::LogReserve;

/// The directory of one group's snapshots.
#[derive(Debug)]
pub(crate) struct SnapshotDir {
    path: PathBuf,
    /// The number of the next file. A later file has a greater name.
    next: AtomicU64,
    current: Mutex<Option<Arc<SnapshotTable>>>,
    log_reserve: LogReserve,
}

/// Returns the number of a file, finished or not.
fn parse_file_number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

impl SnapshotDir {
    /// Opens the directory, which is created if necessary, and keeps the newest valid snapshot. Older ones and
    /// incomplete files are removed. Damaged ones are moved aside.
    pub(crate) fn open(path: &Path, log_reserve: LogReserve) -> Result<Self, StoreError> {
        fs::create_dir_all(path).map_err(StoreError::io("create", path))?;
        // The log is purged up to a snapshot. So its name must be durable in the group's directory, in `snapshots/` and
        // in the data directory. An earlier process may have been killed before it was.
        path.ancestors()
            .take(3)
            .try_for_each(durable::sync_dir)
            .map_err(StoreError::io("sync", &path))?;
        let mut numbers = Vec::new();
        let mut side_files = Vec::new();
        let mut next = 1;
        for entry in fs::read_dir(path).map_err(StoreError::io("list", path))? {
            let file = entry.map_err(StoreError::io("list", path))?.path();
            let Some(number) = parse_file_number(&file) else { continue };
            // An earlier owner may still remove its unfinished file, so a new one never gets the same name.
            next = next.max(number.saturating_add(1));
            match file.extension().and_then(|extension| extension.to_str()) {
                Some("snap") => numbers.push(number),
                Some("part") => remove_tree(&file)?,
                Some("index") => side_files.push(file),
                _ => {}
            }
        }
        numbers.sort_unstable();
        let next = AtomicU64::new(next);
        let current = Mutex::new(None);
        let dir = Self { path: path.to_owned(), next, current, log_reserve };
        let current = dir.latest_valid(&numbers)?;
        side_files
            .retain(|path| Some(path) != current.as_ref().map(|it| side_path(&it.file)).as_ref());
        side_files.iter().try_for_each(|path| remove_tree(path))?;
        *dir.current.lock() = current.map(Arc::new);
        Ok(dir)
    }

    fn latest_valid(&self, numbers: &[u64]) -> Result<Option<SnapshotTable>, StoreError> {
        let mut found = None;
        for number in numbers.iter().rev() {
            let path = self.snapshot_path(*number);
            if found.is_some() {
                remove_tree(&path)?;
                continue;
            }
            match SnapshotFile::open(&path).and_then(SnapshotTable::open) {
                Ok(file) => found = Some(file),
                Err(why @ StoreError::Damaged { .. }) => {
                    tracing::error!(%why, "a damaged snapshot is moved aside");
                    let aside = path.with_extension("damaged");
                    fs::rename(&path, &aside).map_err(StoreError::io("move aside", &path))?;
                }
                Err(other) => return Err(other),
            }
        }
        Ok(found)
    }

    fn snapshot_path(&self, number: u64) -> PathBuf {
        self.path.join(format!("{number:020}.snap"))
    }

    /// Returns the current snapshot.
    pub(crate) fn current(&self) -> Option<Arc<SnapshotTable>> {
        self.current.lock().clone()
    }

    fn next_part_path(&self) -> PathBuf {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.path.join(format!("{number:020}.part"))
    }

    /// Creates a file for a snapshot that Raft can't do without. It may take all the room that there is.
    pub(crate) fn create_part(&self) -> Result<PartFile, StoreError> {
        PartFile::create(self.next_part_path(), LogReserve::new(0))
    }

    /// Creates a file, and reserves a quarter more than the current snapshot has.
    ///
    /// # Errors
    /// [`StoreError::Io`] when the log could not spare the room.
    pub(crate) fn reserve_part(&self) -> Result<PartFile, StoreError> {
        let part = PartFile::create(self.next_part_path(), self.log_reserve.clone())?;
        part.reserve(self.current().map_or(0, |table| table.file.length / 4 * 5))?;
        Ok(part)
    }

    /// Begins to receive a snapshot of `length` bytes.
    ///
    /// # Errors
    /// [`StoreError::Io`] when the log could not spare the room.
    pub(crate) fn receive(&self, length: u64) -> Result<SnapshotReceiver, StoreError> {
        let part = PartFile::create(self.next_part_path(), self.log_reserve.clone())?;
        part.reserve(length)?;
        Ok(SnapshotReceiver {
            part,
            hasher: Sha256::new(),
            tail: Vec::new(),
            length: 0,
            length_max: length,
        })
    }

    /// Makes a complete and durable file the current snapshot, durably, and removes the old one.
    pub(crate) fn make_current(
        &self,
        mut table: SnapshotTable,
    ) -> Result<Arc<SnapshotTable>, StoreError> {
        let mut current = self.current.lock();
        let file = &mut table.file;
        if let Some(same) = current.as_ref().filter(|it| it.file.path == file.path) {
            return Ok(Arc::clone(same));
        }
        let path = self.snapshot_path(self.next.fetch_add(1, Ordering::Relaxed));
        fs::rename(&file.path, &path).map_err(StoreError::io("rename", &file.path))?;
        if let Err(error) = durable::sync_parent(&path).map_err(StoreError::io("sync", &path)) {
            remove_tree(&path)?;
            return Err(error);
        }
        file.path = path;
        file.part = None;
        let table = Arc::new(table);
        let old = current.replace(Arc::clone(&table));
        drop(current);
        table.write_side_file();
        let mut old_paths =
            old.iter().flat_map(|old| [old.file.path.clone(), side_path(&old.file)]);
        old_paths.try_for_each(|path| remove_tree(&path))?;
        Ok(table)
    }
}

/// A snapshot that is being received. Its file is removed unless a group adopts it.
#[derive(Debug)]
pub struct SnapshotReceiver {
    part: PartFile,
    /// The hash of all bytes but the last 32, which `tail` holds back.
    hasher: Sha256,
    tail: Vec<u8>,
    length: u64,
    length_max: u64,
}

impl SnapshotReceiver {
    /// Takes the next bytes. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError`] when more bytes come than were announced, or the disk fails.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.length += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if self.length > self.length_max {
            return Err(self.damaged_error("more bytes came than were announced"));
        }
        let written = self.part.write_all(bytes);
        written.map_err(|error| StoreError::io("write", self.part.path())(error))?;
        self.tail.extend_from_slice(bytes);
        let trailer = usize::try_from(TRAILER_BYTES).unwrap_or_default();
        let ready = self.tail.len().saturating_sub(trailer);
        self.hasher.update(self.tail.drain(..ready).as_slice());
        Ok(())
    }

    /// Ends the file, compares it with the announced length and hash, and makes it durable. Blocks on the disk. The
    /// file is removed with the last clone of the result, unless a group adopts it.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] when length or hash differ from the announced ones. The file is then removed.
    pub fn finish(mut self, sha256: [u8; 32]) -> Result<SnapshotFile, StoreError> {
        let found: [u8; 32] = self.hasher.finalize_reset().into();
        if self.length != self.length_max || found != sha256 || self.tail != sha256 {
            return Err(self.damaged_error("it is not what was announced"));
        }
        let (part, file) = self.part.finish()?;
        Ok(SnapshotFile::from_part(part, file, self.length, sha256))
    }

    fn damaged_error(&self, why: &str) -> StoreError {
        StoreError::Damaged { what: self.part.path().display().to_string(), why: why.to_owned() }
    }
}
