//! Reads of a user shard's records. Personal data is returned as [`Pinned`], so that it can't leave the domain.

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
mod record_reader;
mod scan;
mod shop;
mod tallies;
mod user_reader;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, IdError, ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{ParseEnumError, RequestFacts};
use bailiwick_proto::store::{
    self, InterestsRecord, KeyRecord, LineageRecord, MergedRecord, ProfileRecord, SaltRecord,
    SlicesRecord, TombstoneRecord, UserRole, WrappedKey,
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
pub use self::record_reader::{RecordReader, copy_records, prefix_to_end};
pub use self::scan::{DueData, ScannedUser, UserScan, list_expired_records, read_last_scan};
pub use self::shop::{StoredShop, read_shop, read_shop_history};
pub use self::tallies::{
    StoredExposure, read_census, read_exposure, read_revenue, read_tallies, read_test_state,
};
use self::user_reader::UserReader;
use super::records::consent::{DeclaredInterests, PrivacyChoices};
use super::records::event::EventKind;
use super::records::facts::StoredRequestFacts;
use super::records::head::HeadDetail;
use super::records::outcome::CommandRefusal;
use super::records::profile::last_purchase_ms;
use super::records::record_cipher::{RecordCipher, decode_record};
use super::records::schema::{UsersRecordKind, VersionedRecord};
use super::records::tombstone::{
    OpenTombstone, tombstone_key, tombstone_to_choices, tombstone_to_times,
};
use crate::crypto::{SealError, UserKey};
use crate::{DataDisposition, DataOrigin, DataSource, UserPrivacyState};

/// The number of records read at once.
const RECORDS_PER_PAGE: usize = 1024;

/// The error for a user's records that could not be read. A failed read is never treated as missing data.
#[derive(Debug, thiserror::Error)]
pub enum UserReadError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A record could not be decrypted.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A record holds a value that this version doesn't know.
    #[error("a stored choice is not understood: {0}")]
    UnknownValue(#[from] ParseEnumError),
    /// A record holds a name that is not valid.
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
    /// The time of each purchase, oldest first. The last one is repeated for an earlier purchase whose time is unknown.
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
    /// Items whose creators the user follows. It may contain duplicates.
    pub follows: Vec<ItemId>,
    /// The times at which each item was last recommended.
    pub showings: Vec<(ItemId, Vec<UnixMillis>)>,
}

impl UserProfile {
    /// Returns the opinions, and then the behavior.
    pub fn entries(&self) -> impl Iterator<Item = &ProfileEntry> + Clone {
        self.explicit.iter().chain(&self.behavior)
    }

    /// Returns the items of all parts of the profile, possibly with duplicates.
    pub fn list_items(&self) -> impl Iterator<Item = &ItemId> {
        // Destructured, so that a new field can't be forgotten here.
        let Self { explicit, behavior, older_items, follows, showings } = self;
        explicit
            .iter()
            .chain(behavior)
            .map(|entry| &entry.item)
            .chain(older_items)
            .chain(follows)
            .chain(showings.iter().map(|(item, _)| item))
    }

    /// Keeps the entries whose time passes `keep`. Drops all other parts, because they could be from any time.
    fn retain_times(&mut self, keep: impl Fn(UnixMillis) -> bool) {
        let Self { mut explicit, mut behavior, .. } = std::mem::take(self);
        explicit.retain(|entry| keep(entry.at));
        behavior.retain(|entry| keep(entry.at));
        *self = Self { explicit, behavior, ..Self::default() };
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
    pub known: UserPrivacyState,
    /// Declared interests.
    pub interests: DeclaredInterests,
    /// The time at which they were declared. Releases up to 0.4 didn't store it.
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
    /// Returns the part of a guest's data that the account into which the guest was merged may see.
    #[must_use]
    pub fn trim_for_account(&self) -> Self {
        let mut visible = self.clone();
        if self.known.shown_until.is_none() {
            return visible;
        }

        visible.profile.retain_times(|at| self.is_visible_to_account(at));
        visible.blocked_items.retain(|block| self.is_visible_to_account(block.at));
        if let Some(facts) = &self.known.facts
            && !self.is_visible_to_account(facts.stated_at)
        {
            visible.known.facts = None;
        }
        if !self.interests_at.is_some_and(|at| self.is_visible_to_account(at)) {
            visible.interests = DeclaredInterests::default();
        }

        // Only later permissions are hidden, because a later refusal applies to the account too.
        if !self.is_visible_to_account(self.known.choices.requested_at) {
            visible.known.choices.end_permissions();
        }
        // Slices have no timestamp, so any of them could be too recent.
        visible.slices.clear();
        visible
    }

    fn is_visible_to_account(&self, at: UnixMillis) -> bool {
        self.known.check_access(DataOrigin { at, source: DataSource::AccountExport }).disposition
            == DataDisposition::Kept
    }
}

/// The data that training reads of a user. It is pinned.
#[derive(Debug, Clone, PartialEq)]
pub struct TrainingProfile {
    /// Consent and switches.
    pub consent: PrivacyChoices,
    /// The facts that the app last sent about the user.
    pub facts: StoredRequestFacts,
    /// The user's opinions and behavior.
    pub profile: UserProfile,
    /// The user's part in merges.
    pub role: UserRole,
    /// The id to which an import has renamed this one.
    pub newest_id: Option<UserKey>,
    /// The time at which the user was first stored; 0 if an earlier release did that.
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
/// [`UserReadError`]. A failed read is not treated as missing data.
pub fn read_training_profile(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Option<Pinned<TrainingProfile>>, UserReadError> {
    match UserReader::open(reader, cipher, user, HeadDetail::Profile)? {
        Some(records) => records.into_training_profile(),
        None => Ok(None),
    }
}

/// The pseudonyms of a user in the decision log.
pub struct DecisionSubjects {
    /// The pseudonym for new decisions. It is derived from the user's data key, if there is one, so that an erasure
    /// unlinks them.
    pub current: [u8; 8],
    /// The pseudonym in the decisions from before the user had a data key.
    pub unstored: [u8; 8],
}

/// Derives the pseudonyms of a user in the decision log.
pub fn read_decision_subjects(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<DecisionSubjects, UserReadError> {
    let unstored = truncate_hash(user.as_bytes());
    let current = match read_wrapped_key(reader, user)? {
        Some(wrapped_key) => {
            let key = cipher.unwrap_data_key(user, &wrapped_key)?;
            truncate_hash(&key.keyed_hash("decisions", &[]))
        }
        None => unstored,
    };
    Ok(DecisionSubjects { current, unstored })
}

#[expect(clippy::expect_used, reason = "user keys have 32 bytes, and keyed hashes 16")]
fn truncate_hash(hash: &[u8]) -> [u8; 8] {
    *hash.first_chunk().expect("a hash has at least 8 bytes")
}

/// Reads the user's choices, facts and last erasure. For an unknown user they are the default.
pub fn read_known_user(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Pinned<UserPrivacyState>, UserReadError> {
    let tombstone = read_any_tombstone(reader, user)?;
    let records = UserReader::open(reader, cipher, user, HeadDetail::Choices)?;
    let known = build_known_user(cipher, user, tombstone, records.as_ref())?;
    Ok(Pinned::new(cipher.home().clone(), known))
}

/// Combines a user's tombstone and records. If there are no records, the choices and facts come from the tombstone.
fn build_known_user(
    cipher: &RecordCipher,
    user: &UserKey,
    tombstone: Option<TombstoneRecord>,
    records: Option<&UserReader<'_>>,
) -> Result<UserPrivacyState, UserReadError> {
    let mut known = tombstone.as_ref().map(tombstone_to_times).unwrap_or_default();
    let tombstone = tombstone.unwrap_or_default();

    let mut link = MergedRecord::default();
    if let Some(records) = records {
        known.has_records = true;
        known.role = records.head.role;
        known.newest_id = records.head.newest_id;
        known.choices = records.read_consent()?;
        known.facts = records.read_facts()?;
        if known.role == UserRole::Guest {
            link = records.read_record(UsersRecordKind::Merged)?.unwrap_or_default();
        }
    } else {
        known.choices = tombstone_to_choices(cipher, user, &tombstone)?;
        known.facts = match cipher.open_kept(user, tombstone.facts.as_ref())? {
            Some(facts) => Some(StoredRequestFacts::from_proto::<UserReadError>(&facts)?),
            None => None,
        };
    }

    let merged_at = link.merged_ms.map(UnixMillis);
    known.shown_until = if link.is_unmarked { merged_at } else { None };

    // A late event can only follow a login or a move if the choices of that time are still known.
    if let Some(times) = &mut known.tombstone
        && times.moved_at.is_some()
        && !known.has_records
        && known.choices.earlier.is_empty()
    {
        times.moved_at = None;
        return Ok(known);
    }

    // The handover is the latest of a merge, an erasure by a login or a move, and a departure.
    known.handed_over_at = merged_at;
    if known.has_left() || link.account.is_some() || tombstone.merged_into.is_some() {
        let moved_at = known.tombstone.and_then(|times| times.moved_at);
        known.handed_over_at = known.handed_over_at.max(moved_at);
    }
    if !link.is_unmarked {
        let forwarded_at =
            tombstone.forwarding.and_then(|forwarding| forwarding.moved_ms).map(UnixMillis);
        known.handed_over_at = known.handed_over_at.max(known.choices.left_at).max(forwarded_at);
    }
    Ok(known)
}

/// Returns a hash that changes whenever the user's head does, or `None` if the user is not stored.
pub fn hash_head(reader: &RecordReader, user: &UserKey) -> Result<Option<[u8; 32]>, UserReadError> {
    let value = reader.get(&UsersRecordKind::Key.user_record_key(user))?;
    Ok(value.map(|value| sha256_of(&value)))
}

/// Reads the time at which the user last asked for an erasure. A tombstone from before log version 9 does not count,
/// since a move may have left it.
pub fn read_erased_at(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<UnixMillis>, UserReadError> {
    match read_tombstone(reader, user)?.and_then(|tombstone| tombstone.wished_ms) {
        Some(asked_ms) if asked_ms > 0 => Ok(Some(UnixMillis(asked_ms))),
        _ => Ok(None),
    }
}

/// Reads the tombstone of a user whose records were erased.
fn read_tombstone(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<TombstoneRecord>, UserReadError> {
    Ok(read_any_tombstone(reader, user)?.filter(|tombstone| tombstone.life != 0))
}

/// Reads a user's tombstone, even if it only notes a reset and no erasure.
fn read_any_tombstone(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<TombstoneRecord>, UserReadError> {
    read_plain(reader, &tombstone_key(user))
}

/// Reads a record that is not encrypted.
fn read_plain<M: VersionedRecord>(
    reader: &RecordReader,
    key: &[u8],
) -> Result<Option<M>, UserReadError> {
    match reader.get(key)? {
        Some(value) => Ok(Some(decode_record(&value)?)),
        None => Ok(None),
    }
}

/// Returns whether the group has records of the user.
pub fn has_records(reader: &RecordReader, user: &UserKey) -> Result<bool, UserReadError> {
    Ok(reader.get(&UsersRecordKind::Key.user_record_key(user))?.is_some())
}

/// Returns whether the group has records of the user, or has erased them.
pub fn has_traces(reader: &RecordReader, user: &UserKey) -> Result<bool, UserReadError> {
    Ok(has_records(reader, user)? || read_tombstone(reader, user)?.is_some())
}

/// Reads all of a user's data except the events. If the user has no records, the result only has what the tombstone
/// keeps.
///
/// # Errors
/// [`UserReadError`]. A failed read is not treated as missing data.
pub fn read_user(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Pinned<UserRecord>, UserReadError> {
    let tombstone = read_any_tombstone(reader, user)?;
    let records = UserReader::open(reader, cipher, user, HeadDetail::Profile)?;
    let known = build_known_user(cipher, user, tombstone, records.as_ref())?;
    let Some(records) = records else {
        let data = UserRecord { known, ..UserRecord::default() };
        return Ok(Pinned::new(cipher.home().clone(), data));
    };

    let slices: SlicesRecord = records.read_record(UsersRecordKind::Slices)?.unwrap_or_default();
    let interests: InterestsRecord =
        records.read_record(UsersRecordKind::Interests)?.unwrap_or_default();
    let data = UserRecord {
        known,
        interests: interests.into(),
        interests_at: records.head.interests_ms.map(UnixMillis),
        slices: slices.domains.into_iter().map(DomainId::new).collect::<Result<_, _>>()?,
        new_home: slices.new_home.map(DomainId::new).transpose()?,
        blocked_items: records.read_blocked_items()?,
        profile: records.head.profile.try_into()?,
    };
    Ok(Pinned::new(cipher.home().clone(), data))
}

/// Reads, without decrypting them, the records that a request needs before its first command.
///
/// On a node without a replica these reads fail, and the reader remembers the keys that it has missed. The caller can
/// then fetch all of them in one round trip.
pub fn touch_records(reader: &RecordReader, user: Option<&UserKey>) {
    let _ = read_salt(reader);
    let Some(user) = user else {
        return;
    };

    // INVARIANT: the tombstone is read before the key, as the builder of commands needs it.
    let _ = reader.get(&UsersRecordKind::Tombstone.user_record_key(user));
    let key_record = reader.get(&UsersRecordKind::Key.user_record_key(user));
    for kind in [
        UsersRecordKind::LongProfile,
        UsersRecordKind::Interests,
        UsersRecordKind::Slices,
        UsersRecordKind::Merged,
    ] {
        let _ = reader.get(&kind.user_record_key(user));
    }

    // A user from before log version 10 has separate records in place of a head.
    if let Ok(Some(value)) = key_record
        && decode_record::<KeyRecord>(&value).is_ok_and(|key| key.head.is_none())
    {
        for kind in [UsersRecordKind::Consent, UsersRecordKind::Facts, UsersRecordKind::Profile] {
            let _ = reader.get(&kind.user_record_key(user));
        }
    }

    let _ = scan_all(reader, &UsersRecordKind::Blocks.user_record_key(user));
}

/// Reads which shard this one was split from. Returns `None` unless a restore has split the domain's shards.
pub fn read_lineage(reader: &RecordReader) -> Result<Option<LineageRecord>, UserReadError> {
    read_plain(reader, &UsersRecordKind::Lineage.prefix())
}

/// Reads the user's wrapped data key, if there is one.
pub(super) fn read_wrapped_key(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<WrappedKey>, UserReadError> {
    match reader.get(&UsersRecordKind::Key.user_record_key(user))? {
        Some(value) => Ok(Some(RecordCipher::decode_wrapped_key(&value)?)),
        None => Ok(None),
    }
}

/// Reads the record of the user's last erasure.
pub(super) fn read_erasure_record(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
    now: UnixMillis,
) -> Result<OpenTombstone, UserReadError> {
    let tombstone = read_any_tombstone(reader, user)?;
    Ok(OpenTombstone::from_record(cipher, user, tombstone, now)?)
}

/// Reads all records under a prefix.
fn scan_all(reader: &RecordReader, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
    scan_after(reader, prefix, None)
}

/// Reads the records under a prefix whose keys come after `after`.
fn scan_after(
    reader: &RecordReader,
    prefix: &[u8],
    after: Option<&[u8]>,
) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
    let mut records: Vec<(Bytes, Bytes)> = Vec::new();
    loop {
        let cursor = records.last().map(|(key, _)| &**key).or(after);
        let page = reader.scan_prefix(prefix, cursor, RECORDS_PER_PAGE)?;
        let is_last_page = page.len() < RECORDS_PER_PAGE;

        records.extend(page.into_iter().map(|entry| (entry.key, entry.value)));
        if is_last_page {
            return Ok(records);
        }
    }
}

/// Reads the newest day with a salt, and its wrapped salt.
pub(super) fn read_salt(reader: &RecordReader) -> Result<Option<SaltRecord>, UserReadError> {
    read_plain(reader, &UsersRecordKind::Salt.prefix())
}

impl TryFrom<ProfileRecord> for UserProfile {
    type Error = IdError;

    fn try_from(stored: ProfileRecord) -> Result<Self, IdError> {
        let older_items = stored.older.into_iter().map(ItemId::new).collect::<Result<_, _>>()?;

        let mut showings = Vec::with_capacity(stored.showings.len());
        for store::ItemShowings { item, at_ms } in stored.showings {
            showings.push((ItemId::new(item)?, at_ms.into_iter().map(UnixMillis).collect()));
        }

        // Before log version 4, follows were only stored among the explicit opinions.
        let old_follows =
            stored.explicit.iter().filter(|entry| entry.kind == EventKind::Follow.as_str());
        let follows = stored
            .follows
            .iter()
            .chain(old_follows)
            .map(|entry| entry.item.parse())
            .collect::<Result<_, _>>()?;

        Ok(Self {
            explicit: parse_entries(stored.explicit)?,
            behavior: parse_entries(stored.behaviour)?,
            older_items,
            follows,
            showings,
        })
    }
}

fn parse_entries(entries: Vec<store::Interaction>) -> Result<Vec<ProfileEntry>, IdError> {
    entries.into_iter().map(ProfileEntry::try_from).collect()
}

impl TryFrom<store::Interaction> for ProfileEntry {
    type Error = IdError;

    fn try_from(entry: store::Interaction) -> Result<Self, IdError> {
        let last_ms = last_purchase_ms(&entry);
        let mut earlier_ms = entry.earlier_bought_ms;
        if earlier_ms.is_empty() && entry.is_bought_again {
            earlier_ms.extend(last_ms);
        }

        Ok(Self {
            purchase_times: earlier_ms.into_iter().chain(last_ms).map(UnixMillis).collect(),
            other_kinds: EventKindSet(entry.other_kinds),
            progress: entry.play.map(|play| play.progress),
            item: ItemId::new(entry.item)?,
            weight: entry.weight,
            at: UnixMillis(entry.at_ms),
            kind: entry.kind,
        })
    }
}
