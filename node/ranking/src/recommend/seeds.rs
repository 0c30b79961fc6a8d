//! Seed items, with which other items are compared. They come from a user's history, the session or the current view.

use std::cmp::Reverse;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{ItemIndex, ItemLookup as _, Occasion};

use super::history::PastInteraction;
use super::seeded::SeedSums;
use crate::catalog::CatalogView;

/// The age at which an interaction counts half.
const HALF_LIFE_MS: f32 = 180.0 * 24.0 * 3600.0 * 1000.0;
/// The most interactions that count, newest first. Training reads as many of one user.
const INTERACTIONS_MAX: usize = 1000;

/// One seed.
#[derive(Clone, Copy)]
pub(super) struct SeedItem {
    pub(super) index: ItemIndex,
    /// The weight in the user's taste. It is negative for a disliked item.
    pub(super) weight: f32,
    /// The number of items that the user took later.
    pub(super) place: u16,
}

/// The seeds of one occasion, newest first and each once.
pub(super) struct SeedItems {
    pub(super) occasion: Occasion,
    pub(super) signal: Signal,
    pub(super) items: Vec<SeedItem>,
    /// The sums of the items so far. They hold for one [`Evidence`](super::evidence::Evidence).
    pub(super) sums: SeedSums,
}

impl SeedItems {
    fn new(occasion: Occasion, signal: Signal, items: Vec<SeedItem>) -> Self {
        Self { occasion, signal, items, sums: SeedSums::default() }
    }

    pub(super) fn count_bytes(&self) -> usize {
        size_of::<Self>() + self.items.capacity() * size_of::<SeedItem>() + self.sums.count_bytes()
    }

    /// Creates seeds from interactions. Their weights fade with age.
    pub(super) fn from_history<'a>(
        signal: Signal,
        interactions: impl Iterator<Item = &'a PastInteraction>,
        catalog: &CatalogView<'_>,
        now: UnixMillis,
    ) -> Self {
        let mut indices = Vec::new();
        for taken in interactions.filter(|taken| !taken.is_skip()) {
            if let Some(index) = catalog.find_index(&taken.item) {
                indices.push((index, taken.weight, taken.at));
            }
        }
        indices.sort_by_key(|(index, ..)| *index);
        indices.dedup_by(|(index, weight, at), (kept_index, kept_weight, kept_at)| {
            if index == kept_index {
                let lower = weight.min(*kept_weight);
                *kept_weight = if lower < 0.0 { lower } else { weight.max(*kept_weight) };
                *kept_at = (*at).max(*kept_at);
            }
            index == kept_index
        });
        // Indices differ between nodes, so the ids order the items of one moment.
        indices.sort_unstable_by(|a, b| {
            Reverse(a.2)
                .cmp(&Reverse(b.2))
                .then_with(|| find_id(catalog, a.0).cmp(&find_id(catalog, b.0)))
        });
        indices.truncate(INTERACTIONS_MAX);
        let mut items = Vec::with_capacity(indices.len());
        let mut taken = 0;
        let mut place = 0;
        let mut moment = None;
        for (index, weight, at) in indices {
            if moment.replace(at) != Some(at) {
                place = taken;
            }
            taken += u16::from(weight > 0.0);
            let age = now.0.saturating_sub(at.0).max(0) as f32;
            let weight = weight * (-age / HALF_LIFE_MS).exp2().max(0.05);
            items.push(SeedItem { index, weight, place });
        }
        Self::new(Occasion::Profile, signal, items)
    }

    /// Creates seeds from the session's items, which come oldest first. A repeated item counts at its last place.
    pub(super) fn from_session(session: &[ItemIndex]) -> Self {
        let mut seen = std::collections::BTreeSet::new();
        let latest_first = session.iter().rev().filter(|index| seen.insert(**index)).zip(0_u16..);
        let to_seed =
            |(&index, place)| SeedItem { index, weight: 1.0 / f32::from(place + 1), place };
        Self::new(Occasion::Session, Signal::Session, latest_first.map(to_seed).collect())
    }

    /// Creates seeds from the item in view, or from those in the cart. All count the same.
    pub(super) fn from_viewed_items(indices: impl IntoIterator<Item = ItemIndex>) -> Self {
        let items =
            indices.into_iter().map(|index| SeedItem { index, weight: 1.0, place: 0 }).collect();
        Self::new(Occasion::InView, Signal::Context, items)
    }

    /// Returns all seeds with their weights in the user's taste.
    pub(super) fn weighted_items(&self) -> impl Iterator<Item = (ItemIndex, f32)> + Clone {
        self.items.iter().map(|seed| (seed.index, seed.weight))
    }

    /// Returns the `most` latest items that the user took, each weighted by its place alone. A cart counts whole.
    pub(super) fn latest_items(
        &self,
        most: usize,
        fade: fn(f32) -> f32,
    ) -> impl Iterator<Item = (ItemIndex, f32)> + Clone {
        let most = if self.occasion == Occasion::InView { usize::MAX } else { most };
        let taken = self.items.iter().filter(|seed| seed.weight > 0.0).take(most);
        taken
            .map(move |seed| (seed.index, fade(seed.place.into())))
            .take_while(|(_, weight)| *weight > 0.01)
    }
}

fn find_id<'a>(catalog: &'a CatalogView<'_>, index: ItemIndex) -> Option<&'a ItemId> {
    catalog.metadata(index).map(|item| &item.id)
}
