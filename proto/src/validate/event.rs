//! Checks of events, as apps send them and as rows of an import.

use std::collections::BTreeMap;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{EventId, ItemId, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{AgeAssurance, AgeBand};

use super::reason::{CardReason, validate_reason};
use super::text::validate_text;
use super::time::parse_time;
use super::{ConsentChange, parse_choices};
use super::{
    EventKind, ValidationResult, check_len, parse_enum, parse_id, validate_optional,
    validate_receipt,
};
use crate::failure::Failure;
use crate::store::StoredSale;
use crate::v1;

/// The start of 1990. An earlier time comes from a clock or a field that was never set, and counts as none.
const EVENT_TIME_MIN: UnixMillis = UnixMillis(631_152_000_000);

/// The most former ids of an imported event.
const FORMER_IDS_MAX: usize = 4;

/// The lower end of the rating scale, which goes from half a star to five stars.
pub const RATING_MIN: f64 = 0.5;
/// The upper end of the scale.
pub const RATING_MAX: f64 = 5.0;

/// The least progress of a play that is no skip.
const STARTED_PROGRESS_MIN: f64 = 0.1;
/// The least progress of a finished play. The rest is often the credits.
const FINISHED_PROGRESS_MIN: f64 = 0.9;

/// The meaning of a play's progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlayOutcome {
    /// The user left at once. That speaks neither for the item nor against it.
    Skipped,
    /// The user may want to go on.
    Unfinished,
    /// The user got to the end.
    Finished,
}

impl PlayOutcome {
    /// Returns the outcome of a played share from 0 to 1.
    #[must_use]
    pub fn from_progress(progress: f64) -> Self {
        if progress < STARTED_PROGRESS_MIN {
            Self::Skipped
        } else if progress < FINISHED_PROGRESS_MIN {
            Self::Unfinished
        } else {
            Self::Finished
        }
    }
}

/// The checked events of one user.
#[derive(Debug, Clone, PartialEq)]
pub struct EventBatch {
    /// The valid events, from 1 to [`limits::EVENTS_MAX`].
    pub events: Vec<CheckedEvent>,
    /// The faults of the other events.
    pub errors: Vec<v1::EventError>,
    /// The user's latest consent receipt.
    pub receipt: Option<String>,
}

/// One checked event.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckedEvent {
    /// The event's id, unique for the user.
    pub id: EventId,
    /// The item that the event is about.
    pub item: ItemId,
    /// The kind of the event.
    pub kind: EventKind,
    /// A finite number. Only the stars of a rating have a meaning.
    pub value: Option<f64>,
    /// The played share of a play, 0 to 1.
    pub progress: Option<f64>,
    /// The time of the event. If it is absent, the time of receipt counts.
    pub at: Option<UnixMillis>,
    /// The id of the response that showed the item.
    pub log_id: Option<String>,
    /// The item's position in that response.
    pub position: Option<u32>,
    /// The order that a purchase belongs to.
    pub order: Option<EventId>,
    /// The events that an undo takes back.
    pub undo: Option<UndoTarget>,
    /// The price of a purchase.
    pub sale: Option<StoredSale>,
    /// The reason of an impression.
    pub reason: Option<CardReason>,
}

/// The events about an item that an undo takes back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndoTarget {
    /// Their kind.
    pub kind: EventKind,
    /// The id of the one event. Without it, all events up to the time of the undo are meant.
    pub event: Option<EventId>,
}

/// One checked row of an import.
#[derive(Debug, Clone, PartialEq)]
pub struct ImportRow {
    /// The user, as tokens name them in `sub`. Only a purchase with an order may have none.
    pub person: Option<Subject>,
    /// The user's home. If it is absent, the home of the import's token counts.
    pub home: Option<Jurisdiction>,
    /// The user's age.
    pub age_band: AgeBand,
    /// The certainty of that age.
    pub age_assurance: AgeAssurance,
    /// Whether the user has sent Global Privacy Control.
    pub has_gpc: bool,
    /// The privacy choices that the row has on record.
    pub choices: ConsentChange,
    /// The times at which the user made them.
    pub answered_at: ChoiceTimes,
    /// The time of the row's event, also if that event was left out.
    pub at: Option<UnixMillis>,
    /// The event. A row without one states only the choices and the age.
    pub event: Option<CheckedEvent>,
    /// The identity that an earlier import may have given to the event.
    pub former: Option<FormerIdentity>,
}

