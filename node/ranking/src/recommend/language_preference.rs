//! The languages that a result prefers: that of the request, those that the user has read, or those of the country.

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, ItemIndex, ItemLookup as _, Occasion, tag_to_language,
    tag_to_language_key,
};
use bailiwick_proto::validate::RowKind;

use super::RecommendationInput;
use super::plan::RankingPlan;
use super::row::{RequestedRow, can_show_history};
use super::seeds::SeedItems;
use crate::catalog::CatalogView;

/// The share of its scores that an item keeps if the request names another language.
pub(super) const OTHER_LANGUAGE_SHARE: f32 = 0.05;
/// Each language counts as if the user had read this much of it. So a short history excludes none.
const PRIOR_ITEMS: f32 = 0.25;

/// The reason why languages are preferred.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LanguageBasis {
    /// The request has `context.language`.
    Request,
    /// The user has read them, in the session or before.
    Reader,
    /// The users of the request's country read them.
    Country,
}

impl LanguageBasis {
    /// Returns its name among the main parameters, unless the app has chosen the language itself.
    pub(super) fn parameter_name(self) -> Option<&'static str> {
        match self {
            Self::Request => None,
            Self::Reader => Some("language_of_reader"),
            Self::Country => Some("language_of_country"),
        }
    }
}

/// The factors by which the scores of an item are multiplied, by its language. The largest is 1.
pub(super) struct LanguagePreference<'a> {
    pub(super) basis: LanguageBasis,
    weights: Vec<(&'a str, f32)>,
    other_language: f32,
    no_language: f32,
}

impl<'a> LanguagePreference<'a> {
    /// Returns `None` if the request prefers no language.
    pub(super) fn from_request(
        input: &'a RecommendationInput<'_>,
        row: &RequestedRow<'_>,
        plan: &RankingPlan<'a>,
    ) -> Option<Self> {
        let catalog = plan.evidence.catalog;
        if let Some(tag) = input.query.language.as_ref().filter(|_| input.can_use_context()) {
            return Self::from_tag(tag, catalog);
        }

        // A search and declared languages say what the user wants, and a guess must not outweigh that.
        let is_stated =
            input.query.words.is_some() || !input.history.interests.languages.is_empty();
        if is_stated || row.definition.infer_language == Some(false) || !catalog.has_languages() {
            return None;
        }
        match plan.occasion() {
            Occasion::Profile | Occasion::Session => Self::from_reader(input, plan),
            Occasion::NoSeeds if row.kind != RowKind::New && !row.kind.is_own_history() => {
                Self::from_country(input, plan)
            }
            _ => None,
        }
    }

    fn from_tag(tag: &'a str, catalog: &CatalogView<'_>) -> Option<Self> {
        let language = tag_to_language(tag);
        let condition = AttributeCondition::from_any("language", vec![tag_to_language_key(tag)]);
        let has_items =
            catalog.find_passing(AttributeFilter { conditions: vec![condition] }).count() > 0;
        has_items.then(|| Self {
            basis: LanguageBasis::Request,
            weights: vec![(language, 1.0)],
            other_language: OTHER_LANGUAGE_SHARE,
            no_language: 1.0,
        })
    }

    /// Weighs a language by the root of its share in the history, or in the session if that is larger. Abroad, the
    /// languages of a history would hint at the user's origin, so it counts only at home.
    fn from_reader(input: &RecommendationInput<'_>, plan: &RankingPlan<'a>) -> Option<Self> {
        let mut weights: Vec<(&str, f32)> = Vec::new();
        let mut other_language = 1.0_f32;
        for seeds in plan.list_seeds() {
            if seeds.occasion == Occasion::Profile && !can_show_history(input) {
                continue;
            }
            let counts = count_languages(seeds, plan.evidence.catalog);
            let most = counts.iter().map(|(_, count)| *count).fold(0.0, f32::max);
            let weigh = |count: f32| ((count + PRIOR_ITEMS) / (most + PRIOR_ITEMS)).sqrt();
            other_language = other_language.min(weigh(0.0));
            for (language, count) in counts {
                let weight = find_entry(&mut weights, language);
                *weight = weight.max(weigh(count));
            }
        }

        let basis = LanguageBasis::Reader;
        (!weights.is_empty()).then_some(Self { basis, weights, other_language, no_language: 1.0 })
    }

    /// Weighs a language by its lift in the country. An item without a known lift is as popular there as anywhere.
    fn from_country(input: &RecommendationInput<'_>, plan: &RankingPlan<'a>) -> Option<Self> {
        let granted = input.decision.variant.required_signals();
        if !granted.contains(Signal::Context) || !granted.contains(Signal::Aggregate) {
            return None;
        }
        let lifts = plan.evidence.find_language_lifts(input.location);
        if lifts.values().all(|lift| (lift - 1.0).abs() < 0.01) {
            return None;
        }

        let most = lifts.values().copied().fold(1.0, f32::max);
        Some(Self {
            basis: LanguageBasis::Country,
            weights: lifts.into_iter().map(|(language, lift)| (language, lift / most)).collect(),
            other_language: 1.0 / most,
            no_language: 1.0 / most,
        })
    }

    pub(super) fn weigh_item(&self, catalog: &CatalogView<'_>, index: ItemIndex) -> f32 {
        let Some(own) = find_language(catalog, index) else { return self.no_language };
        let known = self.weights.iter().find(|(language, _)| language.eq_ignore_ascii_case(own));
        known.map_or(self.other_language, |(_, weight)| *weight)
    }
}

fn find_language<'a>(catalog: &'a CatalogView<'_>, index: ItemIndex) -> Option<&'a str> {
    catalog.metadata(index)?.language.as_deref().map(tag_to_language)
}

/// Returns the number of seeds in each language. Disliked ones don't count.
fn count_languages<'a>(seeds: &SeedItems, catalog: &'a CatalogView<'_>) -> Vec<(&'a str, f32)> {
    let mut counts = Vec::new();
    for seed in seeds.items.iter().filter(|seed| seed.weight > 0.0) {
        if let Some(language) = find_language(catalog, seed.index) {
            *find_entry(&mut counts, language) += 1.0;
        }
    }
    counts
}

/// Returns the number of a language in any case of letters. A new one begins at 0.
#[expect(clippy::indexing_slicing, reason = "the entry was found or added just before")]
fn find_entry<'e, 'a>(entries: &'e mut Vec<(&'a str, f32)>, language: &'a str) -> &'e mut f32 {
    let known = entries.iter().position(|(own, _)| own.eq_ignore_ascii_case(language));
    let place = known.unwrap_or_else(|| {
        entries.push((language, 0.0));
        entries.len() - 1
    });
    &mut entries[place].1
}
