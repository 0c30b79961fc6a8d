//! Compares two laws of one place: domain, reach, limits, and the terms for every request.

use std::collections::BTreeSet;
use std::fmt::Display;

use super::JurisdictionRules;
use crate::policy::cases::FactGrid;
use crate::policy::lattice::{LowerBound, UpperBound};
use crate::policy::{
    AgeBand, ClosedEnum as _, EffectivePolicy, LimitKind, RequestFacts, Strictness,
    StrictnessChange,
};

/// One difference between two laws.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct FieldChange {
    /// The term or limit, such as `at_most`.
    pub field: &'static str,
    /// The change of strictness.
    pub change: StrictnessChange,
    /// The old value.
    pub old: String,
    /// The new value.
    pub new: String,
    /// A request that meets the difference, if not all do.
    pub example: Option<String>,
}

impl FieldChange {
    /// Returns the change of all fields together.
    pub fn combine_all<'a>(fields: impl IntoIterator<Item = &'a Self>) -> StrictnessChange {
        fields.into_iter().fold(StrictnessChange::Same, |whole, field| whole.combine(field.change))
    }
}

/// The differences found so far, each once.
#[derive(Default)]
pub(super) struct ChangeList {
    pub(super) fields: Vec<FieldChange>,
    seen: BTreeSet<(&'static str, StrictnessChange, String, String)>,
    /// The request that is being compared.
    request: Option<RequestFacts>,
}

impl ChangeList {
    pub(super) fn compare<T: Strictness + Display>(&mut self, field: &'static str, values: [T; 2]) {
        self.compare_by(field, values, T::is_at_least_as_strict_as);
    }

    pub(super) fn compare_by<T: Display>(
        &mut self,
        field: &'static str,
        [old, new]: [T; 2],
        is_as_strict: impl Fn(&T, &T) -> bool,
    ) {
        self.add_change(
            field,
            StrictnessChange::from_comparison(is_as_strict(&new, &old), is_as_strict(&old, &new)),
            old,
            new,
        );
    }

    fn add_change(
        &mut self,
        field: &'static str,
        change: StrictnessChange,
        old: impl Display,
        new: impl Display,
    ) {
        if change != StrictnessChange::Same
            && self.seen.insert((field, change, old.to_string(), new.to_string()))
        {
            let example = self.request.map(|RequestFacts { service, purpose, local_hour, age_band, age_assurance, .. }| {
                format!("{service} {purpose}, age {age_band}, assurance {age_assurance}, hour {local_hour}")
            });
            self.fields.push(FieldChange {
                field,
                change,
                old: old.to_string(),
                new: new.to_string(),
                example,
            });
        }
    }

    pub(super) fn compare_laws(&mut self, [old, new]: &[JurisdictionRules; 2]) {
        if old == new {
            return;
        }
        let laws = [old, new];
        let domains =
            laws.map(|law| law.domain.as_ref().map_or("STRICT", |domain| domain.as_str()));
        self.compare_by("domain", domains, |one, other| one == other || *one == "STRICT");
        self.compare("reach", laws.map(|law| law.reach.clone()));
        self.compare_by("suspended", laws.map(|law| law.suspended_signals), |one, other| {
            other.is_subset(*one)
        });
        let policies @ [was, is] = [&old.to_policy(), &new.to_policy()];
        for kind in LimitKind::ALL {
            self.compare_by(
                kind.as_str(),
                policies.map(|policy| policy.limits.get(*kind)),
                |one, other| kind.pick_stricter(*one, *other) == *one,
            );
        }
        self.compare(
            "dp_epsilon_max",
            policies.map(|policy| UpperBound(policy.limits.dp_epsilon_max)),
        );
        self.compare_by(
            "unknown_age minor, for other packs too",
            policies.map(|policy| policy.unknown_is_minor),
            |one, other| other.is_subset(*one),
        );
        let mut patterns = BTreeSet::new();
        for facts in FactGrid::all().list_situations(&was.meet(is)) {
            let matches = policies.map(|policy| {
                policy.rules().iter().map(|rule| policy.test_rule(rule, &facts)).collect::<Vec<_>>()
            });
            if patterns.insert((matches, facts.age_band == AgeBand::Unknown)) {
                self.compare_terms(policies, &facts, laws.iter().any(|law| law.domain.is_none()));
            }
        }
        self.request = None;
    }

    fn compare_terms(
        &mut self,
        policies: [&EffectivePolicy; 2],
        facts: &RequestFacts,
        has_strict: bool,
    ) {
        self.request = Some(*facts);
        let terms = policies.map(|policy| policy.combine_terms(facts));
        self.compare("basis", terms.map(|terms| terms.basis));
        self.compare("without", terms.map(|terms| terms.without));
        self.compare("at_most", terms.map(|terms| terms.at_most));
        if facts.age_band == AgeBand::Unknown && !has_strict {
            // This hides the items that have a minimum age.
            self.compare(
                "unknown age doubted",
                terms.map(|terms| LowerBound(terms.has_unsure_age)),
            );
        }
        self.compare(
            "diversity_floor",
            policies.map(|policy| LowerBound(policy.diversity_floor(facts))),
        );
        self.compare("local_share", policies.map(|policy| policy.local_share(facts)));
        let [old, new] = policies.map(|policy| policy.duties(facts));
        for duty in new.difference(&old) {
            self.add_change("duties", StrictnessChange::Tightening, "none", duty);
        }
        for duty in old.difference(&new) {
            self.add_change("duties", StrictnessChange::Loosening, duty, "none");
        }
    }
}
