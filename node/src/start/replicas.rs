//! Opens one replica with its state machine and its Raft, and deletes one whose group has left the node.

use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::GroupId;
use bailiwick_ledger::DomainSigner;
use bailiwick_net::Mesh;
use bailiwick_node_cluster::control::check_command_version;
use bailiwick_node_cluster::peer_rpc::PeerNetworkFactory;
use bailiwick_node_cluster::replication::{ClockMonitor, ProposalCheck, RaftGroup, RaftGroups};
use bailiwick_node_users as users;
use bailiwick_node_users::{ItemPopularity, RecordCipher, UserCache as _, UsersMachine};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::GroupStay;
use bailiwick_raft::adapter::config;
use bailiwick_raft::adapter::log_storage::GroupLog;
use bailiwick_raft::adapter::membership_guard::build_membership_check;
use bailiwick_raft::adapter::state_machine::{BlockingExecutor, GroupParts, GroupStateMachine};
use bailiwick_raft::store::StateStore;
use bailiwick_raft::store::machine::{StateMachine, StateReader};
use bailiwick_raft::types::{LogVersion, incarnation_to_raft_id};
use bailiwick_raft::wal::WriteAheadLog;

use super::error::StartError;
use super::global_machine::GlobalViews;
use super::groups::DerivedViews;
use crate::environment::Environment;
use crate::machine::LocalMachine;

/// A group before its Raft runs.
pub(crate) struct OpenedGroup {
    id: GroupId,
    pub(crate) log: GroupLog,
    pub(crate) machine: GroupStateMachine,
}

impl OpenedGroup {
    /// Checks that the node looks for users where a restore has put them. The ledger may not know of that yet.
    pub(super) fn check_lineage(&self, configured: u16) -> Result<(), StartError> {
        if self.id.pinned_to().is_none() {
            return Ok(());
        }
        let lineage = users::read::read_lineage(&self.machine.reader().into());
        match lineage.map_err(|error| raft_error(&self.id, &error))? {
            Some(lineage) if lineage.groups != u32::from(configured) => {
                Err(StartError::DividedGroups { configured, stored: lineage.groups })
            }
            _ => Ok(()),
        }
    }
}

/// The log and the store that all replicas of a node share, and all else that a replica needs.
pub(super) struct ReplicaHost {
    pub(super) groups: RaftGroups,
    pub(super) store: StateStore,
    pub(super) log: WriteAheadLog,
    pub(super) derived: DerivedViews,
    pub(super) machine: Arc<LocalMachine>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) signer: Arc<DomainSigner>,
    pub(super) clock_monitor: Arc<ClockMonitor>,
    pub(super) environment: Environment,
}

impl ReplicaHost {
    fn find_users_views(&self, id: &GroupId) -> Option<(Arc<RecordCipher>, Arc<ItemPopularity>)> {
        self.derived.users.iter().find(|(cipher, _)| cipher.group() == id).cloned()
    }

