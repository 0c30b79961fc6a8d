//! Starting and stopping a node, in order.
//!
//! Start: identity, data directory, keys, log, state, groups, peers, services. Stop: services first, then
//! Raft, then peers, then the stores, so that nothing answers from a store that has closed.

mod admin;
mod assemble;
mod check_files;
mod edge;
mod error;
mod failure;
pub mod global_machine;
mod greeting;
mod groups;
mod moves;
mod pack_files;
mod registration;
pub(crate) mod replicas;
mod routes;
mod tasks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_auth::TokenVerifier;
use bailiwick_base::TaskSupervisor;
use bailiwick_net::quic::{QuicConfig, QuicTransport};
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::transport::Transport;
use bailiwick_net::{Mesh, MeshConfig, ProcessIdentity, ProcessRole, SharedTrust, TrustBundle};
use futures::future::BoxFuture;
use tokio::net::TcpListener;

pub use crate::components::NodeComponents;
pub use check_files::check_files;
pub use error::StartError;
pub use failure::explain_start_failure;
pub use groups::AdvertisedAddresses;
pub use routes::NodeServices;

use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::RaftGroups;
use bailiwick_node_users::crypto::{KeyRing as _, keys};

use crate::backup::{BackupRound, BackupSettings, BackupStore, is_trial};
use crate::config::NodeConfig;
pub use crate::environment::system_clock;
use crate::environment::{Environment, ReportRenderer};
use crate::join::join_all;
use crate::keys::ReplaceableKeys;
use crate::machine::{DiskHistory, LocalMachine, MachineKeys};
use crate::service::PeerCallHandler;
use admin::AdminServer;
use groups::RunningGroups;
use registration::NodeRegistration;

/// Tasks that a crash ends get no time.
const CRASH_TIMEOUT: Duration = Duration::from_millis(1);
/// A Raft that does not end within this time after a crash is left alone.
const RAFT_STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that runs.
pub struct Node {
    core: NodeCore,
    services: TaskSupervisor,
    edge_address: SocketAddr,
    admin_address: SocketAddr,
}

/// The parts of a node besides sockets, certificates and the machine under it. A simulation makes them by
/// itself.
pub struct NodeParts<'a> {
    /// The configuration.
    pub config: &'a NodeConfig,
    /// The node's identity, as its certificate says.
    pub identity: ProcessIdentity,
    /// The certificate authorities that it trusts.
    pub bundle: &'a TrustBundle,
    /// Its certificates, which follow their files. A simulated node has none, and its trust never changes.
    pub certificates: Option<Arc<ProcessCertificates>>,
    /// The keys whose tokens it accepts.
    pub verifier: TokenVerifier,
    /// Carries what it says to its peers.
    pub transport: Arc<dyn Transport>,
    /// The addresses that the node sends to peers and routers.
    pub addresses: AdvertisedAddresses,
    /// The machine.
    pub environment: Environment,
    /// Writes the file of a signed report.
    pub render_report: ReportRenderer,
}

/// A node without its ports for routers and operators.
pub struct NodeCore {
    components: Arc<NodeComponents>,
    services: Arc<NodeServices>,
    running: RunningGroups,
    tasks: TaskSupervisor,
}

