//! Translates the names of columns, and the words for availability, into English.
//!
//! A line of a file in `languages/` is `English name = name | other name`. The digit 1 stands for any number.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::{FileContent, fold_name};
use crate::values::text::fold_text;

const LANGUAGE_FILES: &[&str] = &[
    include_str!("languages/ar.txt"),
    include_str!("languages/bg.txt"),
    include_str!("languages/cs.txt"),
    include_str!("languages/da.txt"),
    include_str!("languages/de.txt"),
    include_str!("languages/el.txt"),
    include_str!("languages/es.txt"),
    include_str!("languages/fa.txt"),
    include_str!("languages/fi.txt"),
    include_str!("languages/fr.txt"),
    include_str!("languages/he.txt"),
    include_str!("languages/hr.txt"),
    include_str!("languages/hu.txt"),
    include_str!("languages/id.txt"),
    include_str!("languages/it.txt"),
    include_str!("languages/ja.txt"),
    include_str!("languages/ko.txt"),
    include_str!("languages/nb.txt"),
    include_str!("languages/nl.txt"),
    include_str!("languages/pl.txt"),
    include_str!("languages/pt.txt"),
    include_str!("languages/ro.txt"),
    include_str!("languages/ru.txt"),
    include_str!("languages/sk.txt"),
    include_str!("languages/sv.txt"),
    include_str!("languages/th.txt"),
    include_str!("languages/tr.txt"),
    include_str!("languages/uk.txt"),
    include_str!("languages/vi.txt"),
    include_str!("languages/zh.txt"),
];

/// The English name of each foreign one. Both are folded.
type Dictionary = BTreeMap<String, String>;

static ITEM_COLUMNS: LazyLock<Dictionary> =
    LazyLock::new(|| list_entries("[items]").into_iter().collect());
static EVENT_COLUMNS: LazyLock<Dictionary> =
    LazyLock::new(|| list_entries("[events]").into_iter().collect());
static AVAILABILITY: LazyLock<Dictionary> =
    LazyLock::new(|| list_entries("[availability]").into_iter().collect());

fn list_entries(section: &str) -> Vec<(String, String)> {
    let mut entries = Vec::new();
    for file in LANGUAGE_FILES {
        let lines = file.lines().skip_while(|line| *line != section).skip(1);
        for line in lines.take_while(|line| !line.starts_with('[')) {
            if let Some((english, names)) = line.split_once('=') {
                entries.extend(names.split('|').map(|name| (fold_text(name), fold_name(english))));
            }
        }
    }
    entries
}

/// Returns the English form of a folded name.
pub(super) fn find_translation(folded: &str, content: FileContent) -> Option<String> {
    let dictionary = match content {
        FileContent::Events => &EVENT_COLUMNS,
        FileContent::Items => &ITEM_COLUMNS,
    };
    let number = folded.trim_matches(|c: char| !c.is_ascii_digit());
    match dictionary.get(folded) {
        None if !number.is_empty() => {
            Some(dictionary.get(&folded.replace(number, "1"))?.replace('1', number))
        }
        english => english.cloned(),
    }
}

/// Returns a column's folded name, in English if a language has it.
pub(crate) fn translate_item_name(name: &str) -> String {
    translate_name(name, FileContent::Items).unwrap_or_else(|| fold_name(name))
}

/// Returns the English name of a column of events, or the name as it is written.
pub(crate) fn name_to_english(name: &str) -> String {
    translate_name(name, FileContent::Events).unwrap_or_else(|| name.to_owned())
}

/// Returns the folded English name of a column, if a language has it.
pub(crate) fn translate_name(name: &str, content: FileContent) -> Option<String> {
    find_translation(&fold_text(name), content)
        .or_else(|| find_translation(&fold_name(name), content))
}

/// Returns the English form of a value such as `在庫切れ`, or else the value.
pub(crate) fn translate_availability(text: &str) -> &str {
    AVAILABILITY.get(&fold_text(text)).map_or(text, String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_has_two_meanings() {
        for section in ["[items]", "[events]", "[availability]"] {
            let mut entries = list_entries(section);
            let dictionary = Dictionary::from_iter(entries.clone());
            entries.retain(|(name, english)| name.is_empty() || dictionary[name] != *english);
            assert!(entries.is_empty(), "{section}: {entries:?}");
        }
    }
}
