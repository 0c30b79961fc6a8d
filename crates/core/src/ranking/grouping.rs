//! Groups of items of which a slate has only one, such as the episodes of a series or the copies of a song.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{CandidateSource, PinnedRow, RowFilter, RowId, SourceError, SourceScore};

/// The groups of one request.
pub trait RowGrouping {
    /// Returns the row that is offered for this one, such as the episode that is due. An offered row stands for itself.
    fn find_offer(&self, row: RowId) -> Option<RowId>;

    /// Returns the group of an offered row, if it has one.
    fn find_group(&self, row: RowId) -> Option<u64>;
}

/// A grouping, with the filters and pins of one slate.
pub(super) struct SlateGroups<'a> {
    grouping: &'a dyn RowGrouping,
    keep: &'a dyn Fn(RowId) -> bool,
    pinned: BTreeSet<u64>,
}

/// An offered row with its group.
struct GroupedRow {
    row: RowId,
    group: Option<u64>,
}

impl<'a> SlateGroups<'a> {
    pub(super) fn new(
        grouping: &'a dyn RowGrouping,
        pins: &[PinnedRow],
        keep: &'a dyn Fn(RowId) -> bool,
    ) -> Self {
        let pins = pins.iter().filter(|pin| keep(pin.row));
        Self {
            grouping,
            keep,
            pinned: pins.filter_map(|pin| grouping.find_group(pin.row)).collect(),
        }
    }

    fn find_offer(&self, row: RowId) -> Option<GroupedRow> {
        let row = self.grouping.find_offer(row).filter(|offer| (self.keep)(*offer))?;
        let group = self.grouping.find_group(row);
        group.is_none_or(|group| !self.pinned.contains(&group)).then_some(GroupedRow { row, group })
    }

    /// Turns the rows that a source has found into offers. Each group gets the score of its best row.
    ///
    /// One large group can fill a search. The source then searches again, for one row of each further group.
    pub(super) fn offer_candidates(
        &self,
        source: &dyn CandidateSource,
        found: Vec<(RowId, SourceScore)>,
        wanted: usize,
        keep: &dyn Fn(RowId) -> bool,
    ) -> Result<Vec<(RowId, SourceScore)>, SourceError> {
        let is_cut = found.len() >= wanted;
        let mut taken = BTreeSet::new();
        let mut offers = self.keep_first_offers(found, &mut taken);
        // A minor source brings only one row more than a slate, so each missing one counts.
        if !is_cut || offers.len() >= wanted {
            return Ok(offers);
        }
        let offered: BTreeSet<_> = offers.iter().map(|(row, _)| *row).collect();
        let first_rows = RefCell::new(BTreeMap::new());
        let is_further = |row| match keep(row).then(|| self.find_offer(row)).flatten() {
            Some(GroupedRow { group: Some(group), .. }) => {
                !taken.contains(&group)
                    && *first_rows.borrow_mut().entry(group).or_insert(row) == row
            }
            Some(GroupedRow { row, group: None }) => !offered.contains(&row),
            None => false,
        };
        let further =
            source.find_candidates(wanted - offers.len(), &RowFilter::new(&is_further))?;
        offers.extend(self.keep_first_offers(further, &mut taken));
        Ok(offers)
    }

    fn keep_first_offers(
        &self,
        mut found: Vec<(RowId, SourceScore)>,
        taken: &mut BTreeSet<u64>,
    ) -> Vec<(RowId, SourceScore)> {
        found.retain_mut(|(row, _)| {
            let Some(offer) = self.find_offer(*row) else { return false };
            *row = offer.row;
            offer.group.is_none_or(|group| taken.insert(group))
        });
        found
    }

    /// Returns a check that accepts the first offered row of each group, except the groups of `slate`.
    pub(super) fn admit_once(&self, slate: &[RowId]) -> impl FnMut(RowId) -> bool + use<'_, 'a> {
        let mut taken: BTreeSet<_> =
            slate.iter().filter_map(|row| self.grouping.find_group(*row)).collect();
        move |row| {
            let offer = self.find_offer(row).filter(|offer| offer.row == row);
            offer.is_some_and(|offer| offer.group.is_none_or(|group| taken.insert(group)))
        }
    }

    /// Returns whether two of these offered rows are of one group. Two sources may have brought different copies.
    pub(super) fn has_copies(&self, rows: &[RowId]) -> bool {
        !rows.iter().copied().all(self.admit_once(&[]))
    }
}
