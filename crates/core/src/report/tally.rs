//! The figures of one cell.

use std::collections::BTreeMap;

use super::RevenueTally;

/// The number of buckets into which an arm's users fall at random. The spread between buckets gives the variance, so
/// nothing is stored about a single user.
pub const BUCKETS: usize = 32;

/// A thing that the report counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TallyKind {
    /// A list was served.
    List,
    /// An item of it was seen.
    Impression,
    /// An item of it was opened.
    Click,
    /// An item of it was bought.
    Purchase,
    /// An item of it was played.
    Play,
    /// An item of it was played to its end.
    Finished,
    /// The public value of an experiment's list was measured.
    MeasuredList,
    /// The diversity of those lists, in hundredths.
    Diversity,
    /// Their attention for small creators, in hundredths.
    SmallCreators,
}

/// One number for each [`TallyKind`], in their order.
pub type TallyCounts = [u64; TallyKind::SmallCreators as usize + 1];

impl TallyKind {
    /// The number of kinds that releases before 0.6 know.
    pub const FIRST_KINDS: usize = Self::Play as usize;

    /// Returns the number of this kind.
    #[expect(clippy::indexing_slicing, reason = "there is a count for each kind")]
    pub fn pick_count(self, counts: &TallyCounts) -> u64 {
        counts[self as usize]
    }

    /// Returns the counts with `count` of this kind, and nothing else.
    pub fn to_counts(self, count: u64) -> TallyCounts {
        std::array::from_fn(|at| if at == self as usize { count } else { 0 })
    }
}

/// A lower bound of the number of different people. Each sets one of 1024 bits, so a thousandth of everybody shares it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PeopleSketch(pub [u64; 16]);

impl PeopleSketch {
    /// Adds the person with this hash.
    #[expect(clippy::indexing_slicing, reason = "the index is below 16")]
    pub fn add_person(&mut self, hash: u64) {
        self.0[(hash / 64 % 16) as usize] |= 1 << (hash % 64);
    }

    /// Adds the people of another sketch.
    pub fn add_people(&mut self, other: &Self) {
        for (own, word) in self.0.iter_mut().zip(other.0) {
            *own |= word;
        }
    }

    /// Returns a number that is never above that of the people.
    pub fn count_people(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }
}

/// The figures and the people of one cell.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tally {
    /// The counts of each bucket. Outside experiments there is one bucket.
    pub buckets: Vec<TallyCounts>,
    /// The people who got a list.
    pub people: PeopleSketch,
    /// The revenue by currency.
    pub revenue: BTreeMap<String, RevenueTally>,
}

impl Tally {
    /// Adds counts to a bucket.
    #[expect(clippy::indexing_slicing, reason = "the buckets grow to hold this one")]
    pub fn add_counts(&mut self, bucket: usize, counts: &TallyCounts) {
        let bucket = bucket % BUCKETS;
        self.buckets.resize(self.buckets.len().max(bucket + 1), TallyCounts::default());
        for (own, count) in self.buckets[bucket].iter_mut().zip(counts) {
            *own = own.saturating_add(*count);
        }
    }

    /// Adds the figures and the people of another tally.
    pub fn add_tally(&mut self, other: &Self) {
        for (bucket, counts) in other.buckets.iter().enumerate() {
            self.add_counts(bucket, counts);
        }
        self.people.add_people(&other.people);
        for (currency, revenue) in &other.revenue {
            self.add_revenue(currency, revenue);
        }
    }

    /// Adds revenue in one currency.
    pub fn add_revenue(&mut self, currency: &str, revenue: &RevenueTally) {
        self.revenue.entry(currency.to_owned()).or_default().add_tally(revenue);
    }

    /// Returns the mean of a measure over the measured lists, in whole hundredths.
    pub fn find_mean(&self, measure: TallyKind) -> Option<f64> {
        let lists = self.sum_kind(TallyKind::MeasuredList);
        (lists > 0).then(|| (self.sum_kind(measure) as f64 / lists as f64).round() / 100.0)
    }

    /// Returns the number of one kind in all buckets.
    pub fn sum_kind(&self, kind: TallyKind) -> u64 {
        self.buckets.iter().map(|counts| kind.pick_count(counts)).sum()
    }
}
