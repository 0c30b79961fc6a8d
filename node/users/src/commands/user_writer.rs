//! One user's records while a command changes them.
//!
//! From log version 10 on, changes gather in the head and in buckets, and [`UserWriter::finish`] writes them. Before
//! that version each value has a record of its own, and is written at once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{EventId, UnixMillis};
use bailiwick_proto::store::{
    ChangeOrigin, ConsentRecord, DecisionFacts, FactsRecord, Interaction, KeyRecord, ProfileRecord,
    TombstoneRecord, UserRole, WrappedKey,
};
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_raft::types::LogVersion;

use super::reason_items::trim_reason_items;
use super::{event_records, outbox};
use crate::BEFORE_ANY_CHOICE;
use crate::crypto::{DataKey, UserKey};
use crate::records::bucket::{bucket_key, hash_to_bound, key_to_bound, open_bucket, split_bucket};
use crate::records::command_batch::CommandBatch;
use crate::records::consent::PrivacyChoices;
use crate::records::counters::{LinkedCount, count_linked_user, day_of, uncount_user};
use crate::records::departures::note_departure;
use crate::records::event::{UserEvent, event_record_key, hash_event_id};
use crate::records::head::{HeadDetail, UserHead};
use crate::records::outcome::ApplyError;
use crate::records::profile::ProfileBuilder;
use crate::records::record_cipher::RecordCipher;
use crate::records::schema::{FORMAT, UsersRecordKind};
use crate::records::tombstone::{tombstone_key, tombstone_to_choices};

/// The data key that a command brings, wrapped and open.
pub(super) struct ProposedKey {
    pub(super) wrapped_key: WrappedKey,
    pub(super) key: DataKey,
}

/// The events of a bucket that the command has read.
#[derive(Default)]
pub(super) struct OpenBucket {
    pub(super) events: Vec<UserEvent>,
    pub(super) is_changed: bool,
}

pub(super) struct UserWriter {
    pub(super) user: UserKey,
    pub(super) key: DataKey,
    wrapped_key: WrappedKey,
    /// `None` before log version 10.
    pub(super) head: Option<UserHead>,
    /// The head as it is stored.
    stored_head: Option<UserHead>,
    pub(super) buckets: BTreeMap<u64, OpenBucket>,
    /// The times of the items that have come without an event.
    moved_times: BTreeMap<String, i64>,
    pub(super) origin: ChangeOrigin,
    read_items: ReadItems,
}

/// The part of a user's profile that a command has read.
enum ReadItems {
    /// The head has all items.
    Head,
    /// The head, and these items of the long profile. That record stays as it is.
    Named(BTreeSet<String>),
    /// The head, and the whole long profile.
    Joined,
}

impl UserWriter {
    fn new(user: &UserKey, key: DataKey, wrapped_key: WrappedKey) -> Self {
        Self {
            user: *user,
            key,
            wrapped_key,
            head: None,
            stored_head: None,
            buckets: BTreeMap::new(),
            moved_times: BTreeMap::new(),
            origin: ChangeOrigin::Request,
            read_items: ReadItems::Head,
        }
    }

    /// Opens a stored user as the records are. Returns `None` if there is none.
    pub(super) fn open(
        batch: &CommandBatch<'_, '_>,
        user: &UserKey,
    ) -> Result<Option<Self>, ApplyError> {
        Self::open_for_items(batch, user, None)
    }

    /// Does the same for a command that only adds to the entries of these items, if it names any.
    fn open_for_items(
        batch: &CommandBatch<'_, '_>,
        user: &UserKey,
        items: Option<BTreeSet<String>>,
    ) -> Result<Option<Self>, ApplyError> {
        let Some(record) = batch.get(&UsersRecordKind::Key.user_record_key(user)) else {
            return Ok(None);
        };
        let (wrapped_key, key, mut head) =
            batch.cipher.open_key_record(user, &record, HeadDetail::Counts)?;
        let mut writer = Self::new(user, key, wrapped_key);

        if let Some(head) = &mut head
            && head.has_long_profile
        {
            let items =
                items.filter(|items| head.has_room_for(items.len()) && !head.has_event_rows);
            let long =
                batch.get_sealed(&writer.key, &writer.record_key(UsersRecordKind::LongProfile))?;
            head.add_long_profile(long.unwrap_or_default(), HeadDetail::Counts, items.as_ref())?;
            writer.read_items = items.map_or(ReadItems::Joined, ReadItems::Named);
        }
        Ok(Some(Self { stored_head: head.clone(), head, ..writer }))
    }

