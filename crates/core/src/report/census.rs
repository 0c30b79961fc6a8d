//! The cells of the regulator's report, and the floor under them.
//!
//! The cells of a day part its lists. A cell is released whole or not at all, and each figure is a sum of released cells.
//! So no difference of two figures shows a withheld cell.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::{ListMeasure, MeanEstimate, PeopleSketch};
use crate::ids::UnixMillis;
use crate::time::DAY_MS;

/// The hashes that an [`ItemSketch`] keeps. Its error is one over the root of this, 6 %.
const KEPT_HASHES: usize = 256;

/// The number of different items, from their smallest hashes. It is exact below 256 items.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ItemSketch(pub BTreeSet<u32>);

impl ItemSketch {
    /// Adds the item with this hash.
    pub fn add_item(&mut self, hash: u32) {
        if self.0.len() < KEPT_HASHES {
            self.0.insert(hash);
        } else if self.0.last() > Some(&hash) && self.0.insert(hash) {
            self.0.pop_last();
        }
    }

    /// Estimates the number of items.
    pub fn count_items(&self) -> f64 {
        match self.0.last() {
            Some(last) if self.0.len() >= KEPT_HASHES => {
                (self.0.len() - 1) as f64 * f64::from(u32::MAX) / f64::from(*last)
            }
            _ => self.0.len() as f64,
        }
    }
}

/// Some lists, or some answers of users.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CensusCell {
    /// Their number.
    pub count: u64,
    /// The people behind them.
    pub people: PeopleSketch,
    /// The lists' values, in the order of [`ListMeasure::ALL`].
    pub values: [MeanEstimate; ListMeasure::ALL.len()],
    /// The lists' items.
    pub items: ItemSketch,
    /// The floor at the time of counting.
    pub k_min: Option<u32>,
}

impl CensusCell {
    /// Adds another cell.
    pub fn add_cell(&mut self, other: &Self) {
        self.count += other.count;
        self.k_min = self.k_min.max(other.k_min);
        self.people.add_people(&other.people);
        for (own, more) in self.values.iter_mut().zip(&other.values) {
            own.add_all(more);
        }
        for hash in &other.items.0 {
            self.items.add_item(*hash);
        }
    }
}

/// The time that a released cell covers. Days count from 1970-01-01.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CensusPeriod {
    /// One day.
    Day(u32),
    /// The days of a month on which the cell was too small. It holds the month's first day.
    Month(u32),
}

/// Returns the days of a day's month.
pub fn day_to_month(day: u32) -> RangeInclusive<u32> {
    let date = UnixMillis(i64::from(day) * DAY_MS).utc_date().unwrap_or_default();
    let first = day - (u32::from(date.day().unsigned_abs()) - 1);
    first..=first.saturating_add(u32::from(date.days_in_month().unsigned_abs()) - 1)
}

/// Releases the cells of at least `k_min` people. `days` must all be closed. The smaller cells of one label join in their
/// month, if `days` has all of that month.
///
/// A cell's own floor says whether it joins. Otherwise a new `k_min` would move a day into its month or out of it, and
/// the two sums of that month would give away the rest.
pub fn release_cells<L: Ord>(
    cells: impl IntoIterator<Item = (u32, L, CensusCell)>,
    days: &RangeInclusive<u32>,
    k_min: u32,
) -> BTreeMap<(CensusPeriod, L), CensusCell> {
    let mut released = BTreeMap::<_, CensusCell>::new();
    for (day, label, cell) in cells.into_iter().filter(|(day, ..)| days.contains(day)) {
        let (first, last) = day_to_month(day).into_inner();
        if cell.people.count_people() >= cell.k_min.unwrap_or(k_min) {
            released.insert((CensusPeriod::Day(day), label), cell);
        } else if days.contains(&first) && days.contains(&last) {
            released.entry((CensusPeriod::Month(first), label)).or_default().add_cell(&cell);
        }
    }
    released.retain(|_, cell| Some(cell.people.count_people()) >= cell.k_min.max(Some(k_min)));
    released
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::CounterRng;

    fn cell_of(people: std::ops::Range<u64>) -> CensusCell {
        let mut cell = CensusCell { count: people.end - people.start, ..CensusCell::default() };
        for person in people {
            cell.people.add_person(person);
        }
        cell
    }

    /// January 1970. Each day has 30 people who consent, one more who refuses, and always the same child.
    fn count_released(days: RangeInclusive<u32>) -> BTreeMap<&'static str, u64> {
        let cells = (0..31).flat_map(|day| {
            let refuser = 100 + u64::from(day);
            [("granted", 0..30), ("refused", refuser..refuser + 1), ("child", 200..201)]
                .map(|(label, people)| (day, label, cell_of(people)))
        });
        let mut sums = BTreeMap::new();
        for ((_, label), cell) in release_cells(cells, &days, 20) {
            *sums.entry(label).or_default() += cell.count;
        }
        sums
    }

    #[test]
    fn thin_days_join_in_their_whole_month_and_one_person_never_shows() {
        assert_eq!(count_released(0..=30), [("granted", 930), ("refused", 31)].into());
        // With 30 refusers here, the two reports would give away the last day's.
        assert_eq!(count_released(0..=29), [("granted", 900)].into());
        assert_eq!(day_to_month(40), 31..=58);
    }

    #[test]
    fn a_new_floor_withholds_cells_and_changes_none() {
        // One day has 25 people, two have 10 others each, and the last has one.
        let release = |k_min| {
            let cells = (0..)
                .zip([0..25, 30..40, 40..50, 50..51])
                .map(|(day, people)| (day, (), CensusCell { k_min: Some(20), ..cell_of(people) }));
            release_cells(cells, &(0..=30), k_min)
                .values()
                .map(|cell| cell.count)
                .collect::<Vec<_>>()
        };
        assert_eq!([5, 20, 22, 30].map(release), [vec![25, 21], vec![25, 21], vec![25], vec![]]);
    }

    #[test]
    fn few_items_are_counted_and_many_are_estimated() {
        for (items, error_max) in [(200, 0.0), (50_000, 0.15)] {
            let mut sketch = ItemSketch::default();
            let hashes = (0..2 * items).map(|item| CounterRng::new(1).draw_u64(item % items));
            for hash in hashes {
                sketch.add_item(hash as u32);
            }
            assert!((sketch.count_items() / items as f64 - 1.0).abs() <= error_max);
        }
    }
}
