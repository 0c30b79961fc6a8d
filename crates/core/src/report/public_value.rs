//! The public value of a list, and the gaps in it between groups of users.

use super::position_to_attention;
use crate::ranking::{ItemIndex, ItemLookup, has_origin, intra_list_diversity};

/// A creator with at most this many items in the catalog is small.
const SMALL_CREATOR_ITEMS_MAX: usize = 5;
/// The standard errors on each side of a 95 % interval.
const ERRORS_PER_SIDE: f64 = 1.96;

/// A quality that each list has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListMeasure {
    /// The mean distance between its items, 0 to 1.
    Diversity,
    /// The mean of `-log2 p`, where `p` is an item's share of all that users took.
    Novelty,
    /// The share of attention for small creators. Position `r` gets `1 / log2(1 + r)`.
    SmallCreators,
    /// The share of attention for items from the user's country.
    Local,
}

impl ListMeasure {
    /// All measures.
    pub const ALL: [Self; 4] = [Self::Diversity, Self::Novelty, Self::SmallCreators, Self::Local];

    /// Returns the name in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Diversity => "diversity",
            Self::Novelty => "novelty",
            Self::SmallCreators => "small_creators",
            Self::Local => "local",
        }
    }
}

/// Measures a list, in the order of [`ListMeasure::ALL`]. Returns `None` for fewer than two items.
pub fn measure_list(
    catalog: &dyn ItemLookup,
    rows: &[ItemIndex],
    country: &str,
    share_of: impl Fn(ItemIndex) -> f64,
) -> Option<[f64; 4]> {
    if rows.len() < 2 {
        return None;
    }
    let mut novelty = 0.0;
    let mut attention = 0.0;
    let mut small = 0.0;
    let mut local = 0.0;
    for (position, row) in (1_u32..).zip(rows) {
        let weight = position_to_attention(position);
        let creator = catalog.metadata(*row).and_then(|item| item.creator.as_deref());
        let items = creator.map(|name| catalog.count_creator_items(name));
        novelty -= share_of(*row).log2();
        attention += weight;
        small += weight * f64::from(items.is_some_and(|items| items <= SMALL_CREATOR_ITEMS_MAX));
        local += weight * f64::from(has_origin(catalog, *row, country));
    }
    let diversity = f64::from(intra_list_diversity(catalog, rows));
    Some([diversity, novelty / rows.len() as f64, small / attention, local / attention])
}

/// The number of some values, their sum, and the sum of their squares.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct MeanEstimate(pub [f64; 3]);

impl MeanEstimate {
    /// Adds a value.
    pub fn add_value(&mut self, value: f64) {
        self.add_all(&Self([1.0, value, value * value]));
    }

    /// Adds the values of another estimate.
    pub fn add_all(&mut self, other: &Self) {
        for (own, more) in self.0.iter_mut().zip(other.0) {
            *own += more;
        }
    }

    /// Returns the mean, or `None` without values.
    pub fn mean(&self) -> Option<f64> {
        let [count, sum, _] = self.0;
        (count > 0.0).then(|| sum / count)
    }

    /// Returns half the width of the 95 % interval. One person's values are alike, so only the people count.
    pub fn margin(&self, people: u32) -> f64 {
        let [count, _, squares] = self.0;
        let mean = self.mean().unwrap_or_default();
        let variance = (squares / count.max(1.0) - mean * mean).max(0.0);
        ERRORS_PER_SIDE * (variance / (f64::from(people).min(count) - 1.0).max(1.0)).sqrt()
    }
}

/// The two groups whose means differ most.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct WidestGap<G> {
    /// The group with the lower mean, then the other.
    pub groups: [G; 2],
    /// The lower mean as a share of the higher one.
    pub ratio: f64,
    /// The highest ratio that both intervals allow.
    pub ratio_max: f64,
}

/// Compares groups, each with its values and its number of people. Returns `None` for fewer than two, or only zeros.
pub fn find_widest_gap<G: Copy>(
    groups: impl Iterator<Item = (G, MeanEstimate, u32)>,
) -> Option<WidestGap<G>> {
    let means =
        groups.filter_map(|(name, all, people)| Some((name, all.mean()?, all.margin(people))));
    let mut means: Vec<_> = means.collect();
    means.sort_by(|one, other| one.1.total_cmp(&other.1));
    let [(lower, low, below), .., (higher, high, above)] = *means.as_slice() else { return None };
    let ratio_max = (low + below) / (high - above).max(f64::MIN_POSITIVE);
    (high > 0.0).then_some(WidestGap { groups: [lower, higher], ratio: low / high, ratio_max })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranking::ItemMetadata;
    use crate::rng::CounterRng;

    struct TwoItems([ItemMetadata; 2]);

    impl ItemLookup for TwoItems {
        fn metadata(&self, row: ItemIndex) -> Option<&ItemMetadata> {
            self.0.get(row as usize)
        }

        fn count_creator_items(&self, creator: &str) -> usize {
            creator.len()
        }

        fn vector(&self, row: ItemIndex) -> Option<&[f32]> {
            [[1.0, 0.0], [0.0, 1.0]].get(row as usize).map(|vector| &vector[..])
        }
    }

    #[test]
    fn a_list_of_two_is_measured_by_the_formulas() {
        let catalog =
            TwoItems([("ann", "US"), ("a large studio", "EU-DE")].map(|(name, origin)| {
                let creator = Some(name.into());
                let origin = Some(origin.into());
                ItemMetadata { creator, origin, ..ItemMetadata::new("x".parse().unwrap()) }
            }));
        let found = measure_list(&catalog, &[0, 1], "EU-DE", |row| [0.5, 0.125][row as usize]);
        let rounded = found.unwrap().map(|value| (value * 100.0).round());
        assert_eq!(rounded, [50.0, 200.0, 61.0, 39.0]);
    }

    #[test]
    fn chance_makes_no_gap_and_a_bias_does() {
        let count_alerts = |bias: f64| {
            let has_alert = |seed: &u64| {
                let groups = [(0, 0.3), (1, 0.3), (2, 0.3 * bias)].map(|(group, share)| {
                    let draws = CounterRng::new(3 * seed + group);
                    let mut all = MeanEstimate::default();
                    for user in 0..200 {
                        all.add_value(f64::from(draws.bernoulli(user, share)));
                    }
                    (group, all, 200)
                });
                find_widest_gap(groups.into_iter()).unwrap().ratio_max < 0.8
            };
            (0..100).filter(has_alert).count()
        };
        assert_eq!([count_alerts(1.0), count_alerts(0.1)], [0, 100]);
    }
}
