//! TLS to a router on this machine. Its certificate names the public host, so the client compares it with the file.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_base::tls::crypto_provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

#[derive(Debug)]
struct PinnedCertificate {
    /// It is read at each handshake, since a renewal may replace it during an import.
    file: PathBuf,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Returns settings that accept only the holder of the first certificate in `file`.
pub(crate) fn pin_certificate(file: &Path) -> Result<ClientConfig, Error> {
    let provider = crypto_provider();
    let algorithms = provider.signature_verification_algorithms;
    let verifier = Arc::new(PinnedCertificate { file: file.to_owned(), algorithms });
    Ok(ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth())
}

impl ServerCertVerifier for PinnedCertificate {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let file = self.file.display();
        match CertificateDer::from_pem_file(&self.file) {
            Ok(own) if own.as_ref() == shown.as_ref() => Ok(ServerCertVerified::assertion()),
            Ok(_) => Err(Error::General(format!("its certificate is not the one in {file}"))),
            Err(error) => Err(Error::General(format!("{file}: {error}"))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
