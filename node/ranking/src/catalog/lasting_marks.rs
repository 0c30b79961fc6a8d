//! The marks that protect people and drafts, and so outlive a deletion or a point-in-time restore.

use std::collections::HashSet;

use bailiwick_proto::store::StoredItem;
use bailiwick_raft::store::machine::StateView;
use prost::Message as _;

use super::item_rows::{read_item, rewrite_item};
use super::key::CatalogKey;
use super::records::FORMAT;

fn list_ids(item: &StoredItem) -> impl Iterator<Item = &String> {
    let skus = item.skus.iter().map(|own| &own.sku);
    std::iter::once(&item.item).chain(skus).chain(&item.former_ids)
}

/// Remembers the ids that a sensitive item has lost, because files of orders go on naming them. `new` is `None` for a
/// deleted item.
pub(super) fn remember_lost_ids(
    old: &StoredItem,
    new: Option<&StoredItem>,
    view: &mut StateView<'_>,
) -> Result<(), String> {
    let sensitive = new.unwrap_or(old).sensitive.clone();
    if sensitive.is_empty() {
        return Ok(());
    }

    let kept: HashSet<_> = new.into_iter().flat_map(list_ids).collect();
    let record = StoredItem { format: FORMAT, sensitive, ..StoredItem::default() }.encode_to_vec();
    for id in list_ids(old).filter(|id| !kept.contains(id)) {
        view.put(&CatalogKey::SensitiveId(id).to_bytes(), record.clone())
            .map_err(|refusal| refusal.to_string())?;
    }
    Ok(())
}

/// Gives an item the sensitive marks that its new ids had before. Returns the keys of their records, which end with this.
pub(super) fn inherit_lost_marks(
    item: &mut StoredItem,
    old: Option<&StoredItem>,
    view: &StateView<'_>,
) -> Vec<Vec<u8>> {
    if old.is_some_and(|old| list_ids(old).eq(list_ids(item))) {
        return Vec::new();
    }
    let mut keys: Vec<_> =
        list_ids(item).map(|id| CatalogKey::SensitiveId(id).to_bytes()).collect();
    keys.retain(|key| view.get(key).is_some());
    for key in &keys {
        let record = view.get(key).and_then(|record| StoredItem::decode(record).ok());
        add_marks(item, &record.unwrap_or_default().sensitive);
    }
    keys
}

fn add_marks(item: &mut StoredItem, marks: &[String]) {
    for mark in marks {
        if !item.sensitive.contains(mark) {
            item.sensitive.push(mark.clone());
        }
    }
}

/// Applies those parts of a change that a restore to an earlier time keeps: sensitive marks, Hide and a later launch.
pub(super) fn keep_later_marks(later: &StoredItem, changed_ms: i64, view: &mut StateView<'_>) {
    let kept = match read_item(&later.item, view) {
        Some(mut item) => {
            add_marks(&mut item, &later.sensitive);
            item.is_withheld |= later.is_withheld;
            if later.published_ms > changed_ms.max(item.published_ms) {
                item.published_ms = later.published_ms;
            }
            rewrite_item(&item, view)
        }
        // A feed will bring the item again, perhaps without its sensitive marks.
        None => remember_lost_ids(later, None, view),
    };
    if let Err(error) = kept {
        tracing::error!(%error, "a restored item can't take its later marks");
    }
}
