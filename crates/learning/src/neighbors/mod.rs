//! The storage of lists: for each item its neighbors, each with a weight and the number of users behind it.

pub(crate) mod scores;

use std::ops::Range;

/// The bytes of a list's length, and of an entry: item, weight and users.
const LENGTH_BYTES: usize = 4;
const ENTRY_BYTES: usize = 10;

/// One entry of a list.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Neighbor {
    pub(crate) item: u32,
    pub(crate) weight: f32,
    /// The number of users who took both items.
    pub(crate) users: u32,
}

/// Keeps the `most` heaviest neighbors, heaviest first. Of two equal ones, the lower number wins.
pub(crate) fn keep_heaviest(list: &mut Vec<Neighbor>, most: usize) {
    let heavier =
        |a: &Neighbor, b: &Neighbor| b.weight.total_cmp(&a.weight).then(a.item.cmp(&b.item));
    if list.len() > most {
        list.select_nth_unstable_by(most, heavier);
        list.truncate(most);
    }
    list.sort_unstable_by(heavier);
}

/// The neighbors of every item, heaviest first.
#[derive(Clone, Default, PartialEq)]
pub struct ItemNeighbors {
    /// The end of each item's list in the entries.
    ends: Vec<usize>,
    entries: Vec<(u32, f32)>,
    /// The users behind each entry, as far as 16 bits count.
    users: Vec<u16>,
    /// The sum over all entries of the first weight in their list.
    first_weight_sum: f64,
}

impl std::fmt::Debug for ItemNeighbors {
    /// Shows sizes alone, since the lists must stay in their domain.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ItemNeighbors")
            .field("items", &self.ends.len())
            .field("entries", &self.entries.len())
            .finish()
    }
}

#[expect(clippy::indexing_slicing, reason = "the ends ascend, up to the number of entries")]
impl ItemNeighbors {
    /// Adds the list of the next item.
    pub(crate) fn push_list(&mut self, list: &[Neighbor]) {
        self.entries.extend(list.iter().map(|neighbor| (neighbor.item, neighbor.weight)));
        self.users.extend(list.iter().map(|found| u16::try_from(found.users).unwrap_or(u16::MAX)));
        self.end_list();
    }

    fn end_list(&mut self) {
        let list = &self.entries[self.ends.last().copied().unwrap_or_default()..];
        if let Some((_, first)) = list.first() {
            self.first_weight_sum += f64::from(*first) * list.len() as f64;
        }
        self.ends.push(self.entries.len());
    }

    /// Returns the usual weight of a list's best neighbor. Long lists count more, since more users take their items.
    pub fn mean_first_weight(&self) -> f32 {
        (self.first_weight_sum / self.entries.len().max(1) as f64) as f32
    }

    /// Creates the lists of all items. Each keeps its `most` heaviest neighbors.
    pub(crate) fn from_lists(lists: Vec<Vec<Neighbor>>, most: usize) -> Self {
        let mut all = Self::default();
        for mut list in lists {
            keep_heaviest(&mut list, most);
            all.push_list(&list);
        }
        all
    }

    /// Returns the same weights from the neighbor's side: each item gets the items whose lists name it. A list then
    /// keeps what is nearest to each recommendable item, not to each item taken.
    pub(crate) fn reversed(&self) -> Self {
        let mut lists = vec![Vec::new(); self.item_count()];
        for item in 0..self.item_count() as u32 {
            for neighbor in self.list_entries(item) {
                if let Some(list) = lists.get_mut(neighbor.item as usize) {
                    list.push(Neighbor { item, ..neighbor });
                }
            }
        }
        Self::from_lists(lists, usize::MAX)
    }

    /// Returns the number of items in the catalog.
    pub(crate) fn item_count(&self) -> usize {
        self.ends.len()
    }

    /// Returns the number of pairs, if each stands in the lists of both its items.
    pub fn count_pairs(&self) -> usize {
        self.entries.len().div_ceil(2)
    }

