//! Functions that read a user's rows of one group. Their results are pinned to the domain.

mod baskets;
mod cases;
mod counts;
mod domain_order;
mod erasures;
mod event_pages;
mod log_heads;
mod merged;
mod moving_profile;
mod orders;
mod outbox;
mod row_reader;
mod scan;
mod shop;
mod tallies;
mod user_rows;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, IdError, ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::ParseEnumError;
use bailiwick_proto::store::{
    self, InterestsRow, KeyRow, LineageRow, ProfileRow, SaltRow, SlicesRow, TombstoneRow, UserRole,
    WrappedKey,
};
use bailiwick_proto::validate::EventKindSet;
use bailiwick_raft::store::StoreError;
use bytes::Bytes;

pub(crate) use self::baskets::{BasketBuyer, CountedBasket};
pub use self::cases::{StoredCase, read_cases, read_complaints};
pub use self::counts::{GroupCount, GroupCounts, list_plain_counters, read_counts};
pub use self::domain_order::{read_home_learning, read_statements};
pub use self::erasures::{
    ErasureCounts, ErasureProgress, are_dedup_hashes_expired, count_departures, list_erasures,
    read_erasure, read_last_erasure, read_refused_index, weigh_departure,
};
pub use self::event_pages::{ContestedCard, EventPage, EventReader, TimePosition};
pub use self::log_heads::read_log_heads;
pub use self::merged::{MergedUsers, list_merged_users, read_merged_users};
pub use self::moving_profile::read_moving_profile;
pub use self::orders::{read_event_states, read_former_states, read_line_states};
pub use self::outbox::{
    OutboxPage, read_forwarding, read_last_home, read_outbox_page, read_sealed_name,
    read_user_outbox,
};
pub use self::row_reader::RowReader;
pub use self::row_reader::{copy_rows, prefix_to_end};
pub use self::scan::{DueData, ScannedUser, UserScan, list_expired_rows, read_last_scan};
pub use self::shop::{StoredShop, read_shop, read_shop_history};
pub use self::tallies::{read_census, read_revenue, read_tallies};
use self::user_rows::UserRows;
use super::KnownUser;
use super::rows::consent::{ConsentState, DeclaredInterests};
use super::rows::event::EventKind;
use super::rows::facts::StoredRequestFacts;
use super::rows::outcome::CommandRefusal;
use super::rows::row_cipher::{RowCipher, decode_row};
use super::rows::schema::UsersRowKind;
use super::rows::tombstone::{
    ErasureRecord, find_forgotten_at, tombstone_key, tombstone_to_choices,
};
use crate::crypto::{SealError, UserKey};

/// The number of rows read at once.
const ROWS_PER_PAGE: usize = 1024;

/// The error for user rows that could not be read. A failed read is never taken for missing data.
#[derive(Debug, thiserror::Error)]
pub enum UserReadError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row could not be opened.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A row holds a value that this version doesn't know.
    #[error("a stored choice is not understood: {0}")]
    UnknownValue(#[from] ParseEnumError),
    /// A row holds a name that is not valid.
    #[error("a stored name is not valid: {0}")]
    InvalidId(#[from] IdError),
    /// A stored event is not valid.
    #[error("a stored event is not understood: {0}")]
    InvalidEvent(#[from] CommandRefusal),
}

impl UserReadError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Store(error) => error.kind(),
            Self::Seal(error) => error.kind(),
            Self::UnknownValue(_) | Self::InvalidId(_) | Self::InvalidEvent(_) => ErrorKind::Broken,
        }
    }
}

/// An entry of a profile.
#[derive(Debug, Clone, PartialEq)]
pub struct ProfileEntry {
    pub item: ItemId,
    /// The strength of the user's opinion, -1 to 1.
    pub weight: f32,
    /// The time of the interaction.
    pub at: UnixMillis,
    /// The kind of event it came from.
    pub kind: String,
    /// The kinds of the item's other events.
    pub other_kinds: EventKindSet,
    /// The time of each purchase, oldest first. The last stands twice if only the fact of an earlier one is known.
    pub purchase_times: Vec<UnixMillis>,
}

