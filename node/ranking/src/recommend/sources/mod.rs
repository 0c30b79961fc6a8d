//! The candidate sources that fit no seeds. This file has those that every slate asks: popularity, categories, declared
//! interests and the editors' choice.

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

/// The number of popular items, and that of newest ones, among which declared interests are looked for.
const INTEREST_ITEMS_MAX: usize = 10_000;

/// The time to sort one item by its date, in steps of a walk through all items in that order.
const SORT_COST: usize = 10;

type CandidateResult = Result<Vec<(ItemIndex, SourceScore)>, SourceError>;

fn signal_set(signals: &[Signal]) -> SignalSet {
    signals.iter().copied().collect()
}

fn to_source_score(
    source: &'static str,
    signal: Option<Signal>,
    score: f32,
) -> Option<SourceScore> {
    (score > 0.0).then_some(SourceScore { source, signal, score, explanation_item: None })
}

/// Returns the items to which a source gives a score, each with it.
fn score_items(
    source: &dyn CandidateSource,
    indices: impl Iterator<Item = ItemIndex>,
) -> CandidateResult {
    Ok(indices.filter_map(|index| Some((index, source.score(index)?))).collect())
}

/// Scores items by their rank: 1, 1/2, 1/3 ...
fn score_by_rank(
    name: &'static str,
    signal: Option<Signal>,
    indices: impl Iterator<Item = ItemIndex>,
    wanted: usize,
) -> Vec<(ItemIndex, SourceScore)> {
    let scored = indices.take(wanted).zip(1_u16..);
    let source_score = |place: u16| SourceScore {
        source: name,
        signal,
        score: 1.0 / f32::from(place),
        explanation_item: None,
    };
    scored.map(|(index, place)| (index, source_score(place))).collect()
}

/// Returns the items of a category, or those of them that are known to pass the filter.
fn items_in_category<'a>(
    catalog: &'a CatalogView<'a>,
    category: &'a str,
    filter: &ItemFilter<'a>,
) -> Box<dyn Iterator<Item = ItemIndex> + 'a> {
    match filter.passing_items() {
        Some(indices) => {
            let inside =
                indices.iter().copied().filter(|index| is_in_category(catalog, *index, category));
            let mut indices: Vec<_> = inside.collect();
            catalog.sort_newest_first(&mut indices);
            Box::new(indices.into_iter())
        }
        None => Box::new(catalog.items_in_category(category)),
    }
}

fn is_in_category(catalog: &CatalogView<'_>, index: ItemIndex, category: &str) -> bool {
    catalog.metadata(index).is_some_and(|item| item.list_categories().iter().any(|c| c == category))
}

/// The released popularity of the domain. A count of fewer than `k_min` users is rounded.
pub(super) struct PopularSource<'a> {
    catalog: &'a CatalogView<'a>,
    popular: Arc<PopularityScores>,
    passing: Option<&'a PassingItems>,
    /// The score of the best item that passes. So a small site's best seller counts as much as a large one's.
    unit: f32,
}

impl<'a> PopularSource<'a> {
    pub(super) fn new(
        catalog: &'a CatalogView<'a>,
        popular: Arc<PopularityScores>,
        passing: Option<&'a PassingItems>,
    ) -> Self {
        let source = Self { catalog, popular, passing, unit: 1.0 };
        let best =
            source.list_indices().next().and_then(|index| source.popular.score(catalog, index));
        Self { unit: best.map_or(1.0, |score| score.max(f32::MIN_POSITIVE)), ..source }
    }

    fn list_indices(&self) -> impl Iterator<Item = ItemIndex> {
        self.popular
            .list_indices(self.catalog, |index| self.passing.is_none_or(|it| it.contains(index)))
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
        score_items(self, filter.select(self.list_indices()).take(wanted))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let score = self.popular.score(self.catalog, index)? / self.unit;
        to_source_score(source_table::POPULAR, Some(Signal::Aggregate), score.min(1.0))
    }
}

/// The category in view: first its popular items, then its others.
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
            let others = items_in_category(self.catalog, self.category, filter);
            let others = others.filter(|index| !listed.contains(index));
            let others = self.popular.sort_further_items(self.catalog, others);
            indices.extend(filter.select(others).take(wanted - listed.len()));
        }
        Ok(score_by_rank(
            source_table::CATEGORY,
            Some(Signal::Context),
            indices.into_iter(),
            wanted,
        ))
    }
}

/// The declared interests: popular items of the categories, creators and languages that a user chose. If these are
/// too few, other items of the categories follow, and then new items of the creators and languages.
pub(super) struct InterestSource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) interests: &'a InterestProfile,
    /// Whether an item in view chooses the slate.
    pub(super) only_reorders: bool,
    pub(super) popular: Arc<PopularityScores>,
}

