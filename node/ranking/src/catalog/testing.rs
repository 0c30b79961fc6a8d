//! A replica of the catalog on a real store, without Raft around it.

use std::sync::Arc;

use bailiwick_core::ids::{GroupId, ItemId, UnixMillis};
use bailiwick_core::ranking::{ItemIndex, ItemLookup as _};
use bailiwick_proto::store::catalog_command::Change as Command;
use bailiwick_proto::store::{CatalogCommand, CatalogOutcome, DeleteItem, PatchItems, PutItems};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{AttributeAccess, validate_item, validate_patch};
use bailiwick_raft::store::machine::{StateChange, StateMachine as _};
use bailiwick_testkit::replica::BareReplica;
use prost::Message as _;

use super::{CatalogMachine, FORMAT, IndexFolder, ItemCatalog, item_to_stored, patch_to_command};

pub(crate) struct CatalogReplica {
    pub(crate) catalog: Arc<ItemCatalog>,
    machine: CatalogMachine,
    pub(crate) group: BareReplica,
}

/// Returns an item with a vector.
pub(crate) fn test_item(id: &str, vector: &[f32]) -> v1::Item {
    v1::Item { item: id.into(), title: id.into(), vector: vector.to_vec(), ..v1::Item::default() }
}

impl CatalogReplica {
    pub(crate) fn new() -> Self {
        Self::from_catalog(ItemCatalog::default())
    }

    pub(crate) fn from_folder(folder: &Arc<IndexFolder>) -> Self {
        Self::from_catalog(ItemCatalog::from_folder(Arc::clone(folder)))
    }

    fn from_catalog(catalog: ItemCatalog) -> Self {
        let catalog = Arc::new(catalog);
        let machine = CatalogMachine::new(Arc::clone(&catalog));
        Self { catalog, machine, group: BareReplica::new(&GroupId::Catalog(0)) }
    }

    /// Treats all further changes as a restore to this moment does.
    pub(crate) fn restore_to_now(&mut self) {
        let now = UnixMillis(self.group.last_index.cast_signed());
        self.machine = CatalogMachine::new(Arc::clone(&self.catalog)).with_restore_time(Some(now));
    }

    /// Applies a change as the next entry of the log.
    pub(crate) fn apply(&mut self, change: Command) -> CatalogOutcome {
        let at_ms = self.group.last_index.cast_signed() + 1;
        let command = CatalogCommand { format: FORMAT, at_ms, change: Some(change) };
        let outcome = self.group.apply(&self.machine, &command.encode_to_vec()).unwrap();
        CatalogOutcome::decode(outcome.as_slice()).unwrap()
    }

    pub(crate) fn put_items(&mut self, items: impl IntoIterator<Item = v1::Item>) {
        let items: Vec<_> =
            items.into_iter().map(|item| item_to_stored(validate_item(item).unwrap())).collect();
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
            super::read::read_item(
                &self.group.reader(),
                &id.parse().unwrap(),
                AttributeAccess::Public,
                Default::default()
            )
            .unwrap()
        )
    }

    pub(crate) fn delete_item(&mut self, item: &str) {
        let delete = DeleteItem { item: item.to_owned() };
        assert_eq!(self.apply(Command::DeleteItem(delete)).changed, 1);
    }

    /// Reloads everything from the rows, as after a start.
    pub(crate) fn reload(&self) {
        let reader = self.group.reader();
        self.machine.on_applied(StateChange::FullReload(&reader), self.group.last_index).unwrap();
    }

    /// Returns the items nearest to a vector, with their scores.
    pub(crate) fn find_nearest(&self, vector: &[f32], k: usize) -> Vec<(ItemId, f32)> {
        let view = self.catalog.view();
        let found = view.vector_index().unwrap().search(vector, k, 2000, None).unwrap();
        let id = |row: ItemIndex| view.metadata(row).unwrap().id.clone();
        found.into_iter().map(|hit| (id(hit.row), hit.score)).collect()
    }
}
