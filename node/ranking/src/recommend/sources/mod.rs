//! The candidate sources that are not [seeded](super::seeded).
//!
//! This file has the sources that most rankings use: popularity, the category in view, declared interests, the editors'
//! choice and the latest items.

mod again;
mod boosts;
mod caller_order;
mod complements;
mod following;
mod kinship;
mod language;
mod purchases;
mod query;
mod returns;
mod trending;

pub(super) use again::AgainSource;
pub(super) use boosts::BoostSource;
pub(super) use caller_order::CallerOrderSource;
pub(super) use complements::share_with_itself;
pub(super) use following::FollowedSource;
pub(super) use kinship::{KindSource, RowKinship};
pub(super) use language::prefer_languages;
pub(super) use purchases::{OwnPurchases, RepeatSource, SalesSource};
pub(super) use query::QuerySource;
pub(super) use returns::ReturnSource;
pub(super) use trending::TrendSource;

use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateSource, ItemFilter, ItemIndex, ItemLookup, ItemSet, SourceError, SourceScore,
};

use super::history::InterestProfile;
use super::popular::PopularityScores;
use super::source_table;
use crate::catalog::{CatalogView, PassingItems, is_of_unknown_age};

/// The number of popular items, and also of newest items, that are searched for a user's declared interests.
const INTEREST_ITEMS_MAX: usize = 10_000;

/// The cost of sorting one item by its date, measured in steps of a scan through the presorted catalog.
const SORT_COST: usize = 10;

type CandidateResult = Result<Vec<(ItemIndex, SourceScore)>, SourceError>;

fn signal_set(signals: &[Signal]) -> SignalSet {
    signals.iter().copied().collect()
}

/// Returns a source's score, or `None` unless it is positive.
fn to_source_score(
    source: &'static str,
    signal: Option<Signal>,
    score: f32,
) -> Option<SourceScore> {
    if score > 0.0 {
        Some(SourceScore { source, signal, score, explanation_item: None })
    } else {
        None
    }
}

/// Pairs each item with the source's score for it, and drops the items without a score.
fn score_items(
    source: &dyn CandidateSource,
    indices: impl Iterator<Item = ItemIndex>,
) -> CandidateResult {
    Ok(indices.filter_map(|index| Some((index, source.score(index)?))).collect())
}

/// Scores the first `wanted` items by their reciprocal rank: 1, 1/2, 1/3 and so on.
fn score_by_rank(
    source: &'static str,
    signal: Option<Signal>,
    indices: impl Iterator<Item = ItemIndex>,
    wanted: usize,
) -> Vec<(ItemIndex, SourceScore)> {
    indices
        .take(wanted)
        .zip(1_u16..)
        .map(|(index, rank)| {
            let score = 1.0 / f32::from(rank);
            (index, SourceScore { source, signal, score, explanation_item: None })
        })
        .collect()
}

/// Returns the items of a category, the newest first. If the filter knows which items pass, only those are returned.
fn items_in_category<'a>(
    catalog: &'a CatalogView<'a>,
    category: &'a str,
    filter: &ItemFilter<'a>,
) -> Box<dyn Iterator<Item = ItemIndex> + 'a> {
    let Some(passing) = filter.passing_items() else {
        return Box::new(catalog.items_in_category(category));
    };

    let mut indices: Vec<_> =
        passing.iter().copied().filter(|&index| is_in_category(catalog, index, category)).collect();
    catalog.sort_newest_first(&mut indices);
    Box::new(indices.into_iter())
}

fn is_in_category(catalog: &CatalogView<'_>, index: ItemIndex, category: &str) -> bool {
    catalog
        .metadata(index)
        .is_some_and(|item| item.list_categories().iter().any(|name| name == category))
}

/// Returns the passing items in the order of `all`. `sort` must produce the same order.
///
/// Scanning `all` is fast if many items pass, and sorting is fast if few do. So this scans for as long as sorting would
/// take, and sorts only if the caller still wants more items.
fn order_passing<'a>(
    all: impl Iterator<Item = ItemIndex> + 'a,
    passing: Option<&'a PassingItems>,
    sort: impl FnOnce(&mut [ItemIndex]) + 'a,
) -> Box<dyn Iterator<Item = ItemIndex> + 'a> {
    let Some(passing) = passing else { return Box::new(all) };

    let scanned = all.take(passing.count() * SORT_COST).filter(|&index| passing.contains(index));
    let sorted = std::iter::once_with(|| {
        let mut indices: Vec<_> = passing.iter().collect();
        sort(&mut indices);
        indices
    });

    // The sorted items begin with those that the scan has already returned.
    Box::new(skip_repeats(scanned.chain(sorted.flatten()), BTreeSet::new()))
}

