//! The domains' keys in the catalog, and their move out of the rows of SKUs.
//!
//! Before log version 13, a domain's key has the row of the SKU with the domain's name. Only its value tells it from a
//! SKU, and such a SKU overwrites it. All replicas must keep to that while one of them may run release 0.3. The first
//! command of version 13 moves the keys. A domain whose key was overwritten gets it back with its next command. Each
//! replica has compared that command's key with its `trust.toml`.

use bailiwick_proto::store::SkuOwnerRow;
use bailiwick_raft::store::machine::{KeyValue, StateView};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::key::CatalogKey;
use super::rows::FORMAT;
use crate::proofs::DomainKeyRow;

const ROWS_PER_PAGE: usize = 4096;

/// The places of a domain's key: from log version 13 on, and before.
pub(crate) const KEY_ROWS: [DomainKeyRow; 2] = [own_row, former_row];

fn own_row(domain: &str) -> Vec<u8> {
    CatalogKey::DomainKey(domain).to_bytes()
}

fn former_row(domain: &str) -> Vec<u8> {
    CatalogKey::SkuOwner(domain).to_bytes()
}

/// Returns the item in the row of a SKU. `None` if the row holds a domain's key.
pub(super) fn decode_sku_owner(value: &[u8]) -> Option<String> {
    let row = SkuOwnerRow::decode(value).ok()?;
    // The decoder skips unknown fields, so it accepts some keys.
    (row.format == FORMAT && row.encoded_len() == value.len()).then_some(row.item)
}

/// Returns the domain whose key a row holds, in a state of any log version.
pub(crate) fn find_key_domain(row: &KeyValue) -> Option<&str> {
    match CatalogKey::from_bytes(&row.key)? {
        CatalogKey::DomainKey(domain) => Some(domain),
        CatalogKey::SkuOwner(name) if decode_sku_owner(&row.value).is_none() => Some(name),
        _ => None,
    }
}

/// Moves the keys if the log's version asks for it. Returns their place.
pub(super) fn settle_key_rows(log_version: LogVersion, view: &mut StateView<'_>) -> DomainKeyRow {
    // A leader could lower the log's version, so keys that have moved stay where they are.
    if !view.scan_prefix(&own_row(""), None, 1).is_empty() {
        return own_row;
    }
    if log_version < LogVersion::THIRTEENTH {
        return former_row;
    }
    let mut page = view.scan_prefix(&former_row(""), None, ROWS_PER_PAGE);
    while let Some(last) = page.last() {
        for row in &page {
            if let Some(domain) = find_key_domain(row)
                && view.put(&own_row(domain), row.value.clone()).is_ok()
            {
                view.delete(&row.key);
            }
        }
        page = view.scan_prefix(&former_row(""), Some(&last.key), ROWS_PER_PAGE);
    }
    own_row
}

#[cfg(test)]
mod tests {
    use bailiwick_ledger::SigningKey;
    use bailiwick_proto::store::DeleteItem;
    use bailiwick_proto::store::catalog_command::Change;
    use bailiwick_proto::v1;

    use super::*;
    use crate::catalog::testing::{CatalogReplica, test_item, test_signer};

    /// Its row as the owner of a SKU is as long as a key.
    const LONG_ID: &str = "an-id-of-twenty-eight-bytes-";

    fn item_with_skus(id: &str, skus: &[&str]) -> v1::Item {
        v1::Item { skus: skus.iter().map(|sku| (*sku).into()).collect(), ..test_item(id, &[]) }
    }

    fn is_obeyed(replica: &mut CatalogReplica, domain: &str, key_byte: u8) -> bool {
        replica.signer = test_signer(domain, key_byte);
        replica.apply(Change::DeleteItem(DeleteItem { item: "none".into() })).refused.is_empty()
    }

    /// Returns the rows that the audit of a snapshot compares with `trust.toml`.
    fn list_domain_keys(replica: &CatalogReplica) -> Vec<(String, Vec<u8>)> {
        let rows = replica.group.reader().scan_prefix(&[], None, usize::MAX).unwrap();
        rows.iter()
            .filter_map(|row| Some((find_key_domain(row)?.into(), row.value.to_vec())))
            .collect()
    }

    fn true_key(domain: &str, key_byte: u8) -> (String, Vec<u8>) {
        (domain.into(), SigningKey::from_seed(&[key_byte; 32]).public_key().0.into())
    }

    #[test]
    fn a_sku_may_have_the_name_of_a_domain() {
        let mut replica = CatalogReplica::new();
        replica.put_items([item_with_skus("plug", &["eu", "us"])]);
        assert!(is_obeyed(&mut replica, "us", 2) && is_obeyed(&mut replica, "eu", 1));
        assert_eq!(replica.read_item("eu")["item"], "plug");
        replica.delete_item("plug");
        assert_eq!(list_domain_keys(&replica), [true_key("eu", 1), true_key("us", 2)]);
    }

    #[test]
    fn an_upgrade_keeps_all_skus_and_heals_the_key_that_one_overwrote() {
        let mut replica = CatalogReplica::new();
        replica.log_version = LogVersion::ELEVENTH;
        assert!(is_obeyed(&mut replica, "us", 2) && is_obeyed(&mut replica, "eu", 1));
        // They fill more than one page, and sort before the key of `us`.
        let boots = (0..=ROWS_PER_PAGE / 64).map(|boot| {
            let skus = (0..64).map(|size| format!("boot-{boot}-{size}")).collect();
            v1::Item { skus, ..test_item(&format!("boot-{boot}"), &[]) }
        });
        replica.put_items(boots.chain([item_with_skus(LONG_ID, &["eu"])]));
        assert!(!is_obeyed(&mut replica, "eu", 1), "a replica of 0.3 refuses it too");
        assert_eq!(list_domain_keys(&replica), [true_key("us", 2)]);
        assert!(replica.read_item("us").is_null());

        replica.log_version = LogVersion::THIRTEENTH;
        assert!(is_obeyed(&mut replica, "eu", 1));
        assert!(!is_obeyed(&mut replica, "us", 3), "the moved key still counts");
        replica.signer = test_signer("us", 2);
        replica.put_items([item_with_skus("flag", &["us"])]);
        assert_eq!(list_domain_keys(&replica), [true_key("eu", 1), true_key("us", 2)]);
        for (sku, item) in [("eu", LONG_ID), ("us", "flag"), ("boot-7-41", "boot-7")] {
            assert_eq!(replica.read_item(sku)["item"], item);
        }
    }

    #[test]
    fn a_leader_that_lowers_the_log_version_moves_no_key_back() {
        let mut replica = CatalogReplica::new();
        assert!(is_obeyed(&mut replica, "eu", 1));
        replica.log_version = LogVersion::FIRST;
        assert!(!is_obeyed(&mut replica, "eu", 2) && is_obeyed(&mut replica, "eu", 1));
    }
}
