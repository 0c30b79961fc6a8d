//! The frame of the pages behind the login. It also hands the script what it needs to sign.

use maud::{Markup, html};
use serde_json::json;

use super::StaffView;
use crate::assets::CONSOLE_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

impl StaffView {
    pub(super) fn render_page(&self, section: &str, title: &str, content: &Markup) -> String {
        let Self { status, login, .. } = self;
        let session = json!({
            "audience": status.audience,
            "keys": status.keys,
            "account": login.account,
            "csrfToken": login.csrf_token,
            "isDev": login.dev_site.is_some(),
        });
        let waiting = status.drafts.iter().filter(|draft| draft.state == "submitted").count();
        let content = html! {
            #session data-session=(session) {
                @if waiting > 0 { a.waiting href="/console/drafts" { "Drafts that wait for approval: " (waiting) } }
                span { b { (login.name) } " · domain " b { (status.domain) } }
                a #signer href="/console/keys" { "Your key" }
                @if let Some(site) = &login.dev_site { a href={ (site) "/staff" } { "Switch person" } }
                button #logout { "Log out" }
            }
            noscript {
                p.alert { "You can read without JavaScript. Signing needs it, since your key stays in your browser." }
            }
            .console { (content) }
            p #notice role="status" {}
        };
        PageFrame { site: SiteKind::Console, title, script: Some(CONSOLE_SCRIPT), footnotes: &[] }
            .render_in_section(section, &content)
    }
}
