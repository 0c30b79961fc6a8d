//! The files and folders in which the development cluster keeps its state.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use bailiwick_base::durable;

use super::error::DevError;

/// The lock on a state. Dropping it lets another process use the state.
#[derive(Debug)]
pub struct StateLock {
    _folder: File,
}

/// The paths below the root folder of the state.
#[derive(Debug, Clone)]
pub struct StateLayout {
    root: PathBuf,
}

impl StateLayout {
    /// Returns the layout below `root`.
    #[must_use]
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// The root folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folder of the domains' CAs and keys, and of the trust bundle.
    #[must_use]
    pub fn pki_dir(&self) -> PathBuf {
        self.root.join("pki")
    }

    /// The folder of the trust bundle.
    #[must_use]
    pub fn trust_dir(&self) -> PathBuf {
        self.pki_dir().join(bailiwick_net::pki::TRUST_DIR)
    }

    /// The folder with the keys of a domain's nodes.
    #[must_use]
    pub fn domain_keys_dir(&self, domain: &str) -> PathBuf {
        self.pki_dir().join(domain).join("keys")
    }

    /// The folder with the private keys of the made-up staff. No node or router reads it.
    pub(super) fn staff_dir(&self) -> PathBuf {
        self.pki_dir().join("staff")
    }

    /// The file with the cluster's secret.
    #[must_use]
    pub fn cluster_key_file(&self) -> PathBuf {
        self.pki_dir().join("cluster.key")
    }

    /// The file with the key that signs tokens.
    #[must_use]
    pub fn token_key_file(&self) -> PathBuf {
        self.root.join("tokens").join("signing.pem")
    }

    /// The file with the public half of that key.
    #[must_use]
    pub fn jwks_file(&self) -> PathBuf {
        self.root.join("tokens").join("jwks.json")
    }

    /// The folder with a copy of the default packs.
    #[must_use]
    pub fn policies_dir(&self) -> PathBuf {
        self.root.join("policies")
    }

    /// A node's folder.
    #[must_use]
    pub fn node_dir(&self, name: &str) -> PathBuf {
        self.root.join("nodes").join(name)
    }

    /// A router's folder.
    #[must_use]
    pub fn router_dir(&self, domain: &str) -> PathBuf {
        self.root.join("routers").join(domain)
    }

    /// The file that names the loaded data set and its example users.
    #[must_use]
    pub fn dataset_summary_file(&self) -> PathBuf {
        self.root.join("loaded.json")
    }

    /// Locks the state for this process, until the result is dropped. Creates the folder if it is missing.
    ///
    /// # Errors
    /// [`DevError::StateInUse`] if another process has the lock.
    pub fn lock_state(&self) -> Result<StateLock, DevError> {
        durable::create_dir(&self.root).map_err(DevError::io_error("create", &self.root))?;
        let folder = File::open(&self.root).map_err(DevError::io_error("open", &self.root))?;
        let holder = self.root.join("lock.pid");
        // Some file systems have no locks. There the state can be used without one.
        if let Err(TryLockError::WouldBlock) = folder.try_lock() {
            let process = fs::read_to_string(holder).ok().and_then(|id| id.parse().ok());
            return Err(DevError::StateInUse { dir: self.root.clone(), process });
        }
        // The id serves only that message, and `--fresh` must work on a full disk.
        let _ = fs::write(holder, std::process::id().to_string());
        Ok(StateLock { _folder: folder })
    }

    /// Checks that `dev` has made a cluster here.
    pub(super) fn require_cluster(&self) -> Result<(), DevError> {
        if self.token_key_file().exists() && self.pki_dir().is_dir() {
            return Ok(());
        }
        let dir = std::path::absolute(&self.root).unwrap_or_else(|_| self.root.clone());
        Err(DevError::NoCluster { dir })
    }

    /// Deletes the cluster's state, and nothing else in the folder. Returns whether there was any.
    pub(super) fn remove_cluster(&self, _lock: &StateLock) -> Result<bool, DevError> {
        // The token key marks the state as ours. It goes last, so that an interrupted removal can be repeated.
        let names = ["loaded.json", "nodes", "routers", "policies", "pki", "tokens"];
        let paths: Vec<_> =
            names.iter().map(|name| self.root.join(name)).filter(|path| path.exists()).collect();
        if !paths.is_empty() && !self.token_key_file().exists() {
            let source = std::io::Error::other(
                "it does not look like a cluster's state; choose another --dir",
            );
            return Err(DevError::Io { what: "remove", path: self.root.clone(), source });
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
        let _running = layout.lock_state().unwrap();
        let error = layout.lock_state().unwrap_err().to_string();
        assert!(error.contains(&format!("process {}", std::process::id())), "{error}");
    }

    #[test]
    fn only_the_state_of_dev_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(folder.path());
        let lock = layout.lock_state().unwrap();
        let orders = folder.path().join("orders.csv");
        fs::write(&orders, "").unwrap();
        assert!(!layout.remove_cluster(&lock).unwrap());
        // `bailiwick pki` makes such a folder too, with the keys of a real cluster.
        fs::create_dir(layout.pki_dir()).unwrap();
        assert!(layout.remove_cluster(&lock).is_err() && layout.require_cluster().is_err());
        crate::dev::DevTokenMinter::open(&layout).unwrap();
        assert!(layout.remove_cluster(&lock).unwrap());
        assert!(orders.exists() && !layout.pki_dir().exists());
    }
}
