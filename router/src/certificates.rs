//! The certificates of a router: its own towards nodes, and that of the public port. Both follow their files.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::system_clock;
use bailiwick_base::tls::crypto_provider;
use bailiwick_core::ids::DomainId;
use bailiwick_net::certificates::{
    CertificateCell, FILE_CHECK_INTERVAL, FileStamps, list_public_problems,
};
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::TlsError;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole};
use bailiwick_proto::edge::Topology;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tonic::transport::Channel;

use crate::config::{NodeAddress, RawTls};
use crate::metrics::CertificateLabels;
use crate::state::RouterState;
use crate::{NodeConnector, StartError};

/// A request still has time for a second node of its domain after this.
const DOMESTIC_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// TCP and TLS take two round trips, and one around the earth takes over 300 ms.
const FOREIGN_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const PEM_REMEDY: &str = "name a chain and its key, both as PEM";

/// Opens channels with mutual TLS. A node must prove its identity with its certificate.
pub(crate) struct MutualTlsConnector(pub(crate) Arc<ProcessCertificates>);

impl NodeConnector for MutualTlsConnector {
    fn open_channel(&self, node: &NodeAddress) -> Result<Channel, String> {
        let expected = ProcessIdentity {
            cluster: self.0.credentials.identity().cluster.clone(),
            domain: node.site.domain.clone(),
            region: node.site.region.clone(),
            role: ProcessRole::Node,
            name: node.site.name.clone(),
        };
        let is_domestic = node.site.domain == self.0.credentials.identity().domain;
        let channel = self
            .0
            .channels(if is_domestic { DOMESTIC_CONNECT_TIMEOUT } else { FOREIGN_CONNECT_TIMEOUT })
            .create_channel(node.address.clone(), ExpectedPeer::Exactly(expected));
        channel.map_err(|error| error.to_string())
    }

    /// A node of another domain speaks only for its own certificates.
    fn learn_revocations(&self, topology: &Topology, from: &DomainId) {
        let is_domestic = *from == self.0.credentials.identity().domain;
        let revoked = topology
            .revocations
            .iter()
            .filter(|revoked| is_domestic || revoked.domain == from.as_str());
        self.0.verifier.add_revocations(&revoked.cloned().collect::<Vec<_>>());
    }

    fn learn_trust(&self, topology: &Topology) {
        let verifier = &self.0.verifier;
        self.0.set_issuer(topology.issuer.clone());
        let known = verifier.trust().current();
        if topology
            .domains
            .iter()
            .any(|told| known.domains.keys().all(|domain| domain.as_str() != told.domain))
        {
            let wider = known.with_entries(&topology.domains).map_err(TlsError::from);
            if let Err(error) = wider.and_then(|wider| verifier.replace_bundle(wider)) {
                tracing::warn!(%error, "a new domain is not trusted");
            }
        }
    }
}

fn refuse_file(path: &Path, error: &pem::Error) -> StartError {
    let reason = match error {
        pem::Error::Io(cause) if cause.kind() == ErrorKind::PermissionDenied => format!(
            "{cause}; copy both files for the user of this process, as the renewal hook in docs/guides/one-machine.md does"
        ),
        pem::Error::Io(cause) => format!("{cause}; correct the path"),
        _ => format!("{error}; {PEM_REMEDY}"),
    };
    StartError::PublicTls { path: path.to_owned(), reason }
}

/// The certificate of the public port.
pub(crate) struct PublicCertificate {
    files: RawTls,
    cell: Arc<CertificateCell>,
}

impl RawTls {
    /// Checks that a router would start with these files.
    ///
    /// # Errors
    /// [`StartError::PublicTls`] with the file that does not fit.
    pub fn check_files(&self) -> Result<(), StartError> {
        PublicCertificate::load(self.clone()).map(drop)
    }

    /// Returns the faults for which browsers refuse these files at the URL `edge`, now or soon.
    pub fn list_problems(&self, edge: Option<&str>) -> Vec<String> {
        match PublicCertificate::load(self.clone()) {
            Ok(public) => public.list_problems(edge),
            Err(error) => vec![error.to_string()],
        }
    }
}

