//! Signs a node's commands for the control group, and proposes them.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_ledger::{DomainSigner, read_stated_key};
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{ControlCommand, ControlOutcome, DomainStatement, StatementBatch};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message as _;

use crate::control::FORMAT;
use crate::replication::{CommittedCommand, GroupError, RaftGroup};

/// The time limit of one attempt.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
const BATCH_BYTES_MAX: usize = 128 << 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A client of the control group, wherever its leader is.
pub struct ControlClient {
    /// The control group.
    pub group: Arc<RaftGroup>,
    /// Signs for this node's domain.
    pub signer: Arc<DomainSigner>,
}

impl ControlClient {
    fn encode_command(&self, change: Change, allowed_by: &str) -> Bytes {
        let has_signature = matches!(change, Change::Statement(_) | Change::StatementBatch(_));
        let command =
            ControlCommand { format: FORMAT, at_ms: 0, change: Some(change) }.encode_to_vec();
        if has_signature {
            command.into()
        } else {
            self.signer.add_proof(&GroupId::Control, command, allowed_by).into()
        }
    }

    /// Proposes a change once. Afterwards this node's own view has it. `allowed_by` goes into the proof.
    ///
    /// # Errors
    /// [`Failure`] if the group refuses the change, or can't be reached.
    pub async fn commit(&self, change: Change, allowed_by: &str) -> Result<(), Failure> {
        let done =
            self.group.propose(self.encode_command(change, allowed_by), PROPOSE_TIMEOUT).await?;
        read_outcome(&done)?;
        let applied = self.group.wait_applied(done.log_index, PROPOSE_TIMEOUT).await;
        // The change is made. A failure of kind `unavailable` would say that it is not.
        Ok(applied.map_err(|_| GroupError::Uncertain { group: GroupId::Control })?)
    }

    /// Signs a statement, under the newest rules for packs that all members know.
    pub fn sign_statement(&self, content: Content, now: UnixMillis) -> DomainStatement {
        let can_change_packs =
            matches!(content, Content::PackFile(_) | Content::Staff(_) | Content::Start(_));
        if can_change_packs && self.group.require_log_version(LogVersion::SHARED_CODES).is_ok() {
            self.signer.sign_with_shared_codes(content, now)
        } else {
            self.signer.sign_statement(content, now)
        }
    }

    /// Proposes a statement once.
    pub async fn commit_statement(&self, statement: DomainStatement) -> Result<(), Failure> {
        self.commit(Change::Statement(statement), "").await
    }

    /// Proposes the first of some statements once, with as many of the next ones as fit. Each command takes round trips
    /// between domains, so one statement at a time would take minutes after a long partition.
    pub async fn commit_statements(&self, statements: &[DomainStatement]) -> Result<(), Failure> {
        let has_batches = self.group.require_log_version(LogVersion::STATEMENT_BATCHES).is_ok();
        let mut batch = Vec::new();
        let mut bytes = 0;
        for statement in statements {
            bytes += statement.encoded_len();
            // A leader that does not trust a new key yet would refuse the whole batch.
            if !has_batches || bytes > BATCH_BYTES_MAX || read_stated_key(statement).is_some() {
                break;
            }
            batch.push(statement.clone());
        }
        match statements.first() {
            Some(_) if batch.len() > 1 => {
                self.commit(Change::StatementBatch(StatementBatch { statements: batch }), "").await
            }
            Some(first) => self.commit_statement(first.clone()).await,
            None => Ok(()),
        }
    }

    /// Proposes a change until the group takes or refuses it. The node need not be a member yet. Returns the log index.
    ///
    /// # Errors
    /// The refusal.
    pub async fn commit_with_retries(&self, change: Change) -> Result<u64, CodedFailure> {
        let command = self.encode_command(change, "the start of a node");
        loop {
            match self.group.propose_anywhere(command.clone(), PROPOSE_TIMEOUT).await {
                Ok(done) => return read_outcome(&done).map(|()| done.log_index),
                Err(GroupError::Refused(failure))
                    if matches!(failure.kind, ErrorKind::Refused | ErrorKind::Invalid) =>
                {
                    return Err(failure.into());
                }
                Err(error) => {
                    tracing::debug!(%error, "the control group did not take a change yet")
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

fn read_outcome(done: &CommittedCommand) -> Result<(), CodedFailure> {
    let outcome = ControlOutcome::decode(done.outcome.clone()).map_err(Failure::broken)?;
    let kind = ErrorKind::ALL.into_iter().find(|kind| kind.as_str() == outcome.kind);
    match outcome.refused.as_str() {
        "" => Ok(()),
        why => {
            let code = outcome.code().or_from_released_text(why);
            Err(Failure::new(kind.unwrap_or(ErrorKind::Refused), why).with_code(code))
        }
    }
}
