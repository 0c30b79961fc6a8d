//! The law in force: the places, the nodes, and what starts soon.

use bailiwick_core::policy::PackFile;
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::map::{LENSES, render_map};
use crate::console::change::drafts::render_draft_list;
use crate::console::parts::{
    render_intro, render_panel, render_state, render_table, render_variant,
};
use crate::console::text::{capitalize, name_place, name_suspension};
use crate::console::{LawView, PageQuery, StaffView};

pub(super) const PACK_PATH: &str = "/console/packs/";

/// Renders the map and the list of places.
pub fn render_places(view: &StaffView, query: &PageQuery) -> String {
    let StaffView { law, status, .. } = view;
    let (own, others): (Vec<_>, Vec<_>) =
        law.list_places().into_iter().partition(|file| view.can_change(file.pack()));
    let waiting: Vec<_> = status
        .drafts
        .iter()
        .filter(|draft| view.is_open(draft) || draft.review_due.is_some())
        .collect();
    let lead = format!(
        "{} jurisdictions have a policy pack, and {} of them are yours to change. Elsewhere the strictest rules apply.",
        own.len() + others.len(),
        own.len()
    );
    view.render_page("Jurisdictions", "Jurisdictions", &html! {
        (render_intro("Jurisdictions", lead))
        (render_alerts(law))
        .columns {
            div {
                (render_map(law, query, PACK_PATH))
                (render_place_table("Your jurisdictions", law, &own, PACK_PATH))
                (render_place_table("Other jurisdictions", law, &others, PACK_PATH))
            }
            div {
                @if !waiting.is_empty() { (render_panel("Under way", render_draft_list(&waiting))) }
                (render_upcoming(law, PACK_PATH))
                (render_nodes(status))
                @if !status.warnings.is_empty() {
                    (render_panel("Warnings", html! {
                        ul.rows { @for warning in &status.warnings { li { (capitalize(warning)) "." } } }
                    }))
                }
            }
        }
    })
}

/// Renders the suspensions that hold, without their people and reasons.
pub(in crate::console) fn render_alerts(law: &LawView) -> Markup {
    html! { @for suspension in law.suspensions.iter().filter(|suspension| suspension.state != "lifted") {
        p.alert { b { "Suspended. " } (name_suspension(suspension)) "." }
    } }
}

pub(super) fn render_place_table(
    title: &str,
    law: &LawView,
    places: &[&PackFile],
    pack_path: &str,
) -> Markup {
    let columns: Vec<_> =
        ["Jurisdiction", "Version"].into_iter().chain(LENSES.map(|lens| lens.label)).collect();
    render_panel(
        title,
        render_table(
            title,
            &columns,
            html! { @for file in places { tr {
                th scope="row" {
                    a href={ (pack_path) (file.pack()) } { (name_place(file)) } " " code.muted { (file.pack()) }
                }
                td { @if file.effective_from() > law.today { (render_state("scheduled")) } @else { (file.version()) } }
                @for lens in &LENSES { td { (render_variant(lens.decide_variant(law, file))) } }
            } } },
        ),
    )
}

pub(super) fn render_upcoming(law: &LawView, pack_path: &str) -> Markup {
    let mut upcoming: Vec<_> =
        law.packs.packs().filter(|file| file.effective_from() > law.today).collect();
    upcoming.sort_by_key(|file| file.effective_from());
    render_panel(
        "Starts soon",
        html! {
            @if upcoming.is_empty() { p.muted { "No version waits for its day." } }
            ul.rows { @for file in upcoming { li {
                a href={ (pack_path) (file.pack()) "?version=" (file.version()) } {
                    (name_place(file)) ", version " (file.version())
                }
                span.muted { (file.effective_from()) }
            } } }
        },
    )
}

fn render_nodes(status: &v1::LawStatus) -> Markup {
    render_panel(
        "Versions on the nodes",
        html! { ul.rows { @for node in &status.nodes { li {
            span { (node.node) " " code.muted { (node.domain) } }
            @match node.position {
                None => { (render_state("no answer")) }
                Some(position) if position >= status.position => { (render_state("up to date")) }
                Some(position) => {
                    (render_state("behind"))
                    @for version in status.packs.iter().filter(|version| version.position > position) {
                        small { "lacks " (version.pack) " version " (version.version) }
                    }
                }
            }
        } } } },
    )
}
