//! The schema of a users group: all kinds of records.

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::ItemId;
use bailiwick_core::report::day_to_month;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{
    CaseRecord, CensusRecord, CounterRecord, ErasureRecord, Expire, ExposureLabel, LogHeadRecord,
    OrderMarkRecord, OutboxRecord, RevenueRecord, TallyRecord, TestStateRecord, TombstoneRecord,
};
use prost::Message as _;

use super::record_cipher::decode_record;
use super::tombstone::find_written_at;
use crate::crypto::{DEFAULT_TENANT, UserKey};

/// The version of the group's commands and records.
pub const FORMAT: u32 = 1;
/// The most bytes of a message in a record. The rest of the record's limit is for sealing.
pub const RECORD_BYTES_MAX: usize = 60 << 10;
/// The number of parts that a user's blocked items are divided into, so that each part fits a record. A keyed hash
/// of the item chooses the part.
pub const BLOCK_PARTS: u8 = 32;
/// The first byte of a sealed id in a counter's key. No plain id has it, so sealed counters sort first.
pub(crate) const SEALED_NAME_MARK: u8 = 0;
/// The deduplication hash of an old order stays this long, so that an import that broke off can go on.
pub const ORDER_HASH_DAYS_MIN: u32 = 7;

/// The kinds of record, identified by the first byte of the key. The tenant follows (4 bytes). In a user's records,
/// the user's key comes next (32 bytes).
///
/// `*` marks values that are sealed under the user's data key. An id is a hash keyed with that data key.
///
/// From log version 10 on, the head holds `Consent`, `Facts`, `Profile` and `ItemUser`, and buckets hold the events.
/// A user's next command converts the earlier records, or the scan does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum UsersRecordKind {
    /// user -> `KeyRecord`: the wrapped data key, and the head*.
    Key = b'k',
    /// user -> `ConsentRecord`*
    Consent = b'c',
    /// user -> `FactsRecord`*: the facts that decide whether training may use the user's data.
    Facts = b'a',
    /// user -> `InterestsRecord`*
    Interests = b'i',
    /// user -> `ProfileRecord`*
    Profile = b'p',
    /// user -> `LongProfileRecord`*: the profile of a user with many items. The head has the newest changes.
    LongProfile = b'H',
    /// user, part -> `BlocksRecord`*
    Blocks = b'b',
    /// user -> `SlicesRecord`*
    Slices = b'v',
    /// user, id of an event -> `EventRecord`*
    Event = b'e',
    /// user, upper bound of the events' ids -> `BucketRecord`*
    Bucket = b'u',
    /// user, id of an item -> empty: the user is counted for the item.
    ItemUser = b'f',
    /// item -> `CounterRecord`, in plain text: it counts users and names none. From log version 14 on, the item is sealed.
    Counter = b'n',
    /// item, 0, item -> `CounterRecord`, in plain text: it counts the users who bought both in one aggregate order.
    /// From log version 14 on, baskets take its place, and that of `KindCounter`.
    Pair = b'o',
    /// day -> `BasketKeyRecord`: the wrapped key of the baskets that were counted that day.
    BasketKey = b'D',
    /// day, hash keyed with the day's salt -> `BasketRecord`, sealed under that day's basket key. It names no user.
    /// A record of former counters stands under the day of their last count. The day of its key follows the hash.
    Basket = b'B',
    /// -> `SaltRecord`: the wrapped salt of the newest day with anonymous events.
    Salt = b's',
    /// day, deduplication hash -> empty. A deduplication hash keyed with the day's salt was seen that day. A
    /// deduplication hash keyed with a tombstone's key is the id of an event that was erased the day before. The
    /// deduplication hash of an order has an `OrderRecord`, and that of a buyer a `BuyerRecord`, both sealed under the salt.
    /// A hash that only a browser has brought has the value 1.
    DedupHash = b'm',
    /// user -> `TombstoneRecord`, in plain text: the user's erasure, reset and departure. Its refusals are sealed.
    Tombstone = b't',
    /// hash of a receipt's id -> `ErasureRecord`, in plain text: the progress of an erasure. It names no user.
    Erasure = b'r',
    /// user, hash of a message -> `OutboxRecord`, in plain text. A key of the domain seals the user's id and choices in it.
    Outbox = b'X',
    /// -> `ScanRecord`, in plain text.
    Scan = b'x',
    /// -> `DeparturesRecord`, in plain text. It names no user.
    Departures = b'd',
    /// user -> `MergedRecord`*
    Merged = b'j',
    /// day, `ListLabel` -> `TallyRecord`, in plain text: it counts lists and reactions, and names no user. The records of
    /// experiments have the day 0.
    Tally = b'y',
    /// user, id of a case -> `CaseRecord`, in plain text: staff had a request or a complaint of the user.
    Case = b'q',
    /// user, id of a case -> `ComplaintRecord`*
    Complaint = b'w',
    /// log, file -> `LogHeadRecord`, in plain text. Only a domain's first group has them.
    LogHead = b'h',
    /// day, `CensusLabel` -> `CensusRecord`, in plain text: it counts lists or answers, and names no user. Only a domain's
    /// first group has them.
    Census = b'z',
    /// number -> `OrderedStatement`, in plain text. Only a domain's first group has them.
    Statement = b'g',
    /// -> `HomeLearning`, in plain text. Only a domain's first group has it.
    Learning = b'l',
    /// language -> `ShopRecord`, in plain text. The record without a language has the shop's other fields, and the record
    /// `history` its last changes. Only a domain's first group has them.
    Shop = b'P',
    /// hash of a kind of items, or of two -> `CounterRecord`, in plain text: it counts the users of aggregate orders.
    KindCounter = b'K',
    /// keyed hash of an order's number and line -> `OrderMarkRecord`, in plain text. It names no user. Only a domain's first
    /// group has those of lines. Those of sales stand beside their revenue, and those of answers beside their tally.
    OrderHash = b'O',
    /// -> `OrderSpanRecord`, in plain text. Only a domain's first group has it.
    OrderSpan = b'S',
    /// day, `ListLabel` -> `RevenueRecord`, in plain text: it adds up purchases, and names no user.
    Revenue = b'R',
    /// -> `LineageRecord`, in plain text. Only groups that a restore has divided have it.
    Lineage = b'L',
    /// first day of a month, `ExposureLabel`, hash of a creator or an item -> `ExposureRecord`, in plain text. It names no
    /// user.
    Exposure = b'E',
    /// id of an A/B test -> `TestStateRecord`, in plain text. Only a domain's first group has them.
    TestState = b'T',
}

