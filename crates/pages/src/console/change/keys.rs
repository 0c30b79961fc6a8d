//! The keys of the domain's staff, and the key of this browser.

use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::StaffView;
use crate::console::parts::{SigningForm, render_intro, render_panel, render_state, render_table};

/// Renders the step in which a person shows that their new recovery file was saved. The script reveals it.
pub(in crate::console) fn render_recovery_check(domain: &str) -> Markup {
    html! { #saved-recovery hidden data-domain=(domain) {
        p { "Save the file that your browser offers, and then choose it here. Until then, it does not count as your recovery key." }
        label { "The file that you have saved" input type="file"; }
        button.button type="button" { "Download it again" }
        output {}
    } }
}

/// Renders the keys. The script fills in the browser's own one.
pub fn render_keys(view: &StaffView) -> String {
    let mut keys: Vec<_> = view.status.keys.iter().collect();
    keys.sort_by_key(|key| (key.revoked, &key.person, &key.added_by));
    let form = SigningForm {
        action: "addKey",
        button: "Sign the key",
        role: Some("keys"),
        ..SigningForm::default()
    };
    let recovery = SigningForm {
        action: "recoverKey",
        button: "Replace my lost key",
        ..SigningForm::default()
    };
    view.render_page("Keys", "Keys", &html! {
        (render_intro(
            "Keys",
            "A login lets you read. A change also needs your key, which no server stores.",
        ))
        .columns {
            (render_panel("The keys of your domain", html! {
                @if keys.is_empty() {
                    p.muted { "There is none yet. Your operator invites the first three people with " code { "bailiwick staff invite" } "." }
                }
                @else {
                    (render_table("Keys", &["Person and key", "Roles", "Added by", "Action"], html! {
                        @for key in keys { (render_key(key)) }
                    }))
                }
            }))
            div {
                @if !view.waiting_keys.is_empty() { (render_panel("Invited", html! {
                    ul.rows { @for key in &view.waiting_keys { (render_waiting_key(key, !view.status.keys.is_empty())) } }
                })) }
                (render_panel("This browser", html! {
                    p #key-advice {}
                    pre #own-key {}
                    p #recovery-advice {}
                    .buttons {
                        button.button #renew-key hidden { "Make a new key" }
                        button.button #new-recovery hidden { "Download a new recovery key" }
                    }
                    (render_recovery_check(&view.status.domain))
                    #recover hidden { (recovery.render_around(html! {
                        label { "Your recovery key, if you had a key before" input type="file" name="file" required; }
                    })) }
                }))
                (render_panel("Add a colleague's key", form.render_around(html! {
                    label { "Handle" input name="person" maxlength="64" autocapitalize="off" required; }
                    label { "Public key" input name="key" autocomplete="off" required; }
                    fieldset.buttons {
                        legend { "Roles" }
                        @for role in ["author", "approver", "keys"] {
                            label { input type="checkbox" name="roles" value=(role) checked[role != "keys"]; (role) }
                        }
                    }
                })))
            }
        }
    })
}

fn render_waiting_key(key: &v1::PolicyKey, has_staff: bool) -> Markup {
    let mut hidden_fields = vec![("person", key.person.as_str()), ("key", key.key.as_str())];
    hidden_fields.extend(key.roles.iter().map(|role| ("roles", role.as_str())));
    let form = SigningForm {
        action: "addKey",
        button: &format!("Sign the key of {}", key.person),
        hidden_fields: &hidden_fields,
        role: Some("keys"),
        ..SigningForm::default()
    };
    html! { li {
        b { (key.person) } (key.roles.join(", ")) small { code { (key.key) } }
        @if has_staff {
            small { "Ask your colleague whether their page Keys shows this key." } (form.render_around(""))
        }
    } }
}

fn render_key(key: &v1::PolicyKey) -> Markup {
    let question =
        format!("Revoke this key of {}? Its approvals of open drafts go too.", key.person);
    let form = SigningForm {
        action: "revokeKey",
        button: "Revoke",
        hidden_fields: &[("key", &key.key)],
        question: Some(&question),
        ..SigningForm::default()
    };
    html! { tr {
        th scope="row" { b { (key.person) } small { code { (key.key) } } }
        td { (key.roles.join(", ")) @if !key.revoked && key.recovery_key.is_none() { small { "no recovery key" } } }
        td { (key.added_by.as_deref().unwrap_or("owners.toml")) }
        td { @if key.revoked { (render_state("revoked")) } @else { (form.render_around("")) } }
    } }
}
