//! The groups that a user belongs to, by the user's items. No user is asked for a language or an origin.

use std::collections::BTreeMap;

/// The language and the origin of an item, or the most frequent ones among a user's items.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct TasteGroups<'a> {
    /// The language, if known.
    pub language: Option<&'a str>,
    /// The origin, if known.
    pub origin: Option<&'a str>,
}

impl TasteGroups<'_> {
    /// Returns the groups of a user with these items.
    pub fn from_items(items: impl Iterator<Item = Self> + Clone) -> Self {
        Self {
            language: find_most_frequent(items.clone().filter_map(|item| item.language)),
            origin: find_most_frequent(items.filter_map(|item| item.origin)),
        }
    }
}

fn find_most_frequent<'a>(names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for name in names {
        *counts.entry(name).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(name, _)| name)
}
