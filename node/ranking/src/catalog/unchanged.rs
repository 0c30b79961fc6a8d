//! Finds the lines of an upload that would change nothing. They need no entry in the log, so a nightly feed writes only
//! what has changed.

use std::collections::{HashMap, HashSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{SpaceRecord, StoredItem};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;
use bailiwick_raft::types::LogVersion;

use super::domain_keys::decode_sku_owner;
use super::item_changes::{merge_patch, merge_put};
use super::item_rows::fetch_item;
use super::key::CatalogKey;
use super::read::read_row;

/// The comparison of an upload's lines with the stored items, in the order of the lines.
struct LineComparison<'a> {
    reader: &'a StateReader,
    /// The items that an earlier line may change.
    changed_ids: HashSet<String>,
    /// The items whose SKUs were named. A feed has a line for each of them.
    owners: HashMap<String, Option<StoredItem>>,
}

impl LineComparison<'_> {
    /// Returns whether a line about an id or a SKU changes nothing. `merge` applies it to the stored item.
    fn is_unchanged(
        &mut self,
        id: &str,
        merge: impl FnOnce(&StoredItem) -> Option<StoredItem>,
    ) -> Result<bool, StoreError> {
        let old = match fetch_item(self.reader, id)? {
            Some(item) => Some(item),
            None => self.read_sku(id)?,
        };
        let Some(old) = old else { return Ok(false) };
        // Any earlier line may take a former id away.
        let is_unchanged = old.former_ids.is_empty()
            && !self.changed_ids.contains(&old.item)
            && merge(&old).as_ref() == Some(&old);
        if !is_unchanged {
            self.changed_ids.insert(old.item);
        }
        Ok(is_unchanged)
    }

    /// Returns as much of a SKU's item as a line about that SKU depends on.
    fn read_sku(&mut self, sku: &str) -> Result<Option<StoredItem>, StoreError> {
        let row = self.reader.get(&CatalogKey::SkuOwner(sku).to_bytes())?;
        let Some(id) = row.and_then(|row| decode_sku_owner(&row)) else { return Ok(None) };
        if !self.owners.contains_key(&id) {
            self.owners.insert(id.clone(), fetch_item(self.reader, &id)?);
        }
        let owner = self.owners.get(&id).and_then(Option::as_ref);
        Ok(owner.map(|owner| StoredItem {
            item: owner.item.clone(),
            former_ids: owner.former_ids.clone(),
            skus: owner.skus.iter().filter(|own| own.sku == sku).cloned().collect(),
            ..StoredItem::default()
        }))
    }
}

/// Returns for each line of an upload whether it changes nothing, also after the lines before it. The result holds for the
/// group only if the replica has applied all earlier writes.
///
/// # Errors
/// A [`StoreError`] if the rows can't be read.
pub fn find_unchanged_lines(
    change: &Change,
    now: UnixMillis,
    version: LogVersion,
    reader: &StateReader,
) -> Result<Vec<bool>, StoreError> {
    let mut comparison =
        LineComparison { reader, changed_ids: HashSet::new(), owners: HashMap::new() };
    match change {
        // An earlier log has Hide in the date, which a line is yet to get.
        _ if version < LogVersion::HIDDEN_ITEMS => Ok(Vec::new()),
        Change::PutItems(put) => {
            let space = read_row::<SpaceRecord>(reader, &CatalogKey::Space.to_bytes())?;
            let dimensions = space.map_or(0, |space| space.dimensions as usize);
            let lines = put.items.iter().map(|item| {
                // A vector of an earlier length may be stored, but it is refused if it is sent again.
                let fits = item.vector.is_empty() || item.vector.len() == dimensions;
                comparison.is_unchanged(&item.item, |old| {
                    fits.then(|| merge_put(item.clone(), Some(old), now.0, version))
                })
            });
            lines.collect()
        }
        Change::PatchItems(change) => {
            let lines = change.patches.iter().map(|patch| {
                let id = patch.values.as_ref().map_or("", |values| &values.item);
                comparison.is_unchanged(id, |old| {
                    merge_patch(patch.clone(), Some(old), now.0, version).ok()
                })
            });
            lines.collect()
        }
        _ => Ok(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::store::{PatchItems, PutItems};
    use bailiwick_proto::validate::{validate_item, validate_patch};
    use serde_json::{Value, json};

    use super::*;
    use crate::catalog::testing::CatalogReplica;
    use crate::catalog::{item_to_stored, patch_to_command};

    fn stock_shop() -> CatalogReplica {
        let mut replica = CatalogReplica::new();
        let items = json!([
            {"item": "pot", "title": "Pot", "vector": [1, 0], "skus": ["s", "l"]},
            {"item": "pan", "title": "Pan", "sensitive": ["health"]},
        ]);
        replica.put_items(serde_json::from_value::<Vec<_>>(items).unwrap());
        replica
    }

    fn compare_put(replica: &CatalogReplica, lines: Value) -> Vec<bool> {
        let lines: Vec<_> = serde_json::from_value(lines).unwrap();
        let items = lines.into_iter().map(|line| item_to_stored(validate_item(line).unwrap()));
        let change = Change::PutItems(PutItems { items: items.collect() });
        find_unchanged_lines(&change, UnixMillis(0), LogVersion::NEWEST, &replica.group.reader())
            .unwrap()
    }

    #[test]
    fn a_line_that_restores_what_an_earlier_one_changed_is_kept() {
        let pan = json!({"item": "pan", "title": "Pan"});
        let pot = json!({"item": "pot", "title": "Pot", "skus": ["s", "l"]});
        let lines =
            json!([pan, {"item": "pan", "title": "Wok"}, pan, pot, {"item": "new"}, {"item": "s"}]);
        assert_eq!(compare_put(&stock_shop(), lines), [true, false, false, true, false, false]);
    }

    #[test]
    fn a_vector_of_an_earlier_length_goes_on_to_be_refused() {
        let mut replica = stock_shop();
        let pot = json!([{"item": "pot", "title": "Pot", "vector": [1, 0], "skus": ["s", "l"]}]);
        assert_eq!(compare_put(&replica, pot.clone()), [true]);
        replica.apply(Change::ResizeVectors(3));
        assert_eq!(compare_put(&replica, pot), [false]);
    }

    #[test]
    fn a_patch_of_a_sku_counts_as_a_change_of_its_item() {
        let lines = json!([
            {"item": "pot", "title": "Pot"},
            {"item": "s", "available": false},
            {"item": "pot", "title": "Pot"},
            {"item": "pan", "available": true},
            {"item": "gone", "available": true},
        ]);
        let lines: Vec<_> = serde_json::from_value(lines).unwrap();
        let patches = lines.into_iter().map(|line| patch_to_command(validate_patch(line).unwrap()));
        let change = Change::PatchItems(PatchItems { patches: patches.collect() });
        let found = find_unchanged_lines(
            &change,
            UnixMillis(0),
            LogVersion::NEWEST,
            &stock_shop().group.reader(),
        )
        .unwrap();
        assert_eq!(found, [true, false, false, true, false]);
    }
}
