//! Descriptions. Of Markdown they may use paragraphs and code spans; everything else stays text.

use maud::{Markup, html};

pub(super) fn render_paragraphs(text: &str) -> Markup {
    html! {
        @for paragraph in text.split("\n\n").filter(|part| !part.trim().is_empty()) {
            p {
                @for (index, part) in paragraph.split('`').enumerate() {
                    @if index % 2 == 1 { code { (part) } } @else { (part) }
                }
            }
        }
    }
}
