//! Circles as operators write them: `eu,in+us`.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::ids::{DomainId, IdError};

/// The domains that learn one model together, such as `in+us`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LearningCircle(BTreeSet<DomainId>);

/// Circles that share no domain, such as `eu,in+us`. A domain that no circle names learns alone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LearningCircles(Vec<LearningCircle>);

/// The error of a text that names no circles.
#[derive(Debug, thiserror::Error)]
pub enum CircleParseError {
    /// A name is no domain's.
    #[error("{0}; write circles like eu,in+us")]
    InvalidDomain(#[from] IdError),
    /// A domain is in two circles.
    #[error("{0} is in two circles; name each domain once")]
    RepeatedDomain(DomainId),
}

impl LearningCircle {
    /// The domains, by name.
    pub fn domains(&self) -> &BTreeSet<DomainId> {
        &self.0
    }

    /// Returns whether the domain is in the circle.
    pub fn contains(&self, domain: &DomainId) -> bool {
        self.0.contains(domain)
    }

    /// Returns the circle with one more domain.
    #[must_use]
    pub fn with_domain(&self, domain: &DomainId) -> Self {
        self.0.iter().chain([domain]).cloned().collect()
    }
}

impl FromIterator<DomainId> for LearningCircle {
    fn from_iter<I: IntoIterator<Item = DomainId>>(domains: I) -> Self {
        Self(domains.into_iter().collect())
    }
}

impl fmt::Display for LearningCircle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(DomainId::as_str).collect::<Vec<_>>().join("+"))
    }
}

impl LearningCircles {
    /// The circles that are named.
    pub fn as_slice(&self) -> &[LearningCircle] {
        &self.0
    }

    /// Returns the circle of a domain.
    pub fn circle_of(&self, domain: &DomainId) -> LearningCircle {
        let named = self.0.iter().find(|circle| circle.contains(domain));
        named.cloned().unwrap_or_default().with_domain(domain)
    }
}

impl FromStr for LearningCircles {
    type Err = CircleParseError;

    fn from_str(text: &str) -> Result<Self, CircleParseError> {
        let parse_circle = |text: &str| text.split('+').map(|name| name.trim().parse()).collect();
        let circles: Vec<LearningCircle> =
            text.split(',').map(parse_circle).collect::<Result<_, IdError>>()?;
        let mut seen = BTreeSet::new();
        match circles.iter().flat_map(LearningCircle::domains).find(|domain| !seen.insert(*domain))
        {
            Some(domain) => Err(CircleParseError::RepeatedDomain(domain.clone())),
            None => Ok(Self(circles)),
        }
    }
}

impl fmt::Display for LearningCircles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
    }
}
