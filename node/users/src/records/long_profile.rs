//! The profile of a user with many items has a record of its own, so that an event need not rewrite it.
//!
//! An event copies its item's entries from that record into the head, and changes them there. An item in the head
//! replaces the same item in the long profile, so readers and the items' counters see each event at once. When the head
//! is full, or a command may take something away, the two are joined and written again. Only then do the oldest entries
//! leave, so a profile can exceed its limits by what the head holds.

use std::collections::BTreeSet;
use std::mem::take;

use bailiwick_proto::store::LongProfileRecord;

use super::head::{HeadDetail, UserHead};
use super::packed_profile::list_packed_items;
use super::profile::sort_newest_first;
use super::schema::{FORMAT, VersionedRecord as _};
use crate::crypto::SealError;

/// The most entries that a head keeps for itself.
const RECORD_ENTRIES_MAX: usize = 64;

impl UserHead {
    /// Returns whether the head can take this many further entries.
    pub(crate) fn has_room_for(&self, entries: usize) -> bool {
        list_packed_items(&self.profile).count() + entries <= RECORD_ENTRIES_MAX
    }

    /// Adds these items of the long profile, or else all. Those that the head lists already stay as they are.
    pub(crate) fn add_long_profile(
        &mut self,
        row: LongProfileRecord,
        detail: HeadDetail,
        items: Option<&BTreeSet<String>>,
    ) -> Result<(), SealError> {
        let own: BTreeSet<_> = list_packed_items(&self.profile).map(String::as_str).collect();
        let is_wanted =
            |item: &str| items.is_none_or(|items| items.contains(item)) && !own.contains(item);
        let long = Self::unpack_profile(row.profile.unwrap_or_default(), detail, is_wanted);
        let mut long = long.ok_or(SealError::Malformed { what: LongProfileRecord::WHAT })?;

        for (part, added) in [
            (&mut self.profile.explicit, long.profile.explicit),
            (&mut self.profile.behaviour, long.profile.behaviour),
            (&mut self.profile.follows, long.profile.follows),
        ] {
            part.extend(added);
            sort_newest_first(part);
        }
        self.profile.older.extend(long.profile.older);
        self.older_days.extend(long.older_days);
        self.counted_days.append(&mut long.counted_days);
        self.reason_items.append(&mut long.reason_items);
        self.has_long_profile = items.is_some();
        Ok(())
    }

    /// Moves all items into a long profile. The showings stay, since most events change them.
    pub(crate) fn take_long_profile(&mut self) -> LongProfileRecord {
        let showings = take(&mut self.profile.showings);
        let row = LongProfileRecord { format: FORMAT, profile: Some(self.pack_profile()) };
        self.profile = Default::default();
        self.profile.showings = showings;
        self.older_days.clear();
        self.has_long_profile = true;
        row
    }
}
