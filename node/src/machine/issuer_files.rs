//! The files of the issuing key, on the one node of a domain that has it.

use std::path::PathBuf;

use bailiwick_net::certificates::{CertificateAuthority, read_credentials};

use super::LocalMachine;

/// The folder of the issuing key and its certificate, inside `credentials_dir`.
pub const ISSUER_DIR: &str = "issuer";

impl LocalMachine {
    pub(crate) fn issuer_dir(&self) -> PathBuf {
        self.config.credentials_dir.join(ISSUER_DIR)
    }

    /// Reads the issuing key, if this node has one.
    pub(crate) fn load_issuer(&self) -> Option<CertificateAuthority> {
        self.certificates.as_ref()?;
        CertificateAuthority::from_issuer(&read_credentials(&self.issuer_dir()).ok()?).ok()
    }
}
