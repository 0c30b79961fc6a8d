//! The checks of a single pack, without its parents.

use std::collections::{BTreeMap, BTreeSet};

use super::read::{PackBody, PackHeader};
use super::rules::{AgeRule, AgeRuleCell, DelegatedValues, StartAge, find_age_rule};
use super::schema::CITED_SECTIONS;
use super::terms::{FirstService, FirstServiceSet};
use crate::policy::file::reader::{PackReader, PackSection};
use crate::policy::{ADULT_AGE, ClosedEnum, Strictness};

pub(super) fn check_pack(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    header: Option<&PackHeader>,
    body: &PackBody,
) {
    if let Some(header) = header {
        check_dates(reader, root, header);
        check_ancestry(reader, root, header, body);
    }
    let is_root = header.is_some_and(|header| header.parent.is_none());
    check_rule_ids(reader, body);
    if body.all_citations_read {
        check_rules_are_cited(reader, body);
    }
    if body.all_rules_read {
        check_citation_targets(reader, body);
    }
    check_delegated_names(reader, is_root, body);
    check_residency(reader, root, body);
    for values in enumerate_delegated_values(body) {
        check_distinct_start_ages(reader, body, &values);
        check_age_monotonicity(reader, body, &values);
        if is_root && body.all_rules_read && !body.age_rules.is_empty() {
            check_age_coverage(reader, root, body, &values);
        }
    }
}

/// Checks that satisfying the basis never grants less.
pub(super) fn check_age_rule_cell(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
    cell: &AgeRuleCell,
) {
    let beyond = cell.signals_without_basis.difference(cell.signals_with_basis);
    if !beyond.is_empty() {
        let message =
            format!("`without` grants {beyond}, which `with` does not: `with` must list it too");
        reader.report_field_error(section, "with", message);
    }
    if cell.events_without_basis > cell.events_with_basis {
        let message = format!(
            "is {}, laxer than events_with, {}",
            cell.events_without_basis, cell.events_with_basis
        );
        reader.report_field_error(section, "events_without", message);
    }
}

fn check_dates(reader: &mut PackReader<'_>, root: &PackSection<'_, '_>, header: &PackHeader) {
    for (key, day) in [("effective_to", header.effective_to), ("review_by", header.review_by)] {
        if let Some(day) = day.filter(|day| *day < header.effective_from) {
            let message = format!("is {day}, before effective_from {}", header.effective_from);
            reader.report_field_error(root, key, message);
        }
    }
}

fn check_ancestry(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    header: &PackHeader,
    body: &PackBody,
) {
    if header.parent.as_ref() == Some(&header.pack) {
        reader.report_field_error(
            root,
            "inherits",
            format!("{} can't inherit itself", header.pack),
        );
    }
    if header.parent.is_some() {
        return;
    }
    if header.domain.is_none() {
        reader.report_field_error(
            root,
            "domain",
            "is missing: a root pack must name it".to_owned(),
        );
    }
    if body.age_rules.is_empty() && body.all_rules_read {
        let message = "is missing: a root pack must cover every service and age".to_owned();
        reader.report_field_error(root, "age_rules", message);
    }
    for name in body.set_values.keys() {
        let message = format!("no ancestor delegates `{name}`: a root pack has no ancestors");
        reader.report_field_error(root, "set", message);
    }
}

fn check_rule_ids(reader: &mut PackReader<'_>, body: &PackBody) {
    let mut seen = BTreeSet::new();
    for rule in &body.age_rules {
        if !seen.insert(&rule.id) {
            report_rule_error(
                reader,
                rule,
                "id",
                format!("`{}` is taken by another rule", rule.id),
            );
        }
    }
}

fn report_rule_error(reader: &mut PackReader<'_>, rule: &AgeRule, key: &str, message: String) {
    let display_path = format!("age_rules `{}`", rule.id);
    reader.report_error(rule.byte_offset, &display_path, &format!("age_rules.{key}"), message);
}

/// Checks that each rule and each set value has a citation.
fn check_rules_are_cited(reader: &mut PackReader<'_>, body: &PackBody) {
    let cited: BTreeSet<&str> =
        body.legal_basis.iter().flat_map(|basis| basis.cited_names.iter().map(|r| &**r)).collect();
    for rule in body.age_rules.iter().filter(|rule| !cited.contains(&*rule.id)) {
        report_rule_error(reader, rule, "id", format!("`{}` is cited by no legal_basis", rule.id));
    }
    for name in body.set_values.keys().filter(|name| !cited.contains(&***name)) {
        let message = format!("`{name}` is cited by no legal_basis");
        reader.report_error(0, &format!("set.{name}"), "set.*", message);
    }
}

