//! The order of strictness, for each type of policy field.
//!
//! `a <= b` means that `a` is at least as strict as `b`. Every type here is a chain, a set ordered by inclusion in
//! one direction, or a product of those. So [`Strictness::meet`] is commutative, associative and idempotent.

use std::collections::BTreeMap;
use std::fmt;

use super::domains::DomainSet;
use super::signal::SignalSet;
use crate::policy::closed_enum::closed_enum;
use crate::policy::terms::ProcessingBasis;

/// A value that can be compared and combined by strictness. Mathematically it is a meet-semilattice.
pub trait Strictness: Clone + PartialEq {
    /// Returns the laxest value that is at least as strict as both.
    fn meet(&self, other: &Self) -> Self;

    /// Returns whether this is at least as strict as `other`.
    fn is_at_least_as_strict_as(&self, other: &Self) -> bool {
        self.meet(other) == *self
    }
}

impl Strictness for ProcessingBasis {
    fn meet(&self, other: &Self) -> Self {
        (*self).min(*other)
    }
}

/// Granted signals: fewer are stricter.
impl Strictness for SignalSet {
    fn meet(&self, other: &Self) -> Self {
        self.intersection(*other)
    }
}

/// Domains that may hold data: fewer are stricter.
impl Strictness for DomainSet {
    fn meet(&self, other: &Self) -> Self {
        self.intersection(other)
    }
}

/// A minimum. A larger one is stricter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LowerBound<T>(pub(crate) T);

impl<T: Ord + Copy> Strictness for LowerBound<T> {
    fn meet(&self, other: &Self) -> Self {
        Self(self.0.max(other.0))
    }
}

impl<T: fmt::Display> fmt::Display for LowerBound<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A maximum. A smaller one is stricter, and `None` is the laxest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct UpperBound<T>(pub(crate) Option<T>);

impl<T: Ord + Copy> Strictness for UpperBound<T> {
    fn meet(&self, other: &Self) -> Self {
        Self(match (self.0, other.0) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        })
    }
}

impl<T: fmt::Display> fmt::Display for UpperBound<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(most) => most.fmt(f),
            None => f.write_str("no limit"),
        }
    }
}

/// A share between 0 and 1, in millionths. It is exact, so the order is total and hashes agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Ratio(u32);

impl Ratio {
    /// The share 0.
    pub const ZERO: Self = Self(0);
    /// The share 1.
    pub const ONE: Self = Self(1_000_000);

    /// Rounds to the nearest millionth. Returns `None` outside 0..=1.
    pub fn new(value: f64) -> Option<Self> {
        (0.0..=1.0).contains(&value).then(|| Self((value * 1e6).round() as u32))
    }

    /// Returns the share as a float.
    pub fn get(self) -> f32 {
        (f64::from(self.0) / 1e6) as f32
    }

    /// Returns the smallest number that is at least this share of `count`.
    pub fn ceil_count(self, count: usize) -> usize {
        let parts = (count as u64).saturating_mul(self.0.into());
        usize::try_from(parts.div_ceil(Self::ONE.0.into())).unwrap_or(usize::MAX)
    }

    /// Returns the largest number that is at most this share of `count`.
    pub fn floor_count(self, count: usize) -> usize {
        let parts = (count as u64).saturating_mul(self.0.into());
        usize::try_from(parts / u64::from(Self::ONE.0)).unwrap_or(usize::MAX)
    }

    /// Returns the sum, which may exceed 1.
    #[must_use]
    pub(crate) fn saturating_add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f64::from(self.0) / 1e6).fmt(f)
    }
}

/// A privacy budget: the epsilon of differential privacy, in millionths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PrivacyEpsilon(u64);

impl PrivacyEpsilon {
    /// Rounds to the nearest millionth. Returns `None` unless the value is above 0 and at most 1000.
    pub fn new(value: f64) -> Option<Self> {
        (value > 0.0 && value <= 1000.0).then(|| Self(((value * 1e6).round() as u64).max(1)))
    }

