//! The files and folders in which the development cluster keeps its state.

use std::path::{Path, PathBuf};

use crate::error::ClientError;

/// The paths below the root folder of the state.
#[derive(Debug, Clone)]
pub struct StateLayout {
    root: PathBuf,
}

impl StateLayout {
    /// Returns the layout below `root`.
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// The root folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folder of the domains' CAs and keys, and of the trust bundle.
    pub fn pki_dir(&self) -> PathBuf {
        self.root.join("pki")
    }

    /// The folder of the trust bundle.
    pub fn trust_dir(&self) -> PathBuf {
        self.pki_dir().join("trust")
    }

    /// The folder with the keys of a domain's nodes.
    pub fn domain_keys_dir(&self, domain: &str) -> PathBuf {
        self.pki_dir().join(domain).join("keys")
    }

    /// The folder with the private keys of the made-up staff. No node or router reads it.
    pub fn staff_dir(&self) -> PathBuf {
        self.pki_dir().join("staff")
    }

    /// The file with the cluster's secret.
    pub fn cluster_key_file(&self) -> PathBuf {
        self.pki_dir().join("cluster.key")
    }

    /// The file with the key that signs tokens.
    pub fn token_key_file(&self) -> PathBuf {
        self.root.join("tokens").join("signing.pem")
    }

    /// The file with the public half of that key.
    pub fn jwks_file(&self) -> PathBuf {
        self.root.join("tokens").join("jwks.json")
    }

    /// The folder with a copy of the default packs.
    pub fn policies_dir(&self) -> PathBuf {
        self.root.join("policies")
    }

    /// A node's folder.
    pub fn node_dir(&self, name: &str) -> PathBuf {
        self.root.join("nodes").join(name)
    }

    /// A router's folder.
    pub fn router_dir(&self, domain: &str) -> PathBuf {
        self.root.join("routers").join(domain)
    }

    /// The file that names the loaded data set and its example users.
    pub fn dataset_summary_file(&self) -> PathBuf {
        self.root.join("loaded.json")
    }

    /// Checks that `dev` has made a cluster here.
    pub fn require_cluster(&self) -> Result<(), ClientError> {
        let exists = self.token_key_file().exists() && self.pki_dir().is_dir();
        if exists { Ok(()) } else { Err(self.no_cluster_error()) }
    }

    pub(crate) fn no_cluster_error(&self) -> ClientError {
        ClientError::NoCluster {
            dir: std::path::absolute(&self.root).unwrap_or_else(|_| self.root.clone()),
        }
    }
}
