//! The trust bundle: the root CA and the receipt key of each domain.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_base::clock::system_clock;
use bailiwick_base::config_file::strip_byte_order_mark;
use bailiwick_base::secret::{self, FileError};
use bailiwick_core::ids::{ClusterName, DomainId, UnixMillis};
use bailiwick_proto::edge::TrustedDomain;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::RwLock;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The main file of a trust bundle, in the bundle's folder.
pub const TRUST_FILE: &str = "trust.toml";
/// The certificate of a process, in the process's folder.
pub const CERTIFICATE_FILE: &str = "cert.pem";
/// The private key of a process, in the process's folder.
pub const KEY_FILE: &str = "key.pem";

/// The content of `trust.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawTrust {
    pub(crate) cluster: ClusterName,
    #[serde(default)]
    pub(crate) domains: BTreeMap<DomainId, RawDomain>,
}

/// The entry of one domain in `trust.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawDomain {
    /// The CA's files, beside `trust.toml`. There are several while a domain changes its CA.
    pub(crate) ca: Vec<String>,
    /// The files of former CAs that have vouched for a later receipt key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_ca: Vec<String>,
    /// The Ed25519 public key for receipts, in base64.
    pub(crate) receipt_key: String,
}

/// The CA and the receipt key of one domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainTrust {
    /// The certificates of the domain's own CA.
    pub ca: Vec<CertificateDer<'static>>,
    /// Former CAs, also expired ones. They certify nothing, and still vouch for receipt keys.
    pub former_ca: Vec<CertificateDer<'static>>,
    /// The domain's first Ed25519 public key for receipts. The ledger has the later ones.
    pub receipt_key: [u8; 32],
}

/// The CA of each domain. No two domains share a CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustBundle {
    pub cluster: ClusterName,
    /// The cluster's domains.
    pub domains: BTreeMap<DomainId, DomainTrust>,
}

impl TrustBundle {
    /// Reads `trust.toml` in `dir`, and the certificates that it names.
    ///
    /// # Errors
    /// A [`FileError`] that names the wrong file. It is also an error if a CA's certificate has expired.
    pub fn load(dir: &Path) -> Result<Self, FileError> {
        Self::load_at(dir, system_clock())
    }

    fn load_at(dir: &Path, now: UnixMillis) -> Result<Self, FileError> {
        let path = dir.join(TRUST_FILE);
        let raw = read_trust_file(&path)?;
        let mut domains = BTreeMap::new();
        for (domain, entry) in raw.domains {
            let receipt_key = parse_receipt_key(&path, &entry.receipt_key)?;
            let ca = entry.ca.iter().map(|name| read_ca(&ca_path(&path, dir, name)?, now));
            let ca: Vec<_> = ca.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect();
            if ca.is_empty() {
                let what = format!("domain {domain} names no CA");
                return Err(FileError::content(&path, what, "name its CA's file in `ca`"));
            }
            let mut former_ca = Vec::new();
            for name in &entry.former_ca {
                former_ca.extend(read_certificates(&ca_path(&path, dir, name)?)?);
            }
            domains.insert(domain, DomainTrust { ca, former_ca, receipt_key });
        }
        let bundle = Self { cluster: raw.cluster, domains };
        bundle.check_distinct_keys(&path)?;
        Ok(bundle)
    }

    /// Returns the domains in the form in which they travel.
    pub fn to_entries(&self) -> Vec<TrustedDomain> {
        let entries = self.domains.iter().map(|(domain, trust)| TrustedDomain {
            domain: domain.to_string(),
            roots: trust.ca.iter().map(|root| root.to_vec()).collect(),
            former_roots: trust.former_ca.iter().map(|root| root.to_vec()).collect(),
            receipt_key: trust.receipt_key.to_vec(),
        });
        entries.collect()
    }