impl UsersRecordKind {
    /// All kinds.
    pub const ALL: [Self; 38] = [
        Self::Key,
        Self::Consent,
        Self::Facts,
        Self::Interests,
        Self::Profile,
        Self::LongProfile,
        Self::Blocks,
        Self::Slices,
        Self::Event,
        Self::Bucket,
        Self::ItemUser,
        Self::Counter,
        Self::Pair,
        Self::BasketKey,
        Self::Basket,
        Self::Salt,
        Self::DedupHash,
        Self::Tombstone,
        Self::Erasure,
        Self::Outbox,
        Self::Scan,
        Self::Departures,
        Self::Merged,
        Self::Tally,
        Self::Case,
        Self::Complaint,
        Self::LogHead,
        Self::Census,
        Self::Statement,
        Self::Learning,
        Self::Shop,
        Self::KindCounter,
        Self::OrderHash,
        Self::OrderSpan,
        Self::Revenue,
        Self::Lineage,
        Self::Exposure,
        Self::TestState,
    ];

    /// Returns whether records of this kind belong to a user and are deleted when the user is erased.
    pub fn is_erasable(self) -> bool {
        match self {
            Self::Key
            | Self::Consent
            | Self::Facts
            | Self::Interests
            | Self::Profile
            | Self::LongProfile
            | Self::Blocks
            | Self::Slices
            | Self::Event
            | Self::Bucket
            | Self::Merged
            | Self::Complaint
            | Self::ItemUser => true,
            Self::Counter
            | Self::Pair
            | Self::BasketKey
            | Self::Basket
            | Self::Salt
            | Self::DedupHash
            | Self::Tombstone
            | Self::Erasure
            | Self::Outbox
            | Self::Tally
            | Self::Case
            | Self::LogHead
            | Self::Census
            | Self::Statement
            | Self::Learning
            | Self::Shop
            | Self::KindCounter
            | Self::OrderHash
            | Self::OrderSpan
            | Self::Revenue
            | Self::Lineage
            | Self::Exposure
            | Self::TestState
            | Self::Departures
            | Self::Scan => false,
        }
    }

    /// Returns whether records of this kind are a `SealedRecord` under their user's data key.
    pub(crate) fn is_sealed_for_user(self) -> bool {
        self.is_erasable() && !matches!(self, Self::Key | Self::ItemUser)
    }

    /// Returns the kind of a record by its key.
    pub fn from_key(key: &[u8]) -> Option<Self> {
        let first = *key.first()?;
        Self::ALL.into_iter().find(|kind| *kind as u8 == first)
    }

