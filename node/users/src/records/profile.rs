//! The profile of a user, which recommendations read. It has one entry per item.
//!
//! A profile keeps the newest 500 opinions and 500 observations. Of older ones it keeps only the item ids, as
//! far as the record has room. So items that the user has seen are not recommended again.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bailiwick_proto::store::{FurthestPlay, Interaction, ProfileRecord};
use bailiwick_proto::validate::EventKindSet;
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::event::{EventKind, ProfileSection, UserEvent, is_skip, profile_section};
use super::schema::FORMAT;
use super::showings::{add_showing, keep_latest_showings};

/// The most entries in each of the two lists.
pub(super) const ENTRIES_MAX: usize = 500;
/// The most follows. With the longest ids they take two thirds of a profile.
const FOLLOWS_MAX: usize = 200;
/// The most purchases of one item that are kept besides the last.
const EARLIER_PURCHASES_MAX: usize = 31;
/// The most bytes of the encoded profile.
pub(super) const PROFILE_BYTES_MAX: usize = 48 << 10;

/// A profile that a command is changing.
pub(crate) struct ProfileBuilder {
    row: ProfileRecord,
    changed: bool,
    /// The version that says what an entry keeps.
    log_version: LogVersion,
}

impl ProfileBuilder {
    pub(crate) fn new(row: Option<ProfileRecord>) -> Self {
        Self { row: row.unwrap_or_default(), changed: false, log_version: LogVersion::FIRST }
    }

    pub(crate) fn with_log_version(self, log_version: LogVersion) -> Self {
        Self { log_version, ..self }
    }

    /// Removes what the events of one kind have made of an item: its whole entry in their section. Returns whether the
    /// profile knew the item there. An entry stays if it is that of an expired event, which `left` can't make again.
    pub(crate) fn remove_entry(&mut self, item: &str, kind: EventKind, left: &[UserEvent]) -> bool {
        let part = match profile_section(kind) {
            ProfileSection::Excluded if kind == EventKind::Impression => {
                let count = self.row.showings.len();
                self.row.showings.retain(|own| own.item != item);
                self.changed |= self.row.showings.len() < count;
                return self.row.showings.len() < count;
            }
            ProfileSection::Excluded => return false,
            ProfileSection::Explicit => &mut self.row.explicit,
            ProfileSection::Behavior => &mut self.row.behaviour,
        };
        let has_expired = |entry: &&mut Interaction| {
            let mut kinds = left.iter().map(|event| event.kind).chain([kind]);
            entry.item == item && kinds.all(|known| known.as_str() != entry.kind)
        };
        if let Some(entry) = part.iter_mut().find(has_expired) {
            if left.iter().all(|event| event.kind != kind) {
                entry.other_kinds &= !EventKindSet::from_iter([kind]).0;
                self.changed = true;
            }
            if kind == EventKind::Play && entry.play.is_some() {
                entry.play = find_furthest(left.iter().filter_map(event_to_play));
                self.changed = true;
            }
            return false;
        }
        let before = part.len() + self.row.older.len();
        part.retain(|entry| entry.item != item);
        self.row.older.retain(|older| older != item);
        let was_known = part.len() + self.row.older.len() < before;
        self.changed |= was_known;
        was_known
    }

    pub(crate) fn remove_follow(&mut self, item: &str) {
        self.changed = true;
        self.row.follows.retain(|follow| follow.item != item);
    }

    /// Adds an event to the profile.
    pub(crate) fn add_event(&mut self, event: &UserEvent) {
        if event.kind == EventKind::Impression && self.log_version >= LogVersion::SHOWINGS {
            self.changed = true;
            return add_showing(&mut self.row.showings, event.item.as_str(), event.at.0);
        }
        let entry = Interaction {
            item: event.item.as_str().to_owned(),
            weight: event.weight(),
            at_ms: event.at.0,
            kind: event.kind.as_str().to_owned(),
            play: event_to_play(event),
            ..Interaction::default()
        };
        self.add_entry(entry, event.kind);
    }

