//! Opens the Raft groups of a node: the log, the applied state, the state machines and Raft.
//!
//! A node that lost acknowledged entries or votes moves its log and state aside, and joins under a new Raft id. Leaders
//! replace the old member with the new one, one step at a time.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::TokenVerifier;
use bailiwick_base::{TaskSupervisor, durable};
use bailiwick_net::{Mesh, ProcessIdentity};
use bailiwick_node_cluster::authority::MessageGate;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::peer_rpc::PeerRpcHandler;
use bailiwick_node_cluster::proofs::RefusalCounters;
use bailiwick_node_cluster::replication::{ClockMonitor, HelloBuilder, PeerStatuses, RaftGroups};
use bailiwick_node_ranking::catalog::{IndexFolder, ItemCatalog};
use bailiwick_node_users::crypto::keys::receipt_public_key;
use bailiwick_node_users::crypto::{DomainSecret, KeyRing, SecretKey};
use bailiwick_node_users::decision_log::folder::{DECISIONS_DIR, add_member};
use bailiwick_node_users::{ItemPopularity, RecordCipher};
use bailiwick_proto::address::HostAddress;
use bailiwick_raft::adapter::state_machine::BlockingExecutor;
use bailiwick_raft::store::data_dir::set_member_aside;
use bailiwick_raft::store::error::StoreError;
use bailiwick_raft::store::{DataDir, StateStore, StoreOptions};
use bailiwick_raft::types::LogVersion;
use bailiwick_raft::wal::{LogOptions, WriteAheadLog};

use super::error::StartError;
use super::global_machine::CATALOG_RULES;
use super::replicas::{OpenedGroup, ReplicaHost};
use crate::components::NodeComponents;
use crate::config::NodeConfig;
use crate::environment::{Environment, LogDriver, run_simulated_writer};
use crate::join::join_all;
use crate::machine::LocalMachine;

/// The addresses that a node announces to peers and routers.
#[derive(Debug, Clone)]
pub struct AdvertisedAddresses {
    /// The address for peers.
    pub peers: HostAddress,
    /// The address for routers.
    pub edge: HostAddress,
}

/// The running Raft groups of a node and the store that they share.
pub(super) struct RunningGroups {
    pub(super) groups: RaftGroups,
    pub(super) host: Arc<ReplicaHost>,
    pub(super) offload: BlockingExecutor,
    pub(super) hello_builder: HelloBuilder,
    pub(super) rpc_handler: Arc<PeerRpcHandler>,
    /// The newest log version that this node applies.
    pub(super) log_version: LogVersion,
}

impl RunningGroups {
    /// Stops the Raft of every group, and waits for at most `grace`.
    pub(super) async fn stop(&self, grace: Duration) {
        let stopping: Vec<_> =
            self.groups.iter().map(|group| async move { group.stop().await }).collect();
        let stopped = join_all(stopping);
        if tokio::time::timeout(grace, stopped).await.is_err() {
            tracing::warn!("a group did not stop in time");
        }
    }

    /// Flushes the applied state, so that the next start need not replay the log.
    pub(super) async fn flush_store(&self) {
        let store = self.host.store.clone();
        if let Ok(Err(error)) = self.offload.call(move || store.flush()).await {
            tracing::warn!(%error, "the applied state was not flushed");
        }
    }
}

/// The arguments for opening the groups.
pub(super) struct StartContext<'a> {
    pub(super) config: &'a NodeConfig,
    pub(super) identity: &'a ProcessIdentity,
    pub(super) machine: Arc<LocalMachine>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) control: Arc<ControlState>,
    pub(super) tasks: &'a TaskSupervisor,
    pub(super) addresses: &'a AdvertisedAddresses,
    pub(super) environment: &'a Environment,
}

/// The in-memory views that the state machines derive from their rows and share with the services.
#[derive(Clone)]
pub(super) struct DerivedViews {
    pub(super) control: Arc<ControlState>,
    pub(super) catalog: Arc<ItemCatalog>,
    pub(super) index_folder: Arc<IndexFolder>,
    pub(super) refusals: Arc<RefusalCounters>,
    pub(super) gate: Arc<MessageGate>,
    pub(super) users: Vec<(Arc<RecordCipher>, Arc<ItemPopularity>)>,
    pub(super) cached_users: Arc<crate::shards::CachedUsers>,
}

