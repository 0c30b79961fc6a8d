//! Notices that files have changed.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The pause between two looks at the files of certificates and keys.
pub const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The inode, size and change time of some files. Links are followed, since Kubernetes swaps a link to change a secret.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileStamps(Vec<(PathBuf, u64, u64, i64, i64)>);

impl FileStamps {
    /// Reads the stamps of `paths`. A folder stands for the files in it.
    pub fn read(paths: &[&Path]) -> Self {
        let list = |path: &&Path| match std::fs::read_dir(path) {
            Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
            Err(_) => vec![path.to_path_buf()],
        };
        let stamp = |path: PathBuf| {
            let file = std::fs::metadata(&path).ok()?;
            Some((path, file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
        };
        let mut stamps: Vec<_> = paths.iter().flat_map(list).filter_map(stamp).collect();
        stamps.sort();
        Self(stamps)
    }
}
