//! The common form of all data sets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bailiwick_core::ids::{Jurisdiction, Subject, UnixMillis};
use bailiwick_learning::{InteractionMatrix, Matrix};
use bailiwick_proto::v1;
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::{AgeBand, Consent, PersonalizationToggle};

/// An attribute of a user that a data set may lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UserAttribute {
    /// The place where the user lives.
    Home,
    /// The age band.
    Age,
    Consent,
    /// The personalization toggle.
    Toggle,
}

/// A user of a data set.
#[derive(Debug, Clone)]
pub struct DemoUser {
    /// The user's `sub`.
    pub subject: Subject,
    /// The place whose law applies to the user.
    pub home: Jurisdiction,
    /// The user's age band.
    pub age_band: AgeBand,
    /// The user's consent.
    pub consent: Consent,
    /// The user's personalization toggle.
    pub toggle: PersonalizationToggle,
    /// The attributes that the data set lacks. A fixed rule generated them.
    pub synthetic_attributes: &'static [UserAttribute],
    /// A description such as "a German who refused", for the few users who are shown as examples.
    pub example_description: Option<String>,
}

/// The items, the users and their events.
#[derive(Debug, Clone, Default)]
pub struct Dataset {
    /// The name of the data set. Its first word is the same for all versions.
    pub name: String,
    /// The authors to credit.
    pub credit: &'static str,
    /// Sentences for the operator that say which parts of the data are generated.
    pub synthetic_notes: Vec<&'static str>,
    /// Sentences for the operator that say which rows were left out, and how the files were read.
    pub read_notes: Vec<String>,
    /// The catalog.
    pub items: Vec<v1::Item>,
    pub users: Vec<DemoUser>,
    /// The events, each with the index of its user. Their ids are the same at every load.
    pub events: Vec<(usize, v1::Event)>,
}

/// The range of ratings. All data sets are converted to it.
pub(super) const RATINGS: RangeInclusive<f64> = 0.5..=5.0;
/// The lowest rating that counts as positive.
const POSITIVE_RATING_MIN: f64 = 3.0;

/// Returns whether an event says that the user wanted the item.
pub fn is_positive_event(event: &v1::Event) -> bool {
    match event.kind.as_str() {
        "rate" => event.value.is_some_and(|value| value >= POSITIVE_RATING_MIN),
        "view" | "cart" | "like" | "purchase" | "play" | "follow" => true,
        _ => false,
    }
}

fn event_time_ms(event: &v1::Event) -> Option<i64> {
    let at: jiff::Timestamp = event.at.as_deref()?.parse().ok()?;
    Some(at.as_millisecond())
}

impl Dataset {
    /// Returns the interactions to train on, in `domains` parts. `domain_of` returns the domain that may train on a
    /// user, or `None` if the law or the user's choice forbids it. Items are numbered as in [`Dataset::items`]. At
    /// most `most` items of each user count.
    pub fn interactions_by_domain(
        &self,
        domains: usize,
        most: usize,
        domain_of: impl Fn(&DemoUser) -> Option<usize>,
    ) -> Vec<InteractionMatrix> {
        let mut taken: Vec<Vec<u32>> = vec![Vec::new(); self.users.len()];
        let numbers = self.item_numbers();
        for (user, event) in self.events.iter().filter(|(_, event)| is_positive_event(event)) {
            if let (Some(row), Some(&item)) =
                (taken.get_mut(*user), numbers.get(event.item.as_str()))
            {
                row.push(item);
            }
        }
        let mut parts = vec![InteractionMatrix::new(self.items.len()); domains];
        for (user, row) in self.users.iter().zip(&taken).filter(|(_, row)| !row.is_empty()) {
            let part = domain_of(user).and_then(|domain| parts.get_mut(domain));
            // The item numbers come from this very catalog, so none can be out of range.
            if let Some(Err(error)) = part.map(|part| part.push(row, most)) {
                tracing::error!(%error, "a user was left out of training");
            }
        }
        parts
    }

