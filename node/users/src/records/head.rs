//! The head of a user: the main record, which has consent, facts and profile in one encrypted value, beside the wrapped
//! key.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::AgeBand;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{
    ConsentRecord, DecisionFacts, HeadRecord, Interaction, ProfileRecord, UserRole,
};
use bailiwick_raft::types::LogVersion;

use super::consent::PrivacyChoices;
use super::counters::{LinkedCount, day_of, progress_to_unplayed};
use super::event::{EventKind, is_skip};
use super::schema::FORMAT;
use super::showings::expire_showings;
use crate::UserAnswer as _;
use crate::crypto::UserKey;

/// The times before which a user's data expire, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionLimits {
    /// Older events expire.
    pub events_before_ms: i64,
    /// Older entries of the profile expire. If the user did nothing since, the whole profile does.
    pub unused_before_ms: i64,
}

/// The part of a head that is decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeadDetail {
    /// All but the profile, which stays empty.
    Choices,
    /// The profile too.
    Profile,
    /// Also what only a writer needs: the days of counts and of older items, and the items of reasons.
    Counts,
}

/// An opened head. [`HeadRecord`] describes its fields.
#[derive(Clone, PartialEq, Default)]
pub(crate) struct UserHead {
    pub(crate) consent: Option<ConsentRecord>,
    pub(crate) facts: Option<DecisionFacts>,
    pub(crate) profile: ProfileRecord,
    /// The items whose counters hold the user, each with the day of the count. They are among those of the profile.
    pub(crate) counted_days: BTreeMap<String, u32>,
    /// The items of the history that the reasons of impressions have named. Empty for a reader.
    pub(crate) reason_items: BTreeSet<String>,
    pub(crate) used_ms: Option<i64>,
    pub(crate) oldest_ms: Option<i64>,
    pub(crate) expired_upto: Option<u64>,
    pub(crate) expired_oldest_ms: Option<i64>,
    pub(crate) has_event_rows: bool,
    pub(crate) converted_upto: Option<Vec<u8>>,
    pub(crate) older_ms: Option<i64>,
    /// The day of each older item of the profile. Empty for a reader, and before log version 13.
    pub(crate) older_days: Vec<i64>,
    pub(crate) role: UserRole,
    pub(crate) created_ms: i64,
    pub(crate) restated_ms: Option<i64>,
    pub(crate) interests_ms: Option<i64>,
    pub(crate) undone_ms: Option<i64>,
    pub(crate) expired_undo_ms: Option<i64>,
    pub(crate) newest_id: Option<UserKey>,
    /// True if the user's long profile has items that `profile` lacks.
    pub(crate) has_long_profile: bool,
}

impl UserHead {
    pub(crate) fn entries(&self) -> impl Iterator<Item = &Interaction> {
        self.profile.explicit.iter().chain(&self.profile.behaviour)
    }

    /// Returns whether the head has what training reads, whatever the law says. Unread items may have it.
    pub(crate) fn can_teach(&self) -> bool {
        self.facts.is_some()
            && (self.has_long_profile || self.entries().any(|entry| entry.weight > 0.0))
    }

    /// Returns whether a user with a history has got another role, or other facts that decide about training.
    pub(crate) fn is_restated(&self, before: &Self) -> bool {
        let (Some(new), Some(old)) = (&self.facts, &before.facts) else { return false };
        before.can_teach()
            && (self.role != before.role
                || new.home != old.home
                || new.service != old.service
                || new.age_band != old.age_band
                || new.age_assurance != old.age_assurance)
    }

    pub(crate) fn is_unused(&self, limits: RetentionLimits) -> bool {
        self.used_ms.is_some_and(|used_ms| used_ms < limits.unused_before_ms)
    }

    /// Returns whether an expiry has something to delete or to convert.
    pub(crate) fn is_due(&self, limits: RetentionLimits) -> bool {
        self.has_event_rows
            || self.is_unused(limits)
            || self.has_outlived_facts()
            || self.oldest_ms.is_some_and(|oldest_ms| oldest_ms < limits.events_before_ms)
            || self.has_expired_items(limits)
    }

    /// Returns whether an earlier release has ended the profile, and has kept a consent or an age.
    pub(crate) fn has_outlived_facts(&self) -> bool {
        self.used_ms.is_none() && self.list_wishes() != (self.consent.clone(), self.facts.clone())
    }