impl NodeCore {
    /// Opens log, state and groups, and begins the background work under `tasks`.
    ///
    /// # Errors
    /// [`StartError`] when the data directory or a key can't be used.
    // An `async fn` is compiled by each crate that awaits it, with all that it calls. A boxed one is compiled here, once.
    #[inline(never)]
    pub fn open(
        parts: NodeParts<'_>,
        tasks: TaskSupervisor,
    ) -> BoxFuture<'_, Result<Self, StartError>> {
        Box::pin(Self::open_parts(parts, tasks))
    }

    async fn open_parts(parts: NodeParts<'_>, tasks: TaskSupervisor) -> Result<Self, StartError> {
        let NodeParts {
            config,
            identity,
            bundle,
            certificates,
            verifier,
            transport,
            addresses,
            environment,
            render_report,
        } = parts;
        let mesh_config = MeshConfig { seed: environment.jitter_seed, ..MeshConfig::default() };
        let mesh = Arc::new(Mesh::new(identity.clone(), transport, &tasks, mesh_config));
        let entropy = Box::new(Arc::clone(&environment.entropy));
        let epochs = config.key_folder().read_epochs().await?;
        let domain_keys =
            keys::open_with_epochs(&config.keys_dir, &config.data_dir, &epochs, entropy)?;
        let cluster_key = keys::open_cluster_secret(&config.cluster_key, &config.data_dir)?;
        let registration =
            NodeRegistration::prepare(config, &identity, bundle, &domain_keys.domain_secret)?;
        let only_node = is_trial(&config.data_dir).then(|| identity.node_id());
        let control = Arc::new(ControlState::new(only_node));
        let clock = Arc::clone(&environment.clock);
        let keys = ReplaceableKeys::new(
            &identity.domain,
            config.key_folder(),
            &domain_keys,
            &cluster_key,
            &control,
            clock,
        )?;
        keys.read_files(bundle.domains.keys())?;
        let disk = DiskHistory::open(&config.data_dir, &domain_keys.domain_secret, &environment)?;
        let ring = Arc::new(domain_keys.kek_ring);
        // Which newer epochs all peers have, their hellos will tell.
        ring.use_epoch(ring.oldest_epoch());
        let trust = certificates
            .as_ref()
            .map_or_else(|| SharedTrust::new(bundle.clone()), |own| own.verifier.trust().clone());
        let machine = LocalMachine::new(
            config,
            MachineKeys { key_ring: ring, cluster_key: &cluster_key, replaceable: keys },
            disk,
            trust,
            certificates,
        );
        let opening = groups::StartContext {
            config,
            identity: &identity,
            machine: Arc::new(machine),
            mesh,
            control,
            tasks: &tasks,
            addresses: &addresses,
            environment: &environment,
        };
        let open_backup = |it: &BackupSettings| {
            BackupStore::open(&it.place, &identity.domain, &domain_keys.domain_secret)
        };
        let backup = config.storage.backup.as_ref().map(open_backup);
        opening.check_keys(&domain_keys.receipt_seed)?;
        let (components, running) =
            opening.open_groups(domain_keys.domain_secret, verifier).await?;
        let components = Arc::new(components);
        let services = Arc::new(components.build_services(config, &running, backup, render_report));
        let peer_calls = PeerCallHandler::new(&components, &services);
        // Until here, peers that call get an answer to call again later.
        let _ = running.rpc_handler.services.set(Arc::new(peer_calls));
        let core = Self { components, services, running, tasks };
        core.start_tasks(config, &addresses, registration);
        Ok(core)
    }

    /// The parts that services and background tasks share.
    pub fn components(&self) -> &Arc<NodeComponents> {
        &self.components
    }

    /// The services for routers.
    pub fn services(&self) -> &Arc<NodeServices> {
        &self.services
    }

    /// The groups that run here.
    pub fn groups(&self) -> &RaftGroups {
        &self.running.groups
    }

    /// Ends without a last flush and with nothing said to anyone: a crash, if disk and network were taken
    /// away before.
    pub async fn crash(&self) {
        self.tasks.shutdown(CRASH_TIMEOUT).await;
        self.running.stop(RAFT_STOP_TIMEOUT).await;
        self.components.mesh.shutdown(CRASH_TIMEOUT).await;
    }

    /// Stops within about `grace`, in order: backup, leadership, groups, peers, background work, stores.
    pub async fn stop(&self, grace: Duration) {
        let name = &self.components.context.identity.name;
        tracing::info!(node = %name, "stopping: groups");
        if let Some(backup) = &self.services.operator.upkeep.backup {
            let _ = tokio::time::timeout(grace / 4, backup.copy_all(BackupRound::Last)).await;
        }
        let _ = tokio::time::timeout(grace / 4, self.give_up_groups()).await;
        self.running.stop(grace / 4).await;
        self.components.mesh.shutdown(grace / 4).await;
        self.tasks.shutdown(grace / 4).await;
        self.running.flush_store().await;
    }

    /// Hands over all groups that this node leads, for good. The peers hear of it first. A successor that then leads
    /// too many would otherwise hand one back.
    pub async fn give_up_groups(&self) {
        let NodeComponents { control, peer_statuses, machine, .. } = &*self.components;
        machine.is_stopping.store(true, Ordering::Relaxed);
        greeting::greet_peers(&self.components, &self.running.hello_builder, |_| true).await;
        let view = &control.view();
        let transfers = self.groups().iter().map(|group| async move {
            group.finish_candidacy().await;
            group.hand_over(peer_statuses, |successor| !view.should_rest(successor)).await;
        });
        join_all(transfers).await;
    }
}

