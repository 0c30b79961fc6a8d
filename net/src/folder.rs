//! Folders that outlast a power cut. A synced file is still lost if the name of a folder above it is not durable.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Creates a folder and those above it, unless they exist, and makes their names durable.
///
/// # Errors
/// The system's error if a folder can't be created or synced.
pub fn create_dir(path: &Path) -> io::Result<()> {
    create_synced(path, 0o777, sync_folder)
}

/// As [`create_dir`], for folders that only their owner may open.
///
/// # Errors
/// As [`create_dir`].
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    create_synced(path, 0o700, sync_folder)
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
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(if path.as_os_str().is_empty() { Path::new(".") } else { path })?.sync_all()
}

#[cfg(test)]
mod tests {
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
    fn a_relative_path_has_a_parent_to_sync() {
        sync_folder(Path::new("data").parent().unwrap()).unwrap();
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
