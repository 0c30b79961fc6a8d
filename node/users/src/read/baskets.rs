//! Opens the newest baskets of a group, up to a bound.

use std::collections::BTreeMap;
use std::ops::Bound;

use bailiwick_proto::store::{BasketKeyRecord, BasketLine, BasketRecord, JointBuyers};
use bailiwick_raft::store::machine::KeyValue;
use bytes::Bytes;

use super::{
    CountScope, GroupCount, GroupCounts, RECORDS_PER_PAGE, RecordReader, UserReadError,
    prefix_to_end, read_lineage, scan_all,
};
use crate::crypto::DataKey;
use crate::records::counters::set_users_aside;
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::schema::UsersRecordKind;

/// The bytes of the hash in a basket's key.
const HASH_BYTES: usize = 16;
/// Each scan goes back this many times as far as the one before. A node without the group fetches once for each.
const SCAN_GROWTH: usize = 4;

/// One aggregate order.
#[derive(PartialEq)]
pub(crate) struct CountedBasket {
    pub(crate) lines: Box<[BasketLine]>,
    pub(crate) line_count: u32,
    pub(crate) order_day: u32,
    /// The day of the salt that told its buyer from others.
    pub(crate) counted_day: u32,
    pub(crate) buyer: BasketBuyer,
    /// True if a browser has stated it.
    pub(crate) is_unconfirmed: bool,
}

/// The way in which the buyer of a basket counts towards a floor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BasketBuyer {
    /// The buyer is of this group, and so of no other.
    Current,
    /// The buyer came before the group's first division, and may be of another group now.
    Former,
    /// The order has no customer, or came between two divisions.
    Unproven,
}

/// The records with the highest keys, which are those of the last days. Within a day, keys are in a random order.
#[derive(Default)]
struct NewestBaskets {
    rows: BTreeMap<Bytes, BasketRecord>,
    line_count: usize,
    is_full: bool,
}

impl NewestBaskets {
    fn add_row(&mut self, at: Bytes, row: BasketRecord, lines_max: usize) {
        self.line_count += count_lines(&row);
        self.rows.insert(at, row);
        while self.line_count > lines_max
            && let Some((_, oldest)) = self.rows.pop_first()
        {
            self.line_count -= count_lines(&oldest);
            self.is_full = true;
        }
    }
}

fn count_lines(row: &BasketRecord) -> usize {
    row.lines.len() + row.joint_buyers.len() + row.counters.len()
}

fn read_basket_keys(
    reader: &RecordReader,
    cipher: &RecordCipher,
) -> Result<BTreeMap<u32, DataKey>, UserReadError> {
    let mut keys = BTreeMap::new();
    for (at, value) in scan_all(reader, &UsersRecordKind::BasketKey.prefix())? {
        let Some((day, _)) = UsersRecordKind::BasketKey.read_day_part(&at) else { continue };
        let unwrap =
            |row: BasketKeyRecord| cipher.unwrap_basket_key(day, &row.key.unwrap_or_default());
        match decode_record(&value).and_then(unwrap) {
            Ok(key) => keys.extend([(day, key)]),
            Err(error) => tracing::warn!(%error, "the lists lack one day's aggregate orders"),
        }
    }
    Ok(keys)
}

fn open_basket(
    cipher: &RecordCipher,
    keys: &BTreeMap<u32, DataKey>,
    KeyValue { key: at, value }: &KeyValue,
) -> Option<BasketRecord> {
    let (counted_day, name) = UsersRecordKind::Basket.read_day_part(at)?;
    let key_day = name.get(HASH_BYTES..).and_then(|rest| rest.try_into().ok());
    let key = keys.get(&key_day.map_or(counted_day, u32::from_be_bytes))?;
    cipher.open_record(key, at, value).ok()
}

/// Goes back in time until the shop's baskets have `lines_max` lines. Those of browsers have a bound of their own, so
/// that no visitor can displace an order of the shop.
fn read_newest_baskets(
    reader: &RecordReader,
    cipher: &RecordCipher,
    lines_max: usize,
) -> Result<impl Iterator<Item = (Bytes, BasketRecord)>, UserReadError> {
    let keys = read_basket_keys(reader, cipher)?;
    let prefix = UsersRecordKind::Basket.prefix();
    let mut of_shop = NewestBaskets::default();
    let mut of_browsers = NewestBaskets::default();
    let mut end = prefix_to_end(&prefix);
    let mut days_back = 1;
    while end != prefix && !of_shop.is_full {
        let first_day = keys.keys().nth_back(days_back);
        let start =
            first_day.map_or(prefix.clone(), |day| UsersRecordKind::Basket.day_key(*day, &[]));
        // No record has the key of a whole day.
        let mut after = Some(Bytes::from(start.clone()));
        while let Some(from) = after {
            let range = (Bound::Excluded(&*from), Bound::Excluded(&*end));
            let page = reader.scan_range(range, RECORDS_PER_PAGE)?;
            after = page.get(RECORDS_PER_PAGE - 1).map(|last| last.key.clone());
            for sealed in page {
                let Some(row) = open_basket(cipher, &keys, &sealed) else { continue };
                let newest = if row.is_unconfirmed { &mut of_browsers } else { &mut of_shop };
                newest.add_row(sealed.key, row, lines_max);
            }
        }
        end = start;
        days_back *= SCAN_GROWTH;
    }
    Ok(of_shop.rows.into_iter().chain(of_browsers.rows))
}

/// Adds the newest baskets and joint buyers of a group to its counts. An older or damaged record is left out, which only
/// lowers counts.
pub(super) fn read_baskets(
    reader: &RecordReader,
    cipher: &RecordCipher,
    lines_max: usize,
    scope: CountScope,
    counts: &mut GroupCounts,
) -> Result<(), UserReadError> {
    let divisions = read_lineage(reader)?.map_or(0, |row| row.former_groups.len() as u32);
    for (at, row) in read_newest_baskets(reader, cipher, lines_max)? {
        let Some((counted_day, _)) = UsersRecordKind::Basket.read_day_part(&at) else { continue };
        for JointBuyers { key, people } in &row.joint_buyers {
            let count = GroupCount { joint_users: *people, ..GroupCount::default() };
            counts.add_order_counter(key, count);
        }
        if scope == CountScope::Shareable && !row.is_shareable {
            continue;
        }
        for former in row.counters {
            let mut counter = former.row.unwrap_or_default();
            if row.divisions != divisions {
                set_users_aside(&mut counter, row.divisions == 0);
            }
            counts.add_order_counter(&former.key, GroupCount::from_record(&counter));
        }
        let buyer = match row.divisions {
            _ if row.lacks_customer => BasketBuyer::Unproven,
            own if own == divisions => BasketBuyer::Current,
            0 => BasketBuyer::Former,
            _ => BasketBuyer::Unproven,
        };
        let BasketRecord { lines, line_count, order_day, is_unconfirmed, .. } = row;
        counts.baskets.push(CountedBasket {
            lines: lines.into(),
            line_count,
            order_day,
            counted_day,
            buyer,
            is_unconfirmed,
        });
    }
    Ok(())
}
