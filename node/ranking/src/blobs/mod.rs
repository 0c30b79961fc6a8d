//! A folder of files that are named by the hash of their content. Each is stored complete or not at all.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bailiwick_base::durable;
use bailiwick_raft::store::StoreError;
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

/// The number of bytes of a SHA-256 hash.
const HASH_BYTES: usize = 32;
/// The number of bytes read at a time.
const READ_BUFFER_BYTES: usize = 1 << 18;
/// The extensions of unfinished files.
const UNFINISHED_EXTENSIONS: [&str; 2] = [durable::PARTIAL_EXTENSION, "partial"];

/// The hash and the length of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlobId {
    /// The SHA-256 hash of the content.
    pub sha256: [u8; HASH_BYTES],
    /// The number of bytes.
    pub length: u64,
}

impl BlobId {
    /// Creates an id from the fields of a message. Returns `None` if `sha256` does not have 32 bytes.
    pub fn from_parts(sha256: &[u8], length: u64) -> Option<Self> {
        Some(Self { sha256: sha256.try_into().ok()?, length })
    }

    /// Computes the id of a file. Blocks on the disk.
    pub fn from_file(path: &Path) -> Result<Self, StoreError> {
        let mut file = File::open(path).map_err(StoreError::io("open", path))?;
        let mut hash = Sha256::new();
        let mut length = 0_u64;
        let mut room = vec![0; READ_BUFFER_BYTES];
        loop {
            let read = file.read(&mut room).map_err(StoreError::io("read", path))?;
            if read == 0 {
                return Ok(Self { sha256: hash.finalize().into(), length });
            }
            hash.update(room.get(..read).unwrap_or_default());
            length += u64::try_from(read).unwrap_or(u64::MAX);
        }
    }
}

/// A folder of files that are named by their content. All files in it have one extension.
#[derive(Debug)]
pub struct BlobStore {
    dir: PathBuf,
    extension: &'static str,
    /// The number in the next temporary file's name. Thanks to it, two fetches of one file do not write to the
    /// same path.
    next_temp_number: AtomicU64,
}

impl BlobStore {
    /// Names a folder, without touching the disk. [`Self::prepare`] must come before the first write.
    pub fn new(path: &Path, extension: &'static str) -> Self {
        Self { dir: path.to_owned(), extension, next_temp_number: AtomicU64::new(0) }
    }

    /// Names and prepares a folder.
    pub fn open(path: &Path, extension: &'static str) -> Result<Self, StoreError> {
        let store = Self::new(path, extension);
        store.prepare().map(|()| store)
    }

    /// Creates the folder if it is missing, and removes unfinished files.
    pub fn prepare(&self) -> Result<(), StoreError> {
        durable::create_dir(&self.dir).map_err(StoreError::io("create", &self.dir))?;
        for file in list_files(&self.dir)? {
            if UNFINISHED_EXTENSIONS.iter().any(|extension| has_extension(&file, extension)) {
                fs::remove_file(&file).map_err(StoreError::io("remove", &file))?;
            }
        }
        Ok(())
    }

    /// Returns the path of the file with that hash, whether or not the file exists.
    pub fn blob_path(&self, sha256: &[u8]) -> PathBuf {
        self.dir.join(HEXLOWER.encode(sha256)).with_extension(self.extension)
    }

