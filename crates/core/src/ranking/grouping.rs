//! Groups of items of which a slate has only one, such as the episodes of a series or the copies of a song.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{CandidateSource, ItemFilter, ItemIndex, PinnedItem, SourceError, SourceScore};

/// The groups of one request.
pub trait ItemGrouping {
    /// Returns the item that is offered for this one, such as the episode that is due. An offered item stands for itself.
    fn find_offer(&self, index: ItemIndex) -> Option<ItemIndex>;

    /// Returns the group of an offered item, if it has one.
    fn find_group(&self, index: ItemIndex) -> Option<u64>;
}

/// A grouping, with the filters and pins of one slate.
pub(super) struct SlateGroups<'a> {
    grouping: &'a dyn ItemGrouping,
    keep: &'a dyn Fn(ItemIndex) -> bool,
    pinned: BTreeSet<u64>,
}

/// An offered item with its group.
struct GroupedItem {
    index: ItemIndex,
    group: Option<u64>,
}

impl<'a> SlateGroups<'a> {
    pub(super) fn new(
        grouping: &'a dyn ItemGrouping,
        pins: &[PinnedItem],
        keep: &'a dyn Fn(ItemIndex) -> bool,
    ) -> Self {
        let pins = pins.iter().filter(|pin| keep(pin.index));
        Self {
            grouping,
            keep,
            pinned: pins.filter_map(|pin| grouping.find_group(pin.index)).collect(),
        }
    }

    fn find_offer(&self, index: ItemIndex) -> Option<GroupedItem> {
        let index = self.grouping.find_offer(index).filter(|offer| (self.keep)(*offer))?;
        let group = self.grouping.find_group(index);
        group
            .is_none_or(|group| !self.pinned.contains(&group))
            .then_some(GroupedItem { index, group })
    }

    /// Turns the items that a source has found into offers. Each group gets the score of its best item.
    ///
    /// One large group can fill a search. The source then searches again, for one item of each further group.
    pub(super) fn offer_candidates(
        &self,
        source: &dyn CandidateSource,
        found: Vec<(ItemIndex, SourceScore)>,
        wanted: usize,
        keep: &dyn Fn(ItemIndex) -> bool,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let is_cut = found.len() >= wanted;
        let mut taken = BTreeSet::new();
        let mut offers = self.keep_first_offers(found, &mut taken);
        // A minor source brings only one item more than a slate, so each missing one counts.
        if !is_cut || offers.len() >= wanted {
            return Ok(offers);
        }
        let offered: BTreeSet<_> = offers.iter().map(|(index, _)| *index).collect();
        let first_items = RefCell::new(BTreeMap::new());
        let is_further = |index| match keep(index).then(|| self.find_offer(index)).flatten() {
            Some(GroupedItem { group: Some(group), .. }) => {
                !taken.contains(&group)
                    && *first_items.borrow_mut().entry(group).or_insert(index) == index
            }
            Some(GroupedItem { index, group: None }) => !offered.contains(&index),
            None => false,
        };
        let further =
            source.find_candidates(wanted - offers.len(), &ItemFilter::new(&is_further))?;
        offers.extend(self.keep_first_offers(further, &mut taken));
        Ok(offers)
    }

    fn keep_first_offers(
        &self,
        mut found: Vec<(ItemIndex, SourceScore)>,
        taken: &mut BTreeSet<u64>,
    ) -> Vec<(ItemIndex, SourceScore)> {
        found.retain_mut(|(index, _)| {
            let Some(offer) = self.find_offer(*index) else { return false };
            *index = offer.index;
            offer.group.is_none_or(|group| taken.insert(group))
        });
        found
    }

    /// Returns a check that accepts the first offered item of each group, except the groups of `slate`.
    pub(super) fn admit_once(
        &self,
        slate: &[ItemIndex],
    ) -> impl FnMut(ItemIndex) -> bool + use<'_, 'a> {
        let mut taken: BTreeSet<_> =
            slate.iter().filter_map(|index| self.grouping.find_group(*index)).collect();
        move |index| {
            let offer = self.find_offer(index).filter(|offer| offer.index == index);
            offer.is_some_and(|offer| offer.group.is_none_or(|group| taken.insert(group)))
        }
    }

    /// Returns whether two of these offered items are of one group. Two sources may have brought different copies.
    pub(super) fn has_copies(&self, indices: &[ItemIndex]) -> bool {
        !indices.iter().copied().all(self.admit_once(&[]))
    }
}