    async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, StartError> + Send + 'static,
    ) -> Result<T, StartError> {
        let host = Arc::clone(self);
        self.environment.offload.call(move || work(&host)).await.map_err(StartError::Socket)?
    }

    pub(super) async fn open_files(
        self: &Arc<Self>,
        id: GroupId,
    ) -> Result<OpenedGroup, StartError> {
        let DerivedViews { control, catalog, refusals, cached_users, .. } = self.derived.clone();
        let machine = match self.find_users_views(&id) {
            Some((cipher, popularity)) => {
                Arc::new(UsersMachine::new(cipher, popularity).with_cache(cached_users))
            }
            None => GlobalViews { control, catalog, refusals }.build_machine(&id, None),
        };
        let Environment { log_version, offload, .. } = self.environment;
        self.run_blocking(move |host| {
            open_group(&host.log, &host.store, id, machine, log_version, offload)
        })
        .await
    }

    pub(super) async fn start_raft(
        &self,
        opened: OpenedGroup,
    ) -> Result<Arc<RaftGroup>, StartError> {
        let OpenedGroup { id, log, machine } = opened;
        let factory = PeerNetworkFactory::new(
            Arc::clone(&self.mesh),
            id.clone(),
            self.environment.offload,
            Arc::clone(&self.derived.gate),
            Arc::clone(&self.signer),
        );
        let config = config::build_raft_config(&id, self.machine.config.snapshot_every)
            .map_err(|error| raft_error(&id, &error))?;
        let incarnation = if injected_bug!(ReuseRaftId) {
            0
        } else {
            self.machine.incarnations.last_incarnation(&id).number
        };
        let raft_id = incarnation_to_raft_id(self.store.data_dir().raft_id(), incarnation);
        let silence = factory.leader_silence();
        let raft = factory.start_raft(raft_id, config, log, machine.clone()).await;
        let raft = raft.map_err(|error| raft_error(&id, &error))?;
        let mesh = Arc::clone(&self.mesh);
        let clock = Arc::clone(&self.environment.clock);
        let check = self.build_proposal_check(&id, machine.reader());
        let group = Arc::new(RaftGroup::new(id, raft, machine, mesh, check, clock, silence));
        self.groups.insert(Arc::clone(&group));
        Ok(group)
    }

    /// Returns the check that the leader of a group makes before it proposes a command. A command that a replica can't
    /// read would stop that replica. The leader of a users group also needs a clock that is right.
    fn build_proposal_check(&self, id: &GroupId, state: StateReader) -> ProposalCheck {
        if let Some((cipher, _)) = self.find_users_views(id) {
            let clock = Arc::clone(&self.clock_monitor);
            return Arc::new(move |command| {
                clock.check_clock()?;
                Ok(users::check_command(&cipher, command)?)
            });
        }
        let gate = Arc::clone(&self.derived.gate);
        let id = id.clone();
        Arc::new(move |command| {
            if id == GroupId::Control {
                let has_begun = state.applied_state().last_applied.is_some();
                check_command_version(command, has_begun.then(|| state.log_version()))?;
            }
            let checked = gate.check_command(&id, command);
            checked.map_err(Failure::invalid)
        })
    }

    /// Opens an empty replica of a group that this node has left before.
    pub(super) async fn begin_incarnation(
        self: &Arc<Self>,
        id: &GroupId,
    ) -> Result<Arc<RaftGroup>, StartError> {
        let _turn = self.machine.incarnations.change_lock.lock().await;
        let number = self.machine.incarnations.last_incarnation(id).number + 1;
        self.store_incarnation(id, GroupStay { number, has_ended: false }).await?;
        self.start_raft(self.open_files(id.clone()).await?).await
    }

    /// Stops a replica, and deletes it with its log and its vote.
    pub(super) async fn end_incarnation(
        self: &Arc<Self>,
        group: &RaftGroup,
    ) -> Result<(), StartError> {
        let _turn = self.machine.incarnations.change_lock.lock().await;
        let id = group.id();
        // INVARIANT: the end is durable before anything is deleted. No start then opens the rest under the old id.
        let incarnation =
            GroupStay { has_ended: true, ..self.machine.incarnations.last_incarnation(id) };
        self.store_incarnation(id, incarnation).await?;
        self.groups.remove(id);
        group.stop().await;
        group.state_machine().wait_for_snapshots().await;
        self.delete_files(id).await
    }

    async fn store_incarnation(
        self: &Arc<Self>,
        id: &GroupId,
        incarnation: GroupStay,
    ) -> Result<(), StartError> {
        let id = id.clone();
        self.run_blocking(move |host| {
            Ok(host.machine.incarnations.store_incarnation(&id, incarnation)?)
        })
        .await
    }

    /// Deletes what an ended incarnation has left. A start does it again, since a kill may have cut it short.
    pub(super) async fn delete_files(self: &Arc<Self>, id: &GroupId) -> Result<(), StartError> {
        self.find_users_views(id).inspect(|(_, popularity)| popularity.clear());
        self.derived.cached_users.forget_all();
        let check = build_membership_check(id.clone(), self.environment.log_version);
        GroupLog::new(self.log.clone(), id.clone(), check).remove_group().await?;
        let id = id.clone();
        self.run_blocking(move |host| Ok(host.store.remove_group(&id)?)).await
    }
}

pub(crate) fn open_group(
    log: &WriteAheadLog,
    store: &StateStore,
    id: GroupId,
    machine: Arc<dyn StateMachine>,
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
