use serde_json::json;

use super::*;

fn sample_document() -> Value {
    let tree = json!({"$ref": "#/components/schemas/Tree"});
    json!({
        "tags": [{"name": "Trees"}, {"name": "Unused"}],
        "paths": {
            "/a": {"get": {"operationId": "untagged"}},
            "/trees": {"put": {
                "operationId": "plant",
                "tags": ["Trees"],
                "description": "Plants `<b>`.\n\n<marquee>",
                "security": [{"bearer": ["dig"]}, {"bearer": ["own"]}],
                "requestBody": {"content": {"text/plain": {"schema": tree, "example": "</textarea>"}}},
                "responses": {"409": {"$ref": "#/components/responses/Taken"}},
            }},
        },
        "components": {
            "responses": {"Taken": {"description": "The spot is taken."}},
            "schemas": {"Tree": {"properties": {"shoots": {"items": tree}}}},
        },
    })
}

#[test]
fn groups_follow_the_tags_and_lose_no_operation() {
    let document = sample_document();
    let names: Vec<_> = group_operations(&document).iter().map(|group| group.name).collect();
    assert_eq!(names, ["Trees", "Operations"]);
}

#[test]
fn an_operation_shows_its_scopes_fields_and_errors_as_text() {
    let page = render_reference(&sample_document(), SiteKind::Production);
    for part in [
        "Needs a token with the scope <code>dig</code> or <code>own</code>.",
        r##"list of <a href="#message-Tree">"##,
        "The spot is taken.",
        "<p>Plants <code>&lt;b&gt;</code>.</p><p>&lt;marquee&gt;</p>",
        "&lt;/textarea&gt;</textarea>",
    ] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn an_optional_type_is_named_without_null() {
    for optional in [
        json!({"type": ["string", "null"]}),
        json!({"anyOf": [{"type": "string"}, {"type": "null"}]}),
    ] {
        assert_eq!(schema::render_type(&optional).into_string(), "string");
    }
}

#[test]
fn only_a_development_site_offers_a_token() {
    let has_offer = |site| render_reference(&Value::Null, site).contains(DEMO_TOKEN_PATH);
    assert!(has_offer(SiteKind::Development) && !has_offer(SiteKind::Production));
}
