//! The language of a letter. No language is stored about a person, so the home suggests one.

use bailiwick_languages::Language;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::validate::parse_place;

/// Returns the main language of a place. A country with several, such as Belgium or India, has none.
fn place_to_tag(place: &str) -> Option<&'static str> {
    Some(match place.trim_start_matches("EU-") {
        "DE" | "AT" | "LI" => "de",
        "FR" | "CA-QC" => "fr",
        "ES" | "MX" | "AR" | "CL" | "CO" => "es",
        "IT" => "it",
        "NL" => "nl",
        "PL" => "pl",
        "PT" | "BR" => "pt",
        "TR" => "tr",
        "JP" => "ja",
        "KR" => "ko",
        "CN" => "zh",
        "AE" | "SA" | "EG" => "ar",
        _ => return None,
    })
}

/// Returns the language of `tag`. For an empty one, it returns that of the home, or else English.
///
/// # Errors
/// A [`Failure`] for an unknown language, or a malformed home.
pub fn choose_language(tag: &str, home: &str) -> Result<Language, Failure> {
    if tag.is_empty() {
        let home = parse_place("home", home)?.to_canonical();
        let tag = home.prefixes().find_map(place_to_tag);
        return Ok(Language::from_preferences(tag, None));
    }
    Language::from_tag(tag).ok_or_else(|| {
        let known = Language::list_all().map(Language::tag).collect::<Vec<_>>().join(", ");
        Failure::invalid_field("language", format!("language must be one of {known}"))
    })
}
