//! Secrets: files that only their owner may read, and bytes that are wiped when they are dropped.

use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bailiwick_core::error_kind::ErrorKind;
use rustix::process::{getegid, getgroups};
use zeroize::Zeroizing;

use crate::durable::{self, FileAccess};

/// The size of the largest secret file, in bytes.
const SECRET_BYTES_MAX: u64 = 1 << 20;

/// A file could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The operating system returned an error.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Users other than the owner may read the secret.
    #[error("{} has mode {mode:03o}: others may read it; mend it with `chmod 600 {}`", path.display(), path.display())]
    ReadableByOthers {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file has the wrong content.
    #[error("{} is not usable: {what}; {remedy}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The problem.
        what: String,
        /// Advice for fixing it.
        remedy: &'static str,
    },
}

impl FileError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound => {
                ErrorKind::NotFound
            }
            Self::Io { .. } => ErrorKind::Broken,
            Self::ReadableByOthers { .. } => ErrorKind::Refused,
            Self::Content { .. } => ErrorKind::Invalid,
        }
    }

    /// Wraps an error of the operating system.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { action, path, source }
    }

    /// Describes a file with the wrong content.
    pub fn content(path: &Path, what: impl fmt::Display, remedy: &'static str) -> Self {
        Self::Content { path: path.to_owned(), what: what.to_string(), remedy }
    }
}

/// Secret bytes. `Debug` does not show them, and they are wiped when dropped.
#[derive(Clone)]
pub struct SecretBytes(Zeroizing<Vec<u8>>);

impl SecretBytes {
    /// Wraps the bytes.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Returns the bytes.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// Reads a secret file of at most 1 MiB.
///
/// # Errors
/// [`FileError`] when the file can't be read, or when its group or other users may read it.
pub fn read(path: &Path) -> Result<SecretBytes, FileError> {
    read_for(path, |_| false)
}

/// Reads a secret that another program provides. A group of this process may read it too, as Vault's agent and
/// Kubernetes write such files.
pub fn read_provided(path: &Path) -> Result<SecretBytes, FileError> {
    read_for(path, |group| {
        let own = getgroups().unwrap_or_default().into_iter().chain([getegid()]);
        own.map(|id| id.as_raw()).any(|id| id == group)
    })
}

fn read_for(path: &Path, may_group_read: impl Fn(u32) -> bool) -> Result<SecretBytes, FileError> {
    let file = File::open(path).map_err(FileError::io("read", path))?;
    // The mode comes from the opened file. The path may lead to another file by now.
    let metadata = file.metadata().map_err(FileError::io("inspect", path))?;
    let mode = metadata.mode() & 0o777;
    if mode & 0o037 != 0 || mode & 0o040 != 0 && !may_group_read(metadata.gid()) {
        return Err(FileError::ReadableByOthers { path: path.to_owned(), mode });
    }
    let len = metadata.len();
    if !metadata.is_file() || len > SECRET_BYTES_MAX {
        let what = format!("{len} bytes, at most {SECRET_BYTES_MAX} are allowed in a plain file");
        return Err(FileError::content(path, what, "name the key file itself"));
    }
    // The vector has room for the whole file. A vector that grows leaves copies behind that are not wiped.
    let mut bytes = Zeroizing::new(Vec::with_capacity(usize::try_from(len).unwrap_or(0) + 1));
    file.take(SECRET_BYTES_MAX).read_to_end(&mut bytes).map_err(FileError::io("read", path))?;
    Ok(SecretBytes(bytes))
}

/// Creates a new secret file durably, with mode 0600.
///
/// # Errors
/// [`FileError`] when the file exists or can't be written.
pub fn create(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    durable::create_file(path, FileAccess::Private, bytes).map_err(FileError::io("create", path))
}

/// Creates or replaces a secret file durably, with mode 0600.
///
/// # Errors
/// [`FileError`] when the new file can't be written. The old file then stays.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    durable::replace_file(path, FileAccess::Private, bytes).map_err(FileError::io("write", path))
}

/// As [`replace`], for a file that every user may read, such as the certificate beside a key.
pub fn replace_public_file(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    durable::replace_file(path, FileAccess::Public, bytes).map_err(FileError::io("write", path))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_secret_comes_back_and_never_shows() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.key");
        create(&path, b"hush").unwrap();
        let secret = read(&path).unwrap();
        assert_eq!(secret.expose(), b"hush");
        assert_eq!(format!("{secret:?}"), "[secret]");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_secret_that_others_may_read_is_refused_with_the_mend() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.key");
        create(&path, b"hush").unwrap();
        for mode in [0o640, 0o604, 0o660, 0o644] {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(read_provided(&path).is_ok(), mode == 0o640);
            let error = read(&path).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Refused);
            assert!(error.to_string().contains("chmod 600"), "{error}");
        }
    }

    #[test]
    fn a_secret_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.key");
        create(&path, b"first").unwrap();
        assert!(create(&path, b"second").is_err());
        assert_eq!(read(&path).unwrap().expose(), b"first");
    }

    #[test]
    fn a_missing_file_is_named() {
        let error = read(Path::new("/nowhere/a.key")).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
        assert!(error.to_string().contains("/nowhere/a.key"));
    }
}
