//! The items that exploration may draw, with their weights.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::Ratio;
use bailiwick_core::ranking::{
    ExplorationCandidate, ExplorationOptions, ItemIndex, ItemLookup as _, ItemTrial,
    weigh_item_trials,
};
use bailiwick_core::time::DAY_MS;

use super::RecommendationInput;
use super::popular::PopularityScores;
use crate::catalog::CatalogView;

/// The number of newest items among which exploration looks for candidates.
const ITEMS_MAX: usize = 2000;
/// An item takes part for this long, whatever its count.
const RECENT_DAYS: i64 = 30;

/// The released counts of explored items.
#[derive(Debug, Clone, Default)]
pub struct ItemTrials {
    /// The counts by the stable hash of an item's id.
    pub by_item: BTreeMap<u64, ItemTrial>,
    /// The counts of all items together.
    pub total: ItemTrial,
    /// The threshold that they keep.
    pub k_min: u32,
    /// The time of their release, which tells one release from the next.
    pub released_at: UnixMillis,
}

/// The day of the request, and the time of the counts.
pub(super) type CandidatesBasis = (i64, Option<UnixMillis>);

pub(super) fn build_exploration(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> ExplorationOptions {
    let share_max = input.exploration_share_max;
    if share_max == Ratio::ZERO {
        return ExplorationOptions::default();
    }

    let popular = input.popular.find_scores(catalog);
    let trials = input.exposure.item_trials;
    let today = input.now.0.div_euclid(DAY_MS);
    let basis = (today, trials.map(|trials| trials.released_at));
    let candidates = popular.exploration.get_or_derive(basis, || {
        let mut candidates = list_candidates(catalog, &popular, today);
        if let Some(trials) = trials {
            weigh_candidates(&mut candidates, catalog, trials);
        }
        candidates.into()
    });
    ExplorationOptions { share_max, candidates: Arc::clone(&candidates), draws: input.rng }
}

/// Returns the recent items, and then the newest others that have no released count.
fn list_candidates(
    catalog: &CatalogView<'_>,
    popular: &PopularityScores,
    today: i64,
) -> Vec<ExplorationCandidate> {
    let filled_at = catalog.filled_at();
    let find_date = |index: ItemIndex| {
        let item = catalog.metadata(index)?;
        item.published.or(item.added.filter(|at| *at > filled_at))
    };
    let mut candidates = Vec::new();
    for index in catalog.latest_items().take(ITEMS_MAX) {
        let is_recent = find_date(index) >= Some(UnixMillis((today - RECENT_DAYS) * DAY_MS));
        if is_recent || popular.score(catalog, index).is_none() {
            candidates.push(ExplorationCandidate { index, weight: 1, is_recent });
        }
    }

    // Indices differ between nodes. Sorted by date and id, the items have one order on all nodes. So a repeated
    // request draws the same items on any node.
    candidates.sort_by_key(|own| {
        (Reverse(find_date(own.index)), catalog.metadata(own.index).map(|item| &item.id))
    });
    candidates
}

fn weigh_candidates(
    candidates: &mut [ExplorationCandidate],
    catalog: &CatalogView<'_>,
    trials: &ItemTrials,
) {
    // An item may have become sensitive since it was counted.
    let find_trial = |index: ItemIndex| {
        let item = catalog.metadata(index).filter(|item| !item.is_sensitive)?;
        trials.by_item.get(&item.id.stable_hash()).copied()
    };
    let own: Vec<_> = candidates
        .iter()
        .map(|candidate| find_trial(candidate.index).unwrap_or_default())
        .collect();
    let recent_count = candidates.iter().filter(|candidate| candidate.is_recent).count();
    let pool_len = recent_count + ExplorationOptions::OLDER_ITEMS_MAX;
    let weights = weigh_item_trials(&own, trials.total, pool_len, trials.k_min);
    for (candidate, weight) in candidates.iter_mut().zip(weights) {
        candidate.weight = weight;
    }
}
