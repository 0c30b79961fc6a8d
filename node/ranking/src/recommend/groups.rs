//! The groups of which a list has one item: each series, and each value of the field that `distinct` names.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ranking::{ItemGrouping, ItemIndex, ItemLookup as _, ItemMetadata};
use bailiwick_learning::fold_text;

use super::playback::Playback;
use super::row::find_definition;
use super::{RecommendationInput, ShownItems};
use crate::catalog::CatalogView;

/// The values of `distinct` that name no attribute.
pub(super) const TITLE: &str = "title";
pub(super) const SERIES: &str = "series";

/// The rule by which one request groups items.
pub(super) struct GroupRule {
    distinct: Option<String>,
    /// False for a request with `candidates`, which keeps every episode.
    has_series: bool,
}

impl GroupRule {
    /// Returns `None` if each item stands alone. For a visitor, no item has a private attribute.
    pub(super) fn from_request(
        input: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
    ) -> Option<Self> {
        let query = input.query;
        let mask = catalog.attribute_mask(query.attribute_access);
        let distinct = match &query.distinct {
            Some(name) => mask.is_visible(name).then(|| name.clone()),
            None => find_definition(query, catalog).and_then(|row| row.distinct.clone()),
        };
        let has_series = query.candidates.is_none() && !catalog.series().is_empty();
        (distinct.is_some() || has_series).then_some(Self { distinct, has_series })
    }

    /// Returns the group of an item's distinct value, or else that of its series.
    pub(super) fn find_group(&self, item: &ItemMetadata) -> Option<u64> {
        let series = item.episode.as_ref().map(|episode| episode.series.as_str());
        let of_value = match self.distinct.as_deref() {
            None => None,
            // Episodes of many series are called "Pilot".
            Some(TITLE) if series.is_some() && self.has_series => None,
            Some(TITLE) => hash_title(item),
            Some(SERIES) if series.is_some() => {
                return series.map(|name| hash_parts(&[SERIES, name]));
            }
            Some(name) => hash_value(item, name),
        };
        of_value
            .or_else(|| series.filter(|_| self.has_series).map(|name| hash_parts(&[SERIES, name])))
    }
}

fn hash_title(item: &ItemMetadata) -> Option<u64> {
    let title = fold_text(&item.title);
    let creator = fold_text(item.creator.as_deref().unwrap_or_default());
    (!title.is_empty()).then(|| hash_parts(&[TITLE, &title, &creator]))
}

/// A list of texts is one value, in any order.
fn hash_value(item: &ItemMetadata, name: &str) -> Option<u64> {
    let texts: BTreeSet<_> =
        item.find_value(name)?.texts().filter(|text| !text.is_empty()).collect();
    let parts: Vec<_> = [""].into_iter().chain(texts.iter().map(AsRef::as_ref)).collect();
    (!texts.is_empty()).then(|| hash_parts(&parts))
}

/// The hash is the same on all nodes, since the token of a page carries it.
fn hash_parts(parts: &[&str]) -> u64 {
    let hash = sha256_of(parts.join("\0").as_bytes());
    hash.iter().take(8).fold(0, |start, byte| start << 8 | u64::from(*byte))
}

/// The groups of one ranking.
pub(super) struct ItemGroups<'a> {
    rule: GroupRule,
    catalog: &'a CatalogView<'a>,
    playback: Option<&'a Playback<'a>>,
    shown: &'a ShownItems,
    /// The titles of the items that the user has before them, or has had.
    known_titles: BTreeSet<u64>,
    /// The groups so far. Each source asks for the same items.
    groups: RefCell<BTreeMap<ItemIndex, Option<u64>>>,
}

impl<'a> ItemGroups<'a> {
    /// With `distinct: title`, the copies of the `known` items stay out too.
    pub(super) fn new(
        input: &RecommendationInput<'a>,
        rule: GroupRule,
        catalog: &'a CatalogView<'a>,
        playback: Option<&'a Playback<'a>>,
        known: impl Iterator<Item = ItemIndex>,
    ) -> Self {
        let mut known_titles = BTreeSet::new();
        if rule.distinct.as_deref() == Some(TITLE) {
            known_titles.extend(known.filter_map(|index| hash_title(catalog.metadata(index)?)));
        }
        let playback = playback.filter(|_| rule.has_series);
        Self {
            rule,
            catalog,
            playback,
            shown: input.shown,
            known_titles,
            groups: RefCell::default(),
        }
    }
}

impl ItemGrouping for ItemGroups<'_> {
    fn find_offer(&self, index: ItemIndex) -> Option<ItemIndex> {
        let index = self.playback.map_or(Some(index), |playback| playback.find_offer(index))?;
        if self.known_titles.is_empty() && self.shown.len() == 0 {
            return Some(index);
        }
        let is_taken = |group| self.known_titles.contains(&group) || self.shown.has_group(group);
        (!self.find_group(index).is_some_and(is_taken)).then_some(index)
    }

    fn find_group(&self, index: ItemIndex) -> Option<u64> {
        let find = || self.rule.find_group(self.catalog.metadata(index)?);
        *self.groups.borrow_mut().entry(index).or_insert_with(find)
    }
}
