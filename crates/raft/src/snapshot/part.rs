//! Snapshots that are still being written.
//!
//! On a full disk the log can't go on, which ends the node. So a snapshot takes only the room that the log can spare.
//! The room is reserved before the bytes are written, and checked again while they are.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::io::{Errno, retry_on_intr};

use crate::store::error::StoreError;
use crate::store::log_reserve::LogReserve;

/// The bytes after which the free room is checked again.
const CHECK_INTERVAL_BYTES: u64 = 4 << 20;

/// The name of an unfinished file. The file is removed when this is dropped, unless it has another name by then.
#[derive(Debug)]
pub(crate) struct PartPath(PathBuf);

impl PartPath {
    pub(crate) fn as_path(&self) -> &Path {
        &self.0
    }
}

impl Drop for PartPath {
    fn drop(&mut self) {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, path = %self.0.display(), "an unfinished snapshot remains");
            }
            _ => {}
        }
    }
}

/// An unfinished file, as its writer uses it.
#[derive(Debug)]
pub(crate) struct PartFile {
    path: PartPath,
    file: Arc<File>,
    written: u64,
    next_check: u64,
    log_reserve: LogReserve,
}

impl PartFile {
    pub(crate) fn create(path: PathBuf, log_reserve: LogReserve) -> Result<Self, StoreError> {
        let file = File::options().create_new(true).read(true).write(true).open(&path);
        let file = Arc::new(file.map_err(StoreError::io("create", &path))?);
        Ok(Self { path: PartPath(path), file, written: 0, next_check: 0, log_reserve })
    }

    pub(crate) fn path(&self) -> &Path {
        self.path.as_path()
    }

    pub(crate) fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// Reserves `bytes` for the file.
    pub(crate) fn reserve(&self, bytes: u64) -> Result<(), StoreError> {
        let reserved = match bytes {
            0 => Ok(()),
            _ => retry_on_intr(|| fallocate(&self.file, FallocateFlags::empty(), 0, bytes)),
        };
        let checked = match reserved {
            // Some file systems can't reserve room. There, only the checks count.
            Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => self.check_free_room(),
            Err(error) => Err(error.into()),
        };
        checked.map_err(StoreError::io("reserve room for", self.path()))
    }

    fn check_free_room(&self) -> io::Result<()> {
        let disk = fstatvfs(&self.file)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let wanted = self.log_reserve.bytes();
        // Some file systems do not say how large they are.
        if disk.f_blocks > 0 && free < wanted {
            let message = format!("{free} bytes are free, and {wanted} must stay free");
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        Ok(())
    }

    /// Ends the file, and makes it durable under its present name.
    pub(crate) fn finish(self) -> Result<(PartPath, Arc<File>), StoreError> {
        // The rest of the reserved room becomes free.
        let ended = self.file.set_len(self.written).and_then(|()| self.file.sync_all());
        ended.map_err(StoreError::io("sync", self.path()))?;
        Ok((self.path, self.file))
    }
}

impl Write for PartFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.written >= self.next_check {
            self.check_free_room()?;
            self.next_check = self.written + CHECK_INTERVAL_BYTES;
        }
        let written = (&*self.file).write(bytes)?;
        self.written += u64::try_from(written).unwrap_or_default();
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_full(error: &StoreError) -> bool {
        matches!(error, StoreError::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull)
    }

    #[test]
    fn the_room_of_the_log_is_neither_reserved_nor_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("1.part");
        let mut part = PartFile::create(path.clone(), LogReserve::new(u64::MAX)).unwrap();
        assert!(is_full(&part.reserve(1000).unwrap_err()));
        assert_eq!(part.write(b"row").unwrap_err().kind(), io::ErrorKind::StorageFull);
        drop(part);
        assert!(!path.exists());
    }

    #[test]
    fn a_file_has_the_length_that_was_written_and_not_the_reserved_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("1.part");
        let mut part = PartFile::create(path.clone(), LogReserve::new(0)).unwrap();
        part.reserve(1 << 20).unwrap();
        part.write_all(b"row").unwrap();
        let unfinished = part.finish().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"row");
        drop(unfinished);
        assert!(!path.exists());
    }
}
