//! Opens the Raft groups of a node: the log, the applied state, the state machines and Raft.
//!
//! A node that lost acknowledged entries or votes moves its log and state aside, and joins under a new Raft id. Leaders
//! replace the old member with the new one, one step at a time.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::TokenVerifier;
use bailiwick_base::{TaskSupervisor, durable};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::GroupId;
use bailiwick_ledger::DomainSigner;
use bailiwick_net::{Mesh, ProcessIdentity};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::adapter::log_storage::GroupLog;
use bailiwick_raft::adapter::membership_guard::build_membership_check;
use bailiwick_raft::adapter::state_machine::{BlockingExecutor, GroupParts, GroupStateMachine};
use bailiwick_raft::adapter::{Raft, config};
use bailiwick_raft::store::data_dir::set_member_aside;
use bailiwick_raft::store::error::StoreError;
use bailiwick_raft::store::machine::{StateMachine, StateReader};
use bailiwick_raft::store::{DataDir, StateStore, StoreOptions};
use bailiwick_raft::types::LogVersion;
use bailiwick_raft::wal::{LogOptions, WriteAheadLog};

use super::assemble::ServiceKeys;
use super::error::StartError;
use crate::authority::MessageGate;
use crate::catalog::{CatalogMachine, ItemCatalog, ProofCheckingMachine};
use crate::cluster::{
    ClockMonitor, HelloBuilder, PeerStatuses, ProposalCheck, RaftGroup, RaftGroups,
};
use crate::components::NodeComponents;
use crate::config::NodeConfig;
use crate::control::{ControlMachine, ControlState, check_command_version};
use crate::crypto::keys::receipt_public_key;
use crate::crypto::{KeyRing, SecretKey};
use crate::decision_log::folder::{DECISIONS_DIR, add_member};
use crate::environment::{Environment, LogDriver, run_simulated_writer};
use crate::machine::LocalMachine;
use crate::peer_rpc::{PeerNetworkFactory, PeerRpcHandler};
use crate::proofs::RefusalCounters;
use crate::users::{self, ItemPopularity, RowCipher, UsersMachine};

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
    pub(super) store: StateStore,
    pub(super) offload: BlockingExecutor,
    pub(super) hello_builder: HelloBuilder,
    pub(super) log: WriteAheadLog,
    pub(super) rpc_handler: Arc<PeerRpcHandler>,
    /// The newest log version that this node applies.
    pub(super) log_version: LogVersion,
}

impl RunningGroups {
    /// Stops the Raft of every group, and waits for at most `grace`.
    pub(super) async fn stop(&self, grace: Duration) {
        let stopping = self.groups.iter().map(|group| group.raft().shutdown());
        let stopped = futures::future::join_all(stopping);
        if tokio::time::timeout(grace, stopped).await.is_err() {
            tracing::warn!("a group did not stop in time");
        }
    }

    /// Flushes the applied state, so that the next start need not replay the log.
    pub(super) async fn flush_store(&self) {
        let store = self.store.clone();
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
    pub(super) signer: Arc<DomainSigner>,
    pub(super) tasks: &'a TaskSupervisor,
    pub(super) addresses: &'a AdvertisedAddresses,
    pub(super) environment: &'a Environment,
}

/// The data directory and the state store of a node.
struct NodeStorage {
    dir: DataDir,
    store: StateStore,
    log: WriteAheadLog,
}

/// A group before its Raft runs.
pub(crate) struct OpenedGroup {
    id: GroupId,
    pub(crate) log: GroupLog,
    pub(crate) machine: GroupStateMachine,
}

/// The in-memory views that the state machines derive from their rows and share with the services.
pub(super) struct DerivedViews {
    pub(super) control: Arc<ControlState>,
    pub(super) catalog: Arc<ItemCatalog>,
    pub(super) refusals: Arc<RefusalCounters>,
    pub(super) gate: Arc<MessageGate>,
    pub(super) users: Vec<(Arc<RowCipher>, Arc<ItemPopularity>)>,
}

impl DerivedViews {
    /// Returns the check that the leader of a group makes before it proposes a command. A command that a replica can't
    /// read would stop that replica. The leader of a users group also needs a clock that is right.
    fn proposal_check(
        &self,
        id: &GroupId,
        clock: &Arc<ClockMonitor>,
        state: StateReader,
    ) -> ProposalCheck {
        match self.users.iter().find(|(cipher, _)| cipher.group() == id) {
            Some((cipher, _)) => {
                let (cipher, clock) = (Arc::clone(cipher), Arc::clone(clock));
                Arc::new(move |command| {
                    clock.check_clock()?;
                    Ok(users::check_command(&cipher, command)?)
                })
            }
            None => {
                let (gate, id) = (Arc::clone(&self.gate), id.clone());
                Arc::new(move |command| {
                    if id == GroupId::Control {
                        let has_begun = state.applied_state().last_applied.is_some();
                        check_command_version(command, has_begun.then(|| state.log_version()))?;
                    }
                    let checked = gate.check_command(&id, command);
                    checked.map_err(|fault| Failure::new(ErrorKind::Invalid, fault.to_string()))
                })
            }
        }
    }
}

impl StartContext<'_> {
    /// Opens the log and the state, and starts the groups.
    pub(super) async fn open_groups(
        &self,
        keys: ServiceKeys<'_>,
        verifier: TokenVerifier,
    ) -> Result<(NodeComponents, RunningGroups), StartError> {
        self.check_keys(keys.receipt_seed)?;
        let ring: Arc<dyn KeyRing> = self.machine.key_ring.clone();
        let derived = self.build_views(&ring)?;
        let (disk, opened) = self.open_storage(&derived).await?;
        let statuses = Arc::new(PeerStatuses::default());
        let readers = opened.iter().map(|group| (group.id.to_string(), group.machine.reader()));
        let hello =
            self.build_hello(disk.dir.raft_id(), readers.collect(), Arc::clone(&derived.control));
        let incoming = self.build_rpc_handler(&derived, &statuses, Arc::clone(&hello));
        self.mesh.serve(incoming.clone());
        let groups = self.start_groups(&disk, &derived, opened, &statuses).await?;
        self.machine.upkeep.load_clean_mark();
        // From here on, the handler accepts Raft messages.
        let _ = incoming.groups.set(Arc::new(groups.clone()));
        let components = self.build_components(keys, verifier, derived, &groups, statuses)?;
        let decisions = self.config.data_dir.join(DECISIONS_DIR);
        add_member(&decisions, &self.identity.name, disk.dir.raft_id())
            .map_err(StoreError::io("write to", decisions))?;
        let offload = self.environment.offload;
        let running = RunningGroups {
            groups,
            store: disk.store,
            offload,
            hello_builder: hello,
            log: disk.log,
            rpc_handler: incoming,
            log_version: self.environment.log_version,
        };
        Ok((components, running))
    }

