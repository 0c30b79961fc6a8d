//! Events: what a user did with an item, and how much each event says for the item.

use bailiwick_core::ids::{EventId, ItemId, UnixMillis};
use bailiwick_core::limits::{self, LOG_ID_BYTES_MAX};
use bailiwick_proto::store::{EventRecord, StoredSale};

use super::schema::UsersRecordKind;
use crate::crypto::{DataKey, UserKey};

pub use bailiwick_proto::validate::EventKind;
use bailiwick_proto::validate::{
    CardReason, PlayOutcome, RATING_MAX, RATING_MIN, ReasonKey, UndoTarget,
};

use super::outcome::CommandRefusal;
use super::schema::FORMAT;

/// The section of a profile that an event is added to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProfileSection {
    /// No section. The event is only recorded.
    Excluded,
    /// Explicit opinions.
    Explicit,
    /// Observed behavior.
    Behavior,
}

pub(crate) fn profile_section(kind: EventKind) -> ProfileSection {
    match kind {
        EventKind::Impression | EventKind::Unblock | EventKind::Undo => ProfileSection::Excluded,
        EventKind::View | EventKind::Play | EventKind::Cart | EventKind::Purchase => {
            ProfileSection::Behavior
        }
        EventKind::Like
        | EventKind::Dislike
        | EventKind::Rate
        | EventKind::Follow
        | EventKind::Block => ProfileSection::Explicit,
    }
}

/// An event that is linked to its user.
#[derive(Debug, Clone, PartialEq)]
pub struct UserEvent {
    /// The event's id, unique for the user.
    pub id: EventId,
    pub item: ItemId,
    /// The kind of event.
    pub kind: EventKind,
    /// The rating of an [`EventKind::Rate`]. Other kinds keep the value, but it has no meaning.
    pub value: Option<f64>,
    /// The played share of an [`EventKind::Play`], 0 to 1.
    pub progress: Option<f64>,
    /// The time of the event. A time after the command's own time counts as the command's time.
    pub at: UnixMillis,
    /// The id of the answer that showed the item.
    pub log_id: Option<String>,
    /// The item's position in that answer.
    pub position: Option<u32>,
    /// The order of a purchase. No record keeps it.
    pub order: Option<EventId>,
    /// The events that an [`EventKind::Undo`] takes back.
    pub undo: Option<UndoTarget>,
    /// The price of a purchase.
    pub sale: Option<StoredSale>,
    /// The hash of the kind of a purchase's item. No record keeps it.
    pub item_kind: Option<u64>,
    /// True for a sensitive item, whose purchase makes no pair. No record keeps it.
    pub is_sensitive: bool,
    /// True for an undo whose purchase may have another id, since its order came by another way. No record keeps it.
    pub is_by_order: bool,
    /// A hash of the order's number and the line. It has no key, so it holds after a move or a merge.
    pub order_line: Option<u64>,
    /// The reason of an impression.
    pub reason: Option<CardReason>,
}

impl UserEvent {
    /// Reads an event from a record or a command.
    pub fn from_record(row: &EventRecord) -> Result<Self, CommandRefusal> {
        let bad =
            |error: bailiwick_core::ids::IdError| CommandRefusal::malformed(error.to_string());
        let target = |kind| {
            Ok::<_, CommandRefusal>(UndoTarget {
                kind,
                event: (!row.event.is_empty())
                    .then(|| EventId::new(row.event.as_str()))
                    .transpose()
                    .map_err(bad)?,
            })
        };
        let event = Self {
            undo: row.of.parse().ok().map(target).transpose()?,
            id: EventId::new(row.id.as_str()).map_err(bad)?,
            item: ItemId::new(row.item.as_str()).map_err(bad)?,
            kind: row.kind.parse().map_err(|_| CommandRefusal::unknown_change())?,
            value: row.value,
            progress: row.progress,
            at: UnixMillis(row.at_ms),
            log_id: Some(row.log_id.clone()).filter(|id| !id.is_empty()),
            position: row.position,
            order: None,
            sale: row.sale.clone(),
            item_kind: None,
            is_sensitive: false,
            is_by_order: row.is_by_order,
            order_line: row.order_line,
            reason: row
                .reason
                .as_deref()
                .and_then(ReasonKey::from_name)
                .map(|key| CardReason { key, item: row.reason_item().parse().ok() }),
        };
        event.validate().map(|()| event)
    }

    /// Returns the event as a record. Commands use the same form.
    pub fn to_record(&self) -> EventRecord {
        EventRecord {
            format: FORMAT,
            id: self.id.as_str().to_owned(),
            item: self.item.as_str().to_owned(),
            kind: self.kind.as_str().to_owned(),
            value: self.value,
            progress: self.progress,
            at_ms: self.at.0,
            log_id: self.log_id.clone().unwrap_or_default(),
            position: self.position,
            counted_day: None,
            sale: self.sale.clone(),
            is_by_order: self.is_by_order,
            order_line: self.order_line,
            reason: self.reason.as_ref().map(|reason| reason.key.as_str().to_owned()),
            reason_item: self.reason_item().map(ItemId::to_string),
            of: self.undo.as_ref().map_or("", |target| target.kind.as_str()).to_owned(),
            event: self
                .undo
                .as_ref()
                .and_then(|target| target.event.as_ref())
                .map_or("", EventId::as_str)
                .to_owned(),
        }
    }

