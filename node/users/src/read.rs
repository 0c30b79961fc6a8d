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

use std::mem::take;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, IdError, ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{ParseEnumError, RequestFacts};
use bailiwick_proto::store::{
    self, InterestsRow, KeyRow, LineageRow, MergedRow, ProfileRow, SaltRow, SlicesRow,
    TombstoneRow, UserRole, WrappedKey,
};
use bailiwick_proto::validate::EventKindSet;
use bailiwick_raft::store::StoreError;
use bytes::Bytes;

pub(crate) use self::baskets::{BasketBuyer, CountedBasket};
pub use self::cases::{StoredCase, read_cases, read_complaints};
pub use self::counts::{CountScope, GroupCount, GroupCounts, list_plain_counters, read_counts};
pub use self::domain_order::{read_home_learning, read_statements};
pub use self::erasures::{
    ErasureCounts, ErasureProgress, are_dedup_hashes_expired, count_departures, list_erasures,
    read_erasure, read_last_erasure, read_refused_index, weigh_departure,
};
pub use self::event_pages::{ContestedCard, EventPage, EventReader, TimePosition};
pub use self::log_heads::read_log_heads;
pub use self::merged::{MergedUsers, list_merged_users, read_merged_users};
pub use self::moving_profile::{has_events_before, read_counted_items, read_moving_profile};
pub use self::orders::{read_event_states, read_former_states, read_line_states};
pub use self::outbox::{
    OutboxPage, read_forwarding, read_last_home, read_move_notes, read_outbox_page,
    read_sealed_name, read_user_outbox,
};
pub use self::row_reader::RowReader;
pub use self::row_reader::{copy_rows, prefix_to_end};
pub use self::scan::{DueData, ScannedUser, UserScan, list_expired_rows, read_last_scan};
pub use self::shop::{StoredShop, read_shop, read_shop_history};
pub use self::tallies::{
    StoredExposure, read_census, read_exposure, read_revenue, read_tallies, read_test_state,
};
use self::user_rows::UserRows;
use super::last_choice::TombstoneTimes;
use super::rows::consent::{ConsentState, DeclaredInterests};
use super::rows::event::EventKind;
use super::rows::facts::StoredRequestFacts;
use super::rows::outcome::CommandRefusal;
use super::rows::record::RecordDetail;
use super::rows::row_cipher::{RowCipher, decode_row};
use super::rows::schema::UsersRowKind;
use super::rows::tombstone::{
    ErasureRecord, tombstone_key, tombstone_to_choices, tombstone_to_times,
};
use crate::crypto::{SealError, UserKey};
use crate::{Datum, DatumFate, DatumSource, KnownUser};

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
    /// The furthest progress of the item's plays.
    pub progress: Option<f64>,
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
    /// The times at which lists have last shown each item.
    pub showings: Vec<(ItemId, Vec<UnixMillis>)>,
}

impl UserProfile {
    /// Returns the opinions, and then the behavior.
    pub fn entries(&self) -> impl Iterator<Item = &ProfileEntry> + Clone {
        self.explicit.iter().chain(&self.behavior)
    }

    /// Returns the items of all parts. One may come several times.
    pub fn list_items(&self) -> impl Iterator<Item = &ItemId> {
        let Self { explicit, behavior, older_items, follows, showings } = self;
        let entries = explicit.iter().chain(behavior).map(|entry| &entry.item);
        entries.chain(older_items).chain(follows).chain(showings.iter().map(|(item, _)| item))
    }

