//! Translates a pack of schema 1. Where schema 2 can't say the same, the result is stricter and a note names the line.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::ToSpan as _;
use jiff::civil::Date;

use super::read::{PackBody, PackHeader};
use super::terms::SensitiveBasis;
use super::translate_ages::{CONSENT_AGE_NAME, translate_services, translate_signals};
use crate::policy::file::entries::{PackContent, SchemaTranslation};
use crate::policy::file::read::has_terms_for_everybody;
use crate::policy::file::value::PROSE_MAX;
use crate::policy::{
    ClosedEnum, ConsentAge, DomainSet, EnumSet, LegalSource, LegalStatus, LimitValues, PackLimits,
    PackRule, PackTransfer, ProcessingBasis, REVIEW_GRACE_DAYS, RuleConditions, RuleTerms, Signal,
    SignalCap, SignalSet, TranslationNote,
};

pub(super) struct PackTranslator<'a> {
    header: &'a PackHeader,
    pub(super) body: &'a PackBody,
    /// Returns the line of a path such as `signals.gpc`.
    find_line: &'a dyn Fn(&str) -> usize,
    pub(super) notes: BTreeSet<TranslationNote>,
}

pub(super) fn translate_pack(
    header: &PackHeader,
    body: &PackBody,
    find_line: &dyn Fn(&str) -> usize,
) -> PackContent {
    let mut translator = PackTranslator { header, body, find_line, notes: BTreeSet::new() };
    translator.note_dropped_keys();
    PackContent {
        pack: header.pack.clone(),
        version: header.version,
        title: header.title.clone(),
        parent: header.parent.clone(),
        domain: header.domain.clone(),
        codes: Vec::new(),
        effective_from: header.effective_from,
        review_by: translate_review(header),
        consent_age: translator.translate_consent_age(),
        rules: translator.translate_rules(),
        limits: translator.translate_limits(),
        transfers: translator.translate_transfers(),
        translation: Some(SchemaTranslation {
            effective_to: header.effective_to,
            unknown_is_minor: translate_services(body.fields.unknown_is_minor),
            fitting_domains: translator.find_fitting_domains(),
            notes: translator.notes.into_iter().collect(),
        }),
    }
}

/// Keeps the first day of STRICT. Schema 1 expires on day 90 after the review, and schema 2 on day 91.
fn translate_review(header: &PackHeader) -> Option<Date> {
    let by_end = header.effective_to.map(|last| last.saturating_sub(REVIEW_GRACE_DAYS.days()));
    header.review_by.map(|day| day.saturating_sub(1.day())).into_iter().chain(by_end).min()
}

fn values_to_duties<T: ClosedEnum>(values: &[T]) -> RuleTerms {
    RuleTerms {
        duties: values.iter().map(|value| value.as_str().replace('_', " ")).collect(),
        ..RuleTerms::default()
    }
}

