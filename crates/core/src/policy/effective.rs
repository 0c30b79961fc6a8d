//! The effective policy: all rules and limits that hold together. It does steps 2 and 3 of a decision.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use super::terms::UNKNOWN_MINOR_AGE;
use super::{
    ADULT_AGE, AgeAssurance, AgeBand, AgeBound, AlgorithmVariant, LegalSource, LegalStatus,
    LimitValues, ListPurpose, LocalHour, OriginQuotas, PackFile, PackRef, PackRule,
    ProcessingBasis, Ratio, RequestFacts, RuleConditions, RuleTerms, ServiceSet, SignalCap,
    SignalSet, Strictness,
};

/// A rule with the age of consent of one place filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedRule {
    /// The pack that has the rule.
    pub pack: PackRef,
    /// The rule's position in that pack.
    position: usize,
    /// The value of `below`, in years.
    pub below: Option<u8>,
    pub rule: Arc<PackRule>,
}

/// The result of testing a rule against a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RuleMatch {
    No,
    Yes,
    /// The rule matches only because the age is not sure enough.
    UnsureAge,
}

/// The terms about signals of all rules that match a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CombinedTerms {
    /// The strictest basis.
    pub basis: ProcessingBasis,
    /// The signals allowed with any consent.
    pub at_most: SignalSet,
    /// The signals allowed while the basis is not met.
    pub without: SignalSet,
    /// Whether a rule with `below` matches.
    pub has_age_rule: bool,
    /// Whether such a rule matches only because the age is not sure enough.
    pub has_unsure_age: bool,
    /// Whether a rule with `hours` matches.
    pub has_hours_rule: bool,
}

/// The rules and limits of one or more packs. The default has none, and restricts nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EffectivePolicy {
    /// INVARIANT: sorted, and no rule stands twice.
    rules: Vec<ResolvedRule>,
    /// The winning limits.
    pub limits: LimitValues,
    /// The services on which a pack of schema 1 lets an unknown age count as 13, for the rules of all packs.
    pub(crate) unknown_is_minor: ServiceSet,
}

static STRICT: LazyLock<EffectivePolicy> = LazyLock::new(|| {
    let cap = |variant| Some(SignalCap::Variant(variant));
    let plain_list = RuleTerms {
        basis: Some(ProcessingBasis::ParentalOptIn),
        without: cap(AlgorithmVariant::Editorial),
        at_most: cap(AlgorithmVariant::Editorial),
        ..RuleTerms::default()
    };
    let nothing = RuleTerms { at_most: cap(AlgorithmVariant::Silent), ..RuleTerms::default() };
    let unasked = [ListPurpose::Notification, ListPurpose::Advertising].into_iter().collect();
    let rule = |position, purpose, terms| {
        let conditions = RuleConditions { purpose, ..RuleConditions::default() };
        let source =
            LegalSource { cite: "built in".to_owned(), status: LegalStatus::Settled, line: 0 };
        ResolvedRule {
            pack: PackRef::strict(),
            position,
            below: None,
            rule: Arc::new(PackRule { conditions, terms, source }),
        }
    };
    EffectivePolicy {
        rules: vec![rule(0, None, plain_list), rule(1, Some(unasked), nothing)],
        ..EffectivePolicy::default()
    }
});

impl EffectivePolicy {
    /// Returns STRICT. It holds for a place whose pack is unknown, unreadable or expired.
    pub fn strict() -> Self {
        STRICT.clone()
    }

    /// Returns the policy of a pack and its ancestors, from the pack itself upwards.
    pub(crate) fn from_chain(chain: &[Arc<PackFile>]) -> Self {
        let consent_age = chain.iter().find_map(|file| file.consent_age());
        let to_years = |bound| match bound {
            AgeBound::Years(years) => years,
            AgeBound::ConsentAge => consent_age.map_or(ADULT_AGE, |age| age.years),
        };
        let root = chain.last().map_or(&[][..], |root| root.limits());
        let limits = LimitValues::from_chain(root, chain.iter().flat_map(|file| file.limits()));
        let mut policy = Self { limits, ..Self::default() };
        for file in chain {
            let pack = PackRef::from_file(file);
            policy.rules.extend(file.rules().iter().enumerate().map(|(position, rule)| {
                ResolvedRule {
                    pack: pack.clone(),
                    position,
                    below: rule.conditions.below.map(to_years),
                    rule: Arc::clone(rule),
                }
            }));
            if let Some(translation) = &file.content.translation {
                policy.unknown_is_minor =
                    policy.unknown_is_minor.union(translation.unknown_is_minor);
            }
        }
        policy.with_sorted_rules()
    }

