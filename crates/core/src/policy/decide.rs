//! The decision of a request, step by step. Every input gets a decision, and missing facts make it stricter. Routers
//! and nodes run the same code.

use std::sync::Arc;

use super::terms::UNKNOWN_MINOR_AGE;
use super::{
    ADULT_AGE, AgeBand, AlgorithmVariant, ApplicablePolicy, ClosedEnum as _, CombinedTerms,
    Consent, Decision, DecisionInput, DecisionTrace, EventPlacement, GlobalPrivacyControl,
    HomeStatus, JurisdictionRules, ListPurpose, LocalHour, PackSet, PersonalizationToggle,
    ProcessingBasis, ProfileRead, ReasonCode, ReasonCodeSet, RequestFacts, SensitiveConsent,
    Signal, SignalSet, Strictness as _,
};
use crate::ids::DomainId;

/// Decides one request. It never fails, but it can refuse. An unknown jurisdiction or a missing pack counts as STRICT.
pub fn decide(packs: &PackSet, input: &DecisionInput) -> Decision {
    let law = packs.resolve_policy(&input.home, &input.location, input.date);
    decide_with(&law, &input.facts)
}

/// Decides with a law that the caller has resolved before (step 1).
pub fn decide_with(law: &ApplicablePolicy, facts: &RequestFacts) -> Decision {
    let terms = law.policy.combine_terms(facts);
    let is_basis_met = is_basis_met(terms.basis, facts.consent);
    let (lawful, sensitive_reason) = grant_signals(&terms, is_basis_met, facts);
    let storable_signals = lawful.difference(law.suspended_signals());

    let has_stored_signal = !storable_signals.intersection(SignalSet::STORED).is_empty();
    let (profile_read, read_reason) = if has_stored_signal {
        choose_profile_read(law, facts.home_status)
    } else {
        (ProfileRead::Nowhere, None)
    };
    let (linked_placement, store_reason) = if has_stored_signal {
        place_linked_event(law, facts.home_status)
    } else {
        (EventPlacement::None, None)
    };

    let granted_signals = match profile_read {
        ProfileRead::Nowhere => storable_signals.difference(SignalSet::STORED),
        ProfileRead::Location | ProfileRead::Home => storable_signals,
    };
    let variant = AlgorithmVariant::from_granted_signals(granted_signals);

    let mut reasons = request_reasons(law, &terms, facts);
    reasons.insert(basis_reason(&terms, is_basis_met, facts.consent));
    if let Some(reason) = sensitive_reason {
        reasons.insert(reason);
    }
    if storable_signals != lawful {
        reasons.insert(ReasonCode::Suspended);
    }
    if let Some(reason) = read_reason {
        reasons.insert(reason);
    }
    if variant == AlgorithmVariant::Silent && terms.has_hours_rule {
        reasons.insert(ReasonCode::QuietHours);
    }
    if let Some(reason) = store_reason
        && storable_signals.contains(Signal::Behavior)
    {
        reasons.insert(reason);
    }

    Decision {
        granted_signals,
        variant,
        profile_read,
        event_placement: place_event(
            SignalSet::from_iter([Signal::Behavior]),
            storable_signals,
            &linked_placement,
        ),
        linked_placement,
        facts: *facts,
        reasons,
        packs: Arc::clone(&law.packs),
        home_domain: law.home.domain.clone(),
        location_domain: law.location.domain.clone(),
        policy: Arc::clone(&law.policy),
        trace: DecisionTrace {
            age: assume_age(law, &terms, facts),
            terms,
            is_basis_met,
            storable_signals,
        },
    }
}

/// Returns where the profile may be read under the most permissive consent, for any purpose and hour. A router picks
/// the route before it reads the body, so it knows none of the three.
pub fn find_possible_profile_read(law: &ApplicablePolicy, facts: &RequestFacts) -> ProfileRead {
    let read = decide_with(law, &facts.most_permissive()).profile_read;
    if read != ProfileRead::Nowhere {
        return read;
    }

    let hours = law.policy.select_distinct_hours(LocalHour::all());
    for &purpose in ListPurpose::ALL {
        for &local_hour in &hours {
            let other_facts = RequestFacts { purpose, local_hour, ..*facts };
            let read = decide_with(law, &other_facts.most_permissive()).profile_read;
            if read != ProfileRead::Nowhere {
                return read;
            }
        }
    }
    ProfileRead::Nowhere
}

