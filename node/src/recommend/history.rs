//! A user's history, in the form that ranking reads.

use std::collections::BTreeSet;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::RowId;

use crate::catalog::CatalogView;

/// The age at which an interaction counts half.
const HALF_LIFE_MS: f64 = 180.0 * 24.0 * 3600.0 * 1000.0;
/// The most interactions that count, newest first. Training reads as many of one user.
const INTERACTIONS_MAX: usize = 1000;

/// An interaction with an item.
#[derive(Clone, PartialEq)]
pub struct PastInteraction {
    /// The item.
    pub item: ItemId,
    /// The user's opinion, -1 (disliked) to 1.
    pub weight: f32,
    /// The time of the interaction.
    pub at: UnixMillis,
}

/// Declared interests.
#[derive(Clone, Default, PartialEq)]
pub struct InterestProfile {
    /// Categories.
    pub categories: Vec<String>,
    /// Creators.
    pub creators: Vec<String>,
    /// Languages.
    pub languages: Vec<String>,
}

impl InterestProfile {
    /// Returns whether nothing is declared.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.categories.is_empty() && self.creators.is_empty() && self.languages.is_empty()
    }
}

/// A user's history. It is empty if nothing may be read. It has no `Debug`, because it is personal.
#[derive(Clone, Default, PartialEq)]
pub struct UserHistory {
    /// Explicit opinions, newest last.
    pub explicit: Vec<PastInteraction>,
    /// Observed behavior, newest last.
    pub behavior: Vec<PastInteraction>,
    /// Items of old interactions, of which nothing else is stored.
    pub older_items: Vec<ItemId>,
    /// Items whose creators the user follows.
    pub follows: Vec<ItemId>,
    /// Items that must never be shown.
    pub blocked: Vec<ItemId>,
    /// Declared interests.
    pub interests: InterestProfile,
}

impl UserHistory {
    /// Returns the rows of all items that the user has interacted with.
    #[must_use]
    pub fn seen_rows(&self, catalog: &CatalogView<'_>) -> BTreeSet<RowId> {
        let interactions = self.explicit.iter().chain(&self.behavior);
        let items = interactions.map(|interaction| &interaction.item).chain(&self.older_items);
        items.filter_map(|item| catalog.find_row(item)).collect()
    }
}

/// Returns the newest interactions as rows, with weights that decay with age. Returns at most
/// [`INTERACTIONS_MAX`].
pub(super) fn decayed_rows<'a>(
    interactions: impl Iterator<Item = &'a PastInteraction>,
    catalog: &CatalogView<'_>,
    now: UnixMillis,
) -> Vec<(RowId, f32)> {
    let mut newest: Vec<&PastInteraction> = interactions.collect();
    newest.sort_by_key(|interaction| std::cmp::Reverse(interaction.at));
    let rows = newest.into_iter().filter_map(|interaction| {
        let row = catalog.find_row(&interaction.item)?;
        Some((row, interaction.weight * decay_factor(now, interaction.at)))
    });
    rows.take(INTERACTIONS_MAX).collect()
}

#[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation)] // an age in ms fits f64
fn decay_factor(now: UnixMillis, at: UnixMillis) -> f32 {
    let age = now.0.saturating_sub(at.0).max(0) as f64;
    (-age / HALF_LIFE_MS).exp2().max(0.05) as f32
}
