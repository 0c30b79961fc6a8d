//! Suspensions: staff stop a variant, or all profiling, without a new pack.

use std::fmt;
use std::str::FromStr;

use super::{JurisdictionRules, PackSet};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{AlgorithmVariant, ClosedEnum as _, ParseEnumError, Signal, SignalSet};

/// A stop that holds if the home or the location is in its scope.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Suspension {
    /// The places.
    pub scope: SuspensionScope,
    /// The kind of ranking that is stopped.
    pub target: SuspensionTarget,
}

/// The places of a suspension.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SuspensionScope {
    /// All places of a domain.
    Domain(DomainId),
    /// A place, its other codes, the codes below them, and the packs that inherit from it.
    Place(Jurisdiction),
}

impl PackSet {
    pub(super) fn find_suspended_signals(
        &self,
        place: &Jurisdiction,
        rules: &JurisdictionRules,
    ) -> SignalSet {
        let mut signals = SignalSet::EMPTY;
        for Suspension { scope, target } in &self.suspensions {
            if matches!(scope, SuspensionScope::Domain(own) if rules.domain.as_ref() == Some(own)) {
                signals = signals.union(target.removed_signals());
            }
        }
        let codes = rules.files().map(|file| file.pack()).chain([place]);
        if !self.suspended_places.is_empty() {
            for code in codes {
                let code = code.to_canonical();
                let holding =
                    code.prefixes().filter_map(|prefix| self.suspended_places.get(prefix));
                signals = holding.fold(signals, |all, own| all.union(*own));
            }
        }
        signals
    }
}

/// The kind of ranking that a suspension stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SuspensionTarget {
    /// Everything above `contextual`.
    Profiling,
    /// A variant, and every variant that needs all of its signals. A feed always keeps `editorial`.
    Variant(AlgorithmVariant),
}

impl SuspensionTarget {
    /// Returns the signals that go. They depend on no request, so a second suspension never gives one back.
    pub(super) fn removed_signals(self) -> SignalSet {
        use AlgorithmVariant as Variant;
        let Self::Variant(variant) = self else { return SignalSet::PERSONALIZATION };
        let stopped = variant.required_signals();
        let is_left = |other: &&Variant| {
            **other == Variant::Editorial || !stopped.is_subset(other.required_signals())
        };
        let mut kept: SignalSet = Variant::ALL
            .iter()
            .filter(is_left)
            .flat_map(|other| other.required_signals().iter())
            .collect();
        if kept.contains(Signal::Behavior) {
            kept.insert(Signal::ThirdParty);
        }
        SignalSet::all().difference(kept)
    }
}

impl FromStr for SuspensionTarget {
    type Err = ParseEnumError;

    fn from_str(text: &str) -> Result<Self, ParseEnumError> {
        let variants = AlgorithmVariant::ALL
            .iter()
            .copied()
            .filter(|variant| *variant < AlgorithmVariant::Editorial);
        let targets = std::iter::once(Self::Profiling).chain(variants.map(Self::Variant));
        targets.clone().find(|target| target.to_string() == text).ok_or_else(|| ParseEnumError {
            field: "target",
            value: text.chars().take(40).collect(),
            allowed: targets.map(|target| target.to_string()).collect::<Vec<_>>().join(", "),
        })
    }
}

impl fmt::Display for SuspensionTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Profiling => f.pad("profiling"),
            Self::Variant(variant) => variant.fmt(f),
        }
    }
}
