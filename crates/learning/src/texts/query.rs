//! The items that the words of a query name. Rare words count most, and so does the title.
//!
//! A search walks the items of the rarest word, and looks the other words up. It goes on to a more common word only
//! while that can still fill the list. So its cost follows the rare words, and not the size of the catalog.

use std::borrow::Cow;

use super::TextIndex;
use super::features::{FeatureKind, TextFeature};
use super::words::{ScriptKind, fold_text, is_long, list_terms};
use crate::math::select::select_best;

const QUERY_TERMS_MAX: usize = 16;
/// The weight of a term inside a longer word of the title.
const INSIDE_WORD_WEIGHT: f32 = 0.6;
/// The most titles that are read for a term that items also have as a whole word.
const READ_TITLES_MAX: usize = 2000;
/// The items that a search scores in any case. Among equal matches, it then finds those with short texts.
const SCORED_ITEMS_MIN: usize = 1000;
/// A word that no item has may lose an ending of two letters, if five remain.
const ENDING_LETTERS_MAX: usize = 2;
const STEM_LETTERS_MIN: usize = 5;
/// The places of a word, the heaviest first.
const PLACE_WEIGHTS: [(FeatureKind, f32); 5] = [
    (FeatureKind::TitleWord, 1.0),
    (FeatureKind::ShortTitleWord, 0.95),
    (FeatureKind::LabelWord, 0.95),
    (FeatureKind::DescribingWord, 0.75),
    (FeatureKind::MentionedWord, 0.7),
];

/// The items that have one term of a query in one place.
struct Postings<'a> {
    /// The number of the term. The rarest is the first.
    term: usize,
    rarity: f32,
    place_weight: f32,
    /// The items, ascending.
    items: Cow<'a, [u32]>,
}

/// The terms that one item has.
#[derive(Default)]
struct QueryMatch {
    /// The position of the first postings with the item.
    first_postings: Option<usize>,
    /// The sum of the terms' rarities.
    coverage: f32,
    /// The same, each weighed by its best place.
    sum: f32,
}

/// The scores of items by one query. They tell what a person looks for, so there is no `Debug`.
pub struct QueryScores<'a> {
    index: &'a TextIndex,
    /// The postings by term, and then by place.
    postings: Vec<Postings<'a>>,
    /// The sum that scores 1.
    unit: f32,
}

impl QueryScores<'_> {
    /// Returns the score of an item. It is 0 to 1.
    pub fn score(&self, item: u32) -> f32 {
        let found = self.match_item(|_, items| items.binary_search(&item).is_ok());
        (self.weigh_match(item, &found) / self.unit).min(1.0)
    }

    /// Lets this item score 1.
    #[must_use]
    pub fn scaled_to(self, best: u32) -> Self {
        let found = self.match_item(|_, items| items.binary_search(&best).is_ok());
        Self { unit: self.weigh_match(best, &found).max(f32::MIN_POSITIVE), ..self }
    }

    /// Returns the `wanted` best items that `shown` accepts, best first. `may_pass` is a quick check before it.
    #[expect(clippy::indexing_slicing, reason = "there is a cursor for each postings")]
    pub fn find_best(
        &self,
        wanted: usize,
        may_pass: impl Fn(u32) -> bool,
        shown: impl Fn(u32) -> bool,
    ) -> Vec<u32> {
        let mut scored = Vec::new();
        let mut coverages = Vec::new();
        'search: for (position, walked) in self.postings.iter().enumerate() {
            // An item that is still to be found has none of the rarer terms.
            let coverage_max = self.match_item(|other, _| other >= position).coverage;
            let mut unbeaten_count = coverages.iter().filter(|own| **own >= coverage_max).count();
            let mut cursors = vec![0; self.postings.len()];
            for &item in walked.items.iter().filter(|item| may_pass(**item)) {
                if unbeaten_count >= wanted && scored.len() >= SCORED_ITEMS_MIN {
                    break 'search;
                }
                let found = self.match_item(|other, items| seek(items, &mut cursors[other], item));
                if found.first_postings == Some(position) && shown(item) {
                    unbeaten_count += usize::from(found.coverage >= coverage_max);
                    coverages.push(found.coverage);
                    scored.push((item, self.weigh_match(item, &found)));
                }
            }
        }
        select_best(scored, wanted).into_iter().map(|(item, _)| item).collect()
    }

    /// Adds up the terms of an item, each at its best place. `has_item` gets the position and the items of postings.
    #[inline]
    fn match_item(&self, mut has_item: impl FnMut(usize, &[u32]) -> bool) -> QueryMatch {
        let mut found = QueryMatch::default();
        let mut counted_term = None;
        for (position, postings) in self.postings.iter().enumerate() {
            if counted_term != Some(postings.term) && has_item(position, &postings.items) {
                counted_term = Some(postings.term);
                found.first_postings.get_or_insert(position);
                found.coverage += postings.rarity;
                found.sum += postings.rarity * postings.place_weight;
            }
        }
        found
    }

    fn weigh_match(&self, item: u32, found: &QueryMatch) -> f32 {
        found.sum * (1.0 + 1e-3 * self.index.scale_of(item))
    }
}