    /// Checks that the keys belong to the domain in the certificate, whatever the configuration says. With another
    /// domain's keys, this node would seal its users' data so that the other domain can read it.
    fn check_keys(&self, receipt_seed: &SecretKey) -> Result<(), StartError> {
        let domain = &self.identity.domain;
        let bundle = self.machine.trust.current();
        let trust = bundle.domains.get(domain);
        let trust = trust.ok_or_else(|| StartError::UnknownDomain(domain.to_string()))?;
        match receipt_public_key(receipt_seed)? == trust.receipt_key {
            true => Ok(()),
            false => Err(StartError::WrongKeys {
                keys: self.config.keys_dir.clone(),
                domain: domain.to_string(),
            }),
        }
    }

    /// Returns the groups that this node is a member of, or waits to join.
    fn group_ids(&self) -> Vec<GroupId> {
        self.config.list_groups(&self.identity.domain)
    }

    fn build_views(&self, ring: &Arc<dyn KeyRing>) -> Result<DerivedViews, StartError> {
        let users = self.group_ids().into_iter().filter_map(|id| {
            let cipher = RowCipher::new(id, Arc::clone(ring)).ok()?;
            Some((Arc::new(cipher), Arc::new(ItemPopularity::default())))
        });
        let (control, refusals) = (Arc::default(), Arc::default());
        let clock = Arc::clone(&self.environment.clock);
        let gate = MessageGate::new(
            self.machine.trust.clone(),
            Arc::clone(&control),
            Arc::clone(&refusals),
            clock,
        );
        Ok(DerivedViews {
            control,
            refusals,
            gate: Arc::new(gate),
            catalog: Arc::default(),
            users: users.collect(),
        })
    }

    fn build_state_machine(derived: &DerivedViews, id: &GroupId) -> Arc<dyn StateMachine> {
        match derived.users.iter().find(|(cipher, _)| cipher.group() == id) {
            Some((cipher, popularity)) => {
                Arc::new(UsersMachine::new(Arc::clone(cipher), Arc::clone(popularity)))
            }
            None => build_wide_machine(
                id,
                (
                    Arc::clone(&derived.control),
                    Arc::clone(&derived.catalog),
                    Arc::clone(&derived.refusals),
                ),
            ),
        }
    }

    /// Opens the log and the state. A member that has lost acknowledged entries or votes rejoins as a new member: what
    /// is left of the old one is moved aside, and the leaders of the groups let the new one in.
    async fn open_storage(
        &self,
        derived: &DerivedViews,
    ) -> Result<(NodeStorage, Vec<OpenedGroup>), StartError> {
        match self.try_open_storage(derived).await {
            Err(StartError::Group(lost)) if lost.is_member_lost() => {
                let path = self.config.data_dir.clone();
                let moved = self.environment.offload.call(move || set_member_aside(&path)).await;
                let aside = moved.map_err(StartError::Socket)??;
                tracing::error!(%lost, aside = %aside.display(), "rejoins as a new member");
                self.try_open_storage(derived).await
            }
            other => other,
        }
    }