    /// Moves each user's events in time so that the last one falls on `newest`. The gaps between events stay.
    /// Otherwise old data would exceed the time for which the packs let a cluster keep events. Events without a time
    /// stay without one.
    pub fn shift_events_to(&mut self, newest: UnixMillis) {
        let mut last: BTreeMap<usize, i64> = BTreeMap::new();
        for (user, event) in &self.events {
            if let Some(at) = event_time_ms(event) {
                last.entry(*user).and_modify(|last| *last = at.max(*last)).or_insert(at);
            }
        }
        for (user, event) in &mut self.events {
            if let (Some(at), Some(last)) = (event_time_ms(event), last.get(user)) {
                let moved = newest.plus_ms(at.saturating_sub(*last)).0;
                event.at = jiff::Timestamp::from_millisecond(moved).ok().map(|at| at.to_string());
            }
        }
        if !last.is_empty() {
            self.synthetic_notes
                .push("The days of the events are made up: each person's last is today.");
        }
    }

    /// Returns a hash of the items, the users and their events. It does not depend on the form of the files.
    pub fn compute_fingerprint(&self) -> String {
        let mut hash = Sha256::new();
        let mut add = |text: &str| {
            hash.update(text.len().to_le_bytes());
            hash.update(text);
        };
        for item in &self.items {
            add(&item.item);
            add(&item.title);
        }
        for (user, event) in &self.events {
            add(self.users.get(*user).map_or("", |user| user.subject.as_str()));
            add(&event.item);
            // The value tells these two kinds apart, and stored fingerprints were made without them.
            if !matches!(event.kind.as_str(), "rate" | "view") {
                add(&event.kind);
            }
            add(&event.value.map_or_else(String::new, |value| value.to_string()));
            add(event.at.as_deref().unwrap_or_default());
        }
        HEXLOWER.encode(&hash.finalize())
    }

    /// Gives every item its trained vector.
    pub fn set_vectors(&mut self, vectors: &Matrix) {
        for (item, vector) in self.items.iter_mut().zip(vectors.rows()) {
            let is_trained = vector.iter().any(|&value| value != 0.0);
            item.vector = if is_trained { vector.to_vec() } else { Vec::new() };
        }
    }

    /// Adds the items that only events name. Their title is `kind` and their id.
    pub(super) fn add_missing_items(&mut self, kind: &str) {
        let known = self.item_numbers();
        let named = self.events.iter().map(|(_, event)| event.item.as_str());
        let missing: BTreeSet<&str> = named.filter(|item| !known.contains_key(item)).collect();
        if missing.is_empty() {
            return;
        }
        let titled = |id: &str| v1::Item {
            item: id.to_owned(),
            title: format!("{kind} {id}"),
            ..v1::Item::default()
        };
        let missing: Vec<v1::Item> = missing.into_iter().map(titled).collect();
        self.read_notes.push(format!(
            "items with events but without a title: {}; each is shown as `{kind}` and its id",
            missing.len()
        ));
        self.items.extend(missing);
    }

    /// Fills the editorial list with the most popular items, for data sets without an editor.
    pub(super) fn fill_editorial_by_popularity(&mut self, length: usize) {
        let mut counts = vec![0_u32; self.items.len()];
        let numbers = self.item_numbers();
        for (_, event) in &self.events {
            let number = numbers.get(event.item.as_str()).and_then(|&n| usize::try_from(n).ok());
            if let Some(count) = number.and_then(|n| counts.get_mut(n)) {
                *count += 1;
            }
        }
        let mut order: Vec<(u32, usize)> = counts.into_iter().zip(0..).collect();
        order.sort_by_key(|&(count, at)| (std::cmp::Reverse(count), at));
        for (rank, (_, at)) in (1_u32..).zip(order.into_iter().take(length)) {
            if let Some(item) = self.items.get_mut(at) {
                item.editorial_rank = Some(rank);
            }
        }
    }

    fn item_numbers(&self) -> BTreeMap<&str, u32> {
        self.items.iter().map(|item| item.item.as_str()).zip(0..).collect()
    }
}