    /// Returns the bundle with further domains. A domain that it has already must be the same.
    ///
    /// # Errors
    /// A [`FileError`] if an entry is malformed, contradicts the bundle, or shares a key with another domain.
    pub fn with_entries(&self, entries: &[TrustedDomain]) -> Result<Self, FileError> {
        let mut bundle = self.clone();
        let path = Path::new(TRUST_FILE);
        let refused =
            |what: String| FileError::content(path, what, "compare it with the operator's");
        for entry in entries {
            let (Ok(domain), Ok(receipt_key), false) =
                (entry.domain.parse(), entry.receipt_key[..].try_into(), entry.roots.is_empty())
            else {
                return Err(refused("the entry of a domain is malformed".into()));
            };
            let [ca, former_ca] = [&entry.roots, &entry.former_roots]
                .map(|roots| roots.iter().cloned().map(CertificateDer::from).collect());
            let known =
                bundle.domains.entry(domain).or_insert(DomainTrust { ca, former_ca, receipt_key });
            if known.receipt_key != receipt_key {
                return Err(refused(format!("it has another domain {}", entry.domain)));
            }
        }
        bundle.check_distinct_keys(path).map(|()| bundle)
    }

    /// Adds the domains that the bundle in `dir` lacks. A reader finds either the old bundle or the new one.
    ///
    /// # Errors
    /// A [`FileError`] if a file can't be written.
    pub fn save(&self, dir: &Path) -> Result<(), FileError> {
        let path = dir.join(TRUST_FILE);
        bailiwick_base::durable::create_dir(dir).map_err(FileError::io("create", dir))?;
        let mut raw = if path.exists() {
            read_trust_file(&path)?
        } else {
            RawTrust { cluster: self.cluster.clone(), domains: BTreeMap::new() }
        };
        for (domain, trust) in &self.domains {
            if !raw.domains.contains_key(domain) {
                let entry = RawDomain {
                    ca: save_roots(dir, format!("{domain}.pem"), &trust.ca)?,
                    former_ca: save_roots(dir, format!("{domain}.former.pem"), &trust.former_ca)?,
                    receipt_key: BASE64.encode(trust.receipt_key),
                };
                raw.domains.insert(domain.clone(), entry);
            }
        }
        let text = toml::to_string(&raw)
            .map_err(|error| FileError::content(&path, error, "report this"))?;
        secret::replace_public_file(&path, text.as_bytes())
    }

    /// Checks that no two domains share a key. A shared CA key could issue certificates for the nodes of both domains,
    /// even if each has a certificate of its own. A shared receipt key could sign the consent of both domains' users.
    fn check_distinct_keys(&self, path: &Path) -> Result<(), FileError> {
        let mut cas: BTreeMap<Vec<u8>, &DomainId> = BTreeMap::new();
        let mut receipt_keys: BTreeMap<[u8; 32], &DomainId> = BTreeMap::new();
        let shared = |key: &str, other: &DomainId, domain: &DomainId, remedy| {
            let what = format!("one {key} speaks for both {other} and {domain}");
            Err(FileError::content(path, what, remedy))
        };
        for (domain, trust) in &self.domains {
            for ca in &trust.ca {
                let key = parse_certificate(path, ca)?.public_key().raw.to_vec();
                if let Some(other) = cas.insert(key, domain).filter(|other| *other != domain) {
                    return shared("CA", other, domain, "give each domain its own CA");
                }
            }
            if let Some(other) = receipt_keys.insert(trust.receipt_key, domain) {
                let remedy = "give each domain its own receipt_key";
                return shared("receipt_key", other, domain, remedy);
            }
        }
        Ok(())
    }
}

/// Writes the roots into one file, if there are any. Returns the files.
fn save_roots(
    dir: &Path,
    name: String,
    roots: &[CertificateDer<'_>],
) -> Result<Vec<String>, FileError> {
    if roots.is_empty() {
        return Ok(Vec::new());
    }
    secret::replace_public_file(&dir.join(&name), chain_to_pem(roots).as_bytes())?;
    Ok(vec![name])
}

/// The trust bundle of a running process. All clones see a new one.
#[derive(Debug, Clone)]
pub struct SharedTrust(Arc<RwLock<Arc<TrustBundle>>>);

impl SharedTrust {
    /// Begins with `bundle`.
    pub fn new(bundle: TrustBundle) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(bundle))))
    }

    /// Returns the bundle as it is now.
    pub fn current(&self) -> Arc<TrustBundle> {
        Arc::clone(&self.0.read())
    }

    pub(crate) fn replace(&self, bundle: TrustBundle) {
        *self.0.write() = Arc::new(bundle);
    }
}