    /// Checks the event.
    ///
    /// # Errors
    /// [`CommandRefusal`]: a value that is not finite, a rating without one or outside 0.5 to 5, a progress outside
    /// 0 to 1, or an oversized `log_id`.
    pub fn validate(&self) -> Result<(), CommandRefusal> {
        if self.value.is_some_and(|value| !value.is_finite()) {
            return Err(CommandRefusal::malformed("an event's value is not finite"));
        }
        if self.progress.is_some_and(|progress| !(0.0..=1.0).contains(&progress)) {
            return Err(CommandRefusal::malformed("a progress is not within 0 and 1"));
        }
        if self.log_id.as_ref().is_some_and(|id| id.len() > LOG_ID_BYTES_MAX) {
            return Err(CommandRefusal::malformed(format!(
                "a log_id is over {LOG_ID_BYTES_MAX} bytes"
            )));
        }
        let rated = self.value.is_some_and(|value| (RATING_MIN..=RATING_MAX).contains(&value));
        if self.kind == EventKind::Rate && !rated {
            return Err(CommandRefusal::malformed("a rating needs a value of 0.5 to 5"));
        }
        Ok(())
    }

    /// Returns how much the event says for the item, -1 to 1. Ratings of 0.5 to 5 map to -1 to 1, so the
    /// middle, 2.75, counts as 0. Observed behavior counts more, the more it cost the user.
    pub fn weight(&self) -> f32 {
        match self.kind {
            EventKind::Impression | EventKind::Unblock | EventKind::Undo => 0.0,
            EventKind::View => 0.3,
            EventKind::Play if self.progress.is_some_and(is_skip) => 0.0,
            EventKind::Play => 0.5,
            EventKind::Cart => 0.7,
            EventKind::Purchase | EventKind::Like | EventKind::Follow => 1.0,
            EventKind::Dislike | EventKind::Block => -1.0,
            EventKind::Rate => rating_weight(self.value.unwrap_or_default()),
        }
    }

    /// Returns the item that the reason of an impression names.
    pub fn reason_item(&self) -> Option<&ItemId> {
        self.reason.as_ref()?.item.as_ref()
    }

    /// Returns the kind of the event. For an undo, it is the kind that it takes back.
    pub fn target_kind(&self) -> EventKind {
        self.undo.as_ref().map_or(self.kind, |target| target.kind)
    }

    /// Returns whether this is what an undo has left of an event: its id, item and time.
    pub fn is_undone(&self) -> bool {
        self.undo.as_ref().is_some_and(|target| target.event.as_ref() == Some(&self.id))
    }

    /// Returns whether the event speaks for the item. Only then is the user counted for the item.
    pub fn is_positive(&self) -> bool {
        self.weight() > 0.0
    }
}

pub(crate) fn is_skip(progress: f64) -> bool {
    PlayOutcome::from_progress(progress) == PlayOutcome::Skipped
}

#[allow(clippy::cast_possible_truncation)] // -1 to 1 fits
fn rating_weight(value: f64) -> f32 {
    let middle = f64::midpoint(RATING_MIN, RATING_MAX);
    ((value - middle) / (RATING_MAX - middle)).clamp(-1.0, 1.0) as f32
}

/// Checks the number of events in one request, and each event.
pub fn check_events(events: &[UserEvent]) -> Result<(), CommandRefusal> {
    check_event_count(events.len())?;
    events.iter().try_for_each(UserEvent::validate)
}

/// Checks the number of events.
pub(crate) fn check_event_count(events: usize) -> Result<(), CommandRefusal> {
    if events > limits::EVENTS_MAX {
        return Err(CommandRefusal::malformed(format!(
            "{events} events, at most {}",
            limits::EVENTS_MAX
        )));
    }
    Ok(())
}

/// Returns the key of an event's own record, which it has before log version 10.
pub(crate) fn event_record_key(user: &UserKey, key: &DataKey, event: &EventId) -> Vec<u8> {
    UsersRecordKind::Event.user_part_key(user, &hash_event_id(key, event))
}

/// Returns the keyed hash by which a user's events are ordered.
pub(crate) fn hash_event_id(key: &DataKey, event: &EventId) -> [u8; 16] {
    key.keyed_hash("event", &[event.as_str().as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: &str, value: Option<f64>, expected: Option<f32>) {
        let row = EventRecord {
            format: FORMAT,
            id: "e1".into(),
            item: "318".into(),
            kind: kind.into(),
            value,
            ..EventRecord::default()
        };
        let found = UserEvent::from_record(&row).ok().map(|event| event.weight());
        assert_eq!(found, expected, "{kind} {value:?}");
    }

    #[test]
    fn what_events_say() {
        check("rate", Some(5.0), Some(1.0));
        check("rate", Some(0.5), Some(-1.0));
        check("rate", Some(2.75), Some(0.0));
        check("rate", None, None);
        check("rate", Some(0.0), None);
        check("rate", Some(f64::NAN), None);
        check("rate", Some(1e300), None);
        check("view", Some(f64::INFINITY), None);
        check("view", None, Some(0.3));
        check("impression", None, Some(0.0));
        check("block", None, Some(-1.0));
        check("admire", None, None);
    }

    #[test]
    fn an_event_survives_its_row() {
        for kind in EventKind::ALL {
            let event = UserEvent {
                id: "e1".parse().unwrap(),
                item: "318".parse().unwrap(),
                kind,
                value: Some(4.0),
                progress: Some(0.37),
                at: UnixMillis(5),
                log_id: Some("l".into()),
                position: Some(0),
                order: None,
                undo: Some(UndoTarget { kind, event: "e0".parse().ok() }),
                sale: Some(StoredSale { price: 9.5, ..StoredSale::default() }),
                item_kind: None,
                is_sensitive: false,
                is_by_order: true,
                order_line: Some(7),
                reason: ReasonKey::from_name("you_liked")
                    .map(|key| CardReason { key, item: "7".parse().ok() }),
            };
            assert_eq!(UserEvent::from_record(&event.to_record()).unwrap(), event);
        }
    }
}
