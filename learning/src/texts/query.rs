//! The items that the words of a query name. Rare words count most, and so does the title.

use super::TextIndex;
use super::features::{FeatureKind, TextFeature};
use super::words::{ScriptKind, fold_text, is_long, list_terms};
use crate::NeighborScores;

const QUERY_TERMS_MAX: usize = 16;
/// The weight of a term inside a longer word of the title.
const INSIDE_WORD_WEIGHT: f32 = 0.6;
/// The most titles that are read for a term that items also have as a whole word.
const READ_TITLES_MAX: usize = 2000;
/// A word that no item has may lose an ending of two letters, if five remain.
const ENDING_LETTERS_MAX: usize = 2;
const STEM_LETTERS_MIN: usize = 5;
const PLACE_WEIGHTS: [(FeatureKind, f32); 5] = [
    (FeatureKind::TitleWord, 1.0),
    (FeatureKind::ShortTitleWord, 0.95),
    (FeatureKind::LabelWord, 0.95),
    (FeatureKind::DescribingWord, 0.75),
    (FeatureKind::MentionedWord, 0.7),
];

impl TextIndex {
    /// Scores the items that have a word of `query` and that `may_pass` accepts. The best one that `shown` accepts scores 1.
    pub fn score_query(
        &self,
        query: &str,
        may_pass: impl Fn(u32) -> bool,
        shown: impl Fn(u32) -> bool,
    ) -> NeighborScores {
        let mut scores = NeighborScores::new(self.items.len());
        for word in list_terms(&fold_text(query)).take(QUERY_TERMS_MAX) {
            let mut found = Vec::new();
            let mut count = 0;
            for form in list_forms(word) {
                for (kind, weight) in PLACE_WEIGHTS {
                    let items = self.items_of(TextFeature::new(kind, &form));
                    count += items.len();
                    found.extend(
                        items.iter().filter(|item| may_pass(**item)).map(|item| (*item, weight)),
                    );
                }
            }
            let inside = if count == 0 {
                self.find_by_stem(word)
            } else {
                self.find_inside_words(word, READ_TITLES_MAX)
            };
            count = count.max(inside.len());
            let inside = inside.into_iter().filter(|item| may_pass(*item));
            found.extend(inside.map(|item| (item, INSIDE_WORD_WEIGHT)));
            // A word counts once for an item, at its best place. A stable sort merges the ascending runs.
            found.sort_by(|a, b| a.0.cmp(&b.0).then(b.1.total_cmp(&a.1)));
            found.dedup_by_key(|(item, _)| *item);
            let rarity = (1.0 + self.items.len() as f32 / count.max(1) as f32).ln();
            for (item, weight) in found {
                let scale = self.items.get(item as usize).map_or(0.0, |own| own.scale);
                scores.add_share(item, rarity * weight * (1.0 + 1e-3 * scale), item);
            }
        }
        scores.scaled_to_best(shown)
    }

    /// Returns the items whose titles contain a term, ascending. It finds none if it would read more than `titles_max`.
    fn find_inside_words(&self, term: &str, titles_max: usize) -> Vec<u32> {
        let has_meaning = is_long(term) || ScriptKind::from_word(term) == ScriptKind::Syllabic;
        let candidates = self.titles.find_candidates(term);
        if !has_meaning || candidates.len() > titles_max {
            return Vec::new();
        }
        candidates
            .iter()
            .copied()
            .filter(|item| self.titles.title_of(*item).contains(term))
            .collect()
    }

    /// Returns the items whose titles contain a term, or else the term without its ending.
    fn find_by_stem(&self, term: &str) -> Vec<u32> {
        let ending = term
            .char_indices()
            .rev()
            .take(ENDING_LETTERS_MAX)
            .take_while(|(_, letter)| !letter.is_numeric());
        let stems = ending
            .filter_map(|(end, _)| term.get(..end))
            .filter(|stem| stem.chars().count() >= STEM_LETTERS_MIN);
        let mut found =
            [term].into_iter().chain(stems).map(|stem| self.find_inside_words(stem, usize::MAX));
        found.find(|items| !items.is_empty()).unwrap_or_default()
    }
}

/// Returns a word with its English singular or plural.
fn list_forms(word: &str) -> impl Iterator<Item = String> {
    let stems = ["s", "es"].into_iter().filter_map(|ending| word.strip_suffix(ending));
    let stems = stems.filter(|stem| stem.len() > 2).map(str::to_owned);
    ["", "s", "es"].into_iter().map(move |ending| format!("{word}{ending}")).chain(stems)
}
