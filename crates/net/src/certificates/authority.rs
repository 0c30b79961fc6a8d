//! A key that signs certificates: the root of a domain, or its issuing key.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::edge::Credentials;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SanType, SigningKey as _,
    SubjectPublicKeyInfo,
};
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use x509_parser::prelude::FromDer as _;

use super::CertificateDetails;
use super::credentials::read_private_key;
use super::pki::{CA_FILE, CA_KEY_FILE, PkiError, creation_error};
use super::trust::{DomainTrust, read_ca};
use crate::ProcessIdentity;

/// Clocks differ between machines, so a certificate is valid from this long before it was made.
pub(crate) const BACKDATING_MS: i64 = 60 * 60 * 1000;

/// No message of TLS begins like this, so a proof is never a signature of a handshake.
const PROOF_PREFIX: &[u8] = b"bailiwick join";
/// No certificate begins like this.
const VOUCHER_PREFIX: &[u8] = b"bailiwick receipt key";

/// A key pair that has no certificate yet.
pub struct NewKey(KeyPair);

impl NewKey {
    /// Draws a key.
    ///
    /// # Errors
    /// [`PkiError`] if the system has no randomness.
    pub fn generate() -> Result<Self, PkiError> {
        // `is_signed_by` checks only this curve, as do the nodes of former releases.
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Self).map_err(creation_error("a key"))
    }

    /// Reads what [`NewKey::private_key`] returned.
    ///
    /// # Errors
    /// [`PkiError`] if it is no key.
    pub fn from_der(private_key: &[u8]) -> Result<Self, PkiError> {
        KeyPair::try_from(private_key).map(Self).map_err(creation_error("a key from its file"))
    }

    /// Returns the private key, as PKCS #8.
    pub fn private_key(&self) -> Vec<u8> {
        self.0.serialize_der()
    }

    /// Returns the public key, as a SubjectPublicKeyInfo.
    pub fn public_key(&self) -> Vec<u8> {
        self.0.subject_public_key_info()
    }

    /// Proves that this key's holder uses the invitation whose key has the hash `invitation`.
    ///
    /// # Errors
    /// [`PkiError`] if the cryptography fails.
    pub fn prove_possession(&self, invitation: &[u8]) -> Result<Vec<u8>, PkiError> {
        self.0.sign(&[PROOF_PREFIX, invitation].concat()).map_err(creation_error("a signature"))
    }
}

/// Returns whether `proof` comes from [`NewKey::prove_possession`] of the holder of `public_key`.
pub fn is_possession_proven(public_key: &[u8], invitation: &[u8], proof: &[u8]) -> bool {
    is_signed_by(public_key, &[PROOF_PREFIX, invitation].concat(), proof)
}

impl DomainTrust {
    /// Returns whether `signature` comes from [`CertificateAuthority::vouch_for_key`] of one of the domain's roots.
    pub fn has_vouched(&self, description: &[u8], signature: &[u8]) -> bool {
        let message = [VOUCHER_PREFIX, description].concat();
        let mut roots = self
            .ca
            .iter()
            .chain(&self.former_ca)
            .filter_map(|root| CertificateDetails::from_der(root));
        roots.any(|root| is_signed_by(&root.public_key, &message, signature))
    }
}

fn is_signed_by(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    x509_parser::x509::SubjectPublicKeyInfo::from_der(public_key).is_ok_and(|(_, key)| {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key.subject_public_key.data)
            .verify(message, signature)
            .is_ok()
    })
}

/// A key that signs certificates.
pub struct CertificateAuthority {
    signer: Issuer<'static, KeyPair>,
    /// The certificates between a root and the ones that this key signs.
    intermediates: Vec<Vec<u8>>,
    /// The key's own certificate.
    pub details: CertificateDetails,
}

impl CertificateAuthority {
    /// Makes a root. Returns its certificate and key.
    pub(crate) fn create_root(name: &str, lifetime: Duration) -> Result<Credentials, PkiError> {
        // Below a root stands at most one issuing key.
        let key = NewKey::generate()?;
        let mut params = authority_params(name, 1);
        set_validity(&mut params, UnixMillis(0), end_after(lifetime));
        let certificate = params.self_signed(&key.0).map_err(creation_error("a CA"))?;
        Ok(Credentials { chain: vec![certificate.der().to_vec()], key: key.private_key() })
    }

    /// Reads the root in a domain's folder.
    ///
    /// # Errors
    /// [`PkiError`] if a file is missing or wrong, or if the root has expired.
    pub fn load_root(home: &Path) -> Result<Self, PkiError> {
        let chain = read_ca(&home.join(CA_FILE), system_clock())?;
        let chain = chain.iter().map(|der| der.to_vec()).collect();
        let root = Credentials { chain, key: read_private_key(&home.join(CA_KEY_FILE))? };
        Ok(Self { intermediates: Vec::new(), ..Self::from_issuer(&root)? })
    }

