//! Mutual TLS 1.3, based on certified identities.
//!
//! The CA of the domain that a certificate names must have signed the certificate. So no other domain can issue one
//! for an `eu` node. DNS names are not checked.

mod grace;
mod rustls_verifier;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bailiwick_base::secret::FileError;
use bailiwick_base::tls::crypto_provider;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{ClusterName, DomainId};
use bailiwick_proto::edge::Revocation;
use parking_lot::RwLock;
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};

use self::grace::GracePeriod;
pub use self::grace::GraceScope;
use self::rustls_verifier::RustlsVerifier;
pub use self::rustls_verifier::is_expired_certificate;
use crate::certificates::identity::{
    ExpectedPeer, IdentityError, IdentityMismatch, ProcessIdentity,
};
use crate::certificates::{CertificateDetails, ConnectionGuard, OpenConnections, is_chain_ended};
use crate::{SharedTrust, TlsCredentials, TrustBundle};

/// The ALPN name of the protocol between nodes, over QUIC.
pub const ALPN_PEER: &[u8] = b"bailiwick/1";
/// The ALPN name of gRPC, over TCP.
pub const ALPN_GRPC: &[u8] = b"h2";
/// The server name of every peer. The identity distinguishes peers, not the server name.
pub(crate) const SERVER_NAME: &str = "bailiwick.internal";

/// A TLS configuration could not be created.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A CA's certificate can't be used.
    #[error("the CA of {domain} cannot be used: {reason}")]
    Ca {
        domain: DomainId,
        /// The library's message.
        reason: String,
    },
    /// A file of certificates or keys can't be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The library does not offer TLS 1.3.
    #[error("cannot set TLS up: {0}")]
    Library(#[from] rustls::Error),
}

impl TlsError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Ca { .. } | Self::Library(_) => ErrorKind::Invalid,
        }
    }
}

/// A peer's certificate was refused.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum PeerRefusal {
    /// The certificate names no identity.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The certificate belongs to another cluster.
    #[error("the peer is of cluster {found}, not of {own}")]
    Cluster {
        /// The peer's cluster.
        found: ClusterName,
        /// This process's cluster.
        own: ClusterName,
    },
    /// The trust bundle has no CA for the peer's domain.
    #[error("no CA is known for domain {0}")]
    Domain(DomainId),
    /// The CA of the domain that the certificate names has not signed it.
    #[error("the CA of domain {domain} does not vouch for it: {reason}")]
    Chain {
        /// The domain that the certificate names.
        domain: DomainId,
        /// The library's message.
        reason: String,
        /// True if a certificate of the chain is past its end, or has not begun.
        is_expired: bool,
    },
    /// The domain has revoked the certificate, or the key that signed it.
    #[error("the certificate of {0} is revoked")]
    Revoked(Box<ProcessIdentity>),
    /// The peer is not the expected one.
    #[error(transparent)]
    Unexpected(#[from] IdentityMismatch),
}

struct DomainRoots {
    roots: Arc<RootCertStore>,
    client_verifier: Arc<dyn ClientCertVerifier>,
}

/// Verifies peers' certificates. It has the CA of every domain.
pub struct PeerVerifier {
    cluster: ClusterName,
    trust: SharedTrust,
    domains: RwLock<BTreeMap<DomainId, DomainRoots>>,
    revocations: RwLock<Vec<Revocation>>,
    grace: RwLock<Option<GracePeriod>>,
    connections: OpenConnections,
    provider: Arc<CryptoProvider>,
}

impl fmt::Debug for PeerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerVerifier({})", self.cluster)
    }
}

#[derive(Clone, Copy)]
enum PeerTlsRole {
    Client,
    Server,
}

impl PeerVerifier {
    /// Creates a verifier from the trust bundle.
    ///
    /// # Errors
    /// [`TlsError::Ca`] when a CA's certificate can't be used.
    pub fn new(bundle: &TrustBundle) -> Result<Arc<Self>, TlsError> {
        let verifier = Self {
            cluster: bundle.cluster.clone(),
            trust: SharedTrust::new(bundle.clone()),
            domains: RwLock::default(),
            revocations: RwLock::default(),
            grace: RwLock::default(),
            connections: OpenConnections::default(),
            provider: Arc::new(crypto_provider()),
        };
        verifier.replace_bundle(bundle.clone()).map(|()| Arc::new(verifier))
    }

