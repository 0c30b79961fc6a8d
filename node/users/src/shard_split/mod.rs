//! Divides a users group into several, offline, for `restore --groups`.
//!
//! A user's group is the slot modulo the number of groups. With a multiple of that number, each new group has one
//! parent. The parent keeps its own number and its share of the users, and gives the others to its child shards.
//!
//! ```text
//! parent ── ShardSplit::take_page ──> InheritedRows ── ShardSplit::give_records ──> child shard
//! ```

mod inheritance;

use std::collections::BTreeMap;

use bailiwick_core::ids::GroupId;
use bailiwick_proto::store::{
    CounterRecord, ErasedLearning, ErasureRecord, LineageRecord, TombstoneRecord,
};
use bailiwick_raft::store::machine::{CommandPosition, KeyValue, StateView};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message as _;

pub use self::inheritance::InheritedRecords;
use self::inheritance::MovedUser;
use crate::commands::user_writer::{delete_user, withdraw_counts};
use crate::crypto::{DomainSecret, UserKey};
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{counter_key, set_users_aside};
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::schema::{SEALED_NAME_MARK, UsersRecordKind};

/// The records of one kind that a page has. A key record brings all records of its user along.
const RECORDS_PER_PAGE: usize = 256;

/// The place of a kind of record after a split.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordFate {
    /// The record takes all erasable records of its user to the user's group.
    LeadsUser,
    /// The record goes to its user's group by itself, since it outlives the user.
    FollowsUser,
    /// The record goes where the tombstone of its erasure has gone.
    FollowsTombstone,
    /// Each group gets a copy.
    Shared,
    /// The record stays, but later users of aggregate events no longer add to it.
    SetAside,
    /// The record stays, unless a key record takes it along.
    Untouched,
}

fn choose_fate(kind: UsersRecordKind) -> RecordFate {
    use UsersRecordKind as Kind;
    match kind {
        Kind::Key => RecordFate::LeadsUser,
        Kind::Tombstone | Kind::Case | Kind::Outbox => RecordFate::FollowsUser,
        Kind::Erasure => RecordFate::FollowsTombstone,
        // A deduplication hash names no user. Without it, a child shard would take a repeated or an erased event for a
        // new one.
        Kind::Salt | Kind::DedupHash | Kind::Scan => RecordFate::Shared,
        Kind::Counter | Kind::Pair | Kind::KindCounter => RecordFate::SetAside,
        // A basket knows how often its group had been divided, so its readers set it aside.
        Kind::BasketKey | Kind::Basket => RecordFate::Untouched,
        Kind::Consent
        | Kind::Facts
        | Kind::Interests
        | Kind::Profile
        | Kind::LongProfile
        | Kind::Blocks
        | Kind::Slices
        | Kind::Event
        | Kind::Bucket
        | Kind::ItemUser
        | Kind::Merged
        | Kind::Complaint
        | Kind::Tally
        | Kind::Revenue
        | Kind::Exposure
        | Kind::TestState
        | Kind::LogHead
        | Kind::Census
        | Kind::Statement
        | Kind::Learning
        | Kind::Shop
        | Kind::OrderHash
        | Kind::OrderSpan
        | Kind::Departures
        | Kind::Lineage => RecordFate::Untouched,
    }
}

/// The moment of an erasure, which both its record and its user's tombstone name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ErasureMoment {
    log_index: u64,
    erased_ms: i64,
}

/// The records of one page, by the number of the child shard that gets them.
pub type SplitPage = BTreeMap<u16, InheritedRecords>;

/// The split of one group. A missing epoch key halts the view that it works on.
pub struct ShardSplit<'a> {
    parent: &'a RecordCipher,
    secret: &'a DomainSecret,
    lineage: LineageRecord,
    /// The kinds that are left, the next one last. Tombstones come before erasures, and the salt before the
    /// deduplication hashes.
    kinds: Vec<UsersRecordKind>,
    last_key: Option<Bytes>,
    erasure_groups: BTreeMap<ErasureMoment, u16>,
    /// True if the parent seals the ids in its counters. Plain ones would show in a child's files what each user took.
    has_sealed_counters: bool,
}

