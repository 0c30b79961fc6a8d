//! The description of one operation: its token, its body and its answers.

use maud::{Markup, html};
use serde_json::Value;

use super::document::{ApiOperation, entries_at, format_example, list_at, text_at};
use super::prose::render_paragraphs;
use super::run_form::render_run_form;
use super::schema::{render_fields, render_type};

pub(super) fn render_route(operation: &ApiOperation<'_>) -> Markup {
    html! { span.method data-method=(operation.method) { (operation.method) } " " code { (operation.path) } }
}

pub(super) fn render_operation(operation: &ApiOperation<'_>) -> Markup {
    let entry = operation.entry;
    let body = operation.request_body().and_then(|(_, body)| body.get("schema"));
    let (failures, answers): (Vec<_>, Vec<_>) =
        entries_at(entry, "/responses").partition(|(status, _)| !status.starts_with(['2', '3']));
    html! {
        article.operation.panel id=(operation.id()) {
            .about {
                h3 { (entry.get("summary").and_then(Value::as_str).unwrap_or(operation.id())) }
                p { (render_route(operation)) }
                (render_paragraphs(text_at(entry, "/description")))
                .muted { (render_paragraphs(&describe_token(operation))) }
                @if let Some(schema) = body.map(|schema| operation.follow_reference(schema)) {
                    h4.label { "Body" }
                    (render_paragraphs(text_at(schema, "/description")))
                    (render_fields(schema))
                }
                h4.label { "Answers" }
                (render_answers(operation, &answers))
                details { summary { "Errors" } (render_answers(operation, &failures)) }
            }
            (render_run_form(operation))
        }
    }
}

fn describe_token(operation: &ApiOperation<'_>) -> String {
    let ways = list_at(operation.entry, "/security");
    let scopes = ways.iter().flat_map(|way| list_at(way, "/bearer")).filter_map(Value::as_str);
    let token = match scopes.collect::<Vec<_>>().join("` or `").as_str() {
        "" => "any token".to_owned(),
        scopes => format!("a token with the scope `{scopes}`"),
    };
    if operation.is_token_required() {
        format!("Needs {token}.")
    } else {
        format!("Takes no token, or {token}.")
    }
}

fn render_answers<'a>(operation: &ApiOperation<'a>, answers: &[(&String, &'a Value)]) -> Markup {
    html! {
        dl.fields {
            @for (status, answer) in answers {
                @let answer = operation.follow_reference(answer);
                dt { code { (status) } }
                dd {
                    (render_paragraphs(text_at(answer, "/description")))
                    @for (_, body) in entries_at(answer, "/content") {
                        @if let Some(schema) = body.get("schema") { (render_type(schema)) }
                        @if let Some(example) = format_example(body) {
                            details { summary { "Example" } pre { (example) } }
                        }
                    }
                }
            }
        }
    }
}