    /// Takes an issuing key with its certificate.
    ///
    /// # Errors
    /// [`PkiError`] if the two can't be read, or don't belong together.
    pub fn from_issuer(issuer: &Credentials) -> Result<Self, PkiError> {
        let key = NewKey::from_der(&issuer.key)?;
        let own = issuer.chain.first();
        let details = own.and_then(|own| CertificateDetails::from_der(own));
        let Some((own, details)) =
            own.zip(details.filter(|own| own.public_key == key.public_key()))
        else {
            let reason = "the signing key does not fit its certificate".into();
            return Err(PkiError::CreationFailed { what: "certificates", reason });
        };
        let signer = Issuer::from_ca_cert_der(&own.as_slice().into(), key.0);
        let signer = signer.map_err(creation_error("certificates"))?;
        Ok(Self { signer, intermediates: issuer.chain.clone(), details })
    }

    /// Signs the description of a later receipt key.
    ///
    /// # Errors
    /// [`PkiError`] if the cryptography fails, or if nodes could not check the signature.
    pub fn vouch_for_key(&self, description: &[u8]) -> Result<Vec<u8>, PkiError> {
        let message = [VOUCHER_PREFIX, description].concat();
        let signature = self.signer.key().sign(&message).map_err(creation_error("a signature"))?;
        if !is_signed_by(&self.details.public_key, &message, &signature) {
            let reason = "the root's key must be of the curve P-256".into();
            return Err(PkiError::CreationFailed { what: "a signature", reason });
        }
        Ok(signature)
    }

    /// Makes an issuing key with its certificate.
    ///
    /// # Errors
    /// [`PkiError`] if the cryptography fails.
    pub fn create_issuer(&self, name: &str, lifetime: Duration) -> Result<Credentials, PkiError> {
        let key = NewKey::generate()?;
        let chain =
            self.sign(authority_params(name, 0), &key.public_key(), UnixMillis(0), lifetime)?;
        Ok(Credentials { chain, key: key.private_key() })
    }

    /// Makes a key with a certificate for `identity`. `names` are for clients that check DNS names or IP addresses.
    ///
    /// # Errors
    /// [`PkiError`] if a name is malformed.
    pub fn create_credentials(
        &self,
        identity: &ProcessIdentity,
        names: &[String],
        lifetime: Duration,
    ) -> Result<Credentials, PkiError> {
        let key = NewKey::generate()?;
        let params = process_params(identity, names)?;
        let chain = self.sign(params, &key.public_key(), UnixMillis(0), lifetime)?;
        Ok(Credentials { chain, key: key.private_key() })
    }

    /// Certifies a key that its holder has made. The certificate begins no earlier than `earliest`.
    ///
    /// # Errors
    /// [`PkiError`] if `public_key` is none.
    pub fn certify_key(
        &self,
        identity: &ProcessIdentity,
        public_key: &[u8],
        earliest: UnixMillis,
        lifetime: Duration,
    ) -> Result<Credentials, PkiError> {
        let chain = self.sign(process_params(identity, &[])?, public_key, earliest, lifetime)?;
        Ok(Credentials { chain, key: Vec::new() })
    }

    /// Returns the whole chain. No certificate outlives the key that signs it.
    fn sign(
        &self,
        mut params: CertificateParams,
        public_key: &[u8],
        earliest: UnixMillis,
        lifetime: Duration,
    ) -> Result<Vec<Vec<u8>>, PkiError> {
        set_validity(&mut params, earliest, end_after(lifetime).min(self.details.not_after));
        params.use_authority_key_identifier_extension = true;
        // The library would derive the number from the key, which a renewal keeps.
        params.serial_number = Some(system_clock().0.unsigned_abs().into());
        let signed = SubjectPublicKeyInfo::from_der(public_key)
            .and_then(|key| params.signed_by(&key, &self.signer))
            .map_err(creation_error("a certificate"))?;
        Ok([signed.der().to_vec()].into_iter().chain(self.intermediates.clone()).collect())
    }
}

fn authority_params(name: &str, depth: u8) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(depth));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn process_params(
    identity: &ProcessIdentity,
    names: &[String],
) -> Result<CertificateParams, PkiError> {
    let text = |text: &str| text.to_owned().try_into().map_err(creation_error("a name"));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, identity.name.as_str());
    params.subject_alt_names.push(SanType::URI(text(&identity.to_string())?));
    for name in names {
        params.subject_alt_names.push(match name.parse::<IpAddr>() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) => SanType::DnsName(text(name)?),
        });
    }
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

fn end_after(lifetime: Duration) -> UnixMillis {
    system_clock().plus_ms(i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX))
}

fn set_validity(params: &mut CertificateParams, earliest: UnixMillis, end: UnixMillis) {
    let to_date = |time: UnixMillis| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(time.0.unsigned_abs())
    };
    params.not_before = to_date(system_clock().plus_ms(-BACKDATING_MS).max(earliest));
    params.not_after = to_date(end);
}
