//! Builds the nodes of tests and simulations: their keys, trust, tokens and settings, and their start.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_auth::{TokenMinter, TokenSettings, TokenVerifier};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::Issuer;
use bailiwick_core::policy::Service;
use bailiwick_net::certificates::CertificateAuthority;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::trust::DomainTrust;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole, TrustBundle};
use bailiwick_node::config::NodeConfig;
use bailiwick_node::environment::{Environment, ReportRenderer};
use bailiwick_node::keys::vouch_for_seed;
use bailiwick_node::start::{AdvertisedAddresses, NodeCore, NodeParts};
use bailiwick_node_cluster::replication::SeedPeer;
use bailiwick_node_users::crypto::{SecretKey, keys};
use bailiwick_proto::edge::{Credentials, LaterReceiptKey};
use bailiwick_testkit::network::{SimIdentity, SimNetwork};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The app that all tokens name.
pub const APP: &str = "demo";

/// Any error of a setup. A test only prints it.
pub type SetupError = Box<dyn std::error::Error + Send + Sync>;

/// The place of a node or router in a cluster.
#[derive(Debug, Clone, Copy)]
pub struct NodePlace<'a> {
    /// The number that gives the node its addresses.
    pub number: u8,
    /// The name in its certificate.
    pub name: &'a str,
    pub domain: &'a str,
    pub region: &'a str,
}

/// Returns the address at which the node with this number hears its peers.
pub fn peer_address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number + 1], 7000))
}

/// The files that exist before the first node starts. Packs go into the empty folder `policies`.
pub struct ClusterFiles {
    root: PathBuf,
    service: Service,
    /// The domains, with their keys.
    pub bundle: Arc<TrustBundle>,
    /// The settings by which nodes and routers check tokens.
    pub tokens: TokenSettings,
    /// The issuer of all tokens. It has the cluster's name.
    pub minter: Arc<TokenMinter>,
    /// The roots of the domains.
    pub roots: DomainRoots,
}

/// The root of each domain, which vouches for its later receipt keys. It certifies no process.
#[derive(Clone, Default)]
pub struct DomainRoots(BTreeMap<String, Arc<CertificateAuthority>>);

impl DomainRoots {
    /// Makes a root, and returns its certificate. That has no time of its making, so that traces repeat.
    fn add_root(&mut self, domain: &str) -> Result<Vec<u8>, SetupError> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = rcgen::CertificateParams::default().self_signed(&key)?.der().to_vec();
        let root = Credentials { chain: vec![certificate.clone()], key: key.serialize_der() };
        self.0.insert(domain.to_owned(), CertificateAuthority::from_issuer(&root)?.into());
        Ok(certificate)
    }

    /// Makes a later receipt key of a domain, as its operator would.
    ///
    /// # Errors
    /// If there is no such domain.
    pub fn make_key(
        &self,
        domain: &str,
        number: u32,
        seed: [u8; 32],
    ) -> Result<LaterReceiptKey, SetupError> {
        let root = self.0.get(domain).ok_or("no such domain")?;
        Ok(vouch_for_seed(root, domain, number, &SecretKey::new(seed), Default::default())?)
    }
}

impl ClusterFiles {
    /// Writes the files into `root`. All secrets come from `draw_key`, so that a seed repeats them.
    ///
    /// # Errors
    /// If a name is not valid, or a file can't be written.
    pub fn create(
        root: &Path,
        cluster: &str,
        domains: &[&str],
        service: Service,
        mut draw_key: impl FnMut() -> [u8; 32],
    ) -> Result<Self, SetupError> {
        let mut bundle = TrustBundle { cluster: cluster.parse()?, domains: BTreeMap::new() };
        let mut roots = DomainRoots::default();
        for domain in domains {
            let folder = root.join("keys").join(domain);
            let receipt_key = keys::create_with_receipt_seed(&folder, &SecretKey::new(draw_key()))?;
            for file in ["epoch-1.key", "row.key"] {
                fs::write(folder.join(file), draw_key())?;
            }
            let ca = vec![roots.add_root(domain)?.into()];
            bundle
                .domains
                .insert(domain.parse()?, DomainTrust { ca, former_ca: Vec::new(), receipt_key });
        }
        keys::create_cluster_secret(&root.join("cluster.key"))?;
        fs::write(root.join("cluster.key"), draw_key())?;
        fs::create_dir(root.join("policies"))?;

        let signing_key = root.join("signing.pem");
        let jwks = root.join("jwks.json");
        write_signing_key(&signing_key)?;
        let issuer: Issuer = cluster.parse()?;
        let minter = TokenMinter::open(&signing_key, issuer.clone(), "bailiwick")?;
        minter.write_jwks(&jwks)?;
        let tokens = TokenSettings::from_key_file(jwks, issuer, [(APP.to_owned(), service)].into());
        Ok(Self {
            root: root.to_owned(),
            service,
            bundle: bundle.into(),
            tokens,
            minter: minter.into(),
            roots,
        })
    }