    async fn try_open_storage(
        &self,
        derived: &DerivedViews,
    ) -> Result<(NodeStorage, Vec<OpenedGroup>), StartError> {
        let (path, cluster) = (self.config.data_dir.clone(), self.identity.cluster.clone());
        let (name, cache) = (self.identity.name.clone(), self.config.state_cache_bytes);
        let log_options = LogOptions {
            segment_bytes: self.config.log_segment_bytes,
            writer: self.environment.log_driver.writer_mode(),
            ..LogOptions::default()
        };
        let (device, offload) = (Arc::clone(&self.environment.disk), self.environment.offload);
        let log_version = self.environment.log_version;
        let log_reserve = self.environment.log_reserve.clone();
        let machines: Vec<_> = self
            .group_ids()
            .into_iter()
            .map(|id| (id.clone(), Self::build_state_machine(derived, &id)))
            .collect();
        let opened = offload.call(move || {
            durable::create_dir(&path).map_err(StoreError::io("create", &path))?;
            let dir = DataDir::open(&path, &cluster, &name)?;
            let log = WriteAheadLog::open(device, &dir.log_path(), dir.id(), log_options)?;
            let cache_bytes = cache.unwrap_or(StoreOptions::default().cache_bytes);
            let options = StoreOptions { cache_bytes, log_reserve };
            let store = StateStore::open(&dir, options)?;
            let opened: Result<Vec<OpenedGroup>, StartError> = machines
                .into_iter()
                .map(|(id, machine)| open_group(&log, &store, (id, machine), log_version, offload))
                .collect();
            Ok::<_, StartError>((NodeStorage { dir, store, log }, opened?))
        });
        let (disk, opened) = opened.await.map_err(StartError::Socket)??;
        if let LogDriver::Simulated(pace) = &self.environment.log_driver {
            self.tasks.spawn_cancellable(
                "log writer",
                run_simulated_writer(disk.log.clone(), Arc::clone(pace)),
            );
        }
        Ok((disk, opened))
    }

    async fn start_groups(
        &self,
        disk: &NodeStorage,
        derived: &DerivedViews,
        opened: Vec<OpenedGroup>,
        statuses: &Arc<PeerStatuses>,
    ) -> Result<RaftGroups, StartError> {
        let clock = Arc::clone(&self.environment.clock);
        let clock_monitor = Arc::new(ClockMonitor::new(clock, Arc::clone(statuses)));
        let mut groups = Vec::new();
        for OpenedGroup { id, log, machine } in opened {
            let factory = PeerNetworkFactory::new(
                Arc::clone(&self.mesh),
                id.clone(),
                self.environment.offload,
                Arc::clone(&derived.gate),
                Arc::clone(&self.signer),
            );
            let raft_id = disk.dir.raft_id();
            let mut config = config::build_raft_config(&id, self.config.snapshot_every)
                .map_err(|error| raft_error(&id, &error))?;
            if self.config.storage.backup.is_some() {
                // The backup purges the log once it has the entries.
                config.max_in_snapshot_log_to_keep = u64::MAX;
            }
            let raft = Raft::new(raft_id, Arc::new(config), factory, log, machine.clone()).await;
            let raft = raft.map_err(|error| raft_error(&id, &error))?;
            let mesh = Arc::clone(&self.mesh);
            let check = derived.proposal_check(&id, &clock_monitor, machine.reader());
            let clock = Arc::clone(&self.environment.clock);
            groups.push(Arc::new(RaftGroup::new(id, raft, machine, mesh, check, clock)));
        }
        Ok(RaftGroups::new(groups))
    }
}

/// Builds the state machine of a group that spans domains.
pub(crate) fn build_wide_machine(
    id: &GroupId,
    (control, catalog, refusals): (Arc<ControlState>, Arc<ItemCatalog>, Arc<RefusalCounters>),
) -> Arc<dyn StateMachine> {
    match id {
        GroupId::Control => Arc::new(ControlMachine::new(control, refusals)),
        _ => Arc::new(ProofCheckingMachine {
            group: id.clone(),
            catalog: CatalogMachine::new(catalog),
            refusals,
        }),
    }
}

pub(crate) fn open_group(
    log: &WriteAheadLog,
    store: &StateStore,
    (id, machine): (GroupId, Arc<dyn StateMachine>),
    log_version: LogVersion,
    offload: BlockingExecutor,
) -> Result<OpenedGroup, StartError> {
    let guard = build_membership_check(id.clone(), log_version);
    let log = GroupLog::new(log.clone(), id.clone(), Arc::clone(&guard));
    let parts = GroupParts {
        store: store.clone(),
        machine,
        membership_check: guard,
        blocking_executor: offload,
    };
    let machine = GroupStateMachine::open(parts, &log)?;
    Ok(OpenedGroup { id, log, machine })
}

fn raft_error(group: &GroupId, error: &impl std::fmt::Display) -> StartError {
    StartError::Raft { group: group.to_string(), why: error.to_string() }
}
