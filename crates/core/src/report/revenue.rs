//! The revenue of a cell.

use super::BUCKETS;

/// Amounts are kept in thousandths, which add up exactly.
const PARTS_PER_UNIT: f64 = 1000.0;

/// The revenue of one cell in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RevenueTally {
    /// The thousandths in each bucket. Outside experiments there is one bucket.
    pub amounts: Vec<u64>,
    /// The number of purchases.
    pub purchases: u64,
}

fn to_thousandths(amount: f64) -> u64 {
    (amount * PARTS_PER_UNIT).round() as u64
}

impl RevenueTally {
    #[expect(clippy::indexing_slicing, reason = "the amounts grow to hold this bucket")]
    fn add_amount(&mut self, bucket: usize, thousandths: u64) {
        let bucket = bucket % BUCKETS;
        self.amounts.resize(self.amounts.len().max(bucket + 1), 0);
        self.amounts[bucket] = self.amounts[bucket].saturating_add(thousandths);
    }

    /// Adds a purchase.
    pub fn add_purchase(&mut self, bucket: usize, amount: f64) {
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

    /// Adds the revenue of another cell.
    pub fn add_tally(&mut self, other: &Self) {
        for (bucket, amount) in (0..).zip(&other.amounts) {
            self.add_amount(bucket, *amount);
        }
        self.purchases += other.purchases;
    }
}
