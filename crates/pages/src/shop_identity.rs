//! The shop's name, logo, contact and own texts, for all that a shopper reads.

use bailiwick_languages::{Language, TextCatalog};
use bailiwick_proto::v1;
use maud::{Markup, html};

/// Returns the texts of a language, with the shop's replacements.
pub(crate) fn load_texts(language: Language, shop: &v1::Shop) -> TextCatalog {
    let own = shop.texts.get(language.tag());
    let of_feed = language.list_feed_texts().filter(|_| shop.is_feed());
    TextCatalog::new(language)
        .with_replacements(of_feed)
        .with_replacements(own.into_iter().flat_map(|own| &own.texts))
}

/// Returns an address only if it is a web address. Escaping alone would let `javascript:` through.
fn filter_web_address(address: &str) -> Option<&str> {
    let (scheme, _) = address.split_once("://")?;
    ["http", "https"].iter().any(|own| own.eq_ignore_ascii_case(scheme)).then_some(address)
}

/// Renders the logo and the name, which links to the shop.
pub(crate) fn render_brand(shop: &v1::Shop) -> Markup {
    html! { span.brand.shop-brand {
        @if let Some(logo) = filter_web_address(shop.logo()) { img src=(logo) alt=""; }
        @if let Some(link) = filter_web_address(shop.link()) {
            a href=(link) dir="auto" { (shop.name) }
        } @else {
            bdi { (shop.name) }
        }
    } }
}

/// Renders the contact, and the link to the privacy notice.
pub(crate) fn render_contact(shop: &v1::Shop, texts: &TextCatalog) -> Markup {
    html! {
        @if let Some(contact) = &shop.contact {
            // Without `bdi`, an Arabic page would reverse the parts of a phone number.
            p.shop-contact {
                @for (at, part) in texts.find_text("shop.contact").split("{contact}").enumerate() {
                    @if at > 0 { bdi { (contact) } }
                    (part)
                }
            }
        }
        @if let Some(notice) = filter_web_address(shop.privacy_notice()) {
            p { a href=(notice) { (texts.find_text("shop.privacy_notice")) } }
        }
    }
}
