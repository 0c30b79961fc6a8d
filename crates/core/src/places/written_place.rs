//! The code of a place that a file writes as a code or as a name.

use crate::ids::Jurisdiction;

use super::{find_country_code, resolve_jurisdiction};

/// Returns the code of a place, or `None` for any other text. `region` counts in the US and in Canada.
pub fn place_to_code(place: &str, region: Option<&str>) -> Option<String> {
    let code = find_country_code(place).unwrap_or(place).replace('_', "-");
    let is_short = code.split('-').all(|part| part.len() <= 3);
    let code = Jurisdiction::new(code).ok().filter(|code| is_short && code.has_country_code())?;
    let canonical = code.to_canonical();
    let (country @ ("US" | "CA"), Some(region)) = (canonical.as_str(), region) else {
        return Some(code.as_str().to_ascii_uppercase());
    };
    let region = region.strip_prefix(&format!("{country}-")).unwrap_or(region);
    if region.len() == 2 && region.bytes().all(|byte| byte.is_ascii_alphabetic()) {
        return Some(format!("{country}-{}", region.to_ascii_uppercase()));
    }
    resolve_jurisdiction(country, region).ok().map(|code| code.as_str().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_places_become_codes() {
        for (place, region, expected) in [
            ("Germany", Some("BY"), Some("DE")),
            ("eu-de", None, Some("EU-DE")),
            ("USA", Some("ca"), Some("US-CA")),
            ("United States", Some("Colorado"), Some("US-CO")),
            ("ann", None, None),
            ("de-vries", None, None),
        ] {
            assert_eq!(place_to_code(place, region).as_deref(), expected, "{place}");
        }
    }
}
