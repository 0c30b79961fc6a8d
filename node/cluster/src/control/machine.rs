//! The state machine of the control group.

use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::GroupId;
use bailiwick_ledger::{DomainKey, Ledger, LedgerRefusal, read_stated_key};
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::store::control_command::Change as Command;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    ControlCommand, ControlOutcome, DomainStatement, MachineChange, SetClusterVersion,
    StatementBody,
};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{
    CommandDecodeError, CommandPosition, KeyValue, StateChange, StateMachine, StateView,
};
use bailiwick_raft::types::LogVersion;
use parking_lot::Mutex;
use prost::Message as _;

use super::key::{ControlKey, domain_key_row};
use super::proposal::find_later_version;
use super::rows::{FORMAT, put_row, read_row};
use super::state::ControlState;
use super::unsigned::{self, WrittenRow};
use super::{SnapshotAudit, learning};
use crate::proofs::{RefusalCounters, RefusalKind, open_proven_command};

/// The state machine of the `control` group.
pub struct ControlMachine {
    state: Arc<ControlState>,
    refusals: Arc<RefusalCounters>,
    /// The ledger with the commands of the present batch. Readers get it once the batch is written.
    ledger: Mutex<Arc<Ledger>>,
}

fn refused_failure(why: impl ToString) -> CodedFailure {
    Failure::new(ErrorKind::Refused, why.to_string()).into()
}

impl ControlMachine {
    /// Creates a machine that keeps `state` up to date.
    pub fn new(state: Arc<ControlState>, refusals: Arc<RefusalCounters>) -> Self {
        Self { state, refusals, ledger: Mutex::default() }
    }

    /// A leader could lower the log's version, so the first statement ends the unsigned time for good.
    fn needs_signatures(&self, at: CommandPosition) -> bool {
        at.log_version >= LogVersion::LEDGER || self.ledger.lock().position() > 0
    }

    fn refuse(&self, at: CommandPosition, why: LedgerRefusal) -> CodedFailure {
        self.refusals.record(
            RefusalKind::Command,
            &GroupId::Control,
            &format!("entry {}", at.index),
            &why,
        );
        why.into()
    }

    fn apply_command(
        &self,
        at: CommandPosition,
        bytes: &[u8],
        view: &mut StateView<'_>,
    ) -> Result<(), CodedFailure> {
        let decode = |bytes, view: &StateView<'_>| {
            let decoded = decode_control_command(bytes);
            decoded.inspect_err(|error| error.halt_if_newer(at, view)).map_err(refused_failure)
        };
        match decode(bytes, view)? {
            (Command::Statement(statement), _) => self.apply_statement(at, &statement, view),
            (Command::StatementBatch(batch), _) => self.apply_batch(at, &batch.statements, view),
            (Command::PutPack(pack), _) => {
                self.apply_unsigned(at, || unsigned::put_pack(pack, view))
            }
            (Command::RegisterNode(node), _) => {
                self.apply_unsigned(at, || unsigned::put_node(node, view))
            }
            (Command::PutDomain(domain), _) => {
                self.apply_unsigned(at, || unsigned::put_domain(domain, view))
            }
            (_, at_ms) => {
                let signed =
                    open_proven_command(&GroupId::Control, at, bytes, domain_key_row, view);
                let (signed, signer) = signed.map_err(|why| self.refuse(at, why))?;
                let applied = match (decode(signed, view)?.0, at.log_version >= LogVersion::CIRCLES)
                {
                    (Command::SetClusterVersion(version), _) => put_cluster_version(version, view),
                    (Command::Circle(command), true) => learning::apply_circle_command(
                        &command,
                        signer,
                        self.ledger.lock().domains().keys(),
                        at_ms,
                        view,
                    ),
                    (change, false) => learning::apply_shared_command(&change, at_ms, view),
                    (_, true) => Err("a proof does not allow this".into()),
                };
                applied.map_err(refused_failure)
            }
        }
    }

    fn apply_unsigned(
        &self,
        at: CommandPosition,
        write: impl FnOnce() -> WrittenRow,
    ) -> Result<(), CodedFailure> {
        if self.needs_signatures(at) && !injected_bug!(BelieveLeader) {
            return Err(self.refuse(at, LedgerRefusal::Unsigned));
        }
        let (key, row) = write().map_err(refused_failure)?;
        Arc::make_mut(&mut self.ledger.lock()).record_unsigned(&key, &row);
        Ok(())
    }

    fn apply_batch(
        &self,
        at: CommandPosition,
        statements: &[DomainStatement],
        view: &mut StateView<'_>,
    ) -> Result<(), CodedFailure> {
        if at.log_version < LogVersion::STATEMENT_BATCHES {
            return Err(refused_failure("batches of statements count once all nodes are upgraded"));
        }
        for statement in statements {
            self.apply_statement(at, statement, view)?;
            // Its domain must void a statement that changed nothing, or it could count after the later ones.
            if self.ledger.lock().find_position(&statement.signature).is_none() {
                break;
            }
        }
        Ok(())
    }

    fn apply_statement(
        &self,
        at: CommandPosition,
        statement: &DomainStatement,
        view: &mut StateView<'_>,
    ) -> Result<(), CodedFailure> {
        if !self.needs_signatures(at)
            || find_later_version(statement).is_some_and(|(needed, _)| at.log_version < needed)
        {
            return Err(refused_failure("statements count once all nodes are upgraded"));
        }
        let mut ledger = self.ledger.lock();
        let entry = match ledger.judge(statement) {
            Ok(entry) => entry,
            Err(LedgerRefusal::AlreadyStated) => return Ok(()),
            Err(why) => return Err(self.refuse(at, why)),
        };
        let key = ControlKey::Entry(ledger.position() + 1);
        put_row(view, key, Row::Entry(entry.clone())).map_err(refused_failure)?;
        // The former key proves no command from here on.
        let new_key = read_stated_key(statement).and_then(|key| DomainKey::from_bytes(&key).ok());
        if let Some(later @ DomainKey::Later(_)) = new_key {
            view.put(&domain_key_row(&statement.domain), later.to_bytes())
                .map_err(refused_failure)?;
        }
        Ok(Arc::make_mut(&mut ledger)
            .record(entry)
            .inspect_err(|why| view.halt(why.to_string()))?)
    }
}