impl InterestSource<'_> {
    /// Returns the number of newest items to search. Categories alone need none, because they have an index.
    fn newest_items_max(&self) -> usize {
        if self.interests.creators.is_empty() && self.interests.languages.is_empty() {
            0
        } else {
            INTEREST_ITEMS_MAX
        }
    }

    fn is_match(&self, index: ItemIndex) -> bool {
        let Some(item) = self.catalog.metadata(index) else { return false };
        let one = |list: &[String], value: &Option<String>| {
            value.as_ref().is_some_and(|value| list.contains(value))
        };
        item.list_categories().iter().any(|c| self.interests.categories.contains(c))
            || one(&self.interests.creators, &item.creator)
            || one(&self.interests.languages, &item.language)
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
        let popular = self.popular.list_indices(self.catalog, |_| true).take(INTEREST_ITEMS_MAX);
        let inside = |index: &ItemIndex| self.is_match(*index) && filter.allows(*index);
        let mut indices: Vec<ItemIndex> = popular.filter(inside).take(wanted).collect();
        if indices.len() < wanted {
            let mut listed: BTreeSet<ItemIndex> = indices.iter().copied().collect();
            let chosen = self.interests.categories.iter();
            let others = chosen.flat_map(|name| items_in_category(self.catalog, name, filter));
            // The catalog has no index of creators and languages.
            let newest = self.catalog.newest_items().take(self.newest_items_max());
            let newest = newest.filter(|index| self.is_match(*index));
            // An item of two chosen categories appears twice.
            let fresh = filter.select(others.chain(newest)).filter(|index| listed.insert(*index));
            indices.extend(fresh.take(wanted - indices.len()));
        }
        Ok(score_by_rank(
            source_table::INTERESTS,
            Some(Signal::Explicit),
            indices.into_iter(),
            wanted,
        ))
    }
}

/// The editors' choice, then the newest items. This source needs no user data.
pub(super) struct EditorialSource<'a> {
    /// Whether the newest items follow. Otherwise the caller's order fills the slate.
    pub(super) fills: bool,
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) passing: Option<&'a PassingItems>,
}

/// Returns the passing items in the order of `all`. It walks through `all` for as long as `sort` would take, and sorts if
/// the caller wants more.
fn order_passing<'a>(
    all: impl Iterator<Item = ItemIndex> + 'a,
    passing: Option<&'a PassingItems>,
    sort: impl FnOnce(&mut [ItemIndex]) + 'a,
) -> Box<dyn Iterator<Item = ItemIndex> + 'a> {
    let Some(passing) = passing else { return Box::new(all) };
    let walked = all.take(passing.count() * SORT_COST).filter(|index| passing.contains(*index));
    let sorted = std::iter::once_with(|| {
        let mut indices: Vec<_> = passing.iter().collect();
        sort(&mut indices);
        indices
    });
    let mut seen = BTreeSet::new();
    Box::new(walked.chain(sorted.flatten()).filter(move |index| seen.insert(*index)))
}

/// Returns the passing items, the latest publication first.
fn newest_passing<'a>(
    catalog: &'a CatalogView<'a>,
    passing: Option<&'a PassingItems>,
) -> impl Iterator<Item = ItemIndex> + 'a {
    order_passing(catalog.newest_items(), passing, |indices| catalog.sort_newest_first(indices))
}

/// The whole catalog by its dates, for the row `new`.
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
        let indices = order_passing(self.catalog.latest_items(), self.passing, |indices| {
            self.catalog.sort_latest_first(indices)
        });
        let mut found = score_by_rank(
            source_table::LATEST,
            Some(Signal::Catalog),
            filter.select(indices),
            wanted,
        );
        let filled_at = self.catalog.filled_at();
        for (index, score) in &mut found {
            if self.catalog.metadata(*index).is_some_and(|item| is_of_unknown_age(item, filled_at))
            {
                score.source = source_table::CATALOG;
            }
        }
        Ok(found)
    }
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

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let mut indices: Vec<_> =
            filter.select(self.catalog.editorial_items()).take(wanted).collect();
        let chosen_count = indices.len();
        let wanted = if self.fills { wanted } else { chosen_count };
        let chosen = ItemSet::from_iter(indices.iter().copied());
        let newest =
            newest_passing(self.catalog, self.passing).filter(|index| !chosen.contains(*index));
        indices.extend(filter.select(newest).take(wanted - chosen_count));
        let mut found = score_by_rank(source_table::EDITORIAL, None, indices.into_iter(), wanted);
        for (_, score) in found.iter_mut().skip(chosen_count) {
            score.source = source_table::CATALOG;
        }
        Ok(found)
    }
}
