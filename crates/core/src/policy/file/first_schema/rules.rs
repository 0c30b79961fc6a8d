//! The entries of the lists in a pack file: age rules, delegated fields, citations and transfer mechanisms.

use std::collections::BTreeMap;

use jiff::civil::Date;

use super::terms::{
    EventClass, FirstBasis, FirstService, FirstServiceSet, FirstSignalSet, TransferMechanismKind,
};
use crate::policy::{DomainSet, LegalStatus, Strictness};

/// The values of delegated fields, in years.
pub(super) type DelegatedValues = BTreeMap<Box<str>, u8>;

/// The age from which a rule applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StartAge {
    /// A fixed age in years.
    Age(u8),
    /// The value of a delegated field.
    Delegated(Box<str>),
}

impl StartAge {
    /// Returns the age, given the values of delegated fields. It is `None` if the field has no value.
    pub(super) fn to_years(&self, values: &DelegatedValues) -> Option<u8> {
        match self {
            Self::Age(age) => Some(*age),
            Self::Delegated(name) => values.get(name).copied(),
        }
    }
}

/// A rule that applies from an age on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AgeRule {
    /// The rule's name in citations.
    pub(super) id: Box<str>,
    /// The first age that the rule applies to.
    pub(super) start_age: StartAge,
    /// The kinds of service that the rule is limited to, or `None` for all.
    pub(super) services: Option<FirstServiceSet>,
    /// The content of the rule.
    pub(super) cell: AgeRuleCell,
    /// The line on which the rule starts, from 1.
    pub(super) line: usize,
    pub(super) byte_offset: usize,
}

impl AgeRule {
    /// Returns whether the rule applies to a kind of service.
    pub(super) fn applies_to(&self, service: FirstService) -> bool {
        self.services.is_none_or(|named| named.contains(service))
    }
}

/// Returns the rule that applies. It is the one with the highest start age that is not above `age`. If two are equal,
/// the one that names the service wins.
pub(super) fn find_age_rule<'a>(
    rules: &'a [AgeRule],
    values: &DelegatedValues,
    service: FirstService,
    age: u8,
) -> Option<&'a AgeRule> {
    rules
        .iter()
        .filter(|rule| rule.applies_to(service))
        .filter_map(|rule| Some((rule.start_age.to_years(values)?, rule.services.is_some(), rule)))
        .filter(|(from, ..)| *from <= age)
        .max_by_key(|(from, named, _)| (*from, *named))
        .map(|(.., rule)| rule)
}

/// The rule for one kind of service at one age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AgeRuleCell {
    /// The basis that the use of stored data needs, such as consent.
    pub(super) basis: FirstBasis,
    /// The signals granted if the basis is not satisfied.
    pub(super) signals_without_basis: FirstSignalSet,
    /// The signals granted if the basis is satisfied. They include all of `signals_without_basis`.
    pub(super) signals_with_basis: FirstSignalSet,
    /// The allowed use of events if the basis is not satisfied.
    pub(super) events_without_basis: EventClass,
    /// The allowed use of events if the basis is satisfied.
    pub(super) events_with_basis: EventClass,
}

impl AgeRuleCell {
    /// Returns the laxest cell. It stands for an absent rule.
    pub(super) fn unrestricted() -> Self {
        Self {
            basis: FirstBasis::Free,
            signals_without_basis: FirstSignalSet::all(),
            signals_with_basis: FirstSignalSet::all(),
            events_without_basis: EventClass::Linked,
            events_with_basis: EventClass::Linked,
        }
    }
}

impl Strictness for AgeRuleCell {
    fn meet(&self, other: &Self) -> Self {
        Self {
            basis: self.basis.min(other.basis),
            signals_without_basis: self
                .signals_without_basis
                .intersection(other.signals_without_basis),
            signals_with_basis: self.signals_with_basis.intersection(other.signals_with_basis),
            events_without_basis: self.events_without_basis.min(other.events_without_basis),
            events_with_basis: self.events_with_basis.min(other.events_with_basis),
        }
    }
}

/// A field that child packs may set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DelegatedField {
    /// The value if no child pack sets one, in years.
    pub(super) default: u8,
    /// The smallest allowed value.
    pub(super) min: u8,
    /// The largest allowed value.
    pub(super) max: u8,
    /// The citation of the law that delegates the decision.
    pub(super) citation: String,
}

/// A citation of the law behind one or more rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LegalBasis {
    /// The ids of rules, and the names of sections or set values that the citation covers.
    pub(super) cited_names: Vec<Box<str>>,
    /// The text of the citation.
    pub(super) citation: String,
    /// The legal certainty of the reading.
    pub(super) status: LegalStatus,
    pub(super) byte_offset: usize,
}

/// A legal ground for sending data to other domains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TransferMechanism {
    /// The domains that the mechanism covers.
    pub(super) domains: DomainSet,
    /// The kind of mechanism.
    pub(super) mechanism: TransferMechanismKind,
    /// The text of the citation.
    pub(super) citation: String,
    /// The last day on which the mechanism is valid, or `None` if it has no end.
    pub(super) valid_until: Option<Date>,
}
