//! Opens the baskets of a group.

use std::collections::BTreeMap;

use bailiwick_proto::store::{BasketKeyRow, BasketLine, BasketRow, JointBuyers};

use super::{GroupCount, GroupCounts, RowReader, UserReadError, read_lineage, scan_all};
use crate::rows::counters::set_users_aside;
use crate::rows::row_cipher::{RowCipher, decode_row};
use crate::rows::schema::UsersRowKind;

/// The bytes of the hash in a basket's key.
const HASH_BYTES: usize = 16;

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

/// Adds the baskets and the joint buyers of a group to its counts. A damaged row is left out, which only lowers counts.
pub(super) fn read_baskets(
    reader: &RowReader,
    cipher: &RowCipher,
    counts: &mut GroupCounts,
) -> Result<(), UserReadError> {
    let divisions = read_lineage(reader)?.map_or(0, |row| row.former_groups.len() as u32);
    // One scan for all days lets a node without the group fetch ahead.
    let rows = scan_all(reader, &UsersRowKind::Basket.prefix())?;
    let mut keys = BTreeMap::new();
    for (at, value) in scan_all(reader, &UsersRowKind::BasketKey.prefix())? {
        let Some((day, _)) = UsersRowKind::BasketKey.read_day_part(&at) else { continue };
        let unwrap =
            |row: BasketKeyRow| cipher.unwrap_basket_key(day, &row.key.unwrap_or_default());
        match decode_row(&value).and_then(unwrap) {
            Ok(key) => keys.extend([(day, key)]),
            Err(error) => tracing::warn!(%error, "the lists lack one day's aggregate orders"),
        }
    }
    for (at, value) in rows {
        let Some((counted_day, name)) = UsersRowKind::Basket.read_day_part(&at) else { continue };
        let key_day = name.get(HASH_BYTES..).and_then(|rest| rest.try_into().ok());
        let Some(key) = keys.get(&key_day.map_or(counted_day, u32::from_be_bytes)) else {
            continue;
        };
        let Ok(row) = cipher.open_row::<BasketRow>(key, &at, &value) else { continue };
        for JointBuyers { key, people } in &row.joint_buyers {
            let count = GroupCount { joint_users: *people, ..GroupCount::default() };
            counts.add_order_counter(key, count);
        }
        for former in row.counters {
            let mut counter = former.row.unwrap_or_default();
            if row.divisions != divisions {
                set_users_aside(&mut counter, row.divisions == 0);
            }
            counts.add_order_counter(&former.key, GroupCount::from_row(&counter));
        }
        let buyer = match row.divisions {
            _ if row.lacks_customer => BasketBuyer::Unproven,
            own if own == divisions => BasketBuyer::Current,
            0 => BasketBuyer::Former,
            _ => BasketBuyer::Unproven,
        };
        let BasketRow { lines, line_count, order_day, is_unconfirmed, .. } = row;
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
