//! Parses the sections of a pack file that have single values.

use toml::de::DeValue;

use super::read::parse_signals;
use super::terms::{
    FirstService, FirstServiceSet, FirstSignalSet, Oversight, SensitiveBasis, Transparency,
    UnknownAge,
};
use crate::ids::Jurisdiction;
use crate::policy::file::reader::{PackReader, PackSection, describe_type_mismatch};
use crate::policy::file::value;
use crate::policy::limits::{DAYS_MAX, LimitKind};
use crate::policy::{ClosedEnum, DomainSet, OriginQuotas, PrivacyEpsilon, Ratio};

/// All fields but the age rules.
pub(super) struct PolicyFields {
    /// The services on which an unknown age counts as 13.
    pub(super) unknown_is_minor: FirstServiceSet,
    pub(super) sensitive_basis: Option<SensitiveBasis>,
    pub(super) removed_by_gpc: FirstSignalSet,
    pub(super) removed_by_toggle_off: FirstSignalSet,
    pub(super) store_in: DomainSet,
    pub(super) process_in: DomainSet,
    pub(super) primary_copy: DomainSet,
    pub(super) transparency: Vec<Transparency>,
    pub(super) oversight: Vec<Oversight>,
    /// The limits, each with the name of its section.
    pub(super) limits: Vec<(&'static str, LimitKind, u32)>,
    pub(super) diversity_floor: Option<Ratio>,
    pub(super) local_share: OriginQuotas,
    pub(super) dp_epsilon_max: Option<PrivacyEpsilon>,
}

/// Parses all fields but the age rules. Absent fields are unrestricted.
pub(super) fn parse_policy_fields(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
) -> PolicyFields {
    let mut fields = PolicyFields {
        unknown_is_minor: parse_unknown_age(reader, root).unwrap_or_default(),
        sensitive_basis: None,
        removed_by_gpc: FirstSignalSet::EMPTY,
        removed_by_toggle_off: FirstSignalSet::EMPTY,
        store_in: DomainSet::all(),
        process_in: DomainSet::all(),
        primary_copy: DomainSet::none(),
        transparency: reader
            .parse_list(root, "transparency", value::enum_value)
            .unwrap_or_default(),
        oversight: reader.parse_list(root, "oversight", value::enum_value).unwrap_or_default(),
        limits: Vec::new(),
        diversity_floor: None,
        local_share: OriginQuotas::default(),
        dp_epsilon_max: None,
    };
    parse_data_use(reader, root, &mut fields);
    parse_retention(reader, root, &mut fields);
    parse_ranking(reader, root, &mut fields);
    fields
}

/// Checks a list of attributes, or `"all"`.
fn check_attributes(found: &DeValue<'_>) -> Result<(), String> {
    match found {
        DeValue::String(text) if text == "all" => Ok(()),
        DeValue::Array(list) => {
            list.iter().try_for_each(|name| value::name(name.get_ref()).map(drop))
        }
        other => Err(describe_type_mismatch("a list of attributes, or \"all\"", other)),
    }
}

fn parse_unknown_age(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
) -> Option<FirstServiceSet> {
    if root.entries().any(|(key, v)| key == "unknown_age" && v.get_ref().as_table().is_none()) {
        return reader.parse_optional(root, "unknown_age", value::enum_value).map(
            |age| match age {
                UnknownAge::Minor => FirstServiceSet::all(),
                UnknownAge::Adult => FirstServiceSet::EMPTY,
            },
        );
    }
    let section = reader.open_table(root, "unknown_age")?;
    let default =
        reader.parse_optional(&section, "default", value::enum_value).unwrap_or(UnknownAge::Adult);
    let mut named = |service: FirstService| {
        reader.parse_optional(&section, service.as_str(), value::enum_value).unwrap_or(default)
    };
    Some(
        FirstService::ALL
            .iter()
            .copied()
            .filter(|service| named(*service) == UnknownAge::Minor)
            .collect(),
    )
}

/// Parses the sections `sensitive`, `signals` and `residency`.
fn parse_data_use(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    fields: &mut PolicyFields,
) {
    if let Some(section) = reader.open_table(root, "sensitive") {
        fields.sensitive_basis = reader.parse_optional(&section, "basis", value::enum_value);
        reader.parse_optional(&section, "exclude", check_attributes);
    }
    if let Some(section) = reader.open_table(root, "signals") {
        fields.removed_by_gpc = parse_signals(reader, &section, "gpc").unwrap_or_default();
        fields.removed_by_toggle_off =
            parse_signals(reader, &section, "toggle_off").unwrap_or_default();
    }
    if let Some(section) = reader.open_table(root, "residency") {
        set_if_some(
            &mut fields.store_in,
            reader.parse_optional(&section, "store_in", value::domains),
        );
        set_if_some(
            &mut fields.process_in,
            reader.parse_optional(&section, "process_in", value::domains),
        );
        let copies = reader.parse_optional(&section, "primary_copy", value::domains);
        set_if_some(&mut fields.primary_copy, copies);
    }
}

/// Parses the sections `rights` and `retention`.
fn parse_retention(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    fields: &mut PolicyFields,
) {
    for (name, kinds) in [
        ("rights", [LimitKind::AccessDays, LimitKind::ErasureDays]),
        ("retention", [LimitKind::ProfileDays, LimitKind::EventsDays]),
    ] {
        let Some(section) = reader.open_table(root, name) else { continue };
        for kind in kinds {
            let days = reader.parse_optional(&section, kind.as_str(), value::limit(kind));
            fields.limits.extend(days.map(|days| (name, kind, days)));
        }
        let days = reader.parse_optional(&section, "decision_log_days", parse_log_retention);
        fields.limits.extend(days.map(|days| (name, LimitKind::LogDays, days)));
    }
}

/// Returns the fewest days.
fn parse_log_retention(value: &DeValue<'_>) -> Result<u32, String> {
    let list =
        value.as_array().ok_or_else(|| describe_type_mismatch("[min, max] in days", value))?;
    let day = |element: &toml::Spanned<DeValue<'_>>| value::integer(0, DAYS_MAX)(element.get_ref());
    let (min, max) = match list.iter().as_slice() {
        [min, max] => (day(min)?, day(max)?),
        _ => return Err("expected two numbers, [min, max] in days".to_owned()),
    };
    if max < min { Err(format!("[{min}, {max}] is empty")) } else { Ok(min) }
}

fn parse_ranking(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    fields: &mut PolicyFields,
) {
    let Some(section) = reader.open_table(root, "ranking") else { return };
    let k_min = reader.parse_optional(&section, "k_min", value::integer(1, 1_000_000));
    fields.limits.extend(k_min.map(|users| ("ranking", LimitKind::KMin, users)));
    fields.diversity_floor = reader.parse_optional(&section, "diversity_floor", value::ratio);
    fields.dp_epsilon_max = reader.parse_optional(&section, "dp_epsilon_max", value::epsilon);
    if let Some(inner) = reader.open_table(&section, "local_share") {
        fields.local_share = parse_origin_quotas(reader, &inner);
        if fields.local_share.is_infeasible() {
            let message = format!(
                "shares that exclude each other sum to {}",
                fields.local_share.required_total()
            );
            reader.report_field_error(&section, "local_share", message);
        }
    }
}

fn parse_origin_quotas(reader: &mut PackReader<'_>, section: &PackSection<'_, '_>) -> OriginQuotas {
    let names: Vec<&str> = section.entries().map(|(name, _)| name).collect();
    let mut quotas = OriginQuotas::default();
    for name in names {
        if let Err(error) = name.parse::<Jurisdiction>() {
            reader.report_field_error(section, name, error.to_string());
        }
        if let Some(share) = reader.parse_optional(section, name, value::positive_ratio) {
            quotas.0.insert(name.into(), share);
        }
    }
    quotas
}

fn set_if_some<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}