/// Moves a cursor forward to an item, by steps that double. Returns whether the ascending `items` have it.
#[inline]
#[expect(clippy::indexing_slicing, reason = "a cursor never passes the end")]
fn seek(items: &[u32], cursor: &mut usize, item: u32) -> bool {
    let mut step = 1;
    while items.get(*cursor + step).is_some_and(|other| *other < item) {
        *cursor += step;
        step *= 2;
    }
    let window = &items[*cursor..items.len().min(*cursor + step)];
    *cursor += window.partition_point(|other| *other < item);
    items.get(*cursor) == Some(&item)
}

impl TextIndex {
    /// Looks up the words of a query.
    pub fn score_query(&self, query: &str) -> QueryScores<'_> {
        let folded = fold_text(query);
        let mut terms: Vec<_> =
            list_terms(&folded).take(QUERY_TERMS_MAX).map(|word| self.find_term(word)).collect();
        terms.retain(|places| !places.is_empty());
        terms.sort_by(|a, b| find_rarity(b).total_cmp(&find_rarity(a)));
        let mut postings = Vec::new();
        for (term, places) in terms.into_iter().enumerate() {
            postings.extend(places.into_iter().map(|own| Postings { term, ..own }));
        }
        QueryScores { index: self, postings, unit: 1.0 }
    }

    /// Returns the postings of a word, the heaviest place first.
    fn find_term(&self, word: &str) -> Vec<Postings<'_>> {
        let mut places = Vec::new();
        for (kind, weight) in PLACE_WEIGHTS {
            for form in list_forms(word) {
                places.push((weight, Cow::Borrowed(self.items_of(TextFeature::new(kind, &form)))));
            }
        }
        let count: usize = places.iter().map(|(_, items)| items.len()).sum();
        let inside = if count == 0 {
            self.find_by_stem(word)
        } else {
            self.find_inside_words(word, READ_TITLES_MAX)
        };
        let rarity = (1.0 + self.items.len() as f32 / count.max(inside.len()) as f32).ln();
        places.push((INSIDE_WORD_WEIGHT, inside.into()));
        let places = places.into_iter().filter(|(_, items)| !items.is_empty());
        places
            .map(|(place_weight, items)| Postings { term: 0, rarity, place_weight, items })
            .collect()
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

fn find_rarity(term: &[Postings<'_>]) -> f32 {
    term.first().map_or(0.0, |postings| postings.rarity)
}

/// Returns a word with its English singular or plural.
fn list_forms(word: &str) -> impl Iterator<Item = String> {
    let stems = ["s", "es"].into_iter().filter_map(|ending| word.strip_suffix(ending));
    let stems = stems.filter(|stem| stem.len() > 2).map(str::to_owned);
    ["", "s", "es"].into_iter().map(move |ending| format!("{word}{ending}")).chain(stems)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use bailiwick_core::ranking::ItemMetadata;

    use super::*;

    /// Every title has `red`, every seventh `wool`, and every thousandth `kayak`.
    fn build_catalog(item_count: u32) -> TextIndex {
        let mut index = TextIndex::default();
        for number in 0..item_count {
            let words = [(1, "red"), (7, "wool"), (1000, "kayak")];
            let words = words.into_iter().filter(|(step, _)| number % step == 0);
            let title = words.map(|(_, word)| word).collect::<Vec<_>>().join(" ");
            let item = ItemMetadata::new(number.to_string().parse().unwrap());
            index.set_item(number, Some(&ItemMetadata { title, ..item }));
        }
        index
    }

    #[test]
    fn common_words_cost_no_more_in_a_larger_catalog_and_no_full_match_is_lost() {
        for item_count in [8000, 24_000] {
            let index = build_catalog(item_count);
            let search = |query, wanted| {
                let looked_at = Cell::new(0);
                let count = |_| looked_at.replace(looked_at.get() + 1) < usize::MAX;
                let mut best = index.score_query(query).find_best(wanted, count, |_| true);
                best.sort_unstable();
                assert!(looked_at.get() < 1100, "{query}: {}", looked_at.get());
                best
            };
            assert!(search("red wool", 100).iter().all(|item| item % 7 == 0));
            let all_three: Vec<_> = (0..item_count).step_by(7000).collect();
            assert_eq!(search("red wool kayak", all_three.len()), all_three);
            assert_eq!(search("kayak red", 100).len(), 100, "the common word fills the list");
        }
    }
}
