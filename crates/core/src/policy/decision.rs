//! The input and the result of a decision.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use jiff::civil::Date;

use super::effective::{CombinedTerms, EffectivePolicy};
use super::set::PackRef;
use super::signal::{AlgorithmVariant, Signal, SignalSet};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::lattice::{OriginQuotas, PrivacyEpsilon};
use crate::policy::limits::{LimitKind, PrivacyThresholds};
use crate::policy::reason_code::ReasonCodeSet;
use crate::policy::terms::{
    AgeAssurance, AgeBand, Consent, ListPurpose, LocalHour, PersonalizationToggle, ProfileRead,
    SensitiveConsent, Service,
};

/// All facts that a decision depends on, besides the packs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecisionInput {
    /// The date of the request, in UTC.
    pub date: Date,
    /// The user's home jurisdiction.
    pub home: Jurisdiction,
    /// The jurisdiction the request is made in.
    pub location: Jurisdiction,
    /// Facts about the user and the service.
    pub facts: RequestFacts,
}

/// The facts that a decision depends on, besides the places and the date.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestFacts {
    /// The kind of service.
    pub service: Service,
    /// The use of the list.
    pub purpose: ListPurpose,
    /// The hour where the user is.
    pub local_hour: LocalHour,
    /// The user's age band.
    pub age_band: AgeBand,
    /// The certainty of the age.
    pub age_assurance: AgeAssurance,
    /// The user's consent.
    pub consent: Consent,
    /// The user's switch for personalization.
    pub toggle: PersonalizationToggle,
    /// Whether the request carries the Global Privacy Control.
    pub gpc: GlobalPrivacyControl,
    /// The user's consent to the use of sensitive attributes.
    pub sensitive_consent: SensitiveConsent,
    /// Whether the home domain answers.
    pub home_status: HomeStatus,
}

impl RequestFacts {
    /// Returns the facts of a request that says nothing about the user. The other inputs have their defaults.
    pub fn anonymous(service: Service) -> Self {
        Self {
            service,
            purpose: ListPurpose::Feed,
            local_hour: LocalHour::UNKNOWN,
            age_band: AgeBand::Unknown,
            age_assurance: AgeAssurance::Declared,
            consent: Consent::None,
            toggle: PersonalizationToggle::Unset,
            gpc: GlobalPrivacyControl::Absent,
            sensitive_consent: SensitiveConsent::NotApplicable,
            home_status: HomeStatus::Reachable,
        }
    }

    /// Returns the same request with the consent, switch and sensitive consent that grant the most.
    #[must_use]
    pub fn most_permissive(self) -> Self {
        Self {
            consent: Consent::Parental,
            toggle: PersonalizationToggle::Unset,
            sensitive_consent: SensitiveConsent::Yes,
            ..self
        }
    }
}

/// The Global Privacy Control, a signal by which browsers object to the sale and sharing of data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum GlobalPrivacyControl {
    /// The request does not carry it.
    Absent,
    /// The request carries it.
    Sent,
}

/// The state of the home domain, as the deciding router or node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum HomeStatus {
    /// The home domain answers.
    Reachable,
    /// The home domain does not answer.
    Unreachable,
}

/// The place where an event may be stored, if at all. The place that keeps the least comes first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventPlacement {
    /// The event is dropped.
    None,
    /// The event only feeds counters.
    Aggregate,
    /// The event is stored in this domain and linked to the user.
    Linked(DomainId),
    /// The event waits in this domain for the home domain, sealed, for at most 24 hours.
    Buffer(DomainId),
}

impl EventPlacement {
    /// Reads a place as an answer names it, such as `linked@eu`.
    pub fn from_name(name: &str) -> Option<Self> {
        match name.split_once('@').unwrap_or((name, "")) {
            ("none", "") => Some(Self::None),
            ("aggregate", "") => Some(Self::Aggregate),
            ("linked", domain) => domain.parse().ok().map(Self::Linked),
            ("buffer", domain) => domain.parse().ok().map(Self::Buffer),
            _ => None,
        }
    }
}