/// The checked times of a row's privacy choices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ChoiceTimes {
    /// The time of the consent.
    pub consent: Option<UnixMillis>,
    /// The time of the answer about sensitive attributes.
    pub sensitive: Option<UnixMillis>,
    /// The time at which the switch for personalization was set.
    pub toggle: Option<UnixMillis>,
    /// The same for advertising.
    pub advertising: Option<UnixMillis>,
    /// The same for notifications.
    pub notification: Option<UnixMillis>,
}

/// The checked former identity of an imported event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormerIdentity {
    /// The ids that the event may have had.
    pub ids: Vec<EventId>,
    /// The number that its order may have had.
    pub order: Option<EventId>,
    /// The id that its user may have had.
    pub person: Option<Subject>,
}

/// Checks events. An invalid one does not stop the others, since an app would send the same batch again for ever.
///
/// # Errors
/// A [`Failure`] that names the first invalid field, if no event is valid.
pub fn validate_events(request: v1::RecordEventsRequest) -> ValidationResult<EventBatch> {
    check_len("events", request.events.len(), limits::EVENTS_MAX)?;
    let mut events = Vec::with_capacity(request.events.len());
    let mut errors = Vec::new();
    let mut currencies = OrderCurrencies::default();
    for (at, found) in request.events.into_iter().enumerate() {
        let prefix = format!("events[{at}].");
        let checked = validate_event(&prefix, found);
        match checked.and_then(|event| currencies.check_event(&prefix, &event).map(|()| event)) {
            Ok(event) => events.push(event),
            Err(failure) => errors.push(v1::EventError {
                field: failure.field.unwrap_or_default(),
                error: failure.message,
            }),
        }
    }
    if events.is_empty() {
        return Err(match errors.into_iter().next() {
            Some(first) => Failure::invalid_field(first.field, first.error),
            None => Failure::invalid_field("events", "events is empty, it needs at least one"),
        });
    }
    Ok(EventBatch {
        events,
        errors,
        receipt: validate_optional(request.receipt, validate_receipt)?,
    })
}

/// Checks that events may come without a token.
///
/// # Errors
/// A [`Failure`] of kind `unauthenticated`, unless there are events and each is an impression or a click.
pub fn check_guest_events(events: &[v1::Event]) -> ValidationResult<()> {
    let is_reaction = |event: &v1::Event| {
        let kind = event.kind.parse();
        matches!(kind, Ok(EventKind::Impression | EventKind::View | EventKind::Play))
            && !event.log_id().is_empty()
    };
    if !events.is_empty() && events.iter().all(is_reaction) {
        return Ok(());
    }
    let message = "a bearer token is needed, except for impressions, views and plays with a log_id";
    Err(Failure::new(ErrorKind::Unauthenticated, message))
}

/// Checks one row of an import.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_import_row(row: v1::ImportedEvent) -> ValidationResult<ImportRow> {
    let is_order_line =
        matches!(row.kind.parse(), Ok(EventKind::Purchase)) && !row.order().is_empty();
    // A bad time is a fault of the event, and not of the choices.
    let at = parse_time("at", row.at.as_deref()).ok().flatten();
    let has_event = !(row.id.is_empty() && row.item.is_empty() && row.kind.is_empty());
    let event = v1::Event {
        id: row.id,
        item: row.item,
        kind: row.kind,
        value: row.value,
        at: row.at,
        log_id: row.log_id,
        position: row.position,
        order: row.order,
        of: row.of,
        event: row.event,
        price: row.price,
        quantity: row.quantity,
        currency: row.currency,
        reason: row.reason,
        reason_item: row.reason_item,
        progress: row.progress,
    };
    let choices = v1::PutConsentRequest {
        consent: row.consent,
        sensitive: row.sensitive,
        toggle: row.toggle,
        purposes: row.purposes,
    };

    Ok(ImportRow {
        former: row.former.map(validate_former).transpose()?,
        person: if is_order_line && row.person.is_empty() {
            None
        } else {
            Some(parse_id("person", &row.person)?)
        },
        home: validate_optional(row.home, |text| parse_id("home", &text))?,
        age_band: validate_optional(row.age_band, |text| parse_enum("age_band", &text))?
            .unwrap_or(AgeBand::Unknown),
        age_assurance: validate_optional(row.age_assurance, |text| {
            parse_enum("age_assurance", &text)
        })?
        .unwrap_or(AgeAssurance::Declared),
        has_gpc: row.gpc == Some(true),
        choices: parse_choices(&choices)?,
        answered_at: parse_choice_times(&row.answered_at.unwrap_or_default())?,
        at,
        event: has_event.then(|| validate_event("", event)).transpose()?,
    })
}

