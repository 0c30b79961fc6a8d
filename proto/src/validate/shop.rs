//! The check of a domain's shop. Pages escape its texts, so those may hold any markup. Its URLs become links.

use std::collections::BTreeMap;

use bailiwick_core::limits::ATTRIBUTES_MAX;
use prost::Message as _;

use super::text::{shorten_for_message, validate_prose, validate_text};
use super::{
    PUBLIC_FIELDS, ValidationResult, mark_present, read_present, validate_labels, validate_optional,
};
use crate::failure::Failure;
use crate::v1;

const NAME_CHARS_MAX: usize = 200;
const URL_BYTES_MAX: usize = 2048;
const KEY_BYTES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 4096;

/// The texts of one language must fit one stored row.
const LANGUAGE_BYTES_MAX: usize = 56 << 10;
const ALL_TEXTS_BYTES_MAX: usize = 256 << 10;

/// The attributes of items that exist for a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AttributeAccess {
    /// All but the private ones.
    Public,
    /// All, for server keys and staff.
    Full,
}

impl v1::GetShopRequest {
    /// Returns whether the request asks for the shop's history.
    ///
    /// # Errors
    /// A [`Failure`] if `include` names anything else.
    pub fn includes_history(&self) -> ValidationResult<bool> {
        match self.include() {
            "" => Ok(false),
            "history" => Ok(true),
            _ => Err(Failure::invalid_field("include", "include must be `history`, or absent")),
        }
    }
}

impl v1::Shop {
    /// Removes the private attributes, which the catalog stores. `None` if the message has no such list.
    pub fn take_private_attributes(&mut self) -> Option<Vec<String>> {
        read_present(std::mem::take(&mut self.private_attributes))
    }

    /// Returns a copy that has only the texts of the languages that `is_wanted` accepts.
    #[must_use]
    pub fn select_languages(&self, is_wanted: &dyn Fn(&str) -> bool) -> Self {
        let wanted = self.texts.iter().filter(|(language, _)| is_wanted(language));
        let mut texts = BTreeMap::new();
        texts.extend(wanted.map(|(language, own)| (language.clone(), own.clone())));
        Self {
            name: self.name.clone(),
            logo: self.logo.clone(),
            link: self.link.clone(),
            privacy_notice: self.privacy_notice.clone(),
            contact: self.contact.clone(),
            authority: self.authority.clone(),
            private_attributes: self.private_attributes.clone(),
            texts,
            is_unconfirmed: None,
            history: None,
            is_feed: None,
        }
    }
}

/// Checks a shop, and returns it without blank fields. Only a node knows the languages and the keys of texts.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_shop(shop: v1::Shop) -> ValidationResult<v1::Shop> {
    let name = shop.name.trim();
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) || name.contains(char::is_control) {
        let message = format!("name must be one line of 1 to {NAME_CHARS_MAX} characters");
        return Err(Failure::invalid_field("name", message));
    }
    check_texts(&shop.texts)?;
    Ok(v1::Shop {
        name: name.to_owned(),
        logo: validate_url("logo", shop.logo())?,
        link: validate_url("link", shop.link())?,
        privacy_notice: validate_url("privacy_notice", shop.privacy_notice())?,
        contact: validate_address("contact", shop.contact())?,
        authority: validate_address("authority", shop.authority())?,
        private_attributes: validate_private_attributes(&shop.private_attributes)?,
        texts: shop.texts,
        is_unconfirmed: None,
        history: None,
        is_feed: None,
    })
}

fn validate_private_attributes(sent: &[String]) -> ValidationResult<Vec<String>> {
    let field = "private_attributes";
    let names = validate_labels(field, sent, ATTRIBUTES_MAX)?;
    if let Some(name) = PUBLIC_FIELDS.iter().find(|name| names.contains(**name)) {
        let message = format!(
            "{field} has `{name}`, a public field of each item; store the value as an attribute with another name"
        );
        return Err(Failure::invalid_field(field, message));
    }
    Ok(if sent.is_empty() {
        Vec::new()
    } else {
        mark_present(names.into_iter().collect::<Vec<_>>())
    })
}

fn validate_address(field: &str, text: &str) -> ValidationResult<Option<String>> {
    validate_optional(Some(text.trim()), |text| validate_prose(field, text.into(), TEXT_BYTES_MAX))
}

