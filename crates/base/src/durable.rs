//! Files and folders that outlast a power cut.
//!
//! A synced file is still lost if its own name is not durable, or the name of a folder above it. So each function here
//! also syncs the folder that got a new name.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

/// The extension that is added to the name of a file while it is written. A crash can leave such a file behind.
pub const PARTIAL_EXTENSION: &str = "part";

/// The users of the machine who may read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileAccess {
    /// Only its owner: mode 0600.
    Private,
    /// Everybody: mode 0644.
    Public,
}

/// Creates a file that must not exist yet.
///
/// # Errors
/// The system's error if the file exists or can't be written.
pub fn create_file(path: &Path, access: FileAccess, bytes: &[u8]) -> io::Result<()> {
    write_synced(path, access, |file| file.write_all(bytes))?;
    sync_parent(path)
}

/// Creates or replaces a file. A reader finds the old content or the whole new one, also after a power cut.
///
/// # Errors
/// The system's error. The file then has the old content or, if only the last sync failed, the new one.
pub fn replace_file(path: &Path, access: FileAccess, bytes: &[u8]) -> io::Result<()> {
    replace_file_with(path, access, |file| file.write_all(bytes))
}

/// As [`replace_file`], for content that `write` produces piece by piece.
///
/// # Errors
/// As [`replace_file`], or the error of `write`.
pub fn replace_file_with<T>(
    path: &Path,
    access: FileAccess,
    write: impl FnOnce(&mut File) -> io::Result<T>,
) -> io::Result<T> {
    let partial = path.with_added_extension(PARTIAL_EXTENSION);
    // A file that a crash left may have a wider mode. If it stays, its creation below fails.
    let _ = fs::remove_file(&partial);
    write_synced(&partial, access, write)
        .and_then(|value| rename_file(&partial, path).map(|()| value))
        .inspect_err(|_| drop(fs::remove_file(&partial)))
}

/// Gives a complete and synced file its final name.
///
/// # Errors
/// The system's error if the file can't be renamed, or its folder can't be synced.
pub fn rename_file(synced: &Path, path: &Path) -> io::Result<()> {
    fs::rename(synced, path)?;
    sync_parent(path)
}

fn write_synced<T>(
    path: &Path,
    access: FileAccess,
    write: impl FnOnce(&mut File) -> io::Result<T>,
) -> io::Result<T> {
    let mode = if access == FileAccess::Private { 0o600 } else { 0o644 };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    let value = write(&mut file)?;
    file.sync_all()?;
    Ok(value)
}

/// Creates a folder and those above it, unless they exist, and makes their names durable.
///
/// # Errors
/// The system's error if a folder can't be created or synced.
pub fn create_dir(path: &Path) -> io::Result<()> {
    create_synced(path, 0o777, sync_dir)
}

/// As [`create_dir`], for folders that only their owner may open.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    create_synced(path, 0o700, sync_dir)
}

fn create_synced(
    path: &Path,
    mode: u32,
    mut sync: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
    DirBuilder::new().recursive(true).mode(mode).create(path)?;
    // The folder may be of an earlier process that was killed before its sync.
    for parent in path.ancestors().skip(1).take(missing.max(1)) {
        match sync(parent) {
            Err(error) if missing == 0 && is_closed(&error) => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// Returns true if the folder can't be listed, or lies on a read-only file system. A folder below it was prepared by an
/// operator, for example as a mount point.
fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput)
}

/// Makes the names in a folder durable. The empty path, which is the parent of a relative one, is the current folder.
///
/// # Errors
/// The system's error.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(if path.as_os_str().is_empty() { Path::new(".") } else { path })?.sync_all()
}

/// Makes the name of a file or folder durable.
///
/// # Errors
/// The system's error.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync_dir(path.parent().unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::PathBuf;

    use super::*;

    fn list_synced(path: &Path) -> Vec<PathBuf> {
        let mut synced = Vec::new();
        let record = |folder: &Path| {
            synced.push(folder.to_owned());
            Ok(())
        };
        create_synced(path, 0o700, record).unwrap();
        synced
    }

    #[test]
    fn every_folder_that_got_a_new_name_is_synced() {
        let root = tempfile::tempdir().unwrap();
        let [a, b, c] = ["a", "a/b", "a/b/c"].map(|name| root.path().join(name));
        assert_eq!(list_synced(&c), [&b, &a, root.path()]);
        assert_eq!(list_synced(&c), [b], "the first process may have been killed");
    }

    #[test]
    fn a_failed_replacement_leaves_the_old_file_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.toml");
        replace_file(&path, FileAccess::Public, b"old").unwrap();
        let fill_disk = |file: &mut File| {
            file.write_all(b"half")?;
            Err::<(), _>(io::ErrorKind::StorageFull.into())
        };
        assert!(replace_file_with(&path, FileAccess::Public, fill_disk).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_secret_does_not_inherit_the_mode_of_a_file_that_a_crash_left() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.key");
        create_file(&path.with_added_extension(PARTIAL_EXTENSION), FileAccess::Public, b"half")
            .unwrap();
        replace_file(&path, FileAccess::Private, b"hush").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"hush");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_relative_path_has_a_parent() {
        sync_parent(Path::new("data")).unwrap();
    }

    #[test]
    fn a_relative_path_has_a_parent_to_sync() {
        sync_dir(Path::new("data").parent().unwrap()).unwrap();
    }

    #[test]
    fn a_failed_sync_is_an_error_unless_the_folder_was_prepared_below_a_closed_one() {
        let root = tempfile::tempdir().unwrap();
        let create = |kind: io::ErrorKind| {
            create_synced(&root.path().join("a"), 0o700, |_| Err(kind.into())).is_ok()
        };
        assert!(!create(io::ErrorKind::PermissionDenied), "the folder is new");
        assert!(create(io::ErrorKind::PermissionDenied) && create(io::ErrorKind::InvalidInput));
        assert!(!create(io::ErrorKind::StorageFull));
    }
}
