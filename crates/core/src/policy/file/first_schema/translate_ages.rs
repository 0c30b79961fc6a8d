//! Translates age rules, of which one wins, into rules that all hold.
//!
//! Schema 1 never lets a younger age be laxer. So a rule may hold for everybody below the age at which the next begins.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::rules::{AgeRule, StartAge};
use super::terms::{
    EventClass, FirstBasis, FirstService, FirstServiceSet, FirstSignal, FirstSignalSet,
};
use super::translate::PackTranslator;
use crate::policy::terms::UNKNOWN_MINOR_AGE;
use crate::policy::{
    ADULT_AGE, AgeAssurance, AgeBound, AlgorithmVariant, ClosedEnum as _, LegalSource, PackRule,
    ProcessingBasis, RuleConditions, RuleTerms, Service, ServiceSet, Signal, SignalCap, SignalSet,
    TranslationNote,
};

/// The delegated field that becomes `consent_age`.
pub(super) const CONSENT_AGE_NAME: &str = "digital_consent_age";

/// Video on demand is a general service in schema 1.
pub(super) fn translate_services(services: FirstServiceSet) -> ServiceSet {
    let video = services.contains(FirstService::General).then_some(Service::VideoOnDemand);
    services.iter().filter_map(|service| service.as_str().parse().ok()).chain(video).collect()
}

/// Follows are a part of `exp` in schema 1.
pub(super) fn translate_signals(signals: FirstSignalSet) -> SignalSet {
    let follows = signals.contains(FirstSignal::Explicit).then_some(Signal::Follows);
    signals.iter().filter_map(|signal| signal.as_str().parse().ok()).chain(follows).collect()
}

impl PackTranslator<'_> {
    pub(super) fn translate_age_rules(&mut self) -> Vec<Arc<PackRule>> {
        let mut rules = Vec::new();
        for rule in self.body.age_rules.iter().rev() {
            let mut groups: BTreeMap<_, FirstServiceSet> = BTreeMap::new();
            for service in
                FirstService::ALL.iter().copied().filter(|service| rule.applies_to(*service))
            {
                if self.is_replaced(rule, service) {
                    continue;
                }
                let below = self.find_end(rule, service);
                let needs_proof = self.body.fields.unknown_is_minor.contains(service)
                    && below > Some(AgeBound::Years(UNKNOWN_MINOR_AGE));
                groups
                    .entry((below, needs_proof.then_some(AgeAssurance::Declared)))
                    .or_default()
                    .insert(service);
            }
            for ((below, proof_needed), services) in groups {
                let service =
                    Some(translate_services(services)).filter(|named| *named != ServiceSet::all());
                rules.push(Arc::new(PackRule {
                    conditions: RuleConditions {
                        service,
                        below,
                        proof_needed,
                        ..RuleConditions::default()
                    },
                    terms: self.translate_terms(rule),
                    source: LegalSource { line: rule.line, ..self.cite(&rule.id) },
                }));
            }
        }
        rules
    }

    /// Returns whether a rule that names the service starts at the same age, and so always wins.
    fn is_replaced(&self, rule: &AgeRule, service: FirstService) -> bool {
        let wins = |other: &AgeRule| {
            other.start_age == rule.start_age
                && other.services.is_some()
                && other.applies_to(service)
        };
        rule.services.is_none() && self.body.age_rules.iter().any(wins)
    }

    /// Returns the lowest and the highest age at which a rule can start.
    fn start_bounds(&self, rule: &AgeRule) -> (u8, u8) {
        match &rule.start_age {
            StartAge::Age(years) => (*years, *years),
            StartAge::Delegated(name) => self
                .body
                .delegated_fields
                .get(name)
                .map_or((0, ADULT_AGE), |field| (field.min, field.max)),
        }
    }

    /// Returns the start of the first rule that wins over this one, whatever value a delegated age has.
    fn find_end(&mut self, rule: &AgeRule, service: FirstService) -> Option<AgeBound> {
        let is_later = |one: &AgeRule, other: &AgeRule| {
            (self.start_bounds(one).0, one.services.is_some())
                >= (self.start_bounds(other).1, other.services.is_some())
        };
        let others = || {
            self.body
                .age_rules
                .iter()
                .filter(|other| other.applies_to(service) && other.start_age != rule.start_age)
        };
        let next = others().filter(|other| is_later(other, rule)).min_by_key(|other| {
            let (lowest, highest) = self.start_bounds(other);
            (highest, lowest)
        });
        let mut is_stricter =
            others().any(|other| !is_later(other, rule) && !is_later(rule, other));
        let end = next.map(|next| match &next.start_age {
            StartAge::Delegated(name) if **name == *CONSENT_AGE_NAME => AgeBound::ConsentAge,
            start => {
                is_stricter |= matches!(start, StartAge::Delegated(_));
                AgeBound::Years(self.start_bounds(next).1)
            }
        });
        if is_stricter {
            self.notes.insert(TranslationNote {
                line: rule.line,
                text: "the rule holds at every age that a delegated value could give it",
            });
        }
        end
    }

    fn translate_terms(&mut self, rule: &AgeRule) -> RuleTerms {
        let cell = &rule.cell;
        let contextual = AlgorithmVariant::Contextual.required_signals();
        let mut without =
            self.translate_cap(rule, cell.signals_without_basis, cell.events_without_basis);
        let at_most = if cell.basis == FirstBasis::Forbidden {
            // `forbidden` also leaves the basis of every other pack unmet.
            without = self.lower_signals(
                rule,
                without,
                contextual,
                "`forbidden` allows at most contextual",
            );
            without
        } else {
            let with = self.translate_cap(rule, cell.signals_with_basis, cell.events_with_basis);
            // The switch leads to `without` in schema 1, and to `contextual` in schema 2.
            let bound = if contextual.is_subset(without) { with } else { without };
            self.lower_signals(
                rule,
                with,
                bound,
                "`with` is lowered to `without`, or the switch off would grant more",
            )
        };
        RuleTerms {
            basis: Some(cell.basis.as_str().parse().unwrap_or(ProcessingBasis::ParentalOptIn)),
            without: Some(SignalCap::from_signals(without)),
            at_most: Some(SignalCap::from_signals(at_most)),
            ..RuleTerms::default()
        }
    }

    fn translate_cap(
        &mut self,
        rule: &AgeRule,
        listed: FirstSignalSet,
        events: EventClass,
    ) -> SignalSet {
        let mut signals = translate_signals(listed);
        signals.insert(Signal::Catalog);
        let storable = match events {
            EventClass::Linked => SignalSet::all(),
            EventClass::Aggregate => AlgorithmVariant::SessionOnly.required_signals(),
            EventClass::None => AlgorithmVariant::PopularK.required_signals(),
        };
        let signals = self.lower_signals(
            rule,
            signals,
            storable,
            "signals whose events may not be stored are not granted",
        );
        self.lower_signals(
            rule,
            signals,
            SignalCap::from_signals(signals).signals(),
            "a list of signals is cut to those of one variant",
        )
    }

    fn lower_signals(
        &mut self,
        rule: &AgeRule,
        signals: SignalSet,
        bound: SignalSet,
        text: &'static str,
    ) -> SignalSet {
        if !signals.is_subset(bound) {
            self.notes.insert(TranslationNote { line: rule.line, text });
        }
        signals.intersection(bound)
    }
}
