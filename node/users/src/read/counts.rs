//! The counts that a group hands to the builder of its domain's lists. They name items, and no users.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::limits::EVENTS_MAX;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::CounterRecord;

use super::baskets::{CountedBasket, read_baskets};
use super::{RecordReader, UserReadError, scan_all};
use crate::records::counters::PlayWeighting;
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::schema::{
    SEALED_NAME_MARK, UsersRecordKind, kind_key_to_kinds, pair_key_to_items,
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
    /// The number of events, faded until `day`.
    pub weight: f32,
    /// The weight that plays have lost by their shares, faded until the same day.
    pub unplayed: f32,
    /// The day of the newest event, counted from 1970.
    pub day: i64,
    /// The number of aggregate events, halved for each day before `recent_day`.
    pub recent: f32,
    /// The start of the day of the newest aggregate event.
    pub recent_day: UnixMillis,
}

/// The events that counts include.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CountScope {
    All,
    /// Only the aggregate events that may go to other domains. A counter's linked users may be visitors, whose pack was
    /// not checked before release 0.7. So a shared release takes its linked users from the residents' histories.
    Shareable,
}

/// All counters of one group, and its newest baskets.
#[derive(PartialEq, Default)]
pub struct GroupCounts {
    /// The counters of items.
    pub items: Vec<(ItemId, GroupCount)>,
    /// The same without the events that only a browser has stated.
    pub confirmed_items: Vec<(ItemId, GroupCount)>,
    /// The counters of pairs from before log version 14, and the joint buyers of each later import.
    pub(crate) pairs: Vec<([ItemId; 2], GroupCount)>,
    /// The same for kinds and pairs of kinds.
    pub(crate) kinds: Vec<(Vec<u64>, GroupCount)>,
    /// The aggregate orders of the shop and then of browsers, each by the day of their counting. Rankings read only
    /// their sums.
    pub(crate) baskets: Vec<CountedBasket>,
}

impl GroupCount {
    pub(super) fn from_record(row: &CounterRecord) -> Self {
        Self {
            users: row.people.max(row.day_best),
            linked_users: row.people,
            joint_users: row.joint_people,
            unlinked_users: row.day_best,
            former_users: row.former_best,
            weight: row.weight as f32,
            unplayed: 0.0,
            day: row.at_ms.div_euclid(DAY_MS),
            recent: row.recent as f32,
            recent_day: UnixMillis(i64::from(row.recent_day) * DAY_MS),
        }
    }
}

impl GroupCounts {
    /// The most lines of aggregate orders that a domain's lists learn from. Browsers may state as many again.
    pub const BASKET_LINES_MAX: usize = 1_000_000;

    /// Reads all counters of a group, and its newest baskets. Blocks on the disk.
    pub fn read(
        reader: &RecordReader,
        cipher: &RecordCipher,
        weighting: PlayWeighting,
        basket_lines_max: usize,
        scope: CountScope,
    ) -> Result<Self, UserReadError> {
        let mut counts = Self::default();
        // Sealed records come first, so that a counter which is sealed meanwhile does not count twice.
        read_baskets(reader, cipher, basket_lines_max, scope, &mut counts)?;
        for kind in [UsersRecordKind::Counter, UsersRecordKind::Pair, UsersRecordKind::KindCounter]
        {
            for (key, value) in scan_all(reader, &kind.prefix())? {
                let Ok(mut row) = decode_record::<CounterRecord>(&value) else { continue };
                if scope == CountScope::Shareable {
                    let part = row.shareable.unwrap_or_default();
                    row = CounterRecord { joint_people: row.joint_people, ..*part };
                }
                let weigh = |row: &CounterRecord| GroupCount {
                    weight: weighting.weigh_counter(row) as f32,
                    unplayed: (row.weight - weighting.weigh_counter(row)) as f32,
                    ..GroupCount::from_record(row)
                };
                let count = weigh(&row);
                if let Some(item) = cipher.open_counter_key(&key) {
                    let confirmed = row.confirmed.as_deref().map_or(count, weigh);
                    counts.confirmed_items.push((
                        item.clone(),
                        GroupCount { joint_users: count.joint_users, ..confirmed },
                    ));
                    counts.items.push((item, count));
                } else {
                    counts.add_order_counter(&key, count);
                }
            }
        }
        Ok(counts)
    }

    /// Adds the counter of a pair or of kinds.
    pub(super) fn add_order_counter(&mut self, key: &[u8], count: GroupCount) {
        self.pairs.extend(pair_key_to_items(key).map(|items| (items, count)));
        self.kinds.extend(kind_key_to_kinds(key).map(|kinds| (kinds, count)));
    }
}

/// Reads the counts of a group that shares the bound on baskets with no other. Blocks on the disk.
pub fn read_counts(
    reader: &RecordReader,
    cipher: &RecordCipher,
    weighting: PlayWeighting,
) -> Result<GroupCounts, UserReadError> {
    GroupCounts::read(reader, cipher, weighting, GroupCounts::BASKET_LINES_MAX, CountScope::All)
}

/// Lists the next keys of counters that name their items or kinds in plain text. The list is empty at the end.
pub fn list_plain_counters(
    reader: &RecordReader,
    after: &[u8],
) -> Result<Vec<Vec<u8>>, UserReadError> {
    // These stand in the order of their keys.
    for kind in [UsersRecordKind::KindCounter, UsersRecordKind::Counter, UsersRecordKind::Pair] {
        let prefix = kind.prefix();
        if after > prefix.as_slice() && !after.starts_with(&prefix) {
            continue;
        }
        let start = match kind {
            UsersRecordKind::Counter => kind.named_key([SEALED_NAME_MARK + 1]),
            _ => kind.prefix(),
        };
        let rows = reader.scan_prefix(&prefix, Some(after.max(&start)), EVENTS_MAX)?;
        if !rows.is_empty() {
            return Ok(rows.into_iter().map(|row| row.key.into()).collect());
        }
    }
    Ok(Vec::new())
}