fn parse_choice_times(times: &v1::ChoiceTimes) -> ValidationResult<ChoiceTimes> {
    Ok(ChoiceTimes {
        consent: parse_time("answered_at.consent", times.consent.as_deref())?,
        sensitive: parse_time("answered_at.sensitive", times.sensitive.as_deref())?,
        toggle: parse_time("answered_at.toggle", times.toggle.as_deref())?,
        advertising: parse_time("answered_at.advertising", times.advertising.as_deref())?,
        notification: parse_time("answered_at.notification", times.notification.as_deref())?,
    })
}

fn validate_former(former: v1::FormerIdentity) -> ValidationResult<FormerIdentity> {
    check_len("former.ids", former.ids.len(), FORMER_IDS_MAX)?;
    Ok(FormerIdentity {
        ids: former.ids.iter().map(|id| parse_id("former.ids", id)).collect::<Result<_, _>>()?,
        order: validate_optional(former.order, |text| parse_id("former.order", &text))?,
        person: validate_optional(former.person, |text| parse_id("former.person", &text))?,
    })
}

fn validate_event(prefix: &str, found: v1::Event) -> ValidationResult<CheckedEvent> {
    let field = |name: &str| format!("{prefix}{name}");
    let id = parse_id(&field("id"), &found.id)?;
    let item = parse_id(&field("item"), &found.item)?;
    let kind = parse_enum(&field("kind"), &found.kind)?;
    let sale = validate_sale(prefix, &found)?;
    Ok(CheckedEvent {
        reason: validate_reason(prefix, kind, &found)?,
        sale: if kind == EventKind::Purchase { sale } else { None },
        id,
        item,
        kind,
        value: validate_value(&field("value"), kind, found.value)?,
        progress: validate_progress(prefix, kind, found.progress)?,
        at: parse_time(&field("at"), found.at.as_deref())?.filter(|at| *at >= EVENT_TIME_MIN),
        log_id: validate_optional(found.log_id, |text| {
            validate_text(&field("log_id"), text, limits::LOG_ID_BYTES_MAX)
        })?,
        position: found.position,
        undo: validate_undo(prefix, kind, found.of, found.event)?,
        order: validate_optional(found.order.filter(|order| !order.is_empty()), |text| {
            parse_id(&field("order"), &text)
        })?,
    })
}

fn validate_sale(prefix: &str, found: &v1::Event) -> ValidationResult<Option<StoredSale>> {
    let refuse = |field: &str, rule: &str| {
        Err(Failure::invalid_field(format!("{prefix}{field}"), format!("{prefix}{field} {rule}")))
    };
    let quantity = found.quantity.unwrap_or(1);
    let currency = found.currency().to_ascii_uppercase();
    if !(1..=limits::QUANTITY_MAX).contains(&quantity) {
        return refuse("quantity", &format!("must be 1 to {}", limits::QUANTITY_MAX));
    }
    let Some(price) = found.price else { return Ok(None) };
    if !(0.0..=limits::PRICE_MAX).contains(&price) {
        let max = limits::PRICE_MAX;
        return refuse("price", &format!("must be 0 to {max}; send a refund as an undo"));
    }
    if currency.len() != 3 || !currency.bytes().all(|letter| letter.is_ascii_uppercase()) {
        return refuse(
            "currency",
            "must be the three letters of the price's currency, such as EUR",
        );
    }
    Ok(Some(StoredSale { price, quantity, currency, booked_day: None }))
}

/// The currency of each order among one user's events.
#[derive(Debug, Default)]
pub struct OrderCurrencies(BTreeMap<EventId, String>);