    /// Opens a user whose head is damaged. The key still opens the other records.
    pub(super) fn open_without_head(
        batch: &CommandBatch<'_, '_>,
        user: &UserKey,
    ) -> Result<Self, ApplyError> {
        let record = batch.get(&UsersRecordKind::Key.user_record_key(user));
        let wrapped_key = RecordCipher::decode_wrapped_key(&record.unwrap_or_default())?;
        let key = batch.cipher.unwrap_data_key(user, &wrapped_key)?;
        Ok(Self::new(user, key, wrapped_key))
    }

    /// Opens a user in the form of the log's version. The proposed key becomes that of a new user. A command that
    /// only adds to the entries of some items names them in `added_items`.
    pub(super) fn open_or_create(
        batch: &mut CommandBatch<'_, '_>,
        user: &UserKey,
        proposed_key: ProposedKey,
        origin: ChangeOrigin,
        added_items: Option<BTreeSet<String>>,
        now: UnixMillis,
    ) -> Result<Self, ApplyError> {
        let mut writer = match Self::open_for_items(batch, user, added_items)? {
            Some(mut stored) if batch.log_version() >= LogVersion::EXPIRY => {
                stored.convert(batch, now).map(|_| stored)?
            }
            Some(stored) => stored,
            None => Self::create(batch, user, proposed_key, now)?,
        };
        writer.origin = origin;
        // Only facts without a time tell of an import by an earlier release, and the next token replaces them.
        let was_imported = |head: &UserHead| {
            head.facts.as_ref().is_some_and(|facts| facts.stated_ms == 0)
                && head.consent.as_ref().is_none_or(|record| record.asked_ms <= BEFORE_ANY_CHOICE.0)
        };
        let is_imported =
            origin == ChangeOrigin::Import || writer.head.as_ref().is_some_and(was_imported);
        let has_roles = batch.log_version() >= LogVersion::PERSONS;
        if is_imported && has_roles && writer.role() == UserRole::Open {
            writer.put_role(UserRole::Account);
        }
        Ok(writer)
    }

    fn create(
        batch: &mut CommandBatch<'_, '_>,
        user: &UserKey,
        ProposedKey { wrapped_key, key }: ProposedKey,
        now: UnixMillis,
    ) -> Result<Self, ApplyError> {
        let mut head = (batch.log_version() >= LogVersion::EXPIRY).then(UserHead::default);
        if let Some(head) = head.as_mut()
            && batch.log_version() >= LogVersion::PERSONS
        {
            // New records end neither a departure nor a refusal. From now on, only the head has the refusals.
            let at = tombstone_key(user);
            let mut tombstone: TombstoneRecord = batch.get_plain(&at)?.unwrap_or_default();
            let choices = tombstone_to_choices(batch.cipher, user, &tombstone)?;
            head.consent = (choices != PrivacyChoices::default()).then(|| choices.to_record());
            head.facts = batch.cipher.open_kept(user, tombstone.facts.as_ref())?;
            let kept = [&mut tombstone.refusals, &mut tombstone.facts, &mut tombstone.earlier];
            if kept.map(Option::take).iter().any(Option::is_some) {
                batch.put_plain(at, &tombstone)?;
            }
            head.created_ms = now.0;
        }
        let new = Self { head, ..Self::new(user, key, wrapped_key) };
        let record = KeyRecord { format: FORMAT, key: Some(new.wrapped_key.clone()), head: None };
        batch.put_plain(new.record_key(UsersRecordKind::Key), &record).map(|()| new)
    }

    pub(super) fn record_key(&self, kind: UsersRecordKind) -> Vec<u8> {
        kind.user_record_key(&self.user)
    }

    /// Moves the records of earlier log versions into the head, and the first events into buckets. Returns the number of
    /// records that it has read.
    pub(super) fn convert(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        now: UnixMillis,
    ) -> Result<usize, ApplyError> {
        if self.head.is_none() {
            let consent = self.read_consent(batch)?;
            let facts = self.read_facts(batch)?;
            let profile = self.read_profile(batch)?.unwrap_or_default();
            let mut head =
                UserHead { consent, facts, profile, has_event_rows: true, ..UserHead::default() };
            let chosen_ms = head.consent.as_ref().map(|record| record.changed_ms);
            head.used_ms =
                head.entries().map(|entry| entry.at_ms).chain(chosen_ms).max().or(Some(now.0));
            self.head = Some(head);
            for kind in [UsersRecordKind::Consent, UsersRecordKind::Facts, UsersRecordKind::Profile]
            {
                batch.delete(self.record_key(kind));
            }
        }
        event_records::convert_events(batch, self, event_records::CONVERTED_EVENTS_MAX)
    }