    /// Returns the trust bundle. It follows [`PeerVerifier::replace_bundle`].
    pub fn trust(&self) -> &SharedTrust {
        &self.trust
    }

    /// Trusts another bundle from now on, and cuts the connections that it does not vouch for.
    ///
    /// # Errors
    /// [`TlsError::Ca`] when a CA's certificate can't be used. The old bundle then stays.
    pub fn replace_bundle(&self, bundle: TrustBundle) -> Result<(), TlsError> {
        let mut domains = BTreeMap::new();
        for (domain, trust) in &bundle.domains {
            let refused = |reason: String| TlsError::Ca { domain: domain.clone(), reason };
            let mut roots = RootCertStore::empty();
            for ca in &trust.ca {
                roots.add(ca.clone()).map_err(|error| refused(error.to_string()))?;
            }
            let roots = Arc::new(roots);
            let client_verifier =
                WebPkiClientVerifier::builder_with_provider(roots.clone(), self.provider.clone())
                    .build()
                    .map_err(|error| refused(error.to_string()))?;
            domains.insert(domain.clone(), DomainRoots { roots, client_verifier });
        }
        self.trust.replace(bundle);
        *self.domains.write() = domains;
        for open in &self.connections.list() {
            self.cut_if_refused(open);
        }
        Ok(())
    }

    /// Refuses further certificates, and cuts their connections. No revocation is ever taken back.
    pub fn add_revocations(&self, revocations: &[Revocation]) {
        let mut known = self.revocations.write();
        let new: Vec<_> =
            revocations.iter().filter(|told| !known.contains(told)).cloned().collect();
        if !new.is_empty() {
            known.extend(new);
            drop(known);
            for open in &self.connections.list() {
                self.cut_if_refused(open);
            }
        }
    }

    /// Returns the revocations, if there are more than `count`.
    pub(crate) fn find_more_revocations(&self, count: usize) -> Option<Vec<Revocation>> {
        let known = self.revocations.read();
        (known.len() > count).then(|| known.clone())
    }

    /// Overlooks the dates of some certificates of `domain` for an hour.
    pub fn begin_grace(&self, domain: DomainId, scope: GraceScope) {
        *self.grace.write() = Some(GracePeriod { domain, scope, began: UnixTime::now() });
    }

    /// Calls `cut` once `chain` is no longer trusted, as long as the guard exists.
    pub(crate) fn guard_connection(
        &self,
        chain: Vec<CertificateDer<'static>>,
        cut: impl Fn() + Send + Sync + 'static,
    ) -> Arc<ConnectionGuard> {
        let guard =
            Arc::new(ConnectionGuard { chain, verified_at: UnixTime::now(), cut: Box::new(cut) });
        self.connections.add(&guard);
        // A revocation may have come since the handshake.
        self.cut_if_refused(&guard);
        guard
    }

    fn cut_if_refused(&self, connection: &ConnectionGuard) {
        if let Err(refused) = self.verify_chain(&connection.chain, connection.verified_at) {
            tracing::warn!(%refused, "a connection is cut");
            (connection.cut)();
        }
    }

    /// Checks whether peers with this trust would accept `credentials` now.
    ///
    /// # Errors
    /// Their [`PeerRefusal`].
    pub fn check_own(&self, credentials: &TlsCredentials) -> Result<(), PeerRefusal> {
        self.verify_chain(&credentials.certificate_chain(), UnixTime::now())
    }

