//! The public key infrastructure behind `bailiwick pki`.
//!
//! It makes a certificate authority (CA) for each domain, certificates for the domain's processes, and the trust
//! bundle. The bundle tells every process which CA speaks for which domain.
//!
//! ```text
//! <dir>/trust/trust.toml, eu.pem ...   for every process
//! <dir>/eu/ca.pem, ca.key              only for operators who may create processes of the domain
//! <dir>/eu/receipt.key                 for the domain's own nodes
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_base::secret::{self, FileError, SecretBytes};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{ClusterName, DomainId};
use bailiwick_core::time::DAY;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use zeroize::Zeroizing;

use super::identity::ProcessIdentity;
use super::trust::{
    CERTIFICATE_FILE, DomainTrust, KEY_FILE, TRUST_FILE, TrustBundle, chain_to_pem, der_to_pem,
    read_trust_file,
};
use crate::certificates::CertificateAuthority;

/// The folder of the trust bundle, beside the domains' folders.
pub const TRUST_DIR: &str = "trust";
/// The CA's certificate, in its domain's folder.
pub const CA_FILE: &str = "ca.pem";
/// The CA's private key, in its domain's folder.
pub const CA_KEY_FILE: &str = "ca.key";
/// The key that the domain's nodes sign receipts with, in its domain's folder. It is an Ed25519 seed of 32 bytes.
pub const RECEIPT_KEY_FILE: &str = "receipt.key";

/// The lifetimes of certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateLifetimes {
    /// The lifetime of a domain's CA.
    pub ca: Duration,
    /// The lifetime of a process's certificate.
    pub process: Duration,
}

impl Default for CertificateLifetimes {
    fn default() -> Self {
        Self { ca: 3650 * DAY, process: 365 * DAY }
    }
}

/// A CA, key or certificate could not be made.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file is missing or malformed, or exists already.
    #[error(transparent)]
    File(#[from] FileError),
    /// The cryptography library returned an error.
    #[error("cannot make {what}: {reason}")]
    CreationFailed {
        /// The thing that was to be made.
        what: &'static str,
        /// The library's message.
        reason: String,
    },
    /// The bundle belongs to another cluster.
    #[error("{} is the bundle of cluster {found}, not of {wanted}", path.display())]
    ClusterMismatch {
        /// The bundle's file.
        path: PathBuf,
        /// The bundle's cluster.
        found: ClusterName,
        /// The cluster that was asked for.
        wanted: ClusterName,
    },
    /// The bundle already has the domain.
    #[error("{} has domain {domain} already", path.display())]
    DomainExists {
        /// The bundle's file.
        path: PathBuf,
        domain: DomainId,
    },
}

impl PkiError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::File(error) => error.kind(),
            Self::CreationFailed { .. } => ErrorKind::Broken,
            Self::ClusterMismatch { .. } => ErrorKind::Invalid,
            Self::DomainExists { .. } => ErrorKind::Stale,
        }
    }
}

pub(crate) fn creation_error(what: &'static str) -> impl FnOnce(rcgen::Error) -> PkiError {
    move |error| PkiError::CreationFailed { what, reason: error.to_string() }
}

/// The files that [`init_domain`] made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainFiles {
    /// The CA's certificate.
    pub ca: PathBuf,
    /// The CA's private key, mode 0600.
    pub ca_key: PathBuf,
    /// The private key for receipts, mode 0600. Only this domain's nodes may have it.
    pub receipt_key: PathBuf,
    /// The folder of the trust bundle. Every process needs a copy.
    pub trust: PathBuf,
}

