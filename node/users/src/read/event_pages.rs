//! Reads a user's events page by page, so that a million of them need no more memory than one page.

use std::collections::BTreeMap;
use std::ops::Bound;

use bailiwick_core::ids::{EventId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_raft::store::machine::KeyValue;

use super::{RECORDS_PER_PAGE, RecordReader, UserReadError, UserReader};
use crate::crypto::UserKey;
use crate::records::bucket::{bucket_key, hash_to_bound, key_to_bound, open_bucket};
use crate::records::event::{event_record_key, hash_event_id};
use crate::records::head::HeadDetail;
use crate::records::schema::UsersRecordKind;
use crate::{EventKind, RecordCipher, UserEvent};

/// The most bytes of an exported event without its three ids.
const FIXED_EVENT_BYTES: usize = 68;
/// The number of buckets read at once.
const BUCKETS_PER_PAGE: usize = 24;

/// The time and the id of an event.
pub type TimePosition = (i64, String);

/// Some events of a user.
pub struct EventPage<P> {
    pub events: Vec<UserEvent>,
    /// The position after which the next page begins; `None` at the end.
    pub next: Option<P>,
}

/// The card that a complaint is about.
#[derive(Clone)]
pub struct ContestedCard {
    /// The id of the complaint.
    pub complaint: String,
    pub item: String,
    /// The card's list. Without it, any list up to `contested_at` may be meant.
    pub log_id: Option<String>,
    pub contested_at: UnixMillis,
}

impl ContestedCard {
    fn is_shown_by(&self, event: &UserEvent) -> bool {
        let is_of_list = match self.log_id {
            Some(_) => event.log_id == self.log_id,
            None => event.at <= self.contested_at,
        };
        is_of_list && event.kind == EventKind::Impression && event.item.as_str() == self.item
    }
}

/// The reader of one user's events. Each method fails with a [`UserReadError`] if a record can't be read.
pub struct EventReader<'a> {
    cipher: &'a RecordCipher,
    rows: Option<UserReader<'a>>,
}

impl<'a> EventReader<'a> {
    /// Opens the user's records. An unknown user has no events.
    pub fn open(
        reader: &'a RecordReader,
        cipher: &'a RecordCipher,
        user: &UserKey,
    ) -> Result<Self, UserReadError> {
        Ok(Self { cipher, rows: UserReader::open(reader, cipher, user, HeadDetail::Choices)? })
    }

    pub(super) fn from_rows(rows: UserReader<'a>) -> Self {
        Self { cipher: rows.cipher, rows: Some(rows) }
    }

    /// Reads the oldest events after a position. Records are stored by hash, so each page reads all of them.
    pub fn read_by_time(
        &self,
        after: Option<&TimePosition>,
        bytes_max: usize,
    ) -> Result<Pinned<EventPage<TimePosition>>, UserReadError> {
        let mut oldest = BTreeMap::new();
        let mut bytes = 0;
        let mut end = None::<TimePosition>;
        self.visit_all(|event| {
            let position = (event.at.0, event.id.as_str().to_owned());
            if Some(&position) <= after || end.as_ref().is_some_and(|end| position > *end) {
                return;
            }
            bytes += estimate_bytes(&event);
            oldest.insert(position, event);
            while bytes > bytes_max
                && let Some((position, newest)) = oldest.pop_last()
            {
                bytes -= estimate_bytes(&newest);
                end = Some(position);
            }
        })?;
        let next = end.and(oldest.keys().next_back().cloned());
        let page = EventPage { events: oldest.into_values().collect(), next };
        Ok(Pinned::new(self.cipher.home().clone(), page))
    }

    /// Reads the next events in the order of their records. The first page begins after the empty position.
    pub fn read_by_row(&self, after: &[u8]) -> Result<Pinned<EventPage<Vec<u8>>>, UserReadError> {
        Ok(Pinned::new(self.cipher.home().clone(), self.scan_rows(after)?))
    }

    /// Finds the last impression of each card, by the id of its complaint.
    pub fn find_impressions(
        &self,
        cards: &[ContestedCard],
    ) -> Result<Pinned<BTreeMap<String, UserEvent>>, UserReadError> {
        let mut found = BTreeMap::<String, UserEvent>::new();
        self.visit_all(|event| {
            for card in cards.iter().filter(|card| card.is_shown_by(&event)) {
                if found.get(&card.complaint).is_none_or(|other| other.at < event.at) {
                    found.insert(card.complaint.clone(), event.clone());
                }
            }
        })?;
        Ok(Pinned::new(self.cipher.home().clone(), found))
    }

    /// Counts the events that are no instructions.
    pub fn count_signals(&self) -> Result<u64, UserReadError> {
        let mut count = 0;
        self.visit_all(|event| count += u64::from(!event.kind.is_instruction()))?;
        Ok(count)
    }

