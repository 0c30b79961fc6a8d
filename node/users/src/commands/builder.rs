//! Builds the commands of a users group. Personal data is sealed before it reaches the log.
//!
//! Every command carries the wrapped data key that it is sealed with. Two nodes may meet a new user at the same
//! moment. The first key applied becomes the user's key, and the group seals later bodies again with it. The
//! nonces come from the log index, so replicas stay byte-equal.

use std::fmt;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::person_body::Change as Body;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    AggregateBody, AggregateEvents, BasketChange, ChangeOrigin, ComplaintRecord, ErasePerson,
    ErasureDelivery, Expire, JointBuyers, LinkedErasure, LinkedEvents, MergedRecord, MovingProfile,
    NoteErased, PersonBody, PersonChange, ResetPerson, ResidentHome, RevenueChange, Sealed,
    SharedCommands, SliceNote, UsersCommand, WrappedKey,
};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message as _;

use super::anonymous_events::anonymize_event;
use super::checks::check_room_for_events;
use crate::crypto::{DEFAULT_TENANT, DataKey, EntropySource, SealError, UserKey};
use crate::read::{
    RecordReader, UserReadError, read_erasure_record, read_merged_users, read_salt,
    read_wrapped_key,
};
use crate::records::consent::{ConsentPatch, DeclaredInterests};
use crate::records::counters::{CountingPolicy, day_of};
use crate::records::event::{EventKind, UserEvent, check_events};
use crate::records::facts::StoredRequestFacts;
use crate::records::outcome::CommandRefusal;
use crate::records::record_cipher::RecordCipher;
use crate::records::schema::{FORMAT, pair_key_to_items};
use crate::records::tally::ReportChanges;
use crate::records::tombstone::EventArrival;

/// The error for a command that could not be built. Nothing was proposed.
#[derive(Debug, thiserror::Error)]
pub enum CommandBuildError {
    /// The content of the command is not valid.
    #[error(transparent)]
    Refused(#[from] CommandRefusal),
    /// The user's key could not be read.
    #[error(transparent)]
    Read(#[from] UserReadError),
    /// A key is missing, or sealing failed.
    #[error(transparent)]
    Seal(#[from] SealError),
}

impl CommandBuildError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused(error) => error.kind(),
            Self::Read(error) => error.kind(),
            Self::Seal(error) => error.kind(),
        }
    }
}

/// The time of the user's request, and the time of the proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommandTime {
    /// The request time, by the clock of the edge that received the request; 0 if unknown.
    pub requested_at: UnixMillis,
    /// The proposal time, by the clock of the proposing node.
    pub proposed_at: UnixMillis,
}

impl From<UnixMillis> for CommandTime {
    fn from(now: UnixMillis) -> Self {
        Self { requested_at: UnixMillis(0), proposed_at: now }
    }
}

/// A user's request to be erased.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct UserErasure {
    /// The hash of the receipt's id.
    pub receipt_hash: [u8; 32],
    /// The hash of the receipt's id and the user's key together.
    pub holder_hash: [u8; 32],
    /// Whether training could use the user's data until now.
    pub is_trainable: bool,
    /// Whether the user has only moved away.
    pub is_move: bool,
    /// The `receipt_hash` of the user's last erasure.
    pub earlier_receipt: Option<[u8; 32]>,
    /// The days that the user's pack gives for an erasure.
    pub deadline_days: u32,
    /// The deadline of the desk's case. Without it, the days count from the call.
    pub due_ms: Option<i64>,
    /// Whether a search has found neither records nor decisions of the user.
    pub is_unknown: bool,
    /// The account that has taken the user's history.
    pub merged_into: Option<UserKey>,
    /// The erasures of the person's other ids.
    pub linked: Vec<LinkedErasure>,
    /// For a move or a login: the hash of the head whose history has gone on. A later change stops the erasure.
    pub seen_record: Option<[u8; 32]>,
    /// For a move: whether the user gives up a history that can't come along.
    pub is_given_up: bool,
    /// The ids and domains that the erasure must reach too.
    pub delivery: ErasureDelivery,
}

