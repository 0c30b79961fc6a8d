//! openraft's own test suite for storage, run on the real log and store.

use std::sync::Arc;

use openraft::StorageError;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::testing::blank_ent;
use openraft::testing::log::{StoreBuilder, Suite};

use super::log_storage::GroupLog;
use crate::adapter::state_machine::{BlockingExecutor, GroupParts, GroupStateMachine};
use crate::store::machine::{CommandPosition, StateChange, StateMachine, StateView};
use crate::store::{DataDir, StateStore, StoreError, StoreOptions};
use crate::types::codec::Encode;
use crate::types::{EncodedCommand, Entry, GroupMember, LogId, LogVersion, TypeConfig};
use crate::wal::{LogOptions, RealDisk, SyncMode, WriteAheadLog};

/// The suite creates members from nothing. No other code may do so.
impl Default for GroupMember {
    fn default() -> Self {
        let name = "nobody".parse().unwrap();
        let domain = "nowhere".parse().unwrap();
        let region = "nowhere".parse().unwrap();
        Self { name, domain, region, log_version: LogVersion::FIRST }
    }
}

struct Ignore;

impl StateMachine for Ignore {
    fn apply(&self, _: CommandPosition, _: &[u8], _: &mut StateView<'_>) -> Vec<u8> {
        Vec::new()
    }

    fn on_applied(&self, _: StateChange<'_>, _: u64) -> Result<(), StoreError> {
        Ok(())
    }
}

struct Builder;

impl StoreBuilder<TypeConfig, GroupLog, GroupStateMachine, tempfile::TempDir> for Builder {
    async fn build(
        &self,
    ) -> Result<(tempfile::TempDir, GroupLog, GroupStateMachine), StorageError<TypeConfig>> {
        let scratch = tempfile::tempdir().unwrap();
        let dir =
            DataDir::open(scratch.path(), &"c".parse().unwrap(), &"n".parse().unwrap()).unwrap();
        // The suite checks the contract, not the device.
        let disk = Arc::new(RealDisk { sync_mode: SyncMode::Skipped });
        let log =
            WriteAheadLog::open(disk, &dir.log_path(), dir.id(), LogOptions::default()).unwrap();
        let log = GroupLog::new(log, "control".parse().unwrap(), Arc::new(|_| Ok(())));
        let parts = GroupParts {
            store: StateStore::open(&dir, StoreOptions::default()).unwrap(),
            machine: Arc::new(Ignore),
            membership_check: Arc::new(|_| Ok(())),
            blocking_executor: BlockingExecutor::Pool,
        };
        let machine = GroupStateMachine::open(parts, &log).unwrap();
        Ok((scratch, log, machine))
    }
}

/// The clock is paused: the suite sleeps for seconds after each purge.
#[test]
fn log_and_state_machine_keep_openrafts_contract() {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let suite = Suite::<TypeConfig, GroupLog, GroupStateMachine, Builder, _>::test_all(Builder);
    runtime.unwrap().block_on(suite).unwrap();
}

#[tokio::test]
async fn a_stream_that_a_purge_has_overtaken_gets_no_entries() {
    let (_scratch, mut log, _machine) = Builder.build().await.unwrap();
    let blank = |index| blank_ent::<TypeConfig>(1, 1, index);
    log.blocking_append((0..6).map(blank)).await.unwrap();
    log.purge(blank(2).log_id).await.unwrap();
    assert_eq!(log.limited_get_log_entries(1, 6).await.unwrap().len(), 0);
    assert_eq!(log.limited_get_log_entries(3, 6).await.unwrap().len(), 3);
}

#[test]
fn an_entry_comes_back_and_a_newer_one_is_named() {
    let payload = openraft::EntryPayload::Normal(EncodedCommand::new("payload".as_bytes()));
    let entry = Entry { log_id: LogId::new_term_index(3, 7), payload };
    let bytes = entry.encode();
    assert_eq!(Entry::decode(bytes.clone()).unwrap(), entry);
    let mut newer = bytes.to_vec();
    newer[0] += 1;
    let error = Entry::decode(newer.into()).unwrap_err();
    assert_eq!(error.to_string(), "entry has encoding version 2, this build reads up to 1");
}
