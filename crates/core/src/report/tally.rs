//! The figures of one cell.

use std::collections::BTreeMap;

use super::{RevenueTally, TrafficShare};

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
    /// An item of it was disliked.
    Dislike,
    /// The list carried the question whether it was useful.
    Asked,
    /// The question was answered.
    Answer,
    /// The answer was yes.
    Useful,
}

/// One number for each [`TallyKind`], in their order.
pub type TallyCounts = [u64; TallyKind::Useful as usize + 1];

impl TallyKind {
    /// The number of kinds that releases before 0.6 know.
    pub const FIRST_KINDS: usize = Self::Play as usize;
    /// The number of kinds that release 0.6 knows.
    pub const RELEASE_0_6_KINDS: usize = Self::Dislike as usize;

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

    /// Returns the numbers of the bits that are set. As hashes, they give the same sketch again.
    pub fn list_bits(&self) -> Vec<u32> {
        let mut bits = Vec::new();
        for (first, mut word) in (0..).step_by(64).zip(self.0) {
            while word != 0 {
                bits.push(first + word.trailing_zeros());
                word &= word - 1;
            }
        }
        bits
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
    /// The people who answered the question.
    pub respondents: PeopleSketch,
    /// The sums by which the arms of a test with a goal are compared.
    pub weighted: Option<Box<WeightedTally>>,
}

/// The figures of an arm whose share moves. Each is divided by the probability that the arm had for its list (inverse
/// probability weighting). Plain sums would favor the arm that happens to have more traffic on the days with more clicks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WeightedTally {
    /// The weighted counts in thousandths, and the weighted revenue. Its people are those who have reached the goal.
    pub sums: Tally,
    /// The plain counts behind these sums.
    pub counts: TallyCounts,
}

impl WeightedTally {
    /// Adds the counts of lists that an arm has got with the probability `chance`.
    pub fn add_counts(&mut self, bucket: usize, counts: &TallyCounts, chance: TrafficShare) {
        let weight = (1000.0 / chance.to_probability()).round() as u64;
        self.sums.add_counts(bucket, &counts.map(|count| count.saturating_mul(weight)));
        add_each_count(&mut self.counts, counts);
    }
}

fn add_each_count(sums: &mut TallyCounts, counts: &TallyCounts) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum = sum.saturating_add(*count);
    }
}

impl Tally {
    /// Adds counts to a bucket.
    #[expect(clippy::indexing_slicing, reason = "the buckets grow to hold this one")]
    pub fn add_counts(&mut self, bucket: usize, counts: &TallyCounts) {
        let bucket = bucket % BUCKETS;
        self.buckets.resize(self.buckets.len().max(bucket + 1), TallyCounts::default());
        add_each_count(&mut self.buckets[bucket], counts);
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
        self.respondents.add_people(&other.respondents);
        if let Some(more) = &other.weighted {
            let own = self.weighted.get_or_insert_default();
            own.sums.add_tally(&more.sums);
            add_each_count(&mut own.counts, &more.counts);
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
