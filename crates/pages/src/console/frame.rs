//! The frame of the pages behind the login. It also hands the script what it needs to sign.

use maud::{Markup, html};
use serde_json::json;

use super::StaffView;
use super::diagnosis::describe_copy;
use super::tabs::render_tabs;
use super::view::adapt_label;
use crate::assets::CONSOLE_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

impl StaffView {
    pub(super) fn render_page(&self, section: &str, title: &str, content: &Markup) -> String {
        let Self { status, login, .. } = self;
        let session = json!({
            "audience": status.audience,
            "keys": status.keys,
            "waitingKeys": self.waiting_keys,
            "account": login.account,
            "person": login.person,
            "csrfToken": login.csrf_token,
            "isDev": login.dev_site.is_some(),
        });
        let waiting: Vec<_> =
            status.drafts.iter().filter(|draft| draft.state == "submitted").collect();
        let waiting_path = match waiting.as_slice() {
            [only] => format!("/console/drafts/{}", only.id),
            _ => "/console/drafts".to_owned(),
        };
        let content = html! {
            #session data-session=(session) {
                @if !waiting.is_empty() {
                    a.waiting href=(waiting_path) { "Drafts that wait for approval: " (waiting.len()) }
                }
                span { b { (login.name) } " · domain " b { (status.domain) } }
                a #signer href="/console/keys" { "Your key" }
                @if let Some(site) = &login.dev_site { a href={ (site) "/staff" } { "Switch person" } }
                button #logout { "Log out" }
            }
            noscript {
                p.alert { "You can read without JavaScript. Signing needs it, since your key stays in your browser." }
            }
            @if let Some(kind) = &status.copy { p.alert #copy { (describe_copy(kind)) } }
            .console { (content) }
            p #notice role="status" {}
        };
        let title = adapt_label(title, self.is_feed);
        PageFrame { site: SiteKind::Console, title, script: Some(CONSOLE_SCRIPT), footnotes: &[] }
            .render_with_links(
                &render_tabs(section, waiting.len(), self.is_feed, &login.scopes),
                &content,
            )
    }
}