    /// Adds an entry of this kind. The same entry again changes nothing.
    pub(crate) fn add_entry(&mut self, mut new: Interaction, kind: EventKind) {
        new.play.take_if(|_| self.log_version < LogVersion::PLAY_PROGRESS);
        let part = match profile_section(kind) {
            ProfileSection::Excluded => return,
            ProfileSection::Explicit => &mut self.row.explicit,
            ProfileSection::Behavior => &mut self.row.behaviour,
        };
        self.changed = true;
        match part.iter_mut().find(|old| old.item == new.item) {
            Some(old) if self.log_version >= LogVersion::PURCHASE_TIMES => {
                let earlier = list_earlier_purchases(old, &new);
                let play = find_furthest(old.play.into_iter().chain(new.play));
                merge_with_kinds(old, new, kind);
                old.earlier_bought_ms = earlier;
                old.play = play;
            }
            Some(old) if self.log_version >= LogVersion::PROFILE_KINDS => {
                merge_with_kinds(old, new, kind)
            }
            Some(old) => merge_interaction(old, new, profile_section(kind)),
            None => part.push(new),
        }
    }

    /// Adds an item of which only the id is known.
    pub(crate) fn add_older_item(&mut self, item: &str) {
        self.changed = true;
        self.row.older.push(item.to_owned());
    }

    /// Returns whether an event of this kind has made the item's entry or follow, by that time.
    pub(crate) fn has_entry(&self, item: &str, kind: EventKind, until_ms: i64) -> bool {
        let is_meant = |entry: &Interaction| entry.item == item && entry.at_ms <= until_ms;
        let mut entries = self.row.explicit.iter().chain(&self.row.behaviour);
        entries.any(|entry| is_meant(entry) && entry.kind == kind.as_str())
            || kind == EventKind::Follow && self.row.follows.iter().any(is_meant)
    }

    /// Adds a follow to the list of its own.
    pub(crate) fn add_follow(&mut self, item: &str, at_ms: i64) {
        self.changed = true;
        match self.row.follows.iter_mut().find(|old| old.item == item) {
            Some(old) => old.at_ms = old.at_ms.max(at_ms),
            None => self.row.follows.push(Interaction {
                item: item.to_owned(),
                at_ms,
                ..Interaction::default()
            }),
        }
    }

    /// Removes the block or the dislike of the event's item.
    pub(crate) fn remove_rejection(&mut self, event: &UserEvent) {
        let count = self.row.explicit.len();
        self.row.explicit.retain(|old| {
            old.item != event.item.as_str()
                || !old.kind.parse().is_ok_and(EventKind::is_instruction)
        });
        self.changed |= self.row.explicit.len() < count;
    }

    /// Returns the record to write, sorted and within its limits. Returns `None` if nothing changed.
    pub(crate) fn into_record(self) -> Option<ProfileRecord> {
        self.changed.then(|| self.fit_limits())
    }

    /// Returns that record, also if nothing changed.
    pub(crate) fn fit_limits(mut self) -> ProfileRecord {
        self.row.format = FORMAT;
        // Showings have room of their own, so that they displace nothing that the user did.
        let mut showings = std::mem::take(&mut self.row.showings);
        keep_latest_showings(&mut showings);
        truncate_to_newest(&mut self.row.follows, FOLLOWS_MAX);
        let mut dropped = truncate_to_newest(&mut self.row.explicit, ENTRIES_MAX);
        dropped.append(&mut truncate_to_newest(&mut self.row.behaviour, ENTRIES_MAX));
        let previous = std::mem::take(&mut self.row.older);
        while self.row.encoded_len() > PROFILE_BYTES_MAX {
            dropped.extend(remove_oldest(&mut self.row));
        }
        self.record_dropped_items(dropped, previous);
        ProfileRecord { showings, ..self.row }
    }

