//! The check of each command's proof, before the catalog applies it.

use std::sync::Arc;

use bailiwick_core::ids::{GroupId, NodeName};
use bailiwick_proto::store::CatalogOutcome;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{
    CommandDecodeError, CommandPosition, KeyValue, StateChange, StateMachine, StateView,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::{DomainKeyRecord, RefusalCounters, RefusalKind, open_proven_command};

/// All that the checks of authority need to know of the catalog.
#[derive(Clone, Copy)]
pub struct CatalogRules {
    /// Checks that this release can read a command.
    pub check_command: fn(&[u8]) -> Result<(), CommandDecodeError>,
    /// Checks that a command is a node's to propose.
    pub check_proposal: fn(&NodeName, &[u8]) -> Result<(), String>,
    /// The places that a domain's key has in any log version.
    pub key_rows: &'static [DomainKeyRecord],
    /// Moves the domains' keys if the log's version asks for it, and returns their place.
    pub settle_key_rows: fn(LogVersion, &mut StateView<'_>) -> DomainKeyRecord,
    /// Returns the domain whose key a row holds.
    pub find_key_domain: fn(&KeyValue) -> Option<&str>,
}

/// Lets the catalog apply only commands with a proof.
pub struct ProofCheckingMachine {
    /// The catalog's group.
    pub group: GroupId,
    /// The state machine that applies the proven commands.
    pub catalog: Box<dyn StateMachine>,
    /// The places of the domains' keys.
    pub rules: CatalogRules,
    /// Counts the commands without a proof.
    pub refusals: Arc<RefusalCounters>,
}

impl StateMachine for ProofCheckingMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let key_record = (self.rules.settle_key_rows)(at.log_version, view);
        match open_proven_command(&self.group, at, command, key_record, view) {
            Ok((command, _)) => self.catalog.apply(at, command, view),
            Err(why) => {
                let entry = format!("entry {}", at.index);
                let refused =
                    self.refusals.record(RefusalKind::Command, &self.group, &entry, &why).message;
                CatalogOutcome { refused, code: why.code().into(), ..CatalogOutcome::default() }
                    .encode_to_vec()
            }
        }
    }

    fn on_applied(&self, change: StateChange<'_>, applied: u64) -> Result<(), StoreError> {
        self.catalog.on_applied(change, applied)
    }
}