    fn build_key(self, parts: &[&[u8]]) -> Vec<u8> {
        let mut key = Vec::with_capacity(64);
        key.push(self as u8);
        key.extend(DEFAULT_TENANT.to_be_bytes());
        for part in parts {
            key.extend_from_slice(part);
        }
        key
    }

    /// Returns the parts of a key of this kind. `None` for a key of another kind.
    pub(super) fn strip_prefix(self, key: &[u8]) -> Option<&[u8]> {
        key.strip_prefix(&[self as u8])?.strip_prefix(&DEFAULT_TENANT.to_be_bytes())
    }

    /// Returns the prefix of all records of this kind. For a kind with a single record, it is that record's key.
    pub fn prefix(self) -> Vec<u8> {
        self.build_key(&[])
    }

    /// Returns the key of a user's record of this kind, or the common prefix if there are several records.
    pub fn user_record_key(self, user: &UserKey) -> Vec<u8> {
        self.build_key(&[user.as_bytes()])
    }

    /// Returns the key of one of a user's records of this kind.
    pub fn user_part_key(self, user: &UserKey, part: &[u8]) -> Vec<u8> {
        self.build_key(&[user.as_bytes(), part])
    }

    /// Returns the user of a key of this kind, and the part that follows.
    pub(crate) fn read_user_part(self, key: &[u8]) -> Option<(UserKey, &[u8])> {
        // A sealed item id is long enough to pass for a user.
        if self == Self::Counter {
            return None;
        }
        let (user, part) = self.strip_prefix(key)?.split_first_chunk()?;
        Some((UserKey::from_bytes(*user), part))
    }

    /// Returns the key of one of a day's records. With an empty part, it is the prefix of them all.
    pub(crate) fn day_key(self, day: u32, part: &[u8]) -> Vec<u8> {
        self.build_key(&[&day.to_be_bytes(), part])
    }

    /// Returns the day of a key of this kind, and the part that follows.
    pub(crate) fn read_day_part(self, key: &[u8]) -> Option<(u32, &[u8])> {
        let (day, part) = self.strip_prefix(key)?.split_first_chunk()?;
        Some((u32::from_be_bytes(*day), part))
    }

    /// Returns the key of a record that has a name: an item, a file, a hash or a number.
    pub(crate) fn named_key(self, name: impl AsRef<[u8]>) -> Vec<u8> {
        self.build_key(&[name.as_ref()])
    }

    /// Returns the name in a key of this kind, if it is a text.
    pub(crate) fn read_name(self, key: &[u8]) -> Option<&str> {
        std::str::from_utf8(self.strip_prefix(key)?).ok()
    }
}

/// Returns the item of a counter's plain key.
pub(crate) fn counter_key_to_item(key: &[u8]) -> Option<ItemId> {
    ItemId::new(UsersRecordKind::Counter.read_name(key)?).ok()
}

/// Returns the key of a pair's counter. An id has no control characters, so a zero parts the two.
pub(crate) fn pair_key(one: &str, other: &str) -> Vec<u8> {
    UsersRecordKind::Pair.build_key(&[one.min(other).as_bytes(), &[0], one.max(other).as_bytes()])
}

/// Returns the items of a pair's key.
pub(crate) fn pair_key_to_items(key: &[u8]) -> Option<[ItemId; 2]> {
    let (one, other) = UsersRecordKind::Pair.read_name(key)?.split_once('\0')?;
    Some([ItemId::new(one).ok()?, ItemId::new(other).ok()?])
}

/// Returns the key of the counter of one kind of items, or of a pair of kinds.
pub(crate) fn kind_key(kinds: &[u64]) -> Vec<u8> {
    let mut parts: Vec<_> = kinds.iter().map(|kind| kind.to_be_bytes()).collect();
    parts.sort_unstable();
    UsersRecordKind::KindCounter.named_key(parts.as_flattened())
}

/// Returns the kinds of such a key.
pub(crate) fn kind_key_to_kinds(key: &[u8]) -> Option<Vec<u64>> {
    let (parts, _) = UsersRecordKind::KindCounter.strip_prefix(key)?.as_chunks();
    Some(parts.iter().copied().map(u64::from_be_bytes).collect())
}

/// A message that is the root of a record and carries its version.
pub(crate) trait VersionedRecord: prost::Message + Default {
    /// The name of the record in error messages.
    const WHAT: &'static str;
    /// Returns the version that the record was written with.
    fn format(&self) -> u32;
}