    /// Records the ids of items whose entries were dropped, now or in `previous` commands. The newest ids are
    /// kept, as far as the record has room.
    fn record_dropped_items(&mut self, mut dropped: Vec<Interaction>, previous: Vec<String>) {
        sort_newest_first(&mut dropped);
        let row = &self.row;
        let mut listed: BTreeSet<String> =
            row.explicit.iter().chain(&row.behaviour).map(|entry| entry.item.clone()).collect();
        let mut room = PROFILE_BYTES_MAX.saturating_sub(row.encoded_len());
        let fits = |item: &String| {
            let left = room.checked_sub(encoded_id_len(item));
            room = left.unwrap_or_default();
            left.is_some()
        };
        let older = dropped.into_iter().map(|entry| entry.item).chain(previous);
        self.row.older =
            older.filter(|item| listed.insert(item.clone())).take_while(fits).collect();
    }
}

/// Returns the bytes that an item's id takes in the record: the id, its tag and its length. The length is below
/// 2^14.
fn encoded_id_len(item: &str) -> usize {
    item.len() + 3
}

fn event_to_play(event: &UserEvent) -> Option<FurthestPlay> {
    Some(FurthestPlay { progress: event.progress?, at_ms: event.at.0 })
}

/// Returns the play that got furthest, and of those the last. So a player may report one play as often as it likes.
fn find_furthest(plays: impl Iterator<Item = FurthestPlay>) -> Option<FurthestPlay> {
    plays.max_by(|a, b| a.progress.total_cmp(&b.progress).then(a.at_ms.cmp(&b.at_ms)))
}

/// Returns the time of an entry's last purchase.
pub(crate) fn last_purchase_ms(entry: &Interaction) -> Option<i64> {
    (entry.kind == EventKind::Purchase.as_str()).then(|| entry.bought_ms.unwrap_or(entry.at_ms))
}

fn list_purchases(entry: &Interaction) -> impl Iterator<Item = i64> {
    entry.earlier_bought_ms.iter().copied().chain(last_purchase_ms(entry))
}

/// Takes from an entry all that may come from an event at a time that `is_gone` accepts. Returns whether something is
/// left. An entry does not date its other kinds, so only events that are still stored can bring those back.
pub(crate) fn trim_entry(entry: &mut Interaction, is_gone: impl Fn(i64) -> bool) -> bool {
    let is_mixed = std::mem::take(&mut entry.other_kinds) != 0;
    // Beside a skip, the weight comes from a play without a progress, whose time is not kept.
    let has_unsure_play = entry
        .play
        .is_some_and(|play| is_gone(play.at_ms) || entry.weight > 0.0 && is_skip(play.progress));
    if last_purchase_ms(entry).is_none() {
        // The strongest observation has the time of the newest.
        let is_observed =
            entry.kind.parse().is_ok_and(|kind| profile_section(kind) == ProfileSection::Behavior);
        return !(is_gone(entry.at_ms) || has_unsure_play || is_mixed && is_observed);
    }
    let mut times: Vec<_> = list_purchases(entry).filter(|at_ms| !is_gone(*at_ms)).collect();
    let Some(last_ms) = times.pop() else { return false };
    entry.at_ms = last_ms;
    entry.bought_ms = None;
    entry.play = None;
    entry.is_bought_again = !times.is_empty();
    entry.earlier_bought_ms = times;
    true
}

/// Returns the times of the purchases of both entries, except the last. Two lines of one moment are one purchase.
fn list_earlier_purchases(old: &Interaction, new: &Interaction) -> Vec<i64> {
    let mut times: Vec<_> = [old, new].into_iter().flat_map(list_purchases).collect();
    times.sort_unstable();
    times.dedup();
    times.pop();
    times.split_off(times.len().saturating_sub(EARLIER_PURCHASES_MAX))
}