    pub(crate) fn verify_chain(
        &self,
        chain: &[CertificateDer<'_>],
        at: UnixTime,
    ) -> Result<(), PeerRefusal> {
        let (own, intermediates) = chain.split_first().ok_or(IdentityError::Uris { found: 0 })?;
        self.verify_peer(PeerTlsRole::Client, &ExpectedPeer::AnyMember, own, intermediates, at)
            .map(drop)
    }

    fn is_revoked<'a>(
        &self,
        holder: &ProcessIdentity,
        chain: impl Iterator<Item = &'a CertificateDer<'a>>,
    ) -> bool {
        let revocations = self.revocations.read();
        !revocations.is_empty() && {
            let chain: Option<Vec<_>> =
                chain.map(|der| CertificateDetails::from_der(der)).collect();
            revocations.iter().any(|revoked| {
                is_chain_ended(chain.as_deref().unwrap_or_default(), holder, revoked)
            })
        }
    }

    /// Verifies a peer's certificate and returns the peer's identity.
    ///
    /// The CA of the domain that the certificate names must have signed it, and the peer must be `expected_peer`.
    fn verify_peer(
        &self,
        peer_role: PeerTlsRole,
        expected_peer: &ExpectedPeer,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ProcessIdentity, PeerRefusal> {
        let identity = ProcessIdentity::from_certificate(certificate)?;
        if identity.cluster != self.cluster {
            let own = self.cluster.clone();
            return Err(PeerRefusal::Cluster { found: identity.cluster, own });
        }
        let domain = &identity.domain;
        let intermediates = if identity.role.needs_root() { &[] } else { intermediates };
        let shift = |grace: &GracePeriod| grace.shift_time(&identity, certificate, now);
        let now = self.grace.read().as_ref().and_then(shift).unwrap_or(now);
        let domains = self.domains.read();
        let roots = domains.get(domain).ok_or_else(|| PeerRefusal::Domain(domain.clone()))?;
        let chained = match peer_role {
            PeerTlsRole::Client => roots
                .client_verifier
                .verify_client_cert(certificate, intermediates, now)
                .map(|_| ()),
            PeerTlsRole::Server => {
                self.verify_server_chain(&roots.roots, certificate, intermediates, now)
            }
        };
        chained.map_err(|error| PeerRefusal::Chain {
            domain: domain.clone(),
            reason: error.to_string(),
            is_expired: matches!(
                error,
                rustls::Error::InvalidCertificate(
                    CertificateError::ExpiredContext { .. }
                        | CertificateError::NotValidYetContext { .. }
                )
            ),
        })?;
        if self.is_revoked(&identity, [certificate].into_iter().chain(intermediates)) {
            return Err(PeerRefusal::Revoked(Box::new(identity)));
        }
        expected_peer.check_identity(&identity)?;
        Ok(identity)
    }

    fn verify_server_chain(
        &self,
        roots: &RootCertStore,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms().all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)
    }

    fn algorithms(&self) -> &WebPkiSupportedAlgorithms {
        &self.provider.signature_verification_algorithms
    }

    /// Returns the TLS configuration for accepting connections from `expected_peer`. Both sides show certificates.
    pub fn server_config(
        self: &Arc<Self>,
        credentials: &TlsCredentials,
        expected_peer: ExpectedPeer,
        alpn: &[u8],
    ) -> Result<ServerConfig, TlsError> {
        let verifier = Arc::new(RustlsVerifier { peer_verifier: self.clone(), expected_peer });
        let mut config = ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(credentials.cell.clone());
        config.alpn_protocols = vec![alpn.to_vec()];
        // Each connection verifies the peer again. A resumed session would outlive a change of the trust bundle.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.max_early_data_size = 0;
        Ok(config)
    }

    /// Returns the TLS configuration for dialing `expected_peer`. Both sides show certificates.
    pub fn client_config(
        self: &Arc<Self>,
        credentials: &TlsCredentials,
        expected_peer: ExpectedPeer,
        alpn: &[u8],
    ) -> Result<ClientConfig, TlsError> {
        let verifier = Arc::new(RustlsVerifier { peer_verifier: self.clone(), expected_peer });
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_cert_resolver(credentials.cell.clone());
        config.alpn_protocols = vec![alpn.to_vec()];
        config.resumption = Resumption::disabled();
        config.enable_sni = false;
        config.enable_early_data = false;
        Ok(config)
    }
}
