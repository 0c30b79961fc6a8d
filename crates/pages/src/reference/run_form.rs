//! The form that runs an operation. `reference.js` turns its fields into a request.

use maud::{Markup, html};
use serde_json::Value;

use super::document::{ApiOperation, format_example, list_at, text_at};
use super::prose::render_paragraphs;
use crate::icon::Icon;

pub(super) fn render_run_form(operation: &ApiOperation<'_>) -> Markup {
    let (headers, others): (Vec<_>, Vec<_>) = (list_at(operation.entry, "/parameters").iter())
        .map(|parameter| operation.follow_reference(parameter))
        .partition(|parameter| text_at(parameter, "/in") == "header");
    html! {
        form.run data-method=(operation.method) data-path=(operation.path) {
            @for parameter in others { (render_parameter(parameter)) }
            @if let Some((media_type, body)) = operation.request_body() {
                @let example = format_example(body).unwrap_or_else(|| "{}".to_owned());
                label {
                    "Body (" (media_type) ")"
                    textarea data-type=(media_type) spellcheck="false"
                        rows=(example.lines().count().clamp(4, 16)) { (example) }
                }
            }
            @if !headers.is_empty() {
                details { summary { "Headers" } @for header in headers { (render_parameter(header)) } }
            }
            button.button.primary aria-label={ "Run " (operation.method) " " (operation.path) } { (Icon::PLAY) "Run" }
            output {}
            pre tabindex="0" hidden {}
        }
    }
}

fn render_parameter(parameter: &Value) -> Markup {
    let name = text_at(parameter, "/name");
    let is_required = parameter.get("required") == Some(&Value::Bool(true));
    let is_reserved = name.starts_with("Sec-");
    let example = format_example(parameter);
    let value = if is_required { example.as_ref() } else { None };
    html! {
        .parameter {
            label {
                (name)
                input type="text" data-name=(name) data-in=(text_at(parameter, "/in"))
                    required[is_required] disabled[is_reserved]
                    value=[value] placeholder=[&example];
            }
            (render_paragraphs(text_at(parameter, "/description")))
            @if is_reserved { p { "Only the browser itself can set this header." } }
        }
    }
}