/// Builds the commands of one group. It reads keys and salts from the group's records.
///
/// `now` comes from the clock of the leader or the proposer. No code that applies a command reads a clock.
#[derive(Clone)]
pub struct CommandBuilder {
    cipher: Arc<RecordCipher>,
    entropy: Arc<dyn EntropySource>,
    origin: ChangeOrigin,
}

impl fmt::Debug for CommandBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CommandBuilder({})", self.cipher.group())
    }
}

impl CommandBuilder {
    /// Creates a builder that takes its randomness from `entropy`.
    pub fn with_entropy(cipher: Arc<RecordCipher>, entropy: Box<dyn EntropySource>) -> Self {
        Self { cipher, entropy: entropy.into(), origin: ChangeOrigin::Request }
    }

    /// Returns a builder whose changes of users have come by this way.
    #[must_use]
    pub fn with_origin(&self, origin: ChangeOrigin) -> Self {
        Self { origin, ..self.clone() }
    }

    /// Changes consent and switches. Absent fields stay as they are.
    ///
    /// # Errors
    /// [`CommandBuildError`], here and in the methods below.
    pub fn put_consent(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        patch: ConsentPatch,
        when: impl Into<CommandTime>,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let change = Body::Consent(patch.validate()?.to_change());
        let mut when = when.into();
        // A move brings choices that are older than its request.
        when.requested_at = when.requested_at.max(patch.requested_at);
        self.build_user_change(reader, user, change, when)
    }

