//! Messages, their fields and the fields' types.

use maud::{Markup, html};
use serde_json::Value;

use super::document::{entries_at, list_at, text_at};
use super::prose::render_paragraphs;

pub(super) fn render_message(name: &str, schema: &Value) -> Markup {
    html! {
        article.panel id={ "message-" (name) } {
            h3 { (name) }
            .muted { (render_paragraphs(text_at(schema, "/description"))) }
            (render_fields(schema))
        }
    }
}

pub(super) fn render_fields(schema: &Value) -> Markup {
    let is_required = |name: &str| list_at(schema, "/required").iter().any(|field| field == name);
    html! {
        @if schema.get("properties").is_some() {
            dl.fields {
                @for (name, field) in entries_at(schema, "/properties") {
                    dt { code { (name) } }
                    dd {
                        span.muted { (render_type(field)) @if is_required(name) { ", required" } }
                        (render_paragraphs(text_at(field, "/description")))
                    }
                }
            }
        }
    }
}

/// Renders a type in words. It links to other messages, so a message may contain itself.
pub(super) fn render_type(schema: &Value) -> Markup {
    if let Some((_, name)) = text_at(schema, "/$ref").rsplit_once('/') {
        return html! { a href={ "#message-" (name) } { (name) } };
    }
    if let Some(item) = schema.get("items") {
        return html! { "list of " (render_type(item)) };
    }
    let lists = ["/enum", "/anyOf", "/oneOf", "/type"].map(|pointer| list_at(schema, pointer));
    let Some(choices) = lists.into_iter().find(|list| !list.is_empty()) else {
        return html! { (schema.as_str().unwrap_or_else(|| text_at(schema, "/type"))) };
    };
    let is_null =
        |choice: &Value| choice.is_null() || choice == "null" || text_at(choice, "/type") == "null";
    html! {
        @for (index, choice) in choices.iter().filter(|choice| !is_null(choice)).enumerate() {
            @if index > 0 { " | " }
            (render_type(choice))
        }
    }
}