macro_rules! roots {
    ($($name:ident: $what:literal),* $(,)?) => {$(
        impl VersionedRecord for bailiwick_proto::store::$name {
            const WHAT: &'static str = $what;
            fn format(&self) -> u32 {
                self.format
            }
        }
    )*};
}
roots! {
    KeyRecord: "a key row",
    SealedRecord: "an encrypted record",
    ConsentRecord: "a consent row",
    FactsRecord: "a facts row",
    InterestsRecord: "an interests row",
    ProfileRecord: "a profile row",
    BlocksRecord: "a blocks row",
    SlicesRecord: "a slices row",
    EventRecord: "an event row",
    HeadRecord: "a head",
    LongProfileRecord: "a long profile",
    BucketRecord: "a bucket of events",
    ScanRecord: "the row of the scan",
    DeparturesRecord: "the row of departures",
    CounterRecord: "a counter row",
    OrderRecord: "an order's row",
    BasketKeyRecord: "the key of a day's baskets",
    BasketRecord: "a basket",
    BuyerRecord: "a buyer's orders",
    SaltRecord: "a salt row",
    TombstoneRecord: "a tombstone",
    ErasureRecord: "an erasure's row",
    OutboxRecord: "a row of the outbox",
    MergedRecord: "a row of merged users",
    TallyRecord: "a tally",
    CaseRecord: "a case",
    ComplaintRecord: "a complaint",
    LogHeadRecord: "the head of a log",
    CensusRecord: "a cell of the census",
    OrderedStatement: "a statement",
    HomeLearning: "the row of learning",
    ShopRecord: "a part of the shop",
    OrderMarkRecord: "the mark of an order",
    OrderSpanRecord: "the span of orders",
    RevenueRecord: "a cell of revenue",
    LineageRecord: "the row of the lineage",
    ExposureRecord: "a count of exposure",
    TestStateRecord: "the state of an A/B test",
}

/// Returns whether a record that belongs to no living user is past its time.
pub(crate) fn is_record_expired(key: &[u8], value: &[u8], limits: &Expire) -> bool {
    match UsersRecordKind::from_key(key) {
        // A backend may keep an old address for ever. So the tombstone of a move stays until the user is erased.
        Some(UsersRecordKind::Tombstone) => {
            decode_record(value).is_ok_and(|row: TombstoneRecord| {
                find_written_at(&row).0 < limits.traces_before_ms
                    && (row.life == 0 || row.left_ms != Some(row.asked_ms))
                    && row.refusals.is_none()
                    && row.forwarding.is_none()
            })
        }
        // The receiver's data have expired by then.
        Some(UsersRecordKind::Outbox) => decode_record(value)
            .is_ok_and(|row: OutboxRecord| row.queued_ms < limits.traces_before_ms),
        Some(UsersRecordKind::Erasure) => decode_record(value)
            .is_ok_and(|row: ErasureRecord| row.erased_ms < limits.traces_before_ms),
        Some(UsersRecordKind::Counter | UsersRecordKind::Pair | UsersRecordKind::KindCounter) => {
            decode_record(value).is_ok_and(|row: CounterRecord| {
                row.people == 0 && row.at_ms < limits.counters_before_ms
            })
        }
        Some(kind @ (UsersRecordKind::BasketKey | UsersRecordKind::Basket)) => kind
            .read_day_part(key)
            .is_some_and(|(day, _)| i64::from(day) * DAY_MS < limits.counters_before_ms),
        Some(UsersRecordKind::Tally) => decode_record(value).is_ok_and(|row: TallyRecord| {
            i64::from(row.last_day) * DAY_MS < limits.counters_before_ms
        }),
        // Only this month and the last are read.
        Some(kind @ UsersRecordKind::Exposure) => {
            kind.read_day_part(key).is_some_and(|(month, _)| {
                (i64::from(month) + 2 * 31) * DAY_MS < limits.heads_before_ms
            })
        }
        // A running test notes its share each day.
        Some(UsersRecordKind::TestState) => {
            decode_record(value).is_ok_and(|row: TestStateRecord| {
                row.shares.iter().all(|share| share.at_ms < limits.counters_before_ms)
            })
        }
        Some(UsersRecordKind::Case) => decode_record(value).is_ok_and(|row: CaseRecord| {
            row.answered_ms.is_some_and(|answered_ms| answered_ms < limits.traces_before_ms)
        }),
        Some(UsersRecordKind::LogHead) => decode_record(value).is_ok_and(|row: LogHeadRecord| {
            !row.lengths.is_empty() && row.expires_ms < limits.heads_before_ms
        }),
        // A month expires whole. Otherwise its sum would give away each day that leaves it.
        Some(UsersRecordKind::Census) => decode_record(value).is_ok_and(|row: CensusRecord| {
            let last_day = *day_to_month(row.label.unwrap_or_default().day).end();
            i64::from(last_day) * DAY_MS < limits.traces_before_ms
        }),
        Some(kind @ UsersRecordKind::Revenue) => kind.read_day_part(key).is_some_and(|(day, _)| {
            // A record with buyers is from log version 13, whose months expire whole.
            let is_daily =
                decode_record(value).is_ok_and(|row: RevenueRecord| row.buyers.is_empty());
            let last_day = if is_daily { day } else { *day_to_month(day).end() };
            i64::from(last_day) * DAY_MS < limits.counters_before_ms
        }),
        // `heads_before_ms` is the time of the scan.
        Some(UsersRecordKind::OrderHash) => {
            decode_record(value).is_ok_and(|row: OrderMarkRecord| {
                (i64::from(row.day) + 1) * DAY_MS < limits.counters_before_ms
                    && (i64::from(row.marked_day) + i64::from(ORDER_HASH_DAYS_MIN)) * DAY_MS
                        < limits.heads_before_ms
            })
        }
        _ => false,
    }
}