fn put_cluster_version(
    mut version: SetClusterVersion,
    view: &mut StateView<'_>,
) -> Result<(), String> {
    if let Some(Row::ClusterVersion(stored)) = read_row(view, ControlKey::ClusterVersion) {
        if version.version < stored.version {
            let requested = version.version;
            let current = stored.version;
            return Err(format!("the cluster version is {current} and never falls to {requested}"));
        }
        version.cluster_id = stored.cluster_id;
    }
    put_row(view, ControlKey::ClusterVersion, Row::ClusterVersion(version))
}

/// Returns the signed statements that a command carries.
pub(crate) fn list_statements(command: &Command) -> &[DomainStatement] {
    match command {
        Command::Statement(statement) => std::slice::from_ref(statement),
        Command::StatementBatch(batch) => &batch.statements,
        _ => &[],
    }
}

fn has_unknown_content(statement: &DomainStatement) -> bool {
    StatementBody::decode(statement.body.as_slice()).is_ok_and(|body| {
        matches!(body.content, None | Some(Content::Machine(MachineChange { change: None })))
    })
}

/// Decodes a command that this build can apply. A leader checks with it what it proposes.
pub fn decode_control_command(bytes: &[u8]) -> Result<(Command, i64), CommandDecodeError> {
    let command = ControlCommand::decode(bytes).map_err(|_| CommandDecodeError::Malformed)?;
    // A change that this build does not know is decoded as none.
    let is_known = |change: &Command| match change {
        Command::Circle(command) => command.action.is_some(),
        _ => !list_statements(change).iter().any(has_unknown_content),
    };
    let change = command.change.filter(|change| command.format <= FORMAT && is_known(change));
    Ok((change.ok_or(CommandDecodeError::Newer)?, command.at_ms))
}

impl StateMachine for ControlMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let refusal = self.apply_command(at, command, view).err();
        let outcome = refusal.map(|CodedFailure { code, failure }| ControlOutcome {
            kind: failure.kind.to_string(),
            refused: failure.message,
            code: code.into(),
        });
        outcome.unwrap_or_default().encode_to_vec()
    }

    /// The gate has audited the snapshot, but a leader could have committed a statement since.
    fn check_snapshot(
        &self,
        rows: &mut dyn Iterator<Item = Result<KeyValue, StoreError>>,
    ) -> Result<(), StoreError> {
        let ledger = self.ledger.lock();
        if ledger.position() == 0 || injected_bug!(BelieveSnapshot) {
            return Ok(());
        }
        let damaged = |why| StoreError::Damaged { what: "a snapshot of control".into(), why };
        let mut audit = SnapshotAudit::new(&ledger);
        for row in rows {
            audit.add_row(&row?).map_err(damaged)?;
        }
        audit.finish().map_err(damaged)
    }

    fn on_applied(&self, change: StateChange<'_>, applied: u64) -> Result<(), StoreError> {
        let mut ledger = self.ledger.lock();
        match change {
            StateChange::Batch(rows) => self.state.apply_changes(rows, &ledger, applied),
            StateChange::FullReload(reader) => *ledger = self.state.reload(reader, applied)?,
        }
        Ok(())
    }
}
