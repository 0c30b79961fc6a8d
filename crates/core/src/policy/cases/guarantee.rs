//! Guarantees: plain claims about all requests of a place. Each is proven like a row with `*` of `policy test`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use jiff::civil::Date;

use super::proof::{DayChoice, ProofProgress};
use super::{CasePattern, ExpectedAnswer, FactGrid, list_guarantees};
use crate::ids::{DomainId, Jurisdiction};
use crate::places::{name_domain, name_place_code};
use crate::policy::{
    ADULT_AGE, AgeAssurance, AgeBand, Consent, DecisionInput, FieldChange, HomeStatus, ListPurpose,
    LocalHour, PackSet, PersonalizationToggle, SensitiveConsent, StrictnessChange, decide,
    describe_variant, diff_sets,
};

/// The countries outside the European Union that share its guarantees.
const EEA_COUNTRIES: [&str; 3] = ["IS", "LI", "NO"];

/// The requests that a guarantee is about, and the data that they must not use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GuaranteeKind {
    OptIn,
    Refusal,
    SwitchOff,
    ParentBelow(u8),
    MinorBehavior,
    MinorAdvertising,
    SensitiveAdvertising,
}

impl GuaranteeKind {
    fn select_facts(self) -> FactGrid {
        let mut grid = FactGrid::all();
        // The usual values come first, so that a counterexample is an everyday request.
        grid.home_status.retain(|status| *status != HomeStatus::Reachable);
        grid.home_status.insert(0, HomeStatus::Reachable);
        grid.age_assurance.retain(|assurance| *assurance != AgeAssurance::Declared);
        grid.age_assurance.insert(0, AgeAssurance::Declared);
        grid.local_hour.retain(|hour| *hour != LocalHour::UNKNOWN);
        grid.local_hour.insert(0, LocalHour::UNKNOWN);
        let is_below =
            |years: u8| move |band: &AgeBand| band.lower_bound().is_some_and(|age| age < years);
        match self {
            Self::OptIn => grid.consent = vec![Consent::None, Consent::Refused, Consent::Withdrawn],
            Self::Refusal => grid.consent = vec![Consent::Refused, Consent::Withdrawn],
            Self::SwitchOff => grid.toggle = vec![PersonalizationToggle::Off],
            Self::ParentBelow(years) => {
                grid.age_band.retain(is_below(years));
                grid.consent.retain(|consent| *consent != Consent::Parental);
            }
            Self::MinorBehavior => grid.age_band.retain(is_below(ADULT_AGE)),
            Self::MinorAdvertising => {
                grid.age_band.retain(is_below(ADULT_AGE));
                grid.purpose = vec![ListPurpose::Advertising];
            }
            Self::SensitiveAdvertising => grid.purpose = vec![ListPurpose::Advertising],
        }
        grid
    }

    fn to_expected_answer(self) -> ExpectedAnswer {
        let unprofiled = "contextual|popular_k|editorial|silent";
        let without_behavior = format!("explicit_only|following|session_only|{unprofiled}");
        let without_sensitive = format!("profile_std|{without_behavior}");
        let unlinked = "aggregate|none";
        let (variant, profile_read, event_store) = match self {
            Self::OptIn | Self::SwitchOff | Self::ParentBelow(_) | Self::MinorAdvertising => {
                (unprofiled, "no", unlinked)
            }
            Self::Refusal | Self::MinorBehavior => (without_behavior.as_str(), "*", unlinked),
            Self::SensitiveAdvertising => (without_sensitive.as_str(), "*", "*"),
        };
        ExpectedAnswer::from_cells([variant, profile_read, event_store, "*", "*"])
    }
}

/// A claim about all users who live in a place or send a request from it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyGuarantee {
    /// The place, with all its parts and spellings.
    pub place: Jurisdiction,
    pub(super) kind: GuaranteeKind,
    /// The law behind the claim.
    pub citation: &'static str,
    /// The first day, if the law came after the place's first pack.
    pub(super) since: Option<Date>,
}

impl PolicyGuarantee {
    /// Returns a name that stays when the wording changes, such as `EU-DE/parent`.
    pub fn format_id(&self) -> String {
        let kind = match self.kind {
            GuaranteeKind::OptIn => "consent",
            GuaranteeKind::Refusal => "refusal",
            GuaranteeKind::SwitchOff => "switch",
            GuaranteeKind::ParentBelow(_) => "parent",
            GuaranteeKind::MinorBehavior => "minor-behavior",
            GuaranteeKind::MinorAdvertising => "minor-advertising",
            GuaranteeKind::SensitiveAdvertising => "sensitive-advertising",
        };
        format!("{}/{kind}", self.place)
    }

    /// Returns the claim as a sentence.
    pub fn describe_claim(&self) -> String {
        let claim = match self.kind {
            GuaranteeKind::OptIn => "is profiled without consent",
            GuaranteeKind::Refusal => {
                "who has refused or withdrawn consent is profiled by past behavior"
            }
            GuaranteeKind::SwitchOff => "who has switched personalization off is profiled",
            GuaranteeKind::ParentBelow(years) => {
                &format!("whose stated age is under {years} is profiled without a parent's consent")
            }
            GuaranteeKind::MinorBehavior => {
                "whose stated age is under 18 is profiled by past behavior"
            }
            GuaranteeKind::MinorAdvertising => {
                "whose stated age is under 18 gets advertising by profile"
            }
            GuaranteeKind::SensitiveAdvertising => "gets advertising by sensitive data",
        };
        let place =
            if self.is_for_eea() { "the European Economic Area" } else { &name_place(&self.place) };
        let since = self.since.map(|day| format!(", from {day} on")).unwrap_or_default();
        format!("No user in {place} {claim}{since}.")
    }

