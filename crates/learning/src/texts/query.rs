//! The items that the words of a query name. Rare words count most, and so does the title.
//!
//! A search walks the items of the rarest word, and looks the other words up. It goes on to a more common word only
//! while that can still fill the list. So its cost follows the rare words, and not the size of the catalog.

use std::collections::BTreeSet;

use super::TextIndex;
use super::features::{FeatureKind, TextFeature};
use super::spelling::{NearWord, list_near_words};
use super::words::{ScriptKind, fold_text, has_own_meaning, list_terms};
use crate::math::select::select_best;

const QUERY_TERMS_MAX: usize = 16;
/// The most spellings of one term that count.
const NEAR_WORDS_MAX: usize = 8;
/// The weight of a single character beside the pairs of characters.
const SYLLABLE_WEIGHT: f32 = 0.5;
/// The items that a search scores in any case. Among equal matches, it then finds those with short texts.
const SCORED_ITEMS_MIN: usize = 1000;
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
    items: &'a [u32],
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
            if counted_term != Some(postings.term) && has_item(position, postings.items) {
                counted_term = Some(postings.term);
                found.first_postings.get_or_insert(position);
                found.coverage += postings.rarity;
                found.sum += postings.rarity * postings.place_weight;
            }
        }
        found
    }

    fn weigh_match(&self, item: u32, found: &QueryMatch) -> f32 {
        found.sum * (1.0 + 1e-3 * self.index.titles.scale_of(item))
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
        let words: Vec<_> = list_terms(&folded).take(QUERY_TERMS_MAX).collect();
        let mut terms: Vec<_> = words.iter().map(|word| self.find_term(word)).collect();
        terms.extend(list_syllables(&words).into_iter().map(|own| self.find_syllable(own)));
        terms.retain(|places| !places.is_empty());
        terms.sort_by(|a, b| find_rarity(b).total_cmp(&find_rarity(a)));
        let mut postings = Vec::new();
        for (term, places) in terms.into_iter().enumerate() {
            postings.extend(places.into_iter().map(|own| Postings { term, ..own }));
        }
        QueryScores { index: self, postings, unit: 1.0 }
    }

    /// Returns the postings of a word and of its near spellings, the heaviest first.
    fn find_term(&self, term: &str) -> Vec<Postings<'_>> {
        let near = match ScriptKind::from_word(term) {
            ScriptKind::Spaced => list_near_words(&self.titles, term),
            _ => vec![NearWord { word: term.to_owned(), weight: 1.0 }],
        };
        let mut places = Vec::new();
        let mut found_weights = Vec::new();
        let mut count = 0.0;
        for NearWord { word, weight } in near {
            let feature = TextFeature::new(FeatureKind::TitleWord, &word);
            let before = places.len();
            for (kind, place_weight) in PLACE_WEIGHTS {
                let items = self.items_of(feature.with_kind(kind));
                places.extend((!items.is_empty()).then_some((weight * place_weight, items)));
                count += weight * items.len() as f32;
            }
            found_weights.extend((places.len() > before).then_some(weight));
            if found_weights.len() == NEAR_WORDS_MAX {
                break;
            }
        }
        let Some(best_weight) = found_weights.first() else { return Vec::new() };

        let rarity = self.rate_count(count / best_weight);
        places.sort_by(|a, b| b.0.total_cmp(&a.0));
        let to_postings = |(place_weight, items)| Postings { term: 0, rarity, place_weight, items };
        places.into_iter().map(to_postings).collect()
    }

    fn find_syllable(&self, syllable: char) -> Vec<Postings<'_>> {
        let items = self.titles.items_of_syllable(syllable);
        if items.is_empty() {
            return Vec::new();
        }
        let rarity = SYLLABLE_WEIGHT * self.rate_count(items.len() as f32);
        vec![Postings { term: 0, rarity, place_weight: 1.0, items }]
    }

    /// Returns the rarity of a term that so many items have.
    fn rate_count(&self, item_count: f32) -> f32 {
        (1.0 + self.items.len() as f32 / item_count).ln()
    }
}

fn find_rarity(term: &[Postings<'_>]) -> f32 {
    term.first().map_or(0.0, |postings| postings.rarity)
}

/// Returns the characters of Chinese, Japanese and Korean terms that count alone too, so that `白糖` finds `白砂糖`.
fn list_syllables(terms: &[&str]) -> BTreeSet<char> {
    let mut syllables = BTreeSet::new();
    for term in terms.iter().filter(|term| ScriptKind::from_word(term) == ScriptKind::Syllabic) {
        let is_single = term.chars().count() == 1;
        syllables.extend(term.chars().filter(|own| is_single || has_own_meaning(*own)));
    }
    syllables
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
            index.set_item(number, Some(&ItemMetadata { title: title.into(), ..item }));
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
