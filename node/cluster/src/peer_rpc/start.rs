//! The start of a group's Raft.

use std::sync::Arc;

use bailiwick_raft::adapter::Raft;
use bailiwick_raft::adapter::log_storage::GroupLog;
use bailiwick_raft::adapter::state_machine::GroupStateMachine;
use bailiwick_raft::types::{RaftId, TypeConfig};
use futures::future::BoxFuture;
use openraft::ConfigError;
use openraft::errors::RaftError;

use super::PeerNetworkFactory;

impl PeerNetworkFactory {
    /// Starts a Raft that reaches its peers through this factory. The future is boxed, so that this crate compiles
    /// openraft, and its callers do not.
    pub fn start_raft(
        self,
        id: RaftId,
        config: openraft::Config,
        log: GroupLog,
        machine: GroupStateMachine,
    ) -> BoxFuture<'static, Result<Raft, RaftError<TypeConfig, ConfigError>>> {
        Box::pin(Raft::new(id, Arc::new(config), self, log, machine))
    }
}
