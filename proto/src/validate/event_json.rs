//! Reads a batch of events from JSON, so that an event of the wrong form does not stop the others.

use bailiwick_core::limits;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::{ValidationResult, read_json, validate_events};
use crate::failure::Failure;
use crate::v1;

/// A batch of events, of which some may have been unreadable.
#[derive(Debug)]
pub struct JsonEvents {
    /// The batch. An empty event stands for each unreadable one, so that all others keep their places.
    pub request: v1::RecordEventsRequest,
    /// The error of each unreadable event.
    unreadable: Vec<v1::EventError>,
}

/// The events of many users, of whose requests or events some may have been unreadable.
#[derive(Debug)]
pub struct JsonEventsBatch {
    /// The batch. An empty request stands for each unreadable one, and stores nothing.
    pub request: v1::RecordEventsBatchRequest,
    /// For each request, the errors of its unreadable events, or the reason why it can't be read at all.
    unreadable: Vec<ValidationResult<Vec<v1::EventError>>>,
}

impl v1::EventError {
    /// Returns the position of the faulty event in its batch: 1 for the field `events[1].item`.
    #[must_use]
    pub fn event_index(&self) -> Option<usize> {
        let (index, _) = self.field.strip_prefix("events[")?.split_once(']')?;
        index.parse().ok()
    }
}

impl JsonEvents {
    /// Reads a batch whose first reading ended in `first`.
    ///
    /// # Errors
    /// The failure of `first`, if the fault is not in single events or if no event is valid.
    pub fn recover(
        first: ValidationResult<v1::RecordEventsRequest>,
        text: &[u8],
    ) -> ValidationResult<Self> {
        match first {
            Ok(request) => Ok(Self { request, unreadable: Vec::new() }),
            Err(failure) => Self::read_one_by_one(text).ok_or(failure),
        }
    }

    fn read_one_by_one(text: &[u8]) -> Option<Self> {
        let mut batch: Value = read_json(text).ok()?;
        let events = batch.get_mut("events")?.as_array_mut()?;
        let mut unreadable = Vec::new();
        for (at, event) in events.iter_mut().enumerate().take(limits::EVENTS_MAX) {
            if let Err(failure) = read_part::<v1::Event>(event.to_string().as_bytes()) {
                let place = format!("events[{at}]");
                let field = failure.field.map_or(place.clone(), |name| format!("{place}.{name}"));
                unreadable.push(v1::EventError { field, error: failure.message });
                *event = Value::Object(serde_json::Map::new());
            }
        }
        let request: v1::RecordEventsRequest = read_json(batch.to_string().as_bytes()).ok()?;
        let is_usable = !unreadable.is_empty() && validate_events(request.clone()).is_ok();
        is_usable.then_some(Self { request, unreadable })
    }

    /// Replaces a node's errors about the empty events by those of the unreadable ones.
    pub fn restore_errors(self, response: &mut v1::RecordEventsResponse) {
        replace_errors(response, self.unreadable);
    }
}

impl JsonEventsBatch {
    /// Reads a batch whose first reading ended in `first`.
    ///
    /// # Errors
    /// The failure of `first`, if the fault is not in single requests.
    pub fn recover(
        first: ValidationResult<v1::RecordEventsBatchRequest>,
        text: &[u8],
    ) -> ValidationResult<Self> {
        match first {
            Ok(request) => Ok(Self { request, unreadable: Vec::new() }),
            Err(failure) => Self::read_one_by_one(text).ok_or(failure),
        }
    }

    fn read_one_by_one(text: &[u8]) -> Option<Self> {
        #[derive(Deserialize, Serialize)]
        struct UnreadBatch {
            requests: Vec<Box<RawValue>>,
        }

        let mut request = v1::RecordEventsBatchRequest::default();
        let mut unreadable = Vec::new();
        for entry in read_json::<UnreadBatch>(text).ok()?.requests {
            let (entry, errors) = match read_entry(entry.get().as_bytes()) {
                Ok((entry, errors)) => (entry, Ok(errors)),
                Err(failure) => (v1::EventsBatchEntry::default(), Err(failure)),
            };
            request.requests.push(entry);
            unreadable.push(errors);
        }
        Some(Self { request, unreadable })
    }

