//! The commands that change items: put, patch, hide and delete. They keep each SKU under one item.

use std::collections::BTreeMap;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::store::{
    CatalogOutcome, HideItem, ItemPatch, ItemRefusal, SkuOwnerRecord, StoredItem, StoredSku,
};
use bailiwick_raft::store::machine::StateView;
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::hiding::date_to_field;
use super::item_rows::{check_size, delete_item_rows, read_item, write_item};
use super::key::CatalogKey;
use super::lasting_marks::{inherit_lost_marks, remember_lost_ids};
use super::machine::{put_space, read_dimensions};
use super::records::{FORMAT, drop_null_attributes, stored_to_metadata};
use super::renames::{
    check_former_ids, find_successor, inherit_from_former_items, link_former_ids,
    pass_on_former_ids,
};
use super::skus::is_in_stock;

/// The refusal of a change whose item does not exist.
pub const NO_SUCH_ITEM: &str = "there is no such item";
const NO_VALUES: &str = "the change has no values";

pub(super) fn find_owner(sku: &str, view: &StateView<'_>) -> Option<String> {
    SkuOwnerRecord::decode(view.get(&CatalogKey::SkuOwner(sku).to_bytes())?)
        .ok()
        .map(|row| row.item)
}

fn check_item(
    item: &StoredItem,
    dimensions: Option<u32>,
    version: LogVersion,
) -> Result<(), String> {
    if item.format > FORMAT {
        return Err(format!("format {} is newer than {FORMAT}", item.format));
    }
    stored_to_metadata(item).ok_or("the item is not well-formed")?;
    if item.vector.iter().any(|x| !x.is_finite()) {
        return Err("the vector holds a value that is not finite".into());
    }
    let found = u32::try_from(item.vector.len()).unwrap_or(u32::MAX);
    match dimensions {
        _ if item.skus.len() > limits::SKUS_MAX => Err(format!(
            "the item has {} SKUs, at most {} are allowed",
            item.skus.len(),
            limits::SKUS_MAX
        )),
        _ if item.attributes.len() + item.typed_attributes.len() > limits::ATTRIBUTES_MAX => {
            Err(format!("the item has more than {} attributes", limits::ATTRIBUTES_MAX))
        }
        Some(wanted) if found != 0 && found != wanted => Err(format!(
            "the vector has {found} dimensions, the catalog's have {wanted}; \
             to change to this length, send PUT /v1/vectors with {{\"dimensions\": {found}}}"
        )),
        _ => check_size(item, version),
    }
}

