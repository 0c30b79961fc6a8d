//! Maps a country and a region in free text to the jurisdiction whose law applies.

mod country_names;
mod written_place;

use std::collections::BTreeSet;

use crate::ids::{IdError, Jurisdiction};

pub use country_names::{find_country_code, list_countries, name_country, name_domain};
pub use written_place::place_to_code;

/// The members of the European Union, ISO 3166-1.
const EU_MEMBERS: [&str; 27] = [
    "AT", "BE", "BG", "CY", "CZ", "DE", "DK", "EE", "ES", "FI", "FR", "GR", "HR", "HU", "IE", "IT",
    "LT", "LU", "LV", "MT", "NL", "PL", "PT", "RO", "SE", "SI", "SK",
];

/// Returns whether a country (ISO 3166-1 alpha-2) is a member of the European Union.
pub fn is_eu_member(country: &str) -> bool {
    EU_MEMBERS.contains(&country)
}

/// The code of an unknown country. ISO 3166 reserves it for private use, so no pack has this name and the strictest
/// policy applies.
const UNKNOWN_COUNTRY: &str = "ZZ";

const US_STATES: [(&str, &str); 52] = [
    ("alabama", "AL"),
    ("alaska", "AK"),
    ("arizona", "AZ"),
    ("arkansas", "AR"),
    ("california", "CA"),
    ("colorado", "CO"),
    ("connecticut", "CT"),
    ("dc", "DC"),
    ("delaware", "DE"),
    ("district of columbia", "DC"),
    ("florida", "FL"),
    ("georgia", "GA"),
    ("hawaii", "HI"),
    ("idaho", "ID"),
    ("illinois", "IL"),
    ("indiana", "IN"),
    ("iowa", "IA"),
    ("kansas", "KS"),
    ("kentucky", "KY"),
    ("louisiana", "LA"),
    ("maine", "ME"),
    ("maryland", "MD"),
    ("massachusetts", "MA"),
    ("michigan", "MI"),
    ("minnesota", "MN"),
    ("mississippi", "MS"),
    ("missouri", "MO"),
    ("montana", "MT"),
    ("nebraska", "NE"),
    ("nevada", "NV"),
    ("new hampshire", "NH"),
    ("new jersey", "NJ"),
    ("new mexico", "NM"),
    ("new york", "NY"),
    ("north carolina", "NC"),
    ("north dakota", "ND"),
    ("ohio", "OH"),
    ("oklahoma", "OK"),
    ("oregon", "OR"),
    ("pennsylvania", "PA"),
    ("rhode island", "RI"),
    ("south carolina", "SC"),
    ("south dakota", "SD"),
    ("tennessee", "TN"),
    ("texas", "TX"),
    ("utah", "UT"),
    ("vermont", "VT"),
    ("virginia", "VA"),
    ("washington", "WA"),
    ("west virginia", "WV"),
    ("wisconsin", "WI"),
    ("wyoming", "WY"),
];

const CANADIAN_PROVINCES: [(&str, &str); 14] = [
    ("alberta", "AB"),
    ("british columbia", "BC"),
    ("manitoba", "MB"),
    ("new brunswick", "NB"),
    ("newfoundland and labrador", "NL"),
    ("northwest territories", "NT"),
    ("nova scotia", "NS"),
    ("nunavut", "NU"),
    ("ontario", "ON"),
    ("prince edward island", "PE"),
    ("quebec", "QC"),
    ("québec", "QC"),
    ("saskatchewan", "SK"),
    ("yukon", "YT"),
];

fn list_states(country: &str) -> &'static [(&'static str, &'static str)] {
    match country {
        "US" => &US_STATES,
        "CA" => &CANADIAN_PROVINCES,
        _ => &[],
    }
}

/// Returns the code of a state of `US` or a province of `CA` by its English name, such as `NY`.
pub fn find_state_code(country: &str, name: &str) -> Option<&'static str> {
    let name = name.trim().to_lowercase();
    list_states(country).iter().find(|(known, _)| *known == name).map(|(_, code)| *code)
}

/// Returns the English name of a place: Austria for `EU-AT`, and California for `US-CA`.
pub fn name_place_code(code: &str) -> Option<String> {
    let own = code.strip_prefix("EU-").unwrap_or(code);
    let Some((country, part)) = own.split_once('-') else { return name_country(own) };
    let state = list_states(country).iter().rfind(|(_, own)| *own == part);
    let state = state.map(|(name, _)| country_names::capitalize_name(name));
    state.or_else(|| Some(format!("{}, {part}", name_country(country)?)))
}

/// Returns whether a code can name a place. Only the US and Canada have a list of their parts; elsewhere any part but the
/// placeholder `XX` passes.
pub fn is_known_place(code: &str) -> bool {
    let in_union = code.strip_prefix("EU-");
    let mut parts = in_union.unwrap_or(code).split('-');
    let country = parts.next().unwrap_or_default();
    let states = list_states(country);
    let is_part =
        |part| part != "XX" && (states.is_empty() || states.iter().any(|it| it.1 == part));
    name_country(country).is_some() && parts.next().is_none_or(is_part)
}

/// Returns the codes of the members of `EU`, of the states of `US` or of the provinces of `CA`.
pub fn list_parts(whole: &str) -> BTreeSet<String> {
    let members: &[&str] = if whole == "EU" { &EU_MEMBERS } else { &[] };
    let states = list_states(whole).iter().map(|(_, code)| *code);
    members.iter().copied().chain(states).map(|part| format!("{whole}-{part}")).collect()
}

/// Returns the jurisdiction of a country (ISO 3166-1 alpha-2, or empty) and a region in free text.
///
/// # Errors
/// [`IdError`] if the country has characters that no jurisdiction may have.
pub fn resolve_jurisdiction(country: &str, region: &str) -> Result<Jurisdiction, IdError> {
    let country = country.to_ascii_uppercase();
    Jurisdiction::new(match (country.as_str(), find_state_code(&country, region)) {
        ("", _) => UNKNOWN_COUNTRY.to_owned(),
        ("GB", _) => "UK".to_owned(),
        ("US", Some(state)) | ("CA", Some(state @ "QC")) => format!("{country}-{state}"),
        _ if is_eu_member(&country) => format!("EU-{country}"),
        _ => country,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_gets_the_name_of_its_country_or_state() {
        let names = ["EU-AT", "US-CA", "US-DC", "EU", "EU-DE-BY"].map(name_place_code);
        let expected = "Austria|California|District of Columbia|European Union|Germany, BY";
        assert_eq!(names.map(Option::unwrap).join("|"), expected);
        assert_eq!(name_place_code("GW").unwrap(), "Guinea-Bissau");
        assert_eq!(name_place_code("VI").unwrap(), "U.S. Virgin Islands");
        assert_eq!(name_place_code("minors"), None);
    }

    #[test]
    fn places_fall_under_their_law() {
        for (country, region, expected) in [
            ("DE", "bayern", "EU-DE"),
            ("gr", "", "EU-GR"),
            ("GB", "england", "UK"),
            ("US", "California", "US-CA"),
            ("US", "dc", "US-DC"),
            ("US", "calabria", "US"),
            ("CA", "quebec", "CA-QC"),
            ("CA", "ontario", "CA"),
            ("CH", "", "CH"),
            ("IN", "tamil nadu", "IN"),
            ("", "california", "ZZ"),
        ] {
            assert_eq!(resolve_jurisdiction(country, region).unwrap().as_str(), expected);
        }
        assert!(resolve_jurisdiction("D E", "").is_err());
    }
}
