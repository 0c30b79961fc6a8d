//! Pins: items that the operator puts at fixed places of a slate. Filters and the packs' minimums beat them.

use std::collections::{BTreeMap, BTreeSet};

use super::{ItemLookup, RankingRequest, RowId, SourceScore, UnmetConstraint};

/// An item with its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PinnedRow {
    /// The item.
    pub row: RowId,
    /// The place, from 0. Of two pins with one place, the earlier gets it.
    pub place: usize,
}

impl PinnedRow {
    /// The name of pins among sources and weights.
    pub const NAME: &'static str = "pin";

    /// Returns the score entry that marks an item as pinned. It adds nothing to the item's score.
    pub(super) fn source_score() -> SourceScore {
        SourceScore { source: Self::NAME, signal: None, score: 0.0, explanation_item: None }
    }
}

/// Returns the rows whose pins stand on a later page, in the order of their places. They must not come earlier.
pub(super) fn list_later_pins(
    request: &RankingRequest,
    keep: &dyn Fn(RowId) -> bool,
) -> Vec<RowId> {
    let mut pins = request.pins.clone();
    pins.sort_by_key(|pin| pin.place);
    let mut seen = BTreeSet::new();
    pins.retain(|pin| seen.insert(pin.row) && pin.place >= request.limit && keep(pin.row));
    pins.into_iter().map(|pin| pin.row).collect()
}

/// Ends a list that is too short to reach its later pins with them. Returns those that found room.
pub(super) fn append_later_pins(pins: &[RowId], limit: usize, rows: &mut Vec<RowId>) -> Vec<RowId> {
    let appended: Vec<_> = pins.iter().copied().take(limit.saturating_sub(rows.len())).collect();
    rows.extend(&appended);
    appended
}

/// Puts the pins that `keep` accepts into a slate, and returns their rows.
pub(super) fn place_pins(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    keep: &dyn Fn(RowId) -> bool,
    rows: &mut Vec<RowId>,
) -> Vec<RowId> {
    let mut pins = request.pins.clone();
    pins.retain(|pin| pin.place < request.limit && keep(pin.row));
    pins.sort_by_key(|pin| pin.place);
    let mut placed: Vec<PinnedRow> = Vec::new();
    for pin in pins {
        let is_placed = |row: &RowId| placed.iter().any(|earlier| earlier.row == *row);
        if !is_placed(&pin.row) && admit_row(request, catalog, pin.row, is_placed, rows) {
            placed.push(pin);
        }
    }
    rows.retain(|row| placed.iter().all(|pin| pin.row != *row));
    let mut free = 0;
    for pin in &placed {
        let place = pin.place.max(free).min(rows.len());
        rows.insert(place, pin.row);
        free = place + 1;
    }
    placed.into_iter().map(|pin| pin.row).collect()
}

/// Makes `row` a member of the slate. In a full slate it replaces the last item that the minimums can spare.
fn admit_row(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    row: RowId,
    is_placed: impl Fn(&RowId) -> bool,
    rows: &mut Vec<RowId>,
) -> bool {
    if rows.contains(&row) {
        return true;
    }
    let before = list_gaps(request, catalog, rows);
    // `None` stands for a free place, where the row replaces no item.
    let free_place = (rows.len() < request.limit).then_some(None);
    let unpinned = rows.iter().rev().filter(|other| !is_placed(other)).copied().map(Some);
    for spare in free_place.into_iter().chain(unpinned) {
        let kept = rows.iter().copied().filter(|other| Some(*other) != spare);
        let tried: Vec<RowId> = kept.chain([row]).collect();
        let gaps = list_gaps(request, catalog, &tried);
        if gaps.iter().all(|(minimum, gap)| before.get(minimum).is_some_and(|old| gap <= old)) {
            *rows = tried;
            return true;
        }
    }
    false
}

/// Returns how far a slate is below each minimum that it misses. The key is a quota's place, or `None` for diversity.
fn list_gaps(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    rows: &[RowId],
) -> BTreeMap<Option<Box<str>>, f32> {
    let unmet = request.constraints.find_unmet(catalog, rows).into_iter();
    unmet
        .map(|unmet| match unmet {
            UnmetConstraint::Diversity { wanted, reached } => (None, wanted - reached),
            UnmetConstraint::Origin { place, wanted, reached } => (Some(place), wanted - reached),
        })
        .collect()
}
