//! The state machine of the catalog: it changes items, named rows, private attributes and the vector space.

use std::sync::Arc;

use bailiwick_ann::{Metric, VectorSpace};
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_proto::store::catalog_command::Change as Command;
use bailiwick_proto::store::{
    CatalogCommand, CatalogOutcome, NamedRowRecord, SpaceRecord, StoredItem,
};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{
    CommandDecodeError, CommandPosition, StateChange, StateMachine, StateView,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::item_changes::{delete_item, hide_item, patch_items, put_items};
use super::key::CatalogKey;
use super::lasting_marks::keep_later_marks;
use super::private_attributes::{change_private_attributes, put_private_attributes};
use super::records::{FORMAT, space_to_record};
use crate::catalog::index_manifest;
use crate::catalog::view::ItemCatalog;

/// The name of the model that vectors belong to. A cluster has only one.
const DEFAULT_MODEL: &str = "default";

/// The state machine of a `catalog-<n>` group.
pub struct CatalogMachine {
    catalog: Arc<ItemCatalog>,
    restored_until: Option<UnixMillis>,
}

impl CatalogMachine {
    /// Creates a machine that keeps `catalog` up to date.
    pub fn new(catalog: Arc<ItemCatalog>) -> Self {
        Self { catalog, restored_until: None }
    }

    /// Makes the machine skip the commands after a time, except for the private attributes and the marks that they add.
    #[must_use]
    pub fn with_restore_time(self, restored_until: Option<UnixMillis>) -> Self {
        Self { restored_until, ..self }
    }

    fn is_undone(&self, at_ms: i64) -> bool {
        self.restored_until.is_some_and(|until| at_ms > until.0)
    }
}

pub(super) fn refused_outcome(reason: &str) -> CatalogOutcome {
    CatalogOutcome { refused: reason.to_owned(), ..CatalogOutcome::default() }
}

/// Returns the vector space, once it is fixed.
pub(super) fn read_space(view: &StateView<'_>) -> Option<SpaceRecord> {
    SpaceRecord::decode(view.get(&CatalogKey::Space.to_bytes())?.as_ref()).ok()
}

/// Returns the dimensions of the vector space. The first vector sets them.
pub(super) fn read_dimensions(view: &StateView<'_>) -> Option<u32> {
    read_space(view).map(|space| space.dimensions)
}

pub(super) fn put_space(dimensions: u32, view: &mut StateView<'_>) -> Result<(), String> {
    let dimensions = usize::try_from(dimensions).unwrap_or(usize::MAX);
    let space = VectorSpace { model: DEFAULT_MODEL.into(), dimensions, metric: Metric::Cosine };
    let space = space_to_record(&space);
    view.put(&CatalogKey::Space.to_bytes(), space.encode_to_vec())
        .map_err(|refusal| refusal.to_string())
}

/// Changes the vector space. The items' rows stay as they are, so the change can be taken back.
fn resize_vectors(dimensions: u32, view: &mut StateView<'_>) -> CatalogOutcome {
    if !(1..=limits::VECTOR_DIMENSIONS_MAX).contains(&(dimensions as usize)) {
        return refused_outcome("no vector has this length");
    }
    if read_dimensions(view) == Some(dimensions) {
        return CatalogOutcome::default();
    }
    view.delete(&CatalogKey::Generation.to_bytes());
    match put_space(dimensions, view) {
        Ok(()) => CatalogOutcome { changed: 1, ..CatalogOutcome::default() },
        Err(reason) => refused_outcome(&reason),
    }
}

/// Adds the log index of its change to a row. The same definition once more is no change.
fn date_named_row(
    name: &str,
    row: &NamedRowRecord,
    at: CommandPosition,
    view: &StateView<'_>,
) -> NamedRowRecord {
    let stored = view.get(&CatalogKey::NamedRow(name).to_bytes());
    let stored = stored.and_then(|stored| NamedRowRecord::decode(stored).ok());
    let changed_index = (at.log_version >= LogVersion::ROW_CHANGES).then_some(at.index);
    let same = stored.filter(|stored| stored.definition == row.definition);
    same.unwrap_or_else(|| NamedRowRecord { changed_index, ..row.clone() })
}

/// Defines a row, or deletes its definition.
fn set_named_row(
    name: &str,
    row: Option<&NamedRowRecord>,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let key = CatalogKey::NamedRow(name).to_bytes();
    let changed = match row.map(NamedRowRecord::encode_to_vec) {
        Some(row) if row.len() > limits::VALUE_BYTES_MAX => {
            return refused_outcome(&format!(
                "the row has {} bytes, at most {} fit",
                row.len(),
                limits::VALUE_BYTES_MAX
            ));
        }
        Some(row) => view.put(&key, row).is_ok(),
        None => view.get(&key).inspect(|_| view.delete(&key)).is_some(),
    };
    CatalogOutcome { changed: changed.into(), ..CatalogOutcome::default() }
}

/// Returns the items that a command puts, or the values of its patches.
fn list_item_values(change: &Command) -> Vec<&StoredItem> {
    match change {
        Command::PutItems(put) => put.items.iter().collect(),
        Command::PatchItems(change) => {
            change.patches.iter().filter_map(|patch| patch.values.as_ref()).collect()
        }
        _ => Vec::new(),
    }
}

/// Decodes a command that this build can apply. A leader checks with it what it proposes.
pub fn decode_catalog_command(bytes: &[u8]) -> Result<Command, CommandDecodeError> {
    decode_with_time(bytes).map(|(change, _)| change)
}

fn decode_with_time(bytes: &[u8]) -> Result<(Command, i64), CommandDecodeError> {
    let command = CatalogCommand::decode(bytes).map_err(|_| CommandDecodeError::Malformed)?;
    if command.format > FORMAT {
        return Err(CommandDecodeError::Newer);
    }
    // A change that this build does not know is decoded as none.
    Ok((command.change.ok_or(CommandDecodeError::Newer)?, command.at_ms))
}

impl StateMachine for CatalogMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let outcome = match decode_with_time(command) {
            Ok((Command::PutPrivateAttributes(list), at_ms)) => {
                put_private_attributes(list, self.is_undone(at_ms), view)
            }
            Ok((Command::ChangePrivateAttributes(change), at_ms)) => {
                change_private_attributes(&change, self.is_undone(at_ms), view)
            }
            Ok((change, at_ms)) if self.is_undone(at_ms) => {
                for later in list_item_values(&change) {
                    keep_later_marks(later, at_ms, view);
                }
                CatalogOutcome::default()
            }
            Ok((Command::PutItems(put), at_ms)) => {
                put_items(put.items, at_ms, at.log_version, view)
            }
            Ok((Command::PatchItems(change), at_ms)) => {
                patch_items(change.patches, at_ms, at.log_version, view)
            }
            Ok((Command::PutNamedRow(row), _)) => match &row.definition {
                Some(definition) => {
                    let row = date_named_row(&definition.name, &row, at, view);
                    set_named_row(&definition.name, Some(&row), view)
                }
                None => refused_outcome("the row has no definition"),
            },
            Ok((Command::DeleteNamedRow(name), _)) => set_named_row(&name, None, view),
            Ok((Command::HideItem(hide), _)) => hide_item(&hide, at.log_version, view),
            Ok((Command::ResizeVectors(dimensions), _)) => resize_vectors(dimensions, view),
            Ok((Command::DeleteItem(delete), _)) => delete_item(&delete.item, at.log_version, view),
            Ok((Command::NameGeneration(naming), _)) => {
                match index_manifest::publish_manifest(naming, at.index, view) {
                    Ok(()) => CatalogOutcome { changed: 1, ..CatalogOutcome::default() },
                    Err(reason) => refused_outcome(&reason),
                }
            }
            Err(error) => {
                error.halt_if_newer(at, view);
                refused_outcome(&error.to_string())
            }
        };
        outcome.encode_to_vec()
    }

    fn on_applied(&self, change: StateChange<'_>, applied: u64) -> Result<(), StoreError> {
        match change {
            StateChange::Batch(rows) => self.catalog.apply_changes(rows, applied),
            StateChange::FullReload(reader) => self.catalog.reload(reader, applied)?,
        }
        Ok(())
    }
}
