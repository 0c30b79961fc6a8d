//! Seed items, to which other items are fitted. They come from a user's history, the session or the current view.

use std::cmp::Reverse;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{ItemLookup as _, Occasion, RowId};

use super::fit::SeedSums;
use super::history::PastInteraction;
use crate::catalog::CatalogView;

/// The age at which an interaction counts half.
const HALF_LIFE_MS: f32 = 180.0 * 24.0 * 3600.0 * 1000.0;
/// The most interactions that count, newest first. Training reads as many of one user.
const INTERACTIONS_MAX: usize = 1000;

/// One seed.
#[derive(Clone, Copy)]
pub(super) struct SeedItem {
    pub(super) row: RowId,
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
        let mut rows = Vec::new();
        for taken in interactions.filter(|taken| !taken.is_skip()) {
            if let Some(row) = catalog.find_row(&taken.item) {
                rows.push((row, taken.weight, taken.at));
            }
        }
        rows.sort_by_key(|(row, ..)| *row);
        rows.dedup_by(|(row, weight, at), (kept_row, kept_weight, kept_at)| {
            if row == kept_row {
                let lower = weight.min(*kept_weight);
                *kept_weight = if lower < 0.0 { lower } else { weight.max(*kept_weight) };
                *kept_at = (*at).max(*kept_at);
            }
            row == kept_row
        });
        // Rows differ between nodes, so the ids order the items of one moment.
        rows.sort_unstable_by(|a, b| {
            Reverse(a.2)
                .cmp(&Reverse(b.2))
                .then_with(|| find_id(catalog, a.0).cmp(&find_id(catalog, b.0)))
        });
        rows.truncate(INTERACTIONS_MAX);
        let mut items = Vec::with_capacity(rows.len());
        let mut taken = 0;
        let mut place = 0;
        let mut moment = None;
        for (row, weight, at) in rows {
            if moment.replace(at) != Some(at) {
                place = taken;
            }
            taken += u16::from(weight > 0.0);
            let age = now.0.saturating_sub(at.0).max(0) as f32;
            let weight = weight * (-age / HALF_LIFE_MS).exp2().max(0.05);
            items.push(SeedItem { row, weight, place });
        }
        Self::new(Occasion::Profile, signal, items)
    }

    /// Creates seeds from the session's items, which come oldest first. A repeated item counts at its last place.
    pub(super) fn from_session(session: &[RowId]) -> Self {
        let mut seen = std::collections::BTreeSet::new();
        let latest_first = session.iter().rev().filter(|row| seen.insert(**row)).zip(0_u16..);
        let to_seed = |(&row, place)| SeedItem { row, weight: 1.0 / f32::from(place + 1), place };
        Self::new(Occasion::Session, Signal::Session, latest_first.map(to_seed).collect())
    }

    /// Creates seeds from the item in view, or from those in the cart. All count the same.
    pub(super) fn from_viewed_items(rows: impl IntoIterator<Item = RowId>) -> Self {
        let items = rows.into_iter().map(|row| SeedItem { row, weight: 1.0, place: 0 }).collect();
        Self::new(Occasion::InView, Signal::Context, items)
    }

    /// Returns all seeds with their weights in the user's taste.
    pub(super) fn weighted_rows(&self) -> impl Iterator<Item = (RowId, f32)> + Clone {
        self.items.iter().map(|seed| (seed.row, seed.weight))
    }

    /// Returns the `most` latest items that the user took, each weighted by its place alone. A cart counts whole.
    pub(super) fn latest_rows(
        &self,
        most: usize,
        fade: fn(f32) -> f32,
    ) -> impl Iterator<Item = (RowId, f32)> + Clone {
        let most = if self.occasion == Occasion::InView { usize::MAX } else { most };
        let taken = self.items.iter().filter(|seed| seed.weight > 0.0).take(most);
        taken
            .map(move |seed| (seed.row, fade(seed.place.into())))
            .take_while(|(_, weight)| *weight > 0.01)
    }
}

fn find_id<'a>(catalog: &'a CatalogView<'_>, row: RowId) -> Option<&'a ItemId> {
    catalog.metadata(row).map(|item| &item.id)
}
