//! The certificate and the key with which a process proves its identity. Both can change while it runs.

use std::path::Path;
use std::sync::Arc;

use bailiwick_base::config_file::strip_byte_order_mark;
use bailiwick_base::secret::{self, FileError};
use bailiwick_base::tls::crypto_provider;
use bailiwick_core::pinned::LocalDomain;
use bailiwick_proto::edge::Credentials;
use parking_lot::RwLock;
use ring::hmac;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use zeroize::Zeroizing;

use super::CertificateDetails;
use super::trust::{CERTIFICATE_FILE, KEY_FILE, chain_to_pem, der_to_pem, read_certificates};
use crate::ProcessIdentity;

const REMEDY: &str = "issue it again with `bailiwick pki issue`, or join with a new invitation";

/// The certificate that each new handshake shows.
#[derive(Debug)]
pub struct CertificateCell(RwLock<Arc<CertifiedKey>>);

impl CertificateCell {
    /// Takes a chain and its key.
    ///
    /// # Errors
    /// [`rustls::Error`] if the key can't be used, or does not belong to the first certificate.
    pub fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, rustls::Error> {
        let pair = CertifiedKey::from_der(chain, key, &crypto_provider())?;
        Ok(Self(RwLock::new(Arc::new(pair))))
    }

    pub(super) fn current(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.0.read())
    }

    /// Shows the certificate of `newer` from now on.
    pub fn replace(&self, newer: &Self) {
        let newer = newer.current();
        *self.0.write() = newer;
    }

    /// Returns the certificates, the holder's first.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.current().cert.clone()
    }

    /// Returns the facts of each certificate in the chain, the holder's first.
    pub fn details(&self) -> Vec<CertificateDetails> {
        self.current().cert.iter().filter_map(|der| CertificateDetails::from_der(der)).collect()
    }
}

impl ResolvesServerCert for CertificateCell {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }
}

impl ResolvesClientCert for CertificateCell {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The certificate chain and the private key of a process.
pub struct TlsCredentials {
    identity: ProcessIdentity,
    pub(crate) cell: Arc<CertificateCell>,
    /// The key of QUIC's stateless resets. It is derived from the private key, so it outlives the process.
    pub(crate) reset_key: hmac::Key,
}

impl TlsCredentials {
    /// Reads `cert.pem` and `key.pem` in `dir`.
    ///
    /// # Errors
    /// A [`FileError`] that names the wrong file. It is also an error if other users than the owner may read the key.
    pub fn load(dir: &Path) -> Result<Self, FileError> {
        Self::from_der(read_credentials(dir)?)
            .map_err(|what| FileError::content(&dir.join(CERTIFICATE_FILE), what, REMEDY))
    }

    /// Takes credentials that are in no file.
    ///
    /// # Errors
    /// The reason why they can't be used.
    pub fn from_der(credentials: Credentials) -> Result<Self, String> {
        let chain: Vec<_> = credentials.chain.into_iter().map(CertificateDer::from).collect();
        let own = chain.first().ok_or("no certificate in it")?;
        let identity = ProcessIdentity::from_certificate(own).map_err(|error| error.to_string())?;
        let derived = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, &credentials.key),
            b"bailiwick stateless reset",
        );
        let cell = CertificateCell::new(chain, PrivateKeyDer::try_from(credentials.key)?)
            .map_err(|error| format!("it does not fit its key: {error}"))?;
        let reset_key = hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref());
        Ok(Self { identity, cell: Arc::new(cell), reset_key })
    }

    /// Returns the process's identity.
    pub fn identity(&self) -> &ProcessIdentity {
        &self.identity
    }

    /// Returns the process's domain, as its certificate attests.
    pub fn local_domain(&self) -> LocalDomain {
        LocalDomain::from_certificate(self.identity.domain.clone())
    }

    /// Returns the facts of each certificate in the chain, the process's own first.
    pub fn details(&self) -> Vec<CertificateDetails> {
        self.cell.details()
    }

    /// Returns the certificates, the process's own first.
    pub fn certificate_chain(&self) -> Vec<CertificateDer<'static>> {
        self.cell.chain()
    }
}

pub(crate) fn read_private_key(path: &Path) -> Result<Vec<u8>, FileError> {
    let pem = secret::read(path)?;
    let key = PrivateKeyDer::from_pem_slice(strip_byte_order_mark(pem.expose()));
    Ok(key.map_err(|error| FileError::content(path, error, REMEDY))?.secret_der().to_vec())
}

/// Reads `cert.pem` and `key.pem` in `dir`, whatever they are for.
pub fn read_credentials(dir: &Path) -> Result<Credentials, FileError> {
    let chain = read_certificates(&dir.join(CERTIFICATE_FILE))?;
    let key = read_private_key(&dir.join(KEY_FILE))?;
    Ok(Credentials { chain: chain.iter().map(|der| der.to_vec()).collect(), key })
}

/// Replaces `cert.pem` in `dir`, and `key.pem` if there is a new key.
///
/// # Errors
/// [`FileError`] if a file can't be written.
pub fn write_credentials(dir: &Path, credentials: &Credentials) -> Result<(), FileError> {
    bailiwick_base::durable::create_dir(dir).map_err(FileError::io("create", dir))?;
    if !credentials.key.is_empty() {
        let key = Zeroizing::new(der_to_pem("PRIVATE KEY", &credentials.key));
        secret::replace(&dir.join(KEY_FILE), key.as_bytes())?;
    }
    secret::replace_public_file(
        &dir.join(CERTIFICATE_FILE),
        chain_to_pem(&credentials.chain).as_bytes(),
    )
}
