//! The parser of pack files: it turns TOML text into a checked pack.

use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::canonical::canonicalize_toml;
use super::reader::{PackReader, PackSection, describe_type_mismatch};
use super::{
    ConsentAge, PACK_BYTES_MAX, PackContent, PackErrors, PackFile, PackHash, PackTransfer,
    encoding, first_schema, value,
};
use crate::ids::Jurisdiction;
use crate::policy::{
    AgeBound, AlgorithmVariant, ClosedEnum, EnumSet, HourRange, LegalSource, LimitKind,
    LimitValues, ListPurpose, OriginQuotas, PackLimits, PackRule, RuleConditions, RuleTerms,
    SignalCap, YEARS_MAX,
};

/// The most rules, limits, transfers or codes of one file. It bounds the time of decisions and comparisons.
const ENTRIES_MAX: usize = 500;

pub(super) fn guess_pack_id(text: &str) -> Option<Jurisdiction> {
    let (table, _) =
        DeTable::parse_recoverable(text.get(..text.floor_char_boundary(PACK_BYTES_MAX))?);
    value::id(table.get_ref().get("pack")?.get_ref()).ok()
}

pub(super) fn open_document(
    text: &str,
) -> Result<(PackReader<'_>, Spanned<DeTable<'_>>), PackErrors> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    encoding::check_size(text.len())?;
    Ok(PackReader::open(text))
}

pub(super) fn parse_pack(text: &str) -> Result<PackFile, PackErrors> {
    let (mut reader, document) = open_document(text)?;
    let table = document.get_ref();
    let content = match table.get("schema").map(|schema| value::integer(1, 2)(schema.get_ref())) {
        Some(Ok(1)) => first_schema::read_content(&mut reader, table),
        _ => read_content(&mut reader, table),
    };
    match content {
        Some(content) if reader.is_clean() => Ok(PackFile {
            content,
            hash: PackHash::from_canonical_text(&canonicalize_toml(table)),
            text: text.into(),
        }),
        _ => Err(PackErrors(reader.into_errors())),
    }
}

impl PackFile {
    /// Returns the line and column of the first of `keys` that the head or a rule has.
    pub(crate) fn locate_key(&self, keys: &[&str]) -> Option<(usize, usize)> {
        let (reader, document) = open_document(&self.text).ok()?;
        let head = document.get_ref();
        let rules = head.get("rules").and_then(|rules| rules.get_ref().as_array());
        let rules = || rules.into_iter().flatten().filter_map(|rule| rule.get_ref().as_table());
        let in_rules = |key: &str| {
            rules().filter_map(|rule| rule.get(key)).find(|found| !found.get_ref().is_integer())
        };
        let found = keys.iter().find_map(|key| head.get(*key).or_else(|| in_rules(key)))?;
        let at = found.span().start;
        Some((reader.line_number(at), reader.column_number(at)))
    }
}

fn read_content(reader: &mut PackReader<'_>, table: &DeTable<'_>) -> Option<PackContent> {
    let root = &reader.open_section(String::new(), String::new(), table, 0..0);
    reader.parse_required(root, "schema", value::integer(1, 2));
    let pack = reader.parse_required(root, "pack", value::place_code);
    let version = reader.parse_required(root, "version", value::integer(1, u32::MAX));
    let title = reader.parse_required(root, "title", value::text);
    let effective_from = reader.parse_required(root, "effective_from", value::date);
    // The required values come last, so that a missing one hides no other error.
    let content = PackContent {
        parent: reader.parse_optional(root, "inherits", value::place_code),
        domain: reader.parse_optional(root, "domain", value::id),
        codes: reader.parse_list(root, "codes", value::place_code).unwrap_or_default(),
        review_by: reader.parse_optional(root, "review_by", value::date),
        consent_age: read_consent_age(reader, root),
        rules: read_entries(reader, root, "rules", read_rule),
        limits: read_entries(reader, root, "limits", read_limits),
        transfers: read_entries(reader, root, "transfers", read_transfer),
        translation: None,
        pack: pack?,
        version: version?,
        title: title?,
        effective_from: effective_from?,
    };
    check_head(reader, root, &content);
    Some(content)
}

