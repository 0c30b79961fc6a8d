//! The steps of the law beside the list, and the request behind it.

use maud::{Markup, html};

use super::{LawStep, ShopView};
use crate::icon::Icon;

pub(super) fn render_law(view: &ShopView) -> Markup {
    html! {
        section.law.panel aria-labelledby="law" {
            h2 #law { "What the law decided" }
            ol.steps { @for step in &view.steps { (render_step(step)) } }
            details #command { summary { "Ask for this list yourself" } pre tabindex="0" { (view.command) } }
            details #decision { summary { "The decision as JSON" } pre tabindex="0" { (view.decision_json) } }
        }
    }
}

fn render_step(step: &LawStep) -> Markup {
    html! {
        li.limiting[step.is_limiting] {
            span.mark { @if step.is_limiting { (Icon::DASH) } @else { (Icon::CHECK) } }
            h3 { (step.question) @if step.is_changed { " " span.badge { "Changed" } } }
            p { strong { (step.answer) } }
            @if !step.detail.is_empty() { p { (step.detail) } }
            @if !step.signals.is_empty() {
                ul.signals {
                    @for (name, is_granted) in &step.signals {
                        li.barred[!is_granted] { @if !is_granted { span.spoken { "not " } } (name) }
                    }
                }
            }
            @for citation in &step.citations { cite { (citation) } }
        }
    }
}
