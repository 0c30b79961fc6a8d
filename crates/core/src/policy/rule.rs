//! A rule of a pack: its conditions, its terms, and the law behind it.

use std::fmt;

use super::{
    AgeAssurance, AlgorithmVariant, EnumSet, LegalStatus, ListPurpose, LocalHour, OriginQuotas,
    ProcessingBasis, Ratio, ServiceSet, SignalSet,
};

/// The highest age that a pack may name.
pub const YEARS_MAX: u8 = 120;

/// The law behind an entry of a pack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LegalSource {
    /// The citation.
    pub cite: String,
    /// The certainty of the reading.
    pub status: LegalStatus,
    /// The line on which the entry starts, from 1. Built-in rules have 0.
    pub line: usize,
}

/// A restriction. Every rule that matches a request holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackRule {
    /// The requests that the rule is for.
    pub conditions: RuleConditions,
    /// The restrictions.
    pub terms: RuleTerms,
    /// The law behind the rule.
    pub source: LegalSource,
}

/// The conditions of a rule. An absent one matches every request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RuleConditions {
    /// The kinds of service.
    pub service: Option<ServiceSet>,
    /// The uses of the list.
    pub purpose: Option<EnumSet<ListPurpose>>,
    /// The age from which the rule no longer matches.
    pub below: Option<AgeBound>,
    /// The certainty that an age needs to escape `below`.
    pub proof_needed: Option<AgeAssurance>,
    /// The local hours.
    pub hours: Option<HourRange>,
}

/// The restrictions of a rule.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuleTerms {
    /// The ground for the use of a profile.
    pub basis: Option<ProcessingBasis>,
    /// The signals allowed while the basis is not met.
    pub without: Option<SignalCap>,
    /// The signals allowed with any consent.
    pub at_most: Option<SignalCap>,
    /// The least diversity of a list.
    pub diversity_floor: Option<Ratio>,
    /// The least shares of items by origin.
    pub local_share: OriginQuotas,
    /// Further duties of the operator. They are shown, not enforced.
    pub duties: Vec<String>,
}

/// The value of `below`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AgeBound {
    /// A fixed age.
    Years(u8),
    /// The age of consent of the place.
    ConsentAge,
}

/// The value of `hours`. It runs over midnight if `before` is the smaller number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HourRange {
    /// The first hour inside.
    pub from: u8,
    /// The first hour outside.
    pub before: u8,
}

impl HourRange {
    /// Returns whether the hour is inside. An unknown hour is.
    pub fn contains(self, hour: LocalHour) -> bool {
        hour.get().is_none_or(|hour| {
            if self.from < self.before {
                self.from <= hour && hour < self.before
            } else {
                self.from <= hour || hour < self.before
            }
        })
    }
}

/// The value of `at_most` or `without`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignalCap {
    /// Every signal.
    All,
    /// The signals that a variant needs.
    Variant(AlgorithmVariant),
}

impl SignalCap {
    /// Returns the allowed signals.
    pub fn signals(self) -> SignalSet {
        match self {
            Self::All => SignalSet::all(),
            Self::Variant(variant) => variant.required_signals(),
        }
    }

    /// Returns the first cap that allows nothing beyond `signals`.
    pub(crate) fn from_signals(signals: SignalSet) -> Self {
        if signals == SignalSet::all() {
            Self::All
        } else {
            Self::Variant(AlgorithmVariant::from_granted_signals(signals))
        }
    }
}

impl fmt::Display for SignalCap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Variant(variant) => variant.fmt(f),
        }
    }
}
