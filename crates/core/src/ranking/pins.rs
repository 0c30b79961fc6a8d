//! Pins: items that the operator puts at fixed places of a slate. Filters and the packs' minimums beat them.

use std::collections::{BTreeMap, BTreeSet};

use super::{ItemIndex, ItemLookup, RankingRequest, SourceScore, UnmetConstraint};

/// An item with its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PinnedItem {
    /// The item.
    pub index: ItemIndex,
    /// The place, from 0. Of two pins with one place, the earlier gets it.
    pub place: usize,
}

impl PinnedItem {
    /// The name of pins among sources and weights.
    pub const NAME: &'static str = "pin";

    /// Returns the score entry that marks an item as pinned. It adds nothing to the item's score.
    pub(super) fn source_score() -> SourceScore {
        SourceScore { source: Self::NAME, signal: None, score: 0.0, explanation_item: None }
    }
}

/// Returns the items whose pins stand on a later page, in the order of their places. They must not come earlier.
pub(super) fn list_later_pins(
    request: &RankingRequest,
    keep: &dyn Fn(ItemIndex) -> bool,
) -> Vec<ItemIndex> {
    let mut pins = request.pins.clone();
    pins.sort_by_key(|pin| pin.place);
    let mut seen = BTreeSet::new();
    pins.retain(|pin| seen.insert(pin.index) && pin.place >= request.limit && keep(pin.index));
    pins.into_iter().map(|pin| pin.index).collect()
}

/// Ends a list that is too short to reach its later pins with them. Returns those that found room.
pub(super) fn append_later_pins(
    pins: &[ItemIndex],
    limit: usize,
    indices: &mut Vec<ItemIndex>,
) -> Vec<ItemIndex> {
    let appended: Vec<_> = pins.iter().copied().take(limit.saturating_sub(indices.len())).collect();
    indices.extend(&appended);
    appended
}

/// Puts the pins that `keep` accepts into a slate, and returns their indices.
pub(super) fn place_pins(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    keep: &dyn Fn(ItemIndex) -> bool,
    indices: &mut Vec<ItemIndex>,
) -> Vec<ItemIndex> {
    let mut pins = request.pins.clone();
    pins.retain(|pin| pin.place < request.limit && keep(pin.index));
    pins.sort_by_key(|pin| pin.place);
    let mut placed: Vec<PinnedItem> = Vec::new();
    for pin in pins {
        let is_placed = |index: &ItemIndex| placed.iter().any(|earlier| earlier.index == *index);
        if !is_placed(&pin.index) && admit_item(request, catalog, pin.index, is_placed, indices) {
            placed.push(pin);
        }
    }
    indices.retain(|index| placed.iter().all(|pin| pin.index != *index));
    let mut free = 0;
    for pin in &placed {
        let place = pin.place.max(free).min(indices.len());
        indices.insert(place, pin.index);
        free = place + 1;
    }
    placed.into_iter().map(|pin| pin.index).collect()
}

/// Makes the item a member of the slate. In a full slate it replaces the last item that the minimums can spare.
fn admit_item(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    index: ItemIndex,
    is_placed: impl Fn(&ItemIndex) -> bool,
    indices: &mut Vec<ItemIndex>,
) -> bool {
    if indices.contains(&index) {
        return true;
    }
    let before = list_gaps(request, catalog, indices);
    // `None` stands for a free place, where the item replaces no other.
    let free_place = (indices.len() < request.limit).then_some(None);
    let unpinned = indices.iter().rev().filter(|other| !is_placed(other)).copied().map(Some);
    for spare in free_place.into_iter().chain(unpinned) {
        let kept = indices.iter().copied().filter(|other| Some(*other) != spare);
        let tried: Vec<ItemIndex> = kept.chain([index]).collect();
        let gaps = list_gaps(request, catalog, &tried);
        if gaps.iter().all(|(minimum, gap)| before.get(minimum).is_some_and(|old| gap <= old)) {
            *indices = tried;
            return true;
        }
    }
    false
}

/// Returns how far a slate is below each minimum that it misses. The key is a quota's place, or `None` for diversity.
fn list_gaps(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    indices: &[ItemIndex],
) -> BTreeMap<Option<Box<str>>, f32> {
    let unmet = request.constraints.find_unmet(catalog, indices).into_iter();
    unmet
        .map(|unmet| match unmet {
            UnmetConstraint::Diversity { wanted, reached } => (None, wanted - reached),
            UnmetConstraint::Origin { place, wanted, reached } => (Some(place), wanted - reached),
        })
        .collect()
}
