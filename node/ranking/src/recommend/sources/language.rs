//! The preference for items in the language of `context.language`.
//!
//! It scales the scores of all sources and adds none. So the language alone brings no unrelated item into a row.

use std::collections::BTreeSet;

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, CandidateSource, ItemLookup as _, RowFilter, RowId,
    SourceScore, is_in_language_range, tag_to_language,
};

use super::CandidateResult;
use crate::catalog::CatalogView;

/// The share of its scores that an item in another language keeps.
const OTHER_LANGUAGE_SHARE: f32 = 0.05;

/// Lets all sources prefer the language of a tag, if the catalog has an item in it.
pub(in crate::recommend) fn prefer_language<'a>(
    sources: Vec<Box<dyn CandidateSource + 'a>>,
    catalog: &'a CatalogView<'a>,
    tag: &'a str,
) -> Vec<Box<dyn CandidateSource + 'a>> {
    let language = tag_to_language(tag);
    let condition = AttributeCondition::from_any("language", vec![language.to_ascii_lowercase()]);
    if catalog.find_passing(AttributeFilter { conditions: vec![condition] }).count() == 0 {
        return sources;
    }
    let mut preferring: Vec<Box<dyn CandidateSource + 'a>> = Vec::new();
    for inner in sources {
        preferring.push(Box::new(LanguageSource { inner, catalog, language }));
    }
    preferring
}

/// A source whose items in other languages count less.
struct LanguageSource<'a> {
    inner: Box<dyn CandidateSource + 'a>,
    catalog: &'a CatalogView<'a>,
    language: &'a str,
}

impl LanguageSource<'_> {
    /// An item without a language suits every reader.
    fn is_readable(&self, row: RowId) -> bool {
        let own = self.catalog.metadata(row).and_then(|item| item.language.as_deref());
        own.is_none_or(|own| is_in_language_range(own, self.language))
    }

    fn weigh_row(&self, row: RowId) -> f32 {
        if self.is_readable(row) { 1.0 } else { OTHER_LANGUAGE_SHARE }
    }
}

impl CandidateSource for LanguageSource<'_> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn required_signals(&self) -> SignalSet {
        self.inner.required_signals()
    }

    fn searches_all_rows(&self) -> bool {
        self.inner.searches_all_rows()
    }

    fn only_reorders(&self) -> bool {
        self.inner.only_reorders()
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let mut found = self.inner.find_candidates(wanted, filter)?;
        if found.iter().all(|(row, _)| self.is_readable(*row)) {
            return Ok(found);
        }
        let is_complete = filter.passing_rows().is_some() && found.len() < wanted;
        if !is_complete {
            let is_allowed = |row: RowId| self.is_readable(row) && filter.allows(row);
            let readable = self.inner.find_candidates(wanted, &RowFilter::new(&is_allowed))?;
            let mut seen = BTreeSet::new();
            found =
                readable.into_iter().chain(found).filter(|(row, _)| seen.insert(*row)).collect();
        }
        for (row, score) in &mut found {
            score.score *= self.weigh_row(*row);
        }
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        found.truncate(wanted);
        Ok(found)
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        let own = self.inner.score(row)?;
        Some(SourceScore { score: own.score * self.weigh_row(row), ..own })
    }

    /// The search may have dropped the best item in another language.
    fn score_bound(&self) -> Option<f32> {
        Some(self.inner.score_bound()?.max(OTHER_LANGUAGE_SHARE))
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        self.inner.explanation_item(row)
    }
}
