//! The suspensions, and the form that makes one.

use bailiwick_core::policy::{
    AlgorithmVariant, ClosedEnum as _, SuspensionTarget, describe_variant,
};
use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::parts::{
    SigningForm, render_grounds, render_intro, render_panel, render_place_options, render_state,
    render_step,
};
use crate::console::text::{format_wait, name_suspension, shorten_id};
use crate::console::{PageQuery, StaffView};

/// Renders the suspensions of all domains.
pub fn render_suspensions(view: &StaffView, query: &PageQuery) -> String {
    let wait = format_wait(view.status.wait_seconds);
    let lead = format!(
        "One person can suspend, and it applies at once. Lifting it takes two approvers and {wait}."
    );
    let question = format!("Suspend now? Lifting it takes two approvers and {wait}.");
    let form = SigningForm {
        action: "suspend",
        button: "Suspend now",
        question: Some(&question),
        ..SigningForm::default()
    };
    let variants = AlgorithmVariant::ALL
        .iter()
        .filter(|variant| variant.as_str().parse::<SuspensionTarget>().is_ok());
    view.render_page("Suspensions", "Suspensions", &html! {
        (render_intro("Suspensions", lead))
        .columns.mirrored {
            (render_panel("Suspend", form.render_around(html! {
                label { "What" select name="target" {
                    option value="profiling" { "All profiling" }
                    @for variant in variants {
                        option value=(variant) { (describe_variant(*variant).name) " (" (variant) ")" }
                    }
                } }
                label { "Where" select name="place" {
                    option value="" { "The whole domain " (view.status.domain) }
                    (render_place_options(&view.list_own_places(), query.get("place").map_or("", String::as_str)))
                } }
                label { "Why" input name="reason" maxlength="1000" required; }
            })))
            (render_panel("The record", html! {
                @if view.status.suspensions.is_empty() { p.muted { "Nothing was ever suspended." } }
                ul.rows { @for suspension in &view.status.suspensions { (render_suspension(view, suspension)) } }
            }))
        }
    })
}

fn render_suspension(view: &StaffView, suspension: &v1::PolicySuspension) -> Markup {
    let lift = SigningForm {
        action: "lift",
        button: "Draft the lifting",
        hidden_fields: &[("suspension", &suspension.id)],
        role: Some("author"),
        ..SigningForm::default()
    };
    let is_own = suspension.domain == view.status.domain;
    html! { li data-changes-at=[(is_own && suspension.state == "spreading").then_some("")] {
        span { b { (name_suspension(suspension)) } " " code.muted { (shorten_id(&suspension.id)) } }
        (render_state(&suspension.state))
        p { (suspension.reason) }
        (render_step(suspension.by.as_ref()))
        @if is_own && suspension.state != "lifted" {
            details { summary { "Lift it" } (lift.render_around(render_grounds(true))) }
        }
    } }
}
