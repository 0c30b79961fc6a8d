//! The constraints that packs set for each slate, and the measure of how well a slate meets them.

use std::collections::BTreeMap;

use super::{ItemIndex, ItemLookup, ItemMetadata};
use crate::math::dot;
use crate::policy::OriginQuotas;

/// The minimums that a finished slate must reach.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SlateConstraints {
    /// The minimum intra-list diversity, from 0 to 1.
    pub diversity: f32,
    /// The minimum share of items from each jurisdiction.
    pub origin_quotas: OriginQuotas,
}

/// A minimum that a slate misses. The decision reports it.
#[derive(Debug, Clone, PartialEq)]
pub enum UnmetConstraint {
    /// The intra-list diversity is too low.
    Diversity {
        /// The minimum that the packs ask for, from 0 to 1.
        wanted: f32,
        /// The value that the slate reaches.
        reached: f32,
    },
    /// Too few items come from a place.
    Origin {
        /// The jurisdiction.
        place: Box<str>,
        /// The share that the packs ask for, from 0 to 1.
        wanted: f32,
        /// The share that the slate reaches.
        reached: f32,
    },
}

/// Returns the intra-list diversity, `2/(n(n-1)) * sum_{i<j} d(i,j)` with `d = (1 - cos)/2`. It is 1 for fewer than
/// two items.
///
/// For unit vectors the sum of the cosines over all pairs is `(|sum v|^2 - sum |v|^2) / 2`, so this costs O(n d). An
/// item without a vector has distance 1/2 to all others.
pub fn intra_list_diversity(catalog: &dyn ItemLookup, indices: &[ItemIndex]) -> f32 {
    let n = indices.len();
    if n < 2 {
        return 1.0;
    }
    let mut sum = VectorSum::default();
    let mut norms = 0.0;
    for vector in indices.iter().filter_map(|&index| catalog.embedding(index)) {
        sum.add(vector);
        norms += dot(vector, vector);
    }
    let pairs = usize_to_f32(n) * usize_to_f32(n - 1);
    (1.0 - (sum.dot(&sum.0) - norms) / pairs) / 2.0
}

impl SlateConstraints {
    /// Returns the diversity of these items, as far as the minimum needs it. Without a minimum, no vector is read.
    pub(super) fn measure_diversity(&self, catalog: &dyn ItemLookup, indices: &[ItemIndex]) -> f32 {
        if self.diversity > 0.0 { intra_list_diversity(catalog, indices) } else { 0.0 }
    }

    /// Returns the minimums that these items miss.
    pub fn find_unmet(
        &self,
        catalog: &dyn ItemLookup,
        indices: &[ItemIndex],
    ) -> Vec<UnmetConstraint> {
        let reached = self.measure_diversity(catalog, indices);
        let diversity = UnmetConstraint::Diversity { wanted: self.diversity, reached };
        let diversity = (reached < self.diversity).then_some(diversity);
        let quota = RemainingQuotas::new(&self.origin_quotas, indices.len());
        let found = |place: &str| {
            indices.iter().filter(|index| has_origin(catalog, **index, place)).count()
        };
        let short = quota.remaining.iter().filter(|(place, wanted)| found(place) < **wanted);
        let origins = short.map(|(place, _)| UnmetConstraint::Origin {
            place: (*place).into(),
            wanted: self.origin_quotas.0.get(*place).map_or(0.0, |share| share.get()),
            reached: usize_to_f32(found(place)) / usize_to_f32(indices.len().max(1)),
        });
        diversity.into_iter().chain(origins).collect()
    }
}

/// Returns whether an item comes from a place, or from a part of it.
pub(crate) fn has_origin(catalog: &dyn ItemLookup, index: ItemIndex, place: &str) -> bool {
    catalog.metadata(index).is_some_and(|item| is_item_from(item, place))
}

fn is_item_from(item: &ItemMetadata, place: &str) -> bool {
    item.origin.as_deref().is_some_and(|origin| is_within(origin, place))
}

/// Returns whether `inner` is the place `outer`, or a part of it.
pub(super) fn is_within(inner: &str, outer: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// The number of items from each place that a slate under construction still needs.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct RemainingQuotas<'a> {
    remaining: BTreeMap<&'a str, usize>,
}

impl<'a> RemainingQuotas<'a> {
    /// Returns the quotas of an empty slate that will have `items` items.
    pub(super) fn new(quotas: &'a OriginQuotas, items: usize) -> Self {
        let wanted = quotas.0.iter().map(|(place, share)| (&**place, share.ceil_count(items)));
        Self { remaining: wanted.collect() }
    }

    /// Returns the fewest items that fill all quotas. An item counts for its place and for all larger places. So the
    /// items that parts of a place need also count for the whole place.
    pub(super) fn required_items(&self) -> usize {
        let roots = self.remaining.keys().filter(|place| self.enclosing_place(place).is_none());
        roots.map(|place| self.required_from(place)).sum()
    }

    fn required_from(&self, place: &str) -> usize {
        let inner =
            self.remaining.keys().filter(|inner| self.enclosing_place(inner) == Some(place));
        let inside: usize = inner.map(|inner| self.required_from(inner)).sum();
        self.remaining.get(place).copied().unwrap_or_default().max(inside)
    }

    /// Returns the smallest place with a quota that contains `place`.
    fn enclosing_place(&self, place: &str) -> Option<&'a str> {
        let holds =
            |outer: &&&str| place.strip_prefix(**outer).is_some_and(|rest| rest.starts_with('-'));
        self.remaining.keys().filter(holds).max_by_key(|outer| outer.len()).copied()
    }

    /// Returns the quotas that remain after an item is added.
    pub(super) fn after_adding(&self, catalog: &dyn ItemLookup, index: ItemIndex) -> Self {
        let left = |(place, wanted): (&&'a str, &usize)| {
            (*place, wanted.saturating_sub(usize::from(has_origin(catalog, index, place))))
        };
        Self { remaining: self.remaining.iter().map(left).collect() }
    }

    /// Returns whether an item comes from a place with a quota.
    pub(super) fn has_quota_for(&self, catalog: &dyn ItemLookup, index: ItemIndex) -> bool {
        self.remaining.keys().any(|place| has_origin(catalog, index, place))
    }

    /// Returns how much an item helps to fill the quotas.
    ///
    /// - 2: fewer items are required afterwards.
    /// - 1: only a larger place gets nearer to its quota, while parts of it still need their own items.
    /// - 0: no quota changes.
    pub(super) fn quota_gain(&self, catalog: &dyn ItemLookup, index: ItemIndex) -> u8 {
        let after = self.after_adding(catalog, index);
        if after.required_items() < self.required_items() { 2 } else { u8::from(after != *self) }
    }
}

/// A sum of vectors. It has as many dimensions as the longest vector added.
#[derive(Debug, Clone, Default)]
pub(super) struct VectorSum(Vec<f32>);

impl VectorSum {
    pub(super) fn add(&mut self, vector: &[f32]) {
        if self.0.len() < vector.len() {
            self.0.resize(vector.len(), 0.0);
        }
        for (sum, x) in self.0.iter_mut().zip(vector) {
            *sum += x;
        }
    }

    pub(super) fn dot(&self, vector: &[f32]) -> f32 {
        dot(vector, &self.0)
    }
}

#[allow(clippy::cast_precision_loss)] // slates have at most a few thousand items
pub(super) fn usize_to_f32(n: usize) -> f32 {
    n as f32
}
