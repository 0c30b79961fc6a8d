//! Adapts [`PeerVerifier`] to the verifier traits of rustls.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, OtherError, PeerMisbehaved,
    SignatureScheme,
};

use super::{PeerRefusal, PeerTlsRole, PeerVerifier};
use crate::certificates::identity::ExpectedPeer;

/// Prints a refusal's message in `Debug` too, because rustls shows the reason with `Debug`.
struct DisplayAsDebug(PeerRefusal);

impl fmt::Debug for DisplayAsDebug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Display for DisplayAsDebug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl std::error::Error for DisplayAsDebug {}

/// Returns whether a connection has failed because the peer's certificate has expired.
pub fn is_expired_certificate(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |cause| (*cause).source()).any(|cause| {
        matches!(find_refusal(cause), Some(PeerRefusal::Chain { is_expired: true, .. }))
    })
}

/// Returns the refusal within a handshake's error. `source` leads to none of these layers.
fn find_refusal<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a PeerRefusal> {
    let inner = error.downcast_ref::<std::io::Error>()?.get_ref()?;
    match inner.downcast_ref::<rustls::Error>()? {
        rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(reason))) => {
            reason.downcast_ref::<DisplayAsDebug>().map(|wrapper| &wrapper.0)
        }
        _ => None,
    }
}

#[derive(Debug)]
pub(super) struct RustlsVerifier {
    pub(super) peer_verifier: Arc<PeerVerifier>,
    pub(super) expected_peer: ExpectedPeer,
}

impl RustlsVerifier {
    fn verify_certificate(
        &self,
        peer_role: PeerTlsRole,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        match self.peer_verifier.verify_peer(
            peer_role,
            &self.expected_peer,
            certificate,
            intermediates,
            now,
        ) {
            Ok(_) => Ok(()),
            Err(refused) => {
                tracing::warn!(%refused, "a peer's certificate was refused");
                let reason = CertificateError::Other(OtherError(Arc::new(DisplayAsDebug(refused))));
                Err(rustls::Error::InvalidCertificate(reason))
            }
        }
    }

    fn verify_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, self.peer_verifier.algorithms())
    }
}

/// Returns the error for a TLS 1.2 signature. Only TLS 1.3 is offered, so rustls should never ask for one.
fn tls12_error() -> rustls::Error {
    rustls::Error::PeerMisbehaved(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)
}

impl ServerCertVerifier for RustlsVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify_certificate(PeerTlsRole::Server, end_entity, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(tls12_error())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.peer_verifier.algorithms().supported_schemes()
    }
}

impl ClientCertVerifier for RustlsVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.verify_certificate(PeerTlsRole::Client, end_entity, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(tls12_error())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.peer_verifier.algorithms().supported_schemes()
    }
}