fn check_head(reader: &mut PackReader<'_>, root: &PackSection<'_, '_>, content: &PackContent) {
    let is_root = root.get("inherits").is_none();
    let has_domain = root.get("domain").is_some();
    // A rule that could not be read may be the missing one.
    let lacks_terms = is_root && reader.is_clean() && !has_terms_for_everybody(&content.rules);
    let faults = [
        (is_root && !has_domain, "domain", "is missing: a root pack must name it"),
        (
            !is_root && has_domain,
            "domain",
            "a child pack has its parent's domain: remove this line",
        ),
        (
            content.parent.as_ref() == Some(&content.pack),
            "inherits",
            "a pack can't inherit itself: name its parent",
        ),
        (
            lacks_terms,
            "rules",
            "a root pack must name basis, without and at_most in rules without conditions",
        ),
    ];
    report_faults(reader, root, &faults);
    for key in ["codes", "rules", "limits", "transfers"] {
        if root
            .get(key)
            .and_then(|list| list.get_ref().as_array())
            .is_some_and(|list| list.len() > ENTRIES_MAX)
        {
            reader.report_field_error(
                root,
                key,
                format!("has over {ENTRIES_MAX} entries: merge some"),
            );
        }
    }
}

pub(super) fn has_terms_for_everybody(rules: &[Arc<PackRule>]) -> bool {
    let terms = || {
        rules
            .iter()
            .filter(|rule| rule.conditions == RuleConditions::default())
            .map(|rule| &rule.terms)
    };
    terms().any(|terms| terms.basis.is_some())
        && terms().any(|terms| terms.without.is_some())
        && terms().any(|terms| terms.at_most.is_some())
}

fn report_faults(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
    faults: &[(bool, &str, &str)],
) {
    for (_, key, message) in faults.iter().filter(|(is_fault, ..)| *is_fault) {
        reader.report_field_error(section, key, (*message).to_owned());
    }
}

fn read_entries<T>(
    reader: &mut PackReader<'_>,
    root: &PackSection<'_, '_>,
    key: &str,
    read: fn(&mut PackReader<'_>, &PackSection<'_, '_>) -> Option<T>,
) -> Vec<T> {
    reader.open_tables(root, key).iter().filter_map(|section| read(reader, section)).collect()
}

fn read_source(reader: &mut PackReader<'_>, section: &PackSection<'_, '_>) -> Option<LegalSource> {
    let cite = reader.parse_required(section, "cite", value::prose);
    let status = reader.parse_required(section, "status", value::enum_value)?;
    Some(LegalSource { cite: cite?, status, line: reader.line_number(section.byte_offset()) })
}

fn read_consent_age(reader: &mut PackReader<'_>, root: &PackSection<'_, '_>) -> Option<ConsentAge> {
    let section = &reader.open_table(root, "consent_age")?;
    let years = reader.parse_required(section, "years", |found| parse_up_to(found, YEARS_MAX));
    let lowest = reader
        .parse_optional(section, "lowest", |found| parse_up_to(found, years.unwrap_or(YEARS_MAX)));
    Some(ConsentAge { source: read_source(reader, section)?, years: years?, lowest })
}

fn read_rule(reader: &mut PackReader<'_>, section: &PackSection<'_, '_>) -> Option<Arc<PackRule>> {
    let conditions = RuleConditions {
        service: read_enum_set(reader, section, "service"),
        purpose: read_enum_set(reader, section, "purpose"),
        below: reader.parse_optional(section, "below", parse_age_bound),
        proof_needed: reader.parse_optional(section, "proof_needed", value::enum_value),
        hours: reader.parse_optional(section, "hours", parse_hours),
    };
    let terms = RuleTerms {
        basis: reader.parse_optional(section, "basis", value::enum_value),
        without: reader.parse_optional(section, "without", parse_cap),
        at_most: reader.parse_optional(section, "at_most", parse_cap),
        diversity_floor: reader.parse_optional(section, "diversity_floor", value::ratio),
        local_share: read_shares(reader, section),
        duties: reader.parse_list(section, "duties", value::prose).unwrap_or_default(),
    };
    let has = |key| section.get(key).is_some();
    let has_term = ["basis", "without", "at_most", "diversity_floor", "local_share", "duties"]
        .into_iter()
        .any(has);
    let reaches_feed = conditions.purpose.is_none_or(|named| named.contains(ListPurpose::Feed));
    let silences_feed =
        |cap| reaches_feed && cap == Some(SignalCap::Variant(AlgorithmVariant::Silent));
    let silent = "a feed always gets a list: give this rule a `purpose` without \"feed\"";
    let faults = [
        (
            has("proof_needed") && !has("below"),
            "proof_needed",
            "stands without `below`: add the age",
        ),
        (silences_feed(terms.without), "without", silent),
        (silences_feed(terms.at_most), "at_most", silent),
        (
            terms.local_share.is_infeasible(),
            "local_share",
            "the shares sum to more than 1: lower one",
        ),
        (
            !has_term,
            "at_most",
            "the rule says nothing: add this, basis, without, diversity_floor, local_share or duties",
        ),
    ];
    report_faults(reader, section, &faults);
    Some(Arc::new(PackRule { conditions, terms, source: read_source(reader, section)? }))
}

fn read_enum_set<T: ClosedEnum>(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
    key: &str,
) -> Option<EnumSet<T>> {
    let is_empty = section.get(key)?.get_ref().as_array().is_some_and(|list| list.is_empty());
    report_faults(
        reader,
        section,
        &[(is_empty, key, "is empty, so the rule never matches: remove the line to match all")],
    );
    reader.parse_list(section, key, value::enum_value).map(EnumSet::from_iter)
}

fn read_shares(reader: &mut PackReader<'_>, rule: &PackSection<'_, '_>) -> OriginQuotas {
    let Some(section) = reader.open_table(rule, "local_share") else {
        return OriginQuotas::default();
    };
    let shares = section.entries().filter_map(|(origin, _)| {
        let parse = |share: &DeValue<'_>| {
            origin
                .parse::<Jurisdiction>()
                .map_err(|error| error.to_string())
                .and(value::ratio(share))
        };
        Some((origin.into(), reader.parse_optional(&section, origin, parse)?))
    });
    let shares = OriginQuotas(shares.take(ENTRIES_MAX + 1).collect());
    report_faults(
        reader,
        rule,
        &[(shares.0.len() > ENTRIES_MAX, "local_share", "has too many origins: merge some")],
    );
    shares
}

