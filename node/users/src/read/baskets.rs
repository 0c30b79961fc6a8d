//! Opens the baskets of a group.

use std::collections::BTreeMap;

use bailiwick_proto::store::{BasketKeyRow, BasketLine, BasketRow, JointBuyers};

use super::{GroupCount, GroupCounts, RowReader, UserReadError, read_lineage, scan_all};
use crate::rows::row_cipher::{RowCipher, decode_row};
use crate::rows::schema::{UsersRowKind, kind_key_to_kinds, pair_key_to_items};

/// One aggregate order.
#[derive(PartialEq)]
pub(super) struct CountedBasket {
    pub(super) lines: Box<[BasketLine]>,
    pub(super) line_count: u32,
    pub(super) order_day: u32,
    /// The day of the salt that told its buyer from others.
    pub(super) counted_day: u32,
    pub(super) buyer: BasketBuyer,
}

/// The way in which the buyer of a basket counts towards a floor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BasketBuyer {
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
        let Some((counted_day, _)) = UsersRowKind::Basket.read_day_part(&at) else { continue };
        let Some(key) = keys.get(&counted_day) else { continue };
        let Ok(row) = cipher.open_row::<BasketRow>(key, &at, &value) else { continue };
        for JointBuyers { key, people } in &row.joint_buyers {
            let count = GroupCount { joint_users: *people, ..GroupCount::default() };
            counts.pairs.extend(pair_key_to_items(key).map(|items| (items, count)));
            counts.kinds.extend(kind_key_to_kinds(key).map(|kinds| (kinds, count)));
        }
        let buyer = match row.divisions {
            _ if row.lacks_customer => BasketBuyer::Unproven,
            own if own == divisions => BasketBuyer::Current,
            0 => BasketBuyer::Former,
            _ => BasketBuyer::Unproven,
        };
        let BasketRow { lines, line_count, order_day, .. } = row;
        counts.baskets.push(CountedBasket {
            lines: lines.into(),
            line_count,
            order_day,
            counted_day,
            buyer,
        });
    }
    Ok(())
}