impl<'a> ShardSplit<'a> {
    /// Begins the split after which the parent and its child shards have this lineage.
    pub fn new(parent: &'a RecordCipher, secret: &'a DomainSecret, lineage: LineageRecord) -> Self {
        let kinds = UsersRecordKind::ALL.into_iter().rev();
        let kinds = kinds.filter(|kind| choose_fate(*kind) != RecordFate::Untouched).collect();
        Self {
            parent,
            secret,
            lineage,
            kinds,
            last_key: None,
            erasure_groups: BTreeMap::new(),
            has_sealed_counters: false,
        }
    }

    /// Returns the numbers of the parent's child shards.
    pub fn list_child_shards(&self) -> impl Iterator<Item = u16> + use<> {
        let step = self.lineage.former_groups.last().map_or(1, |count| *count as usize);
        (self.parent_number()..self.lineage.groups as u16).step_by(step).skip(1)
    }

    /// Returns whether the parent has records left for [`Self::take_page`].
    pub fn is_unfinished(&self) -> bool {
        !self.kinds.is_empty()
    }

    /// Takes the next records that leave the parent out of its view. With the last ones, each child shard has had a page.
    pub fn take_page(&mut self, view: &mut StateView<'_>) -> SplitPage {
        let mut page =
            SplitPage::from_iter(self.list_child_shards().map(|it| (it, Default::default())));
        let Some(kind) = self.kinds.last().copied() else { return page };
        let sealed_counters = UsersRecordKind::Counter.named_key([SEALED_NAME_MARK]);
        self.has_sealed_counters |= !view.scan_prefix(&sealed_counters, None, 1).is_empty();
        let records = view.scan_prefix(&kind.prefix(), self.last_key.as_deref(), RECORDS_PER_PAGE);
        self.last_key = records.get(RECORDS_PER_PAGE - 1).map(|record| record.key.clone());
        if self.last_key.is_none() {
            self.kinds.pop();
        }
        let parent = self.parent;
        let at = self.first_position();
        for record in records {
            write_batch(parent, view, at, |batch| {
                self.assign_record(batch, kind, record, &mut page)
            });
        }
        if !self.is_unfinished() {
            let key = UsersRecordKind::Lineage.prefix();
            let record =
                KeyValue { key: key.clone().into(), value: self.lineage.encode_to_vec().into() };
            for child_shard in page.values_mut() {
                child_shard.records.push(record.clone());
            }
            write_batch(parent, view, at, |batch| batch.put_plain(key, &self.lineage));
        }
        page
    }

    /// Puts records of the parent into the view of a child shard.
    pub fn give_records(
        &self,
        inheritance: InheritedRecords,
        child_shard: &RecordCipher,
        view: &mut StateView<'_>,
    ) {
        let mut at = self.first_position();
        if self.has_sealed_counters {
            at.log_version = LogVersion::COUNT_RELEASE;
        }
        inheritance.put_into(view, self.parent, child_shard, at);
    }

    fn first_position(&self) -> CommandPosition {
        let index = self.lineage.first_index;
        CommandPosition { index, term: 0, log_version: LogVersion::SHARD_SPLIT }
    }

    fn parent_number(&self) -> u16 {
        match self.parent.group() {
            GroupId::Users { number, .. } => *number,
            _ => 0,
        }
    }

    fn group_of(&self, user: &UserKey) -> u16 {
        (u32::from(self.secret.slot_of(user).get()) % self.lineage.groups) as u16
    }