async fn bind_listener(address: SocketAddr) -> Result<TcpListener, StartError> {
    TcpListener::bind(address).await.map_err(|source| StartError::Bind { address, source })
}

impl Node {
    /// Starts a node. It answers routers at once and is ready when it has caught up.
    ///
    /// # Errors
    /// [`StartError`] when a file, a port, the data directory or a key can't be used.
    #[inline(never)] // see `NodeCore::open`
    pub fn start(
        config: NodeConfig,
        render_report: ReportRenderer,
        tasks: &TaskSupervisor,
    ) -> BoxFuture<'_, Result<Self, StartError>> {
        Box::pin(Self::open_and_serve(config, render_report, tasks))
    }

    async fn open_and_serve(
        config: NodeConfig,
        render_report: ReportRenderer,
        tasks: &TaskSupervisor,
    ) -> Result<Self, StartError> {
        let certificates =
            Arc::new(ProcessCertificates::load(&config.credentials_dir, &config.trust_dir)?);
        let identity = certificates.credentials.identity().clone();
        match identity.role {
            ProcessRole::Node => {}
            ProcessRole::Router => return Err(StartError::WrongRole("a router's")),
            _ => return Err(StartError::WrongRole("an operator's or an invitation's")),
        }
        let tasks = tasks.child(identity.name.as_str());
        let services = tasks.child("services");
        let edge = bind_listener(config.listen_edge).await?;
        let admin = bind_listener(config.listen_admin).await?;
        let edge_address = edge.local_addr()?;
        let admin_address = admin.local_addr()?;
        let transport = QuicTransport::bind(
            config.listen_peers,
            certificates.verifier.clone(),
            certificates.credentials.clone(),
            &QuicConfig::default(),
        )?;
        let addresses = AdvertisedAddresses {
            peers: config.advertise_peers.clone().unwrap_or(transport.local_addr()?.into()),
            edge: config.advertise_edge.clone().unwrap_or(edge_address.into()),
        };
        let parts = NodeParts {
            config: &config,
            identity,
            bundle: &certificates.verifier.trust().current(),
            certificates: Some(Arc::clone(&certificates)),
            verifier: TokenVerifier::open(config.tokens.clone())?,
            transport: Arc::new(transport),
            addresses,
            environment: Environment::from_system(),
            render_report,
        };
        let body = NodeCore::open(parts, tasks).await?;
        // The port for routers opens with the revocations that the node has on disk.
        certificates.verifier.add_revocations(body.components.control.view().ledger.revocations());
        edge::serve_edge(&certificates, edge, body.services(), &services)?;
        AdminServer::new(&body).serve(admin, &services)?;
        Ok(Self { core: body, services, edge_address, admin_address })
    }

    /// The address for routers.
    pub fn edge_address(&self) -> SocketAddr {
        self.edge_address
    }

    /// The address for operators.
    pub fn admin_address(&self) -> SocketAddr {
        self.admin_address
    }

    /// Hands the counts for the reports to the domain. That needs a quorum, so nodes that stop together do it first.
    pub async fn hand_in_counts(&self, grace: Duration) {
        let _ = tokio::time::timeout(grace, self.core.services.events.flush_counts()).await;
    }

    /// Stops within about `grace`, in order, and says what it is doing.
    pub async fn stop(self, grace: Duration) {
        let name = self.core.components.context.identity.name.clone();
        tracing::info!(node = %name, "stopping: no new requests");
        self.services.shutdown(grace / 4).await;
        self.hand_in_counts(grace / 8).await;
        self.core.stop(grace * 3 / 4).await;
        tracing::info!(node = %name, "stopped");
    }
}
