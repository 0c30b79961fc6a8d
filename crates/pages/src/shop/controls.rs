//! The buttons for the person, the place and the person's choices.

use maud::{Markup, html};

use super::{ChoiceButton, ShopView, find_initial, navigation};

pub(super) fn render_controls(view: &ShopView) -> Markup {
    html! {
        // The controls stand beside their fold, so that the style sheet can keep them open on a wide home page.
        details #fold { summary { "Change person, place or consent" } }
        .controls.panel {
            fieldset.people {
                legend { "Who you are" }
                div {
                    @for (index, person) in view.people.iter().enumerate() {
                        (render_button(person, index, &html! {
                            span.avatar data-tint=(index % 7) aria-hidden="true" { (find_initial(&person.label)) }
                            span { b { (person.label) } " " small { (person.detail) } }
                        }))
                    }
                }
            }
            (render_group("Where you are", "segments", &view.places))
            (render_group("Your answer to profiling", "segments", &view.consents))
            (render_group("Your settings", "switches", &view.switches))
            (navigation::render_customer_form(view))
        }
    }
}

fn render_group(legend: &str, class: &str, choices: &[ChoiceButton]) -> Markup {
    html! {
        @if !choices.is_empty() {
            fieldset {
                legend { (legend) }
                div class=(class) {
                    @for (index, choice) in choices.iter().enumerate() {
                        (render_button(choice, index, &html! { (choice.label) }))
                    }
                }
            }
        }
    }
}

/// The id lets the script give the focus back to the same button.
fn render_button(choice: &ChoiceButton, index: usize, content: &Markup) -> Markup {
    html! {
        button id={ (choice.field) "-" (index) } name=(choice.field) value=(choice.value)
            aria-pressed=(choice.is_on) { (content) }
    }
}
