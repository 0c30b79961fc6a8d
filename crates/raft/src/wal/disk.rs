//! The interface to the file system. The real disk is here, and a simulated one in `bailiwick-testkit`.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The file system as the log uses it.
pub trait FileSystem: Debug + Send + Sync {
    /// Creates a directory and its parents.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Returns the files of a directory.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn list_files(&self, directory: &Path) -> io::Result<Vec<PathBuf>>;

    /// Creates a file that must not exist yet.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Removes a file. Open handles can still read it.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the names of a directory's files durable.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn sync_dir(&self, directory: &Path) -> io::Result<()>;
}

/// One open file.
pub trait DiskFile: Debug + Send + Sync {
    /// Returns the file's length in bytes.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn length(&self) -> io::Result<u64>;

    /// Fills `buffer` with the bytes from `offset` on.
    ///
    /// # Errors
    /// Returns the file system's error, or an error if the file ends too early.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`.
    ///
    /// # Errors
    /// Returns the file system's error. Some of the bytes may then be written.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Cuts the file to `length` bytes.
    ///
    /// # Errors
    /// Returns the file system's error.
    fn truncate(&self, length: u64) -> io::Result<()>;

    /// Makes everything durable that was written.
    ///
    /// # Errors
    /// Returns the file system's error. Earlier writes may then be lost, even if a later sync succeeds.
    fn sync(&self) -> io::Result<()>;
}

/// Whether syncs reach the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyncMode {
    /// Every sync is done.
    #[default]
    Real,
    /// Syncs are skipped, for tests that are not about durability.
    Skipped,
}

/// The operating system's files.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk {
    /// Whether syncs reach the device.
    pub sync_mode: SyncMode,
}

#[derive(Debug)]
struct RealFile {
    file: File,
    sync_mode: SyncMode,
}

impl RealDisk {
    fn wrap_file(self, file: File) -> Arc<dyn DiskFile> {
        Arc::new(RealFile { file, sync_mode: self.sync_mode })
    }
}

impl FileSystem for RealDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list_files(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = File::options().create_new(true).read(true).write(true).open(path)?;
        Ok(self.wrap_file(file))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap_file(File::options().read(true).write(true).open(path)?))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, directory: &Path) -> io::Result<()> {
        match self.sync_mode {
            SyncMode::Real => bailiwick_base::durable::sync_dir(directory),
            SyncMode::Skipped => Ok(()),
        }
    }
}

impl DiskFile for RealFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        match self.sync_mode {
            SyncMode::Real => self.file.sync_data(),
            SyncMode::Skipped => Ok(()),
        }
    }
}
