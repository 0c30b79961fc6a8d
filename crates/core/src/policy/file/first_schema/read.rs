//! Reads the head and the lists of a pack of schema 1.

use std::collections::BTreeMap;

use jiff::civil::Date;
use toml::de::DeValue;

use super::checks;
use super::rules::{AgeRule, AgeRuleCell, DelegatedField, LegalBasis, StartAge, TransferMechanism};
use super::sections::{self, PolicyFields};
use super::terms::{ConnectingFactor, FirstService, FirstSignalSet};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::EnumSet;
use crate::policy::file::reader::{PackReader, PackSection, describe_type_mismatch};
use crate::policy::file::value;

/// The identity of a pack, and the days on which it is in force.
pub(super) struct PackHeader {
    pub(super) pack: Jurisdiction,
    pub(super) version: u32,
    pub(super) title: String,
    pub(super) parent: Option<Jurisdiction>,
    pub(super) domain: Option<DomainId>,
    pub(super) connecting_factors: EnumSet<ConnectingFactor>,
    pub(super) effective_from: Date,
    pub(super) effective_to: Option<Date>,
    pub(super) review_by: Option<Date>,
}

/// The rules and fields of a pack.
pub(super) struct PackBody {
    pub(super) set_values: BTreeMap<Box<str>, u8>,
    pub(super) delegated_fields: BTreeMap<Box<str>, DelegatedField>,
    pub(super) legal_basis: Vec<LegalBasis>,
    pub(super) all_citations_read: bool,
    pub(super) age_rules: Vec<AgeRule>,
    pub(super) all_rules_read: bool,
    pub(super) transfer_mechanisms: Vec<TransferMechanism>,
    pub(super) fields: PolicyFields,
}

pub(super) fn parse_header(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
) -> Option<PackHeader> {
    reader.parse_required(root, "schema", value::integer(1, 1));
    let pack = reader.parse_required(root, "pack", value::pack_id);
    let version = reader.parse_required(root, "version", value::integer(1, u32::MAX));
    let title = reader.parse_required(root, "title", value::text);
    let parent = reader.parse_optional(root, "inherits", value::id);
    let domain = reader.parse_optional(root, "domain", value::id);
    let applies = reader.parse_required(root, "applies", |v| match v {
        DeValue::Array(list) if list.is_empty() => Err("is empty".to_owned()),
        DeValue::Array(_) => Ok(()),
        other => Err(describe_type_mismatch("a list", other)),
    });
    let connecting_factors =
        applies.and_then(|()| reader.parse_list(root, "applies", value::enum_value));
    let effective_from = reader.parse_required(root, "effective_from", value::date);
    let effective_to = reader.parse_optional(root, "effective_to", value::date);
    let review_by = reader.parse_optional(root, "review_by", value::date);
    Some(PackHeader {
        pack: pack?,
        version: version?,
        title: title?,
        parent,
        domain,
        connecting_factors: connecting_factors?.into_iter().collect(),
        effective_from: effective_from?,
        effective_to,
        review_by,
    })
}

pub(super) fn parse_body(reader: &mut PackReader<'_>, root: &PackSection<'_, '_>) -> PackBody {
    let (legal_basis, all_citations_read) =
        parse_table_list(reader, root, "legal_basis", parse_legal_basis);
    let (age_rules, all_rules_read) = parse_table_list(reader, root, "age_rules", parse_age_rule);
    let (transfer_mechanisms, _) =
        parse_table_list(reader, root, "transfer_mechanisms", parse_transfer_mechanism);
    PackBody {
        set_values: parse_set_values(reader, root),
        delegated_fields: parse_delegated_fields(reader, root),
        legal_basis,
        all_citations_read,
        age_rules,
        all_rules_read,
        transfer_mechanisms,
        fields: sections::parse_policy_fields(reader, root),
    }
}

