//! The rules by which an item names its former ids.
//!
//! INVARIANT: a former id has one successor, is hidden or deleted, and is in no ring. The successor has all its limits.

use bailiwick_core::limits::FORMER_IDS_MAX;
use bailiwick_proto::store::{SkuOwnerRecord, StoredItem};
use bailiwick_raft::store::machine::StateView;
use prost::Message as _;

use super::item_changes::find_owner;
use super::item_rows::{read_item, rewrite_item};
use super::key::CatalogKey;
use super::records::FORMAT;

/// Returns the item that names `former` in its `former_ids`.
pub(super) fn find_successor(former: &str, view: &StateView<'_>) -> Option<String> {
    let row = view.get(&CatalogKey::Successor(former).to_bytes())?;
    SkuOwnerRecord::decode(row).ok().map(|row| row.item)
}

/// Returns the later ids of an item, the next one first.
fn list_successors(id: &str, view: &StateView<'_>) -> Vec<String> {
    let successors = std::iter::successors(find_successor(id, view), |id| find_successor(id, view));
    successors.take(FORMER_IDS_MAX).collect()
}

pub(super) fn check_former_ids(item: &StoredItem, view: &StateView<'_>) -> Result<(), String> {
    let successors = list_successors(&item.item, view);
    if let Some(successor) = successors.first().filter(|_| !item.hidden) {
        return Err(format!(
            "the id is in the former_ids of `{successor}`, so it stays hidden; remove it there first"
        ));
    }

    for former in &item.former_ids {
        if successors.contains(former) {
            return Err(format!(
                "former_ids has `{former}`, a later id of this item, which would make a ring; remove this id from its former_ids first"
            ));
        }
        if read_item(former, view).is_some_and(|other| !other.hidden) {
            return Err(format!(
                "former_ids has `{former}`, which is still listed; set `available` to false there first"
            ));
        }
        let is_own_sku = item.skus.iter().any(|own| own.sku == *former);
        let sku_owner = find_owner(former, view).filter(|owner| owner != former);
        if is_own_sku || sku_owner.is_some_and(|owner| owner != item.item) {
            return Err(format!("former_ids has `{former}`, which is a SKU; delete that first"));
        }
        // An item may list all its ids, although each of them names the one before.
        if let Some(other) = find_successor(former, view)
            && other != item.item
            && !item.former_ids.contains(&other)
        {
            return Err(format!(
                "former_ids has `{former}`, which belongs to `{other}`; remove it there first"
            ));
        }
    }
    Ok(())
}

/// Gives an item the limits and the upload time of an earlier item.
fn inherit(item: &mut StoredItem, former: &StoredItem) {
    item.min_age = item.min_age.max(former.min_age);
    item.added_ms = item.added_ms.min(former.added_ms);
    for (own, inherited) in
        [(&mut item.barred_in, &former.barred_in), (&mut item.sensitive, &former.sensitive)]
    {
        for value in inherited {
            if !own.contains(value) {
                own.push(value.clone());
            }
        }
    }
}

pub(super) fn inherit_from_former_items(item: &mut StoredItem, view: &StateView<'_>) {
    for id in item.former_ids.clone() {
        if let Some(former) = read_item(&id, view) {
            inherit(item, &former);
        }
    }
}

/// Updates the other rows after `item` has replaced one with the former ids `old_ids`.
pub(super) fn link_former_ids(
    item: &StoredItem,
    old_ids: &[String],
    view: &mut StateView<'_>,
) -> Result<(), String> {
    for former in old_ids.iter().filter(|id| !item.former_ids.contains(id)) {
        view.delete(&CatalogKey::Successor(former).to_bytes());
    }
    for former in item.former_ids.iter().filter(|id| !old_ids.contains(id)) {
        if let Some(mut other) = find_successor(former, view).and_then(|id| read_item(&id, view)) {
            other.former_ids.retain(|id| id != former);
            rewrite_item(&other, view)?;
        }
        put_successor(former, &item.item, view)?;
    }

    for id in list_successors(&item.item, view) {
        if let Some(mut successor) = read_item(&id, view) {
            inherit(&mut successor, item);
            rewrite_item(&successor, view)?;
        }
    }
    Ok(())
}

/// Hands the former ids of a deleted item to its successor, or frees them.
pub(super) fn pass_on_former_ids(
    deleted: &StoredItem,
    view: &mut StateView<'_>,
) -> Result<(), String> {
    let successor = find_successor(&deleted.item, view).and_then(|id| read_item(&id, view));
    let Some(mut successor) = successor else {
        for former in &deleted.former_ids {
            view.delete(&CatalogKey::Successor(former).to_bytes());
        }
        return Ok(());
    };

    successor.former_ids.extend(deleted.former_ids.iter().cloned());
    successor.former_ids.sort_unstable();
    rewrite_item(&successor, view)?;
    deleted.former_ids.iter().try_for_each(|id| put_successor(id, &successor.item, view))
}

fn put_successor(former: &str, item: &str, view: &mut StateView<'_>) -> Result<(), String> {
    let row = SkuOwnerRecord { format: FORMAT, item: item.to_owned() };
    view.put(&CatalogKey::Successor(former).to_bytes(), row.encode_to_vec())
        .map_err(|refusal| refusal.to_string())
}