    /// Keeps the entries of the wanted times, and drops the parts that could be of any time.
    fn retain_times(&mut self, is_wanted: impl Fn(UnixMillis) -> bool) {
        self.explicit.retain(|entry| is_wanted(entry.at));
        self.behavior.retain(|entry| is_wanted(entry.at));
        *self = Self {
            explicit: take(&mut self.explicit),
            behavior: take(&mut self.behavior),
            ..Self::default()
        };
    }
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
    /// The choices, the facts and the last erasure.
    pub known: KnownUser,
    /// Declared interests.
    pub interests: DeclaredInterests,
    /// The time at which they were declared. Releases up to 0.4 noted none.
    pub interests_at: Option<UnixMillis>,
    /// The profile used for recommendations.
    pub profile: UserProfile,
    /// Domains that hold a visitor's slice.
    pub slices: Vec<DomainId>,
    /// The domain to which the user moves, or has moved.
    pub new_home: Option<DomainId>,
    /// Items that must never be shown, newest first.
    pub blocked_items: Vec<BlockedItem>,
}

impl UserRecord {
    /// Returns the part that the user's account may see.
    #[must_use]
    pub fn trim_for_account(&self) -> Self {
        let mut shown = self.clone();
        if self.known.shown_until.is_none() {
            return shown;
        }
        let is_shown = |at| {
            self.known.judge(Datum { at, source: DatumSource::AccountExport }).fate
                == DatumFate::Kept
        };
        shown.profile.retain_times(is_shown);
        shown.blocked_items.retain(|block| is_shown(block.at));
        shown.known.facts.take_if(|facts| !is_shown(facts.stated_at));
        if !self.interests_at.is_some_and(is_shown) {
            shown.interests = DeclaredInterests::default();
        }
        // A later refusal holds for the account too.
        if !is_shown(self.known.choices.asked_at) {
            shown.known.choices.end_permissions();
        }
        // Slices have no time.
        shown.slices.clear();
        shown
    }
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
    /// The id to which an import has renamed this one.
    pub newest_id: Option<UserKey>,
    /// The time at which the user's rows were made; 0 if an earlier release made them.
    pub created_at: UnixMillis,
    /// The time at which the role or the facts last changed, while the user had a history.
    pub restated_at: Option<UnixMillis>,
}

