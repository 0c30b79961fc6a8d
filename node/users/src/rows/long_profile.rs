//! The profile of a user with many items has a row of its own, so that an event need not rewrite it.
//!
//! An event copies its item's entries from that row into the record, and changes them there. An item in the record
//! replaces the same item in the long profile, so readers and the items' counters see each event at once. When the record
//! is full, or a command may take something away, the two are joined and written again. Only then do the oldest entries
//! leave, so a profile can exceed its limits by what the record holds.

use std::collections::BTreeSet;
use std::mem::take;

use bailiwick_proto::store::LongProfileRow;

use super::packed_profile::list_packed_items;
use super::profile::sort_newest_first;
use super::record::{RecordDetail, StoredUserRecord};
use super::schema::{FORMAT, VersionedRow as _};
use crate::crypto::SealError;

/// The most entries that a record keeps for itself.
const RECORD_ENTRIES_MAX: usize = 64;

impl StoredUserRecord {
    /// Returns whether the record can take this many further entries.
    pub(crate) fn has_room_for(&self, entries: usize) -> bool {
        list_packed_items(&self.profile).count() + entries <= RECORD_ENTRIES_MAX
    }

    /// Adds these items of the long profile, or else all. Those that the record lists already stay as they are.
    pub(crate) fn add_long_profile(
        &mut self,
        row: LongProfileRow,
        detail: RecordDetail,
        items: Option<&BTreeSet<String>>,
    ) -> Result<(), SealError> {
        let own: BTreeSet<_> = list_packed_items(&self.profile).map(String::as_str).collect();
        let is_wanted =
            |item: &str| items.is_none_or(|items| items.contains(item)) && !own.contains(item);
        let long = Self::unpack_profile(row.profile.unwrap_or_default(), detail, is_wanted);
        let mut long = long.ok_or(SealError::Malformed { what: LongProfileRow::WHAT })?;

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
    pub(crate) fn take_long_profile(&mut self) -> LongProfileRow {
        let showings = take(&mut self.profile.showings);
        let row = LongProfileRow { format: FORMAT, profile: Some(self.pack_profile()) };
        self.profile = Default::default();
        self.profile.showings = showings;
        self.older_days.clear();
        self.has_long_profile = true;
        row
    }
}
