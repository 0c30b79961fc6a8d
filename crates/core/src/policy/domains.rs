//! Sets of residency domains. They can include domains that don't exist yet.

use std::collections::BTreeSet;
use std::fmt;

use crate::ids::DomainId;

/// A set of domains: either the listed ones, or all but the listed ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DomainSet {
    /// Only these domains.
    Only(BTreeSet<DomainId>),
    /// All domains but these. A domain that is founded later is in the set.
    AllExcept(BTreeSet<DomainId>),
}

use DomainSet::{AllExcept, Only};

impl DomainSet {
    /// Returns the set of all domains.
    pub const fn all() -> Self {
        AllExcept(BTreeSet::new())
    }

    /// Returns the empty set.
    pub const fn none() -> Self {
        Only(BTreeSet::new())
    }

    /// Returns whether `domain` is in the set.
    pub fn contains(&self, domain: &DomainId) -> bool {
        match self {
            Only(named) => named.contains(domain),
            AllExcept(named) => !named.contains(domain),
        }
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        *self == Self::none()
    }

    /// Returns the domains that are in both sets.
    pub fn intersection(&self, other: &Self) -> Self {
        match (self, other) {
            (Only(a), Only(b)) => Only(a & b),
            (Only(a), AllExcept(b)) | (AllExcept(b), Only(a)) => Only(a - b),
            (AllExcept(a), AllExcept(b)) => AllExcept(a | b),
        }
    }

    /// Returns the domains that are in at least one of the sets.
    pub fn union(&self, other: &Self) -> Self {
        self.complement().intersection(&other.complement()).complement()
    }

    /// Returns the domains that are not in the set.
    pub fn complement(&self) -> Self {
        match self {
            Only(named) => AllExcept(named.clone()),
            AllExcept(named) => Only(named.clone()),
        }
    }

    /// Returns whether all domains of this set are in `other`, including domains founded later.
    pub fn is_subset(&self, other: &Self) -> bool {
        self.intersection(&other.complement()).is_empty()
    }
}

impl FromIterator<DomainId> for DomainSet {
    fn from_iter<I: IntoIterator<Item = DomainId>>(domains: I) -> Self {
        Only(domains.into_iter().collect())
    }
}

impl fmt::Display for DomainSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |named: &BTreeSet<DomainId>| {
            named.iter().map(DomainId::as_str).collect::<Vec<_>>().join(" ")
        };
        match self {
            Only(named) if named.is_empty() => f.write_str("none"),
            Only(named) => f.write_str(&list(named)),
            AllExcept(named) if named.is_empty() => f.write_str("all"),
            AllExcept(named) => write!(f, "all except {}", list(named)),
        }
    }
}
