//! The hold on an upgrade. While a node holds it, no log gets a newer version, so the former release can be put back.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::checked_file::{read_checked, write_checked};
use bailiwick_raft::types::LogVersion;

/// The file in the data directory with the version that an operator last finalized.
const FINALIZED_FILE: &str = "finalized";

/// Whether this node keeps its groups from newer log versions.
#[derive(Debug)]
pub struct UpgradeHold {
    file: PathBuf,
    is_held: AtomicBool,
}

fn newest_version() -> [u8; 4] {
    LogVersion::NEWEST.number().to_be_bytes()
}

impl UpgradeHold {
    /// Reads the hold of a data directory.
    pub fn open(data_dir: &Path, is_automatic: bool) -> Self {
        let file = data_dir.join(FINALIZED_FILE);
        let is_finalized = read_checked(&file)
            .is_ok_and(|found| found.is_some_and(|found| found == newest_version()));
        Self { file, is_held: (!is_automatic && !is_finalized).into() }
    }

    /// Returns whether the upgrade still waits for the operator's order.
    pub fn is_held(&self) -> bool {
        self.is_held.load(Ordering::Relaxed)
    }

    /// Ends the hold for this release, also beyond a restart: other domains may finalize days later.
    pub fn finalize(&self) -> Result<(), StoreError> {
        write_checked(&self.file, &newest_version())?;
        self.is_held.store(false, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finalized_release_stays_so_and_the_next_one_is_held_again() {
        let dir = tempfile::tempdir().unwrap();
        let is_held = |is_automatic| UpgradeHold::open(dir.path(), is_automatic).is_held();
        assert!(is_held(false) && !is_held(true));
        UpgradeHold::open(dir.path(), false).finalize().unwrap();
        assert!(!is_held(false));
        write_checked(&dir.path().join(FINALIZED_FILE), &5_u32.to_be_bytes()).unwrap();
        assert!(is_held(false));
    }
}
