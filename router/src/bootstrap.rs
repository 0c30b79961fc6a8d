//! The start of a router: reads the keys that a checked configuration names, and binds the ports.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_auth::{TokenSetupError, TokenVerifier};
use bailiwick_base::secret::FileError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_net::ProcessRole;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::TlsError;
use tokio::net::{TcpListener, TcpSocket};

use crate::FileImporter;
use crate::certificates::{MutualTlsConnector, PublicCertificate, RouterCertificates};
use crate::config::console::ConsoleConfig;
use crate::config::{RouterConfig, RoutingConfig};
use crate::topology::NodeConnector;

/// The most connections that wait to be accepted. Clients open many at once when answers are late. The system drops
/// those beyond tokio's default of 128, and their clients try again only after a second.
const BACKLOG: u32 = 4096;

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
    /// The certificates that follow their files.
    pub certificates: Option<RouterCertificates>,
    /// The public port.
    pub public: TcpListener,
    /// The admin port.
    pub admin: TcpListener,
    /// The console on the admin port.
    pub console: Option<ConsoleConfig>,
    /// Imports the files that staff upload in the console. Without it, an upload fails.
    pub importer: Option<FileImporter>,
}

impl RouterResources {
    /// Reads the files that the configuration names, then binds the ports.
    ///
    /// # Errors
    /// [`StartError`] for a file or a port that can't be used.
    pub fn open(config: RouterConfig, importer: Option<FileImporter>) -> Result<Self, StartError> {
        let process = Arc::new(ProcessCertificates::load(&config.identity, &config.trust)?);
        let identity = process.credentials.identity().clone();
        if identity.role != ProcessRole::Router {
            return Err(StartError::Role { found: identity.role.as_str() });
        }
        let connector = Box::new(MutualTlsConnector(Arc::clone(&process)));
        let tokens = Arc::new(TokenVerifier::open(config.tokens)?);
        let public = config.tls.map(PublicCertificate::load).transpose()?;
        let tls = public.as_ref().map(PublicCertificate::to_server_config).transpose()?;
        let certificates = Some(RouterCertificates { process, public });
        let public = bind_listener(config.listen)?;
        let admin = bind_listener(config.admin_listen)?;
        Ok(Self {
            local_domain: identity.domain,
            routing: config.routing,
            tokens,
            connector,
            tls,
            certificates,
            public,
            admin,
            console: config
                .console
                .map(|console| ConsoleConfig { state_dir: Some(config.identity), ..console }),
            importer,
        })
    }
}

fn bind_listener(address: SocketAddr) -> Result<TcpListener, StartError> {
    let bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    bind().map_err(|source| StartError::Bind { address, source })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn hundreds_of_connections_can_wait_for_a_busy_router() {
        let listener = bind_listener("127.0.0.1:0".parse().unwrap()).unwrap();
        for waiting in 0..500 {
            let connect = TcpStream::connect(listener.local_addr().unwrap());
            let connected = tokio::time::timeout(Duration::from_secs(10), connect).await;
            assert_matches!(connected, Ok(Ok(_)), "after {waiting}: {connected:?}");
        }
    }
}
