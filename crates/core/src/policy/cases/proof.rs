//! Proves an expected answer for all requests that a row with `*` stands for.
//!
//! They can be billions. But days and places with the same law have the same answers, and so have requests whose
//! matching rules give the same terms. One request of each such class is decided.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::civil::Date;

use super::{ExpectedAnswer, FactGrid, PolicyCase};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{
    ADULT_AGE, ApplicablePolicy, CombinedTerms, DecisionInput, EffectivePolicy,
    GlobalPrivacyControl, HomeStatus, JurisdictionRules, PackSet, RequestFacts, STRICT_ID,
    SignalSet, decide_with,
};

/// A value of the column `as_of`.
#[derive(Debug, Clone, Copy)]
pub(super) enum DayChoice {
    Single(Date),
    Since(Date),
}

/// A row that stands for many requests.
#[derive(Debug, Clone)]
pub struct CasePattern {
    /// The name of the case.
    pub id: String,
    /// The answer that every request must get.
    pub expected: ExpectedAnswer,
    pub(super) days: Vec<DayChoice>,
    /// `None` stands for every place.
    pub(super) homes: Option<Vec<Jurisdiction>>,
    pub(super) locations: Option<Vec<Jurisdiction>>,
    pub(super) facts: FactGrid,
}

/// A request that does not get the expected answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CounterExample {
    /// The request.
    pub input: DecisionInput,
    /// The columns that differ, in words.
    pub differences: Vec<String>,
}

/// All that a decision reads of a law, besides its rules.
type LawClass = ([Option<DomainId>; 2], [bool; 6], SignalSet);
/// The terms of a request, and whether its user is an adult, if that is known.
type SituationClass = (CombinedTerms, Option<bool>);

/// The laws and classes that are proven for one grid of facts and one expected answer, under any packs.
#[derive(Default)]
pub(super) struct ProofProgress {
    laws: Vec<JurisdictionRules>,
    seen_pairs: BTreeSet<(usize, usize)>,
    proven: BTreeMap<LawClass, BTreeSet<SituationClass>>,
}

impl CasePattern {
    pub(super) fn into_first_case(self) -> Option<PolicyCase> {
        let (DayChoice::Single(date) | DayChoice::Since(date)) = *self.days.first()?;
        let situation = *self.facts.list_situations(&EffectivePolicy::default()).first()?;
        let facts = *self.facts.list_choices(situation).first()?;
        let input = DecisionInput {
            date,
            home: self.homes?.first()?.clone(),
            location: self.locations?.first()?.clone(),
            facts,
        };
        Some(PolicyCase { id: self.id, input, expected: self.expected })
    }

    /// Returns a request of the row whose answer is not the expected one. `None` proves the row.
    pub fn find_counter_example(&self, packs: &PackSet) -> Option<CounterExample> {
        self.continue_proof(packs, &mut ProofProgress::default())
    }

    /// Does the same, and skips what `progress` has proven. A counterexample makes `progress` invalid.
    pub(super) fn continue_proof(
        &self,
        packs: &PackSet,
        progress: &mut ProofProgress,
    ) -> Option<CounterExample> {
        let every_place = || packs.list_codes().into_iter().chain(STRICT_ID.parse()).collect();
        let places =
            [&self.homes, &self.locations].map(|named| named.clone().unwrap_or_else(every_place));
        let days = self.days.iter().flat_map(|choice| match *choice {
            DayChoice::Single(day) => BTreeSet::from([day]),
            DayChoice::Since(day) => packs.list_turning_days(day),
        });
        let ProofProgress { laws, seen_pairs, proven } = progress;
        for date in days {
            let [homes, locations] = places.each_ref().map(|places| {
                let numbered = places
                    .iter()
                    .rev()
                    .map(|place| (number_law(laws, packs.resolve_place(place, date)), place));
                numbered.collect::<BTreeMap<_, _>>()
            });
            let pairs = homes
                .iter()
                .flat_map(|home| locations.iter().map(move |location| (home, location)));
            for ((_, &home), (_, &location)) in
                pairs.filter(|(home, location)| seen_pairs.insert((*home.0, *location.0)))
            {
                let law = packs.resolve_policy(home, location, date);
                if let Some((facts, differences)) =
                    self.check_law(&law, proven.entry(classify_law(&law)).or_default())
                {
                    let input = DecisionInput {
                        date,
                        home: home.clone(),
                        location: location.clone(),
                        facts,
                    };
                    return Some(CounterExample { input, differences });
                }
            }
        }
        None
    }

    fn check_law(
        &self,
        law: &ApplicablePolicy,
        proven: &mut BTreeSet<SituationClass>,
    ) -> Option<(RequestFacts, Vec<String>)> {
        let classify = |facts: &RequestFacts| {
            (
                law.policy.combine_terms(facts),
                facts.age_band.lower_bound().map(|age| age >= ADULT_AGE),
            )
        };
        let open = self
            .facts
            .list_situations(&law.policy)
            .into_iter()
            .filter(|facts| proven.insert(classify(facts)));
        open.flat_map(|situation| self.facts.list_choices(situation))
            .map(|facts| (facts, self.expected.list_differences(&decide_with(law, &facts))))
            .find(|(_, differences)| !differences.is_empty())
    }
}

/// Returns the position of a law in the list, which takes it if it is new.
fn number_law(laws: &mut Vec<JurisdictionRules>, law: JurisdictionRules) -> usize {
    laws.iter().position(|known| *known == law).unwrap_or_else(|| {
        laws.push(law);
        laws.len() - 1
    })
}

fn classify_law(law: &ApplicablePolicy) -> LawClass {
    let home = &law.home;
    let location = &law.location;
    let flags = [
        home.can_reach(home),
        home.can_reach(location),
        location.can_reach(home),
        location.can_reach(location),
        law.jurisdiction_unknown,
        law.strictest_law_applied,
    ];
    ([home.domain.clone(), location.domain.clone()], flags, law.suspended_signals())
}

impl fmt::Display for CounterExample {
    /// Writes the request as the flags of `policy explain`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DecisionInput { date, home, location, facts } = &self.input;
        write!(
            f,
            "{}, for --as-of {date} --home {home} --location {location}",
            self.differences.join("; ")
        )?;
        write!(
            f,
            " --service {} --purpose {} --local-hour {}",
            facts.service, facts.purpose, facts.local_hour
        )?;
        write!(f, " --age {} --age-assurance {}", facts.age_band, facts.age_assurance)?;
        write!(
            f,
            " --consent {} --toggle {} --sensitive {}",
            facts.consent, facts.toggle, facts.sensitive_consent
        )?;
        f.write_str(if facts.gpc == GlobalPrivacyControl::Sent { " --gpc" } else { "" })?;
        f.write_str(if facts.home_status == HomeStatus::Unreachable {
            " --home-unreachable"
        } else {
            ""
        })
    }
}
