//! Reads an OpenAPI document. A missing part counts as empty.

use serde_json::Value;

const METHODS: [&str; 5] = ["get", "post", "put", "patch", "delete"];

pub(super) fn text_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn list_at<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(super) fn entries_at<'a>(
    value: &'a Value,
    pointer: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    value.pointer(pointer).and_then(Value::as_object).into_iter().flatten()
}

/// Returns the example of a parameter or a body, as it is sent.
pub(super) fn format_example(owner: &Value) -> Option<String> {
    let named = || entries_at(owner, "/examples").next()?.1.get("value");
    Some(match owner.get("example").or_else(named)? {
        Value::String(text) => text.clone(),
        other => format!("{other:#}"),
    })
}

/// One method of one path.
pub(super) struct ApiOperation<'a> {
    document: &'a Value,
    pub(super) method: String,
    pub(super) path: &'a str,
    pub(super) entry: &'a Value,
}

impl<'a> ApiOperation<'a> {
    pub(super) fn id(&self) -> &'a str {
        text_at(self.entry, "/operationId")
    }

    pub(super) fn is_token_required(&self) -> bool {
        let ways = list_at(self.entry, "/security");
        !ways.is_empty() && ways.iter().all(|way| way.get("bearer").is_some())
    }

    /// Returns the target of a `$ref`, or the value itself.
    pub(super) fn follow_reference(&self, value: &'a Value) -> &'a Value {
        let pointer = text_at(value, "/$ref").strip_prefix('#');
        pointer.and_then(|pointer| self.document.pointer(pointer)).unwrap_or(value)
    }

    /// Returns the media type and the description of the request's body.
    pub(super) fn request_body(&self) -> Option<(&'a String, &'a Value)> {
        entries_at(self.entry, "/requestBody/content").next()
    }
}

/// The operations of one tag.
pub(super) struct OperationGroup<'a> {
    pub(super) name: &'a str,
    pub(super) description: &'a str,
    pub(super) operations: Vec<ApiOperation<'a>>,
}

/// Groups the operations by their first tag, in the order of the document's tags.
pub(super) fn group_operations(document: &Value) -> Vec<OperationGroup<'_>> {
    let to_group = |tag| OperationGroup {
        name: text_at(tag, "/name"),
        description: text_at(tag, "/description"),
        operations: Vec::new(),
    };
    let mut groups: Vec<_> = list_at(document, "/tags").iter().map(to_group).collect();
    for (path, methods) in entries_at(document, "/paths") {
        for method in METHODS {
            let Some(entry) = methods.get(method) else { continue };
            let name = entry.pointer("/tags/0").and_then(Value::as_str).unwrap_or("Operations");
            let operation = ApiOperation { document, method: method.to_uppercase(), path, entry };
            match groups.iter_mut().find(|group| group.name == name) {
                Some(group) => group.operations.push(operation),
                None => groups.push(OperationGroup {
                    name,
                    description: "",
                    operations: vec![operation],
                }),
            }
        }
    }
    // An operation that runs without a token is the best one to try first.
    for group in &mut groups {
        group.operations.sort_by_key(ApiOperation::is_token_required);
    }
    groups.retain(|group| !group.operations.is_empty());
    groups
}
