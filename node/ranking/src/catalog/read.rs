//! Reads of the catalog's stored rows in their public form.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::limits::BODY_BYTES_MAX;
use bailiwick_core::ranking::ExpiryFilter;
use bailiwick_proto::store::{
    NamedRowRecord, PrivateAttributesRecord, SkuOwnerRecord, SpaceRecord, StoredItem,
};
use bailiwick_proto::v1;
use bailiwick_proto::validate::AttributeAccess;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;
use prost::Message;

use super::AttributeMask;
use super::domain_keys::decode_sku_owner;
use super::item_rows::fetch_item;
use super::key::CatalogKey;
use super::records::stored_to_item;

const ITEMS_PER_PAGE_MAX: usize = 1000;

pub(super) fn read_row<M: Message + Default>(
    reader: &StateReader,
    key: &[u8],
) -> Result<Option<M>, StoreError> {
    Ok(reader.get(key)?.and_then(|value| M::decode(value).ok()))
}

/// Reads an item by its id, one of its SKUs, or a former id that was deleted. A visitor finds none that is not published yet.
///
/// # Errors
/// A [`StoreError`] if the rows can't be read.
pub fn read_item(
    reader: &StateReader,
    id: &ItemId,
    access: AttributeAccess,
    now: UnixMillis,
) -> Result<Option<v1::Item>, StoreError> {
    let owner = reader
        .get(&CatalogKey::SkuOwner(id.as_str()).to_bytes())?
        .and_then(|row| decode_sku_owner(&row));
    let id = owner.as_deref().unwrap_or(id.as_str());
    let mut row = fetch_item(reader, id)?;
    if row.is_none()
        && let Some(next) =
            read_row::<SkuOwnerRecord>(reader, &CatalogKey::Successor(id).to_bytes())?
    {
        row = fetch_item(reader, &next.item)?;
    }
    let published_ms = ExpiryFilter { now }.published_until().0;
    let row = row.filter(|row| access == AttributeAccess::Full || row.published_ms <= published_ms);
    // The list is read second, so it covers a value that was uploaded right after its name became private.
    let private = read_private_attributes(reader)?.names;
    Ok(row.map(|row| stored_to_item(AttributeMask::new(&private, access).mask_row(row))))
}

/// Reads the list of the private attributes.
pub fn read_private_attributes(
    reader: &StateReader,
) -> Result<PrivateAttributesRecord, StoreError> {
    Ok(read_row(reader, &CatalogKey::PrivateAttributes.to_bytes())?.unwrap_or_default())
}

/// Reads the next items in the order of their ids, with their private attributes. `PUT` takes each of them back, so a
/// vector of an earlier length is left out.
pub fn list_items(
    reader: &StateReader,
    after: &str,
    has_vectors: bool,
) -> Result<v1::ListItemsResponse, StoreError> {
    let space = read_row::<SpaceRecord>(reader, &CatalogKey::Space.to_bytes())?;
    let vector_len = space.filter(|_| has_vectors).map(|space| space.dimensions as usize);
    let rows = reader.scan_prefix(
        &CatalogKey::Item("").to_bytes(),
        Some(&CatalogKey::Item(after).to_bytes()),
        ITEMS_PER_PAGE_MAX,
    )?;
    let mut items = Vec::new();
    let mut bytes = 0;
    for row in rows.iter().filter_map(|row| StoredItem::decode(row.value.clone()).ok()) {
        let whole =
            if row.sku_checksum.is_some() { fetch_item(reader, &row.item)? } else { Some(row) };
        let Some(mut item) = whole.map(stored_to_item) else { continue };
        if Some(item.vector.len()) != vector_len {
            item.vector = Vec::new();
        }
        bytes += item.encoded_len();
        items.push(item);
        if bytes > BODY_BYTES_MAX {
            break;
        }
    }
    let has_more = rows.len() == ITEMS_PER_PAGE_MAX || items.len() < rows.len();
    let next = if has_more { items.last().map(|last| last.item.clone()) } else { None };
    Ok(v1::ListItemsResponse { items, next, is_unconfirmed: None })
}

/// Returns the definition of a named row.
pub fn read_named_row(reader: &StateReader, name: &str) -> Result<Option<v1::Row>, StoreError> {
    Ok(read_row::<NamedRowRecord>(reader, &CatalogKey::NamedRow(name).to_bytes())?
        .and_then(|row| row.definition))
}

/// Returns the definitions of all named rows.
pub fn list_named_rows(reader: &StateReader) -> Result<Vec<v1::Row>, StoreError> {
    let rows = reader.scan_prefix(&CatalogKey::NamedRow("").to_bytes(), None, usize::MAX)?;
    Ok(rows
        .into_iter()
        .filter_map(|row| NamedRowRecord::decode(row.value).ok()?.definition)
        .collect())
}