    /// Returns epsilon as a float.
    pub fn get(self) -> f64 {
        self.0 as f64 / 1e6
    }
}

impl fmt::Display for PrivacyEpsilon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

/// The minimum shares of a slate, by the jurisdiction that items come from. Larger shares are stricter. `EU` counts
/// items from `EU`, `EU-FR` and so on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OriginQuotas(pub BTreeMap<Box<str>, Ratio>);

impl OriginQuotas {
    /// Returns the quotas with their places spelled as the catalog spells origins.
    pub fn to_canonical(&self) -> Self {
        let mut quotas = Self::default();
        for (name, share) in &self.0 {
            let place = name.parse().map(|place: crate::ids::Jurisdiction| place.to_canonical());
            let name = place.map_or_else(|_| name.clone(), |place| place.as_str().into());
            quotas
                .0
                .entry(name)
                .and_modify(|other| *other = (*other).max(*share))
                .or_insert(*share);
        }
        quotas
    }

    /// Returns the smallest part of a slate that satisfies all shares. An item from `EU-FR` counts for both `EU-FR`
    /// and `EU`. So shares of nested places overlap, and shares of separate places add up.
    pub fn required_total(&self) -> Ratio {
        let roots = self.0.keys().filter(|name| self.find_enclosing_origin(name).is_none());
        roots.fold(Ratio::default(), |sum, name| sum.saturating_add(self.required_within(name)))
    }

    fn required_within(&self, name: &str) -> Ratio {
        let inner = self.0.keys().filter(|inner| self.find_enclosing_origin(inner) == Some(name));
        let inside =
            inner.fold(Ratio::default(), |sum, i| sum.saturating_add(self.required_within(i)));
        self.0.get(name).copied().unwrap_or_default().max(inside)
    }

    fn find_enclosing_origin(&self, name: &str) -> Option<&str> {
        std::iter::successors(Some(name), |text| text.rfind('-').and_then(|at| text.get(..at)))
            .skip(1)
            .find_map(|prefix| self.0.get_key_value(prefix).map(|(key, _)| &**key))
    }

    /// Returns whether no slate can satisfy all shares.
    pub fn is_infeasible(&self) -> bool {
        self.required_total() > Ratio::ONE
    }
}

impl Strictness for OriginQuotas {
    fn meet(&self, other: &Self) -> Self {
        let mut met = self.0.clone();
        for (name, share) in &other.0 {
            let mine = met.entry(name.clone()).or_default();
            *mine = (*mine).max(*share);
        }
        Self(met)
    }
}

impl fmt::Display for OriginQuotas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        let shown: Vec<_> = self.0.iter().map(|(name, share)| format!("{name} {share}")).collect();
        f.write_str(&shown.join(", "))
    }
}

closed_enum! {
    /// The change of strictness from an old policy to a new one.
    pub StrictnessChange, "change" {
        /// Both are equal.
        Same = "same",
        /// The new one is stricter. It needs one approver.
        Tightening = "tightening",
        /// The new one is laxer. It needs two approvers, a reason and a delay.
        Loosening = "loosening",
        /// The new one is stricter in one part and laxer in another. It is treated as a loosening.
        Incomparable = "incomparable",
    }
}

impl StrictnessChange {
    /// Returns the change from the two halves of a comparison.
    pub fn from_comparison(new_le_old: bool, old_le_new: bool) -> Self {
        match (new_le_old, old_le_new) {
            (true, true) => Self::Same,
            (true, false) => Self::Tightening,
            (false, true) => Self::Loosening,
            (false, false) => Self::Incomparable,
        }
    }

    /// Combines the changes of two fields into one.
    #[must_use]
    pub fn combine(self, other: Self) -> Self {
        match (self, other) {
            (Self::Same, change) | (change, Self::Same) => change,
            (a, b) if a == b => a,
            _ => Self::Incomparable,
        }
    }
}
