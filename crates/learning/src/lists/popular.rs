//! The popularity of all items that reach the floor. Any filter finds its best sellers here.

/// The released count of one item.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PopularItem {
    pub item: u32,
    /// The number of users who are proven to be different. It is rounded down below `k_min`.
    pub users: u32,
    /// The number of users, faded by the age of their events.
    pub weight: f64,
    /// The part of `weight` that the domain's counters lack. Their newer sums get it added.
    pub added_weight: f64,
    /// The mean share of its plays. `None` below `k_min`, and if no play of it is unfinished.
    pub played_share: Option<f32>,
}

/// The popular items of a domain.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PopularList {
    ranked: Vec<PopularItem>,
    /// The position of each item in `ranked`.
    places: Vec<Option<u32>>,
    /// The mean of the items' played shares, if any has one.
    usual_share: Option<f32>,
}

impl PopularList {
    /// Sorts the items, the heaviest first. Equal ones keep their sequence.
    #[expect(clippy::indexing_slicing, reason = "`places` reaches up to the highest number")]
    pub fn new(mut ranked: Vec<PopularItem>) -> Self {
        ranked.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        let item_count = ranked.iter().map(|own| own.item as usize + 1).max().unwrap_or(0);
        let mut places = vec![None; item_count];
        for (place, own) in (0..).zip(&ranked) {
            places[own.item as usize] = Some(place);
        }
        let shares: Vec<_> = ranked.iter().filter_map(|own| own.played_share).collect();
        let usual_share =
            (!shares.is_empty()).then(|| shares.iter().sum::<f32>() / shares.len() as f32);
        Self { ranked, places, usual_share }
    }

    /// Returns whether any item has a played share.
    pub fn has_played_shares(&self) -> bool {
        self.usual_share.is_some()
    }

    /// Returns an item's played share, as a multiple of the usual one. An item without a share is a usual one.
    pub fn compare_share(&self, item: u32) -> f32 {
        let share = self.find(item).and_then(|own| own.played_share);
        share.zip(self.usual_share).map_or(1.0, |(share, usual)| share / usual)
    }

    /// Returns the items, the heaviest first.
    pub fn as_slice(&self) -> &[PopularItem] {
        &self.ranked
    }

    /// Returns the count of an item.
    pub fn find(&self, item: u32) -> Option<&PopularItem> {
        self.ranked.get((*self.places.get(item as usize)?)? as usize)
    }
}
