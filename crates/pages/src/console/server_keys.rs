//! The page that makes and revokes server keys. Its script fills it.

use maud::html;

use super::StaffView;
use super::parts::{render_intro, render_panel};

const USER_SCOPES: &str = "recommend events person";
/// The scopes that a shop's programs need, with their uses.
const USES: [(&str, &str); 5] = [
    (USER_SCOPES, "Act for any customer: recommendations, events, consent and stored data"),
    ("catalog:write", "Change products, as a feed does"),
    ("items:write", "Also change rows, and the shop's legal texts"),
    ("import", "Import past orders"),
    ("reports:read", "Read the report"),
];

const SERVICES: [(&str, &str); 4] = [
    ("general", "A shop, or any other service"),
    ("vod", "Video on demand"),
    ("social", "A social network"),
    ("vlop", "A very large online platform"),
];

/// Renders the page.
pub fn render_server_keys(view: &StaffView) -> String {
    let lead = "A key lets your shop's server speak for its customers. A row for anonymous visitors needs none.";
    let form = html! { form #new-key {
        label {
            "Name" input name="key" required autocomplete="off" placeholder="shop" maxlength="63"
                pattern=r"[a-z0-9\-]+" title="Small letters, digits and hyphens";
            small { "Small letters, digits and hyphens." }
        }
        fieldset {
            legend { "The key may" }
            @for (scope, text) in USES {
                label { input type="checkbox" name="scope" value=(scope) checked[scope == USER_SCOPES]; (text) }
            }
        }
        label {
            "Kind of service"
            select name="service" {
                option value="" { "As the app or the installation has it" }
                @for (service, text) in SERVICES { option value=(service) { (text) } }
            }
            small { "Some laws depend on it, such as the share of European works." }
        }
        details {
            summary { "For one of several apps" }
            label { "Registered app (--client)" input name="client" autocomplete="off"; }
        }
        button.button.primary { "Make the key" }
        output {}
    } };
    let content = html! {
        (render_intro("API keys", lead))
        p.alert #refusal role="alert" hidden {}
        #server-keys .columns.mirrored aria-busy="true" {
            div { (render_panel("New key", form)) }
            div {
                section.panel.verdict #made-key hidden {
                    label { "Your new key" textarea #secret readonly rows="2" autocomplete="off" {} }
                    p.muted { "It is shown only now. Keep it on your server, and never put it into a page." }
                    .buttons { button.button.primary #copy-key { "Copy the key" } }
                }
                (render_panel(&format!("Keys of domain {}", view.status.domain), html! { ul.rows #key-list {} }))
            }
        }
    };
    view.render_page("API keys", "API keys", &content)
}