/// Returns the key of an erasure's record, by the hash of the receipt's id.
pub(crate) fn erasure_record_key(receipt: &[u8]) -> Vec<u8> {
    UsersRecordKind::Erasure.named_key(receipt)
}

/// Returns the start of the keys of one month's exposure under a label. The subject follows.
pub(crate) fn exposure_prefix(month: u32, label: &ExposureLabel) -> Vec<u8> {
    UsersRecordKind::Exposure.day_key(month, &label.encode_length_delimited_to_vec())
}

/// Returns the key of an A/B test's state.
pub(crate) fn test_state_key(experiment: u32) -> Vec<u8> {
    UsersRecordKind::TestState.named_key(experiment.to_be_bytes())
}

/// Returns the key of the shop's history. No language has that name.
pub(crate) fn shop_history_key() -> Vec<u8> {
    UsersRecordKind::Shop.named_key("history")
}

/// Returns the key of a record of the outbox. The same message to the same receiver has one record.
pub fn outbox_row_key(row: &OutboxRecord) -> Vec<u8> {
    let mut content = row.domain().as_bytes().to_vec();
    if let Some(message) = &row.message {
        message.encode(&mut content);
    }
    UsersRecordKind::Outbox.build_key(&[&row.row_key, &sha256_of(&content)])
}

/// Returns the key of the heads of a log's file.
pub(crate) fn log_head_key(file: &str) -> Vec<u8> {
    UsersRecordKind::LogHead.named_key(file)
}

/// Returns the key of a statement in the domain's order.
pub(crate) fn statement_key(number: u64) -> Vec<u8> {
    UsersRecordKind::Statement.named_key(number.to_be_bytes())
}

/// Returns the key of a deduplication hash. The hashes are deleted with their day.
pub(crate) fn dedup_hash_key(day: u32, dedup_hash: &[u8]) -> Vec<u8> {
    UsersRecordKind::DedupHash.day_key(day, dedup_hash)
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn no_key_is_of_two_kinds_whatever_its_parts(text in "[a-z\\x00]{0,6}|.{0,40}", user: [u8; 32], day: u32) {
            let user = UserKey::from_bytes(user);
            let part = text.as_bytes();
            for kind in UsersRecordKind::ALL {
                let [of_user, of_day, named] =
                    [kind.user_part_key(&user, part), kind.day_key(day, part), kind.named_key(&text)];
                prop_assert!(kind.read_user_part(&of_user) == (kind != UsersRecordKind::Counter).then_some((user, part)));
                prop_assert_eq!(kind.read_day_part(&of_day), Some((day, part)));
                prop_assert_eq!(kind.read_name(&named), Some(text.as_str()));
                for key in [of_user, of_day, named] {
                    prop_assert_eq!(UsersRecordKind::from_key(&key), Some(kind));
                    let scans = UsersRecordKind::ALL.into_iter().filter(|it| key.starts_with(&it.prefix()));
                    prop_assert_eq!(scans.into_iter().collect::<Vec<_>>(), [kind]);
                }
            }
        }
    }

    #[test]
    fn a_counter_key_names_its_item() {
        let key = UsersRecordKind::Counter.named_key("318");
        assert_eq!(
            counter_key_to_item(&key).map(|i| i.as_str().to_owned()).as_deref(),
            Some("318")
        );
        assert_eq!(counter_key_to_item(&UsersRecordKind::ItemUser.named_key("318")), None);
        assert_eq!(UsersRecordKind::from_key(b"?"), None);
    }
}
