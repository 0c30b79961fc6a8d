//! The start of a router: reads the keys that a checked configuration names, and binds the ports.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{ClusterName, DomainId};
use bailiwick_net::grpc::ChannelFactory;
use bailiwick_net::secret::FileError;
use bailiwick_net::tls::{PeerVerifier, TlsError};
use bailiwick_net::token::{TokenSetupError, TokenVerifier};
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole, TlsCredentials, TrustBundle};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpListener;
use tonic::transport::Channel;

use crate::config::{NodeAddress, RawTls, RouterConfig, RoutingConfig};
use crate::console::ConsoleConfig;
use crate::topology::NodeConnector;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A router can't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file of the process's identity can't be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// A certificate can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The key set can't be used.
    #[error(transparent)]
    Tokens(#[from] TokenSetupError),
    /// The certificate or key of the public port can't be used.
    #[error("{}: {reason}", path.display())]
    PublicTls {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// The certificate belongs to another kind of process.
    #[error("the certificate has the role `{found}`, but a router needs the role `router`")]
    Role {
        /// The kind of process that the certificate names.
        found: &'static str,
    },
    /// A port can't be bound.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The port.
        address: SocketAddr,
        /// The reason.
        source: std::io::Error,
    },
    /// A socket from the caller can't be used.
    #[error("cannot use a socket: {0}")]
    Socket(#[from] std::io::Error),
    /// The services' descriptors can't be served.
    #[error("server reflection: {0}")]
    Reflection(String),
}

impl StartError {
    /// The kind of failure.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Tls(error) => error.kind(),
            Self::Tokens(error) => error.kind(),
            Self::PublicTls { .. } | Self::Role { .. } => ErrorKind::Invalid,
            Self::Bind { .. } | Self::Socket(_) => ErrorKind::Unavailable,
            Self::Reflection(_) => ErrorKind::Broken,
        }
    }
}

/// The resources that a router starts with. A process with several routers, or a test, builds them itself.
pub struct RouterResources {
    /// The domain that this router's certificate names.
    pub local_domain: DomainId,
    /// Location, seed nodes and limits.
    pub routing: RoutingConfig,
    /// Verifies bearer tokens.
    pub tokens: Arc<TokenVerifier>,
    /// Opens channels to nodes.
    pub connector: Box<dyn NodeConnector>,
    /// TLS on the public port.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// The public port.
    pub public: TcpListener,
    /// The admin port.
    pub admin: TcpListener,
    /// The console on the admin port.
    pub console: Option<ConsoleConfig>,
}

impl RouterResources {
    /// Reads the files that the configuration names, then binds the ports.
    ///
    /// # Errors
    /// [`StartError`] for a file or a port that can't be used.
    pub async fn open(config: RouterConfig) -> Result<Self, StartError> {
        let credentials = Arc::new(TlsCredentials::load(&config.identity)?);
        let identity = credentials.identity().clone();
        if identity.role != ProcessRole::Router {
            return Err(StartError::Role { found: identity.role.as_str() });
        }
        let verifier = PeerVerifier::new(&TrustBundle::load(&config.trust)?)?;
        let connector = Box::new(MutualTlsConnector::new(verifier, credentials));
        let tokens = Arc::new(TokenVerifier::open(config.tokens)?);
        let tls = config.tls.as_ref().map(load_public_tls).transpose()?;
        let (public, admin) =
            (bind_listener(config.listen).await?, bind_listener(config.admin_listen).await?);
        Ok(Self {
            local_domain: identity.domain,
            routing: config.routing,
            tokens,
            connector,
            tls,
            public,
            admin,
            console: config.console,
        })
    }
}

async fn bind_listener(address: SocketAddr) -> Result<TcpListener, StartError> {
    TcpListener::bind(address).await.map_err(|source| StartError::Bind { address, source })
}

/// Opens channels with mutual TLS. A node must prove its identity with its certificate.
pub struct MutualTlsConnector {
    channels: ChannelFactory,
    cluster: ClusterName,
}

impl MutualTlsConnector {
    /// Creates a connector for the router that `credentials` name.
    #[must_use]
    pub fn new(verifier: Arc<PeerVerifier>, credentials: Arc<TlsCredentials>) -> Self {
        let cluster = credentials.identity().cluster.clone();
        Self { channels: ChannelFactory::new(verifier, credentials, CONNECT_TIMEOUT), cluster }
    }
}

impl NodeConnector for MutualTlsConnector {
    fn open_channel(&self, node: &NodeAddress) -> Result<Channel, String> {
        let expected = ProcessIdentity {
            cluster: self.cluster.clone(),
            domain: node.site.domain.clone(),
            region: node.site.region.clone(),
            role: ProcessRole::Node,
            name: node.site.name.clone(),
        };
        let channel = self.channels.create_channel(node.address, ExpectedPeer::Exactly(expected));
        channel.map_err(|error| error.to_string())
    }
}

fn load_public_tls(files: &RawTls) -> Result<Arc<rustls::ServerConfig>, StartError> {
    let refused = |path: &Path, reason: &dyn std::fmt::Display| StartError::PublicTls {
        path: path.to_owned(),
        reason: reason.to_string(),
    };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_file_iter(&files.certificate)
        .map_err(|error| refused(&files.certificate, &error))?
        .collect();
    let chain = chain.map_err(|error| refused(&files.certificate, &error))?;
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|e| refused(&files.key, &e))?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| refused(&files.certificate, &error))?
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .map_err(|error| refused(&files.certificate, &error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}
