//! Tests of the worked cases that ship with the packs, and of their explanations.

use super::*;

#[test]
fn every_worked_case_comes_out_as_written() {
    let cases = shipped_cases();
    assert_eq!(
        cases.len(),
        include_str!("../../../../../deploy/policies/cases.csv").lines().count() - 1
    );
    let packs = default_packs();
    for case in cases {
        assert!(!case.expected.is_empty());
        assert_eq!(
            case.expected.list_differences(&decide(&packs, &case.input)),
            [""; 0],
            "{}",
            case.id
        );
    }
}

#[test]
fn each_step_names_its_rules() {
    let input = shipped_cases().into_iter().find(|case| case.id == "WE01").unwrap().input;
    let law = default_packs().resolve_policy(&input.home, &input.location, input.date);
    let steps = explain_decision(&law, &decide_with(&law, &input.facts));
    let [rule] = &steps[3].rules[..] else { panic!("{steps:?}") };
    let sentence = "For people below 18 or not estimated to be older, on social networks and very large platforms: \
        a profile needs a parent's consent; without it, recommendations may use only the followed sources.";
    assert_eq!((rule.text.as_str(), rule.status), (sentence, LegalStatus::Disputed));
    assert!(
        steps[5]
            .rules
            .iter()
            .any(|rule| rule.text == "Data may go to the United Kingdom, until 2031-12-27.")
    );
    assert_eq!(
        steps[7].findings,
        ["a view: aggregate", "a like: linked@eu", "a follow: linked@eu"]
    );
}

#[test]
fn ages_of_consent_dates_and_reaches() {
    check_all(
        &default_packs(),
        &[
            (
                "2026-11-22 EU-ES EU-ES general 15 granted unset 0 na 1",
                "contextual no aggregate no MINOR_RULE;PARENTAL_REQUIRED",
            ),
            (
                "2026-11-22 BE BE social 13 granted unset 0 na 1",
                "explicit_only edge aggregate no BASIS_CONSENT;MINOR_RULE",
            ),
            (
                "2026-11-22 BE ES social 13 granted unset 0 na 1",
                "contextual no aggregate no MINOR_RULE;PARENTAL_REQUIRED",
            ),
            (
                "2026-11-22 STRICT STRICT general 18+ granted on 0 na 1",
                "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN",
            ),
            (
                "2026-04-21 US-NY US-NY general 18+ none unset 0 na 1",
                "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN",
            ),
            (
                "2026-04-22 US-NY US-NY general 18+ none unset 0 yes 1",
                "profile_full edge linked@us yes BASIS_FREE",
            ),
            (
                "2026-12-31 US-VT US-NY general 18+ none unset 0 na 1",
                "profile_std edge linked@us yes BASIS_FREE",
            ),
            (
                "2031-12-27 DE GB general 18+ granted unset 0 na 1",
                "profile_std edge linked@eu no BASIS_CONSENT;JUR_STRICTEST",
            ),
            (
                "2031-12-28 DE GB general 18+ granted unset 0 na 1",
                "profile_std home linked@eu no BASIS_CONSENT;JUR_STRICTEST;SCORED_AT_HOME",
            ),
            (
                "2026-11-22 CA US general 18+ none unset 0 na 0",
                "session_only no buffer@us no BASIS_OPT_OUT;HOME_UNREACHABLE;JUR_STRICTEST;STORE_BUFFERED",
            ),
            (
                "2026-11-22 CA-QC US general 18+ granted unset 0 na 0",
                "session_only no none no BASIS_CONSENT;HOME_UNREACHABLE;JUR_STRICTEST;STORE_BARRED",
            ),
            (
                "2026-11-22 BR KR general 18+ granted unset 0 na 1",
                "session_only no none no BASIS_CONSENT;EXPORT_BARRED;JUR_STRICTEST;STORE_BARRED",
            ),
        ],
    );
}