/// Writes certificates as the text of a file.
pub(crate) fn chain_to_pem(chain: &[impl AsRef<[u8]>]) -> String {
    chain.iter().map(|certificate| der_to_pem("CERTIFICATE", certificate.as_ref())).collect()
}

pub(crate) fn der_to_pem(label: &str, der: &[u8]) -> String {
    let layout = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), layout)
}

/// Drops the mark that some editors write at the start of a file. Parsers of JSON and PEM take it for content.
pub(crate) fn read_trust_file(path: &Path) -> Result<RawTrust, FileError> {
    let text = std::fs::read_to_string(path).map_err(FileError::io("read", path))?;
    toml::from_str(&text)
        .map_err(|error| FileError::content(path, error, "see `bailiwick pki init`"))
}

fn parse_receipt_key(path: &Path, text: &str) -> Result<[u8; 32], FileError> {
    let decoded = BASE64.decode(text).ok().and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
    decoded.ok_or_else(|| {
        let what = "a receipt_key is not the base64 of 32 bytes";
        FileError::content(path, what, "copy it from the bundle that `bailiwick pki init` wrote")
    })
}

fn ca_path(bundle: &Path, dir: &Path, name: &str) -> Result<PathBuf, FileError> {
    // The bundle passes through several hands, so a name in it must not lead outside its folder.
    if name.is_empty() || name.contains('/') || name.starts_with('.') {
        let what = format!("`{name}` is not the name of a file beside it");
        return Err(FileError::content(bundle, what, "put the CA's file into the same folder"));
    }
    Ok(dir.join(name))
}

/// Reads the certificates of a CA, and checks that they have not expired.
pub(crate) fn read_ca(
    path: &Path,
    now: UnixMillis,
) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let certificates = read_certificates(path)?;
    for certificate in &certificates {
        // TLS reads only the name and the key of a CA. It never looks at the date.
        if let Some(date) = expiry_date_if_past(&parse_certificate(path, certificate)?, now) {
            let what = format!("the CA expired on {date}");
            let remedy =
                "put the domain's new CA there, or take the file out of `ca` in trust.toml";
            return Err(FileError::content(path, what, remedy));
        }
    }
    Ok(certificates)
}

fn parse_certificate<'a>(
    path: &Path,
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, FileError> {
    let parsed = X509Certificate::from_der(certificate).map(|(_, parsed)| parsed);
    parsed.map_err(|error| FileError::content(path, error, "it should hold certificates as PEM"))
}

/// Returns the date on which a certificate expired, or `None` if it is still valid at `now`.
fn expiry_date_if_past(certificate: &X509Certificate<'_>, now: UnixMillis) -> Option<String> {
    let last_second = certificate.validity().not_after.timestamp();
    let date = UnixMillis(last_second.saturating_mul(1000)).utc_date()?;
    (now.0 / 1000 > last_second).then(|| date.to_string())
}

