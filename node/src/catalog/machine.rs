//! The state machine of the catalog: it puts and deletes items.

use std::sync::Arc;

use bailiwick_ann::{Metric, VectorSpace};
use bailiwick_core::limits;
use bailiwick_proto::store::catalog_command::Change as Command;
use bailiwick_proto::store::{
    CatalogCommand, CatalogOutcome, HideItem, ItemRefusal, ItemRow, SpaceRow,
};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{
    CommandDecodeError, CommandPosition, StateChange, StateMachine, StateView,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::rows::{FORMAT, GENERATION_KEY, SPACE_KEY, item_key, row_to_metadata, space_to_row};
use crate::catalog::index_manifest;
use crate::catalog::view::ItemCatalog;

/// The name of the model that vectors belong to. A cluster has only one.
const DEFAULT_MODEL: &str = "default";

/// The state machine of a `catalog-<n>` group.
pub struct CatalogMachine {
    catalog: Arc<ItemCatalog>,
}

impl CatalogMachine {
    /// Creates a machine that keeps `catalog` up to date.
    #[must_use]
    pub fn new(catalog: Arc<ItemCatalog>) -> Self {
        Self { catalog }
    }
}

fn refused_outcome(reason: &str) -> CatalogOutcome {
    CatalogOutcome { refused: reason.to_owned(), ..CatalogOutcome::default() }
}

/// Returns the vector space, once it is fixed.
pub(super) fn read_space(view: &StateView<'_>) -> Option<SpaceRow> {
    SpaceRow::decode(view.get(SPACE_KEY)?.as_ref()).ok()
}

/// Returns the dimensions of the vector space. The first vector sets them.
fn read_dimensions(view: &StateView<'_>) -> Option<u32> {
    read_space(view).map(|space| space.dimensions)
}

fn check_item(item: &ItemRow, dimensions: Option<u32>) -> Result<(), String> {
    if item.format > FORMAT {
        return Err(format!("format {} is newer than {FORMAT}", item.format));
    }
    row_to_metadata(item).ok_or("the item is not well-formed")?;
    if item.vector.iter().any(|x| !x.is_finite()) {
        return Err("the vector holds a value that is not finite".into());
    }
    let found = u32::try_from(item.vector.len()).unwrap_or(u32::MAX);
    match dimensions {
        Some(wanted) if found != 0 && found != wanted => Err(format!(
            "the vector has {found} dimensions, the catalog's have {wanted}; \
             to change to this length, send PUT /v1/vectors with {{\"dimensions\": {found}}}"
        )),
        _ if item.encoded_len() > limits::VALUE_BYTES_MAX => Err(format!(
            "the item has {} bytes, at most {} fit",
            item.encoded_len(),
            limits::VALUE_BYTES_MAX
        )),
        _ => Ok(()),
    }
}

/// Stores items. From log version 7 on, a new item gets the time `added_ms`, and any other keeps its own.
fn put_items(
    items: Vec<ItemRow>,
    added_ms: Option<i64>,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let mut outcome = CatalogOutcome::default();
    let mut dimensions = read_dimensions(view);
    for (position, item) in (0..).zip(items) {
        let put = check_item(&item, dimensions).and_then(|()| {
            if dimensions.is_none() && !item.vector.is_empty() {
                dimensions = u32::try_from(item.vector.len()).ok();
                put_space(dimensions.unwrap_or_default(), view)?;
            }
            let key = item_key(&item.item);
            let stored = || ItemRow::decode(view.get(&key)?).ok().map(|row| row.added_ms);
            let added_ms = added_ms.map_or(0, |now| stored().unwrap_or(now));
            view.put(&key, ItemRow { added_ms, ..item }.encode_to_vec())
                .map_err(|refusal| refusal.to_string())
        });
        match put {
            Ok(()) => outcome.changed += 1,
            Err(error) => outcome.refusals.push(ItemRefusal { position, error }),
        }
    }
    outcome
}

fn put_space(dimensions: u32, view: &mut StateView<'_>) -> Result<(), String> {
    let dimensions = usize::try_from(dimensions).unwrap_or(usize::MAX);
    let space = VectorSpace { model: DEFAULT_MODEL.into(), dimensions, metric: Metric::Cosine };
    let space = space_to_row(&space);
    view.put(SPACE_KEY, space.encode_to_vec()).map_err(|refusal| refusal.to_string())
}

fn hide_item(hide: &HideItem, view: &mut StateView<'_>) -> CatalogOutcome {
    let stored = view.get(&item_key(&hide.item)).and_then(|row| ItemRow::decode(row).ok());
    // The item may have a vector of an earlier length.
    let row = stored
        .map(|row| ItemRow { hidden: hide.hidden, ..row })
        .filter(|row| check_item(row, None).is_ok());
    let is_put =
        row.is_some_and(|row| view.put(&item_key(&hide.item), row.encode_to_vec()).is_ok());
    CatalogOutcome { changed: u32::from(is_put), ..CatalogOutcome::default() }
}

/// Changes the vector space. The items' rows stay as they are, so the change can be taken back.
fn resize_vectors(dimensions: u32, view: &mut StateView<'_>) -> CatalogOutcome {
    if !(1..=limits::VECTOR_DIMENSIONS_MAX).contains(&(dimensions as usize)) {
        return refused_outcome("no vector has this length");
    }
    if read_dimensions(view) == Some(dimensions) {
        return CatalogOutcome::default();
    }
    view.delete(GENERATION_KEY);
    match put_space(dimensions, view) {
        Ok(()) => CatalogOutcome { changed: 1, ..CatalogOutcome::default() },
        Err(reason) => refused_outcome(&reason),
    }
}

fn delete_item(item: &str, view: &mut StateView<'_>) -> CatalogOutcome {
    let key = item_key(item);
    let exists = view.get(&key).is_some();
    if exists {
        view.delete(&key);
    }
    CatalogOutcome { changed: u32::from(exists), ..CatalogOutcome::default() }
}

/// Decodes a command that this build can apply. A leader checks with it what it proposes.
///
/// # Errors
/// [`CommandDecodeError`].
pub fn decode_catalog_command(bytes: &[u8]) -> Result<Command, CommandDecodeError> {
    decode_with_time(bytes).map(|(change, _)| change)
}

fn decode_with_time(bytes: &[u8]) -> Result<(Command, i64), CommandDecodeError> {
    let command = CatalogCommand::decode(bytes).map_err(|_| CommandDecodeError::Malformed)?;
    // A change that this build does not know is decoded as none.
    let change = command.change.filter(|_| command.format <= FORMAT);
    Ok((change.ok_or(CommandDecodeError::Newer)?, command.at_ms))
}

impl StateMachine for CatalogMachine {
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8> {
        let outcome = match decode_with_time(command) {
            Ok((Command::PutItems(put), at_ms)) => {
                put_items(put.items, (at.log_version >= LogVersion::SEVENTH).then_some(at_ms), view)
            }
            Ok((Command::HideItem(hide), _)) => hide_item(&hide, view),
            Ok((Command::ResizeVectors(dimensions), _)) => resize_vectors(dimensions, view),
            Ok((Command::DeleteItem(delete), _)) => delete_item(&delete.item, view),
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