/// Makes a domain's CA and receipt key under `<dir>/<domain>`, and adds the domain to the trust bundle in
/// `<dir>/trust`.
///
/// # Errors
/// [`PkiError`] when the domain already exists or a file can't be written. Nothing is overwritten.
pub fn init_domain(
    dir: &Path,
    cluster: &ClusterName,
    domain: &DomainId,
    lifetimes: CertificateLifetimes,
) -> Result<DomainFiles, PkiError> {
    let home = dir.join(domain.as_str());
    let trust = dir.join(TRUST_DIR);
    check_bundle(&trust, cluster, domain)?;
    create_folder(&home)?;
    let files = DomainFiles {
        ca: home.join(CA_FILE),
        ca_key: home.join(CA_KEY_FILE),
        receipt_key: home.join(RECEIPT_KEY_FILE),
        trust: trust.clone(),
    };
    let root = CertificateAuthority::create_root(&format!("{cluster} {domain} CA"), lifetimes.ca)?;
    secret::create(&files.ca_key, Zeroizing::new(der_to_pem("PRIVATE KEY", &root.key)).as_bytes())?;
    create_certificate_file(&files.ca, &chain_to_pem(&root.chain))?;
    let (private, receipt_key) = new_receipt_key()?;
    secret::create(&files.receipt_key, private.expose())?;
    let own = DomainTrust {
        ca: root.chain.into_iter().map(Into::into).collect(),
        former_ca: Vec::new(),
        receipt_key,
    };
    TrustBundle { cluster: cluster.clone(), domains: [(domain.clone(), own)].into() }
        .save(&trust)?;
    Ok(files)
}

/// The files that [`issue_certificate`] made. [`crate::TlsCredentials::load`] reads their folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedFiles {
    pub certificate: PathBuf,
    /// The private key, mode 0600.
    pub key: PathBuf,
}

/// Issues a certificate for `identity` and writes it with its key into `out`.
///
/// The CA of the identity's own domain, under `<dir>/<domain>`, signs it. `names` are DNS names and IP addresses for
/// clients that check those. Peers check the identity only.
///
/// # Errors
/// [`PkiError`] when the CA can't be read or a file can't be written. Nothing is overwritten.
pub fn issue_certificate(
    dir: &Path,
    identity: &ProcessIdentity,
    names: &[String],
    out: &Path,
    lifetimes: CertificateLifetimes,
) -> Result<IssuedFiles, PkiError> {
    let bundle = dir.join(TRUST_DIR).join(TRUST_FILE);
    let found = read_trust_file(&bundle)?.cluster;
    if found != identity.cluster {
        return Err(PkiError::ClusterMismatch {
            path: bundle,
            found,
            wanted: identity.cluster.clone(),
        });
    }
    let root = CertificateAuthority::load_root(&dir.join(identity.domain.as_str()))?;
    let issued = root.create_credentials(identity, names, lifetimes.process)?;
    create_folder(out)?;
    let files = IssuedFiles { certificate: out.join(CERTIFICATE_FILE), key: out.join(KEY_FILE) };
    secret::create(&files.key, Zeroizing::new(der_to_pem("PRIVATE KEY", &issued.key)).as_bytes())?;
    create_certificate_file(&files.certificate, &chain_to_pem(&issued.chain))?;
    Ok(files)
}

/// Checks that the bundle in `trust` may get the domain.
fn check_bundle(trust: &Path, cluster: &ClusterName, domain: &DomainId) -> Result<(), PkiError> {
    let path = trust.join(TRUST_FILE);
    if !path.exists() {
        return Ok(());
    }
    let bundle = read_trust_file(&path)?;
    if bundle.cluster != *cluster {
        return Err(PkiError::ClusterMismatch {
            path,
            found: bundle.cluster,
            wanted: cluster.clone(),
        });
    }
    if bundle.domains.contains_key(domain) {
        return Err(PkiError::DomainExists { path, domain: domain.clone() });
    }
    Ok(())
}

fn create_folder(path: &Path) -> Result<(), FileError> {
    durable::create_dir(path).map_err(FileError::io("create", path))
}

fn create_certificate_file(path: &Path, pem: &str) -> Result<(), FileError> {
    durable::create_file(path, FileAccess::Public, pem.as_bytes())
        .map_err(FileError::io("create", path))
}

fn new_receipt_key() -> Result<(SecretBytes, [u8; 32]), PkiError> {
    let refused = |reason: String| PkiError::CreationFailed { what: "a receipt key", reason };
    let rng = ring::rand::SystemRandom::new();
    let seed: Zeroizing<[u8; 32]> = Zeroizing::new(
        ring::rand::generate(&rng).map_err(|error| refused(error.to_string()))?.expose(),
    );
    let pair =
        Ed25519KeyPair::from_seed_unchecked(&*seed).map_err(|error| refused(error.to_string()))?;
    let public = <[u8; 32]>::try_from(pair.public_key().as_ref())
        .map_err(|error| refused(error.to_string()))?;
    Ok((SecretBytes::new(seed.to_vec()), public))
}