    fn is_for_eea(&self) -> bool {
        self.place.as_str() == "EU"
    }

    fn has_place(&self, code: &Jurisdiction) -> bool {
        code.is_within(&self.place)
            || self.is_for_eea()
                && code.to_canonical().prefixes().any(|prefix| EEA_COUNTRIES.contains(&prefix))
    }

    /// Returns whether the claim is about a place, or about a part of it.
    pub fn is_about(&self, place: &Jurisdiction) -> bool {
        self.has_place(place) || self.place.is_within(place)
    }

    /// Returns whether the claim counts on one of the days, while `domain` stores the place's residents.
    pub fn is_owed_by(
        &self,
        domain: &DomainId,
        packs: &PackSet,
        days: &RangeInclusive<Date>,
    ) -> bool {
        let is_home = |day| packs.resolve_place(&self.place, day).domain.as_ref() == Some(domain);
        self.list_days(packs, days).into_iter().any(is_home)
    }

    /// Returns one day for each law of the period.
    fn list_days(&self, packs: &PackSet, days: &RangeInclusive<Date>) -> BTreeSet<Date> {
        let mut turning =
            packs.list_turning_days(self.since.unwrap_or(Date::MIN).max(*days.start()));
        turning.retain(|day| days.contains(day));
        turning
    }

    /// Returns one code at least for each law within the place.
    fn list_codes(&self, mut claimed: BTreeSet<Jurisdiction>) -> Vec<Jurisdiction> {
        claimed.extend(self.place.list_other_codes());
        claimed.retain(|code| self.has_place(code) && *code != self.place);
        std::iter::once(self.place.clone()).chain(claimed).collect()
    }

    /// Describes a request that breaks the claim under one of the sets of packs, on its days. `None` proves the claim.
    pub fn find_counterexample(
        &self,
        laws: &[(&PackSet, &RangeInclusive<Date>)],
    ) -> Option<String> {
        let mut progress = ProofProgress::default();
        for (packs, days) in laws {
            let codes = self.list_codes(packs.list_codes());
            if let Some(request) = self.find_breach(packs, &codes, days, &mut progress) {
                return Some(describe_request(packs, &request));
            }
        }
        None
    }

    /// Tries the residents at home, the residents anywhere, and all visitors.
    fn find_breach(
        &self,
        packs: &PackSet,
        codes: &[Jurisdiction],
        days: &RangeInclusive<Date>,
        progress: &mut ProofProgress,
    ) -> Option<DecisionInput> {
        let at_home = CasePattern {
            id: self.format_id(),
            expected: self.kind.to_expected_answer(),
            days: self.list_days(packs, days).into_iter().map(DayChoice::Single).collect(),
            homes: Some(codes.to_vec()),
            locations: Some(codes.to_vec()),
            facts: self.kind.select_facts(),
        };
        let travelers = CasePattern { locations: None, ..at_home.clone() };
        let visitors = CasePattern { homes: None, ..at_home.clone() };
        let patterns = [at_home, travelers, visitors];
        patterns.iter().find_map(|pattern| Some(pattern.continue_proof(packs, progress)?.input))
    }
}

/// Returns the guarantees that a change ends from `today` on, each with a counterexample. One that has ended already
/// comes again if the change ends it in a further place, or earlier.
pub fn list_ended_guarantees(
    old: &PackSet,
    new: &PackSet,
    today: Date,
) -> Vec<(PolicyGuarantee, String)> {
    let mut loosened = diff_sets(old, new, today);
    loosened
        .retain(|change| FieldChange::combine_all(&change.fields) != StrictnessChange::Tightening);
    let future = today..=Date::MAX;
    let mut ended = Vec::new();
    for guarantee in list_guarantees(new) {
        if !loosened.iter().flat_map(|change| &change.places).any(|place| guarantee.is_about(place))
        {
            continue;
        }
        let codes = guarantee.list_codes(&old.list_codes() | &new.list_codes());
        if guarantee.find_breach(new, &codes, &future, &mut ProofProgress::default()).is_none() {
            continue;
        }
        let request = codes.chunks(1).find_map(|code| {
            let request =
                guarantee.find_breach(new, code, &future, &mut ProofProgress::default())?;
            let same_day = request.date..=request.date;
            guarantee
                .find_breach(old, code, &same_day, &mut ProofProgress::default())
                .is_none()
                .then_some(request)
        });
        ended.extend(request.map(|request| (guarantee, describe_request(new, &request))));
    }
    ended
}

/// Names a place as a sentence has it: `Germany`, or `the Netherlands`.
fn name_place(place: &Jurisdiction) -> String {
    let canonical = place.to_canonical();
    let code = canonical.as_str().trim_start_matches("EU-");
    match name_place_code(canonical.as_str()) {
        Some(_) if !code.contains('-') => name_domain(code),
        name => name.unwrap_or_else(|| place.to_string()),
    }
}

fn describe_request(packs: &PackSet, request: &DecisionInput) -> String {
    let DecisionInput { date, home, location, facts } = request;
    let consent = match facts.consent {
        Consent::None => "has not consented",
        Consent::Granted => "has consented alone",
        Consent::Refused => "has refused consent",
        Consent::Withdrawn => "has withdrawn consent",
        Consent::Parental => "has a parent's consent",
    };
    let sensitive = if facts.sensitive_consent == SensitiveConsent::Yes {
        ", also to sensitive data"
    } else {
        ""
    };
    format!(
        "On {date}, a user of age {} in {} {consent}{sensitive}, and gets the ranking “{}”. \
         The request: home {home}, location {location}, service {}, purpose {}, hour {}, age assurance {}.",
        facts.age_band,
        name_place(location),
        describe_variant(decide(packs, request).variant).name,
        facts.service,
        facts.purpose,
        facts.local_hour,
        facts.age_assurance
    )
}