    /// Replaces the declared interests.
    pub fn put_interests(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        interests: &DeclaredInterests,
        when: impl Into<CommandTime>,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::Interests(interests.to_record()?), when.into())
    }

    /// Records events that are linked to their user, with the facts that the decision to store them was based
    /// on.
    pub fn record_linked_events(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        events: &[UserEvent],
        facts: Option<&StoredRequestFacts>,
        counting: CountingPolicy,
        when: impl Into<CommandTime>,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        check_events(events)?;
        check_room_for_events(reader, user)?;
        let events = events.iter().map(UserEvent::to_record).collect();
        let facts = facts.map(StoredRequestFacts::to_proto);
        let uncounted = counting == CountingPolicy::Uncounted;
        let change =
            Body::Events(LinkedEvents { events, facts, uncounted, instructions_only: false });
        self.build_user_change(reader, user, change, when.into())
    }

    /// Adds the profile of a guest or a former home. It needs log version 14.
    pub fn add_profile(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        profile: MovingProfile,
        when: CommandTime,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::Profile(profile), when)
    }

    /// Returns the change that deletes what a user did and liked: up to a time, or else all. It needs log version 14.
    pub fn plan_reset(
        &self,
        user: &UserKey,
        until: Option<UnixMillis>,
        name: Option<Sealed>,
    ) -> Result<Change, CommandBuildError> {
        let hash_key = DataKey::generate(self.entropy.as_ref())?;
        Ok(Change::Reset(ResetPerson {
            row_key: user.as_bytes().into(),
            until_ms: until.map(|at| at.0),
            name,
            marks: Some(self.cipher.wrap_dedup_key(user, &hash_key)?),
        }))
    }

    /// Records the instructions of a user who has no profile. They feed no profile, no count and no model.
    pub fn record_instructions(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        events: &[UserEvent],
        when: CommandTime,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        check_events(events)?;
        check_room_for_events(reader, user)?;
        let events = events.iter().map(UserEvent::to_record).collect();
        let change = LinkedEvents { events, facts: None, uncounted: true, instructions_only: true };
        self.build_user_change(reader, user, Body::Events(change), when)
    }

    /// Gives a resident's head its home again. It needs log version 15.
    pub fn correct_home(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        home: ResidentHome,
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::ResidentHome(home), now.into())
    }

    /// Records that `domain` holds a visitor's slice of the user. `name` is the sealed id for messages to it.
    pub fn record_slice(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        domain: &DomainId,
        name: Option<Sealed>,
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let note = SliceNote { domain: domain.to_string(), name, ..SliceNote::default() };
        self.build_user_change(reader, user, Body::Slice(note), now.into())
    }

    /// Records that the user moves to another domain, or arrives from one. It needs log version 13.
    pub fn record_move(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        note: SliceNote,
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::Slice(note), now.into())
    }

    /// Records that the user was merged with others.
    pub fn record_merge(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        others: MergedRecord,
        when: CommandTime,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::Merged(others), when)
    }

    /// Stores a complaint, or its answer.
    pub fn record_complaint(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        row: ComplaintRecord,
        when: CommandTime,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_user_change(reader, user, Body::Complaint(row), when)
    }

    /// Erases all data of the user. The builder reads nothing: the erasure covers all records that exist when it
    /// is applied.
    pub fn erase_user(
        &self,
        user: &UserKey,
        erase: &UserErasure,
        when: impl Into<CommandTime>,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let CommandTime { requested_at, proposed_at: now } = when.into();
        let hash_key = DataKey::generate(self.entropy.as_ref())?;
        let change = ErasePerson {
            row_key: user.as_bytes().to_vec(),
            receipt: erase.receipt_hash.to_vec(),
            holder: erase.holder_hash.to_vec(),
            asked_ms: requested_at.0,
            marks: Some(self.cipher.wrap_dedup_key(user, &hash_key)?),
            learnable: erase.is_trainable,
            is_move: erase.is_move,
            deadline_days: erase.deadline_days,
            due_ms: erase.due_ms,
            is_unknown: erase.is_unknown,
            earlier_receipt: erase.earlier_receipt.map(Vec::from),
            merged_into: erase.merged_into.map(|account| account.as_bytes().to_vec()),
            linked: erase.linked.clone(),
            seen_record: erase.seen_record.map(Vec::from),
            is_given_up: erase.is_given_up,
            delivery: Some(erase.delivery.clone()),
        };
        Ok(self.encode_command(Change::Erase(change), now))
    }

    /// Deletes what is past its time. It needs log version 10.
    pub fn expire(&self, change: Expire, now: UnixMillis) -> Pinned<Bytes> {
        self.encode_command(Change::Expire(change), now)
    }

    /// Records that `domain` has erased its slice. `receipt` is the hash of the erasure receipt's id.
    pub fn record_slice_erasure(
        &self,
        receipt: &[u8; 32],
        domain: &DomainId,
        now: UnixMillis,
    ) -> Pinned<Bytes> {
        let change = NoteErased {
            receipt: receipt.to_vec(),
            domain: domain.to_string(),
            awaits_former_home: false,
        };
        self.encode_command(Change::Erased(change), now)
    }

    /// Records that an erasure waits for `domain`, which may be a former home. It needs log version 4.
    pub fn await_former_home(
        &self,
        receipt: &[u8; 32],
        domain: &DomainId,
        now: UnixMillis,
    ) -> Pinned<Bytes> {
        let change = NoteErased {
            receipt: receipt.to_vec(),
            domain: domain.to_string(),
            awaits_former_home: true,
        };
        self.encode_command(Change::Erased(change), now)
    }

    /// Counts events without a link to their user. Events from before an erasure are left out. A command
    /// without events only starts the day of `now`, which destroys the salt of the day before.
    ///
    /// The outcome may be a refusal with code `Salt`. Then another command started the day first, or the local
    /// replica was behind. Build the command again once the replica has caught up.
    pub fn record_anonymous_events(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        events: &[UserEvent],
        counting: CountingPolicy,
        when: impl Into<CommandTime>,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let when = when.into();
        let now = when.proposed_at;
        check_events(events)?;
        let is_erased = self.read_past_test(reader, user, when)?;
        // A merged guest is no further person. Its account may be in another group, under another salt.
        // On the day of a rename, the former id may have counted already.
        let links = read_merged_users(reader, &self.cipher, user)?;
        let lacks_customer = !counting.has_customer()
            || links.account.is_some() && !links.is_renamed
            || links.newest_id.is_some()
            || links.renamed_at.is_some_and(|at| day_of(at) == day_of(now));
        let has_purchases = events.iter().any(|event| event.kind == EventKind::Purchase);
        self.build_aggregate(reader, now, |salt| {
            let remaining = events.iter().filter(|event| !is_erased(event));
            let baskets = (has_purchases || lacks_customer).then(|| BasketChange {
                buyer_mark: salt.keyed_hash("buyer", &[user.as_bytes()]).into(),
                lacks_customer,
                ..BasketChange::default()
            });
            let events =
                remaining.map(|event| anonymize_event(salt, user, event, counting)).collect();
            let witness = counting.to_witness().into();
            AggregateBody { events, baskets, witness, ..AggregateBody::default() }
        })
    }

    /// Returns whether an erasure or a reset makes the group drop all these events.
    pub fn are_events_past(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        events: &[UserEvent],
        when: CommandTime,
    ) -> Result<bool, UserReadError> {
        let is_past = self.read_past_test(reader, user, when)?;
        Ok(events.iter().all(is_past))
    }

    /// Returns the test by which a proposer tells the events from before a user's erasure or reset.
    fn read_past_test<'a>(
        &self,
        reader: &'a RecordReader,
        user: &UserKey,
        CommandTime { requested_at, proposed_at }: CommandTime,
    ) -> Result<impl Fn(&UserEvent) -> bool + use<'a>, UserReadError> {
        let erasure = read_erasure_record(reader, &self.cipher, user, proposed_at)?;
        let has = |key: &[u8]| reader.get(key).is_ok_and(|row| row.is_some());
        // Replicas need not agree on what a proposer leaves out, so the newest rule holds here.
        let arrival =
            EventArrival { origin: self.origin, requested_at, log_version: LogVersion::NEWEST };
        Ok(move |event: &UserEvent| erasure.is_past(event, arrival, has))
    }

    /// Adds to the cells of the report. The command has each `mark` only as a hash under the day's salt.
    pub fn record_tallies(
        &self,
        reader: &RecordReader,
        changes: ReportChanges<'_>,
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_aggregate(reader, now, |salt| {
            let mut tallies = changes.tallies.to_vec();
            for tally in tallies.iter_mut().filter(|tally| !tally.mark.is_empty()) {
                tally.mark = salt.keyed_hash("reaction", &[&tally.mark]).into();
                tally.list_mark = salt.keyed_hash("reactions", &[&tally.list_mark]).into();
            }
            AggregateBody {
                tallies,
                census: changes.census.into(),
                exposures: changes.exposures.into(),
                test_states: changes.test_states.into(),
                ..AggregateBody::default()
            }
        })
    }

    /// Does the same for revenue. It needs log version 13.
    pub fn record_revenue(
        &self,
        reader: &RecordReader,
        changes: &[RevenueChange],
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        self.build_aggregate(reader, now, |salt| {
            let mut revenue = changes.to_vec();
            for change in &mut revenue {
                change.mark = salt.keyed_hash("revenue", &[&change.mark]).into();
            }
            AggregateBody { revenue, ..AggregateBody::default() }
        })
    }

    /// Records the buyers that one call of an import has seen for pairs. It needs log version 14.
    pub fn record_joint_buyers(
        &self,
        reader: &RecordReader,
        buyers: &[JointBuyers],
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let baskets = Some(BasketChange { joint_buyers: buyers.into(), ..BasketChange::default() });
        self.build_aggregate(reader, now, |_| AggregateBody { baskets, ..AggregateBody::default() })
    }

    /// Seals these plain counters, and deletes those of pairs with a sensitive item. It needs log version 14.
    pub fn seal_counters(
        &self,
        reader: &RecordReader,
        keys: Vec<Vec<u8>>,
        is_sensitive: impl Fn(&ItemId) -> bool,
        now: UnixMillis,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let (counters_to_delete, counters_to_seal) = keys
            .into_iter()
            .partition(|key| pair_key_to_items(key).iter().flatten().any(&is_sensitive));
        let baskets =
            Some(BasketChange { counters_to_seal, counters_to_delete, ..BasketChange::default() });
        self.build_aggregate(reader, now, |_| AggregateBody { baskets, ..AggregateBody::default() })
    }

    fn build_aggregate(
        &self,
        reader: &RecordReader,
        now: UnixMillis,
        build_body: impl FnOnce(&DataKey) -> AggregateBody,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        let day =
            day_of(now).ok_or_else(|| CommandRefusal::malformed("the time is before 1970"))?;
        let (salt, wrapped) = self.get_or_create_salt(reader, day)?;
        let mut body = build_body(&salt);
        if let Some(baskets) = &mut body.baskets {
            baskets.key = Some(self.cipher.wrap_basket_key(day, &salt.derive_basket_key())?);
        }
        let plain = body.encode_to_vec();
        let context = self.cipher.day_context(day);
        let body = salt.seal_body(self.entropy.as_ref(), &context, &plain)?;
        let change = AggregateEvents { day, salt: Some(wrapped), body: Some(body) };
        Ok(self.encode_command(Change::Aggregate(change), now))
    }

    fn build_user_change(
        &self,
        reader: &RecordReader,
        user: &UserKey,
        change: Body,
        when: CommandTime,
    ) -> Result<Pinned<Bytes>, CommandBuildError> {
        // INVARIANT: the erasure epoch is read before the key. If the user is erased between the two reads, the
        // command has the old epoch and is refused. In the other order, the command would carry the old key
        // into the new epoch.
        let erasure_epoch =
            read_erasure_record(reader, &self.cipher, user, when.proposed_at)?.erasure_epoch();
        let (key, wrapped) = self.get_or_create_key(reader, user)?;
        let plain = PersonBody { change: Some(change) }.encode_to_vec();
        let context = self.cipher.body_context(user);
        let body = key.seal_body(self.entropy.as_ref(), &context, &plain)?;
        let change = PersonChange {
            row_key: user.as_bytes().to_vec(),
            key: Some(wrapped),
            body: Some(body),
            life: erasure_epoch,
            asked_ms: when.requested_at.0,
            origin: self.origin.into(),
        };
        Ok(self.encode_command(Change::Person(change), when.proposed_at))
    }

    /// Returns the user's data key, or a fresh key for a new user.
    fn get_or_create_key(
        &self,
        reader: &RecordReader,
        user: &UserKey,
    ) -> Result<(DataKey, WrappedKey), CommandBuildError> {
        if let Some(wrapped) = read_wrapped_key(reader, user)? {
            return Ok((self.cipher.unwrap_data_key(user, &wrapped)?, wrapped));
        }
        let key = DataKey::generate(self.entropy.as_ref())?;
        let wrapped = self.cipher.wrap_data_key(user, &key)?;
        Ok((key, wrapped))
    }

    fn get_or_create_salt(
        &self,
        reader: &RecordReader,
        day: u32,
    ) -> Result<(DataKey, WrappedKey), CommandBuildError> {
        let stored = read_salt(reader)?.filter(|row| row.day == day);
        if let Some(wrapped) = stored.and_then(|row| row.salt) {
            return Ok((self.cipher.unwrap_salt(day, &wrapped)?, wrapped));
        }
        let salt = DataKey::generate(self.entropy.as_ref())?;
        let wrapped = self.cipher.wrap_salt(day, &salt)?;
        Ok((salt, wrapped))
    }

    /// Builds a command that needs no sealing.
    pub fn encode_command(&self, change: Change, now: UnixMillis) -> Pinned<Bytes> {
        let command = UsersCommand {
            format: FORMAT,
            at_ms: now.0,
            tenant: DEFAULT_TENANT,
            change: Some(change),
            doubts_future_times: true,
        };
        Pinned::new(self.cipher.home().clone(), command.encode_to_vec().into())
    }
}

/// Joins changes of users and aggregate events into one command. The leader gives it its time. It needs log version 16.
pub fn share_commands<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Bytes {
    let change = Some(Change::Shared(SharedCommands { parts: parts.map(Vec::from).collect() }));
    let command =
        UsersCommand { format: FORMAT, tenant: DEFAULT_TENANT, change, ..UsersCommand::default() };
    command.encode_to_vec().into()
}
