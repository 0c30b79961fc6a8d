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
    CandidateSource, ItemLookup, RowFilter, RowId, RowSet, SourceError, SourceScore,
};

use super::history::InterestProfile;
use super::popular::PopularRows;
use super::source_table;
use crate::catalog::{CatalogView, PassingRows, is_of_unknown_age};

/// The number of popular items, and that of newest ones, among which declared interests are looked for.
const INTEREST_ITEMS_MAX: usize = 10_000;

/// The time to sort one row by its date, in steps of a walk through all rows in that order.
const SORT_COST: usize = 10;

type CandidateResult = Result<Vec<(RowId, SourceScore)>, SourceError>;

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

/// Returns the rows to which a source gives a score, each with it.
fn score_rows(source: &dyn CandidateSource, rows: impl Iterator<Item = RowId>) -> CandidateResult {
    Ok(rows.filter_map(|row| Some((row, source.score(row)?))).collect())
}

/// Scores rows by their rank: 1, 1/2, 1/3 ...
fn score_by_rank(
    name: &'static str,
    signal: Option<Signal>,
    rows: impl Iterator<Item = RowId>,
    wanted: usize,
) -> Vec<(RowId, SourceScore)> {
    let scored = rows.take(wanted).zip(1_u16..);
    let source_score = |place: u16| SourceScore {
        source: name,
        signal,
        score: 1.0 / f32::from(place),
        explanation_item: None,
    };
    scored.map(|(row, place)| (row, source_score(place))).collect()
}

/// Returns the rows of a category, or those of them that are known to pass the filter.
fn rows_in_category<'a>(
    catalog: &'a CatalogView<'a>,
    category: &'a str,
    filter: &RowFilter<'a>,
) -> Box<dyn Iterator<Item = RowId> + 'a> {
    match filter.passing_rows() {
        Some(rows) => {
            let inside = rows.iter().copied().filter(|row| is_in_category(catalog, *row, category));
            let mut rows: Vec<_> = inside.collect();
            catalog.sort_newest_first(&mut rows);
            Box::new(rows.into_iter())
        }
        None => Box::new(catalog.rows_in_category(category)),
    }
}

fn is_in_category(catalog: &CatalogView<'_>, row: RowId, category: &str) -> bool {
    catalog.metadata(row).is_some_and(|item| item.list_categories().iter().any(|c| c == category))
}

/// The released popularity of the domain. A count of fewer than `k_min` users is rounded.
pub(super) struct PopularSource<'a> {
    catalog: &'a CatalogView<'a>,
    popular: Arc<PopularRows>,
    passing: Option<&'a PassingRows>,
    /// The score of the best row that passes. So a small site's best seller counts as much as a large one's.
    unit: f32,
}

impl<'a> PopularSource<'a> {
    pub(super) fn new(
        catalog: &'a CatalogView<'a>,
        popular: Arc<PopularRows>,
        passing: Option<&'a PassingRows>,
    ) -> Self {
        let source = Self { catalog, popular, passing, unit: 1.0 };
        let best = source.list_rows().next().and_then(|row| source.popular.score(catalog, row));
        Self { unit: best.map_or(1.0, |score| score.max(f32::MIN_POSITIVE)), ..source }
    }

    fn list_rows(&self) -> impl Iterator<Item = RowId> {
        self.popular.list_rows(self.catalog, |row| self.passing.is_none_or(|it| it.contains(row)))
    }
}

impl CandidateSource for PopularSource<'_> {
    fn name(&self) -> &'static str {
        source_table::POPULAR
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        score_rows(self, filter.select(self.list_rows()).take(wanted))
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        let score = self.popular.score(self.catalog, row)? / self.unit;
        to_source_score(source_table::POPULAR, Some(Signal::Aggregate), score.min(1.0))
    }
}

/// The category in view: first its popular items, then its others.
pub(super) struct CategorySource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) category: &'a str,
    pub(super) popular: Arc<PopularRows>,
}

impl CandidateSource for CategorySource<'_> {
    fn name(&self) -> &'static str {
        source_table::CATEGORY
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Context, Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let popular = self.popular.rows_in_category(self.catalog, self.category);
        let mut rows: Vec<_> = filter.select(popular.iter().copied()).take(wanted).collect();
        if rows.len() < wanted {
            let listed: BTreeSet<RowId> = rows.iter().copied().collect();
            let others = rows_in_category(self.catalog, self.category, filter);
            let others = others.filter(|row| !listed.contains(row));
            let others = self.popular.sort_further_rows(self.catalog, others);
            rows.extend(filter.select(others).take(wanted - listed.len()));
        }
        Ok(score_by_rank(source_table::CATEGORY, Some(Signal::Context), rows.into_iter(), wanted))
    }
}

