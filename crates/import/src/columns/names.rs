//! Compares the name of a column with the vocabulary.

use csv::StringRecord;

use super::translation::{find_translation, translate_name};
use super::vocabulary::{
    CONTAINERS, EVENT_LISTS, EVENT_NAMES, ITEM_NAMES, ITEM_PARTS, ITEMS, LINKS, NamePattern,
    VALUE_FIELDS, Vocabulary,
};
use super::{ColumnChoice, FileContent};
use crate::values::text::{fold_text, has_word};

/// The types that RecBole writes after a colon.
const TYPE_SUFFIXES: &str = "token float token_seq float_seq";
const OTHER_SORTS: &str = "user customer member subscriber kunde kunden benutzer order interaction ranking feedback comment";
/// The fields by which an object is named or found.
const NAMING_FIELDS: &str = "label name title id code url src href path utc";
/// The longest name that is looked up.
const NAME_BYTES_MAX: usize = 200;

/// The quality of a match: the positions of the pattern and of its words. Less is better.
pub(super) type NameRank = (usize, usize, usize);

/// The folded ways to read a name. `properties.products.sku` gives `sku` and `productsku`, among others.
pub(super) struct ColumnName {
    forms: Vec<String>,
    /// The English name of an item's column, if a language has one of the forms.
    english: Option<String>,
}

impl ColumnName {
    pub(super) fn new(name: &str, content: FileContent) -> Self {
        if name.len() > NAME_BYTES_MAX {
            return Self { forms: Vec::new(), english: None };
        }
        let mut forms = vec![fold_text(name), fold_name(name)];
        let is_item = content == FileContent::Items;
        let path = if is_item { strip_value_field(name) } else { name };
        forms.push(fold_name(path));
        let parts: Vec<String> = path.split('.').map(fold_name).collect();
        let describes_item = is_item
            && parts.last().is_some_and(|leaf| !has_word("id key code name title type", leaf));
        let is_container = |part: &String| {
            has_word(CONTAINERS, part)
                || part == "product"
                || (describes_item && has_word(ITEM_PARTS, part))
                || (content == FileContent::Events && is_list_of_events(part))
        };
        if let [outer @ .., parent, leaf] = parts.as_slice()
            && outer.iter().all(is_container)
        {
            forms.push(format!("{}{leaf}", parent.trim_end_matches('s')));
            forms.extend(is_container(parent).then(|| leaf.clone()));
        }
        // In `timestamp_ms` and `date_utc`, the last word changes no meaning.
        let units = ["ms", "millis", "micros", "utc", "gmt"];
        let bare: Vec<String> = forms
            .iter()
            .filter_map(|form| units.iter().find_map(|unit| form.strip_suffix(unit)))
            .map(str::to_owned)
            .collect();
        forms.extend(bare);
        forms.retain(|form| !form.is_empty());
        forms.dedup();
        let english = if is_item {
            forms.iter().find_map(|form| find_translation(form, content))
        } else {
            None
        };
        Self { forms, english }
    }

    /// Reads only the last name of a path. Before a field such as `label`, `id` or `url`, that is the name of its parent.
    pub(super) fn from_leaf(path: &str, content: FileContent) -> Self {
        let mut parts = strip_value_field(path).rsplit('.');
        let leaf = parts.next().unwrap_or_default();
        let parent = parts.next().filter(|_| has_word(NAMING_FIELDS, &fold_text(leaf)));
        Self::new(parent.unwrap_or(leaf), content)
    }

    /// Ranks a translation below all patterns. So a new language takes no ids from another column than before.
    pub(super) fn find_rank(&self, patterns: &[NamePattern]) -> Option<NameRank> {
        rank_forms(&self.forms, patterns).or_else(|| {
            let (at, first, second) = rank_forms(self.english.as_slice(), patterns)?;
            Some((patterns.len() + at, first, second))
        })
    }

    /// Ranks a translation like its English name.
    pub(super) fn find_english_rank(&self, patterns: &[NamePattern]) -> Option<NameRank> {
        let english = rank_forms(self.english.as_slice(), patterns);
        english.into_iter().chain(rank_forms(&self.forms, patterns)).min()
    }