impl OrderCurrencies {
    /// Checks that an event has the currency of its order's earlier events. `prefix` is the event's path.
    ///
    /// # Errors
    /// A [`Failure`] that names the field `currency`.
    pub fn check_event(&mut self, prefix: &str, event: &CheckedEvent) -> ValidationResult<()> {
        let Some((order, sale)) = event.order.as_ref().zip(event.sale.as_ref()) else {
            return Ok(());
        };
        if *self.0.entry(order.clone()).or_insert_with(|| sale.currency.clone()) == sale.currency {
            return Ok(());
        }
        let message =
            format!("{prefix}currency differs within one order; give all its prices in one");
        Err(Failure::invalid_field(format!("{prefix}currency"), message))
    }
}

fn validate_undo(
    prefix: &str,
    kind: EventKind,
    of: Option<String>,
    event: Option<String>,
) -> ValidationResult<Option<UndoTarget>> {
    let path = format!("{prefix}of");
    let of = validate_optional(of, |text| parse_enum(&path, &text))?;
    let event = validate_optional(event, |id| parse_id(&format!("{prefix}event"), &id))?;
    let message = match (kind, of) {
        (EventKind::Undo, None | Some(EventKind::Undo)) => {
            "must name the kind to take back, such as purchase"
        }
        (EventKind::Undo, Some(kind)) => return Ok(Some(UndoTarget { kind, event })),
        (_, None) if event.is_none() => return Ok(None),
        _ => "and `event` belong only to the kind undo",
    };
    Err(Failure::invalid_field(&path, format!("{path} {message}")))
}

fn validate_value(
    path: &str,
    kind: EventKind,
    value: Option<f64>,
) -> ValidationResult<Option<f64>> {
    let is_rating = value.is_some_and(|value| (RATING_MIN..=RATING_MAX).contains(&value));
    let message = match value {
        Some(value) if !value.is_finite() => {
            format!("{path} is {value}, it must be a finite number")
        }
        _ if kind == EventKind::Rate && !is_rating => {
            format!("{path} of a rating must be {RATING_MIN} to {RATING_MAX}")
        }
        _ => return Ok(value),
    };
    Err(Failure::invalid_field(path, message))
}

fn validate_progress(
    prefix: &str,
    kind: EventKind,
    progress: Option<f64>,
) -> ValidationResult<Option<f64>> {
    let rule = match progress {
        Some(_) if kind != EventKind::Play => "belongs only to the kind play",
        Some(share) if !(0.0..=1.0).contains(&share) => "must be 0 to 1, such as 0.37 for 37 %",
        _ => return Ok(progress),
    };
    Err(Failure::invalid_field(format!("{prefix}progress"), format!("{prefix}progress {rule}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn progress_is_a_share_and_belongs_to_a_play() {
        let check = |kind: &str, progress: f64| {
            let event = json!({"id": "1", "item": "jaws", "kind": kind, "progress": progress});
            let checked = validate_event("", serde_json::from_value(event).unwrap());
            checked.map(|event| event.progress).map_err(|failure| failure.message)
        };
        assert_eq!(check("play", 0.0), Ok(Some(0.0)));
        assert_eq!(check("play", 1.0), Ok(Some(1.0)));
        for percent in [37.0, -1.0] {
            assert!(check("play", percent).unwrap_err().starts_with("progress must be 0 to 1"));
        }
        assert_eq!(check("purchase", 0.5).unwrap_err(), "progress belongs only to the kind play");
    }

    #[test]
    fn a_wrong_price_is_named_and_the_rest_of_its_order_goes_on() {
        let mut events = [
            json!({"price": 12.5, "quantity": 2, "currency": "eur"}),
            json!({"price": -1, "currency": "EUR"}),
            json!({"price": 1e12, "currency": "EUR"}),
            json!({"price": 1}),
            json!({"price": 1, "currency": "€"}),
            json!({"price": 1, "currency": "USD"}),
            json!({"price": 1, "currency": "EUR", "quantity": 0}),
        ];
        for event in &mut events {
            for (field, value) in
                [("id", "1"), ("item", "tent"), ("kind", "purchase"), ("order", "7")]
            {
                event[field] = value.into();
            }
        }
        let batch =
            validate_events(serde_json::from_value(json!({"events": events})).unwrap()).unwrap();
        let sale =
            StoredSale { price: 12.5, quantity: 2, currency: "EUR".into(), booked_day: None };
        assert_eq!(batch.events[0].sale, Some(sale));
        let fields: Vec<_> = batch.errors.iter().map(|error| &error.field[10..]).collect();
        assert_eq!(fields, ["price", "price", "currency", "currency", "currency", "quantity"]);
    }
}