/// Parses each table of a list. Also returns whether all succeeded. If not, later checks are skipped that would only
/// report consequences of the first error.
fn parse_table_list<'a, 'i, T>(
    reader: &mut PackReader<'_>,
    root: &PackSection<'a, 'i>,
    key: &str,
    read: fn(&mut PackReader<'_>, &PackSection<'_, '_>) -> Option<T>,
) -> (Vec<T>, bool) {
    let sections = reader.open_tables(root, key);
    let found: Vec<T> = sections.iter().filter_map(|section| read(reader, section)).collect();
    let all = found.len() == sections.len();
    (found, all)
}

fn parse_set_values(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
) -> BTreeMap<Box<str>, u8> {
    let Some(section) = reader.open_table(root, "set") else { return BTreeMap::new() };
    let names: Vec<&str> = section.entries().map(|(name, _)| name).collect();
    names
        .into_iter()
        .filter_map(|name| Some((name.into(), reader.parse_optional(&section, name, value::age)?)))
        .collect()
}

fn parse_delegated_fields(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
) -> BTreeMap<Box<str>, DelegatedField> {
    let Some(section) = reader.open_table(root, "delegated") else { return BTreeMap::new() };
    let names: Vec<&str> = section.entries().map(|(name, _)| name).collect();
    names
        .into_iter()
        .filter_map(|name| {
            let inner = reader.open_table_as(&section, name, "delegated.*".to_owned())?;
            let default = reader.parse_required(&inner, "default", value::age);
            let min = reader.parse_required(&inner, "min", value::age);
            let max = reader.parse_required(&inner, "max", value::age);
            let citation = reader.parse_required(&inner, "cite", value::text)?;
            let default = default?;
            let min = min?;
            let max = max?;
            if !(min..=max).contains(&default) {
                let message = format!("is {default}, outside its own bounds {min} to {max}");
                reader.report_field_error(&inner, "default", message);
            }
            Some((name.into(), DelegatedField { default, min, max, citation }))
        })
        .collect()
}

fn parse_legal_basis(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
) -> Option<LegalBasis> {
    let one_or_more = |v: &DeValue<'_>| match v {
        DeValue::Array(list) => list.iter().map(|e| value::name(e.get_ref())).collect(),
        one => value::name(one).map(|name| vec![name]),
    };
    let cited_names: Option<Vec<Box<str>>> = reader.parse_required(section, "rule", one_or_more);
    let citation = reader.parse_required(section, "cite", value::text);
    let status = reader.parse_required(section, "status", value::enum_value);
    Some(LegalBasis {
        cited_names: cited_names?,
        citation: citation?,
        status: status?,
        byte_offset: section.byte_offset(),
    })
}

fn parse_age_rule(reader: &mut PackReader<'_>, section: &PackSection<'_, '_>) -> Option<AgeRule> {
    let id = reader.parse_required(section, "id", value::name);
    let start_age = reader.parse_required(section, "from", parse_start_age);
    let services = reader.parse_list(section, "svc", value::enum_value::<FirstService>);
    if services.as_ref().is_some_and(Vec::is_empty) {
        reader.report_field_error(
            section,
            "svc",
            "is empty: the rule reaches no service".to_owned(),
        );
    }
    let unrestricted = AgeRuleCell::unrestricted();
    let basis = reader.parse_optional(section, "basis", value::enum_value);
    let without = parse_signals(reader, section, "without");
    let with = parse_signals(reader, section, "with");
    let events_without = reader.parse_optional(section, "events_without", value::enum_value);
    let events_with = reader.parse_optional(section, "events_with", value::enum_value);
    let cell = AgeRuleCell {
        basis: basis.unwrap_or(unrestricted.basis),
        signals_without_basis: without.unwrap_or(unrestricted.signals_without_basis),
        signals_with_basis: with.unwrap_or(unrestricted.signals_with_basis),
        events_without_basis: events_without.unwrap_or(unrestricted.events_without_basis),
        events_with_basis: events_with.unwrap_or(unrestricted.events_with_basis),
    };
    let services = services.map(|list| list.into_iter().collect());
    let byte_offset = section.byte_offset();
    let line = reader.line_number(section.byte_offset());
    checks::check_age_rule_cell(reader, section, &cell);
    Some(AgeRule { id: id?, start_age: start_age?, services, cell, line, byte_offset })
}

fn parse_start_age(value: &DeValue<'_>) -> Result<StartAge, String> {
    match value {
        DeValue::Table(table) => match (table.len(), table.get("delegated")) {
            (1, Some(name)) => value::name(name.get_ref()).map(StartAge::Delegated),
            _ => Err("expected { delegated = \"name\" } and nothing else".to_owned()),
        },
        DeValue::Integer(_) => value::age(value).map(StartAge::Age),
        other => Err(describe_type_mismatch("an age in years, or { delegated = \"name\" }", other)),
    }
}

pub(super) fn parse_signals(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
    key: &str,
) -> Option<FirstSignalSet> {
    reader.parse_list(section, key, value::enum_value).map(|list| list.into_iter().collect())
}

fn parse_transfer_mechanism(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
) -> Option<TransferMechanism> {
    let domains = reader.parse_required(section, "to", value::domains);
    let mechanism = reader.parse_required(section, "mechanism", value::enum_value);
    let citation = reader.parse_required(section, "cite", value::text);
    let valid_until = reader.parse_optional(section, "valid_until", value::date);
    Some(TransferMechanism {
        domains: domains?,
        mechanism: mechanism?,
        citation: citation?,
        valid_until,
    })
}
