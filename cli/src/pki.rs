//! `bailiwick pki`: creates a CA and keys for each domain, and certificates that name a process's domain and region.

use std::path::{Path, PathBuf};

use bailiwick_base::secret::FileError;
use bailiwick_core::ids::{ClusterName, DomainId, NodeName, RegionId};
use bailiwick_net::pki::{self, CertificateLifetimes, PkiError};
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_node::config::{ConfigErrors, NodeConfig, RawConfig};
use bailiwick_node_users::crypto::{SealError, SecretKey, keys};
use clap::{Subcommand, ValueEnum};

/// The subcommands of `bailiwick pki`.
#[derive(Debug, Clone, Subcommand)]
pub enum PkiCommand {
    /// Create a CA and keys for a domain, and add the domain to the trust bundle.
    Init {
        /// The cluster's name.
        #[arg(long)]
        cluster: ClusterName,
        /// The domain.
        #[arg(long)]
        domain: DomainId,
        /// Folder for all keys and certificates. Keep the CA's key off the machines of the cluster.
        #[arg(long, default_value = "pki")]
        dir: PathBuf,
    },
    /// Issue a certificate, signed by the domain's own CA.
    Issue {
        /// The cluster's name.
        #[arg(long)]
        cluster: ClusterName,
        /// Domain of the process.
        #[arg(long)]
        domain: DomainId,
        /// Region of the process.
        #[arg(long)]
        region: RegionId,
        /// Role of the process.
        #[arg(long, value_enum)]
        role: RoleArg,
        /// Name of the process.
        #[arg(long)]
        name: NodeName,
        /// DNS names and IP addresses of the process, for clients that check them.
        #[arg(long = "san")]
        names: Vec<String>,
        /// Folder with the keys and certificates of `pki init`.
        #[arg(long, default_value = "pki")]
        dir: PathBuf,
        /// Folder for the new `cert.pem` and `key.pem`.
        #[arg(long)]
        out: PathBuf,
    },
    /// Let Vault wrap a node's epoch keys, under the newest version of its key.
    WrapKeys {
        /// The node's configuration, with the table `[vault]`.
        #[arg(long)]
        config: PathBuf,
    },
}

/// A process's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RoleArg {
    /// A node.
    Node,
    /// A router.
    Router,
    /// An operator, for `bailiwick cluster` without the root key.
    Operator,
}

/// The reason why a key or certificate was not created.
#[derive(Debug, thiserror::Error)]
pub enum PkiCommandError {
    /// A certificate could not be created.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// A key could not be created.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A file could not be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// The configuration is wrong.
    #[error(transparent)]
    Config(#[from] ConfigErrors),
}

/// Runs the subcommand.
///
/// # Errors
/// [`PkiCommandError`]. No existing file is ever overwritten.
pub async fn run(command: PkiCommand) -> Result<(), PkiCommandError> {
    match command {
        PkiCommand::Init { cluster, domain, dir } => create_domain(&dir, &cluster, &domain),
        PkiCommand::WrapKeys { config } => {
            let config = RawConfig::load(&config).and_then(NodeConfig::try_from)?;
            let count = config.key_folder().wrap_epochs().await?;
            eprintln!("Vault has wrapped {count} epoch keys in {}.", config.keys_dir.display());
            Ok(())
        }
        PkiCommand::Issue { cluster, domain, region, role, name, names, dir, out } => {
            let role = match role {
                RoleArg::Node => ProcessRole::Node,
                RoleArg::Router => ProcessRole::Router,
                RoleArg::Operator => ProcessRole::Operator,
            };
            let identity = ProcessIdentity { cluster, domain, region, role, name };
            pki::issue_certificate(&dir, &identity, &names, &out, CertificateLifetimes::default())?;
            Ok(())
        }
    }
}

/// Creates the root and the keys of a domain, and the cluster's secret if there is none.
pub(crate) fn create_domain(
    dir: &Path,
    cluster: &ClusterName,
    domain: &DomainId,
) -> Result<(), PkiCommandError> {
    let files = pki::init_domain(dir, cluster, domain, CertificateLifetimes::default())?;
    let seed = SecretKey::from_slice(bailiwick_base::secret::read(&files.receipt_key)?.expose())?;
    keys::create_with_receipt_seed(&dir.join(domain.as_str()).join("keys"), &seed)?;
    let cluster_key = dir.join("cluster.key");
    if !cluster_key.exists() {
        keys::create_cluster_secret(&cluster_key)?;
    }
    Ok(())
}
