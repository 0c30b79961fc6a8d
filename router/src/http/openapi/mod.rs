//! The OpenAPI 3.1 document, generated from the table of operations, the message schemas and `notes.toml`.

mod presence;

use std::sync::LazyLock;

use bailiwick_proto::failure::ErrorBody;
use bailiwick_proto::routes::{AccessRule, BodyKind, Operation};
use http::StatusCode;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

const USER_HEADERS: [&str; 4] =
    ["X-User", "X-User-Home", "X-User-Age-Band", "X-User-Age-Assurance"];
const PLACE_HEADERS: [&str; 2] = ["X-Client-Jurisdiction", "X-Client-Address"];

/// Returns a part of the notes. A test checks that every operation has its own.
fn read_note(pointer: &str) -> Value {
    static NOTES: LazyLock<Value> =
        LazyLock::new(|| toml::from_str(include_str!("notes.toml")).unwrap_or_default());
    NOTES.pointer(pointer).cloned().unwrap_or_default()
}

/// Adds the fields of `note` to `value`, at any depth.
fn merge_note(value: Value, note: Value) -> Value {
    match (value, note) {
        (value, Value::Null) => value,
        (Value::Object(mut fields), Value::Object(notes)) => {
            for (name, note) in notes {
                let field = fields.entry(name).or_insert(Value::Null);
                *field = merge_note(field.take(), note);
            }
            fields.into()
        }
        (_, note) => note,
    }
}

/// Builds the OpenAPI document.
pub fn build_document() -> Value {
    let mut settings = SchemaSettings::draft2020_12();
    settings.definitions_path = "/components/schemas".into();
    let mut schemas = settings.into_generator();
    let mut paths = Map::new();
    let mut uploads = Map::new();
    for operation in Operation::ALL {
        if operation.body_kind() == BodyKind::Lines {
            let schema =
                json!({ "type": "array", "items": operation.request_schema(&mut schemas) });
            let description = "An array, or one JSON object a line with any content type.";
            let content = json!({ "application/json": { "schema": schema } });
            let body = json!({ "description": description, "required": true, "content": content });
            uploads.insert(operation.name().to_owned(), body);
        }
        let entry = describe_operation(operation, &mut schemas);
        let path = paths.entry(operation.path()).or_insert_with(|| json!({}));
        if let Some(methods) = path.as_object_mut() {
            methods.insert(operation.method().as_str().to_ascii_lowercase(), entry);
        }
    }
    let schemas = presence::mark_presence(schemas.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Bailiwick",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Recommendations whose algorithm follows from the jurisdiction's policy and the user's privacy choices.",
        },
        "tags": read_note("/tags"),
        "paths": paths,
        "components": {
            "schemas": merge_note(schemas, read_note("/schemas")),
            "requestBodies": uploads,
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer", "description": "A user's token (JWT), or an API key." },
            },
        },
    })
}

fn describe_operation(operation: Operation, schemas: &mut SchemaGenerator) -> Value {
    let mut entry = json!({
        "operationId": operation.name(),
        "parameters": describe_parameters(operation),
        "security": describe_security(operation),
        "responses": describe_responses(operation, schemas),
    });
    let example = read_note(&format!("/examples/{}", operation.name()));
    let body = match operation.body_kind() {
        BodyKind::Nothing => None,
        BodyKind::Message => {
            let schema = operation.request_schema(schemas);
            let content = json!({ "application/json": { "schema": schema, "example": example } });
            Some(json!({ "content": content }))
        }
        BodyKind::Lines => {
            let schema = json!({
                "type": "string",
                "description": "One JSON object per line.",
                "contentSchema": operation.request_schema(schemas),
            });
            // Some tools can't write NDJSON, and the router takes lines of any type.
            let lines = json!({ "schema": schema, "example": example });
            // Generators refuse these two types. They follow `$ref` to the array, and ignore what stands beside it.
            // That part stays for the readers of earlier releases, and for the reference page.
            Some(json!({
                "$ref": format!("#/components/requestBodies/{}", operation.name()),
                "content": { "application/x-ndjson": lines, "text/plain": lines },
            }))
        }
    };
    if let (Some(body), Some(fields)) = (body, entry.as_object_mut()) {
        fields.insert("requestBody".to_owned(), body);
    }
    merge_note(entry, read_note(&format!("/operations/{}", operation.name())))
}

fn describe_responses(operation: Operation, schemas: &mut SchemaGenerator) -> Value {
    let schema = operation.response_schema(schemas);
    let error = Value::from(schemas.subschema_for::<ErrorBody>());
    let describe = |description: &str, schema: &Value| {
        let content = json!({ "application/json": { "schema": schema } });
        json!({ "description": description, "content": content })
    };
    let mut found = Map::new();
    for status in operation.success_statuses() {
        let description = match *status {
            StatusCode::ACCEPTED => "The answer. The request takes effect later.",
            _ => "The answer.",
        };
        found.insert(status.as_str().to_owned(), describe(description, &schema));
    }
    if operation.may_redirect() {
        let message = "Another domain takes this: send it again to Location, with the token.";
        found.insert("307".to_owned(), json!({ "description": message }));
    }
    for status in operation.failure_statuses() {
        let mut example = read_note(&format!("/errors/{status}"));
        let description = example.as_object_mut().and_then(|note| note.remove("description"));
        let body = json!({ "schema": error, "example": { "error": example } });
        let content = json!({ "application/json": body });
        found.insert(status.to_string(), json!({ "description": description, "content": content }));
    }
    found.insert("default".to_owned(), describe("A failure.", &error));
    found.into()
}