/// Returns each item once, and none of those in `seen`.
fn skip_repeats(
    indices: impl Iterator<Item = ItemIndex>,
    mut seen: BTreeSet<ItemIndex>,
) -> impl Iterator<Item = ItemIndex> {
    indices.filter(move |&index| seen.insert(index))
}

/// Returns the passing items, the latest publication first.
fn newest_passing<'a>(
    catalog: &'a CatalogView<'a>,
    passing: Option<&'a PassingItems>,
) -> impl Iterator<Item = ItemIndex> + 'a {
    order_passing(catalog.newest_items(), passing, |indices| catalog.sort_newest_first(indices))
}

/// The popular items, by the domain's released counts. A count of fewer than `k_min` users is rounded.
pub(super) struct PopularSource<'a> {
    catalog: &'a CatalogView<'a>,
    popular: Arc<PopularityScores>,
    passing: Option<&'a PassingItems>,
    /// The score of the best item that passes the filter. All scores are divided by it, so a small site's best seller
    /// counts as much as a large one's.
    best_score: f32,
}

impl<'a> PopularSource<'a> {
    pub(super) fn new(
        catalog: &'a CatalogView<'a>,
        popular: Arc<PopularityScores>,
        passing: Option<&'a PassingItems>,
    ) -> Self {
        let mut source = Self { catalog, popular, passing, best_score: 1.0 };

        let best_item = source.indices().next();
        if let Some(index) = best_item
            && let Some(score) = source.popular.score(catalog, index)
        {
            source.best_score = score.max(f32::MIN_POSITIVE);
        }
        source
    }

    fn indices(&self) -> impl Iterator<Item = ItemIndex> {
        self.popular.indices(self.catalog, |index| {
            self.passing.is_none_or(|passing| passing.contains(index))
        })
    }
}

impl CandidateSource for PopularSource<'_> {
    fn name(&self) -> &'static str {
        source_table::POPULAR
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        score_items(self, filter.select(self.indices()).take(wanted))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let score = self.popular.score(self.catalog, index)? / self.best_score;
        to_source_score(source_table::POPULAR, Some(Signal::Aggregate), score.min(1.0))
    }
}

/// The items of the category in view, the popular ones first.
pub(super) struct CategorySource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) category: &'a str,
    pub(super) popular: Arc<PopularityScores>,
}

impl CandidateSource for CategorySource<'_> {
    fn name(&self) -> &'static str {
        source_table::CATEGORY
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Context, Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let popular = self.popular.items_in_category(self.catalog, self.category);
        let mut indices: Vec<_> = filter.select(popular.iter().copied()).take(wanted).collect();

        if indices.len() < wanted {
            let listed: BTreeSet<ItemIndex> = indices.iter().copied().collect();
            let unlisted = items_in_category(self.catalog, self.category, filter)
                .filter(|index| !listed.contains(index));
            let best_first = self.popular.sort_further_items(self.catalog, unlisted);
            indices.extend(filter.select(best_first).take(wanted - listed.len()));
        }

        Ok(score_by_rank(self.name(), Some(Signal::Context), indices.into_iter(), wanted))
    }
}

/// The items that match a user's declared interests: the categories, creators and languages that they chose.
///
/// Popular items come first. If these are too few, the other items of the categories follow, and then new items of the
/// creators and languages.
pub(super) struct InterestSource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) interests: &'a InterestProfile,
    /// Whether an item in view chooses the slate, so that interests only affect its order.
    pub(super) only_reorders: bool,
    pub(super) popular: Arc<PopularityScores>,
}

