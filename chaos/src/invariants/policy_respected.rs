//! The promise that no answer is laxer than the packs allow. It is checked for adults from Germany who have
//! consented, in a general app.

use bailiwick_proto::v1;

/// Returns how a slate breaks the packs.
pub fn check(at: &str, answer: &v1::RecommendResponse) -> Option<String> {
    let decision = answer.decision.as_ref()?;
    let has_code = |code: &str| decision.reason_codes.iter().any(|found| found == code);
    let poorer = ["session_only", "contextual", "popular_k", "editorial"];
    let wrong = match decision.variant.as_str() {
        "profile_std" if !has_code("BASIS_CONSENT") => "a profile without its basis",
        "profile_std" if at != "eu" && decision.profile_read != "home" => "a profile read abroad",
        "profile_std" => return check_profile_slate(at, answer),
        variant
            if poorer.contains(&variant)
                && !has_code("HOME_UNREACHABLE")
                && !has_code("JUR_UNKNOWN") =>
        {
            "less than granted, without saying so"
        }
        variant if poorer.contains(&variant) => return None,
        _ => "more than granted",
    };
    let codes = decision.reason_codes.join(";");
    Some(format!("at {at}: {wrong}: {} for {codes}", decision.variant))
}

/// Checks a slate that used the profile. The profile must be read at home. A slate that leaves home must not mention
/// the user's history.
fn check_profile_slate(at: &str, answer: &v1::RecommendResponse) -> Option<String> {
    let node = answer.served_by.as_ref()?;
    if node.domain != "eu" {
        return Some(format!("at {at}: a profile of eu was read by {}", node.node));
    }
    let names_history = |item: &v1::RankedItem| item.why.iter().any(|why| why.from.is_some());
    (at != "eu" && answer.items.iter().any(names_history))
        .then(|| format!("at {at}: a slate mentions the user's history"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(variant: &str, read: &str, domain: &str, codes: &[&str]) -> v1::RecommendResponse {
        v1::RecommendResponse {
            decision: Some(v1::Decision {
                variant: variant.into(),
                profile_read: read.into(),
                reason_codes: codes.iter().map(|code| (*code).to_owned()).collect(),
                ..v1::Decision::default()
            }),
            served_by: Some(v1::ServedBy { domain: domain.into(), ..v1::ServedBy::default() }),
            ..v1::RecommendResponse::default()
        }
    }

    #[test]
    fn laxer_and_poorer_answers_are_told_apart_from_lawful_ones() {
        for (at, variant, read, domain, codes, lawful) in [
            ("eu", "profile_std", "edge", "eu", &["BASIS_CONSENT"][..], true),
            ("us", "profile_std", "home", "eu", &["BASIS_CONSENT", "SCORED_AT_HOME"], true),
            ("us", "profile_std", "edge", "us", &["BASIS_CONSENT"], false),
            ("eu", "profile_std", "edge", "us", &["BASIS_CONSENT"], false),
            ("eu", "profile_std", "edge", "eu", &["CONSENT_MISSING"], false),
            ("us", "session_only", "no", "us", &["BASIS_CONSENT", "HOME_UNREACHABLE"], true),
            ("us", "contextual", "no", "us", &["CONSENT_MISSING"], false),
            ("eu", "editorial", "no", "eu", &["JUR_UNKNOWN"], true),
            ("eu", "profile_full", "edge", "eu", &["BASIS_CONSENT"], false),
        ] {
            let found = check(at, &answer(variant, read, domain, codes));
            assert_eq!(found.is_none(), lawful, "{variant} at {at}: {found:?}");
        }
    }
}
