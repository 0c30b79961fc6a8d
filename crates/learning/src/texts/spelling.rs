//! The words of a catalog that are spelled much like a query's. One rule covers typing errors, endings and compounds: a word
//! counts by the share of the query word's triples of letters that it has.

use std::collections::BTreeSet;

use super::titles::{TitleIndex, WordPart, list_parts};
use super::words::is_long;

/// The weight below which a word is another one. Random letters seldom reach it.
const WEIGHT_MIN: f32 = 0.45;
/// The least weight of a compound that contains the whole word, however long it is.
const COMPOUND_WEIGHT_MIN: f32 = 0.6;
const TERM_LETTERS_MIN: usize = 3;
/// The search reads at most this many titles for each of this many triples, so its cost doesn't grow with the catalog.
const READ_TITLES_MAX: usize = 64;
const READ_PARTS_MAX: usize = 5;

/// A word, and how much it counts for a term of a query.
pub(super) struct NearWord {
    pub(super) word: String,
    /// 1 for the term itself.
    pub(super) weight: f32,
}

/// Returns a term and the words near it, the nearest first. They need not be in the catalog.
pub(super) fn list_near_words(titles: &TitleIndex, term: &str) -> Vec<NearWord> {
    let mut near = vec![NearWord { word: term.to_owned(), weight: 1.0 }];
    if term.chars().count() < TERM_LETTERS_MIN || term.chars().all(char::is_numeric) {
        return near;
    }

    let parts = list_word_parts(term);
    let mut words = sample_title_words(titles, &parts);
    // Only titles have an index of triples. These guesses also reach the words of categories and descriptions.
    let longer = ["s", "es"].map(|ending| format!("{term}{ending}"));
    words.extend(longer.iter().map(String::as_str));
    words.extend(term.char_indices().rev().take(2).map(|(end, _)| term.split_at(end).0));
    words.remove(term);
    for word in words {
        let weight = weigh_word(word, term, &parts);
        if weight >= WEIGHT_MIN {
            near.push(NearWord { word: word.to_owned(), weight });
        }
    }
    near.sort_by(|a, b| b.weight.total_cmp(&a.weight));
    near
}

fn list_word_parts(word: &str) -> Vec<WordPart> {
    list_parts(&format!("{word} "))
}

/// The word's further letters cost little, so that `trikot` finds `Radtrikot`.
fn weigh_word(word: &str, term: &str, term_parts: &[WordPart]) -> f32 {
    let own = list_word_parts(word);
    let shared = own.iter().filter(|part| term_parts.binary_search(part).is_ok()).count() as f32;
    let weight = shared / term_parts.len() as f32 * (shared / own.len() as f32).sqrt().sqrt();
    if is_long(term) && word.contains(term) { weight.max(COMPOUND_WEIGHT_MIN) } else { weight }
}

/// Returns words of titles that have one of the rarest of `parts`.
fn sample_title_words<'a>(titles: &'a TitleIndex, parts: &[WordPart]) -> BTreeSet<&'a str> {
    let mut lists: Vec<_> = parts.iter().map(|part| (*part, titles.items_of(*part))).collect();
    lists.retain(|(_, items)| !items.is_empty());
    lists.sort_by_key(|(_, items)| items.len());
    let mut words = BTreeSet::new();
    for (part, items) in lists.into_iter().take(READ_PARTS_MAX) {
        let letters = part.to_text();
        for item in items.iter().step_by(items.len().div_ceil(READ_TITLES_MAX)) {
            let title = titles.title_of(*item);
            for (at, _) in title.match_indices(&letters) {
                let start = title.split_at(at).0.rfind(' ').map_or(0, |blank| blank + 1);
                words.extend(title.split_at(start).1.split(' ').next());
            }
        }
    }
    words
}
