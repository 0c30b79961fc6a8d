//! A user's history, in the form that ranking reads.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_proto::validate::{EventKind, EventKindSet};

/// An interaction with an item.
#[derive(Clone, PartialEq)]
pub struct PastInteraction {
    pub item: ItemId,
    /// The kind of event that it came from.
    pub kind: EventKind,
    /// The user's opinion, -1 (disliked) to 1.
    pub weight: f32,
    /// The time of the interaction.
    pub at: UnixMillis,
    /// The kinds of the item's other events.
    pub other_kinds: EventKindSet,
    /// The time of each purchase.
    pub purchase_times: Vec<UnixMillis>,
    /// The furthest progress of the item's plays.
    pub progress: Option<f64>,
}

impl PastInteraction {
    /// Creates the interaction of an item's only event.
    pub fn new(item: ItemId, kind: EventKind, weight: f32, at: UnixMillis) -> Self {
        Self {
            item,
            kind,
            weight,
            at,
            other_kinds: EventKindSet::default(),
            purchase_times: (kind == EventKind::Purchase).then_some(at).into_iter().collect(),
            progress: None,
        }
    }

    pub(super) fn kinds(&self) -> EventKindSet {
        self.other_kinds.with(self.kind)
    }

    /// Returns whether the user has only skipped the item. It is then seen, and nothing else.
    pub(super) fn is_skip(&self) -> bool {
        self.kind == EventKind::Play && self.weight == 0.0
    }
}

/// Declared interests.
#[derive(Clone, Default, PartialEq)]
pub struct InterestProfile {
    pub categories: Vec<String>,
    pub creators: Vec<String>,
    pub languages: Vec<String>,
}

impl InterestProfile {
    /// Returns whether nothing is declared.
    pub fn is_empty(&self) -> bool {
        self.categories.is_empty() && self.creators.is_empty() && self.languages.is_empty()
    }
}

/// A user's history. It is empty if nothing may be read. It has no `Debug`, because it is personal.
#[derive(Clone, Default, PartialEq)]
pub struct UserHistory {
    /// Explicit opinions, newest first.
    pub explicit: Vec<PastInteraction>,
    /// Observed behavior, newest first.
    pub behavior: Vec<PastInteraction>,
    /// Items of old interactions, of which nothing else is stored.
    pub older_items: Vec<ItemId>,
    /// The times at which lists have last shown each item.
    pub showings: Vec<(ItemId, Vec<UnixMillis>)>,
    /// Items whose creators the user follows.
    pub follows: Vec<ItemId>,
    /// Items that must never be shown.
    pub blocked: Vec<ItemId>,
    /// Declared interests.
    pub interests: InterestProfile,
}

impl UserHistory {
    /// Returns all items that the user has interacted with.
    pub(super) fn list_items(&self) -> impl Iterator<Item = &ItemId> {
        let interactions = self.explicit.iter().chain(&self.behavior);
        interactions.map(|interaction| &interaction.item).chain(&self.older_items)
    }

    /// Returns the items with an event of these kinds. An old item, whose kinds are not kept, counts as viewed.
    pub(super) fn list_items_with(&self, kinds: EventKindSet) -> impl Iterator<Item = &ItemId> {
        let interactions = self.explicit.iter().chain(&self.behavior);
        let interactions = interactions.filter(move |own| own.kinds().intersects(kinds));
        let older = if kinds.contains(EventKind::View) { self.older_items.as_slice() } else { &[] };
        interactions.map(|own| &own.item).chain(older)
    }

    /// Returns the kind of event by which the user took an item. An opinion comes before an observation.
    pub(super) fn find_kind(&self, item: &ItemId) -> Option<EventKind> {
        let mut taken =
            self.explicit.iter().chain(&self.behavior).filter(|taken| taken.weight > 0.0);
        taken.find(|taken| taken.item == *item).map(|taken| taken.kind)
    }
}
