//! A replica of the catalog on a real store, without Raft around it.

use std::sync::Arc;

use bailiwick_core::ids::ItemId;
use bailiwick_core::ranking::{ItemLookup as _, RowId};
use bailiwick_ledger::{DomainSigner, SigningKey};
use bailiwick_proto::store::catalog_command::Change as Command;
use bailiwick_proto::store::{CatalogCommand, CatalogOutcome, DeleteItem, PatchItems, PutItems};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{validate_item, validate_patch};
use bailiwick_raft::store::group::{AppliedUpdate, GroupStore};
use bailiwick_raft::store::machine::{
    CommandPosition, StateChange, StateMachine as _, StateReader,
};
use bailiwick_raft::store::{DataDir, StateStore, StoreOptions};
use bailiwick_raft::types::{LogId, LogVersion};
use prost::Message as _;

use super::{
    CatalogMachine, FORMAT, ItemCatalog, ProofCheckingMachine, patch_to_command, record_to_row,
};

pub(crate) struct CatalogReplica {
    pub(crate) catalog: Arc<ItemCatalog>,
    machine: ProofCheckingMachine,
    pub(super) group: GroupStore,
    /// The version of the replica's log.
    pub(super) log_version: LogVersion,
    /// The domain that signs the commands.
    pub(super) signer: DomainSigner,
    index: u64,
    _dir: tempfile::TempDir,
}

/// Returns an item with a vector.
pub(crate) fn test_item(id: &str, vector: &[f32]) -> v1::Item {
    v1::Item { item: id.into(), title: id.into(), vector: vector.to_vec(), ..v1::Item::default() }
}

/// Returns the signer of a domain. `key_byte` fills the seed of its key.
pub(super) fn test_signer(domain: &str, key_byte: u8) -> DomainSigner {
    DomainSigner::new(domain.parse().unwrap(), SigningKey::from_seed(&[key_byte; 32]))
}

/// Returns the reader of a group whose rows can't be read any more.
pub(crate) fn unreadable_group(id: &str) -> StateReader {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, node) = ("test".parse().unwrap(), "eu-west-1".parse().unwrap());
    let data = DataDir::open(dir.path(), &cluster, &node).unwrap();
    let store = StateStore::open(&data, StoreOptions::default()).unwrap();
    let id = id.parse().unwrap();
    let reader = store.open_group(&id).unwrap().reader();
    store.remove_group(&id).unwrap();
    reader
}

impl CatalogReplica {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (cluster, node) = ("test".parse().unwrap(), "eu-west-1".parse().unwrap());
        let data = DataDir::open(dir.path(), &cluster, &node).unwrap();
        let store = StateStore::open(&data, StoreOptions::default()).unwrap();
        let group = store.open_group(&"catalog-0".parse().unwrap()).unwrap();
        let catalog = Arc::new(ItemCatalog::default());
        let machine = ProofCheckingMachine {
            group: group.id().clone(),
            catalog: CatalogMachine::new(Arc::clone(&catalog)),
            refusals: Arc::default(),
        };
        let (log_version, signer) = (LogVersion::NEWEST, test_signer("eu", 1));
        Self { catalog, machine, group, log_version, signer, index: 0, _dir: dir }
    }

    /// Applies a change as the next entry of the log.
    pub(crate) fn apply(&mut self, change: Command) -> CatalogOutcome {
        self.index += 1;
        let command = CatalogCommand {
            format: FORMAT,
            at_ms: self.index.cast_signed(),
            change: Some(change),
        };
        let at = CommandPosition { index: self.index, term: 1, log_version: self.log_version };
        let command = self.signer.add_proof(self.group.id(), command.encode_to_vec(), "a test");
        let mut outcome = Vec::new();
        let changes = self
            .group
            .apply(|view| {
                outcome = self.machine.apply(at, &command, view);
                let last_applied = Some(LogId::new_term_index(1, at.index));
                AppliedUpdate { last_applied, membership: None }
            })
            .unwrap();
        self.machine.on_applied(StateChange::Batch(&changes), at.index).unwrap();
        CatalogOutcome::decode(outcome.as_slice()).unwrap()
    }

    pub(crate) fn put_items(&mut self, items: impl IntoIterator<Item = v1::Item>) {
        let items: Vec<_> =
            items.into_iter().map(|item| record_to_row(validate_item(item).unwrap())).collect();
        let changed = u32::try_from(items.len()).unwrap();
        let outcome = self.apply(Command::PutItems(PutItems { items }));
        assert_eq!((outcome.changed, outcome.refused.as_str()), (changed, ""));
    }

    /// Applies a partial change. Returns the refusal, if there is one.
    pub(crate) fn patch_item(&mut self, change: serde_json::Value) -> Option<String> {
        let patch = validate_patch(serde_json::from_value(change).unwrap()).unwrap();
        let patches = vec![patch_to_command(patch)];
        self.apply(Command::PatchItems(PatchItems { patches }))
            .refusals
            .pop()
            .map(|refusal| refusal.error)
    }

    pub(crate) fn read_item(&self, id: &str) -> serde_json::Value {
        serde_json::json!(
            super::read::read_item(&self.group.reader(), &id.parse().unwrap()).unwrap()
        )
    }

    pub(crate) fn delete_item(&mut self, item: &str) {
        let delete = DeleteItem { item: item.to_owned() };
        assert_eq!(self.apply(Command::DeleteItem(delete)).changed, 1);
    }

    /// Reloads everything from the rows, as after a start.
    pub(crate) fn reload(&self) {
        let reader = self.group.reader();
        self.machine.on_applied(StateChange::FullReload(&reader), self.index).unwrap();
    }

    /// Returns the items nearest to a vector, with their scores.
    pub(crate) fn find_nearest(&self, vector: &[f32], k: usize) -> Vec<(ItemId, f32)> {
        let view = self.catalog.view();
        let found = view.item_index().unwrap().search(vector, k, 2000, None).unwrap();
        let id = |row: RowId| view.metadata(row).unwrap().id.clone();
        found.into_iter().map(|hit| (id(hit.row), hit.score)).collect()
    }
}