/// Merges as [`merge_interaction`] does, and keeps what that drops: the other kinds, and the times of purchases.
fn merge_with_kinds(old: &mut Interaction, new: Interaction, kind: EventKind) {
    let kinds = old
        .kind
        .parse()
        .into_iter()
        .fold(EventKindSet(old.other_kinds | new.other_kinds).with(kind), EventKindSet::with);
    let purchases = [last_purchase_ms(old), last_purchase_ms(&new)];
    let is_bought_again = old.is_bought_again
        || new.is_bought_again
        || matches!(purchases, [Some(a), Some(b)] if a != b);
    merge_interaction(old, new, profile_section(kind));
    old.other_kinds = kinds.0 & !EventKindSet::from_iter(old.kind.parse()).0;
    old.bought_ms = purchases.into_iter().flatten().max().filter(|at| *at != old.at_ms);
    old.is_bought_again = is_bought_again;
}

/// Merges two interactions with one item. The newest opinion replaces an older one. Of two observations, the
/// stronger stays, with the newest time. So a view does not take back a purchase. In both cases the order of
/// arrival does not matter.
fn merge_interaction(old: &mut Interaction, new: Interaction, part: ProfileSection) {
    match part {
        ProfileSection::Explicit if compare_age(&new, old).is_gt() => *old = new,
        ProfileSection::Behavior => {
            let at_ms = old.at_ms.max(new.at_ms);
            if new.weight.total_cmp(&old.weight).is_gt() {
                *old = new;
            }
            old.at_ms = at_ms;
        }
        _ => (),
    }
}

/// Compares two interactions by time, then by content. The order is total, so all replicas agree, whatever the
/// order of arrival.
fn compare_age(a: &Interaction, b: &Interaction) -> Ordering {
    a.at_ms
        .cmp(&b.at_ms)
        .then_with(|| a.item.cmp(&b.item))
        .then_with(|| a.weight.total_cmp(&b.weight))
        .then_with(|| a.kind.cmp(&b.kind))
}

/// Sorts the entries newest first and cuts the list to `most`. Returns the entries that were cut off.
fn truncate_to_newest(part: &mut Vec<Interaction>, most: usize) -> Vec<Interaction> {
    sort_newest_first(part);
    part.split_off(most.min(part.len()))
}

pub(super) fn sort_newest_first(part: &mut [Interaction]) {
    part.sort_by(|a, b| compare_age(b, a));
}

