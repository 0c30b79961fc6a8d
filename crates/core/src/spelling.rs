//! The spellings of one user id. Only these may an import link, since any other two ids can be two people.

/// The Kelvin sign. Its lower-case form is the ordinary `k`, so an address with it could pass for another person's.
const KELVIN_SIGN: char = '\u{212a}';

/// Returns the whole part of `17.0`, `17,0` and `17,00`. Three zeros may be a thousand.
pub fn strip_any_zeros(id: &str) -> Option<&str> {
    let (whole, zeros) = id.split_once(['.', ','])?;
    let is_number = !whole.is_empty() && whole.bytes().all(|byte| byte.is_ascii_digit());
    (is_number && matches!(zeros, "0" | "00")).then_some(whole)
}

/// Returns the form that all spellings of an id share: an e-mail address in lower case, and a number without a
/// fraction of zeros. Any other id has only one spelling.
pub fn normalize_id(id: &str) -> String {
    let is_address =
        id.split_once('@').is_some_and(|(name, host)| !name.is_empty() && !host.is_empty());
    if is_address && !id.contains(KELVIN_SIGN) {
        id.to_lowercase()
    } else {
        strip_any_zeros(id).unwrap_or(id).to_owned()
    }
}

/// Returns whether one of two different ids is the normal form of the other.
pub fn is_respelling(one: &str, other: &str) -> bool {
    one != other && (normalize_id(one) == other || normalize_id(other) == one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_in_lower_case_and_a_number_without_zeros_are_the_same_id() {
        for (one, other) in [
            ("Anna@X.com", "anna@x.com"),
            ("Ärne@x.de", "ärne@x.de"),
            ("17.0", "17"),
            ("17,00", "17"),
        ] {
            assert!(is_respelling(one, other) && is_respelling(other, one), "{one}");
        }
        for (one, other) in [
            ("aB3x", "Ab3x"),
            ("aB3x", "ab3x"),
            ("@Anna", "@anna"),
            ("\u{212a}im@x.com", "kim@x.com"),
            ("17.000", "17"),
            ("17.5", "17"),
            ("017", "17"),
            ("a.0", "a"),
            ("17", "17"),
            ("1", "2"),
        ] {
            assert!(!is_respelling(one, other), "{one}");
        }
    }
}