    /// Returns an unused path in the folder, for a file that is about to be written.
    pub fn new_temp_path(&self) -> PathBuf {
        let number = self.next_temp_number.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("{number}.part"))
    }

    /// Creates a writer for a new file. Blocks on the disk.
    pub fn open_writer(&self, content: BlobId) -> Result<BlobWriter, StoreError> {
        let temp_path = self.new_temp_path();
        let file = File::create(&temp_path).map_err(StoreError::io("create", &temp_path))?;
        let path = self.blob_path(&content.sha256);
        Ok(BlobWriter {
            file,
            hasher: Sha256::new(),
            bytes_left: content.length,
            expected: content,
            temp_path,
            blob_path: path,
        })
    }

    /// Renames a synced file from [`BlobStore::new_temp_path`] to the hash of its content, durably. Blocks on
    /// the disk.
    pub fn commit_temp_file(&self, temp_path: &Path) -> Result<BlobId, StoreError> {
        let content = BlobId::from_file(temp_path)?;
        let path = self.blob_path(&content.sha256);
        durable::rename_file(temp_path, &path).map_err(StoreError::io("rename to", &path))?;
        Ok(content)
    }

    /// Returns the path of a file that exists and matches its name. A damaged file is removed, so that it is
    /// fetched again. Blocks on the disk.
    pub fn find_verified(&self, content: &BlobId) -> Result<Option<PathBuf>, StoreError> {
        let path = self.blob_path(&content.sha256);
        if !path.exists() {
            return Ok(None);
        }
        if BlobId::from_file(&path)? == *content {
            return Ok(Some(path));
        }
        tracing::error!(path = %path.display(), "a file is not what its name says: it is removed");
        self.remove(&content.sha256)?;
        Ok(None)
    }

    /// Returns the hash of the file that was written last. Blocks on the disk.
    pub fn find_newest(&self) -> Result<Option<Vec<u8>>, StoreError> {
        let files = if self.dir.exists() { list_files(&self.dir)? } else { Vec::new() };
        let dated =
            files.iter().filter(|it| has_extension(it, self.extension)).filter_map(|file| {
                let sha256 = HEXLOWER.decode(file.file_stem()?.as_encoded_bytes()).ok()?;
                Some((file.metadata().ok()?.modified().ok()?, sha256))
            });
        Ok(dated.max().map(|(_, sha256)| sha256))
    }

    /// Removes a file, if it exists.
    pub fn remove(&self, sha256: &[u8]) -> Result<(), StoreError> {
        let path = self.blob_path(sha256);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(StoreError::io("remove", &path)(error))
            }
            _ => Ok(()),
        }
    }

    /// Removes all files except the `named` ones. Blocks on the disk.
    pub fn retain_blobs<'a>(
        &self,
        named: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<(), StoreError> {
        let named: Vec<PathBuf> = named.into_iter().map(|sha256| self.blob_path(sha256)).collect();
        for file in list_files(&self.dir)? {
            if has_extension(&file, self.extension) && !named.contains(&file) {
                fs::remove_file(&file).map_err(StoreError::io("remove", &file))?;
            }
        }
        Ok(())
    }
}

/// Writes a file while it is received, and hashes it on the way. The file gets its name only when it is
/// complete. An incomplete file is removed.
#[derive(Debug)]
pub struct BlobWriter {
    file: File,
    hasher: Sha256,
    bytes_left: u64,
    expected: BlobId,
    temp_path: PathBuf,
    blob_path: PathBuf,
}

impl BlobWriter {
    /// Writes the next bytes. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if there are more bytes than announced, [`StoreError::Io`].
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        let left =
            u64::try_from(bytes.len()).ok().and_then(|bytes| self.bytes_left.checked_sub(bytes));
        self.bytes_left =
            left.ok_or_else(|| self.damaged_error("it is longer than was announced"))?;
        self.hasher.update(bytes);
        self.file.write_all(bytes).map_err(StoreError::io("write", &self.temp_path))
    }

    /// Completes the file: it matches its name and is durable. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if it does not match its name, [`StoreError::Io`].
    pub fn finish(self) -> Result<(), StoreError> {
        if self.bytes_left > 0 {
            return Err(self.damaged_error("it is shorter than was announced"));
        }
        let found: [u8; HASH_BYTES] = self.hasher.clone().finalize().into();
        if found != self.expected.sha256 {
            return Err(self.damaged_error("it is not what its name says"));
        }
        self.file.sync_all().map_err(StoreError::io("write", &self.temp_path))?;
        durable::rename_file(&self.temp_path, &self.blob_path)
            .map_err(StoreError::io("rename to", &self.blob_path))
    }

    fn damaged_error(&self, reason: &str) -> StoreError {
        StoreError::Damaged { what: self.blob_path.display().to_string(), why: reason.to_owned() }
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        // A complete file has been renamed, so nothing is left here. If the removal fails, the next start
        // repeats it.
        let _ = fs::remove_file(&self.temp_path);
    }
}

fn has_extension(file: &Path, extension: &str) -> bool {
    file.extension().is_some_and(|found| found == extension)
}

fn list_files(path: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let entries = fs::read_dir(path).map_err(StoreError::io("list", path))?;
    entries.map(|entry| Ok(entry.map_err(StoreError::io("list", path))?.path())).collect()
}

#[cfg(test)]
mod tests;
