//! The sums of one item's pairs. Item after item uses them, so pairs below the floor take no memory.

/// The sums of one item's pairs, by the other item.
pub struct PartnerSums<T> {
    sums: Vec<Option<T>>,
    /// The items that have a sum.
    partners: Vec<u32>,
}

impl<T: Clone + Default> PartnerSums<T> {
    /// Creates the sums for a catalog of this size.
    pub fn new(item_count: usize) -> Self {
        Self { sums: vec![None; item_count], partners: Vec::new() }
    }

    /// Returns the sum of a partner. `None` for one outside the catalog.
    pub fn open_sum(&mut self, partner: u32) -> Option<&mut T> {
        Some(self.sums.get_mut(partner as usize)?.get_or_insert_with(|| {
            self.partners.push(partner);
            T::default()
        }))
    }

    /// Takes out each partner with its sum, by ascending number.
    pub fn take_sums(&mut self) -> impl Iterator<Item = (u32, T)> {
        let Self { sums, partners } = self;
        partners.sort_unstable();
        partners
            .drain(..)
            .filter_map(|partner| Some((partner, sums.get_mut(partner as usize)?.take()?)))
    }
}
