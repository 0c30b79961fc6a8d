//! The pages before the login.

use maud::html;

use super::parts::{render_intro, render_panel};
use super::text::capitalize;
use crate::assets::JOIN_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

/// Renders the ways to log in, each as an address and a label.
pub fn render_login(message: &str, ways: &[(String, &str)]) -> String {
    let content = html! {
        .console.entrance {
            (render_intro(html! { "The console " em { "for staff." } }, html! { span #problem { (message) } }))
            @for (address, label) in ways { a.button.primary href=(address) { (label) } }
        }
    };
    PageFrame { site: SiteKind::Entrance, title: "Log in", script: None, footnotes: &[] }
        .render_around(&content)
}

/// Renders the page behind the link of an invitation.
pub fn render_invitation(person: &str, domain: &str) -> String {
    let lead = "This browser makes your key, and no server gets it. With it you sign drafts and approvals. \
        So join on your own computer, and not in a private window.";
    let content = html! { .console.entrance {
        (render_intro(html! { "Join domain " (domain) " " em { "as " (person) "." } }, lead))
        form #join { button.button.primary disabled { "Make my key and join" } output {} }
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
    let lead = "Each domain has three made-up people, since nobody changes the law alone. \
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
