//! The check of each command's proof, before the catalog applies it.

use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use bailiwick_proto::store::CatalogOutcome;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{CommandPosition, StateChange, StateMachine, StateView};
use prost::Message as _;

use super::CatalogMachine;
use super::domain_keys::settle_key_rows;
use crate::proofs::{RefusalCounters, RefusalKind, open_proven_command};

/// Lets the catalog apply only commands with a proof.
pub struct ProofCheckingMachine {
    pub(crate) group: GroupId,
    pub(crate) catalog: CatalogMachine,
    pub(crate) refusals: Arc<RefusalCounters>,
}

impl StateMachine for ProofCheckingMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let key_row = settle_key_rows(at.log_version, view);
        match open_proven_command(&self.group, at, command, key_row, view) {
            Ok((command, _)) => self.catalog.apply(at, command, view),
            Err(why) => {
                let entry = format!("entry {}", at.index);
                let refused =
                    self.refusals.record(RefusalKind::Command, &self.group, &entry, &why).message;
                CatalogOutcome { refused, ..CatalogOutcome::default() }.encode_to_vec()
            }
        }
    }

    fn on_applied(&self, change: StateChange<'_>, applied: u64) -> Result<(), StoreError> {
        self.catalog.on_applied(change, applied)
    }
}
