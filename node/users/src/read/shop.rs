//! Reads the domain's shop.

use std::sync::Arc;

use bailiwick_core::hash::sha256_of;
use bailiwick_proto::store::ShopRecord;
use bailiwick_proto::v1;
use prost::Message as _;

use super::{RecordReader, UserReadError, scan_all};
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, shop_history_key};

/// A shop as it was read. It is empty while the domain has none.
#[derive(Clone, Default)]
pub struct StoredShop {
    pub shop: Arc<v1::Shop>,
    sha256: [u8; 32],
}

/// Reads the shop. If it equals `cached`, that takes one small record.
pub fn read_shop(
    reader: &RecordReader,
    cached: Option<&StoredShop>,
) -> Result<StoredShop, UserReadError> {
    let prefix = UsersRecordKind::Shop.prefix();
    let Some(first) = reader.get(&prefix)? else { return Ok(StoredShop::default()) };
    let first: ShopRecord = decode_record(&first)?;
    if let Some(cached) = cached.filter(|cached| first.sha256 == cached.sha256) {
        return Ok(cached.clone());
    }
    let mut shop = first.part.unwrap_or_default();
    for (_, value) in scan_all(reader, &prefix)? {
        shop.texts.extend(decode_record::<ShopRecord>(&value)?.part.unwrap_or_default().texts);
    }
    // A change during the scan gives another hash than the stored one, so the next read repeats the scan.
    Ok(StoredShop { sha256: sha256_of(&shop.encode_to_vec()), shop: Arc::new(shop) })
}

/// Reads who changed the shop, and when.
pub fn read_shop_history(reader: &RecordReader) -> Result<v1::ShopHistory, UserReadError> {
    let Some(row) = reader.get(&shop_history_key())? else { return Ok(Default::default()) };
    Ok(decode_record::<ShopRecord>(&row)?.part.and_then(|part| part.history).unwrap_or_default())
}