    /// Replaces a node's answers to the empty requests and events by the errors of the unreadable ones.
    pub fn restore_errors(self, response: &mut v1::RecordEventsBatchResponse) {
        for (answer, unreadable) in response.answers.iter_mut().zip(self.unreadable) {
            match unreadable {
                Ok(errors) => replace_errors(answer, errors),
                Err(failure) => *answer = failure.into(),
            }
        }
    }
}

/// Reads one request of a batch as a single one would be read. Also returns the errors of its unreadable events.
fn read_entry(text: &[u8]) -> ValidationResult<(v1::EventsBatchEntry, Vec<v1::EventError>)> {
    let failure = match read_part(text) {
        Ok(entry) => return Ok((entry, Vec::new())),
        Err(failure) => failure,
    };
    let mut entry: Value = read_part(text)?;
    let request = entry.get_mut("request").map(Value::take).unwrap_or_default().to_string();
    let entry: v1::EventsBatchEntry = read_part(entry.to_string().as_bytes())?;
    let events = JsonEvents::read_one_by_one(request.as_bytes()).ok_or(failure)?;
    Ok((v1::EventsBatchEntry { request: Some(events.request), ..entry }, events.unreadable))
}

/// Reads a part of a body. The failure has no position, which would refer to a text that the client never saw.
fn read_part<T: DeserializeOwned + Serialize>(text: &[u8]) -> ValidationResult<T> {
    read_json(text).map_err(|failure| {
        let message = failure.message.split(" at line ").next().unwrap_or_default().to_owned();
        Failure { message, ..failure }
    })
}

fn replace_errors(response: &mut v1::RecordEventsResponse, unreadable: Vec<v1::EventError>) {
    let mut own = unreadable.into_iter().peekable();
    for error in &mut response.errors {
        if let Some(found) = own.next_if(|own| own.event_index() == error.event_index()) {
            *error = found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"{"id": "1", "item": "318", "kind": "view"}"#;

    fn read(text: &str) -> ValidationResult<JsonEvents> {
        JsonEvents::recover(read_json(text.as_bytes()), text.as_bytes())
    }

    #[test]
    fn an_event_of_the_wrong_form_is_named_and_the_others_go_on() {
        let bad = r#"{"id": "2", "item": 318}, {"id": "3"}, {"mood": 1}, null"#;
        let batch = read(&format!(r#"{{"events": [{bad}, {GOOD}], "receipt": "r"}}"#)).unwrap();
        let checked = validate_events(batch.request.clone()).unwrap();
        assert_eq!((checked.events.len(), checked.receipt.as_deref()), (1, Some("r")));
        let mut response =
            v1::RecordEventsResponse { errors: checked.errors, ..Default::default() };
        batch.restore_errors(&mut response);
        let fields: Vec<_> = response.errors.iter().map(|error| error.field.as_str()).collect();
        assert_eq!(fields, ["events[0].item", "events[1].item", "events[2].mood", "events[3]"]);
        assert!(response.errors[0].error.ends_with("expected a string"), "{response:?}");
    }

    #[test]
    fn a_batch_without_a_good_event_or_with_a_fault_of_its_own_is_refused() {
        let refused = |text: &str| read(text).unwrap_err().field.unwrap_or_default();
        assert_eq!(refused(r#"{"events": [{"item": 318}, {"id": "3"}]}"#), "events[0].item");
        assert_eq!(refused(&format!(r#"{{"events": [{GOOD}], "mood": 1}}"#)), "mood");
        assert_eq!(refused(&format!(r#"{{"events": [{GOOD}], "receipt": 1}}"#)), "receipt");
    }
}