    /// Returns the choices and facts that outlast a profile: refusals, the switch, the opt-out signal and the home.
    pub(crate) fn list_wishes(&self) -> (Option<ConsentRecord>, Option<DecisionFacts>) {
        let consent = self.consent.as_ref().map(|row| match PrivacyChoices::from_record(row) {
            Ok(state) => ConsentRecord {
                consent: state.consent.without_permission().to_string(),
                sensitive: state.sensitive.without_permission().to_string(),
                earlier: Vec::new(),
                ..row.clone()
            },
            Err(_) => row.clone(),
        });
        let facts = self.facts.as_ref().map(|facts| DecisionFacts {
            location: facts.home.clone(),
            age_band: AgeBand::Unknown.to_string(),
            age_assurance: None,
            ..facts.clone()
        });
        (consent, facts)
    }

    /// Lists the older items, each with a time that is not after its last event.
    pub(crate) fn list_older_items(&self) -> impl Iterator<Item = (&str, i64)> {
        let times = self.older_days.iter().map(|day| day * DAY_MS);
        let times = times.chain(std::iter::repeat(self.older_ms.unwrap_or_default()));
        self.profile.older.iter().map(String::as_str).zip(times)
    }

    pub(crate) fn expire_older_items(&mut self, before_ms: i64) {
        let kept = self.list_older_items().filter(|(_, at_ms)| *at_ms >= before_ms);
        self.profile.older = kept.map(|(item, _)| item.to_owned()).collect();
    }

    /// Gives each older item its day, by the head `before` or by one of the command's `events`.
    pub(crate) fn date_each_older_item<'a>(
        &mut self,
        before: Option<&'a Self>,
        events: impl Iterator<Item = (&'a str, i64)>,
    ) {
        let is_dated = self.older_days.len() == self.profile.older.len();
        if is_dated && before.is_some_and(|before| before.profile.older == self.profile.older) {
            return;
        }
        self.date_older_items(before);
        let entries = before.into_iter().flat_map(Self::entries);
        let known = before.into_iter().flat_map(Self::list_older_items);
        let mut newest = BTreeMap::new();
        for (item, at_ms) in
            entries.map(|it| (it.item.as_str(), it.at_ms)).chain(known).chain(events)
        {
            let known_ms = newest.entry(item).or_insert(at_ms);
            *known_ms = at_ms.max(*known_ms);
        }
        let find_time = |item: &String| newest.get(item.as_str()).copied().or(self.older_ms);
        let times = self.profile.older.iter().map(|item| find_time(item).unwrap_or_default());
        self.older_days = times.map(|at_ms| at_ms.div_euclid(DAY_MS)).collect();
        self.older_ms = self.older_days.iter().min().map(|day| day * DAY_MS);
    }

    pub(crate) fn has_expired_items(&self, limits: RetentionLimits) -> bool {
        let mut times = self.entries().map(|entry| entry.at_ms).chain(self.older_ms);
        times.any(|at_ms| at_ms < limits.unused_before_ms)
            || self.list_detail_times().any(|at_ms| at_ms < limits.events_before_ms)
    }

    /// Lists the times of the details that expire with their events.
    fn list_detail_times(&self) -> impl Iterator<Item = i64> {
        let plays = self.entries().filter_map(|entry| entry.play).map(|play| play.at_ms);
        let showings = self.profile.showings.iter().flat_map(|own| own.at_ms.iter().copied());
        self.list_earlier_purchases().chain(plays).chain(showings)
    }

    /// Deletes those details. An entry that has only a skip goes whole.
    pub(crate) fn expire_event_details(&mut self, before_ms: i64) {
        expire_showings(&mut self.profile.showings, before_ms);
        self.profile.behaviour.retain_mut(|entry| {
            entry.earlier_bought_ms.retain(|at_ms| *at_ms >= before_ms);
            entry.play.take_if(|play| play.at_ms < before_ms).is_none() || entry.weight > 0.0
        });
    }

    pub(super) fn list_earlier_purchases(&self) -> impl Iterator<Item = i64> {
        self.entries().flat_map(|entry| entry.earlier_bought_ms.iter().copied())
    }

    /// Keeps `older_ms` true. An item that is only listed by its id was an entry of `before`, or has an event.
    pub(crate) fn date_older_items(&mut self, before: Option<&Self>) {
        let entries = before.into_iter().flat_map(Self::entries).map(|entry| entry.at_ms);
        let oldest_ms = entries.chain(self.oldest_ms).chain(self.older_ms).min();
        self.older_ms = if self.profile.older.is_empty() { None } else { oldest_ms };
    }

    /// Counts the user for an item. From log version 15 on, a later event moves the count to its day.
    pub(crate) fn count_item(&mut self, item: &str, day: u32, log_version: LogVersion) {
        let counted_day = self.counted_days.entry(item.to_owned()).or_insert(day);
        if log_version >= LogVersion::EVENT_DAYS {
            *counted_day = day.max(*counted_day);
        }
    }

