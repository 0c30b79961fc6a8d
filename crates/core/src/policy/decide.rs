//! The decision of a request, step by step. Every input gets a decision, and missing facts make it stricter. Routers
//! and nodes run the same code.

use std::sync::Arc;

use super::terms::UNKNOWN_MINOR_AGE;
use super::{
    ADULT_AGE, AgeBand, AlgorithmVariant, ApplicableLaw, ClosedEnum as _, CombinedTerms, Consent,
    Decision, DecisionInput, DecisionTrace, EventPlacement, GlobalPrivacyControl, HomeStatus,
    JurisdictionRules, ListPurpose, LocalHour, PackSet, PersonalizationToggle, ProcessingBasis,
    ProfileRead, ReasonCode, ReasonCodeSet, RequestFacts, SensitiveConsent, Signal, SignalSet,
};

/// Decides one request. It never fails, but it can refuse. An unknown place or a missing pack counts as STRICT.
pub fn decide(packs: &PackSet, input: &DecisionInput) -> Decision {
    let law = packs.resolve_law(&input.home, &input.location, input.date);
    decide_with(&law, &input.facts)
}

/// Decides with a law that the caller has resolved before (step 1).
pub fn decide_with(law: &ApplicableLaw, facts: &RequestFacts) -> Decision {
    let terms = law.policy.combine_terms(facts);
    let is_basis_met = is_basis_met(terms.basis, facts.consent);
    let (lawful, sensitive_reason) = grant_signals(&terms, is_basis_met, facts);
    let storable_signals = lawful.difference(law.suspended_signals());
    let has_stored_signal = !storable_signals.intersection(SignalSet::STORED).is_empty();
    let ((profile_read, read_reason), (linked_placement, store_reason)) = if has_stored_signal {
        (choose_profile_read(law, facts.home_status), place_linked_event(law, facts.home_status))
    } else {
        ((ProfileRead::Nowhere, None), (EventPlacement::None, None))
    };
    let granted_signals = match profile_read {
        ProfileRead::Nowhere => storable_signals.difference(SignalSet::STORED),
        ProfileRead::Location | ProfileRead::Home => storable_signals,
    };
    let variant = AlgorithmVariant::from_granted_signals(granted_signals);
    let step_reasons = [
        Some(basis_reason(&terms, is_basis_met, facts.consent)),
        sensitive_reason,
        (storable_signals != lawful).then_some(ReasonCode::Suspended),
        read_reason,
        (variant == AlgorithmVariant::Silent && terms.has_hours_rule)
            .then_some(ReasonCode::QuietHours),
        if storable_signals.contains(Signal::Behavior) { store_reason } else { None },
    ];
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
        reasons: request_reasons(law, &terms, facts)
            .union(step_reasons.into_iter().flatten().collect()),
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

/// Returns where the profile may be read with any consent, purpose and hour. Routers know none of these.
pub fn find_possible_profile_read(law: &ApplicableLaw, facts: &RequestFacts) -> ProfileRead {
    let hours = || law.policy.select_distinct_hours(LocalHour::all());
    let others = ListPurpose::ALL.iter().flat_map(|&purpose| {
        hours().into_iter().map(move |local_hour| RequestFacts { purpose, local_hour, ..*facts })
    });
    let mut reads = std::iter::once(*facts)
        .chain(others)
        .map(|facts| decide_with(law, &facts.most_permissive()).profile_read);
    reads.find(|read| *read != ProfileRead::Nowhere).unwrap_or(ProfileRead::Nowhere)
}

/// Returns whether step 8 sends linked events to a home that can be reached. Lists are then ranked there too, also
/// where step 6 would allow the location: the profile has those events, and it does not travel.
pub fn are_events_linked_at_home(law: &ApplicableLaw) -> bool {
    let (placement, _) = place_linked_event(law, HomeStatus::Reachable);
    matches!(placement, EventPlacement::Linked(domain) if law.home.domain.as_ref() == Some(&domain))
}

fn assume_age(law: &ApplicableLaw, terms: &CombinedTerms, facts: &RequestFacts) -> u8 {
    let is_doubted = terms.has_unsure_age
        || law.jurisdiction_unknown
        || law.policy.unknown_is_minor.contains(facts.service);
    facts.age_band.lower_bound().unwrap_or(if is_doubted { UNKNOWN_MINOR_AGE } else { ADULT_AGE })
}

/// Returns the codes that describe the places, the age and the user's switches.
fn request_reasons(
    law: &ApplicableLaw,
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

/// Step 4. A switch that is on is not consent.
fn is_basis_met(basis: ProcessingBasis, consent: Consent) -> bool {
    match consent {
        Consent::Parental => true,
        Consent::Granted => basis >= ProcessingBasis::OptIn,
        Consent::None => basis >= ProcessingBasis::OptOut,
        Consent::Refused | Consent::Withdrawn => false,
    }
}

/// Returns the one code about the basis.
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
    law: &ApplicableLaw,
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
fn place_linked_event<'a>(
    law: &'a ApplicableLaw,
    home_status: HomeStatus,
) -> (EventPlacement, Option<ReasonCode>) {
    let allowed = |place: &'a JurisdictionRules| {
        let domain = place.domain.as_ref()?;
        (law.home.can_reach(place) && law.location.can_reach(place)).then_some(domain)
    };
    match (allowed(&law.home), home_status, allowed(&law.location)) {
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
