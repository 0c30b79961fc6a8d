//! Each entry of a pack as a sentence.

use std::collections::BTreeSet;

use super::variants::describe_variant;
use crate::places::{name_country, name_domain};
use crate::policy::{
    AgeAssurance, AgeBound, DomainSet, LegalSource, LegalStatus, LimitKind, LimitValues,
    ListPurpose, PackFile, PackRef, PackTransfer, ProcessingBasis, ResolvedRule, RuleConditions,
    RuleTerms, Service, SignalCap,
};

/// A rule, a limit, a transfer or an age of consent, in English.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct LawSentence {
    /// The pack, or `STRICT`.
    pub pack: String,
    /// The pack's version.
    pub version: u32,
    /// The line of the entry in the pack's file.
    pub line: usize,
    /// The sentence.
    pub text: String,
    /// The law behind it.
    pub cite: String,
    /// The certainty of the reading.
    pub status: LegalStatus,
}

impl LawSentence {
    fn new(pack: &PackRef, text: String, source: &LegalSource) -> Self {
        Self {
            pack: pack.pack.to_string(),
            version: pack.version,
            line: source.line,
            text,
            cite: source.cite.clone(),
            status: source.status,
        }
    }
}

impl PackFile {
    /// Describes the age of consent, if the file sets it, and then each rule.
    pub fn describe_rules(&self) -> Vec<LawSentence> {
        let rules = self.rules().iter().map(|rule| {
            self.make_sentence(describe_rule(&rule.conditions, &rule.terms), &rule.source)
        });
        self.describe_consent_age().into_iter().chain(rules).collect()
    }

    /// Describes each entry of `[[limits]]`.
    pub fn describe_limits(&self) -> Vec<LawSentence> {
        self.limits()
            .iter()
            .map(|entry| self.make_sentence(describe_limits(&entry.values), &entry.source))
            .collect()
    }

    /// Describes each transfer.
    pub fn describe_transfers(&self) -> Vec<LawSentence> {
        self.transfers()
            .iter()
            .map(|entry| self.make_sentence(describe_transfer(entry), &entry.source))
            .collect()
    }

    /// Describes the rules, limits and transfers that `other` lacks.
    pub fn describe_entries_beyond(&self, other: Option<&Self>) -> Vec<LawSentence> {
        let shared = other.map(Self::describe_entries).unwrap_or_default();
        let shared: BTreeSet<_> = shared.iter().map(|one| (&one.text, &one.cite)).collect();
        let mut own = self.describe_entries();
        own.retain(|one| !shared.contains(&(&one.text, &one.cite)));
        own
    }

    fn describe_entries(&self) -> Vec<LawSentence> {
        [self.describe_rules(), self.describe_limits(), self.describe_transfers()].concat()
    }

    pub(super) fn describe_consent_age(&self) -> Option<LawSentence> {
        let age = self.consent_age()?;
        let lowest = age
            .lowest
            .map(|lowest| format!(" Places within it may lower that to {lowest}."))
            .unwrap_or_default();
        Some(self.make_sentence(
            format!("A child consents alone from the age of {}.{lowest}", age.years),
            &age.source,
        ))
    }

    fn make_sentence(&self, text: String, source: &LegalSource) -> LawSentence {
        LawSentence::new(&PackRef::from_file(self), text, source)
    }
}

impl ResolvedRule {
    /// Describes the rule, with the age of consent as a number.
    pub fn describe(&self) -> LawSentence {
        let conditions =
            RuleConditions { below: self.below.map(AgeBound::Years), ..self.rule.conditions };
        LawSentence::new(
            &self.pack,
            describe_rule(&conditions, &self.rule.terms),
            &self.rule.source,
        )
    }
}

/// Joins words as `a, b and c`.
fn join_words<'a>(words: impl Iterator<Item = &'a str>) -> String {
    match words.collect::<Vec<_>>().as_slice() {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        few => few.concat(),
    }
}