impl StartContext<'_> {
    /// Opens the log and the state, and starts the groups.
    pub(super) async fn open_groups(
        &self,
        secret: DomainSecret,
        verifier: TokenVerifier,
    ) -> Result<(NodeComponents, RunningGroups), StartError> {
        let ring: Arc<dyn KeyRing> = self.machine.key_ring.clone();
        let derived = self.build_views(&ring, &secret)?;
        let statuses = Arc::new(PeerStatuses::default());
        let (host, opened) = self.open_storage(&derived, &statuses).await?;
        for group in opened {
            host.start_raft(group).await?;
        }
        for id in self.config.list_groups(&self.identity.domain) {
            if self.machine.incarnations.last_incarnation(&id).has_ended {
                host.delete_files(&id).await?;
            }
        }
        self.machine.upkeep.load_clean_watermark();
        let place = self.config.storage.backup.as_ref().map(|backup| backup.place.to_string());
        if let Err(error) = self.machine.upkeep.former_backups.note_place(place) {
            tracing::error!(%error, "the place of the backup can't be noted");
        }
        let groups = host.groups.clone();
        let raft_id = host.store.data_dir().raft_id();
        let hello = self.build_hello(
            raft_id,
            groups.clone(),
            Arc::clone(&derived.control),
            Arc::clone(&statuses),
        );
        let incoming = self.build_rpc_handler(&derived, &groups, &statuses, Arc::clone(&hello));
        self.mesh.serve(incoming.clone());
        let components = self.build_components(secret, verifier, derived, &groups, statuses)?;
        let decisions = self.config.data_dir.join(DECISIONS_DIR);
        add_member(&decisions, &self.identity.name, raft_id)
            .map_err(StoreError::io("write to", decisions))?;
        let offload = self.environment.offload;
        let running = RunningGroups {
            groups,
            host,
            offload,
            hello_builder: hello,
            rpc_handler: incoming,
            log_version: self.environment.log_version,
        };
        Ok((components, running))
    }

    /// Checks that the keys belong to the domain in the certificate, whatever the configuration says. With another
    /// domain's keys, this node would seal its users' data so that the other domain can read it.
    pub(super) fn check_keys(&self, receipt_seed: &SecretKey) -> Result<(), StartError> {
        let domain = &self.identity.domain;
        let bundle = self.machine.trust.current();
        let trust = bundle.domains.get(domain);
        let trust = trust.ok_or_else(|| StartError::UnknownDomain(domain.to_string()))?;
        if receipt_public_key(receipt_seed)? == trust.receipt_key {
            Ok(())
        } else {
            Err(StartError::WrongKeys {
                keys: self.config.keys_dir.clone(),
                domain: domain.to_string(),
            })
        }
    }

    fn build_views(
        &self,
        ring: &Arc<dyn KeyRing>,
        secret: &DomainSecret,
    ) -> Result<DerivedViews, StartError> {
        let users = self.config.list_groups(&self.identity.domain).into_iter().filter_map(|id| {
            let cipher = RecordCipher::new(id, Arc::clone(ring), secret).ok()?;
            Some((Arc::new(cipher), Arc::new(ItemPopularity::new(self.config.play_weighting))))
        });
        let control = Arc::clone(&self.control);
        let refusals = Arc::default();
        let clock = Arc::clone(&self.environment.clock);
        let gate = MessageGate::new(
            self.machine.trust.clone(),
            Arc::clone(&control),
            Arc::clone(&refusals),
            CATALOG_RULES,
            clock,
        );
        let index_folder = Arc::new(IndexFolder::new(&self.config.data_dir.join("generations")));
        Ok(DerivedViews {
            cached_users: Arc::default(),
            control,
            refusals,
            gate: Arc::new(gate),
            catalog: Arc::new(ItemCatalog::from_folder(Arc::clone(&index_folder))),
            index_folder,
            users: users.collect(),
        })
    }

    /// Opens the log and the state. A member that has lost acknowledged entries or votes rejoins as a new member: what
    /// is left of the old one is moved aside, and the leaders of the groups let the new one in.
    async fn open_storage(
        &self,
        derived: &DerivedViews,
        statuses: &Arc<PeerStatuses>,
    ) -> Result<(Arc<ReplicaHost>, Vec<OpenedGroup>), StartError> {
        match self.try_open_storage(derived, statuses).await {
            Err(StartError::Group(lost)) if lost.is_member_lost() => {
                let path = self.config.data_dir.clone();
                let moved = self.environment.offload.call(move || set_member_aside(&path)).await;
                let aside = moved.map_err(StartError::Socket)??;
                tracing::error!(%lost, aside = %aside.display(), "rejoins as a new member");
                self.try_open_storage(derived, statuses).await
            }
            other => other,
        }
    }

    async fn try_open_storage(
        &self,
        derived: &DerivedViews,
        statuses: &Arc<PeerStatuses>,
    ) -> Result<(Arc<ReplicaHost>, Vec<OpenedGroup>), StartError> {
        let path = self.config.data_dir.clone();
        let cluster = self.identity.cluster.clone();
        let name = self.identity.name.clone();
        let cache = self.config.state_cache_bytes;
        let log_options = LogOptions {
            segment_bytes: self.config.log_segment_bytes,
            writer: self.environment.log_driver.writer_mode(),
            ..LogOptions::default()
        };
        let device = Arc::clone(&self.environment.disk);
        let offload = self.environment.offload;
        let log_reserve = self.environment.log_reserve.clone();
        let machine = Arc::clone(&self.machine);
        let opened = offload.call(move || {
            durable::create_private_dir(&path).map_err(StoreError::io("create", &path))?;
            let dir = DataDir::open(&path, &cluster, &name)?;
            let log = WriteAheadLog::open(device, &dir.log_path(), dir.id(), log_options)?;
            let cache_bytes = cache.unwrap_or(StoreOptions::default().cache_bytes);
            let store = StateStore::open(&dir, StoreOptions { cache_bytes, log_reserve })?;
            machine.incarnations.load_incarnations()?;
            Ok::<_, StartError>((store, log))
        });
        let (store, log) = opened.await.map_err(StartError::Socket)??;
        let host = Arc::new(ReplicaHost {
            groups: RaftGroups::default(),
            store,
            log,
            derived: derived.clone(),
            machine: Arc::clone(&self.machine),
            mesh: Arc::clone(&self.mesh),
            signer: Arc::clone(&self.machine.keys.signer),
            clock_monitor: Arc::new(ClockMonitor::new(
                Arc::clone(&self.environment.clock),
                Arc::clone(statuses),
            )),
            environment: self.environment.clone(),
        });
        let mut opened = Vec::new();
        for id in self.config.list_groups(&self.identity.domain) {
            if !self.machine.incarnations.last_incarnation(&id).has_ended {
                let group = host.open_files(id).await?;
                group.check_lineage(self.config.users_groups)?;
                opened.push(group);
            }
        }
        if let LogDriver::Simulated(pace) = &self.environment.log_driver {
            self.tasks.spawn_cancellable(
                "log writer",
                run_simulated_writer(host.log.clone(), Arc::clone(pace)),
            );
        }
        Ok((host, opened))
    }
}