fn is_web_url(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known))
        && host.contains(char::is_alphanumeric)
        && host.chars().all(|c| !c.is_ascii() || c.is_alphanumeric() || "-._:[]".contains(c))
        && !url.contains(|c: char| c.is_whitespace() || "\"<>\\".contains(c))
}

fn validate_url(field: &str, url: &str) -> ValidationResult<Option<String>> {
    validate_optional(Some(url.trim()), |url| {
        if is_web_url(url) {
            return validate_text(field, url.into(), URL_BYTES_MAX);
        }
        let message = format!("{field} must be an https or http URL without blanks or a password");
        Err(Failure::invalid_field(field, message))
    })
}

fn check_size(field: &str, bytes: usize, bytes_max: usize) -> ValidationResult<()> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let message = format!("{field} has {bytes} bytes, at most {bytes_max} are allowed");
    Err(Failure::invalid_field(field, message))
}

fn check_texts(languages: &BTreeMap<String, v1::ShopTexts>) -> ValidationResult<()> {
    let bytes = languages.values().map(|own| own.encoded_len()).sum();
    check_size("texts", bytes, ALL_TEXTS_BYTES_MAX)?;
    for (language, own) in languages {
        let field = format!("texts.{}", shorten_for_message(language));
        check_size(&field, own.encoded_len(), LANGUAGE_BYTES_MAX)?;
        for (key, text) in &own.texts {
            let field = format!("{field}.{}", shorten_for_message(key));
            validate_text(&field, key.clone(), KEY_BYTES_MAX)?;
            validate_prose(&field, text.clone(), TEXT_BYTES_MAX)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::validate::read_json;

    fn read_shop(shop: &Value) -> ValidationResult<v1::Shop> {
        validate_shop(read_json(shop.to_string().as_bytes())?)
    }

    fn find_bad_field(shop: &Value) -> String {
        read_shop(shop).unwrap_err().field.unwrap()
    }

    #[test]
    fn only_a_web_url_becomes_a_link_or_a_logo() {
        for field in ["logo", "link", "privacy_notice"] {
            for url in [
                "javascript:alert(1)",
                " JavaScript://shop.example/%0aalert(1)",
                "data:text/html,https://shop.example",
                "//shop.example",
                "https://",
                "https://anna:secret@shop.example",
                "https://shop.example;script-src",
                "https://shop.example/\"onerror=",
            ] {
                assert_eq!(find_bad_field(&json!({"name": "Velo", field: url})), field, "{url}");
            }
            read_shop(&json!({"name": "Velo", field: "https://räder.example:8443/a@2x?b#c"}))
                .unwrap();
        }
    }

    #[test]
    fn an_empty_list_of_private_attributes_differs_from_none() {
        let to_shop = |names: Value| json!({"name": "Velo", "private_attributes": names});
        let read_names = |names| read_shop(&to_shop(names)).unwrap().take_private_attributes();
        assert_eq!(read_names(Value::Null), None);
        assert_eq!(read_names(json!([])), Some(Vec::new()));
        assert_eq!(
            read_names(json!(["ha\u{308}ndler", "cost", "cost"])).unwrap(),
            ["cost", "händler"]
        );
        assert_eq!(find_bad_field(&to_shop(json!(["creator"]))), "private_attributes");
        assert_eq!(find_bad_field(&to_shop(json!(["a\nb"]))), "private_attributes[0]");
    }

    #[test]
    fn pasted_blanks_are_dropped_and_markup_stays_text() {
        let sent = json!({"name": " <b>Velo\n", "logo": " ", "texts": {"pt": {"a": "<i>"}}});
        let shop = read_shop(&sent).unwrap();
        assert_eq!(shop.name, "<b>Velo");
        assert_eq!(shop.logo, None);
        assert_eq!(json!(shop.texts), json!({"pt": {"a": "<i>"}}));
        assert_eq!(find_bad_field(&json!({"name": " "})), "name");
    }

    #[test]
    fn the_texts_of_a_language_must_be_strings_that_fit_its_row() {
        let long: Value = (0..20).map(|key| (key.to_string(), "x".repeat(4000))).collect();
        for (texts, field) in
            [(json!({"de": long}), "texts.de"), (json!({"de": {"a": 1}}), "texts.de.a")]
        {
            assert_eq!(find_bad_field(&json!({"name": "Velo", "texts": texts})), field);
        }
    }
}