impl fmt::Display for EventPlacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Aggregate => f.write_str("aggregate"),
            Self::Linked(domain) => write!(f, "linked@{domain}"),
            Self::Buffer(domain) => write!(f, "buffer@{domain}"),
        }
    }
}

/// The intermediate results of a decision, for explanations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecisionTrace {
    /// The youngest age to assume, in years. An unknown age counts as 13 where the law doubts it, else as 18.
    pub age: u8,
    /// The terms of the matching rules (step 3).
    pub terms: CombinedTerms,
    /// Whether the basis is met (step 4).
    pub is_basis_met: bool,
    /// The signals after step 5 and after suspensions. They decide which events are stored.
    pub storable_signals: SignalSet,
}

/// The decision for one request.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    /// The signals that the ranking may read.
    pub granted_signals: SignalSet,
    /// The variant that follows from the signals.
    pub variant: AlgorithmVariant,
    /// The place where the stored profile is read.
    pub profile_read: ProfileRead,
    /// The place where a view may be stored.
    pub event_placement: EventPlacement,
    /// The place of those events whose signal is granted. It is `None` without a stored signal.
    pub linked_placement: EventPlacement,
    /// The facts that were decided.
    pub facts: RequestFacts,
    /// The reason codes, sorted by text.
    pub reasons: ReasonCodeSet,
    /// The packs that applied: the home's, the location's, then their ancestors.
    pub packs: Arc<[PackRef]>,
    /// The home's domain, or `None` if the home counts as STRICT.
    pub home_domain: Option<DomainId>,
    /// The location's domain, or `None` if the location counts as STRICT.
    pub location_domain: Option<DomainId>,
    /// The effective policy.
    pub policy: Arc<EffectivePolicy>,
    /// The intermediate results.
    pub trace: DecisionTrace,
}

impl Decision {
    /// Returns whether third-party data may be used: `xpt` is granted and the profile is read.
    pub fn can_use_third_party_data(&self) -> bool {
        self.granted_signals.contains(Signal::ThirdParty)
            && self.profile_read != ProfileRead::Nowhere
    }

    /// Returns the fewest users behind a count that may be used.
    pub fn k_min(&self) -> u32 {
        self.policy.limits.get(LimitKind::KMin)
    }

    /// Returns the floors of the two places.
    pub fn privacy_thresholds(&self) -> PrivacyThresholds {
        self.policy.limits.privacy_thresholds()
    }

    /// Returns the minimum diversity of the slate, from 0 to 1.
    pub fn diversity_floor(&self) -> f32 {
        self.policy.diversity_floor(&self.facts).get()
    }

    /// Returns the minimum shares of local items in the slate.
    pub fn local_share(&self) -> OriginQuotas {
        self.policy.local_share(&self.facts)
    }

    /// Returns the largest privacy budget (epsilon) of learning and other sums over users. `None` means that no pack
    /// sets a limit.
    pub fn epsilon_max(&self) -> Option<f64> {
        self.policy.limits.dp_epsilon_max.map(PrivacyEpsilon::get)
    }

    /// Returns the operator's further duties for this request.
    pub fn duties(&self) -> BTreeSet<&str> {
        self.policy.duties(&self.facts)
    }

    /// Step 8: returns the place of an event that needs these stored signals to be linked.
    pub fn place_event(&self, needed: SignalSet) -> EventPlacement {
        super::decide::place_event(needed, self.trace.storable_signals, &self.linked_placement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_of_an_event_is_read_as_it_is_written() {
        use EventPlacement as Place;
        let eu: DomainId = "eu".parse().unwrap();
        for place in [Place::None, Place::Aggregate, Place::Linked(eu.clone()), Place::Buffer(eu)] {
            assert_eq!(Place::from_name(&place.to_string()), Some(place));
        }
        assert_eq!(Place::from_name("buffer"), None);
    }
}
