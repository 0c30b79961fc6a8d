//! The pages before the login.

use bailiwick_proto::v1;
use maud::html;

use super::change::keys::render_recovery_check;
use super::parts::{render_intro, render_panel};
use super::text::capitalize;
use crate::assets::JOIN_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

/// Renders the ways to log in, each as an address and a label. The script offers a browser's own login, if it has a key.
pub fn render_login(message: &str, ways: &[(String, &str)], takes_browser_keys: bool) -> String {
    let content = html! {
        .console.entrance {
            (render_intro("Log in to the console", html! { span #problem { (message) } }))
            @for (address, label) in ways { a.button.primary href=(address) { (label) } }
            @if takes_browser_keys { form #login hidden { button.button.primary { "Log in with this browser" } output {} } }
        }
    };
    let script = takes_browser_keys.then_some(JOIN_SCRIPT);
    PageFrame { site: SiteKind::Entrance, title: "Log in", script, footnotes: &[] }
        .render_around(&content)
}

/// Renders the page behind the link of an invitation.
pub fn render_invitation(person: &str, status: &v1::LawStatus) -> String {
    let domain = &status.domain;
    let mut own_keys = status.keys.iter().filter(|key| key.person == person && !key.revoked);
    let has_recovery_key = own_keys.any(|key| key.recovery_key.is_some());
    let lead = "This browser makes your key, and no server gets it. With it you sign drafts and approvals. \
        So join on your own computer, and not in a private window.";
    let content = html! { .console.entrance {
        (render_intro(html! { "Join domain " (domain) " " em { "as " (person) "." } }, lead))
        form #join data-person=[(!has_recovery_key).then_some(person)] {
            button.button.primary disabled { "Make my key and join" } output {}
        }
        #joined hidden {
            p {
                "You have joined. If this browser ever loses its key, your recovery key gives you a new one. "
                "Keep that file in your password manager, and give it to nobody, not even your operator."
            }
            (render_recovery_check(domain))
            p #recovery-saved hidden { "Your recovery key is saved." }
            a.button href="/console" { "Open the console" }
        }
    } };
    PageFrame {
        site: SiteKind::Entrance,
        title: "Invitation",
        script: Some(JOIN_SCRIPT),
        footnotes: &[],
    }
    .render_around(&content)
}

/// Renders the made-up staff of `bailiwick dev`, each as a domain and a handle.
pub fn render_staff_choice(people: &[(&str, &str)]) -> String {
    let lead = "Each domain has three made-up people, since nobody can change a policy alone. \
        Write a draft as one, then approve it as another.";
    let content = html! { .console {
        (render_intro(html! { "Open the console " em { "as one of the staff." } }, lead))
        .thirds { @for (row, team) in people.chunk_by(|one, other| one.0 == other.0).enumerate() {
            (render_panel(&format!("Domain {}", team.first().map_or("", |person| person.0)), html! {
                @for (column, (_, handle)) in team.iter().enumerate() {
                    @let name = capitalize(handle);
                    a.person href={ "/staff/" (handle) } {
                        span.avatar data-tint=((row * team.len() + column) % 7) aria-hidden="true" {
                            (format!("{name:.1}"))
                        }
                        (name)
                    }
                }
            }))
        } }
    } };
    PageFrame { site: SiteKind::Development, title: "Console", script: None, footnotes: &[] }
        .render_around(&content)
}