    /// Returns what the user adds to each item's counter. Any sign of interest beside a play counts in full.
    pub(crate) fn list_counts(&self) -> BTreeMap<&str, LinkedCount> {
        let mut counts = BTreeMap::new();
        for (item, &day) in &self.counted_days {
            counts.insert(item.as_str(), LinkedCount { day, unplayed: 0.0 });
        }
        for entry in &self.profile.behaviour {
            if let Some(play) = entry.play
                && !is_skip(play.progress)
                && entry.kind == EventKind::Play.as_str()
                && entry.other_kinds == 0
                && let Some(count) = counts.get_mut(entry.item.as_str())
            {
                count.unplayed = progress_to_unplayed(play.progress);
            }
        }
        for opinion in self.profile.explicit.iter().filter(|opinion| opinion.weight > 0.0) {
            if let Some(count) = counts.get_mut(opinion.item.as_str()) {
                count.unplayed = 0.0;
            }
        }
        counts
    }

    /// Ends the counts that the user no longer adds to, and gives the others their day.
    pub(crate) fn settle_counts(&mut self, log_version: LogVersion) {
        // A person counts under the account alone, however many guests it has.
        let is_guest = self.role == UserRole::Guest && log_version >= LogVersion::COUNT_RELEASE;
        // Nor do late events count at a home that the user has left.
        let has_left = log_version >= LogVersion::RECORD_OWNERS
            && self.consent.as_ref().is_some_and(|row| row.left_ms != 0);
        // A renamed id adds its items to those of its newest id when counts are released.
        if is_guest || has_left || self.newest_id.is_some() {
            return self.counted_days.clear();
        }

        self.drop_unlisted_counts();
        if log_version >= LogVersion::EVENT_DAYS {
            self.backdate_counts();
        }
    }

    /// Moves each count back that is later than its item's last event. An undo leaves such a count, and earlier releases
    /// counted an imported event on the day of its import.
    fn backdate_counts(&mut self) {
        let mut last_days = BTreeMap::new();
        for entry in self.profile.explicit.iter().chain(&self.profile.behaviour) {
            if entry.weight > 0.0 {
                let last_day = last_days.entry(&entry.item).or_insert(None);
                *last_day = day_of(UnixMillis(entry.at_ms)).max(*last_day);
            }
        }
        for (item, day) in &mut self.counted_days {
            if let Some(&Some(last_day)) = last_days.get(item) {
                *day = last_day.min(*day);
            }
        }
    }

    /// Ends the counts of items that have left the profile, or of which only a skip is left.
    fn drop_unlisted_counts(&mut self) {
        let observed =
            self.profile.behaviour.iter().filter(|it| it.play.is_none() || it.weight > 0.0);
        let entries = self.profile.explicit.iter().chain(observed);
        let listed: BTreeSet<_> = entries.map(|entry| &entry.item).collect();
        self.counted_days.retain(|item, _| listed.contains(item));
    }

    pub(crate) fn to_record(&self) -> HeadRecord {
        HeadRecord {
            format: FORMAT,
            consent: self.consent.clone(),
            facts: self.facts.clone(),
            profile: Some(self.pack_profile()),
            used_ms: self.used_ms,
            oldest_ms: self.oldest_ms,
            expired_upto: self.expired_upto,
            expired_oldest_ms: self.expired_oldest_ms,
            has_event_rows: self.has_event_rows,
            converted_upto: self.converted_upto.clone(),
            older_ms: self.older_ms,
            role: self.role.into(),
            created_ms: self.created_ms,
            restated_ms: self.restated_ms,
            interests_ms: self.interests_ms,
            undone_ms: self.undone_ms,
            expired_undo_ms: self.expired_undo_ms,
            newest_id: self.newest_id.map(|key| key.as_bytes().into()),
            has_long_profile: self.has_long_profile,
        }
    }

    /// Decodes a stored head. Returns `None` if it is malformed.
    pub(crate) fn from_record(row: HeadRecord, detail: HeadDetail) -> Option<Self> {
        let role = row.role();
        let newest_id = row.newest_id.as_deref().map(<[u8; 32]>::try_from).transpose().ok()?;
        let items = Self::unpack_profile(row.profile.unwrap_or_default(), detail, |_| true)?;
        Some(Self {
            consent: row.consent,
            facts: row.facts,
            used_ms: row.used_ms,
            oldest_ms: row.oldest_ms,
            expired_upto: row.expired_upto,
            expired_oldest_ms: row.expired_oldest_ms,
            has_event_rows: row.has_event_rows,
            converted_upto: row.converted_upto,
            older_ms: row.older_ms,
            role,
            created_ms: row.created_ms,
            restated_ms: row.restated_ms,
            interests_ms: row.interests_ms,
            undone_ms: row.undone_ms,
            expired_undo_ms: row.expired_undo_ms,
            newest_id: newest_id.map(UserKey::from_bytes),
            has_long_profile: row.has_long_profile,
            ..items
        })
    }
}
