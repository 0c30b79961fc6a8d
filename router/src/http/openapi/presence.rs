//! Tells generators which fields a message always has.
//!
//! The derived schemas give each field a default. Generators read that as "always present", which makes every field of a
//! request mandatory, and they learn nothing about answers.

use std::collections::BTreeSet;

use bailiwick_proto::routes::{BodyKind, Operation};
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

/// The records that programs send in bulk. They declare no `null`, which would change the types of released clients.
const SCHEMAS_WITHOUT_NULL: [&str; 6] =
    ["ChoiceTimes", "Event", "FormerIdentity", "ImportedEvent", "Item", "SkuDetails"];

/// Returns the names of the schemas that requests use.
fn list_request_schemas() -> BTreeSet<String> {
    let mut schemas = SchemaSettings::draft2020_12().into_generator();
    for operation in Operation::ALL.into_iter().filter(|own| own.body_kind() != BodyKind::Nothing) {
        operation.request_schema(&mut schemas);
    }
    schemas.definitions().keys().cloned().collect()
}

/// Removes the defaults. A field of a request may be absent or `null`. A field of an answer is never `null`, and is
/// required unless the message calls it optional.
pub(super) fn mark_presence(mut schemas: Map<String, Value>) -> Value {
    let in_requests = list_request_schemas();
    for (name, schema) in &mut schemas {
        let is_answer = !in_requests.contains(name);
        let takes_null = !is_answer && !SCHEMAS_WITHOUT_NULL.contains(&name.as_str());
        let mut required = Vec::new();
        let fields =
            schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
        for (name, field) in fields.filter_map(|(name, field)| Some((name, field.as_object_mut()?)))
        {
            match field.remove("default") {
                Some(Value::Null) if is_answer => forbid_null(field),
                Some(_) if is_answer => required.push(name.clone()),
                _ => {
                    if let Some(kind) =
                        field.get_mut("type").filter(|kind| takes_null && kind.is_string())
                    {
                        *kind = json!([kind.take(), "null"]);
                    }
                }
            }
        }
        if let Some(schema) = schema.as_object_mut()
            && !required.is_empty()
        {
            schema.insert("required".to_owned(), required.into());
        }
    }
    schemas.into()
}

fn forbid_null(field: &mut Map<String, Value>) {
    if let Some(kind) = field.get("type").and_then(|kinds| kinds.get(0)).cloned() {
        field.insert("type".to_owned(), kind);
    }
    if let Some(Value::Object(message)) =
        field.remove("anyOf").and_then(|forms| forms.get(0).cloned())
    {
        field.extend(message);
    }
}

#[cfg(test)]
mod tests {
    use crate::http::openapi::build_document;

    #[test]
    fn requests_need_nothing_and_answers_say_what_they_always_have() {
        let schemas = &build_document()["components"]["schemas"];
        assert!(!schemas.to_string().contains(r#""default":"#));
        assert!(schemas["RecommendRequest"]["required"].is_null());
        let answer = &schemas["RecommendResponse"];
        let is_required =
            |field: &str| answer["required"].as_array().unwrap().contains(&field.into());
        assert!(is_required("items") && !is_required("next_page"));
        assert_eq!(answer["properties"]["next_page"]["type"], "string");
    }

    #[test]
    fn the_history_that_a_program_writes_back_with_its_shop_takes_null() {
        let schemas = &build_document()["components"]["schemas"];
        assert_eq!(schemas["ShopHistory"]["properties"]["changes"]["type"][1], "null");
        assert_eq!(schemas["ShopChange"]["properties"]["by"]["type"][1], "null");
    }
}