/// Returns whether step 8 stores linked events at the user's home while it is reachable. If so, recommendations are
/// ranked there too, even where step 6 would allow the location, because the profile with those events stays at home.
pub fn are_events_linked_at_home(law: &ApplicablePolicy) -> bool {
    let (placement, _) = place_linked_event(law, HomeStatus::Reachable);
    matches!(placement, EventPlacement::Linked(domain) if law.home.domain.as_ref() == Some(&domain))
}

/// Returns whether `law` lets a request read, link and transfer nothing that `other` would not, and has all its minimums.
/// That must apply to any consent, purpose and hour, because a router knows none of the three.
pub fn is_at_least_as_strict(
    law: &ApplicablePolicy,
    other: &ApplicablePolicy,
    facts: &RequestFacts,
) -> bool {
    let [reach, other_reach] =
        [law, other].map(|law| law.home.reach.intersection(&law.location.reach));
    if !reach.is_subset(&other_reach) {
        return false;
    }

    let hours = law.policy.meet(&other.policy).select_distinct_hours(LocalHour::all());
    for consent in [Consent::Refused, Consent::None, Consent::Granted, Consent::Parental] {
        for &purpose in ListPurpose::ALL {
            for &local_hour in &hours {
                let facts =
                    RequestFacts { consent, purpose, local_hour, ..facts.most_permissive() };
                if grants_more(&decide_with(law, &facts), &decide_with(other, &facts)) {
                    return false;
                }
            }
        }
    }
    true
}

fn grants_more(decision: &Decision, other: &Decision) -> bool {
    !decision.granted_signals.is_subset(other.granted_signals)
        || !decision.trace.storable_signals.is_subset(other.trace.storable_signals)
        || decision.linked_placement != EventPlacement::None
            && other.linked_placement == EventPlacement::None
        || decision.trace.age > other.trace.age
        || decision.diversity_floor() < other.diversity_floor()
        || !decision.local_share().is_at_least_as_strict_as(&other.local_share())
}

fn assume_age(law: &ApplicablePolicy, terms: &CombinedTerms, facts: &RequestFacts) -> u8 {
    let is_doubted = terms.has_unsure_age
        || law.jurisdiction_unknown
        || law.policy.unknown_is_minor.contains(facts.service);
    facts.age_band.lower_bound().unwrap_or(if is_doubted { UNKNOWN_MINOR_AGE } else { ADULT_AGE })
}

/// Returns the reason codes about the jurisdictions, the user's age and the user's opt-outs.
fn request_reasons(
    law: &ApplicablePolicy,
    terms: &CombinedTerms,
    facts: &RequestFacts,
) -> ReasonCodeSet {
    let is_minor = facts.age_band.lower_bound().is_some_and(|age| age < ADULT_AGE);
    let codes = [
        (law.jurisdiction_unknown, ReasonCode::JurisdictionUnknown),
        (law.strictest_law_applied, ReasonCode::StrictestLawApplied),
        (is_minor || terms.has_age_rule, ReasonCode::MinorRule),
        (terms.has_unsure_age, ReasonCode::AgeUnknownMinor),
        (facts.toggle == PersonalizationToggle::Off, ReasonCode::PersonalizationOff),
        (facts.gpc == GlobalPrivacyControl::Sent, ReasonCode::GpcHonored),
    ];
    codes.into_iter().filter_map(|(applies, code)| applies.then_some(code)).collect()
}

/// Step 4: checks the legal basis. Turning the personalization toggle on doesn't count as consent.
fn is_basis_met(basis: ProcessingBasis, consent: Consent) -> bool {
    match consent {
        Consent::Parental => true,
        Consent::Granted => basis >= ProcessingBasis::OptIn,
        Consent::None => basis >= ProcessingBasis::OptOut,
        Consent::Refused | Consent::Withdrawn => false,
    }
}