/// The declared interests: popular items of the categories, creators and languages that a user chose. If these are
/// too few, other items of the categories follow, and then new items of the creators and languages.
pub(super) struct InterestSource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) interests: &'a InterestProfile,
    /// Whether an item in view chooses the slate.
    pub(super) only_reorders: bool,
    pub(super) popular: Arc<PopularRows>,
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

    fn is_match(&self, row: RowId) -> bool {
        let Some(item) = self.catalog.metadata(row) else { return false };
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

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        if self.interests.is_empty() {
            return Ok(Vec::new());
        }
        let popular = self.popular.list_rows(self.catalog, |_| true).take(INTEREST_ITEMS_MAX);
        let inside = |row: &RowId| self.is_match(*row) && filter.allows(*row);
        let mut rows: Vec<RowId> = popular.filter(inside).take(wanted).collect();
        if rows.len() < wanted {
            let mut listed: BTreeSet<RowId> = rows.iter().copied().collect();
            let chosen = self.interests.categories.iter();
            let others = chosen.flat_map(|name| rows_in_category(self.catalog, name, filter));
            // The catalog has no index of creators and languages.
            let newest = self.catalog.newest_rows().take(self.newest_items_max());
            let newest = newest.filter(|row| self.is_match(*row));
            // An item of two chosen categories appears twice.
            let fresh = filter.select(others.chain(newest)).filter(|row| listed.insert(*row));
            rows.extend(fresh.take(wanted - rows.len()));
        }
        Ok(score_by_rank(source_table::INTERESTS, Some(Signal::Explicit), rows.into_iter(), wanted))
    }
}

/// The editors' choice, then the newest items. This source needs no user data.
pub(super) struct EditorialSource<'a> {
    /// Whether the newest items follow. Otherwise the caller's order fills the slate.
    pub(super) fills: bool,
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) passing: Option<&'a PassingRows>,
}

/// Returns the passing rows in the order of `all`. It walks through `all` for as long as `sort` would take, and sorts if
/// the caller wants more.
fn order_passing<'a>(
    all: impl Iterator<Item = RowId> + 'a,
    passing: Option<&'a PassingRows>,
    sort: impl FnOnce(&mut [RowId]) + 'a,
) -> Box<dyn Iterator<Item = RowId> + 'a> {
    let Some(passing) = passing else { return Box::new(all) };
    let walked = all.take(passing.count() * SORT_COST).filter(|row| passing.contains(*row));
    let sorted = std::iter::once_with(|| {
        let mut rows: Vec<_> = passing.iter().collect();
        sort(&mut rows);
        rows
    });
    let mut seen = BTreeSet::new();
    Box::new(walked.chain(sorted.flatten()).filter(move |row| seen.insert(*row)))
}

/// Returns the passing rows, the latest publication first.
fn newest_passing<'a>(
    catalog: &'a CatalogView<'a>,
    passing: Option<&'a PassingRows>,
) -> impl Iterator<Item = RowId> + 'a {
    order_passing(catalog.newest_rows(), passing, |rows| catalog.sort_newest_first(rows))
}

/// The whole catalog by its dates, for the row `new`.
pub(super) struct LatestSource<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) passing: Option<&'a PassingRows>,
}

impl CandidateSource for LatestSource<'_> {
    fn name(&self) -> &'static str {
        source_table::LATEST
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let rows = order_passing(self.catalog.latest_rows(), self.passing, |rows| {
            self.catalog.sort_latest_first(rows)
        });
        let mut found =
            score_by_rank(source_table::LATEST, Some(Signal::Catalog), filter.select(rows), wanted);
        let filled_at = self.catalog.filled_at();
        for (row, score) in &mut found {
            if self.catalog.metadata(*row).is_some_and(|item| is_of_unknown_age(item, filled_at)) {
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

    fn searches_all_rows(&self) -> bool {
        self.fills
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let mut rows: Vec<_> = filter.select(self.catalog.editorial_rows()).take(wanted).collect();
        let chosen_count = rows.len();
        let wanted = if self.fills { wanted } else { chosen_count };
        let chosen = RowSet::from_iter(rows.iter().copied());
        let newest =
            newest_passing(self.catalog, self.passing).filter(|row| !chosen.contains(*row));
        rows.extend(filter.select(newest).take(wanted - chosen_count));
        let mut found = score_by_rank(source_table::EDITORIAL, None, rows.into_iter(), wanted);
        for (_, score) in found.iter_mut().skip(chosen_count) {
            score.source = source_table::CATALOG;
        }
        Ok(found)
    }
}
