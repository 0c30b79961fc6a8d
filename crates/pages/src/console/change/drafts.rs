//! The list of drafts, and the ways to begin one.

use std::collections::BTreeMap;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::places::{list_countries, resolve_jurisdiction};
use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::StaffView;
use crate::console::parts::{
    SigningForm, render_grounds, render_home_options, render_intro, render_panel, render_state,
    render_step,
};
use crate::console::text::{capitalize, format_time, format_wait, name_code, shorten_id};

/// Returns the countries that are not among the domain's own places, by name.
fn list_other_countries(view: &StaffView) -> BTreeMap<String, Jurisdiction> {
    let own = view.list_own_places();
    let places =
        list_countries().into_iter().filter_map(|code| resolve_jurisdiction(code, "").ok());
    let others = places.filter(|place| !own.iter().any(|file| place.is_within(file.pack())));
    others.map(|place| (name_code(place.as_str()), place)).collect()
}

/// Renders the drafts of the reader's domain.
pub fn render_drafts(view: &StaffView) -> String {
    let (open, closed): (Vec<_>, Vec<_>) = view
        .status
        .drafts
        .iter()
        .partition(|draft| view.is_open(draft) || draft.review_due.is_some());
    let wait = format_wait(view.status.wait_seconds);
    let lead = format!(
        "A tightening needs one approver and starts at once. Any other change needs two, and waits {wait}."
    );
    let render_place_form = |action, button, summary: &str| {
        let form = SigningForm { action, button, role: Some("author"), ..SigningForm::default() };
        html! { details {
            summary { (summary) }
            (form.render_around(html! {
                label { "Code of the jurisdiction" input name="place" required; } (render_grounds(true))
            }))
        } }
    };
    view.render_page("Drafts", "Drafts", &html! {
        (render_intro("Drafts", lead))
        .columns {
            div {
                (render_panel("Under way", render_draft_list(&open))) (render_panel("Finished", render_draft_list(&closed)))
            }
            div { (render_panel("Begin a draft", html! {
                form action="/console/drafts/new" {
                    label { "Jurisdiction" select name="pack" {
                        (render_home_options(&view.law, &view.list_own_places(), view.law.location.as_str()))
                        optgroup label="Other countries" {
                            @for (name, code) in list_other_countries(view) { option value=(code) { (name) " (" (code) ")" } }
                        }
                        option value="" { "Another jurisdiction" }
                    } }
                    button.button.primary { "Open the editor" }
                }
                (render_place_form("claim", "Draft the claim", "Claim a jurisdiction that no domain owns"))
                (render_place_form("host", "Draft the hosting", "Host a jurisdiction whose domain this cluster lacks"))
            })) }
        }
    })
}

pub(in crate::console) fn render_draft_list(drafts: &[&v1::PolicyDraft]) -> Markup {
    html! {
        @if drafts.is_empty() { p.muted { "There is no such draft." } }
        ul.rows { @for draft in drafts { li {
            span {
                a href={ "/console/drafts/" (draft.id) } { (capitalize(&draft.title)) } " " code.muted {
                    (shorten_id(&draft.id))
                }
            }
            (render_state(&draft.state))
            (render_step(draft.author.as_ref()))
            @if draft.state == "scheduled" { small { "Starts " (format_time(draft.starts_at())) } }
            @if let Some(due) = &draft.review_due { small { "Needs a review by " (format_time(due)) } }
        } } }
    }
}
