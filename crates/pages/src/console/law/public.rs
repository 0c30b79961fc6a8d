//! The public page: the law in force, and the drafts that are open for comment. It names no person.

use bailiwick_core::policy::PackFile;
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::diff::render_differences;
use super::map::render_map;
use super::pack::{render_head, render_with_ancestors};
use super::places::{render_alerts, render_place_table, render_upcoming};
use crate::console::change::draft::render_stated_grounds;
use crate::console::parts::{render_intro, render_panel, render_source, render_state};
use crate::console::text::{capitalize, shorten_id};
use crate::console::{LawView, PageQuery};
use crate::layout::{PageFrame, SiteKind};

const PACK_PATH: &str = "/law/";

fn render_page(title: &str, content: &Markup) -> String {
    PageFrame { site: SiteKind::PublicLaw, title, script: None, footnotes: &[] }
        .render_around(&html! { .console { (content) } })
}

/// Renders all places, and the list of drafts.
pub fn render_public_law(law: &LawView, drafts: &[v1::PolicyDraft], query: &PageQuery) -> String {
    let lead = "These rules decide which of your data a recommendation may use. \
        The rules of the jurisdiction where you live apply together with those of the one where you are.";
    render_page(
        "The law in force",
        &html! {
            (render_intro(html! { "The rules behind " em { "your recommendations." } }, lead))
            (render_alerts(law))
            .columns {
                div {
                    (render_map(law, query, PACK_PATH)) (render_place_table("Jurisdictions", law, &law.list_places(), PACK_PATH))
                }
                div {
                    (render_panel("Open for comment", html! {
                        @if drafts.is_empty() { p.muted { "No draft is open for comment." } }
                        ul.rows { @for draft in drafts { li {
                            a href={ "/law/drafts/" (draft.id) } {
                                (capitalize(&draft.title))
                            } (render_state(&draft.state))
                        } } }
                    }))
                    (render_upcoming(law, PACK_PATH))
                }
            }
        },
    )
}

/// Renders one version of a pack.
pub fn render_public_pack(law: &LawView, file: &PackFile) -> String {
    render_page(
        file.title(),
        &html! {
            (render_intro(file.title(), render_head(file, PACK_PATH)))
            (render_alerts(law))
            .columns { div { (render_with_ancestors(law, file)) } div { (render_upcoming(law, PACK_PATH)) } }
        },
    )
}

/// Renders a draft. `comment_url` is the operator's address for comments.
pub fn render_public_draft(
    law: &LawView,
    draft: &v1::PolicyDraft,
    comment_url: Option<&str>,
) -> String {
    let title = capitalize(&draft.title);
    render_page(
        &title,
        &html! {
            (render_intro(&title, html! { (render_state(&draft.state)) " This draft is not in force." }))
            .columns {
                div { (render_panel("The change", html! {
                    (render_stated_grounds(draft))
                    @if let Ok(file) = PackFile::parse(draft.source()) {
                        (render_differences(law.find_current(draft.pack()), Some(&file))) (render_source(&file))
                    } @else if let Some(version) = draft.version {
                        a href={ (PACK_PATH) (draft.pack()) "?version=" (version) } { "Read the version that would go" }
                    }
                })) }
                div { (render_panel("Your comment", html! {
                    p { "Write to the operator of this service, and name draft " code { (shorten_id(&draft.id)) } "." }
                    @if let Some(url) = comment_url { .buttons { a.button.primary href=(url) { "Send a comment" } } }
                })) }
            }
        },
    )
}