impl InterestSource<'_> {
    /// Returns the number of newest items to scan. Categories can be looked up directly, so only creators and languages
    /// need a scan.
    fn newest_items_max(&self) -> usize {
        if self.interests.creators.is_empty() && self.interests.languages.is_empty() {
            0
        } else {
            INTEREST_ITEMS_MAX
        }
    }

    fn is_match(&self, index: ItemIndex) -> bool {
        let Some(item) = self.catalog.metadata(index) else { return false };
        let interests = self.interests;

        item.list_categories().iter().any(|category| interests.categories.contains(category))
            || item
                .creator
                .as_deref()
                .is_some_and(|own| interests.creators.iter().any(|it| it == own))
            || item
                .language
                .as_deref()
                .is_some_and(|own| interests.languages.iter().any(|it| it == own))
    }
}

impl CandidateSource for InterestSource<'_> {
    fn name(&self) -> &'static str {
        source_table::INTERESTS
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Explicit, Signal::Aggregate])
    }

    fn only_reorders(&self) -> bool {
        self.only_reorders && !self.interests.is_empty()
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        if self.interests.is_empty() {
            return Ok(Vec::new());
        }

        let mut indices: Vec<ItemIndex> = self
            .popular
            .indices(self.catalog, |_| true)
            .take(INTEREST_ITEMS_MAX)
            .filter(|&index| self.is_match(index) && filter.allows(index))
            .take(wanted)
            .collect();

        if indices.len() < wanted {
            let in_categories = self
                .interests
                .categories
                .iter()
                .flat_map(|category| items_in_category(self.catalog, category, filter));
            let newest = self
                .catalog
                .newest_items()
                .take(self.newest_items_max())
                .filter(|&index| self.is_match(index));

            // An item may be listed already, or be in two of the chosen categories.
            let listed = indices.iter().copied().collect();
            let further = skip_repeats(filter.select(in_categories.chain(newest)), listed);
            indices.extend(further.take(wanted - indices.len()));
        }

        Ok(score_by_rank(self.name(), Some(Signal::Explicit), indices.into_iter(), wanted))
    }
}

/// The number of passing items from which other sources usually fill a slate.
const MANY_ITEMS_MIN: usize = 4096;

/// The editors' choice, then the newest items. This source needs no user data.
pub(super) struct EditorialSource<'a> {
    /// Whether the newest items follow. Otherwise the caller's order fills the slate.
    pub(super) fills: bool,
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) passing: Option<&'a PassingItems>,
}

impl CandidateSource for EditorialSource<'_> {
    fn name(&self) -> &'static str {
        source_table::EDITORIAL
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn searches_all_items(&self) -> bool {
        self.fills
    }

    /// If few items pass, the source comes first, so that the others need to search only what it has found.
    fn only_fills(&self) -> bool {
        let count = self.passing.map_or(self.catalog.count_available(), PassingItems::count);
        self.fills && count >= MANY_ITEMS_MIN && self.catalog.editorial_items().next().is_none()
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let mut indices: Vec<_> =
            filter.select(self.catalog.editorial_items()).take(wanted).collect();
        let chosen_count = indices.len();

        if self.fills {
            let chosen: ItemSet = indices.iter().copied().collect();
            let newest =
                newest_passing(self.catalog, self.passing).filter(|&index| !chosen.contains(index));
            indices.extend(filter.select(newest).take(wanted - chosen_count));
        }

        // No editor chose the newest items, so their reason must not say so.
        let mut found = score_by_rank(self.name(), None, indices.into_iter(), wanted);
        for (_, score) in found.iter_mut().skip(chosen_count) {
            score.source = source_table::CATALOG;
        }
        Ok(found)
    }
}

/// The whole catalog, the latest item first. It serves the row `new`.
pub(super) struct LatestSource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) passing: Option<&'a PassingItems>,
}

impl CandidateSource for LatestSource<'_> {
    fn name(&self) -> &'static str {
        source_table::LATEST
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let latest = order_passing(self.catalog.latest_items(), self.passing, |indices| {
            self.catalog.sort_latest_first(indices)
        });
        let mut found =
            score_by_rank(self.name(), Some(Signal::Catalog), filter.select(latest), wanted);

        // An item of unknown age may not be new, so its reason must not say so.
        let filled_at = self.catalog.filled_at();
        for (index, score) in &mut found {
            if let Some(item) = self.catalog.metadata(*index)
                && is_of_unknown_age(item, filled_at)
            {
                score.source = source_table::CATALOG;
            }
        }
        Ok(found)
    }
}