/// The profile used for recommendations, newest entries first.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct UserProfile {
    /// Explicit opinions: rate, like, dislike, follow, block.
    pub explicit: Vec<ProfileEntry>,
    /// Observed behavior: view, play, purchase.
    pub behavior: Vec<ProfileEntry>,
    /// Items whose entries were pushed out of both lists by newer ones.
    pub older_items: Vec<ItemId>,
    /// Items whose creators the user follows. One may stand twice.
    pub follows: Vec<ItemId>,
}

/// An item that must never be shown to the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedItem {
    pub item: ItemId,
    /// The time since which the item is blocked.
    pub at: UnixMillis,
}

/// The stored data of a user, without the events. It is pinned, so logs can't show it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct UserRecord {
    /// Consent and switches.
    pub consent: ConsentState,
    /// The facts that the app last sent.
    pub facts: Option<StoredRequestFacts>,
    /// Declared interests.
    pub interests: DeclaredInterests,
    /// The profile used for recommendations.
    pub profile: UserProfile,
    /// Domains that hold a visitor's slice.
    pub slices: Vec<DomainId>,
    /// The domain to which the user moves, or has moved.
    pub new_home: Option<DomainId>,
    /// Items that must never be shown, newest first.
    pub blocked_items: Vec<BlockedItem>,
    /// The user's part in merges.
    pub role: UserRole,
}

/// The data that training reads of a user. It is pinned.
#[derive(Debug, Clone, PartialEq)]
pub struct TrainingProfile {
    /// Consent and switches.
    pub consent: ConsentState,
    /// The facts that the app last sent about the user.
    pub facts: StoredRequestFacts,
    /// The user's opinions and behavior.
    pub profile: UserProfile,
    /// The user's part in merges.
    pub role: UserRole,
    /// The time at which the user's rows were made; 0 if an earlier release made them.
    pub created_at: UnixMillis,
    /// The time at which the role or the facts last changed, while the user had a history.
    pub restated_at: Option<UnixMillis>,
}

