//! The domains' keys in the catalog, and their move out of the rows of SKUs.
//!
//! Before log version 13, a domain's key has the row of the SKU with the domain's name. Only its value tells it from a
//! SKU, and such a SKU overwrites it. All replicas must keep to that while one of them may run release 0.3. The first
//! command of version 13 moves the keys. A domain whose key was overwritten gets it back with its next command. Each
//! replica has compared that command's key with its `trust.toml`.

use bailiwick_proto::store::SkuOwnerRecord;
use bailiwick_raft::store::machine::{KeyValue, StateView};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::key::CatalogKey;
use super::records::FORMAT;

/// The function that names the row of a domain's key.
type DomainKeyRecord = fn(&str) -> Vec<u8>;

/// The rows that the move of the keys reads at a time.
pub const RECORDS_PER_PAGE: usize = 4096;

/// The places of a domain's key: from log version 13 on, and before.
pub const KEY_ROWS: [DomainKeyRecord; 2] = [own_row, former_row];

fn own_row(domain: &str) -> Vec<u8> {
    CatalogKey::DomainKey(domain).to_bytes()
}

fn former_row(domain: &str) -> Vec<u8> {
    CatalogKey::SkuOwner(domain).to_bytes()
}

/// Returns the item in the row of a SKU. `None` if the row holds a domain's key.
pub(super) fn decode_sku_owner(value: &[u8]) -> Option<String> {
    let row = SkuOwnerRecord::decode(value).ok()?;
    // The decoder skips unknown fields, so it accepts some keys.
    (row.format == FORMAT && row.encoded_len() == value.len()).then_some(row.item)
}

/// Returns the domain whose key a row holds, in a state of any log version.
pub fn find_key_domain(row: &KeyValue) -> Option<&str> {
    match CatalogKey::from_bytes(&row.key)? {
        CatalogKey::DomainKey(domain) => Some(domain),
        CatalogKey::SkuOwner(name) if decode_sku_owner(&row.value).is_none() => Some(name),
        _ => None,
    }
}

/// Moves the keys if the log's version asks for it. Returns their place.
pub fn settle_key_rows(log_version: LogVersion, view: &mut StateView<'_>) -> DomainKeyRecord {
    // A leader could lower the log's version, so keys that have moved stay where they are.
    if !view.scan_prefix(&own_row(""), None, 1).is_empty() {
        return own_row;
    }
    if log_version < LogVersion::DOMAIN_KEY_ROWS {
        return former_row;
    }
    let mut page = view.scan_prefix(&former_row(""), None, RECORDS_PER_PAGE);
    while let Some(last) = page.last() {
        for row in &page {
            if let Some(domain) = find_key_domain(row)
                && view.put(&own_row(domain), row.value.clone()).is_ok()
            {
                view.delete(&row.key);
            }
        }
        page = view.scan_prefix(&former_row(""), Some(&last.key), RECORDS_PER_PAGE);
    }
    own_row
}
