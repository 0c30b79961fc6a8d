//! The reason of an impression names only an item of its user's history.
//!
//! Each command about a user ends with this rule, so it holds after an undo, a reset and an expiry alike. The head
//! marks the named items. A command reads all events only if one of those has left the history.

use std::collections::BTreeSet;

use bailiwick_core::ids::ItemId;
use bailiwick_proto::store::ProfileRecord;

use super::user_writer::UserWriter;
use crate::records::bucket::open_bucket;
use crate::records::command_batch::CommandBatch;
use crate::records::event::UserEvent;
use crate::records::head::UserHead;
use crate::records::outcome::{ApplyError, skip_damaged};

/// Lists the items that can be the cause of a recommendation. A disliked one can't.
fn list_history(profile: &ProfileRecord) -> BTreeSet<&str> {
    let liked = profile.explicit.iter().filter(|entry| entry.weight > 0.0);
    let entries = liked.chain(&profile.behaviour).chain(&profile.follows);
    entries.map(|entry| &entry.item).chain(&profile.older).map(String::as_str).collect()
}

/// Removes the items that the history lacks from all reasons, and marks the others in `head`.
pub(super) fn trim_reason_items(
    batch: &CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    head: &mut UserHead,
) -> Result<(), ApplyError> {
    let mut open_events = writer.buckets.values().flat_map(|bucket| &bucket.events);
    if head.reason_items.is_empty() && open_events.all(|event| event.reason_item().is_none()) {
        return Ok(());
    }
    let history = list_history(&head.profile);
    let count_before = head.reason_items.len();
    head.reason_items.retain(|item| history.contains(item.as_str()));
    if head.reason_items.len() < count_before {
        let is_outdated = |event: &UserEvent| {
            event.reason_item().is_some_and(|item| !history.contains(item.as_str()))
        };
        for row in writer.list_buckets(batch, 0, usize::MAX) {
            let events = open_bucket(batch.cipher, &writer.key, &row.key, &row.value);
            if skip_damaged(events.map_err(ApplyError::from))?.iter().flatten().any(is_outdated) {
                writer.open_bucket(batch, &row)?;
            }
        }
    }
    // An unread item comes from an earlier command, which has found it in the history.
    let read_items = writer.list_read_items().cloned();
    let is_read = |item: &ItemId| read_items.as_ref().is_none_or(|it| it.contains(item.as_str()));
    for bucket in writer.buckets.values_mut() {
        for reason in bucket.events.iter_mut().filter_map(|event| event.reason.as_mut()) {
            if !reason.item.as_ref().is_some_and(is_read) {
                continue;
            }
            let removed = reason.item.take_if(|item| !history.contains(item.as_str()));
            bucket.is_changed |= removed.is_some();
            head.reason_items.extend(reason.item.as_ref().map(ToString::to_string));
        }
    }
    Ok(())
}
