//! The stored form of a profile: a column for each field of its entries.

use bailiwick_proto::store::{FurthestPlay, Interaction, PackedProfile, ProfileRecord};

use super::event::EventKind;
use super::head::{HeadDetail, UserHead};
use super::packed_texts::{borrow_text, push_text, steps_to_times, times_to_steps};
use super::schema::FORMAT;

const KIND_BITS: u64 = 0x0f;
const IS_BOUGHT_AGAIN: u64 = 0x10;
const HAS_BOUGHT_MS: u64 = 0x20;
const OTHER_KINDS_SHIFT: u32 = 6;

impl UserHead {
    pub(super) fn pack_profile(&self) -> PackedProfile {
        let entries = || self.entries().chain(&self.profile.follows);
        let mut packed = PackedProfile {
            explicit: self.profile.explicit.len() as u32,
            behaviour: self.profile.behaviour.len() as u32,
            times: times_to_steps(entries().map(|entry| entry.at_ms)),
            weights: entries().map(|entry| entry.weight).collect(),
            bought_ms: entries().filter_map(|entry| entry.bought_ms).collect(),
            older_days: times_to_steps(self.older_days.iter().copied()),
            earlier_bought_ms: times_to_steps(self.list_earlier_purchases()),
            showings: self.profile.showings.clone(),
            ..PackedProfile::default()
        };
        if !packed.earlier_bought_ms.is_empty() {
            let repeated = self.entries().filter(|entry| entry.is_bought_again);
            packed.earlier_counts.extend(repeated.map(|it| it.earlier_bought_ms.len() as u32));
        }
        let plays = || (0..).zip(entries()).filter_map(|(place, entry)| Some((place, entry.play?)));
        (packed.play_places, packed.play_progress) =
            plays().map(|(place, play)| (place, play.progress)).unzip();
        packed.play_times = times_to_steps(plays().map(|(_, play)| play.at_ms));
        for entry in entries() {
            let kind = entry.kind.parse().map_or(0, |kind: EventKind| kind as u64 + 1);
            let again = if entry.is_bought_again { IS_BOUGHT_AGAIN } else { 0 };
            let bought = entry.bought_ms.map_or(0, |_| HAS_BOUGHT_MS);
            packed
                .kinds
                .push(kind | again | bought | u64::from(entry.other_kinds) << OTHER_KINDS_SHIFT);
            packed.counted_days.push(self.counted_days.get(&entry.item).map_or(0, |day| day + 1));
        }
        for (place, item) in list_packed_items(&self.profile).enumerate() {
            push_text(&mut packed.items, item);
            if self.reason_items.contains(item) {
                packed.reason_bits.resize(place / 8 + 1, 0);
                if let Some(byte) = packed.reason_bits.last_mut() {
                    *byte |= 1 << (place % 8);
                }
            }
        }
        packed
    }

    /// Returns a head that has only the wanted items of a profile, and its showings. `None` if that is malformed.
    pub(super) fn unpack_profile(
        packed: PackedProfile,
        detail: HeadDetail,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let mut head = Self::default();
        if detail == HeadDetail::Choices {
            return Some(head);
        }
        let has_counts = detail == HeadDetail::Counts;
        let is_reason_item = |place: usize| {
            let byte = packed.reason_bits.get(place / 8);
            has_counts && byte.is_some_and(|byte| byte & (1 << (place % 8)) != 0)
        };

        let items = &mut &packed.items[..];
        let mut bought = packed.bought_ms.iter().copied();
        let mut earlier_counts = packed.earlier_counts.iter();
        let mut earlier_times = steps_to_times(&packed.earlier_bought_ms);
        let plays = packed.play_progress.iter().zip(steps_to_times(&packed.play_times));
        let mut plays = packed.play_places.iter().zip(plays).peekable();
        let columns = packed.kinds.iter().zip(&packed.weights).zip(&packed.counted_days);
        let columns = columns.zip(steps_to_times(&packed.times));
        for (place, (((kinds, &weight), day), at_ms)) in columns.enumerate() {
            let item = borrow_text(items)?;
            let is_bought_again = kinds & IS_BOUGHT_AGAIN != 0;
            let earlier_count = if is_bought_again { earlier_counts.next() } else { None };
            let earlier_count = earlier_count.map_or(0, |count| *count as usize);
            let earlier_bought_ms = earlier_times.by_ref().take(earlier_count).collect();
            let bought_ms = if kinds & HAS_BOUGHT_MS != 0 { bought.next() } else { None };
            let play = plays.next_if(|(own, _)| **own as usize == place);
            if !is_wanted(&item) {
                continue;
            }

            let item = item.into_owned();
            if has_counts && let Some(day) = day.checked_sub(1) {
                head.counted_days.insert(item.clone(), day);
            }
            if is_reason_item(place) {
                head.reason_items.insert(item.clone());
            }
            let kind = (kinds & KIND_BITS).checked_sub(1);
            let kind = kind.and_then(|number| EventKind::ALL.get(number as usize));
            let part = match place.checked_sub(packed.explicit as usize) {
                None => &mut head.profile.explicit,
                Some(rest) if rest < packed.behaviour as usize => &mut head.profile.behaviour,
                Some(_) => &mut head.profile.follows,
            };
            part.push(Interaction {
                item,
                weight,
                at_ms,
                kind: kind.map_or("", |kind| kind.as_str()).to_owned(),
                other_kinds: (kinds >> OTHER_KINDS_SHIFT) as u32,
                bought_ms,
                is_bought_again,
                earlier_bought_ms,
                play: play.map(|(_, (&progress, at_ms))| FurthestPlay { progress, at_ms }),
            });
        }
        if plays.next().is_some() {
            return None;
        }

        let mut older_days = steps_to_times(if has_counts { &packed.older_days } else { &[] });
        for (place, item) in (packed.kinds.len()..).zip(std::iter::from_fn(|| borrow_text(items))) {
            let day = older_days.next();
            if !is_wanted(&item) {
                continue;
            }
            if is_reason_item(place) {
                head.reason_items.insert(item.to_string());
            }
            head.older_days.extend(day);
            head.profile.older.push(item.into_owned());
        }
        head.profile.format = FORMAT;
        head.profile.showings = packed.showings;
        Some(head)
    }
}

/// Lists the items of a profile in the order of [`PackedProfile`]. One may come several times.
pub(super) fn list_packed_items(profile: &ProfileRecord) -> impl Iterator<Item = &String> {
    let entries = profile.explicit.iter().chain(&profile.behaviour).chain(&profile.follows);
    entries.map(|entry| &entry.item).chain(&profile.older)
}