    pub(super) fn is_one_of(&self, words: &str) -> bool {
        self.forms.iter().chain(&self.english).any(|form| has_word(words, form))
    }
}

fn rank_forms(forms: &[String], patterns: &[NamePattern]) -> Option<NameRank> {
    patterns.iter().enumerate().find_map(|(at, pattern)| {
        let (first, second) = forms.iter().filter_map(|form| match_pattern(pattern, form)).min()?;
        Some((at, first, second))
    })
}

/// Returns `price` for `price.amount`.
fn strip_value_field(path: &str) -> &str {
    match path.rsplit_once('.') {
        Some((parent, leaf)) if has_word(VALUE_FIELDS, &fold_text(leaf)) => parent,
        _ => path,
    }
}

/// Returns the last part of the path of an item's field, folded and in English.
pub(crate) fn translate_leaf(path: &str) -> String {
    let leaf = strip_value_field(path).rsplit('.').next().unwrap_or_default();
    // The dot in `Sale price (incl. VAT)` divides no path.
    super::translate_item_name(if path.contains('(') { path } else { leaf })
}

fn match_pattern(pattern: &NamePattern, name: &str) -> Option<(usize, usize)> {
    let find = |words: &str, word: &str| words.split(' ').position(|known| known == word);
    match pattern {
        NamePattern::Exact(words) => Some((find(words, name)?, 0)),
        NamePattern::Pair(nouns, others) => nouns.split(' ').enumerate().find_map(|(at, noun)| {
            let after = name.strip_prefix(noun).and_then(|rest| find(others, rest));
            let before = || {
                name.strip_suffix(noun).and_then(|rest| {
                    LINKS.iter().find_map(|link| find(others, rest.strip_suffix(link)?))
                })
            };
            Some((at, after.or_else(before)?))
        }),
    }
}

/// Folds a name without its type, its XML prefix and its remark in brackets.
pub(crate) fn fold_name(name: &str) -> String {
    let name = match name.split_once(':') {
        Some((stem, suffix)) if has_word(TYPE_SUFFIXES, &suffix.trim().to_lowercase()) => stem,
        Some((prefix, stem)) if prefix.len() <= 3 && !stem.is_empty() => stem,
        _ => name,
    };
    let stem = name.split(['(', '[', '（']).find(|part| !part.is_empty()).unwrap_or_default();
    fold_text(&stem.trim_start_matches('#').replace(['#', '№'], "no"))
}

pub(super) fn select_vocabulary(content: FileContent) -> Vocabulary {
    match content {
        FileContent::Events => EVENT_NAMES,
        FileContent::Items => ITEM_NAMES,
    }
}

/// Returns how many different cells of a row are known names of columns.
pub(crate) fn count_known_names(
    cells: &StringRecord,
    content: FileContent,
    choices: &[ColumnChoice],
) -> usize {
    let is_known = |cell: &&str| {
        let name = ColumnName::new(cell, content);
        choices.iter().any(|choice| choice.column.eq_ignore_ascii_case(cell))
            || (content == FileContent::Events && translate_name(cell, content).is_some())
            || select_vocabulary(content)
                .iter()
                .any(|(_, patterns)| name.find_rank(patterns).is_some())
    };
    // A long text is no name, and a repeated one is rated once.
    let is_word = |cell: &&str| cell.len() <= 256 && cell.contains(char::is_alphabetic);
    let words: std::collections::BTreeSet<_> =
        cells.iter().map(str::trim).filter(is_word).collect();
    words.into_iter().filter(is_known).count()
}

/// Returns whether a folded word names records that are never items, such as `users`.
pub(crate) fn is_other_sort(word: &str) -> bool {
    has_word(OTHER_SORTS, word.trim_end_matches('s'))
}

/// Returns whether each element of the list at `path` is an event, like the products of an order.
pub(crate) fn is_list_of_events(path: &str) -> bool {
    let mut parts = path.rsplit('.').map(fold_text);
    let is_list = |name: &str| {
        [ITEMS, EVENT_LISTS].iter().any(|words| has_word(words, name.trim_end_matches('s')))
    };
    parts.next().is_some_and(|name| is_list(&name))
        && parts.all(|name| is_list(&name) || has_word(CONTAINERS, &name))
}
