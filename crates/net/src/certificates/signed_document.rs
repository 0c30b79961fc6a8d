//! An HTML document that a node has signed with the key of its certificate.
//!
//! The signature stands in a comment at the end, and covers every byte before its own line:
//!
//! ```text
//! <!-- bailiwick-signature-1
//! the time, in milliseconds since 1970
//! the certificates in base64, one a line, the node's first
//! the signature in base64
//! -->
//! ```

use std::path::PathBuf;
use std::time::Duration;

use bailiwick_base::secret::FileError;
use bailiwick_base::tls::crypto_provider;
use bailiwick_core::ids::UnixMillis;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::trust::{DomainTrust, read_certificates};
use crate::tls::PeerVerifier;
use crate::{ProcessIdentity, ProcessRole, TlsCredentials, TrustBundle};

const COMMENT_START: &str = "\n<!-- bailiwick-signature-1\n";
const COMMENT_END: &str = "\n-->\n";
/// No message of TLS begins like this, so a document's signature fits no handshake.
const MESSAGE_PREFIX: &str = "bailiwick document\n";

/// A file is not verified.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    /// A root certificate can't be read.
    #[error(transparent)]
    Root(#[from] FileError),
    /// The file, or its end, has no readable signature.
    #[error("the file does not end with a signature: it was never signed, or it was changed")]
    Unsigned,
    /// The signature does not fit the bytes.
    #[error("the file was changed after it was signed")]
    Changed,
    /// The signer was no node under one of the roots.
    #[error("the signer {0} is no node that a given root had certified at that time")]
    Untrusted(Box<ProcessIdentity>),
}

/// The verified origin of a document.
#[derive(Debug)]
pub struct DocumentSigner {
    /// The node that signed.
    pub node: ProcessIdentity,
    /// The time that the node states.
    pub signed_at: UnixMillis,
    /// The file of the root that certifies the node.
    pub root: PathBuf,
}

impl TlsCredentials {
    /// Appends a signature to a document.
    ///
    /// # Errors
    /// [`rustls::Error`] if the key can't sign.
    pub fn sign_document(&self, html: &str, now: UnixMillis) -> Result<String, rustls::Error> {
        let pair = self.cell.current();
        let schemes = crypto_provider().signature_verification_algorithms.supported_schemes();
        let signer = pair.key.choose_scheme(&schemes);
        let signer = signer.ok_or_else(|| rustls::Error::General("unknown kind of key".into()))?;
        let chain = pair.cert.iter().map(|der| BASE64.encode(der)).collect::<Vec<_>>().join("\n");
        // A mail program may change every line end, so the text has only one kind.
        let html = html.replace("\r\n", "\n").replace('\r', "\n");
        let covered = format!("{html}{COMMENT_START}{}\n{chain}", now.0);
        let signature = signer.sign([MESSAGE_PREFIX, &covered].concat().as_bytes())?;
        Ok(format!("{covered}\n{}{COMMENT_END}", BASE64.encode(signature)))
    }
}

struct SignedDocument<'a> {
    covered: &'a str,
    signed_at: UnixMillis,
    chain: Vec<CertificateDer<'static>>,
    signature: Vec<u8>,
}

impl<'a> SignedDocument<'a> {
    fn from_text(text: &'a str) -> Option<Self> {
        let (covered, signature) = text.strip_suffix(COMMENT_END)?.rsplit_once('\n')?;
        let mut lines = covered.rsplit_once(COMMENT_START)?.1.split('\n');
        let signed_at = UnixMillis(lines.next()?.parse().ok()?);
        let mut chain = Vec::new();
        for line in lines {
            chain.push(CertificateDer::from(BASE64.decode(line).ok()?));
        }
        Some(Self { covered, signed_at, chain, signature: BASE64.decode(signature).ok()? })
    }

    /// Returns the holder of the first certificate, if its key has made the signature.
    fn find_signer(&self) -> Option<ProcessIdentity> {
        let certificate = self.chain.first()?;
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let key = &parsed.public_key().subject_public_key.data;
        let message = [MESSAGE_PREFIX, self.covered].concat();
        let mut algorithms = crypto_provider().signature_verification_algorithms.all.iter();
        algorithms
            .find(|it| it.verify_signature(key, message.as_bytes(), &self.signature).is_ok())?;
        ProcessIdentity::from_certificate(certificate).ok()
    }

    /// Checks the chain at the time of signing, since a document outlives a node's certificate.
    fn verify_origin(&self, roots: &[PathBuf]) -> Result<DocumentSigner, DocumentError> {
        let node = self.find_signer().ok_or(DocumentError::Changed)?;
        let since_epoch = Duration::from_millis(self.signed_at.0.try_into().unwrap_or_default());
        let at = UnixTime::since_unix_epoch(since_epoch);
        for root in roots {
            let ca = read_certificates(root)?;
            let trust = DomainTrust { ca, former_ca: Vec::new(), receipt_key: [0; 32] };
            let domains = [(node.domain.clone(), trust)].into();
            let verifier =
                PeerVerifier::new(&TrustBundle { cluster: node.cluster.clone(), domains });
            if node.role == ProcessRole::Node
                && verifier.is_ok_and(|it| it.verify_chain(&self.chain, at).is_ok())
            {
                return Ok(DocumentSigner { node, signed_at: self.signed_at, root: root.clone() });
            }
        }
        Err(DocumentError::Untrusted(Box::new(node)))
    }
}

/// Verifies a file of one or more signed documents against the root certificates in the files `roots`.
///
/// # Errors
/// [`DocumentError`] unless each byte belongs to a document that a node under one of the roots has signed.
pub fn verify_documents(
    file: &[u8],
    roots: &[PathBuf],
) -> Result<Vec<DocumentSigner>, DocumentError> {
    let text = str::from_utf8(file).ok().filter(|text| !text.is_empty());
    let mut text = text.ok_or(DocumentError::Unsigned)?.to_owned();
    // Mail sends text with CRLF. A file that has not been through mail stays, since earlier releases signed CR too.
    if !text.ends_with(COMMENT_END) {
        text = text.replace("\r\n", "\n");
    }
    let mut signers = Vec::new();
    for part in text.split_inclusive(COMMENT_END) {
        let document = SignedDocument::from_text(part).ok_or(DocumentError::Unsigned)?;
        signers.push(document.verify_origin(roots)?);
    }
    Ok(signers)
}
