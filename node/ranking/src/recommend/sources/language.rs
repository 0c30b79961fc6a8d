//! The sources under a preference for some languages.
//!
//! The preference scales the scores of all sources and adds none. So a language alone brings no unrelated item into a row.

use std::cell::Cell;
use std::collections::BTreeSet;

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};

use super::CandidateResult;
use crate::catalog::CatalogView;
use crate::recommend::language_preference::{
    LanguageBasis, LanguagePreference, OTHER_LANGUAGE_SHARE,
};

/// A large language can fill all of a source's candidates. The source then searches again among the items that weigh
/// more than each of these.
const SEARCH_WEIGHTS: [f32; 2] = [OTHER_LANGUAGE_SHARE, 0.5];

/// Lets all sources follow a preference.
pub(in crate::recommend) fn prefer_languages<'a>(
    sources: Vec<Box<dyn CandidateSource + 'a>>,
    catalog: &'a CatalogView<'a>,
    preference: &'a LanguagePreference<'a>,
) -> Vec<Box<dyn CandidateSource + 'a>> {
    let mut preferring: Vec<Box<dyn CandidateSource + 'a>> = Vec::new();
    for inner in sources {
        let skipped_weight = Cell::new(OTHER_LANGUAGE_SHARE);
        preferring.push(Box::new(LanguageSource { inner, catalog, preference, skipped_weight }));
    }
    preferring
}

/// A source whose items in other languages count less.
struct LanguageSource<'a> {
    inner: Box<dyn CandidateSource + 'a>,
    catalog: &'a CatalogView<'a>,
    preference: &'a LanguagePreference<'a>,
    /// The largest weight of the items that the last search has left out.
    skipped_weight: Cell<f32>,
}

impl LanguageSource<'_> {
    fn weigh_item(&self, index: ItemIndex) -> f32 {
        self.preference.weigh_item(self.catalog, index)
    }

    /// Returns how many candidates must be preferred ones. A mere guess is not worth a second search for the last few.
    fn count_enough(&self, candidates: usize) -> usize {
        if self.preference.basis == LanguageBasis::Request {
            candidates
        } else {
            candidates.div_ceil(2)
        }
    }
}

impl CandidateSource for LanguageSource<'_> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn required_signals(&self) -> SignalSet {
        self.inner.required_signals()
    }

    fn searches_all_items(&self) -> bool {
        self.inner.searches_all_items()
    }

    fn only_reorders(&self) -> bool {
        self.inner.only_reorders()
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let mut found = self.inner.find_candidates(wanted, filter)?;
        let is_complete = filter.passing_items().is_some() && found.len() < wanted;
        for weight_min in SEARCH_WEIGHTS {
            let is_preferred = |index: ItemIndex| self.weigh_item(index) > weight_min;
            let preferred = found.iter().filter(|(index, _)| is_preferred(*index)).count();
            if is_complete || preferred >= self.count_enough(found.len().min(wanted)) {
                continue;
            }
            let is_allowed = |index: ItemIndex| is_preferred(index) && filter.allows(index);
            let further = self.inner.find_candidates(wanted, &ItemFilter::new(&is_allowed))?;
            let mut seen = BTreeSet::new();
            found =
                further.into_iter().chain(found).filter(|(index, _)| seen.insert(*index)).collect();
            self.skipped_weight.set(weight_min);
            if found
                .iter()
                .all(|(index, _)| !is_preferred(*index) || self.weigh_item(*index) >= 1.0)
            {
                break;
            }
        }

        for (index, score) in &mut found {
            score.score *= self.weigh_item(*index);
        }
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        found.truncate(wanted);
        Ok(found)
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let own = self.inner.score(index)?;
        Some(SourceScore { score: own.score * self.weigh_item(index), ..own })
    }

    /// The search may have dropped the best item in another language.
    fn score_bound(&self) -> Option<f32> {
        Some(self.inner.score_bound()?.max(self.skipped_weight.get()))
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        self.inner.explanation_item(index)
    }
}
