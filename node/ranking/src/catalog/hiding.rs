//! Hide, which keeps an item out of all recommendations whatever a feed says.
//!
//! Before [`LogVersion::HIDDEN_ITEMS`](bailiwick_raft::types::LogVersion::HIDDEN_ITEMS), a hidden item is one that ends at
//! [`HIDING_DATE`]. From then on, a command moves that date into a field of its own.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::StoredItem;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;

use super::key::CatalogKey;
use super::read::read_row;

/// The first moment of the year 2000.
pub(super) const HIDING_DATE: UnixMillis = UnixMillis(946_684_800_000);

/// Moves Hide from an item's date into its field.
pub(super) fn date_to_field(mut item: StoredItem) -> StoredItem {
    if item.expires_ms == HIDING_DATE.0 {
        item.expires_ms = 0;
        item.is_withheld = true;
    }
    item
}

/// Rewrites a change for a log that has only the date. The change then keeps that date, unless it names `hidden`.
///
/// # Errors
/// A [`StoreError`] if the rows can't be read.
pub fn hide_by_date(change: &mut Change, reader: &StateReader) -> Result<(), StoreError> {
    let is_hidden = |id: &str| {
        let stored = read_row::<StoredItem>(reader, &CatalogKey::Item(id).to_bytes());
        stored.map(|stored| stored.is_some_and(|stored| stored.expires_ms == HIDING_DATE.0))
    };
    match change {
        Change::PutItems(put) => {
            for item in &mut put.items {
                if std::mem::take(&mut item.is_withheld) || is_hidden(&item.item)? {
                    item.expires_ms = HIDING_DATE.0;
                }
            }
        }
        Change::PatchItems(change) => {
            for patch in &mut change.patches {
                let Some(values) = &mut patch.values else { continue };
                let names_hidden = patch.fields.iter().any(|field| field == "hidden");
                patch.fields.retain(|field| field != "hidden");
                if std::mem::take(&mut values.is_withheld) {
                    values.expires_ms = HIDING_DATE.0;
                    patch.fields.push("expires_at".to_owned());
                } else if is_hidden(&values.item)? {
                    patch.fields.retain(|field| field != "expires_at");
                    patch.fields.extend(names_hidden.then(|| "expires_at".to_owned()));
                }
            }
        }
        _ => {}
    }
    Ok(())
}