pub(crate) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let pem = std::fs::read(path).map_err(FileError::io("read", path))?;
    let pem = strip_byte_order_mark(&pem);
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let remedy = "it should hold certificates as PEM";
    let certificates = certificates.map_err(|error| FileError::content(path, error, remedy))?;
    if certificates.is_empty() {
        return Err(FileError::content(path, "no certificate in it", remedy));
    }
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TlsCredentials;
    use crate::certificates::pki::{self, CertificateLifetimes};

    fn refusal(bundle: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(TRUST_FILE), bundle).unwrap();
        TrustBundle::load(dir.path()).unwrap_err().to_string()
    }

    #[test]
    fn a_bundle_that_is_wrong_says_where() {
        let key = BASE64.encode([7; 32]);
        let entry = |ca: &str, key: &str| {
            format!("cluster = \"demo\"\n[domains.eu]\nca = [{ca}]\nreceipt_key = \"{key}\"\n")
        };
        for (bundle, message) in [
            (entry("\"../eu.pem\"", &key), "../eu.pem"),
            (entry("\"/etc/eu.pem\"", &key), "/etc/eu.pem"),
            (entry("", &key), "names no CA"),
            (entry("\"eu.pem\"", "AAAA"), "32 bytes"),
            (entry("\"eu.pem\"", &key), "eu.pem"),
            ("cluster = \"demo\"\nsurprise = 1\n".to_owned(), "surprise"),
            ("cluster = \"DEMO\"\n".to_owned(), "cluster name"),
        ] {
            let text = refusal(&bundle);
            assert!(text.contains(message), "{text} should say {message}");
        }
    }

    /// Makes the CAs of `eu` and `us`, and returns the folder of their trust bundle.
    fn new_trust(dir: &Path) -> PathBuf {
        for domain in ["eu", "us"] {
            let cluster = "demo".parse().unwrap();
            let domain = domain.parse().unwrap();
            pki::init_domain(dir, &cluster, &domain, CertificateLifetimes::default()).unwrap();
        }
        dir.join(pki::TRUST_DIR)
    }

    #[test]
    fn an_expired_ca_is_refused_by_file_and_date() {
        let dir = tempfile::tempdir().unwrap();
        let trust = new_trust(dir.path());
        let in_days = |days: i64| UnixMillis(system_clock().0 + days * 24 * 60 * 60 * 1000);
        TrustBundle::load_at(&trust, in_days(3649)).unwrap();
        let error = TrustBundle::load_at(&trust, in_days(3651)).unwrap_err().to_string();
        let date = in_days(3650).utc_date().unwrap().to_string();
        assert!(error.contains("eu.pem") && error.contains(&date), "{error}");
    }

    #[test]
    fn no_two_domains_share_a_key_even_under_different_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let trust = new_trust(dir.path());
        let whole = std::fs::read_to_string(trust.join(TRUST_FILE)).unwrap();
        let mut bundle: RawTrust = toml::from_str(&whole).unwrap();
        let eu = bundle.domains[&"eu".parse().unwrap()].receipt_key.clone();
        bundle.domains.get_mut(&"us".parse().unwrap()).unwrap().receipt_key = eu;
        std::fs::write(trust.join(TRUST_FILE), toml::to_string(&bundle).unwrap()).unwrap();
        let error = TrustBundle::load(&trust).unwrap_err().to_string();
        assert!(error.contains("one receipt_key speaks for both eu and us"), "{error}");

        std::fs::write(trust.join(TRUST_FILE), whole).unwrap();
        let key = std::fs::read_to_string(dir.path().join("eu").join(pki::CA_KEY_FILE)).unwrap();
        let key = rcgen::KeyPair::from_pem(&key).unwrap();
        let renewed = rcgen::CertificateParams::default().self_signed(&key).unwrap();
        std::fs::write(trust.join("us.pem"), renewed.pem()).unwrap();
        let error = TrustBundle::load(&trust).unwrap_err().to_string();
        assert!(error.contains("one CA speaks for both eu and us"), "{error}");
    }

    /// Some editors begin a file with a byte order mark and end its lines with CR and LF.
    #[test]
    fn files_that_an_editor_has_saved_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let trust = new_trust(dir.path());
        let identity = "spiffe://demo/domain/eu/region/eu-west/node/eu-west-1".parse().unwrap();
        let own = dir.path().join("own");
        let lifetimes = CertificateLifetimes::default();
        let save_again = |path: PathBuf| {
            let text = std::fs::read_to_string(&path).unwrap();
            std::fs::write(path, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
        };
        for file in ["eu/ca.pem", "eu/ca.key", "trust/eu.pem", "trust/us.pem", "trust/trust.toml"] {
            save_again(dir.path().join(file));
        }
        pki::issue_certificate(dir.path(), &identity, &[], &own, lifetimes).unwrap();
        save_again(own.join(CERTIFICATE_FILE));
        save_again(own.join(KEY_FILE));
        assert_eq!(*TlsCredentials::load(&own).unwrap().identity(), identity);
        let bundle = TrustBundle::load(&trust).unwrap();
        assert!(bundle.domains.values().all(|domain| domain.ca.len() == 1));
    }
}