fn describe_parameters(operation: Operation) -> Vec<Value> {
    let variable = operation.path().split('/').filter_map(|part| part.strip_circumfix('{', '}'));
    let query = operation.query_parameters().iter().map(|name| (*name, "query"));
    let is_for_user = matches!(
        operation,
        Operation::Recommend | Operation::RecordEvents | Operation::CreateToken
    ) || operation.grpc_service().ends_with(".Person");
    let has_place = is_for_user
        || matches!(
            operation,
            Operation::RecommendBatch | Operation::RecordEventsBatch | Operation::ListEdges
        );
    let user_headers: &[&str] = if is_for_user { &USER_HEADERS } else { &[] };
    let place_headers: &[&str] = if has_place { &PLACE_HEADERS } else { &[] };
    let is_in_visit = matches!(
        operation,
        Operation::Recommend | Operation::RecordEvents | Operation::RecordFeedback
    );
    let visit_headers: &[&str] = if is_in_visit { &["X-Visit-Location"] } else { &[] };
    let headers = user_headers
        .iter()
        .chain(place_headers)
        .chain(&["Sec-GPC", "X-Request-Timeout-Ms"])
        .chain(visit_headers)
        .map(|name| (*name, "header"));
    let describe = |(name, place): (&str, &str)| {
        let schema = json!({ "type": "string" });
        let plain =
            json!({ "name": name, "in": place, "required": place == "path", "schema": schema });
        merge_note(plain, read_note(&format!("/parameters/{name}")))
    };
    variable.map(|name| (name, "path")).chain(query).chain(headers).map(describe).collect()
}

/// Lists the scopes of an operation. A bearer token needs one of them.
fn describe_security(operation: Operation) -> Value {
    match operation.access_rule() {
        AccessRule::Public => json!([{}]),
        AccessRule::Open(scope) => json!([{}, { "bearer": [scope.as_str()] }]),
        AccessRule::Token => json!([{ "bearer": [] }]),
        AccessRule::Scoped(scopes) => {
            scopes.iter().map(|scope| json!({ "bearer": [scope.as_str()] })).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(fields) => {
                found.extend(fields.get("$ref").and_then(Value::as_str));
                for value in fields.values() {
                    references(value, found);
                }
            }
            Value::Array(list) => {
                for value in list {
                    references(value, found);
                }
            }
            _ => {}
        }
    }

    #[test]
    fn every_operation_is_described_and_nothing_else() {
        let document = build_document();
        let paths = document["paths"].as_object().unwrap();
        for operation in Operation::ALL {
            let method = operation.method().as_str().to_lowercase();
            let entry = &paths[operation.path()][&method];
            assert_eq!(entry["operationId"], operation.name(), "{operation:?}");
            assert!(entry["summary"].is_string() && entry["tags"].is_array(), "{operation:?}");
            let mut bodies = entry["requestBody"]["content"].as_object().into_iter().flatten();
            assert!(bodies.all(|(_, body)| !body["example"].is_null()), "{operation:?}");
            let responses = entry["responses"].as_object().unwrap().values();
            for part in responses.chain(entry["parameters"].as_array().unwrap()) {
                assert!(part["description"].is_string(), "{part}");
            }
        }
        let described: usize = paths.values().map(|path| path.as_object().unwrap().len()).sum();
        assert_eq!(described, Operation::ALL.len());
    }

    #[test]
    fn the_clients_are_generated_from_this_document() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/openapi.json");
        let kept: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
        let remedy = "curl -s 127.0.0.1:8080/openapi.json | python3 -m json.tool --indent 1 > clients/openapi.json";
        assert!(kept == build_document(), "start `dev`, and run: {remedy}");
    }

    #[test]
    fn every_reference_leads_somewhere() {
        let document = build_document();
        let mut found = Vec::new();
        references(&document, &mut found);
        assert!(found.len() > Operation::ALL.len(), "{}", found.len());
        for reference in found {
            let pointer = reference.strip_prefix('#').unwrap();
            assert!(document.pointer(pointer).is_some(), "{reference}");
        }
    }

    #[test]
    fn the_schemas_of_answers_allow_new_fields() {
        let document = build_document();
        let mut open = Vec::new();
        for path in document["paths"].as_object().unwrap().values() {
            for m in path.as_object().unwrap().values() {
                references(&m["responses"], &mut open);
            }
        }
        while let Some(reference) = open.pop() {
            let schema = document.pointer(&reference[1..]).unwrap();
            assert_ne!(schema["additionalProperties"], false, "{reference}");
            references(schema, &mut open);
        }
        let request = &document["components"]["schemas"]["RecommendRequest"];
        assert_eq!(request["additionalProperties"], false);
    }
}
