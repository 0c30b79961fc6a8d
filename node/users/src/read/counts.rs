//! The counts that a group hands to the builder of its domain's lists. They name items, and no users.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::CounterRow;

use super::baskets::{CountedBasket, read_baskets};
use super::{RowReader, UserReadError, scan_all};
use crate::rows::row_cipher::{RowCipher, decode_row};
use crate::rows::schema::{
    UsersRowKind, counter_key_to_item, kind_key_to_kinds, pair_key_to_items,
};

/// The counter of an item or a pair in one group.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct GroupCount {
    /// The number of users who are proven to be different.
    pub users: u32,
    /// The users with linked events.
    pub linked_users: u32,
    /// The most different buyers in one import. Only a domain's first group knows them.
    pub joint_users: u32,
    /// The users of aggregate events who are proven to be different.
    pub unlinked_users: u32,
    /// The same for the time before the group was divided. They may be the same people.
    pub former_users: u32,
    /// The number of events, halved every 30 days.
    pub weight: f32,
    /// The number of aggregate events, halved for each day before `recent_day`.
    pub recent: f32,
    /// The start of the day of the newest aggregate event.
    pub recent_day: UnixMillis,
}

/// All counters and baskets of one group.
#[derive(PartialEq)]
pub struct GroupCounts {
    /// The counters of items.
    pub items: Vec<(ItemId, GroupCount)>,
    /// The counters of pairs from before log version 14, and the joint buyers of each later import.
    pub pairs: Vec<([ItemId; 2], GroupCount)>,
    /// The same for kinds and pairs of kinds.
    pub kinds: Vec<(Vec<u64>, GroupCount)>,
    /// The aggregate orders, by the day of their counting. Only their sums leave this crate.
    pub(super) baskets: Vec<CountedBasket>,
}

/// Reads all counters of a group. Blocks on the disk.
pub fn read_counts(reader: &RowReader, cipher: &RowCipher) -> Result<GroupCounts, UserReadError> {
    let mut counts = GroupCounts {
        items: read_counters(reader, UsersRowKind::Counter, counter_key_to_item)?,
        pairs: read_counters(reader, UsersRowKind::Pair, pair_key_to_items)?,
        kinds: read_counters(reader, UsersRowKind::KindCounter, kind_key_to_kinds)?,
        baskets: Vec::new(),
    };
    read_baskets(reader, cipher, &mut counts)?;
    Ok(counts)
}

fn read_counters<K>(
    reader: &RowReader,
    kind: UsersRowKind,
    parse_key: fn(&[u8]) -> Option<K>,
) -> Result<Vec<(K, GroupCount)>, UserReadError> {
    let mut counters = Vec::new();
    for (key, value) in scan_all(reader, &kind.prefix())? {
        let Ok(row) = decode_row::<CounterRow>(&value) else { continue };
        let count = GroupCount {
            users: row.people.max(row.day_best),
            linked_users: row.people,
            joint_users: row.joint_people,
            unlinked_users: row.day_best,
            former_users: row.former_best,
            weight: row.weight as f32,
            recent: row.recent as f32,
            recent_day: UnixMillis(i64::from(row.recent_day) * DAY_MS),
        };
        counters.extend(parse_key(&key).map(|key| (key, count)));
    }
    Ok(counters)
}