    /// Returns whether some events may have records of their own.
    pub(super) fn has_event_rows(&self) -> bool {
        self.head.as_ref().is_none_or(|head| head.has_event_rows)
    }

    /// Returns the items of which the head has all entries. `None` stands for all items.
    pub(super) fn list_read_items(&self) -> Option<&BTreeSet<String>> {
        match &self.read_items {
            ReadItems::Named(items) => Some(items),
            ReadItems::Head | ReadItems::Joined => None,
        }
    }

    /// Notes that the user did something at that time.
    pub(super) fn note_use(&mut self, at: UnixMillis) {
        if let Some(head) = self.head.as_mut()
            && self.origin != ChangeOrigin::Link
        {
            head.used_ms = head.used_ms.max(Some(at.0));
        }
    }

    /// Notes the time of an item without an event. A full profile keeps only its id and its day.
    pub(super) fn date_item(&mut self, entry: &Interaction) {
        let at_ms = self.moved_times.entry(entry.item.clone()).or_default();
        *at_ms = entry.at_ms.max(*at_ms);
    }

    pub(super) fn role(&self) -> UserRole {
        self.head.as_ref().map_or(UserRole::Open, |head| head.role)
    }

    pub(super) fn put_role(&mut self, role: UserRole) {
        if let Some(head) = &mut self.head {
            head.role = role;
        }
    }

    pub(super) fn read_consent(
        &self,
        batch: &CommandBatch<'_, '_>,
    ) -> Result<Option<ConsentRecord>, ApplyError> {
        match &self.head {
            Some(head) => Ok(head.consent.clone()),
            None => batch.get_sealed(&self.key, &self.record_key(UsersRecordKind::Consent)),
        }
    }

    pub(super) fn put_consent(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        record: ConsentRecord,
    ) -> Result<(), ApplyError> {
        match &mut self.head {
            Some(head) => head.consent = Some(record),
            None => {
                batch.put_sealed(&self.key, self.record_key(UsersRecordKind::Consent), &record)?
            }
        }
        Ok(())
    }

    pub(super) fn read_facts(
        &self,
        batch: &CommandBatch<'_, '_>,
    ) -> Result<Option<DecisionFacts>, ApplyError> {
        match &self.head {
            Some(head) => Ok(head.facts.clone()),
            None => Ok(batch
                .get_sealed(&self.key, &self.record_key(UsersRecordKind::Facts))?
                .and_then(|record: FactsRecord| record.facts)),
        }
    }

    pub(super) fn put_facts(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        facts: Option<DecisionFacts>,
    ) -> Result<(), ApplyError> {
        match &mut self.head {
            Some(head) => head.facts = facts,
            None => batch.put_sealed(
                &self.key,
                self.record_key(UsersRecordKind::Facts),
                &FactsRecord { format: FORMAT, facts },
            )?,
        }
        Ok(())
    }

    pub(super) fn read_profile(
        &self,
        batch: &CommandBatch<'_, '_>,
    ) -> Result<Option<ProfileRecord>, ApplyError> {
        match &self.head {
            Some(head) => Ok(Some(head.profile.clone())),
            None => batch.get_sealed(&self.key, &self.record_key(UsersRecordKind::Profile)),
        }
    }

    pub(super) fn put_profile(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        record: ProfileRecord,
    ) -> Result<(), ApplyError> {
        match &mut self.head {
            Some(head) => head.profile = record,
            None => {
                batch.put_sealed(&self.key, self.record_key(UsersRecordKind::Profile), &record)?
            }
        }
        Ok(())
    }

    /// Returns the first stored buckets whose bounds are at least `from`.
    pub(super) fn list_buckets(
        &self,
        batch: &CommandBatch<'_, '_>,
        from: u64,
        limit: usize,
    ) -> Vec<KeyValue> {
        if self.stored_head.as_ref().is_none_or(|head| head.oldest_ms.is_none()) {
            return Vec::new();
        }
        batch.stored_range(
            &bucket_key(&self.user, from)[..]..=&bucket_key(&self.user, u64::MAX),
            limit,
        )
    }

