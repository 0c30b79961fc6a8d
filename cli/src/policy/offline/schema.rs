//! `policy schema`: the JSON Schema of a policy pack. Editors use it to complete and check keys.

use bailiwick_core::policy::{
    AgeAssurance, AlgorithmVariant, ClosedEnum, LegalStatus, LimitKind, ListPurpose, PACK_FIELDS,
    ProcessingBasis, Service, YEARS_MAX,
};
use serde_json::{Map, Value, json};

use super::CommandReport;

/// The command has no arguments of its own.
#[derive(Debug, clap::Args)]
pub struct SchemaArgs {}

pub(super) fn print_schema(_: &SchemaArgs, report: &mut CommandReport) -> Option<()> {
    let head = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Bailiwick policy pack",
        "oneOf": [{"required": ["inherits"]}, {"required": ["domain"]}],
    });
    let pack = describe_table("", &["schema", "pack", "version", "title", "effective_from"]);
    report.add_line(format_args!("{:#}", merge_objects(head, pack)));
    Some(())
}

fn merge_objects(one: Value, other: Value) -> Value {
    Value::Object([one, other].iter().filter_map(Value::as_object).flat_map(Map::clone).collect())
}

fn describe_table(prefix: &str, required: &[&str]) -> Value {
    let properties = PACK_FIELDS.iter().filter_map(|(path, meaning)| {
        let key = path.strip_prefix(prefix).filter(|key| !key.contains('.'))?;
        Some((key.to_owned(), merge_objects(describe_value(key), json!({"description": meaning}))))
    });
    json!({"type": "object", "properties": Map::from_iter(properties), "required": required, "additionalProperties": false})
}

fn describe_words<T: ClosedEnum>() -> Value {
    json!({"enum": T::ALL.iter().map(|word| word.as_str()).collect::<Vec<_>>()})
}

fn describe_value(key: &str) -> Value {
    let list = |items: Value| json!({"type": "array", "items": items});
    let whole = |(min, max): (u32, u32)| json!({"type": "integer", "minimum": min, "maximum": max});
    let years = whole((0, YEARS_MAX.into()));
    let code = json!({"type": "string", "pattern": "^[A-Z0-9]+(-[A-Z0-9]+)*$"});
    let domain = json!({"type": "string", "pattern": "^[a-z0-9-]+$"});
    let ratio = json!({"type": "number", "minimum": 0, "maximum": 1});
    let text = json!({"type": "string", "minLength": 1});
    match key {
        "schema" => json!({"const": 2}),
        "pack" | "inherits" => code,
        "codes" => list(code),
        "domain" => domain,
        "version" => whole((1, u32::MAX)),
        "effective_from" | "review_by" | "until" => json!({"type": "string", "format": "date"}),
        "consent_age" => describe_table("consent_age.", &["years", "cite", "status"]),
        "rules" => list(merge_objects(
            describe_table("rules.", &["cite", "status"]),
            json!({"dependencies": {"proof_needed": ["below"]}}),
        )),
        "limits" => list(describe_table("limits.", &["cite", "status"])),
        "transfers" => list(describe_table("transfers.", &["to", "cite", "status"])),
        "years" | "lowest" => years,
        "status" => describe_words::<LegalStatus>(),
        "service" => list(describe_words::<Service>()),
        "purpose" => list(describe_words::<ListPurpose>()),
        "below" => json!({"oneOf": [years, {"const": "consent_age"}]}),
        "proof_needed" => describe_words::<AgeAssurance>(),
        "hours" => merge_objects(
            list(whole((0, 24))),
            json!({"minItems": 2, "maxItems": 2, "uniqueItems": true}),
        ),
        "basis" => describe_words::<ProcessingBasis>(),
        "without" | "at_most" => {
            json!({"oneOf": [describe_words::<AlgorithmVariant>(), {"const": "all"}]})
        }
        "diversity_floor" => ratio,
        "local_share" => json!({"type": "object", "additionalProperties": ratio}),
        "duties" => list(text),
        "dp_epsilon_max" => json!({"type": "number", "exclusiveMinimum": 0, "maximum": 1000}),
        "to" => {
            let domains = list(domain);
            let others = json!({"type": "object", "properties": {"all_except": domains}, "required": ["all_except"], "additionalProperties": false});
            json!({"oneOf": [domains, {"const": "all"}, others]})
        }
        _ => key.parse().map_or(text, |kind: LimitKind| whole(kind.bounds())),
    }
}