    fn range_of(&self, item: u32) -> Range<usize> {
        let start = (item as usize).checked_sub(1).and_then(|before| self.ends.get(before));
        self.ends.get(item as usize).map_or(0..0, |end| start.copied().unwrap_or_default()..*end)
    }

    /// Returns the neighbors of an item with their weights, heaviest first. An item outside the catalog has none.
    pub fn neighbors_of(&self, item: u32) -> &[(u32, f32)] {
        &self.entries[self.range_of(item)]
    }

    /// Returns the neighbors that at least `users_min` users took together with the item.
    pub fn supported_neighbors(
        &self,
        item: u32,
        users_min: u32,
    ) -> impl Iterator<Item = (u32, f32)> {
        let supported = self.list_entries(item).filter(move |found| found.users >= users_min);
        supported.map(|neighbor| (neighbor.item, neighbor.weight))
    }

    pub(crate) fn list_entries(&self, item: u32) -> impl Iterator<Item = Neighbor> {
        let users = &self.users[self.range_of(item)];
        let entries = self.neighbors_of(item).iter().zip(users);
        entries.map(|(&(item, weight), &users)| Neighbor { item, weight, users: users.into() })
    }

    /// Encodes the lists for another node of the domain: each list's length, and then its entries, little-endian.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes =
            Vec::with_capacity(LENGTH_BYTES * self.ends.len() + ENTRY_BYTES * self.entries.len());
        for item in 0..self.item_count() as u32 {
            bytes.extend((self.neighbors_of(item).len() as u32).to_le_bytes());
            for Neighbor { item, weight, users } in self.list_entries(item) {
                bytes.extend(item.to_le_bytes());
                bytes.extend(weight.to_le_bytes());
                bytes.extend((users as u16).to_le_bytes());
            }
        }
        bytes
    }

    /// Decodes what [`ItemNeighbors::to_bytes`] wrote. Returns `None` if the bytes end early.
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let mut lists = Self::default();
        while !bytes.is_empty() {
            let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
            let length = (u32::from_le_bytes(*length) as usize).checked_mul(ENTRY_BYTES)?;
            let (list, rest) = rest.split_at_checked(length)?;
            for &[a, b, c, d, e, f, g, h, i, j] in list.as_chunks::<ENTRY_BYTES>().0 {
                lists
                    .entries
                    .push((u32::from_le_bytes([a, b, c, d]), f32::from_le_bytes([e, f, g, h])));
                lists.users.push(u16::from_le_bytes([i, j]));
            }
            lists.end_list();
            bytes = rest;
        }
        Some(lists)
    }
}

/// The sums of one item's pairs, for `N` lists at once. It is used for item after item.
pub(crate) struct PairSums<const N: usize> {
    sums: Vec<(u32, [f32; N])>,
    touched: Vec<u32>,
}

impl<const N: usize> PairSums<N> {
    pub(crate) fn new(items: usize) -> Self {
        Self { sums: vec![(0, [0.0; N]); items], touched: Vec::new() }
    }

    /// Counts one more user who took `other` too.
    #[inline]
    pub(crate) fn add_user(&mut self, other: u32, weights: [f32; N]) {
        let Some((users, sums)) = self.sums.get_mut(other as usize) else { return };
        if *users == 0 {
            self.touched.push(other);
        }
        *users += 1;
        for (sum, weight) in sums.iter_mut().zip(weights) {
            *sum += weight;
        }
    }

    /// Returns the pairs of `item` with at least `users_min` users, and starts afresh.
    #[expect(clippy::indexing_slicing, reason = "only items with a sum are touched")]
    pub(crate) fn take_lists(&mut self, item: u32, users_min: u32) -> [Vec<Neighbor>; N] {
        let mut lists = [const { Vec::new() }; N];
        for other in self.touched.drain(..) {
            let sum = &mut self.sums[other as usize];
            let (users, weights) = std::mem::replace(sum, (0, [0.0; N]));
            if users >= users_min && other != item {
                for (list, weight) in lists.iter_mut().zip(weights).filter(|(_, sum)| *sum > 0.0) {
                    list.push(Neighbor { item: other, weight, users });
                }
            }
        }
        lists
    }
}
