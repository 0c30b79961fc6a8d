//! "My data": the page on which a user sees and controls what is stored.
//!
//! It is the same for everybody. Its script takes the token from the link's fragment, which no server gets, and calls the
//! public API with it.

use bailiwick_core::places::name_domain;
use bailiwick_core::policy::{
    AlgorithmVariant, ClosedEnum as _, ReasonCode, StepTopic, describe_reason, describe_variant,
};
use maud::{Markup, html};
use serde_json::{Map, Value, json};

use crate::assets::MY_DATA_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

/// Returns the words for the codes in an export.
fn list_words() -> Value {
    let variants = AlgorithmVariant::ALL
        .iter()
        .map(|it| (it.to_string(), describe_variant(*it).for_user.into()));
    let reasons = ReasonCode::ALL.iter().map(|code| {
        let words = match describe_reason(*code) {
            (StepTopic::Basis, answer) => format!("May your profile be used? {answer}."),
            (StepTopic::Switch, answer) => format!("Are your lists personal? {answer}."),
            (_, sentence) => sentence.to_owned(),
        };
        (code.to_string(), words.into())
    });
    let codes =
        ('a'..='z').flat_map(|first| ('a'..='z').map(move |second| format!("{first}{second}")));
    let domains = codes
        .map(|code| (name_domain(&code), code))
        .filter(|(name, _)| !name.starts_with("domain "));
    let domains = Map::from_iter(domains.map(|(name, code)| (code, name.into())));
    json!({"variants": Map::from_iter(variants), "reasons": Map::from_iter(reasons), "domains": domains})
}

fn render_sections() -> Markup {
    html! { .columns {
        div {
            section.panel { h2 { "What we think you like" } p #categories {} ul.rows #likes {} }
            section.panel { h2 { "What you were shown" } ul.rows #shown {} }
            section.panel {
                h2 { "Contest a recommendation" }
                form #contest {
                    p #contested .muted {}
                    label { "What is wrong? A person reads this, and answers here."
                        textarea name="text" rows="3" maxlength="2000" required {} }
                    button.button { "Send" }
                }
                ul.rows #complaints {}
            }
        }
        div {
            section.panel { h2 { "Where your data are" } p #where {} }
            section.panel { h2 { "Your choices" } ul.rows #choices {} }
            section.panel {
                h2 { "Take it, or end it" }
                ul.rows {
                    li { "All that is stored, as a file." button.button #download { "Download" } }
                    li { "Forget what I did. Keep my choices." button.button #reset { "Start afresh" } }
                    li { "Erase everything, choices too." button.button #erase { "Delete" } }
                }
            }
        }
    } }
}

/// Renders the page.
pub fn render_my_data() -> String {
    let content = html! {
        .console #my-data data-words=(list_words()) {
            .intro { h1 { "Your data, " em { "and your say." } } p #lead role="status" { "Loading…" } }
            noscript { p.alert { "This page needs JavaScript, so that your link stays in your browser." } }
            #sections hidden { (render_sections()) }
        }
        p #notice role="status" {}
    };
    let frame = PageFrame {
        site: SiteKind::MyData,
        title: "My data",
        script: Some(MY_DATA_SCRIPT),
        footnotes: &[],
    };
    frame.render_around(&content)
}
