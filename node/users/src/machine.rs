//! The state machine of a users group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{UsersCommand, UsersOutcome, UsersRefusal};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{
    CommandDecodeError, CommandPosition, StateChange, StateMachine, StateView,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::commands::apply::{apply_command, decode_command, decode_part};
use super::commands::log_heads::reopen_cut_files;
use super::commands::restored_part::AppliedPart;
use super::records::command_batch::CommandBatch;
use super::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use super::records::record_cipher::RecordCipher;
use super::records::schema::UsersRecordKind;
use super::release::ItemPopularity;
use crate::crypto::UserKey;

/// Something that keeps users' opened records in memory. It hears of a change before anybody who waits for that change.
pub trait UserCache: std::fmt::Debug + Send + Sync {
    /// Drops a user whose records have changed.
    fn forget_user(&self, user: &UserKey);

    /// Drops all users.
    fn forget_all(&self);
}

/// The state machine of a `users-<domain>-<n>` group.
#[derive(Debug)]
pub struct UsersMachine {
    cipher: Arc<RecordCipher>,
    popularity: Arc<ItemPopularity>,
    cache: Option<Arc<dyn UserCache>>,
    part: AppliedPart,
    restored_logs: Option<BTreeMap<String, u64>>,
}

impl UsersMachine {
    /// Creates a machine that seals and opens records with `cipher` and keeps `popularity` up to date.
    pub fn new(cipher: Arc<RecordCipher>, popularity: Arc<ItemPopularity>) -> Self {
        Self { cipher, popularity, cache: None, part: AppliedPart::All, restored_logs: None }
    }

    /// Returns the machine that keeps a cache true.
    #[must_use]
    pub fn with_cache(self, cache: Arc<dyn UserCache>) -> Self {
        Self { cache: Some(cache), ..self }
    }

    /// Returns the machine that applies only a part of the log.
    #[must_use]
    pub fn with_part(self, part: AppliedPart) -> Self {
        Self { part, ..self }
    }

    /// Returns the machine of a restore that has found decision files of these lengths. An empty command makes it fit
    /// their heads to them. A running node can't do that, so it can't cut its own past.
    #[must_use]
    pub fn with_restored_logs(self, lengths: BTreeMap<String, u64>) -> Self {
        Self { restored_logs: Some(lengths), ..self }
    }

    fn try_apply(
        &self,
        at: CommandPosition,
        command: &[u8],
        view: &mut StateView<'_>,
    ) -> Result<UsersOutcome, ApplyError> {
        if let Some(lengths) = &self.restored_logs
            && command.is_empty()
        {
            let mut batch = CommandBatch::new(&self.cipher, view, at);
            reopen_cut_files(&mut batch, lengths)?;
            return batch.into_writes().commit(view).map(|()| UsersOutcome::default());
        }
        let command = halt_if_newer(decode_command(command), at, view)?;
        let Some(Change::Shared(shared)) = &command.change else {
            return self.apply_decoded(at, &command, view);
        };
        if at.log_version < LogVersion::SHARED_COMMANDS {
            return self.apply_decoded(at, &command, view);
        }

        let mut parts = Vec::with_capacity(shared.parts.len());
        for part in &shared.parts {
            let part = halt_if_newer(decode_part(part, command.at_ms), at, view);
            let outcome = match part.and_then(|part| self.apply_decoded(at, &part, view)) {
                Err(ApplyError::Refused(refused)) => refused.into(),
                applied => applied?,
            };
            parts.push(outcome.encode_to_vec());
        }
        Ok(UsersOutcome { parts, ..UsersOutcome::default() })
    }

    fn apply_decoded(
        &self,
        at: CommandPosition,
        command: &UsersCommand,
        view: &mut StateView<'_>,
    ) -> Result<UsersOutcome, ApplyError> {
        let (writes, outcome) = apply_command(&self.cipher, at, command, view, self.part)?;
        writes.commit(view)?;
        Ok(outcome?.into())
    }
}

/// Stops this replica at a command of a newer release, which the others may be able to apply.
fn halt_if_newer(
    decoded: Result<UsersCommand, CommandRefusal>,
    at: CommandPosition,
    view: &StateView<'_>,
) -> Result<UsersCommand, ApplyError> {
    if decoded.as_ref().is_err_and(|refusal| refusal.code == UsersRefusal::Newer) {
        CommandDecodeError::Newer.halt_if_newer(at, view);
    }
    Ok(decoded?)
}

impl From<CommandOutcome> for UsersOutcome {
    fn from(outcome: CommandOutcome) -> Self {
        Self {
            accepted: outcome.accepted,
            duplicates: outcome.duplicates,
            past: outcome.erased,
            undone: outcome.undone,
            unmatched: outcome.unmatched,
            is_unfinished: outcome.is_unfinished,
            damaged: outcome.damaged,
            refunds: outcome.refunds,
            lines: outcome.lines.into_iter().map(|(line, it)| (line, it.into())).collect(),
            consent: outcome.consent.map(|state| state.to_record()),
            ..Self::default()
        }
    }
}

impl StateMachine for UsersMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let outcome = match self.try_apply(at, command, view) {
            Ok(outcome) => outcome,
            Err(ApplyError::Refused(refused)) => refused.into(),
            // This replica lacks a key that the others have. An outcome can't say so, since outcomes are the same on
            // every replica. `check_command` keeps commands under unknown keys out of the log.
            Err(ApplyError::Halt(error)) => {
                view.halt(error.to_string());
                UsersOutcome::default()
            }
        };
        outcome.encode_to_vec()
    }

    fn on_applied(&self, change: StateChange<'_>, _: u64) -> Result<(), StoreError> {
        match (&self.cache, &change) {
            (Some(cache), StateChange::Batch(rows)) => {
                let find_user = |key| Some(UsersRecordKind::from_key(key)?.read_user_part(key)?.0);
                let users = rows.iter().filter_map(|(key, _)| find_user(key));
                for user in users {
                    cache.forget_user(&user);
                }
            }
            (Some(cache), StateChange::FullReload(_)) => cache.forget_all(),
            (None, _) => {}
        }
        match change {
            StateChange::Batch(rows) => self.popularity.apply_changes(rows, &self.cipher),
            StateChange::FullReload(reader) => {
                self.popularity.reload(&reader.clone().into(), &self.cipher)
            }
        }
        Ok(())
    }
}