    fn with_sorted_rules(mut self) -> Self {
        self.rules
            .sort_by(|a, b| (&a.pack, a.position, a.below).cmp(&(&b.pack, b.position, b.below)));
        self.rules.dedup();
        self
    }

    /// Returns all rules, by pack and in the order of their files.
    pub fn rules(&self) -> &[ResolvedRule] {
        &self.rules
    }

    /// Step 2: tests one rule.
    pub(crate) fn test_rule(&self, resolved: &ResolvedRule, facts: &RequestFacts) -> RuleMatch {
        let conditions = &resolved.rule.conditions;
        if conditions.service.is_some_and(|named| !named.contains(facts.service))
            || conditions.purpose.is_some_and(|named| !named.contains(facts.purpose))
            || conditions.hours.is_some_and(|hours| !hours.contains(facts.local_hour))
        {
            return RuleMatch::No;
        }
        let age = facts.age_band.lower_bound().unwrap_or(ADULT_AGE);
        let Some(below) = resolved.below.filter(|below| age >= *below) else {
            return RuleMatch::Yes;
        };
        let needed = conditions.proof_needed.unwrap_or(AgeAssurance::None);
        let is_unsure = match facts.age_band {
            AgeBand::Unknown => {
                needed > AgeAssurance::None
                    || below > UNKNOWN_MINOR_AGE && self.unknown_is_minor.contains(facts.service)
            }
            _ => facts.age_assurance < needed,
        };
        if is_unsure { RuleMatch::UnsureAge } else { RuleMatch::No }
    }

    /// Iterates over the rules that match a request.
    pub fn matching_rules<'a>(
        &'a self,
        facts: &RequestFacts,
    ) -> impl Iterator<Item = &'a ResolvedRule> + use<'a> {
        let facts = *facts;
        self.rules.iter().filter(move |rule| self.test_rule(rule, &facts) != RuleMatch::No)
    }

    /// Step 3: puts the terms about signals together.
    pub fn combine_terms(&self, facts: &RequestFacts) -> CombinedTerms {
        let all = SignalSet::all();
        let mut met = CombinedTerms {
            basis: ProcessingBasis::Free,
            at_most: all,
            without: all,
            has_age_rule: false,
            has_unsure_age: false,
            has_hours_rule: false,
        };
        for resolved in &self.rules {
            let result = self.test_rule(resolved, facts);
            if result == RuleMatch::No {
                continue;
            }
            let PackRule { conditions, terms, .. } = &*resolved.rule;
            met.basis = met.basis.min(terms.basis.unwrap_or(ProcessingBasis::Free));
            met.at_most = met.at_most.intersection(terms.at_most.map_or(all, SignalCap::signals));
            met.without = met.without.intersection(terms.without.map_or(all, SignalCap::signals));
            met.has_age_rule |= resolved.below.is_some();
            met.has_unsure_age |= result == RuleMatch::UnsureAge;
            met.has_hours_rule |= conditions.hours.is_some();
        }
        CombinedTerms { without: met.without.intersection(met.at_most), ..met }
    }

    pub(crate) fn diversity_floor(&self, facts: &RequestFacts) -> Ratio {
        self.matching_rules(facts)
            .filter_map(|found| found.rule.terms.diversity_floor)
            .max()
            .unwrap_or_default()
    }

    pub(crate) fn local_share(&self, facts: &RequestFacts) -> OriginQuotas {
        let shares = self.matching_rules(facts).map(|found| &found.rule.terms.local_share);
        shares
            .filter(|shares| !shares.0.is_empty())
            .fold(OriginQuotas::default(), |met, shares| met.meet(shares))
    }

    pub(crate) fn duties(&self, facts: &RequestFacts) -> BTreeSet<&str> {
        self.matching_rules(facts)
            .flat_map(|found| &found.rule.terms.duties)
            .map(String::as_str)
            .collect()
    }

    /// Keeps one of all hours that no rule tells apart.
    pub(crate) fn select_distinct_hours(
        &self,
        hours: impl Iterator<Item = LocalHour>,
    ) -> Vec<LocalHour> {
        let ranges: Vec<_> =
            self.rules.iter().filter_map(|found| found.rule.conditions.hours).collect();
        let mut patterns = BTreeSet::<Vec<bool>>::new();
        hours
            .filter(|hour| {
                patterns.insert(ranges.iter().map(|range| range.contains(*hour)).collect())
            })
            .collect()
    }
}

impl Strictness for EffectivePolicy {
    fn meet(&self, other: &Self) -> Self {
        Self {
            rules: self.rules.iter().chain(&other.rules).cloned().collect(),
            limits: self.limits.meet(&other.limits),
            unknown_is_minor: self.unknown_is_minor.union(other.unknown_is_minor),
        }
        .with_sorted_rules()
    }
}