    fn build_identity(
        &self,
        place: NodePlace<'_>,
        role: ProcessRole,
    ) -> Result<ProcessIdentity, SetupError> {
        Ok(ProcessIdentity {
            cluster: self.bundle.cluster.clone(),
            domain: place.domain.parse()?,
            region: place.region.parse()?,
            role,
            name: place.name.parse()?,
        })
    }

    /// Returns a router as a node knows it after the handshake. Its key follows from its number, so that traces repeat.
    ///
    /// # Errors
    /// If a name is not valid.
    pub fn certify_router(&self, place: NodePlace<'_>) -> Result<PeerInfo, SetupError> {
        let key = rcgen::KeyPair::try_from(encode_ed25519_key([place.number; 32]))?;
        let certificate = rcgen::CertificateParams::default().self_signed(&key)?;
        Ok(PeerInfo {
            identity: self.build_identity(place, ProcessRole::Router)?,
            certificate: certificate.der().as_ref().into(),
            remote_addr: SocketAddr::from(([10, 0, 1, place.number], 0)),
        })
    }

    /// Plans a node whose seeds are the other `members`. A test may change the settings before the start.
    ///
    /// # Errors
    /// If a name is not valid.
    pub fn plan_node(
        &self,
        place: NodePlace<'_>,
        members: &[NodePlace<'_>],
    ) -> Result<NodePlan, SetupError> {
        let identity = self.build_identity(place, ProcessRole::Node)?;
        let mut seeds = Vec::new();
        for other in members.iter().filter(|other| other.number != place.number) {
            let peer_address = peer_address(other.number).into();
            seeds.push(SeedPeer { name: other.name.parse()?, peer_address });
        }
        let listen_peers = peer_address(place.number);
        let config = NodeConfig {
            data_dir: self.root.join("nodes").join(place.name),
            keys_dir: self.root.join("keys").join(place.domain),
            cluster_key: self.root.join("cluster.key"),
            credentials_dir: PathBuf::new(),
            trust_dir: self.root.clone(),
            policies_dir: Some(self.root.join("policies")),
            listen_peers,
            listen_edge: SocketAddr::new(listen_peers.ip(), 7001),
            listen_admin: SocketAddr::new(listen_peers.ip(), 7002),
            advertise_peers: None,
            advertise_edge: None,
            seeds,
            users_groups: 1,
            edge_url: None,
            local_edge_url: None,
            tokens: self.tokens.clone(),
            anonymous_service: self.service,
            play_weighting: Default::default(),
            state_cache_bytes: Some(1 << 20),
            snapshot_every: 10_000,
            log_segment_bytes: 1 << 20,
            learning: Default::default(),
            ranking: Default::default(),
            cluster: Default::default(),
            storage: Default::default(),
        };
        let bundle = Arc::clone(&self.bundle);
        Ok(NodePlan { identity, config, bundle, render_report: |report| format!("{report:?}") })
    }
}

/// Returns the private key of this seed, as PKCS #8.
fn encode_ed25519_key(seed: [u8; 32]) -> Vec<u8> {
    let prefix = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    [&prefix[..], &seed].concat()
}

/// Writes the signing key of all tokens. It protects nothing. It is always the same, so that traces are too.
fn write_signing_key(file: &Path) -> std::io::Result<()> {
    let text = STANDARD.encode(encode_ed25519_key([7; 32]));
    fs::write(file, format!("-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----\n"))?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o600))
}

/// All that a node needs to start.
#[derive(Clone)]
pub struct NodePlan {
    pub identity: ProcessIdentity,
    /// The settings, as its configuration file would contain them.
    pub config: NodeConfig,
    /// The domains that it trusts, with their keys.
    pub bundle: Arc<TrustBundle>,
    /// Writes the file of a signed report. By default it has all the report's values, as plain text.
    pub render_report: ReportRenderer,
}

impl NodePlan {
    /// Returns a certificate of the node's own domain.
    pub fn issue_certificate(&self) -> SimIdentity {
        SimIdentity::with_own_ca(self.identity.clone())
    }

    /// Starts the node on a simulated network, with the data in its directory.
    ///
    /// # Errors
    /// The error that would end the start of a process.
    pub async fn start(
        &self,
        network: &SimNetwork,
        certificate: SimIdentity,
        environment: Environment,
        tasks: &TaskSupervisor,
    ) -> Result<NodeCore, SetupError> {
        let NodeConfig { listen_peers, listen_edge, .. } = self.config;
        let accepts = ExpectedPeer::Role(ProcessRole::Node);
        let parts = NodeParts {
            config: &self.config,
            identity: self.identity.clone(),
            bundle: &self.bundle,
            certificates: None,
            transport: Arc::new(network.bind_transport(listen_peers, certificate, accepts)?),
            verifier: TokenVerifier::open(self.config.tokens.clone())?,
            addresses: AdvertisedAddresses { peers: listen_peers.into(), edge: listen_edge.into() },
            environment,
            render_report: self.render_report,
        };
        Ok(NodeCore::open(parts, tasks.child("node")).await?)
    }
}