    /// Returns a stored bucket, with this command's changes.
    pub(super) fn open_bucket(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        record: &KeyValue,
    ) -> Result<&mut OpenBucket, ApplyError> {
        Ok(match self.buckets.entry(key_to_bound(&record.key)) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(place) => {
                let events = open_bucket(batch.cipher, &self.key, &record.key, &record.value)?;
                place.insert(OpenBucket { events, is_changed: false })
            }
        })
    }

    fn find_bucket(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        id: &EventId,
    ) -> Result<&mut OpenBucket, ApplyError> {
        match self.list_buckets(batch, hash_to_bound(&hash_event_id(&self.key, id)), 1).first() {
            Some(record) => self.open_bucket(batch, record),
            None => Ok(self.buckets.entry(u64::MAX).or_default()),
        }
    }

    /// Returns the events in buckets that `is_wanted` accepts. It reads all of them.
    pub(super) fn select_events(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        is_wanted: impl Fn(&UserEvent) -> bool,
    ) -> Result<Vec<UserEvent>, ApplyError> {
        let mut found = Vec::new();
        for record in self.list_buckets(batch, 0, usize::MAX) {
            if !self.buckets.contains_key(&key_to_bound(&record.key)) {
                found.extend(
                    open_bucket(batch.cipher, &self.key, &record.key, &record.value)?
                        .into_iter()
                        .filter(&is_wanted),
                );
            }
        }
        found.extend(
            self.buckets.values().flat_map(|open| &open.events).filter(|it| is_wanted(it)).cloned(),
        );
        Ok(found)
    }

    /// Returns whether the stored event with this id is the line of an order.
    pub(super) fn has_order_line(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        id: &EventId,
    ) -> Result<bool, ApplyError> {
        let events = &self.find_bucket(batch, id)?.events;
        Ok(events.iter().any(|event| event.id == *id && event.order_line.is_some()))
    }

    pub(super) fn has_event(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        id: &EventId,
    ) -> Result<bool, ApplyError> {
        if self.has_event_rows() && batch.contains_key(&event_record_key(&self.user, &self.key, id))
        {
            return Ok(true);
        }
        Ok(self.head.is_some()
            && self.find_bucket(batch, id)?.events.iter().any(|event| event.id == *id))
    }

    /// Stores a new event. The user counts once for an item, whatever the user did with it and how often.
    pub(super) fn add_event(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        event: &UserEvent,
        counted_at: Option<UnixMillis>,
    ) -> Result<(), ApplyError> {
        let is_counted_by_record = |writer: &Self| {
            writer.has_event_rows()
                && batch.contains_key(&event_records::item_user_key(writer, event))
        };
        let is_counted = counted_at.is_some() && event.is_positive() && !is_counted_by_record(self);
        let counted_at = if is_counted { counted_at } else { None };
        let Some(head) = &mut self.head else {
            return event_records::put_event(batch, self, event, counted_at);
        };
        if let Some(day) = counted_at.and_then(day_of) {
            head.count_item(event.item.as_str(), day, batch.log_version());
        }
        head.oldest_ms = head.oldest_ms.into_iter().chain([event.at.0]).min();
        if head.expired_upto.is_some() {
            head.expired_oldest_ms = head.expired_oldest_ms.into_iter().chain([event.at.0]).min();
        }
        let bucket = self.find_bucket(batch, &event.id)?;
        bucket.events.push(event.clone());
        bucket.is_changed = true;
        Ok(())
    }

    /// Replaces the event in a bucket that has the same id and time.
    pub(super) fn replace_event(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        event: UserEvent,
    ) -> Result<(), ApplyError> {
        let bucket = self.find_bucket(batch, &event.id)?;
        bucket.events.retain(|stored| stored.id != event.id);
        bucket.events.push(event);
        bucket.is_changed = true;
        Ok(())
    }

    /// Writes the head and the buckets that have changed, and makes the counters follow the head.
    pub(super) fn finish(
        mut self,
        batch: &mut CommandBatch<'_, '_>,
        now: UnixMillis,
    ) -> Result<(), ApplyError> {
        let Some(mut head) = self.head.take() else { return Ok(()) };
        if matches!(self.read_items, ReadItems::Joined) {
            head.profile = ProfileBuilder::new(Some(head.profile)).fit_limits();
        }
        trim_reason_items(batch, &mut self, &mut head)?;
        self.write_buckets(batch)?;
        head.settle_counts(batch.log_version());
        self.date_older_items(&mut head, batch.log_version());
        if Some(&head) == self.stored_head.as_ref() {
            return Ok(());
        }

        if let Some(before) = &self.stored_head
            && batch.log_version() >= LogVersion::CHOICE_RECORD
        {
            if !head.can_teach() {
                note_departure(batch, before, now)?;
            } else if head.is_restated(before) {
                head.restated_ms = Some(now.0);
            }
        }
        self.update_counters(batch, &head.list_counts())?;
        if self.origin != ChangeOrigin::Link
            && outbox::has_new_choice(self.stored_head.as_ref(), &head)
        {
            outbox::queue_choices(batch, &self.user, now)?;
        }
        if outbox::has_younger_age(self.stored_head.as_ref(), &head) {
            outbox::queue_for_holders(batch, &self.user, now)?;
        }
        self.write_record(batch, head)
    }

    fn write_buckets(&self, batch: &mut CommandBatch<'_, '_>) -> Result<(), ApplyError> {
        for (bound, bucket) in self.buckets.iter().filter(|(_, bucket)| bucket.is_changed) {
            batch.delete(bucket_key(&self.user, *bound));
            for (bound, record) in split_bucket(&self.key, *bound, &bucket.events) {
                if !record.kinds.is_empty() {
                    batch.put_sealed(&self.key, bucket_key(&self.user, bound), &record)?;
                }
            }
        }
        Ok(())
    }

    fn date_older_items(&self, head: &mut UserHead, log_version: LogVersion) {
        let before = self.stored_head.as_ref();
        if log_version < LogVersion::PERSONS {
            return head.date_older_items(before);
        }
        // The oldest item may have left the list since the long profile was written.
        if matches!(self.read_items, ReadItems::Joined) {
            head.older_days.clear();
            head.older_ms.take_if(|_| head.profile.older.is_empty());
        }

        let older_ms = head.older_ms;
        let events = self.buckets.values().flat_map(|bucket| &bucket.events);
        let events = events.map(|event| (event.item.as_str(), event.at.0));
        let moved = self.moved_times.iter().map(|(item, at_ms)| (item.as_str(), *at_ms));
        head.date_each_older_item(before, events.chain(moved));
        // The unread items may be older than these.
        if head.has_long_profile {
            head.older_ms = older_ms;
        }
    }

    fn write_record(
        self,
        batch: &mut CommandBatch<'_, '_>,
        mut head: UserHead,
    ) -> Result<(), ApplyError> {
        let long_key = self.record_key(UsersRecordKind::LongProfile);
        let is_long = batch.log_version() >= LogVersion::LONG_PROFILES && !head.has_room_for(0);
        match self.read_items {
            ReadItems::Named(_) => {}
            _ if is_long => batch.put_sealed(&self.key, long_key, &head.take_long_profile())?,
            ReadItems::Joined => batch.delete(long_key),
            ReadItems::Head => {}
        }

        let at = self.record_key(UsersRecordKind::Key);
        let sealed = batch.seal(&self.key, &at, &head.to_record())?;
        let record = KeyRecord { format: FORMAT, key: Some(self.wrapped_key), head: Some(sealed) };
        batch.put_plain(at, &record)
    }

    /// Changes the counters from those of the stored head to `after`.
    pub(super) fn update_counters(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        after: &BTreeMap<&str, LinkedCount>,
    ) -> Result<(), ApplyError> {
        let before = self.list_stored_counts();
        for (item, count) in before.iter().filter(|(item, it)| after.get(*item) != Some(it)) {
            uncount_user(batch, item, *count)?;
        }
        for (item, count) in after.iter().filter(|(item, it)| before.get(*item) != Some(it)) {
            count_linked_user(batch, item, *count)?;
        }
        Ok(())
    }

    fn list_stored_counts(&self) -> BTreeMap<&str, LinkedCount> {
        self.stored_head.as_ref().map(UserHead::list_counts).unwrap_or_default()
    }
}

/// Deletes all records of a user.
pub(crate) fn delete_user(batch: &mut CommandBatch<'_, '_>, user: &UserKey) {
    for kind in UsersRecordKind::ALL.into_iter().filter(|kind| kind.is_erasable()) {
        batch.delete_prefix(&kind.user_record_key(user));
    }
}

/// Takes a user out of the items' counters. Returns each item that counted the user, with that count.
pub(crate) fn withdraw_counts(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
) -> Result<Vec<(String, LinkedCount)>, ApplyError> {
    let Some(writer) = UserWriter::open(batch, user)? else { return Ok(Vec::new()) };
    writer.update_counters(batch, &BTreeMap::new())?;
    let of_head = writer.list_stored_counts().into_iter();
    let mut counts: Vec<_> = of_head.map(|(item, count)| (item.to_owned(), count)).collect();
    for (event, day) in event_records::uncount_events(batch, &writer, usize::MAX)? {
        counts.extend(day.map(|day| (event.item.to_string(), LinkedCount { day, unplayed: 0.0 })));
    }
    Ok(counts)
}
