//! The items that a user has blocked. They are stored apart from the profile, so that no newer entry pushes a
//! block out.

use std::collections::BTreeMap;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::limits::BLOCKED_ITEMS_MAX;
use bailiwick_proto::store::{Block, BlocksRecord};
use prost::Message as _;

use super::command_batch::CommandBatch;
use super::event::{EventKind, UserEvent};
use super::outcome::{ApplyError, CommandRefusal};
use super::schema::{BLOCK_PARTS, FORMAT, RECORD_BYTES_MAX, UsersRecordKind};
use crate::crypto::{DataKey, UserKey};

/// A user's blocked items while a command is applied. They are read only if the command blocks an item.
pub(crate) struct BlockedItemsBuilder<'k> {
    person: UserKey,
    key: &'k DataKey,
    parts_by_number: Option<BTreeMap<u8, BlocksRecord>>,
    changed_parts: Vec<u8>,
}

/// Returns the key of one part of a user's blocked items.
pub(super) fn part_key(user: &UserKey, part: u8) -> Vec<u8> {
    UsersRecordKind::Blocks.user_part_key(user, &[part])
}

impl<'k> BlockedItemsBuilder<'k> {
    pub(crate) fn new(user: UserKey, key: &'k DataKey) -> Self {
        Self { person: user, key, parts_by_number: None, changed_parts: Vec::new() }
    }

    /// Adds the event's item to the blocked items.
    pub(crate) fn add_block(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        event: &UserEvent,
    ) -> Result<(), ApplyError> {
        let part = self.part_of(&event.item);
        let parts = self.load_parts_once(batch)?;
        let blocked_count: usize = parts.values().map(|row| row.blocks.len()).sum();
        let row = parts.entry(part).or_default();
        if let Some(block) = row.blocks.iter_mut().find(|b| b.item == event.item.as_str()) {
            // The time of the earliest block counts, whatever the order of arrival.
            if event.at.0 < block.at_ms {
                block.at_ms = event.at.0;
                self.changed_parts.push(part);
            }
            return Ok(());
        }
        row.format = FORMAT;
        row.blocks.push(Block { item: event.item.as_str().to_owned(), at_ms: event.at.0 });
        if blocked_count >= BLOCKED_ITEMS_MAX || row.encoded_len() > RECORD_BYTES_MAX {
            // A dislike is a rating as well, which is stored even so.
            if event.kind == EventKind::Dislike {
                row.blocks.pop();
                return Ok(());
            }
            return Err(CommandRefusal::limit_exceeded(format!(
                "{blocked_count} items are blocked, no more fit"
            ))
            .into());
        }
        self.changed_parts.push(part);
        Ok(())
    }

    /// Takes back the block of an item, if `is_meant` accepts its time. Returns whether it did.
    pub(crate) fn remove_block(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        item: &ItemId,
        is_meant: impl Fn(UnixMillis) -> bool,
    ) -> Result<bool, ApplyError> {
        let part = self.part_of(item);
        let Some(row) = self.load_parts_once(batch)?.get_mut(&part) else { return Ok(false) };
        let is_taken_back =
            |block: &Block| block.item == item.as_str() && is_meant(UnixMillis(block.at_ms));
        let Some(at) = row.blocks.iter().position(is_taken_back) else { return Ok(false) };
        row.blocks.remove(at);
        self.changed_parts.push(part);
        Ok(true)
    }

    fn load_parts_once(
        &mut self,
        batch: &CommandBatch<'_, '_>,
    ) -> Result<&mut BTreeMap<u8, BlocksRecord>, ApplyError> {
        if self.parts_by_number.is_none() {
            self.parts_by_number = Some(load_parts(&self.person, self.key, batch)?);
        }
        Ok(self.parts_by_number.get_or_insert_default())
    }

    fn part_of(&self, item: &ItemId) -> u8 {
        let [first, ..] = self.key.keyed_hash("block", &[item.as_str().as_bytes()]);
        first % BLOCK_PARTS
    }

    /// Writes the parts that changed.
    pub(crate) fn write_changes(self, batch: &mut CommandBatch<'_, '_>) -> Result<(), ApplyError> {
        for (part, row) in self.parts_by_number.into_iter().flatten() {
            if self.changed_parts.contains(&part) {
                batch.put_sealed(self.key, part_key(&self.person, part), &row)?;
            }
        }
        Ok(())
    }
}

fn load_parts(
    user: &UserKey,
    key: &DataKey,
    batch: &CommandBatch<'_, '_>,
) -> Result<BTreeMap<u8, BlocksRecord>, ApplyError> {
    let mut parts = BTreeMap::new();
    for part in 0..BLOCK_PARTS {
        if let Some(row) = batch.get_sealed(key, &part_key(user, part))? {
            parts.insert(part, row);
        }
    }
    Ok(parts)
}
