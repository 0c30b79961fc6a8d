//! The reference page, rendered from an OpenAPI 3.1 document. Each operation has a form that runs it.

mod document;
mod operation;
mod prose;
mod run_form;
mod schema;

use document::{OperationGroup, entries_at, group_operations, text_at};
use maud::{Markup, html};
use serde_json::Value;

use crate::assets::REFERENCE_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

/// The path at which a development site answers a `POST` with the token of an example user.
pub const DEMO_TOKEN_PATH: &str = "/shop/token";

/// Renders the reference page.
pub fn render_reference(document: &Value, site: SiteKind) -> String {
    let groups = group_operations(document);
    let content = html! {
        .reference {
            (render_contents(&groups))
            div {
                .intro {
                    h1 { "API reference" }
                    (prose::render_paragraphs(text_at(document, "/info/description")))
                    p { "Programs read the same from " a href="openapi.json" { "openapi.json" } "." }
                }
                (render_token_field(site))
                @for group in &groups {
                    h2 { (group.name) }
                    .muted { (prose::render_paragraphs(group.description)) }
                    @for operation in &group.operations { (operation::render_operation(operation)) }
                }
                h2 #messages { "Messages" }
                .messages {
                    @for (name, message) in entries_at(document, "/components/schemas") {
                        (schema::render_message(name, message))
                    }
                }
            }
        }
    };
    PageFrame { site, title: "API reference", script: Some(REFERENCE_SCRIPT), footnotes: &[] }
        .render_around(&content)
}

fn render_contents(groups: &[OperationGroup<'_>]) -> Markup {
    html! {
        nav.contents aria-label="Operations" {
            @for group in groups {
                p.label { (group.name) }
                @for operation in &group.operations {
                    a href={ "#" (operation.id()) } { (operation::render_route(operation)) }
                }
            }
            p.label { "Types" }
            a href="#messages" { "Messages" }
        }
    }
}

fn render_token_field(site: SiteKind) -> Markup {
    html! {
        .token.panel {
            label { "Bearer token" input #token type="text" autocomplete="off" spellcheck="false"; }
            @if site == SiteKind::Development {
                button.button #demo-token type="button" data-path=(DEMO_TOKEN_PATH) { "Use a demo token" }
            }
            p.muted #token-note role="status" {
                "Run sends a real request with this token. The page does not store it."
                @if site == SiteKind::Development {
                    " For other scopes: " code { "bailiwick dev token --sub ops --scope cluster:admin" }
                }
            }
            noscript { "Run needs JavaScript." }
        }
    }
}

#[cfg(test)]
mod tests;