    /// Returns whether some event was undone.
    pub fn has_undos(&self) -> Result<bool, UserReadError> {
        let mut is_found = false;
        self.visit_all(|event| is_found |= event.is_undone())?;
        Ok(is_found)
    }

    /// Returns whether an event with the same id is stored.
    pub fn has_event(&self, event: &UserEvent) -> Result<bool, UserReadError> {
        Ok(self.find_event(&event.id)?.is_some())
    }

    /// Returns whether an event with the same id, but another item or kind, is stored. An undone one is the same.
    pub fn has_other_event(&self, event: &UserEvent) -> Result<bool, UserReadError> {
        Ok(self.find_event(&event.id)?.is_some_and(|stored| {
            stored.item != event.item || stored.target_kind() != event.target_kind()
        }))
    }

    pub(super) fn find_event(&self, id: &EventId) -> Result<Option<UserEvent>, UserReadError> {
        let Some(user) = &self.rows else { return Ok(None) };
        let key = event_record_key(&user.person, &user.key, id);
        if let Some(value) = user.reader.get(&key)? {
            return Ok(Some(UserEvent::from_record(&user.open_record(&key, &value)?)?));
        }
        let Some(row) = read_buckets(user, &hash_event_id(&user.key, id), 1)?.pop() else {
            return Ok(None);
        };
        Ok(user
            .open_with_key(|key| open_bucket(self.cipher, key, &row.key, &row.value))?
            .into_iter()
            .find(|event| event.id == *id))
    }

    pub(super) fn visit_all(&self, mut visit: impl FnMut(UserEvent)) -> Result<(), UserReadError> {
        let mut next = Some(Vec::new());
        while let Some(after) = next {
            let page = self.scan_rows(&after)?;
            for event in page.events {
                visit(event);
            }
            next = page.next;
        }
        Ok(())
    }

    /// The position is the keyed hash of an event's id. Events move from records of their own to buckets, so reading in that
    /// order misses none.
    fn scan_rows(&self, after: &[u8]) -> Result<EventPage<Vec<u8>>, UserReadError> {
        let Some(user) = &self.rows else {
            return Ok(EventPage { events: Vec::new(), next: None });
        };
        let prefix = UsersRecordKind::Event.user_record_key(&user.person);
        let last_key = UsersRecordKind::Event.user_part_key(&user.person, after);
        let rows = user.reader.scan_prefix(&prefix, Some(&last_key), RECORDS_PER_PAGE)?;
        let buckets = read_buckets(user, after, BUCKETS_PER_PAGE)?;
        let mut events = Vec::new();
        for row in &rows {
            events.push(UserEvent::from_record(&user.open_record(&row.key, &row.value)?)?);
        }
        for row in &buckets {
            events.extend(
                user.open_with_key(|key| open_bucket(self.cipher, key, &row.key, &row.value))?,
            );
        }
        let last_row = rows
            .get(RECORDS_PER_PAGE - 1)
            .and_then(|row| UsersRecordKind::Event.read_user_part(&row.key));
        let last_bucket = buckets
            .get(BUCKETS_PER_PAGE - 1)
            .map(|row| [key_to_bound(&row.key), u64::MAX].map(u64::to_be_bytes).concat());
        let next = last_row.map(|(_, id)| id.to_vec()).into_iter().chain(last_bucket).min();
        // Most users have one page of buckets, which needs no hashes.
        if after.is_empty() && rows.is_empty() && next.is_none() {
            return Ok(EventPage { events, next });
        }
        let mut by_hash: BTreeMap<_, _> =
            events.into_iter().map(|event| (hash_event_id(&user.key, &event.id), event)).collect();
        by_hash.retain(|hash, _| {
            after < &hash[..] && next.as_ref().is_none_or(|last| hash[..] <= last[..])
        });
        Ok(EventPage { events: by_hash.into_values().collect(), next })
    }
}

/// Reads the first buckets from the one that would hold `hash`.
fn read_buckets(
    user: &UserReader<'_>,
    hash: &[u8],
    limit: usize,
) -> Result<Vec<KeyValue>, UserReadError> {
    let [from, to] = [hash_to_bound(hash), u64::MAX].map(|bound| bucket_key(&user.person, bound));
    Ok(user.reader.scan_range((Bound::Included(&from), Bound::Included(&to)), limit)?)
}

fn estimate_bytes(event: &UserEvent) -> usize {
    let log_id = event.log_id.as_ref().map_or(0, String::len);
    let reason = event.reason.as_ref().map_or(0, |reason| reason.key.as_str().len())
        + event.reason_item().map_or(0, |item| item.as_str().len());
    FIXED_EVENT_BYTES + event.id.as_str().len() + event.item.as_str().len() + log_id + reason
}