impl TrainingProfile {
    /// Returns the input of a decision about this user.
    pub fn to_request_facts(&self) -> RequestFacts {
        self.facts.to_request_facts(self.consent.to_in_force())
    }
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
    UserRows::open(reader, cipher, user, RecordDetail::Profile)?
        .map_or(Ok(None), UserRows::into_training_profile)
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

/// Reads the user's choices, facts and last erasure. For an unknown user they are the default.
pub fn read_known_user(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<KnownUser>, UserReadError> {
    let tombstone = read_any_tombstone(reader, user)?;
    let known = join_known(
        cipher,
        user,
        tombstone,
        UserRows::open(reader, cipher, user, RecordDetail::Choices)?.as_ref(),
    )?;
    Ok(Pinned::new(cipher.home().clone(), known))
}

fn join_known(
    cipher: &RowCipher,
    user: &UserKey,
    tombstone: Option<TombstoneRow>,
    rows: Option<&UserRows<'_>>,
) -> Result<KnownUser, UserReadError> {
    let mut known = tombstone.as_ref().map(tombstone_to_times).unwrap_or_default();
    let tombstone = tombstone.unwrap_or_default();
    let mut link = MergedRow::default();
    if let Some(rows) = rows {
        known.has_rows = true;
        known.role = rows.record.role;
        known.newest_id = rows.record.newest_id;
        known.choices = rows.read_consent()?;
        known.facts = rows.read_facts()?;
        if known.role == UserRole::Guest {
            link = rows.read_row(UsersRowKind::Merged)?.unwrap_or_default();
        }
    } else {
        known.choices = tombstone_to_choices(cipher, user, &tombstone)?;
        let facts = cipher.open_kept(user, tombstone.facts.as_ref())?;
        known.facts =
            facts.as_ref().map(StoredRequestFacts::from_proto::<UserReadError>).transpose()?;
    }
    let merged_at = link.merged_ms.map(UnixMillis);
    known.shown_until = merged_at.filter(|_| link.is_unmarked);
    let moved_at = known.tombstone.and_then(|it| it.moved_at);
    // Without the choices of that time, no late event can be decided.
    if moved_at.is_some() && !known.has_rows && known.choices.earlier.is_empty() {
        known.tombstone = known.tombstone.map(|it| TombstoneTimes { moved_at: None, ..it });
        return Ok(known);
    }
    let is_elsewhere =
        known.has_left() || link.account.is_some() || tombstone.merged_into.is_some();
    let forwarded_at = tombstone.forwarding.and_then(|it| it.moved_ms).map(UnixMillis);
    let left_at = known.choices.left_at.max(forwarded_at).filter(|_| !link.is_unmarked);
    known.handed_over_at = moved_at.filter(|_| is_elsewhere).max(merged_at).max(left_at);
    Ok(known)
}

/// Returns a hash that changes with each change of the user's record; `None` without one.
pub fn hash_record(reader: &RowReader, user: &UserKey) -> Result<Option<[u8; 32]>, UserReadError> {
    Ok(reader.get(&UsersRowKind::Key.user_row_key(user))?.map(|row| sha256_of(&row)))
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

/// Reads a user's rows. Without any, the record has only what a tombstone tells.
///
/// # Errors
/// [`UserReadError`]. A failed read is not taken for missing data.
pub fn read_user(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<UserRecord>, UserReadError> {
    let tombstone = read_any_tombstone(reader, user)?;
    let rows = UserRows::open(reader, cipher, user, RecordDetail::Profile)?;
    let known = join_known(cipher, user, tombstone, rows.as_ref())?;
    let mut found = UserRecord { known, ..UserRecord::default() };
    if let Some(rows) = rows {
        let slices: SlicesRow = rows.read_row(UsersRowKind::Slices)?.unwrap_or_default();
        let interests: InterestsRow = rows.read_row(UsersRowKind::Interests)?.unwrap_or_default();
        found.interests = interests.into();
        found.interests_at = rows.record.interests_ms.map(UnixMillis);
        found.slices = slices.domains.into_iter().map(DomainId::new).collect::<Result<_, _>>()?;
        found.new_home = slices.new_home.map(DomainId::new).transpose()?;
        found.blocked_items = rows.read_blocked_items()?;
        found.profile = rows.record.profile.try_into()?;
    }
    Ok(Pinned::new(cipher.home().clone(), found))
}

/// Reads, without opening them, the rows that a request needs before its first command. So one call fetches them all.
pub fn touch_rows(reader: &RowReader, user: Option<&UserKey>) {
    use UsersRowKind as Kind;
    let _ = read_salt(reader);
    let Some(user) = user else { return };
    let get = |kind: Kind| reader.get(&kind.user_row_key(user));
    // INVARIANT: the tombstone is read before the key, as the builder of commands needs it.
    let [_, key_row, ..] = [
        Kind::Tombstone,
        Kind::Key,
        Kind::LongProfile,
        Kind::Interests,
        Kind::Slices,
        Kind::Merged,
    ]
    .map(get);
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
        let mut showings = Vec::with_capacity(row.showings.len());
        for store::ItemShowings { item, at_ms } in row.showings {
            showings.push((ItemId::new(item)?, at_ms.into_iter().map(UnixMillis).collect()));
        }
        // Before log version 4, follows stand among the opinions alone.
        let opinions = row.explicit.iter().filter(|entry| entry.kind == EventKind::Follow.as_str());
        let follows = row.follows.iter().chain(opinions).map(|entry| entry.item.parse());
        Ok(Self {
            follows: follows.collect::<Result<_, _>>()?,
            explicit: part(row.explicit)?,
            behavior: part(row.behaviour)?,
            older_items: older,
            showings,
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
            progress: entry.play.map(|play| play.progress),
            item: ItemId::new(entry.item)?,
            weight: entry.weight,
            at: UnixMillis(entry.at_ms),
            kind: entry.kind,
        })
    }
}
