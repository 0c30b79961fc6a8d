//! Revenue. An amount can identify an order, so it shows only over `k_min` buyers, and only once it has stopped growing.

use std::collections::BTreeMap;

use super::floor::{FlooredCell, NamedCells, add_arms, fold_small_cells, keep_names};
use super::{BUCKETS, CensusPeriod, PeopleSketch, day_to_month};
use crate::rng::CounterRng;

/// Amounts are kept in thousandths, which add up exactly.
const PARTS_PER_UNIT: f64 = 1000.0;
/// The first names of a cell, which tell its row: the purpose and the row's own name.
const ROW_NAMES: usize = 2;

/// The revenue of one cell in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RevenueTally {
    /// The thousandths in each bucket. Outside experiments there is one bucket.
    pub amounts: Vec<u64>,
    /// The number of purchases.
    pub purchases: u64,
    /// The buyers. Each has the same bit on all days of a month.
    pub buyers: PeopleSketch,
}

fn to_thousandths(amount: f64) -> u64 {
    (amount * PARTS_PER_UNIT).round() as u64
}

impl RevenueTally {
    fn add_amount(&mut self, bucket: usize, thousandths: u64) {
        self.amounts.resize(self.amounts.len().max(bucket % BUCKETS + 1), 0);
        if let Some(own) = self.amounts.get_mut(bucket % BUCKETS) {
            *own = own.saturating_add(thousandths);
        }
    }

    /// Adds a purchase that the buyer with this hash made on `day`.
    pub fn add_purchase(&mut self, bucket: usize, amount: f64, buyer: u32, day: u32) {
        let month = CounterRng::new((*day_to_month(day).start()).into());
        self.buyers.add_person(month.draw_u64(buyer.into()));
        self.purchases += 1;
        self.add_amount(bucket, to_thousandths(amount));
    }

    /// Takes a purchase back.
    pub fn refund_purchase(&mut self, bucket: usize, amount: f64) {
        if let Some(own) = self.amounts.get_mut(bucket % BUCKETS) {
            *own = own.saturating_sub(to_thousandths(amount));
            self.purchases = self.purchases.saturating_sub(1);
        }
    }

    /// Returns the amount of all buckets.
    pub fn sum_amounts(&self) -> f64 {
        self.amounts.iter().map(|amount| *amount as f64).sum::<f64>() / PARTS_PER_UNIT
    }
}

impl FlooredCell for RevenueTally {
    fn people(&self) -> &PeopleSketch {
        &self.buyers
    }

    fn add_cell(&mut self, other: &Self) {
        (0..).zip(&other.amounts).for_each(|(bucket, amount)| self.add_amount(bucket, *amount));
        self.purchases += other.purchases;
        self.buyers.add_people(&other.buyers);
    }
}

/// The revenue cells of one period in one currency.
pub type RevenueCells<const NAMES: usize, const ARMS: usize> =
    NamedCells<RevenueTally, NAMES, ARMS>;

/// Folds small cells. A row gives up its finer names before it gives up a part of its amount, so its sum stays whole.
fn fold_by_row<const NAMES: usize, const ARMS: usize>(
    cells: RevenueCells<NAMES, ARMS>,
    k_min: u32,
) -> RevenueCells<NAMES, ARMS> {
    let mut rows = BTreeMap::<_, RevenueCells<NAMES, ARMS>>::new();
    for (names, arms) in cells {
        rows.entry(keep_names(names.clone(), ROW_NAMES)).or_default().insert(names, arms);
    }
    let mut joined = RevenueCells::new();
    for (row, cells) in rows {
        let (_, has_rest) = fold_small_cells(cells.clone(), k_min);
        for (names, arms) in cells {
            add_arms(&mut joined, if has_rest { row.clone() } else { names }, &arms);
        }
    }
    fold_small_cells(joined, k_min).0
}

/// Returns the cells that may be shown: those of each day before `today`, and for each month that has ended, those of
/// its days that were too thin.
pub fn release_revenue<const NAMES: usize, const ARMS: usize>(
    days: BTreeMap<u32, RevenueCells<NAMES, ARMS>>,
    today: u32,
    k_min: u32,
) -> Vec<(CensusPeriod, RevenueCells<NAMES, ARMS>)> {
    let mut released = Vec::new();
    let mut months = BTreeMap::<_, RevenueCells<NAMES, ARMS>>::new();
    for (day, cells) in days.into_iter().filter(|(day, _)| *day < today) {
        let shown = fold_by_row(cells.clone(), k_min);
        let month = day_to_month(day);
        if *month.end() < today {
            for (names, arms) in cells {
                if !(0..=NAMES).any(|kept| shown.contains_key(&keep_names(names.clone(), kept))) {
                    add_arms(months.entry(*month.start()).or_default(), names, &arms);
                }
            }
        }
        released.push((CensusPeriod::Day(day), shown));
    }
    let fold = |(first, cells)| (CensusPeriod::Month(first), fold_by_row(cells, k_min));
    released.extend(months.into_iter().map(fold));
    released.retain(|(_, cells)| !cells.is_empty());
    released
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// The 1st of January 2027.
    const FIRST: u32 = 20_819;

    /// Each buyer pays 10 on a day of January. Returns the amounts that show on the day `today` of that year.
    fn release(days: &[(u32, Range<u32>)], today: u32) -> Vec<f64> {
        let to_cells = |(day, buyers): &(u32, Range<u32>)| {
            let mut tally = RevenueTally::default();
            buyers.clone().for_each(|buyer| tally.add_purchase(0, 10.0, buyer, FIRST + day));
            (FIRST + day, BTreeMap::from([(["similar".to_owned()], [tally])]))
        };
        let released = release_revenue(days.iter().map(to_cells).collect(), FIRST + today, 20);
        let cells = released.into_iter().flat_map(|(_, cells)| cells.into_values());
        cells.map(|[tally]| tally.sum_amounts()).collect()
    }

    #[test]
    fn a_day_shows_once_it_has_ended_and_thin_days_show_as_their_month() {
        let days = [(0, 0..30), (1, 30..45), (2, 45..60)];
        assert_eq!(release(&days, 0), [0.0; 0]);
        assert_eq!(release(&days, 30), [300.0]);
        assert_eq!(release(&days, 31), [300.0, 300.0]);
    }

    #[test]
    fn a_row_keeps_the_amounts_of_its_small_places() {
        let cell = |place: &str, buyers: Range<u32>| {
            let mut tally = RevenueTally::default();
            buyers.for_each(|buyer| tally.add_purchase(0, 10.0, buyer, FIRST));
            (["feed", "cart", place].map(str::to_owned), [tally])
        };
        let shown = fold_by_row([cell("DE", 0..30), cell("FR", 30..33)].into(), 20);
        let shown = shown.iter().map(|(names, [tally])| (names.join(" "), tally.sum_amounts()));
        assert_eq!(Vec::from_iter(shown), [("feed cart (other)".to_owned(), 330.0)]);
    }

    #[test]
    fn two_people_who_buy_every_day_are_no_crowd() {
        assert_eq!(release(&Vec::from_iter((0..31).map(|day| (day, 0..2))), 40), [0.0; 0]);
    }
}