fn check_skus(item: &StoredItem, is_new: bool, view: &StateView<'_>) -> Result<(), String> {
    if let Some(owner) = is_new.then(|| find_owner(&item.item, view)).flatten() {
        return Err(format!(
            "the id is a SKU of `{owner}`; change it with PATCH, or delete it first"
        ));
    }
    for StoredSku { sku, .. } in item.skus.iter().filter(|own| own.sku != item.item) {
        if let Some(successor) = find_successor(sku, view).filter(|id| *id != item.item) {
            return Err(format!(
                "skus has `{sku}`, which is a former id of `{successor}`; remove it there first"
            ));
        }
        match find_owner(sku, view) {
            Some(owner) if owner != item.item => {
                return Err(format!(
                    "skus has `{sku}`, which belongs to `{owner}`; delete it there first"
                ));
            }
            None if view.get(&CatalogKey::Item(sku).to_bytes()).is_some() => {
                return Err(format!(
                    "skus has `{sku}`, which is an item of its own; delete that first"
                ));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Stores an item in place of `old`. An unchanged vector may have the length of an earlier vector space. Returns
/// whether the item lost a limit.
fn store_item(
    mut item: StoredItem,
    old: Option<&StoredItem>,
    has_new_vector: bool,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> Result<bool, String> {
    check_former_ids(&item, view)?;
    inherit_from_former_items(&mut item, view);
    let ended_records = inherit_lost_marks(&mut item, old, view);
    let item = &item;
    let dimensions = has_new_vector.then(|| read_dimensions(view));
    check_item(item, dimensions.flatten(), version)?;
    let old_skus = old.map_or(&[][..], |old| &old.skus);
    let has_new_skus =
        !item.skus.iter().map(|own| &own.sku).eq(old_skus.iter().map(|own| &own.sku));
    if has_new_skus || old.is_none() {
        check_skus(item, old.is_none(), view)?;
    }
    if dimensions == Some(None) && !item.vector.is_empty() {
        put_space(u32::try_from(item.vector.len()).unwrap_or_default(), view)?;
    }
    write_item(item, old, view)?;
    for key in ended_records {
        view.delete(&key);
    }
    if let Some(old) = old.filter(|_| version >= LogVersion::HIDDEN_ITEMS) {
        remember_lost_ids(old, Some(item), view)?;
    }
    link_former_ids(item, old.map_or(&[], |old| &old.former_ids), view)?;
    if has_new_skus {
        for own in old_skus {
            view.delete(&CatalogKey::SkuOwner(&own.sku).to_bytes());
        }
        let owner = SkuOwnerRecord { format: FORMAT, item: item.item.clone() }.encode_to_vec();
        for own in &item.skus {
            view.put(&CatalogKey::SkuOwner(&own.sku).to_bytes(), owner.clone())
                .map_err(|refusal| refusal.to_string())?;
        }
    }
    Ok(old.is_some_and(|old| has_lost_limit(old, item)))
}

fn refuse_item(reason: impl Into<String>) -> CodedFailure {
    Failure::new(ErrorKind::Invalid, reason).into()
}

/// Counts one item of a command. `result` says whether it lost a limit.
fn add_result(outcome: &mut CatalogOutcome, position: u32, result: Result<bool, CodedFailure>) {
    match result {
        Ok(has_lost_limit) => {
            outcome.changed += 1;
            outcome.lost_limits.extend(has_lost_limit.then_some(position));
        }
        Err(CodedFailure { code, failure }) => {
            outcome.refusals.push(ItemRefusal {
                position,
                error: failure.message,
                code: code.into(),
            });
        }
    }
}

/// Returns the item that a `PUT` stores in place of `old`. From log version 7 on, a new item gets the time `now_ms`, and any
/// other keeps its own. From version 17 on, a hidden item stays hidden, an unpublished one that comes without a date keeps its own, and one that comes without a vector, sensitive
/// marks or former ids keeps its own.
pub(super) fn merge_put(
    mut item: StoredItem,
    old: Option<&StoredItem>,
    now_ms: i64,
    version: LogVersion,
) -> StoredItem {
    item.added_ms = 0;
    if version >= LogVersion::ADDED_TIMES {
        item.added_ms = old.map_or(now_ms, |old| old.added_ms);
    }
    item = settle_hiding(item, version);
    if let Some(old) = old.filter(|_| version >= LogVersion::HIDDEN_ITEMS) {
        item.is_withheld |= old.is_withheld;
        if item.published_ms == 0 && old.published_ms > now_ms {
            item.published_ms = old.published_ms;
        }
        if item.sensitive.is_empty() {
            item.sensitive.clone_from(&old.sensitive);
        }
        // Users' blocks of a former id end with it.
        if item.former_ids.is_empty() {
            item.former_ids.clone_from(&old.former_ids);
        }
        if item.vector.is_empty() {
            item.vector.clone_from(&old.vector);
        }
    }
    item
}

fn settle_hiding(item: StoredItem, version: LogVersion) -> StoredItem {
    if version >= LogVersion::HIDDEN_ITEMS { date_to_field(item) } else { item }
}

pub(super) fn put_items(
    items: Vec<StoredItem>,
    now_ms: i64,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let mut outcome = CatalogOutcome::default();
    for (position, item) in (0..).zip(items) {
        let old = read_item(&item.item, view).map(|old| settle_hiding(old, version));
        let has_new_vector = !item.vector.is_empty();
        let item = merge_put(item, old.as_ref(), now_ms, version);

        let loses_vector =
            item.vector.is_empty() && old.as_ref().is_some_and(|old| !old.vector.is_empty());
        let loses_former_ids = old
            .as_ref()
            .is_some_and(|old| old.former_ids.iter().any(|id| !item.former_ids.contains(id)));
        let result =
            store_item(item, old.as_ref(), has_new_vector, version, view).map_err(refuse_item);
        if result.is_ok() {
            outcome.lost_vectors.extend(loses_vector.then_some(position));
            outcome.lost_former_ids.extend(loses_former_ids.then_some(position));
        }
        add_result(&mut outcome, position, result);
    }
    outcome
}

fn has_lost_limit(old: &StoredItem, new: &StoredItem) -> bool {
    new.min_age < old.min_age
        || (new.expires_ms == 0 && old.expires_ms != 0 && !new.is_withheld)
        || old.barred_in.iter().any(|place| !new.barred_in.contains(place))
        || old.sensitive.iter().any(|name| !new.sensitive.contains(name))
}

pub(super) fn patch_items(
    patches: Vec<ItemPatch>,
    now_ms: i64,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let mut outcome = CatalogOutcome::default();
    let mut sku_lines = SkuLines::new();
    for (position, patch) in (0..).zip(patches) {
        let id = patch.values.as_ref().map_or("", |values| &values.item);
        let owner =
            find_owner(id, view).filter(|_| view.get(&CatalogKey::Item(id).to_bytes()).is_none());
        if let Some(owner) = owner.filter(|_| version >= LogVersion::LARGE_ITEMS) {
            sku_lines.entry(owner).or_default().push((position, patch));
        } else {
            patch_skus(std::mem::take(&mut sku_lines), version, view, &mut outcome);
            add_result(&mut outcome, position, patch_item(patch, now_ms, version, view));
        }
    }
    patch_skus(sku_lines, version, view, &mut outcome);
    outcome.refusals.sort_by_key(|refusal| refusal.position);
    outcome
}

/// Consecutive lines about SKUs, by item. Each has its position in the command.
type SkuLines = BTreeMap<String, Vec<(u32, ItemPatch)>>;

/// Stores each item once, however many of its SKUs change.
fn patch_skus(
    lines: SkuLines,
    version: LogVersion,
    view: &mut StateView<'_>,
    outcome: &mut CatalogOutcome,
) {
    for (owner, patches) in lines {
        let old = read_item(&owner, view).map(|old| settle_hiding(old, version));
        let mut item = old.clone().unwrap_or_default();
        let merged: Vec<_> = (patches.into_iter())
            .map(|(position, patch)| (position, merge_sku_patch(&mut item, patch)))
            .collect();
        drop_null_attributes(&mut item);

        let is_same = old.as_ref() == Some(&item);
        let stored =
            if is_same { Ok(false) } else { store_item(item, old.as_ref(), false, version, view) };
        for (position, merged) in merged {
            add_result(outcome, position, merged.and(stored.clone().map_err(refuse_item)));
        }
    }
}

fn patch_item(
    patch: ItemPatch,
    now_ms: i64,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> Result<bool, CodedFailure> {
    let id = patch.values.as_ref().map_or("", |values| &values.item);
    let old = read_item(id, view)
        .or_else(|| read_item(&find_owner(id, view)?, view))
        .map(|old| settle_hiding(old, version));
    let has_new_vector = old.as_ref().is_none_or(|old| old.item == id)
        && patch.fields.iter().any(|field| field == "vector");
    let item = merge_patch(patch, old.as_ref(), now_ms, version)?;
    if old.as_ref() == Some(&item) {
        Ok(false)
    } else {
        store_item(item, old.as_ref(), has_new_vector, version, view).map_err(refuse_item)
    }
}

/// Returns the item after a patch. `old` is the item that the patch names by its id or by a SKU.
pub(super) fn merge_patch(
    patch: ItemPatch,
    old: Option<&StoredItem>,
    now_ms: i64,
    version: LogVersion,
) -> Result<StoredItem, CodedFailure> {
    let values = patch.values.as_ref().ok_or_else(|| refuse_item(NO_VALUES))?;
    let mut item = match old {
        Some(old) => old.clone(),
        None if patch.create => StoredItem {
            format: FORMAT,
            item: values.item.clone(),
            added_ms: now_ms,
            ..Default::default()
        },
        None => {
            let missing = Failure::new(ErrorKind::NotFound, NO_SUCH_ITEM);
            return Err(missing.with_code(FailureCode::NoSuchItem));
        }
    };
    if item.item != values.item {
        merge_sku_patch(&mut item, patch)?;
    } else if let Some(values) = patch.values {
        merge_values(&mut item, values, &patch.fields);
        item = settle_hiding(item, version);
    }
    drop_null_attributes(&mut item);
    Ok(item)
}

/// Applies a patch that names one of the item's SKUs. After a refusal, the item is as before.
fn merge_sku_patch(item: &mut StoredItem, patch: ItemPatch) -> Result<(), CodedFailure> {
    let ItemPatch { values, fields, create } = patch;
    let values = values.ok_or_else(|| refuse_item(NO_VALUES))?;
    let other = fields.iter().map(String::as_str).find(|field| *field != "available");
    if let Some(field) = other.or(values.skus.first().map(|_| "sku_details"))
        && !create
    {
        return Err(refuse_item(format!(
            "a SKU has no `{field}`; change its item `{}`",
            item.item
        )));
    }
    if has_lost_limit(&values, &StoredItem::default()) {
        return Err(refuse_item(format!(
            "a SKU has no age limit, bar, end or sensitive mark; give it to its item `{}`",
            item.item
        )));
    }

    let mut attributes = values.typed_attributes;
    attributes.extend(values.attributes.into_iter().map(|(name, text)| (name, text.into())));
    let available = fields.iter().any(|field| field == "available").then_some(!values.hidden);
    merge_sku(item, StoredSku { sku: values.item, available, attributes });
    Ok(())
}

fn merge_values(item: &mut StoredItem, mut values: StoredItem, fields: &[String]) {
    use std::mem::take;
    for field in fields {
        match field.as_str() {
            "available" if values.skus.is_empty() => set_availability(item, !values.hidden),
            "available" => item.hidden = values.hidden,
            "hidden" => item.is_withheld = values.is_withheld,
            "title" => item.title = take(&mut values.title),
            "description" => item.description = take(&mut values.description),
            "category" => item.category = take(&mut values.category),
            "language" => item.language = take(&mut values.language),
            "creator" => item.creator = take(&mut values.creator),
            "origin" => item.origin = take(&mut values.origin),
            "published_at" => item.published_ms = values.published_ms,
            "expires_at" => item.expires_ms = values.expires_ms,
            "min_age" => item.min_age = values.min_age,
            "barred_in" => item.barred_in = take(&mut values.barred_in),
            "sensitive" => item.sensitive = take(&mut values.sensitive),
            "vector" => item.vector = take(&mut values.vector),
            "editorial_rank" => item.editorial_rank = values.editorial_rank,
            "series" => {
                item.series = take(&mut values.series);
                item.episode.take_if(|_| item.series.is_empty());
            }
            "former_ids" => item.former_ids = take(&mut values.former_ids),
            "episode" => item.episode = values.episode,
            "skus" => item.skus.retain(|own| values.skus.iter().any(|kept| kept.sku == own.sku)),
            _ => {}
        }
    }
    // The values of SKUs would hide the item's new one.
    for name in values.attributes.keys().chain(values.typed_attributes.keys()) {
        item.attributes.remove(name);
        item.typed_attributes.remove(name);
        for sku in &mut item.skus {
            let _ = sku.attributes.remove(name);
        }
    }
    item.attributes.append(&mut values.attributes);
    item.typed_attributes.append(&mut values.typed_attributes);
    for sku in values.skus {
        merge_sku(item, sku);
    }
}

/// Hides or shows an item. To show one whose SKUs are all sold out puts them in stock.
fn set_availability(item: &mut StoredItem, is_available: bool) {
    item.hidden = !is_available;
    if is_available && !item.skus.iter().any(is_in_stock) {
        for sku in &mut item.skus {
            sku.available = None;
        }
    }
}

fn merge_sku(item: &mut StoredItem, mut change: StoredSku) {
    match item.skus.iter_mut().find(|own| own.sku == change.sku) {
        Some(own) => {
            own.available = change.available.or(own.available);
            own.attributes.append(&mut change.attributes);
        }
        None => item.skus.push(change),
    }
}

/// Applies the only change that a log before version 8 has.
pub(super) fn hide_item(
    hide: &HideItem,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let is_put = read_item(&hide.item, view).is_some_and(|old| {
        store_item(
            StoredItem { hidden: hide.hidden, ..old.clone() },
            Some(&old),
            false,
            version,
            view,
        )
        .is_ok()
    });
    CatalogOutcome { changed: is_put.into(), ..CatalogOutcome::default() }
}

/// Deletes an item with its SKUs, or one SKU. An item that loses its last SKU is hidden.
pub(super) fn delete_item(
    id: &str,
    version: LogVersion,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let is_deleted = if view.get(&CatalogKey::Item(id).to_bytes()).is_some() {
        let item = read_item(id, view).unwrap_or_default();
        if let Err(refused) = pass_on_former_ids(&item, view) {
            return CatalogOutcome { refused, ..CatalogOutcome::default() };
        }
        if version >= LogVersion::HIDDEN_ITEMS
            && let Err(refused) = remember_lost_ids(&item, None, view)
        {
            return CatalogOutcome { refused, ..CatalogOutcome::default() };
        }
        for own in &item.skus {
            view.delete(&CatalogKey::SkuOwner(&own.sku).to_bytes());
        }
        delete_item_rows(id, &item, view);
        true
    } else {
        find_owner(id, view).and_then(|owner| read_item(&owner, view)).is_some_and(|old| {
            let mut item = old.clone();
            item.skus.retain(|own| own.sku != id);
            item.hidden |= item.skus.is_empty();
            store_item(item, Some(&old), false, version, view).is_ok()
        })
    };
    CatalogOutcome { changed: is_deleted.into(), ..CatalogOutcome::default() }
}
