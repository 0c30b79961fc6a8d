//! The facts of a certificate that renewal and revocation need.

use std::path::Path;

use bailiwick_base::secret::FileError;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::edge::Revocation;
use ring::digest::{SHA256, digest};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::trust::read_certificates;
use crate::ProcessIdentity;

/// The key and the dates of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateDetails {
    /// The public key, as a SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    /// The first moment at which it is valid.
    pub not_before: UnixMillis,
    /// The last moment at which it is valid.
    pub not_after: UnixMillis,
}

/// Returns the SHA-256 of a public key. The ledger knows keys by it.
pub fn hash_public_key(public_key: &[u8]) -> Vec<u8> {
    digest(&SHA256, public_key).as_ref().to_vec()
}

impl CertificateDetails {
    /// Reads a certificate in DER. It verifies nothing.
    pub fn from_der(certificate: &[u8]) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let [not_before, not_after] = [parsed.validity().not_before, parsed.validity().not_after]
            .map(|time| UnixMillis(time.timestamp().saturating_mul(1000)));
        Some(Self { public_key: parsed.public_key().raw.to_vec(), not_before, not_after })
    }

    /// Reads the first certificate of a PEM file.
    ///
    /// # Errors
    /// [`FileError`] if the file holds none.
    pub fn from_file(path: &Path) -> Result<Self, FileError> {
        let first = read_certificates(path)?.first().and_then(|der| Self::from_der(der));
        first.ok_or_else(|| FileError::content(path, "no certificate in it", "name a cert.pem"))
    }

    /// Returns the hash of the public key.
    pub fn key_hash(&self) -> Vec<u8> {
        hash_public_key(&self.public_key)
    }

    /// Returns whether the certificate has begun at `now`, and has not ended.
    pub fn is_valid_at(&self, now: UnixMillis) -> bool {
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Returns the time until the certificate ends. It is negative afterwards.
    pub fn seconds_left(&self, now: UnixMillis) -> i64 {
        self.not_after.0.saturating_sub(now.0) / 1000
    }
}

/// Returns whether a revocation names `holder`, and came after its certificate.
pub fn is_name_revoked(
    holder: &ProcessIdentity,
    certified_at: UnixMillis,
    revoked: &Revocation,
) -> bool {
    !holder.role.needs_root()
        && revoked.domain == holder.domain.as_str()
        && revoked.name == holder.name.as_str()
        && certified_at.0 <= revoked.at_ms
}

/// Returns whether a revocation ends the `chain` of `holder`. A domain revokes only its own certificates.
pub(crate) fn is_chain_ended(
    chain: &[CertificateDetails],
    holder: &ProcessIdentity,
    revoked: &Revocation,
) -> bool {
    let Some((leaf, signers)) = chain.split_first() else { return true };
    if revoked.domain != holder.domain.as_str() || !revoked.name.is_empty() {
        return is_name_revoked(holder, leaf.not_before, revoked);
    }
    let is_spared = revoked.spared.get(holder.name.as_str()) == Some(&leaf.key_hash());
    leaf.key_hash() == revoked.key
        || !is_spared && signers.iter().any(|signer| signer.key_hash() == revoked.key)
}
