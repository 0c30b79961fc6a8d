//! The lock on the state of a development cluster. Only its holder may delete the state.

use std::fs::{self, File, TryLockError};

use bailiwick_base::durable;
use bailiwick_cli_client::dev::StateLayout;

use super::error::DevError;

/// The lock on a state. Dropping it lets another process use the state.
#[derive(Debug)]
pub(super) struct StateLock {
    _folder: File,
}

impl StateLock {
    /// Locks the state for this process, until the result is dropped. Creates the folder if it is missing.
    ///
    /// # Errors
    /// [`DevError::StateInUse`] if another process has the lock.
    pub(super) fn acquire(layout: &StateLayout) -> Result<Self, DevError> {
        let root = layout.root();
        durable::create_private_dir(root).map_err(DevError::io_error("create", root))?;
        let folder = File::open(root).map_err(DevError::io_error("open", root))?;
        let holder = root.join("lock.pid");
        // Some file systems have no locks. There the state can be used without one.
        if let Err(TryLockError::WouldBlock) = folder.try_lock() {
            let process = fs::read_to_string(holder).ok().and_then(|id| id.parse().ok());
            return Err(DevError::StateInUse { dir: root.to_owned(), process });
        }
        // The id serves only that message, and `--fresh` must work on a full disk.
        let _ = fs::write(holder, std::process::id().to_string());
        Ok(Self { _folder: folder })
    }

    /// Deletes the cluster's state, and nothing else in the folder. Returns whether there was any.
    pub(super) fn remove_cluster(&self, layout: &StateLayout) -> Result<bool, DevError> {
        let root = layout.root();
        // The token key marks the state as ours. It goes last, so that an interrupted removal can be repeated.
        let names = ["loaded.json", "nodes", "routers", "policies", "pki", "tokens"];
        let paths: Vec<_> =
            names.iter().map(|name| root.join(name)).filter(|path| path.exists()).collect();
        if !paths.is_empty() && !layout.token_key_file().exists() {
            let source = std::io::Error::other(
                "it does not look like a cluster's state; choose another --dir",
            );
            return Err(DevError::Io { what: "remove", path: root.to_owned(), source });
        }
        for path in &paths {
            let removed =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            removed.map_err(DevError::io_error("remove", path))?;
        }
        Ok(!paths.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_lock_names_the_holder() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(&folder.path().join("state"));
        let _running = StateLock::acquire(&layout).unwrap();
        let error = StateLock::acquire(&layout).unwrap_err().to_string();
        assert!(error.contains(&format!("process {}", std::process::id())), "{error}");
    }

    #[test]
    fn only_the_state_of_dev_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(folder.path());
        let lock = StateLock::acquire(&layout).unwrap();
        let orders = folder.path().join("orders.csv");
        fs::write(&orders, "").unwrap();
        assert!(!lock.remove_cluster(&layout).unwrap());
        // `bailiwick pki` makes such a folder too, with the keys of a real cluster.
        fs::create_dir(layout.pki_dir()).unwrap();
        assert!(lock.remove_cluster(&layout).is_err() && layout.require_cluster().is_err());
        bailiwick_cli_client::dev::DevTokenMinter::open(&layout).unwrap();
        assert!(lock.remove_cluster(&layout).unwrap());
        assert!(orders.exists() && !layout.pki_dir().exists());
    }
}
