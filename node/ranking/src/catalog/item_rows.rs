//! The stored rows of an item. Most items have one. If the SKUs don't fit into it, their bytes are cut into further rows.

use std::convert::Infallible;

use bailiwick_core::limits::{ITEM_BYTES_MAX, VALUE_BYTES_MAX};
use bailiwick_proto::store::StoredItem;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{StateReader, StateView};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message as _;

use super::key::CatalogKey;
use super::read::read_row;

const PARTS_MAX: usize = ITEM_BYTES_MAX / VALUE_BYTES_MAX;
/// How often a reader begins again, because a change of the item came between its rows.
const READ_ATTEMPTS_MAX: usize = 20;

fn list_part_keys(id: &str) -> impl Iterator<Item = Vec<u8>> {
    (0..PARTS_MAX).map(move |number| CatalogKey::SkuPart(&format!("{number}{id}")).to_bytes())
}

fn is_large(item: &StoredItem) -> bool {
    item.encoded_len() > VALUE_BYTES_MAX
}

/// Returns the first row of a large item, and the bytes of its SKUs.
fn split_item(item: &StoredItem) -> (StoredItem, Vec<u8>) {
    let mut head = item.clone();
    let skus = StoredItem { skus: std::mem::take(&mut head.skus), ..StoredItem::default() };
    let skus = skus.encode_to_vec();
    head.sku_checksum = Some(crc32fast::hash(&skus));
    (head, skus)
}

/// Adds its SKUs to the first row of an item. Returns `None` if the other rows are of another version of it.
pub(super) fn join_item<E>(
    mut head: StoredItem,
    mut read_part: impl FnMut(&[u8]) -> Result<Option<Bytes>, E>,
) -> Result<Option<StoredItem>, E> {
    let Some(checksum) = head.sku_checksum.take() else { return Ok(Some(head)) };
    let mut skus = Vec::new();
    for key in list_part_keys(&head.item) {
        skus.extend_from_slice(&read_part(&key)?.unwrap_or_default());
    }
    let is_whole = crc32fast::hash(&skus) == checksum && head.merge(skus.as_slice()).is_ok();
    Ok(is_whole.then_some(head))
}

/// Returns the reason why an item is too large, if it is.
pub(super) fn check_size(item: &StoredItem, version: LogVersion) -> Result<(), String> {
    let size = item.encoded_len();
    if size <= VALUE_BYTES_MAX {
        return Ok(());
    }
    if version < LogVersion::LARGE_ITEMS {
        return Err(format!("the item has {size} bytes, at most {VALUE_BYTES_MAX} fit"));
    }
    let head_size = split_item(item).0.encoded_len();
    if head_size > VALUE_BYTES_MAX {
        Err(format!(
            "the item has {head_size} bytes besides its SKUs, at most {VALUE_BYTES_MAX} fit"
        ))
    } else if size > ITEM_BYTES_MAX {
        Err(format!(
            "the item has {size} bytes, at most {ITEM_BYTES_MAX} fit; give its SKUs fewer attributes"
        ))
    } else {
        Ok(())
    }
}

/// Reads an item while a command is applied.
pub(super) fn read_item(id: &str, view: &StateView<'_>) -> Option<StoredItem> {
    let head = StoredItem::decode(view.get(&CatalogKey::Item(id).to_bytes())?).ok()?;
    let Ok(item) = join_item(head, |key| Ok::<_, Infallible>(view.get(key)));
    item
}

/// Reads an item while commands may change it.
pub(super) fn fetch_item(reader: &StateReader, id: &str) -> Result<Option<StoredItem>, StoreError> {
    for _ in 0..READ_ATTEMPTS_MAX {
        let Some(head) = read_row(reader, &CatalogKey::Item(id).to_bytes())? else {
            return Ok(None);
        };
        if let Some(item) = join_item(head, |key| reader.get(key))? {
            return Ok(Some(item));
        }
    }
    Err(StoreError::Database { what: "read", why: "an item changes all the time".to_owned() })
}

/// Writes an item that has passed [`check_size`] in place of `old`.
pub(super) fn write_item(
    item: &StoredItem,
    old: Option<&StoredItem>,
    view: &mut StateView<'_>,
) -> Result<(), String> {
    if !is_large(item) {
        put_head(item, view)?;
        delete_parts(old, view);
        return Ok(());
    }

    let (head, skus) = split_item(item);
    if skus.len() > ITEM_BYTES_MAX {
        return Err(format!("the item's SKUs have more than {ITEM_BYTES_MAX} bytes"));
    }
    put_head(&head, view)?;
    delete_parts(old, view);
    for (key, part) in list_part_keys(&item.item).zip(skus.chunks(VALUE_BYTES_MAX)) {
        view.put(&key, part.to_vec()).map_err(|refusal| refusal.to_string())?;
    }
    Ok(())
}

/// Writes a stored item whose SKUs have not changed. It gets no further rows, since an earlier log could not have them.
pub(super) fn rewrite_item(item: &StoredItem, view: &mut StateView<'_>) -> Result<(), String> {
    match read_item(&item.item, view).filter(is_large) {
        Some(old) => write_item(item, Some(&old), view),
        None => put_head(item, view),
    }
}

pub(super) fn delete_item_rows(id: &str, old: &StoredItem, view: &mut StateView<'_>) {
    view.delete(&CatalogKey::Item(id).to_bytes());
    delete_parts(Some(old), view);
}

