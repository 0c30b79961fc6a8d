//! One version of a pack: its sentences, its history, and its differences from another version.

use bailiwick_core::places::name_domain;
use bailiwick_core::policy::{LimitKind, PackFile};
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::diff::render_differences;
use super::places::{PACK_PATH, render_alerts};
use crate::console::parts::{
    NO_LEGAL_ADVICE, SigningForm, render_grounds, render_intro, render_panel, render_sentence,
    render_source, render_state,
};
use crate::console::text::shorten_id;
use crate::console::{LawView, StaffView};

/// Renders `file`, and how it differs from `base`.
pub fn render_pack(view: &StaffView, file: &PackFile, base: Option<&PackFile>) -> String {
    let mut versions: Vec<_> =
        view.status.packs.iter().filter(|version| version.pack == file.pack().as_str()).collect();
    versions.sort_by_key(|version| std::cmp::Reverse(version.version));
    let state = versions
        .iter()
        .find(|stored| stored.version == file.version())
        .map_or("", |stored| &stored.state);
    view.render_page("Jurisdictions", file.title(), &html! {
        (render_intro(file.title(), html! { (render_state(state)) " " (render_head(file, PACK_PATH)) }))
        (render_alerts(&view.law))
        .columns {
            div {
                @if let Some(base) = base {
                    (render_panel(
                        &format!("Differences from version {}", base.version()),
                        render_differences(Some(base), Some(file)),
                    ))
                }
                (render_with_ancestors(&view.law, file))
            }
            div {
                (render_panel("Change it", render_actions(view, file, state)))
                (render_panel("History", html! {
                    ul.rows { @for version in &versions { (render_version(view, version, file)) } }
                }))
            }
        }
    })
}

pub(super) fn render_head(file: &PackFile, pack_path: &str) -> Markup {
    html! {
        (file.pack()) " version " (file.version()) ", from " (file.effective_from()) "."
        @if let Some(parent) = file.parent() {
            " The rules of " a href={ (pack_path) (parent) } { (parent) } " apply here too."
        }
        @if let Some(domain) = file.domain() { " Residents' data live in " (name_domain(domain.as_str())) ", unless another domain hosts the jurisdiction." }
        @if let Some(day) = file.review_by() { " Review it by " (day) "." }
    }
}

pub(super) fn render_with_ancestors(law: &LawView, file: &PackFile) -> Markup {
    let day = law.today.max(file.effective_from());
    let parent = file.parent().map(|parent| law.packs.resolve_place(parent, day).resolution);
    html! {
        p.muted { (NO_LEGAL_ADVICE) }
        (render_panel("This pack says", html! { (render_sentences(file)) (render_source(file)) }))
        (render_retention(law, file, day))
        @for ancestor in parent.iter().flat_map(|parent| parent.files()) {
            (render_panel(
                &format!("Inherited from {} version {}", ancestor.pack(), ancestor.version()),
                render_sentences(ancestor),
            ))
        }
    }
}

/// Renders the times that hold in a place on a day, also those that no pack names.
fn render_retention(law: &LawView, file: &PackFile, day: jiff::civil::Date) -> Markup {
    let policy = law.packs.resolve_policy(file.pack(), file.pack(), day).policy;
    let times = [
        ("Events are kept at most", LimitKind::EventsDays),
        ("An unused profile is kept at most", LimitKind::ProfileDays),
        ("Decisions are kept", LimitKind::LogDays),
        ("A request for access is answered within", LimitKind::AccessDays),
        ("An erasure is done within", LimitKind::ErasureDays),
    ];
    render_panel(
        "How long data are kept",
        html! { ul.rows { @for (message, kind) in times {
            li { (message) b { (policy.limits.get(kind)) " days" } }
        } } },
    )
}

fn render_sentences(file: &PackFile) -> Markup {
    let groups = [
        ("Rules", file.describe_rules()),
        ("Limits", file.describe_limits()),
        ("Transfers", file.describe_transfers()),
    ];
    html! { @for (title, sentences) in groups.iter().filter(|(_, sentences)| !sentences.is_empty()) {
        h3.label { (title) }
        ul.sentences { @for sentence in sentences { li { (render_sentence(sentence)) } } }
    } }
}

fn render_actions(view: &StaffView, file: &PackFile, state: &str) -> Markup {
    let pack = file.pack();
    let version = file.version().to_string();
    let withdrawal = SigningForm {
        action: "withdraw",
        button: "Draft the withdrawal",
        hidden_fields: &[("pack", pack.as_str()), ("version", &version)],
        role: Some("author"),
        ..SigningForm::default()
    };
    html! {
        @match view.find_owner(pack) {
            Some(owner) => { p.muted { "The staff of domain " (owner) " own this pack." } }
            None => { p.muted { "No domain owns this jurisdiction. You can " a href="/console/drafts" { "claim it" } "." } }
        }
        .buttons {
            @if view.can_change(pack) {
                a.button.primary href={ "/console/drafts/new?pack=" (pack) "&version=" (version) } { "New version" }
                a.button href={ "/console/suspensions?place=" (pack) } { "Suspend" }
            }
            a.button href={ "/console/try?home=" (pack) "&location=" (pack) } { "Try a case" }
        }
        @if view.can_change(pack) && state != "withdrawn" {
            details { summary { "Withdraw this version" } (withdrawal.render_around(render_grounds(true))) }
        }
    }
}

fn render_version(view: &StaffView, version: &v1::PackVersion, shown: &PackFile) -> Markup {
    let nodes = &view.status.nodes;
    let holders = nodes.iter().filter(|node| node.position >= Some(version.position)).count();
    html! { li {
        a href={ "?version=" (version.version) } { "Version " (version.version) }
        (render_state(&version.state))
        small { "From " (version.effective_from) ", known to " (holders) " of " (nodes.len()) " nodes" }
        small {
            @match &version.draft {
                Some(id) if view.can_change(shown.pack()) => {
                    a href={ "/console/drafts/" (id) } { "Draft " (shorten_id(id)) }
                }
                Some(_) => { "Signed by its owner's staff" }
                None => { "Loaded from a file" }
            }
            @if version.version != shown.version() {
                " · " a href={ "?version=" (shown.version()) "&against=" (version.version) } { "Compare" }
            }
        }
    } }
}