/// Reads the data of a user for training. Returns `None` if the user is unknown, or if no app has sent the
/// facts that decide about training.
///
/// # Errors
/// [`UserReadError`]. A failed read is not taken for missing data.
pub fn read_training_profile(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Option<Pinned<TrainingProfile>>, UserReadError> {
    UserRows::open(reader, cipher, user)?.map_or(Ok(None), UserRows::into_training_profile)
}

/// The names of a user in the decision log.
pub struct DecisionSubjects {
    /// The name in new records. It is made with the user's data key, if there is one, so an erasure unlinks them.
    pub current: [u8; 8],
    /// The name in the records from before anything was stored.
    pub unstored: [u8; 8],
}

/// Derives the names of a user in the decision log.
pub fn read_decision_subjects(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<DecisionSubjects, UserReadError> {
    let shorten = |hash: &[u8]| hash.first_chunk().copied().unwrap_or_default();
    let key = read_wrapped_key(reader, user)?
        .map(|wrapped| cipher.unwrap_data_key(user, &wrapped))
        .transpose()?;
    let unstored = shorten(user.as_bytes());
    Ok(DecisionSubjects {
        current: key.map_or(unstored, |key| shorten(&key.keyed_hash("decisions", &[]))),
        unstored,
    })
}

/// Reads the time at which the user's rows were last erased, by the leader's clock.
pub fn read_unlinked_at(
    reader: &RowReader,
    user: &UserKey,
) -> Result<Option<UnixMillis>, UserReadError> {
    Ok(read_tombstone(reader, user)?.map(|row| UnixMillis(row.erased_ms)))
}

/// Reads the user's choices, facts and last erasure. For an unknown user they are the default.
pub fn read_known_user(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<KnownUser>, UserReadError> {
    let mut known = KnownUser::default();
    if let Some(row) = read_any_tombstone(reader, user)? {
        known.erased_at =
            Some(UnixMillis(row.wished_ms.unwrap_or(row.asked_ms))).filter(|at| at.0 > 0);
        known.forgotten_at = find_forgotten_at(&row);
        known.choices = tombstone_to_choices(cipher, user, &row)?;
    }
    if let Some(rows) = UserRows::open(reader, cipher, user)? {
        known.has_rows = true;
        known.role = rows.record.role;
        known.choices = rows.read_consent()?;
        known.facts = rows.read_facts()?;
    }
    Ok(Pinned::new(cipher.home().clone(), known))
}

/// Reads the time at which the user last asked for an erasure. A tombstone from before log version 9 does not count,
/// since a move may have left it.
pub fn read_erased_at(
    reader: &RowReader,
    user: &UserKey,
) -> Result<Option<UnixMillis>, UserReadError> {
    let wished_ms = read_tombstone(reader, user)?.and_then(|row| row.wished_ms);
    Ok(wished_ms.filter(|ms| *ms > 0).map(UnixMillis))
}

/// Reads the tombstone of a user whose rows were erased.
fn read_tombstone(
    reader: &RowReader,
    user: &UserKey,
) -> Result<Option<TombstoneRow>, UserReadError> {
    Ok(read_any_tombstone(reader, user)?.filter(|row| row.life != 0))
}

/// Also reads the one that a reset alone has written.
fn read_any_tombstone(
    reader: &RowReader,
    user: &UserKey,
) -> Result<Option<TombstoneRow>, UserReadError> {
    Ok(reader.get(&tombstone_key(user))?.map(|row| decode_row(&row)).transpose()?)
}

/// Returns whether the group has rows of the user.
pub fn has_rows(reader: &RowReader, user: &UserKey) -> Result<bool, UserReadError> {
    Ok(reader.get(&UsersRowKind::Key.user_row_key(user))?.is_some())
}

/// Returns whether the group has rows of the user, or has erased them.
pub fn has_traces(reader: &RowReader, user: &UserKey) -> Result<bool, UserReadError> {
    Ok(has_rows(reader, user)? || read_tombstone(reader, user)?.is_some())
}

/// Reads a user's rows. Returns `None` if the group has no user under that key.
///
/// # Errors
/// [`UserReadError`]. A failed read is not taken for missing data.
pub fn read_user(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Option<Pinned<UserRecord>>, UserReadError> {
    let Some(rows) = UserRows::open(reader, cipher, user)? else { return Ok(None) };
    let slices: SlicesRow = rows.read_row(UsersRowKind::Slices)?.unwrap_or_default();
    let found = UserRecord {
        facts: rows.read_facts()?,
        consent: rows.read_consent()?,
        interests: rows
            .read_row::<InterestsRow>(UsersRowKind::Interests)?
            .unwrap_or_default()
            .into(),
        slices: slices.domains.into_iter().map(DomainId::new).collect::<Result<_, _>>()?,
        new_home: slices.new_home.map(DomainId::new).transpose()?,
        role: rows.record.role,
        blocked_items: rows.read_blocked_items()?,
        profile: rows.record.profile.try_into()?,
    };
    Ok(Some(Pinned::new(cipher.home().clone(), found)))
}

/// Reads, without opening them, the rows that a request needs before its first command. So one call fetches them all.
pub fn touch_rows(reader: &RowReader, user: Option<&UserKey>) {
    use UsersRowKind as Kind;
    let _ = read_salt(reader);
    let Some(user) = user else { return };
    let get = |kind: Kind| reader.get(&kind.user_row_key(user));
    // INVARIANT: the tombstone is read before the key, as the builder of commands needs it.
    let [_, key_row, ..] =
        [Kind::Tombstone, Kind::Key, Kind::Interests, Kind::Slices, Kind::Merged].map(get);
    if key_row.is_ok_and(|row| row.is_some_and(|row| has_no_record(&row))) {
        let _ = [Kind::Consent, Kind::Facts, Kind::Profile].map(get);
    }
    let _ = scan_all(reader, &Kind::Blocks.user_row_key(user));
}

fn has_no_record(key_row: &[u8]) -> bool {
    decode_row(key_row).is_ok_and(|row: KeyRow| row.head.is_none())
}

/// Reads the descent of a group. `None` unless a restore has divided the domain's groups.
pub fn read_lineage(reader: &RowReader) -> Result<Option<LineageRow>, UserReadError> {
    Ok(reader.get(&UsersRowKind::Lineage.prefix())?.map(|row| decode_row(&row)).transpose()?)
}

/// Reads the user's wrapped data key, if there is one.
pub(super) fn read_wrapped_key(
    reader: &RowReader,
    user: &UserKey,
) -> Result<Option<WrappedKey>, UserReadError> {
    let row = reader.get(&UsersRowKind::Key.user_row_key(user))?;
    Ok(row.map(|row| RowCipher::decode_wrapped_key(&row)).transpose()?)
}

/// Reads the record of the user's last erasure.
pub(super) fn read_erasure_record(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
    now: UnixMillis,
) -> Result<ErasureRecord, UserReadError> {
    Ok(ErasureRecord::from_row(cipher, user, read_any_tombstone(reader, user)?, now)?)
}

/// Reads all rows under a prefix.
fn scan_all(reader: &RowReader, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
    scan_after(reader, prefix, None)
}

fn scan_after(
    reader: &RowReader,
    prefix: &[u8],
    after: Option<&[u8]>,
) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
    let mut found: Vec<(Bytes, Bytes)> = Vec::new();
    loop {
        let after = found.last().map(|(key, _)| &**key).or(after);
        let page = reader.scan_prefix(prefix, after, ROWS_PER_PAGE)?;
        let last_page = page.len() < ROWS_PER_PAGE;
        found.extend(page.into_iter().map(|row| (row.key, row.value)));
        if last_page {
            return Ok(found);
        }
    }
}

/// Reads the newest day with a salt, and its wrapped salt.
pub(super) fn read_salt(reader: &RowReader) -> Result<Option<SaltRow>, UserReadError> {
    let row = reader.get(&UsersRowKind::Salt.prefix())?;
    Ok(row.map(|row| decode_row(&row)).transpose()?)
}

impl TryFrom<ProfileRow> for UserProfile {
    type Error = IdError;

    fn try_from(row: ProfileRow) -> Result<Self, IdError> {
        let part = |entries: Vec<store::Interaction>| {
            entries.into_iter().map(ProfileEntry::try_from).collect::<Result<Vec<_>, _>>()
        };
        let older = row.older.into_iter().map(ItemId::new).collect::<Result<_, _>>()?;
        // Before log version 4, follows stand among the opinions alone.
        let opinions = row.explicit.iter().filter(|entry| entry.kind == EventKind::Follow.as_str());
        let follows = row.follows.iter().chain(opinions).map(|entry| entry.item.parse());
        Ok(Self {
            follows: follows.collect::<Result<_, _>>()?,
            explicit: part(row.explicit)?,
            behavior: part(row.behaviour)?,
            older_items: older,
        })
    }
}

impl TryFrom<store::Interaction> for ProfileEntry {
    type Error = IdError;

    fn try_from(entry: store::Interaction) -> Result<Self, IdError> {
        let last = super::rows::profile::last_purchase_ms(&entry);
        let mut times = entry.earlier_bought_ms;
        if times.is_empty() && entry.is_bought_again {
            times.extend(last);
        }
        Ok(Self {
            purchase_times: times.into_iter().chain(last).map(UnixMillis).collect(),
            other_kinds: EventKindSet(entry.other_kinds),

            item: ItemId::new(entry.item)?,
            weight: entry.weight,
            at: UnixMillis(entry.at_ms),
            kind: entry.kind,
        })
    }
}