fn put_head(head: &StoredItem, view: &mut StateView<'_>) -> Result<(), String> {
    view.put(&CatalogKey::Item(&head.item).to_bytes(), head.encode_to_vec())
        .map_err(|refusal| refusal.to_string())
}

fn delete_parts(old: Option<&StoredItem>, view: &mut StateView<'_>) {
    if let Some(old) = old.filter(|old| is_large(old)) {
        for key in list_part_keys(&old.item) {
            view.delete(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::limits::SKUS_MAX;
    use bailiwick_core::ranking::{AttributeRef, ItemLookup as _};
    use bailiwick_proto::store::catalog_command::Change;
    use bailiwick_proto::store::{PatchItems, PutItems};
    use bailiwick_proto::validate::{validate_item, validate_patch};
    use serde_json::{Value, json};

    use super::*;
    use crate::catalog::read::list_items;
    use crate::catalog::testing::CatalogReplica;
    use crate::catalog::{item_to_stored, patch_to_command};

    fn build_shirt(color: &str) -> bailiwick_proto::v1::Item {
        let details: serde_json::Map<_, _> = (0..SKUS_MAX)
            .map(|n| {
                let attributes = json!({"size": format!("{n}"), "color": color, "price": 10 + n});
                (format!("shirt-{n:04}"), json!({"attributes": attributes}))
            })
            .collect();
        serde_json::from_value(json!({"item": "shirt", "sku_details": details})).unwrap()
    }

    fn count_parts(replica: &CatalogReplica) -> usize {
        let prefix = CatalogKey::SkuPart("").to_bytes();
        replica.group.reader().scan_prefix(&prefix, None, 99).unwrap().len()
    }

    fn find_lowest_price(replica: &CatalogReplica) -> Option<f64> {
        let view = replica.catalog.view();
        let shirt = view.metadata(view.find_index(&"shirt-2047".parse().unwrap())?)?;
        shirt.find_attribute("price").and_then(AttributeRef::to_number)
    }

    #[test]
    fn all_documented_skus_fit_with_their_details() {
        let mut replica = CatalogReplica::new();
        replica.put_items([build_shirt("midnight blue")]);
        assert_eq!(count_parts(&replica), 3);
        let successor = json!({"item": "shirt", "former_ids": ["top"]});
        assert_eq!(replica.patch_item(successor), None);
        assert_eq!(replica.patch_item(json!({"item": "shirt-0000", "available": false})), None);
        for _ in 0..2 {
            assert_eq!(find_lowest_price(&replica), Some(11.0));
            replica.reload();
        }
        let last = &replica.read_item("shirt")["sku_details"]["shirt-2047"];
        assert_eq!(last["attributes"]["color"], "midnight blue");
        let listed = list_items(&replica.group.reader(), "", false).unwrap().items;
        assert_eq!(listed[0].sku_details.len(), SKUS_MAX);

        assert_eq!(replica.patch_item(json!({"item": "shirt", "skus": ["shirt-2047"]})), None);
        assert_eq!((count_parts(&replica), find_lowest_price(&replica)), (0, Some(2057.0)));
        replica.put_items([build_shirt("red")]);
        replica.delete_item("shirt");
        assert_eq!((count_parts(&replica), find_lowest_price(&replica)), (0, None));
    }

    #[test]
    fn a_large_item_is_refused_by_an_earlier_log_and_beyond_the_limit() {
        for (version, color_len, limit) in [
            (LogVersion::RELEASE_0_7, 3, VALUE_BYTES_MAX),
            (LogVersion::NEWEST, 300, ITEM_BYTES_MAX),
        ] {
            let mut replica = CatalogReplica::new();
            replica.group.log_version = version;
            let shirt = validate_item(build_shirt(&"x".repeat(color_len))).unwrap();
            let put = PutItems { items: vec![item_to_stored(shirt)] };
            let refusals = replica.apply(Change::PutItems(put)).refusals;
            assert!(refusals[0].error.contains(&format!("at most {limit} fit")));
            assert_eq!((count_parts(&replica), replica.catalog.view().len()), (0, 0));
        }
    }

    #[test]
    fn lines_about_skus_do_together_what_they_do_one_by_one() {
        let lines = [
            json!({"item": "a1", "attributes": {"price": 5, "note": "x"}}),
            json!({"item": "b1", "available": false}),
            json!({"item": "a1", "attributes": {"note": null}}),
            json!({"item": "a2", "title": "no SKU has one"}),
            json!({"item": "a2", "available": false}),
            json!({"item": "a", "skus": ["a1"]}),
            json!({"item": "a2", "available": true}),
            json!({"item": "b1", "attributes": {"price": 7}}),
        ];
        let [together, one_by_one] = [LogVersion::NEWEST, LogVersion::RELEASE_0_7].map(|version| {
            let mut replica = CatalogReplica::new();
            replica.group.log_version = version;
            let items = json!([{"item": "a", "skus": ["a1", "a2"]}, {"item": "b", "skus": ["b1"]}]);
            replica.put_items(serde_json::from_value::<Vec<_>>(items).unwrap());
            let patches = lines.iter().cloned().map(|line: Value| {
                patch_to_command(validate_patch(serde_json::from_value(line).unwrap()).unwrap())
            });
            let outcome =
                replica.apply(Change::PatchItems(PatchItems { patches: patches.collect() }));
            (outcome, replica.read_item("a"), replica.read_item("b"))
        });
        assert_eq!(together, one_by_one);
        assert_eq!((together.0.changed, together.0.refusals.len()), (6, 2));
    }
}