fn remove_oldest(row: &mut ProfileRecord) -> Option<Interaction> {
    let explicit_is_older = match (row.explicit.last(), row.behaviour.last()) {
        (Some(explicit), Some(behaviour)) => compare_age(explicit, behaviour).is_lt(),
        (explicit, _) => explicit.is_some(),
    };
    let part = if explicit_is_older { &mut row.explicit } else { &mut row.behaviour };
    part.pop()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;

    use super::*;

    fn event(item: &str, kind: EventKind, at: i64) -> UserEvent {
        UserEvent {
            id: "e".parse().unwrap(),
            item: item.parse().unwrap(),
            kind,
            value: Some(4.0),
            progress: None,
            at: UnixMillis(at),
            log_id: None,
            position: None,
            order: None,
            undo: None,
            sale: None,
            item_kind: None,
            is_sensitive: false,
            is_by_order: false,
            order_line: None,
            reason: None,
        }
    }

    fn after(events: &[UserEvent]) -> ProfileRecord {
        let mut builder = ProfileBuilder::new(None);
        for e in events {
            builder.add_event(e);
        }
        builder.into_record().unwrap_or_default()
    }

    #[test]
    fn the_newest_opinion_holds_in_whatever_order_it_came() {
        let like = event("a", EventKind::Like, 1);
        let dislike = event("a", EventKind::Dislike, 2);
        for row in [after(&[like.clone(), dislike.clone()]), after(&[dislike, like])] {
            assert_eq!(row.explicit.len(), 1);
            assert_eq!((row.explicit[0].weight, row.explicit[0].at_ms), (-1.0, 2));
        }
    }

    #[test]
    fn looking_at_what_was_bought_takes_nothing_back() {
        let row = after(&[event("a", EventKind::Purchase, 1), event("a", EventKind::View, 2)]);
        assert_eq!((row.behaviour[0].weight, row.behaviour[0].at_ms), (1.0, 2));
        assert_eq!(row.behaviour[0].kind, "purchase");
    }

    /// A history of 10^5 events is sent in parts. The newest entries stay, older ids are kept as far as there
    /// is room, and the record stays within its limits.
    #[test]
    fn a_long_history_is_bounded_and_its_newest_are_remembered() {
        let mut row = ProfileRecord::default();
        for part in 0..100 {
            let mut builder = ProfileBuilder::new(Some(row));
            let events = part * 1000..(part + 1) * 1000;
            for n in events {
                builder.add_event(&event(&format!("{n:08}"), EventKind::Like, n));
            }
            row = builder.into_record().unwrap();
            assert!(row.encoded_len() <= PROFILE_BYTES_MAX);
        }
        assert_eq!(row.explicit.len(), ENTRIES_MAX);
        let seen = row.explicit.iter().map(|entry| entry.item.clone()).chain(row.older.clone());
        let newest: Vec<String> = (0..100_000).rev().map(|n| format!("{n:08}")).collect();
        let seen: Vec<String> = seen.collect();
        assert!(seen.len() > 2000, "{}", seen.len());
        assert_eq!(seen, newest[..seen.len()]);
        // An old item that the user takes up again is not listed twice.
        let mut builder = ProfileBuilder::new(Some(row.clone()));
        builder.add_event(&event(row.older.first().unwrap(), EventKind::Like, 100_001));
        let again = builder.into_record().unwrap();
        assert_eq!(again.explicit[0].item, row.older[0]);
        assert!(!again.older.contains(&row.older[0]));
    }

    #[test]
    fn purchases_count_once_each_in_whatever_order_they_come_and_the_newest_stay() {
        let earlier = |version, times: &[i64]| {
            let mut builder = ProfileBuilder::new(None).with_log_version(version);
            for at in times {
                builder.add_event(&event("a", EventKind::Purchase, *at));
            }
            builder.add_event(&event("a", EventKind::View, 500));
            builder.into_record().unwrap().behaviour.remove(0).earlier_bought_ms
        };
        assert_eq!(earlier(LogVersion::NEWEST, &[7, 3, 9, 3, 9]), [3, 7]);
        assert_eq!(
            earlier(LogVersion::NEWEST, &(0..100).collect::<Vec<_>>()),
            (68..99).collect::<Vec<_>>()
        );
        assert!(earlier(LogVersion::SALES, &[7, 3, 9]).is_empty(), "older replicas keep none");
    }

    #[test]
    fn impressions_feed_nothing() {
        assert_eq!(after(&[event("a", EventKind::Impression, 1)]), ProfileRecord::default());
    }

    #[test]
    fn the_newest_stay_within_count_and_bytes() {
        let many: Vec<_> = (0..600).map(|n| event(&format!("i{n}"), EventKind::Like, n)).collect();
        let row = after(&many);
        assert_eq!(row.explicit.len(), ENTRIES_MAX);
        assert_eq!((row.explicit[0].at_ms, row.explicit[499].at_ms), (599, 100));
        let older: Vec<String> = (0..100).rev().map(|n| format!("i{n}")).collect();
        assert_eq!(row.older, older, "what is pushed out was seen all the same");
        let long = |n: i64, kind| event(&format!("{n:0>128}"), kind, n);
        let big: Vec<_> = (0..500)
            .flat_map(|n| [long(2 * n, EventKind::Like), long(2 * n + 1, EventKind::View)])
            .collect();
        let row = after(&big);
        assert!(row.encoded_len() <= PROFILE_BYTES_MAX);
        assert!(row.encoded_len() > PROFILE_BYTES_MAX - 200, "no more goes than has to");
        assert_eq!(row.older, Vec::<String>::new(), "opinions go before what was merely seen");
        let oldest = row.explicit.iter().chain(&row.behaviour).map(|i| i.at_ms).min().unwrap();
        assert_eq!(
            row.explicit.len() + row.behaviour.len(),
            usize::try_from(1000 - oldest).unwrap()
        );
    }
}
