//! Adds the profile of a guest or a former home to a user's own. It outlives its events, so they can't make it again.

use std::collections::BTreeSet;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_proto::store::{Interaction, MovingProfile};

use super::undo::StoredUndos;
use super::user_writer::UserWriter;
use crate::records::command_batch::CommandBatch;
use crate::records::counters::day_of;
use crate::records::event::EventKind;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::profile::{ProfileBuilder, trim_entry};

/// Adds all that the user has neither undone nor had forgotten. The same profile again changes nothing.
pub(super) fn add_profile(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    mut moving: MovingProfile,
    history_deleted_until: Option<UnixMillis>,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let undos = StoredUndos::read_all(batch, writer)?;
    let unheard_ms =
        history_deleted_until.map(|at| at.0).filter(|ms| Some(*ms) > moving.forgotten_ms);
    for part in moving.parts_mut() {
        part.iter().try_for_each(|entry| check_entry(entry).map(drop))?;
        part.retain_mut(|entry| {
            entry.at_ms = entry.at_ms.min(now.0);
            if let Some(play) = &mut entry.play {
                play.at_ms = play.at_ms.min(entry.at_ms);
            }
            undos.trim_entry(entry)
                && unheard_ms.is_none_or(|until_ms| trim_entry(entry, |at_ms| at_ms <= until_ms))
        });
    }
    let counted_items: BTreeSet<_> = moving.counted_items.into_iter().collect();
    let mut profile =
        ProfileBuilder::new(writer.read_profile(batch)?).with_log_version(batch.log_version());
    for entry in moving.entries {
        if let Some(head) = &mut writer.head
            && let Some(day) = day_of(UnixMillis(entry.at_ms))
            && entry.weight > 0.0
            && counted_items.contains(&entry.item)
        {
            head.count_item(&entry.item, day, batch.log_version());
        }
        writer.date_item(&entry);
        let kind = check_entry(&entry)?;
        profile.add_entry(entry, kind);
    }
    for follow in &moving.follows {
        profile.add_follow(&follow.item, follow.at_ms);
    }
    for older in moving.older.iter().filter(|older| !undos.has_item(&older.item)) {
        writer.date_item(older);
        profile.add_older_item(&older.item);
    }
    if let Some(row) = profile.into_record() {
        writer.put_profile(batch, row)?;
    }
    Ok(CommandOutcome::default())
}

/// Returns the kind of a valid entry. Another domain has sent it, and a bad one would make the user unreadable.
fn check_entry(entry: &Interaction) -> Result<EventKind, CommandRefusal> {
    let is_valid = ItemId::new(entry.item.as_str()).is_ok()
        && (-1.0..=1.0).contains(&entry.weight)
        && entry.earlier_bought_ms.iter().chain([&entry.at_ms]).all(|at_ms| *at_ms >= 0)
        && entry.play.is_none_or(|play| (0.0..=1.0).contains(&play.progress) && play.at_ms >= 0)
        && (entry.is_bought_again || entry.earlier_bought_ms.is_empty());
    let kind = entry.kind.parse().ok().filter(|_| is_valid);
    kind.ok_or_else(|| CommandRefusal::malformed("an entry of the profile is not valid"))
}