    fn assign_record(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        kind: UsersRecordKind,
        record: KeyValue,
        page: &mut SplitPage,
    ) -> Result<(), ApplyError> {
        let user = kind.read_user_part(&record.key).map(|(user, _)| user);
        match (choose_fate(kind), user) {
            (RecordFate::LeadsUser, Some(user)) => {
                if let Some(child_shard) = page.get_mut(&self.group_of(&user)) {
                    child_shard.users.push(take_user(batch, user)?);
                }
            }
            (RecordFate::FollowsUser, Some(user)) => {
                let group = self.group_of(&user);
                if kind == UsersRecordKind::Tombstone
                    && let Ok(TombstoneRecord { life, erased_ms, .. }) =
                        decode_record(&record.value)
                {
                    self.erasure_groups.insert(ErasureMoment { log_index: life, erased_ms }, group);
                }
                move_record(batch, record, page.get_mut(&group));
            }
            (RecordFate::FollowsTombstone, _) => self.take_erasure(batch, record, page)?,
            (RecordFate::Shared, _) => {
                for child_shard in page.values_mut() {
                    child_shard.records.push(record.clone());
                }
            }
            (RecordFate::SetAside, _) => self.set_counter_aside(batch, &record)?,
            (RecordFate::LeadsUser | RecordFate::FollowsUser | RecordFate::Untouched, _) => {}
        }
        Ok(())
    }

    /// No tombstone names the earlier erasures of a user who was erased again. All child shards get those, and only the
    /// parent counts them for training.
    fn take_erasure(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        record: KeyValue,
        page: &mut SplitPage,
    ) -> Result<(), ApplyError> {
        let erasure: ErasureRecord = decode_record(&record.value)?;
        let moment = ErasureMoment { log_index: erasure.log_index, erased_ms: erasure.erased_ms };
        if let Some(group) = self.erasure_groups.get(&moment) {
            move_record(batch, record, page.get_mut(group));
        } else {
            let uncounted = ErasureRecord { learning: ErasedLearning::No.into(), ..erasure };
            let copy = KeyValue { value: uncounted.encode_to_vec().into(), ..record };
            for child_shard in page.values_mut() {
                child_shard.records.push(copy.clone());
            }
        }
        Ok(())
    }

    fn set_counter_aside(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        record: &KeyValue,
    ) -> Result<(), ApplyError> {
        let mut counter: CounterRecord = decode_record(&record.value)?;
        set_users_aside(&mut counter, self.lineage.former_groups.len() == 1);
        batch.put_plain(record.key.to_vec(), &counter)
    }
}

fn move_record(
    batch: &mut CommandBatch<'_, '_>,
    record: KeyValue,
    child_shard: Option<&mut InheritedRecords>,
) {
    if let Some(child_shard) = child_shard {
        batch.delete(record.key.to_vec());
        child_shard.records.push(record);
    }
}

/// A user with a damaged head moves too, and can still be erased.
fn take_user(batch: &mut CommandBatch<'_, '_>, user: UserKey) -> Result<MovedUser, ApplyError> {
    let kinds = UsersRecordKind::ALL.into_iter().filter(|kind| kind.is_erasable());
    let records =
        kinds.flat_map(|kind| batch.stored_records(&kind.user_record_key(&user))).collect();
    let counts = skip_damaged(withdraw_counts(batch, &user))?.unwrap_or_default();
    for (item, _) in &counts {
        keep_joint_buyers(batch, counter_key(item))?;
        keep_joint_buyers(batch, batch.cipher.seal_counter_key(item)?)?;
    }
    delete_user(batch, &user);
    Ok(MovedUser { user, records, counts })
}

/// A counter goes with its group's last user. But the buyers of an import are those of the whole domain.
fn keep_joint_buyers(batch: &mut CommandBatch<'_, '_>, key: Vec<u8>) -> Result<(), ApplyError> {
    if !batch.contains_key(&key)
        && let Some(stored) = batch.stored_range(&key[..]..=&key, 1).pop()
        && let Ok(record @ CounterRecord { joint_people: 1.., .. }) = decode_record(&stored.value)
    {
        batch.put_plain(key, &CounterRecord { people: 0, weight: 0.0, ..record })?;
    }
    Ok(())
}

/// Writes what `work` has put into a batch. A record that is damaged changes nothing.
fn write_batch(
    cipher: &RecordCipher,
    view: &mut StateView<'_>,
    at: CommandPosition,
    work: impl FnOnce(&mut CommandBatch<'_, '_>) -> Result<(), ApplyError>,
) {
    let mut batch = CommandBatch::new(cipher, view, at);
    let writes = work(&mut batch).map(|()| batch.into_writes());
    if let Err(ApplyError::Halt(error)) = writes.and_then(|writes| writes.commit(view)) {
        view.halt(error.to_string());
    }
}