fn describe_rule(conditions: &RuleConditions, terms: &RuleTerms) -> String {
    let mut clauses: Vec<_> =
        terms.basis.map(|basis| describe_basis(basis).to_owned()).into_iter().collect();
    let unmet = match terms.basis {
        Some(ProcessingBasis::Free | ProcessingBasis::OptOut) => "after an objection",
        Some(_) => "without it",
        None => "without the needed consent",
    };
    clauses.extend(terms.without.map(|cap| format!("{unmet}, {}", describe_cap(cap))));
    let met = if clauses.is_empty() { "" } else { "at best, " };
    clauses.extend(terms.at_most.map(|cap| format!("{met}{}", describe_cap(cap))));
    clauses.extend(terms.diversity_floor.map(|floor| {
        format!("recommended items differ by at least {floor}, where 0 is alike and 0.5 unrelated")
    }));
    clauses.extend(terms.local_share.0.iter().map(|(origin, share)| {
        let origin = name_country(origin).map_or(origin.to_string(), |_| name_domain(origin));
        format!("a share of at least {share} of the recommended items comes from {origin}")
    }));
    if !terms.duties.is_empty() {
        clauses.push(format!(
            "the operator must also see to “{}”",
            terms.duties.iter().map(String::as_str).collect::<Vec<_>>().join("”, “")
        ));
    }
    format!("{}: {}.", describe_conditions(conditions), clauses.join("; "))
}

fn describe_conditions(conditions: &RuleConditions) -> String {
    let name_service = |service| match service {
        Service::General => "general services",
        Service::Social => "social networks",
        Service::VeryLargePlatform => "very large platforms",
        Service::VideoOnDemand => "video on demand",
    };
    let name_purpose = |purpose| match purpose {
        ListPurpose::Feed => "feeds",
        ListPurpose::Notification => "notifications",
        ListPurpose::Advertising => "advertising",
    };
    let parts = [
        Some(match conditions.below {
            None => "For everybody".to_owned(),
            Some(AgeBound::Years(years)) => format!("For people below {years}"),
            Some(AgeBound::ConsentAge) => "For people below the age of consent".to_owned(),
        }),
        conditions
            .proof_needed
            .filter(|proof| *proof > AgeAssurance::None)
            .map(|proof| format!(" or not {proof} to be older")),
        conditions
            .service
            .map(|named| format!(", on {}", join_words(named.iter().map(name_service)))),
        conditions
            .purpose
            .map(|named| format!(", in {}", join_words(named.iter().map(name_purpose)))),
        conditions.hours.map(|hours| format!(", from {}:00 to {}:00", hours.from, hours.before)),
    ];
    parts.into_iter().flatten().collect()
}

pub(super) fn describe_basis(basis: ProcessingBasis) -> &'static str {
    match basis {
        ProcessingBasis::ParentalOptIn => "a profile needs a parent's consent",
        ProcessingBasis::OptIn => "a profile needs consent",
        ProcessingBasis::OptOut => "a profile may be used until the person objects",
        ProcessingBasis::Free => "a profile may be used without asking",
    }
}

pub(super) fn describe_cap(cap: SignalCap) -> &'static str {
    let SignalCap::Variant(variant) = cap else {
        return "recommendations may use all data, from other services too";
    };
    describe_variant(variant).in_rule
}

fn describe_limits(values: &LimitValues) -> String {
    let numbers = values.numbers.iter().map(|(kind, number)| match kind {
        LimitKind::AccessDays => format!("A request for access is answered within {number} days."),
        LimitKind::ErasureDays => {
            format!("A request for erasure is answered within {number} days.")
        }
        LimitKind::ProfileDays => format!("An unused profile is kept for at most {number} days."),
        LimitKind::EventsDays => format!("Events are kept for at most {number} days."),
        LimitKind::LogDays => format!("The decision log is kept for {number} days."),
        LimitKind::KMin => format!("A count needs at least {number} people."),
        LimitKind::ItemSupportMin => {
            format!("An item is learned from once {number} people took it.")
        }
        LimitKind::PairSupportMin => {
            format!("Two items count as related once {number} people have interacted with both.")
        }
    });
    let budget = values
        .dp_epsilon_max
        .map(|epsilon| format!("Learning may spend a privacy budget of {epsilon}."));
    numbers.chain(budget).collect::<Vec<_>>().join(" ")
}

fn describe_transfer(transfer: &PackTransfer) -> String {
    let (DomainSet::Only(named) | DomainSet::AllExcept(named)) = &transfer.to;
    let names: Vec<_> = named.iter().map(|domain| name_domain(domain.as_str())).collect();
    let names = join_words(names.iter().map(String::as_str));
    let until = transfer.until.map(|last| format!(", until {last}")).unwrap_or_default();
    match (&transfer.to, named.is_empty()) {
        (DomainSet::Only(_), true) => "Data stay in their own domain.".to_owned(),
        (DomainSet::Only(_), false) => format!("Data may go to {names}{until}."),
        (DomainSet::AllExcept(_), true) => format!("Data may go to every domain{until}."),
        (DomainSet::AllExcept(_), false) => {
            format!("Data may go to every domain but {names}{until}.")
        }
    }
}
