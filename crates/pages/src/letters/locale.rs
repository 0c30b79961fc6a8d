//! The language of a letter, its dates and its names of countries. No language is stored about a person, so the home suggests one.

use bailiwick_languages::Language;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::validate::parse_place;
use jiff::civil::Date;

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

/// Returns the main language of a home, or else English.
pub(super) fn home_to_language(home: &str) -> Language {
    let home = parse_place("home", home).map(|home| home.to_canonical());
    let tag = home.ok().and_then(|home| home.prefixes().find_map(place_to_tag));
    Language::from_preferences(tag, None)
}

/// Returns the language that staff have chosen. An empty tag leaves the choice to the person's home.
///
/// # Errors
/// A [`Failure`] for an unknown language.
pub fn parse_language(tag: &str) -> Result<Option<Language>, Failure> {
    if tag.is_empty() {
        return Ok(None);
    }
    Language::from_tag(tag).map(Some).ok_or_else(|| {
        let known = Language::list_all().map(Language::tag).collect::<Vec<_>>().join(", ");
        Failure::invalid_field("language", format!("language must be one of {known}"))
    })
}

/// Writes a day as the readers of a language do.
pub(super) fn format_date(day: Date, language: Language) -> String {
    let pattern = match language.tag() {
        "de" | "pl" | "tr" => "%d.%m.%Y",
        "ar" | "es" | "fr" | "hi" | "it" | "pt" => "%d/%m/%Y",
        "nl" => "%d-%m-%Y",
        "ja" | "zh" => "%Y年%-m月%-d日",
        "ko" => "%Y년 %-m월 %-d일",
        _ => "%-d %B %Y",
    };
    day.strftime(pattern).to_string()
}

/// Names a home: `EU-AT` is Österreich in German, and `US-CA` is United States (CA) in English.
pub(super) fn name_home(home: &str, language: Language) -> String {
    let Ok(place) = parse_place("home", home) else { return home.to_owned() };
    let place = place.to_canonical();
    let code = place.as_str().trim_start_matches("EU-");
    let (country, part) = code.split_once('-').unwrap_or((code, ""));
    match language.name_country(country) {
        Some(name) if part.is_empty() => name.to_owned(),
        Some(name) => format!("{name} ({part})"),
        None => home.to_owned(),
    }
}
