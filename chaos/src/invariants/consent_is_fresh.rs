//! The promise that an answer knows the user's latest choice, or says that home can't be reached.

use bailiwick_proto::v1;

/// Returns how an answer ignores the user's last choice. The user made this `choice` long enough ago.
pub fn check(choice: &str, answer: &v1::RecommendResponse) -> Option<String> {
    let decision = answer.decision.as_ref()?;
    let has_code = |code: &str| decision.reason_codes.iter().any(|found| found == code);
    let is_current = match choice {
        "refused" => has_code("CONSENT_REFUSED") && decision.variant == "contextual",
        _ => has_code("BASIS_CONSENT"),
    };
    let is_excused =
        decision.profile_read == "no" && (has_code("HOME_UNREACHABLE") || has_code("JUR_UNKNOWN"));
    let codes = decision.reason_codes.join(";");
    (!is_current && !is_excused)
        .then(|| format!("{choice} long ago, but {}: {codes}", decision.variant))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_that_is_not_known_is_found() {
        for (choice, variant, codes, fine) in [
            ("refused", "contextual", &["CONSENT_REFUSED"][..], true),
            ("refused", "profile_std", &["BASIS_CONSENT"], false),
            ("refused", "contextual", &["CONSENT_MISSING"], false),
            ("refused", "contextual", &["CONSENT_MISSING", "HOME_UNREACHABLE"], true),
            ("granted", "profile_std", &["BASIS_CONSENT"], true),
            ("granted", "contextual", &["CONSENT_REFUSED"], false),
        ] {
            let read = if variant == "profile_std" { "edge" } else { "no" };
            let decision = v1::Decision {
                variant: variant.into(),
                profile_read: read.into(),
                reason_codes: codes.iter().map(|code| (*code).to_owned()).collect(),
                ..v1::Decision::default()
            };
            let answer = v1::RecommendResponse {
                decision: Some(decision),
                ..v1::RecommendResponse::default()
            };
            assert_eq!(check(choice, &answer).is_none(), fine, "{choice}, {variant}, {codes:?}");
        }
    }
}
