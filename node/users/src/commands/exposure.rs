//! Adds to the exposure of creators and of explored items.

use bailiwick_proto::store::{ExposureChange, ExposureRecord};

use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::schema::{FORMAT, exposure_prefix};
use crate::records::tally::words_to_people;

pub(super) fn add_exposure(
    batch: &mut CommandBatch<'_, '_>,
    change: &ExposureChange,
) -> Result<(), ApplyError> {
    let mut key = exposure_prefix(change.month, &change.label.clone().unwrap_or_default());
    key.extend(change.subject.to_be_bytes());
    let stored: ExposureRecord = skip_damaged(batch.get_plain(&key))?.flatten().unwrap_or_default();

    let mut people = words_to_people(stored.people);
    for bit in &change.people {
        people.add_person((*bit).into());
    }
    let count = stored.count.saturating_add(change.count);
    batch.put_plain(key, &ExposureRecord { format: FORMAT, count, people: people.0.into() })
}
