//! A decision as its eight steps, each with the rules behind it.

use super::LawSentence;
use super::sentences::{describe_basis, describe_cap};
use crate::policy::{
    AgeBand, ApplicablePolicy, Decision, JurisdictionRules, PackResolution, ProfileRead,
    ReasonCode, RuleTerms, SensitiveConsent, Signal, SignalCap, SignalSet,
};

/// One step of a decision.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct DecisionStep {
    /// The question that the step answers.
    pub title: &'static str,
    /// The results, one a line.
    pub findings: Vec<String>,
    /// The entries of packs behind the results.
    pub rules: Vec<LawSentence>,
}

impl DecisionStep {
    fn new(title: &'static str, findings: Vec<String>, mut rules: Vec<LawSentence>) -> Self {
        rules.sort_by_cached_key(|rule| {
            (rule.pack.clone(), rule.version, rule.line, rule.text.clone())
        });
        rules.dedup();
        Self { title, findings, rules }
    }
}

/// Retells a decision that [`decide_with`](crate::policy::decide_with) made under this law.
pub fn explain_decision(law: &ApplicablePolicy, decision: &Decision) -> [DecisionStep; 8] {
    let facts = &decision.facts;
    let terms = &decision.trace.terms;
    let variant = decision.variant;
    let places = [&law.home, &law.location];
    let ages = places
        .iter()
        .filter_map(|place| place.files().find_map(|file| file.describe_consent_age()));
    let transfers =
        places.iter().flat_map(|place| place.files()).flat_map(|file| file.describe_transfers());
    let has_stored_signal =
        !decision.trace.storable_signals.intersection(SignalSet::STORED).is_empty();
    let is_transferred = has_stored_signal && law.home.domain != law.location.domain;
    let transfers: Vec<_> = if is_transferred { transfers.collect() } else { Vec::new() };
    let verdict = if decision.trace.is_basis_met { "yes" } else { "no" };
    let basis = format!(
        "{verdict}: {}, and the consent is `{}`",
        describe_basis(terms.basis),
        facts.consent
    );
    let events =
        [("a view", Signal::Behavior), ("a like", Signal::Explicit), ("a follow", Signal::Follows)];
    let events = events.map(|(name, signal)| {
        format!("{name}: {}", decision.place_event(SignalSet::from_iter([signal])))
    });
    [
        DecisionStep::new(
            "Which packs hold?",
            vec![describe_place("home", &law.home), describe_place("location", &law.location)],
            ages.collect(),
        ),
        explain_matches(decision),
        explain_terms(decision),
        DecisionStep::new(
            "Is the basis met?",
            vec![basis],
            select_rules(decision, |rule| rule.basis == Some(terms.basis)),
        ),
        explain_signals(decision),
        DecisionStep::new(
            "Where may the profile be read?",
            describe_read(law, decision),
            transfers.clone(),
        ),
        DecisionStep::new(
            "Which variant follows?",
            vec![format!("{variant}: {}", describe_cap(SignalCap::Variant(variant)))],
            Vec::new(),
        ),
        DecisionStep::new("What happens to an event?", events.into(), transfers),
    ]
}

fn select_rules(decision: &Decision, is_behind: impl Fn(&RuleTerms) -> bool) -> Vec<LawSentence> {
    decision
        .policy
        .matching_rules(&decision.facts)
        .filter(|found| is_behind(&found.rule.terms))
        .map(|found| found.describe())
        .collect()
}

fn describe_place(role: &str, place: &JurisdictionRules) -> String {
    let describe = |resolution: &PackResolution| match resolution {
        PackResolution::Strict(reason) => format!("STRICT ({reason})"),
        PackResolution::Pack(_) => resolution
            .files()
            .iter()
            .map(|file| format!("{} version {}", file.pack(), file.version()))
            .collect::<Vec<_>>()
            .join(" <- "),
    };
    let mut parts = vec![describe(&place.resolution)];
    parts.extend(place.domain.iter().map(|domain| format!("domain {domain}")));
    parts.extend(
        place.other_versions.iter().map(|other| format!("together with {}", describe(other))),
    );
    format!("{role}: {}", parts.join(", "))
}

fn explain_matches(decision: &Decision) -> DecisionStep {
    let rules = select_rules(decision, |_| true);
    let mut findings =
        vec![format!("{} of {} rules match", rules.len(), decision.policy.rules().len())];
    if decision.trace.terms.has_unsure_age {
        findings.push("a rule for minors matches because the age is not sure enough".to_owned());
    }
    DecisionStep::new("Which rules match?", findings, rules)
}

fn explain_terms(decision: &Decision) -> DecisionStep {
    let terms = &decision.trace.terms;
    let findings = vec![
        format!("basis: {}", terms.basis),
        format!("at most: {}", terms.at_most),
        format!("without the basis: {}", terms.without),
        format!(
            "diversity floor: {}; local share: {}",
            decision.diversity_floor(),
            decision.local_share()
        ),
    ];
    let has_terms = |rule: &RuleTerms| {
        *rule != RuleTerms { duties: rule.duties.clone(), ..RuleTerms::default() }
    };
    DecisionStep::new("What do they say together?", findings, select_rules(decision, has_terms))
}

fn explain_signals(decision: &Decision) -> DecisionStep {
    let trace = &decision.trace;
    let has = |code| decision.reasons.contains(code);
    let mut left = if trace.is_basis_met { trace.terms.at_most } else { trace.terms.without };
    let mut findings = vec![format!("granted: {}", trace.storable_signals)];
    let [third_party, sensitive] =
        [Signal::ThirdParty, Signal::Sensitive].map(|signal| SignalSet::from_iter([signal]));
    for (applies, cause, signals) in [
        (has(ReasonCode::PersonalizationOff), "the switch", SignalSet::PERSONALIZATION),
        (decision.facts.age_band != AgeBand::Adult, "the age", third_party.union(sensitive)),
        (has(ReasonCode::GpcHonored), "the opt-out signal", third_party),
        (
            decision.facts.sensitive_consent != SensitiveConsent::Yes,
            "the lack of sensitive consent",
            sensitive,
        ),
        (
            has(ReasonCode::Suspended),
            "a suspension",
            SignalSet::all().difference(trace.storable_signals),
        ),
    ] {
        if applies && !left.intersection(signals).is_empty() {
            findings.push(format!("{cause} takes away {}", left.intersection(signals)));
            left = left.difference(signals);
        }
    }
    let is_limiting = |cap: Option<SignalCap>| cap.is_some_and(|cap| cap != SignalCap::All);
    let rules = select_rules(decision, |rule| {
        is_limiting(rule.at_most) || !trace.is_basis_met && is_limiting(rule.without)
    });
    DecisionStep::new("Which signals are granted?", findings, rules)
}

fn describe_read(law: &ApplicablePolicy, decision: &Decision) -> Vec<String> {
    let cause = match decision.profile_read {
        ProfileRead::Location => "the location is in the home's reach",
        ProfileRead::Home => "the request goes home, and only the list comes back",
        _ if decision.reasons.contains(ReasonCode::HomeUnreachable) => "home can't be reached",
        _ if decision.reasons.contains(ReasonCode::ExportBarred) => {
            "neither place is in the other's reach"
        }
        ProfileRead::Nowhere => "no stored signal is granted",
    };
    vec![
        format!("{}: {cause}", decision.profile_read),
        format!("reach of the home: {}", law.home.reach),
        format!("reach of the location: {}", law.location.reach),
    ]
}