impl PackTranslator<'_> {
    fn note_if(&mut self, is_stricter: bool, path: &str, text: &'static str) {
        if is_stricter {
            self.notes.insert(TranslationNote { line: (self.find_line)(path), text });
        }
    }

    /// Joins the citations of a rule or a section. One disputed citation makes the whole disputed.
    pub(super) fn cite(&self, name: &str) -> LegalSource {
        let found = || {
            self.body
                .legal_basis
                .iter()
                .filter(|basis| basis.cited_names.iter().any(|cited| **cited == *name))
        };
        let cite = found().map(|basis| basis.citation.as_str()).collect::<Vec<_>>().join("; ");
        LegalSource {
            cite: if cite.is_empty() {
                "no citation in schema 1".to_owned()
            } else {
                cite.chars().take(PROSE_MAX).collect()
            },
            status: found().map(|basis| basis.status).max().unwrap_or(LegalStatus::Disputed),
            line: (self.find_line)(name),
        }
    }

    fn note_dropped_keys(&mut self) {
        let header = self.header;
        let body = self.body;
        self.note_if(
            header.connecting_factors != EnumSet::all(),
            "applies",
            "the pack holds for residents and visitors alike",
        );
        self.note_if(
            body.fields.sensitive_basis == Some(SensitiveBasis::OptOut),
            "sensitive.basis",
            "sensitive attributes need consent",
        );
        self.note_if(
            header.effective_to.is_some(),
            "effective_to",
            "no earlier version returns after this day",
        );
        let text = "a delegated age counts with its highest value";
        self.note_if(body.set_values.keys().any(|name| **name != *CONSENT_AGE_NAME), "set", text);
        for (name, field) in &body.delegated_fields {
            self.note_if(field.default < field.max, &format!("delegated.{name}"), text);
        }
    }

    fn translate_consent_age(&self) -> Option<ConsentAge> {
        let cited = self.cite(CONSENT_AGE_NAME);
        if let Some(field) = self.body.delegated_fields.get(CONSENT_AGE_NAME) {
            let source = LegalSource {
                cite: field.citation.clone(),
                line: (self.find_line)("delegated"),
                ..cited
            };
            return Some(ConsentAge { years: field.max, lowest: Some(field.min), source });
        }
        let years = *self.body.set_values.get(CONSENT_AGE_NAME)?;
        Some(ConsentAge {
            years,
            lowest: None,
            source: LegalSource { line: (self.find_line)("set"), ..cited },
        })
    }

    fn translate_rules(&mut self) -> Vec<Arc<PackRule>> {
        let fields = &self.body.fields;
        let mut rules = self.translate_age_rules();
        let mut sections = self.translate_barred_signals();
        if self.header.parent.is_none() && !has_terms_for_everybody(&rules) {
            let basis = Some(ProcessingBasis::Free);
            let all = Some(SignalCap::All);
            sections.push((
                "age_rules",
                RuleTerms { basis, without: all, at_most: all, ..RuleTerms::default() },
            ));
        }
        sections.extend([
            (
                "ranking",
                RuleTerms {
                    diversity_floor: fields.diversity_floor,
                    local_share: fields.local_share.clone(),
                    ..RuleTerms::default()
                },
            ),
            ("transparency", values_to_duties(&fields.transparency)),
            ("oversight", values_to_duties(&fields.oversight)),
        ]);
        sections.retain(|(_, terms)| *terms != RuleTerms::default());
        let to_rule = |(name, terms)| {
            Arc::new(PackRule {
                conditions: RuleConditions::default(),
                terms,
                source: self.cite(name),
            })
        };
        rules.extend(sections.into_iter().map(to_rule));
        rules
    }

    /// Bars for everybody the signals that schema 1 removes under a condition that schema 2 lacks.
    fn translate_barred_signals(&mut self) -> Vec<(&'static str, RuleTerms)> {
        let fields = &self.body.fields;
        let is_excluded = fields.sensitive_basis == Some(SensitiveBasis::Excluded);
        let barred = [
            (
                "signals",
                "gpc",
                translate_signals(fields.removed_by_gpc).without(&[Signal::ThirdParty]),
            ),
            (
                "signals",
                "toggle_off",
                translate_signals(fields.removed_by_toggle_off)
                    .difference(SignalSet::PERSONALIZATION),
            ),
            ("sensitive", "basis", is_excluded.then_some(Signal::Sensitive).into_iter().collect()),
            (
                "residency",
                "store_in",
                if self.is_own_domain_barred() { SignalSet::STORED } else { SignalSet::EMPTY },
            ),
        ];
        let to_terms = |(section, key, signals)| {
            self.note_if(
                true,
                &format!("{section}.{key}"),
                "the signals that this line limits are never granted, nor is xpt",
            );
            let at_most = Some(SignalCap::from_signals(SignalSet::all().difference(signals)));
            (section, RuleTerms { at_most, ..RuleTerms::default() })
        };
        barred.into_iter().filter(|(.., signals)| !signals.is_empty()).map(to_terms).collect()
    }

    fn is_own_domain_barred(&self) -> bool {
        let store_in = &self.body.fields.store_in;
        store_in.is_empty()
            || self.header.domain.as_ref().is_some_and(|own| !store_in.contains(own))
    }

    /// A reach always has the place's own domain, so `store_in` must have it too.
    fn find_fitting_domains(&self) -> DomainSet {
        let fields = &self.body.fields;
        match (self.is_own_domain_barred(), fields.primary_copy.is_empty()) {
            (true, _) => DomainSet::all(),
            (false, true) => fields.store_in.clone(),
            (false, false) => fields.primary_copy.clone(),
        }
    }

    fn translate_limits(&mut self) -> Vec<PackLimits> {
        let fields = &self.body.fields;
        let mut entries = Vec::new();
        for section in ["rights", "retention", "ranking"] {
            let named = fields.limits.iter().filter(|(name, ..)| *name == section);
            let numbers = named.map(|(_, kind, number)| (*kind, *number)).collect();
            let values = LimitValues {
                numbers,
                dp_epsilon_max: if section == "ranking" { fields.dp_epsilon_max } else { None },
            };
            for (kind, number) in &values.numbers {
                self.note_if(
                    values.get(*kind) != *number,
                    &format!("{section}.{kind}"),
                    "the built-in limit wins",
                );
            }
            if values != LimitValues::default() {
                entries.push(PackLimits { values, source: self.cite(section) });
            }
        }
        entries
    }

    fn translate_transfers(&mut self) -> Vec<PackTransfer> {
        let fields = &self.body.fields;
        let own: DomainSet = self.header.domain.iter().cloned().collect();
        let mut abroad =
            fields.store_in.intersection(&fields.process_in).intersection(&own.complement());
        self.note_if(
            fields.store_in != fields.process_in,
            "residency.process_in",
            "data go only to domains in both store_in and process_in",
        );
        if !fields.primary_copy.is_empty() {
            self.note_if(
                !abroad.is_subset(&fields.primary_copy),
                "residency.primary_copy",
                "no copy leaves the domain",
            );
            abroad = DomainSet::none();
        }
        let mut transfers = Vec::new();
        let mut uncovered = abroad.clone();
        let source = self.cite("residency");
        for entry in &self.body.transfer_mechanisms {
            uncovered = uncovered.intersection(&entry.domains.complement());
            let source =
                LegalSource { cite: format!("{} ({})", entry.citation, entry.mechanism), ..source };
            transfers.push(PackTransfer {
                to: entry.domains.intersection(&abroad),
                until: entry.valid_until,
                source,
            });
        }
        transfers.retain(|transfer| !transfer.to.is_empty());
        let keeps_parents_reach =
            self.header.parent.is_some() && uncovered.union(&own) == DomainSet::all();
        if !keeps_parents_reach && (transfers.is_empty() || !uncovered.is_empty()) {
            transfers.push(PackTransfer { to: uncovered, until: None, source });
        }
        transfers
    }
}