/// Returns the reason code about the legal basis. Every decision has exactly one.
fn basis_reason(terms: &CombinedTerms, is_met: bool, consent: Consent) -> ReasonCode {
    match (is_met, terms.basis, consent) {
        _ if terms.without == terms.at_most => ReasonCode::ConsentNoEffect,
        (true, ProcessingBasis::Free, _) => ReasonCode::BasisFree,
        (true, ProcessingBasis::OptOut, _) => ReasonCode::BasisOptOut,
        (true, ProcessingBasis::OptIn, _) => ReasonCode::BasisConsent,
        (true, ProcessingBasis::ParentalOptIn, _) => ReasonCode::BasisParental,
        (false, _, Consent::Withdrawn) => ReasonCode::ConsentWithdrawn,
        (false, _, Consent::Refused) => ReasonCode::ConsentRefused,
        (false, ProcessingBasis::ParentalOptIn, _) => ReasonCode::ParentalRequired,
        (false, ..) => ReasonCode::ConsentMissing,
    }
}

/// Step 5: grants the signals.
fn grant_signals(
    terms: &CombinedTerms,
    is_basis_met: bool,
    facts: &RequestFacts,
) -> (SignalSet, Option<ReasonCode>) {
    let mut granted = if is_basis_met { terms.at_most } else { terms.without };
    if facts.toggle == PersonalizationToggle::Off {
        granted = granted.difference(SignalSet::PERSONALIZATION);
    }
    if facts.age_band != AgeBand::Adult {
        granted = granted.without(&[Signal::ThirdParty, Signal::Sensitive]);
    }
    if facts.gpc == GlobalPrivacyControl::Sent {
        granted = granted.without(&[Signal::ThirdParty]);
    }

    if facts.sensitive_consent == SensitiveConsent::Yes {
        return (granted, None);
    }
    let is_excluded = granted.contains(Signal::Sensitive)
        && facts.sensitive_consent != SensitiveConsent::NotApplicable;
    (granted.without(&[Signal::Sensitive]), is_excluded.then_some(ReasonCode::SensitiveExcluded))
}

/// Step 6: decides where the stored profile may be read.
fn choose_profile_read(
    law: &ApplicablePolicy,
    home_status: HomeStatus,
) -> (ProfileRead, Option<ReasonCode>) {
    if home_status == HomeStatus::Unreachable {
        (ProfileRead::Nowhere, Some(ReasonCode::HomeUnreachable))
    } else if law.home.can_reach(&law.location) {
        (ProfileRead::Location, None)
    } else if law.location.can_reach(&law.home) {
        (ProfileRead::Home, Some(ReasonCode::ScoredAtHome))
    } else {
        (ProfileRead::Nowhere, Some(ReasonCode::ExportBarred))
    }
}

/// Step 8: decides whether an event is linked, counted or dropped.
pub(super) fn place_event(
    needed: SignalSet,
    storable: SignalSet,
    linked: &EventPlacement,
) -> EventPlacement {
    if needed.is_subset(storable) {
        linked.clone()
    } else if storable.contains(Signal::Context) {
        EventPlacement::Aggregate
    } else {
        EventPlacement::None
    }
}

/// Step 8: decides where a linked event may be stored.
fn place_linked_event(
    law: &ApplicablePolicy,
    home_status: HomeStatus,
) -> (EventPlacement, Option<ReasonCode>) {
    let home_domain = find_storage_domain(law, &law.home);
    let location_domain = find_storage_domain(law, &law.location);

    match (home_domain, home_status, location_domain) {
        (Some(home), HomeStatus::Reachable, _) => (EventPlacement::Linked(home.clone()), None),
        (Some(_), HomeStatus::Unreachable, Some(location)) => {
            (EventPlacement::Buffer(location.clone()), Some(ReasonCode::StoreBuffered))
        }
        (None, _, Some(location)) => {
            (EventPlacement::Linked(location.clone()), Some(ReasonCode::StoredAtLocation))
        }
        _ => (EventPlacement::None, Some(ReasonCode::StoreBarred)),
    }
}

/// Returns the domain of a jurisdiction, if the policies of both home and location allow storing data there.
fn find_storage_domain<'a>(
    law: &ApplicablePolicy,
    jurisdiction: &'a JurisdictionRules,
) -> Option<&'a DomainId> {
    if law.home.can_reach(jurisdiction) && law.location.can_reach(jurisdiction) {
        jurisdiction.domain.as_ref()
    } else {
        None
    }
}