fn read_limits(reader: &mut PackReader<'_>, section: &PackSection<'_, '_>) -> Option<PackLimits> {
    let read = |kind: &LimitKind| {
        Some((*kind, reader.parse_optional(section, kind.as_str(), value::limit(*kind))?))
    };
    let numbers = LimitKind::ALL.iter().filter_map(read).collect();
    let dp_epsilon_max = reader.parse_optional(section, "dp_epsilon_max", value::epsilon);
    Some(PackLimits {
        values: LimitValues { numbers, dp_epsilon_max },
        source: read_source(reader, section)?,
    })
}

fn read_transfer(
    reader: &mut PackReader<'_>,
    section: &PackSection<'_, '_>,
) -> Option<PackTransfer> {
    let to = reader.parse_required(section, "to", value::domains);
    let until = reader.parse_optional(section, "until", value::date);
    Some(PackTransfer { source: read_source(reader, section)?, to: to?, until })
}

fn parse_up_to(found: &DeValue<'_>, max: u8) -> Result<u8, String> {
    value::integer(0, max.into())(found).map(|number| u8::try_from(number).unwrap_or(max))
}

fn parse_age_bound(found: &DeValue<'_>) -> Result<AgeBound, String> {
    match found {
        DeValue::String(text) if text == "consent_age" => Ok(AgeBound::ConsentAge),
        DeValue::Integer(_) => parse_up_to(found, YEARS_MAX).map(AgeBound::Years),
        other => Err(describe_type_mismatch("an age in years, or \"consent_age\"", other)),
    }
}

fn parse_hours(found: &DeValue<'_>) -> Result<HourRange, String> {
    let Some([from, before]) = found.as_array().map(|list| list.iter().as_slice()) else {
        return Err(describe_type_mismatch("two hours, such as [22, 6]", found));
    };
    let from = parse_up_to(from.get_ref(), 23)?;
    let before = parse_up_to(before.get_ref(), 24)?;
    if from == before {
        Err("end where they begin: remove the line to match the whole day".to_owned())
    } else {
        Ok(HourRange { from, before })
    }
}

fn parse_cap(found: &DeValue<'_>) -> Result<SignalCap, String> {
    match found.as_str() {
        Some("all") => Ok(SignalCap::All),
        Some(_) => {
            value::enum_value(found).map(SignalCap::Variant).map_err(|message| message + ", all")
        }
        None => Err(describe_type_mismatch("a variant such as \"contextual\"", found)),
    }
}