/// Checks that each citation names a rule, a section, or a value that is set or delegated.
fn check_citation_targets(reader: &mut PackReader<'_>, body: &PackBody) {
    let names: BTreeSet<&str> = (body.age_rules.iter().map(|rule| &*rule.id))
        .chain(body.set_values.keys().chain(body.delegated_fields.keys()).map(|name| &**name))
        .chain(CITED_SECTIONS.iter().copied())
        .collect();
    for basis in &body.legal_basis {
        for name in basis.cited_names.iter().filter(|name| !names.contains(&***name)) {
            let message = format!("no rule, section or set value is named `{name}`");
            reader.report_error(basis.byte_offset, "legal_basis.rule", "legal_basis.rule", message);
        }
    }
}

/// Checks that the rules of a root pack start only at fields that the pack itself delegates.
fn check_delegated_names(reader: &mut PackReader<'_>, is_root: bool, body: &PackBody) {
    if !is_root {
        return;
    }
    for rule in &body.age_rules {
        if let StartAge::Delegated(name) = &rule.start_age
            && !body.delegated_fields.contains_key(name)
        {
            report_rule_error(reader, rule, "from", format!("`{name}` is not in [delegated]"));
        }
    }
}

fn check_residency(reader: &mut PackReader<'_>, root: &PackSection<'_, '_>, body: &PackBody) {
    let copies = &body.fields.primary_copy;
    if !copies.is_subset(&body.fields.store_in) {
        let Some(section) = reader.open_table(root, "residency") else { return };
        let message = format!("{copies} is not inside store_in: {}", body.fields.store_in);
        reader.report_field_error(&section, "primary_copy", message);
    }
}

/// Returns the values that the pack's own delegated fields can take. Each field runs through its bounds, while the
/// others have their defaults.
///
/// Fields that an ancestor delegates have no value here.
fn enumerate_delegated_values(body: &PackBody) -> Vec<DelegatedValues> {
    let defaults: DelegatedValues =
        body.delegated_fields.iter().map(|(name, field)| (name.clone(), field.default)).collect();
    let mut all = vec![defaults.clone()];
    for (name, field) in &body.delegated_fields {
        all.extend((field.min..=field.max).map(|value| {
            let mut values = defaults.clone();
            values.insert(name.clone(), value);
            values
        }));
    }
    all
}

/// Checks that no two rules start at the same age for one kind of service. It is allowed if only one of them names
/// the service.
fn check_distinct_start_ages(
    reader: &mut PackReader<'_>,
    body: &PackBody,
    values: &DelegatedValues,
) {
    let mut taken: BTreeMap<(FirstService, u8, bool), &AgeRule> = BTreeMap::new();
    for rule in &body.age_rules {
        let Some(from) = rule.start_age.to_years(values) else { continue };
        let mut clash = None;
        for service in FirstService::ALL.iter().filter(|service| rule.applies_to(**service)) {
            clash = clash.or(taken.insert((*service, from, rule.services.is_some()), rule));
        }
        if let Some(other) = clash {
            let message = format!("is {from}, as in rule `{}` for the same service", other.id);
            report_rule_error(reader, rule, "from", message);
        }
    }
}

/// Checks that no age is laxer than the next one, if both have a rule.
fn check_age_monotonicity(reader: &mut PackReader<'_>, body: &PackBody, values: &DelegatedValues) {
    let mut reported = BTreeSet::new();
    for (service, age) in
        FirstService::ALL.iter().flat_map(|s| (0..ADULT_AGE).map(move |age| (*s, age)))
    {
        let rule = |age| find_age_rule(&body.age_rules, values, service, age);
        if let (Some(young), Some(old)) = (rule(age), rule(age + 1))
            && !young.cell.is_at_least_as_strict_as(&old.cell)
            && reported.insert((&young.id, &old.id))
        {
            let id = &young.id;
            let next = age + 1;
            let message = format!(
                "at {next} it must be at least as lax as rule `{id}` at {age} in every field, \
                 or younger users would be granted more ({service})"
            );
            report_rule_error(reader, old, "from", message);
        }
    }
}

fn check_age_coverage(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    body: &PackBody,
    values: &DelegatedValues,
) {
    let bare = |age: &u8| {
        let covered =
            |s: &&FirstService| find_age_rule(&body.age_rules, values, **s, *age).is_some();
        FirstService::ALL
            .iter()
            .filter(|service| !covered(service))
            .copied()
            .collect::<FirstServiceSet>()
    };
    if let Some(age) = (0..=ADULT_AGE).find(|age| !bare(age).is_empty()) {
        let services = bare(&age).join(", ");
        let message = format!(
            "a root pack must cover every service and age: none covers {services} at {age}"
        );
        reader.report_field_error(root, "age_rules", message);
    }
}