impl PublicCertificate {
    pub(crate) fn load(files: RawTls) -> Result<Self, StartError> {
        let chain = CertificateDer::pem_file_iter(&files.certificate).and_then(Iterator::collect);
        let chain = chain.map_err(|error| refuse_file(&files.certificate, &error))?;
        let key = PrivateKeyDer::from_pem_file(&files.key);
        let key = key.map_err(|error| refuse_file(&files.key, &error))?;
        let cell = CertificateCell::new(chain, key).map_err(|error| StartError::PublicTls {
            path: files.certificate.clone(),
            reason: format!("{error}; {PEM_REMEDY}"),
        })?;
        Ok(Self { files, cell: Arc::new(cell) })
    }

    pub(crate) fn to_server_config(&self) -> Result<Arc<rustls::ServerConfig>, TlsError> {
        let provider = Arc::new(crypto_provider());
        let mut config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(self.cell.clone());
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    fn list_problems(&self, edge: Option<&str>) -> Vec<String> {
        let edge = edge.and_then(|url| url.parse::<http::Uri>().ok());
        // An edge with a path is a proxy, which shows a certificate of its own.
        let host = edge.as_ref().filter(|url| url.path() == "/").and_then(http::Uri::host);
        let mut roots = Vec::new();
        if let Some(file) = &self.files.root {
            match CertificateDer::pem_file_iter(file).and_then(Iterator::collect) {
                Ok(read) => roots = read,
                Err(error) => {
                    return vec![format!("`tls.root` can't be read: {error}; correct it")];
                }
            }
        }
        list_public_problems(&self.cell.chain(), &roots, host, system_clock())
    }

    /// Takes the files if they have changed since `read`.
    fn follow_files(&self, read: &mut FileStamps) {
        let stamps = FileStamps::read(&[&self.files.certificate, &self.files.key]);
        if std::mem::replace(read, stamps) != *read {
            match Self::load(self.files.clone()) {
                Ok(newer) => self.cell.replace(&newer.cell),
                Err(error) => {
                    tracing::warn!(%error, "the public port keeps its former certificate")
                }
            }
        }
    }
}

/// Returns the URL under which browsers reach this router itself. A proxy shows a certificate of its own.
fn find_direct_edge(state: &RouterState) -> Option<String> {
    let view = state.cluster_view.current();
    let edge = state.config.own_edge_url.as_ref().or(view.edge_urls.get(&state.local_domain));
    edge.filter(|_| state.config.trusted_proxies.is_empty()).cloned()
}

/// All certificates of a router.
pub struct RouterCertificates {
    pub(crate) process: Arc<ProcessCertificates>,
    pub(crate) public: Option<PublicCertificate>,
}

impl RouterCertificates {
    /// Starts the tasks that renew the certificates, and tell of their ends in metrics and log.
    pub(crate) fn start_tasks(self, state: Arc<RouterState>, tasks: &TaskSupervisor) {
        tasks.spawn_cancellable("certificates", Arc::clone(&self.process).maintain());
        tasks.spawn_cancellable("expiries", async move {
            let mut read = FileStamps::default();
            let mut logged = Vec::new();
            loop {
                if let Some(public) = &self.public {
                    public.follow_files(&mut read);
                    let problems = public.list_problems(find_direct_edge(&state).as_deref());
                    *state.certificate_problems.write() = problems;
                }
                let public = self
                    .public
                    .iter()
                    .filter_map(|public| public.cell.details().into_iter().next());
                let public = public.map(|leaf| ("public", leaf.seconds_left(system_clock())));
                let own = self
                    .process
                    .expiries()
                    .into_iter()
                    .map(|end| (end.certificate, end.seconds_left));
                for (certificate, left) in own.chain(public) {
                    state
                        .metrics
                        .certificate_expiry
                        .get_or_create(&CertificateLabels { certificate })
                        .set(left);
                }
                let mut warnings = self.process.list_warnings();
                warnings.extend(state.certificate_problems.read().iter().cloned());
                for text in warnings.iter().filter(|text| !logged.contains(*text)) {
                    tracing::warn!("{text}");
                }
                logged = warnings;
                tokio::time::sleep(FILE_CHECK_INTERVAL).await;
            }
        });
    }
}
