//! The files that staff send to a person: the answer to a request for access, and the certificate of an erasure.

mod access;
mod certificate;
mod locale;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bailiwick_languages::{Language, TextCatalog};
use bailiwick_proto::v1;
use bailiwick_proto::validate::trim_pasted_text;
use maud::{DOCTYPE, Markup, PreEscaped, html};

pub use self::access::AccessLetter;
pub use self::certificate::{find_stored_home, render_certificate};
pub use self::locale::parse_language;
use self::locale::{format_date, home_to_language};
use crate::console::reveal_controls;
use crate::shop_identity::{load_texts, render_brand, render_contact};

const STYLE: &str = include_str!("../../assets/letter.css");
/// A letter runs no script, and loads only the shop's logo.
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src http: https:";

/// The sender, the reader, the language and the day of a letter.
pub struct LetterHead {
    shop: v1::Shop,
    request: v1::DeskRequest,
    texts: TextCatalog,
    today: jiff::civil::Date,
}

impl LetterHead {
    /// Returns the head of a shop's letter to the user of a request. Without a `language`, it has that of the stored home,
    /// or else of the one that staff have typed.
    pub fn new(
        shop: v1::Shop,
        request: v1::DeskRequest,
        language: Option<Language>,
        stored_home: Option<&str>,
        today: jiff::civil::Date,
    ) -> Self {
        let home = stored_home.unwrap_or(&request.home);
        let language = language.unwrap_or_else(|| home_to_language(home));
        Self { texts: load_texts(language, &shop), shop, request, today }
    }

    /// Returns the day of an RFC 3339 time. Its marks keep an Arabic sentence from reversing the parts.
    fn format_day(&self, time: &str) -> String {
        let Ok(day) = format!("{time:.10}").parse() else { return String::new() };
        format!("\u{2066}{}\u{2069}", format_date(day, self.texts.language()))
    }

    /// Returns a text whose `{places}` are these domains, or nothing without a domain.
    fn format_places(&self, key: &str, domains: &[String]) -> Option<String> {
        let mut names = BTreeSet::new();
        for domain in domains {
            let name = self.texts.find_in_section("place", domain);
            let name = name.or_else(|| self.texts.language().name_country(&domain.to_uppercase()));
            names.insert(name.map_or_else(|| domain.to_uppercase(), str::to_owned));
        }
        let places =
            names.into_iter().collect::<Vec<_>>().join(self.texts.find_text("letter.comma"));
        (!domains.is_empty()).then(|| self.texts.format_text(key, &[("places", &places)]))
    }

    /// Renders a named value, unless it is empty.
    fn render_field(&self, key: &str, value: &str) -> Markup {
        html! { @if !value.is_empty() { dt { (self.texts.find_text(key)) } dd { bdi { (reveal_controls(value)) } } } }
    }

    /// Renders the fields that name the request. The stored case comes before what staff have typed.
    fn render_request_fields(&self, case: Option<&v1::DeskCase>) -> Markup {
        let reference =
            case.and_then(|case| case.reference.as_deref()).unwrap_or(self.request.reference());
        let received = case.map_or(self.request.received(), |case| &case.received_at);
        html! {
            (self.render_field("letter.user", trim_pasted_text(&self.request.user)))
            (self.render_field("letter.reference", trim_pasted_text(reference)))
            @if !received.is_empty() {
                dt { (self.texts.find_text("certificate.requested")) } dd { (self.format_day(received)) }
            }
        }
    }

    fn render_around(&self, title_key: &str, content: &Markup) -> String {
        let title = self.texts.find_text(title_key);
        let language = self.texts.language();
        let page = html! {
            (DOCTYPE)
            html lang=(language.tag()) dir=(language.direction()) {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta http-equiv="content-security-policy" content=(CONTENT_POLICY);
                    title { (title) }
                    style { (PreEscaped(STYLE)) }
                }
                body {
                    header { (render_brand(&self.shop)) time dir="ltr" { (format_date(self.today, language)) } }
                    main { h1 { (title) } p { (self.texts.find_text("letter.greeting")) } (content) }
                    footer { (render_contact(&self.shop, &self.texts)) }
                }
            }
        };
        page.into_string()
    }
}
