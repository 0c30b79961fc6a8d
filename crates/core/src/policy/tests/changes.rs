//! Tests of the comparison of sets, and of suspensions.

use super::StrictnessChange::{Incomparable, Loosening, Same, Tightening};
use super::*;

#[test]
fn a_change_is_classified_over_all_places_and_days() {
    let old = default_packs();
    let from = "2026-12-25".parse().unwrap();
    for (id, change, expected) in [
        ("EU", ("European Union", "Europe"), Same),
        ("EU", ("\"explicit_only\"", "\"following\""), Tightening),
        ("EU", ("2031-12-27", "2031-12-28"), Loosening),
        ("EU", ("access_days = 30", "access_days = 29"), Tightening),
        ("EU", ("\"records\", ", ""), Loosening),
        ("EU", ("domain = \"eu\"", "domain = \"us\""), Incomparable),
        ("EU", ("codes", "review_by = 2040-01-01\ncodes"), Incomparable),
        ("EU-DE", ("years = 16", "years = 15"), Loosening),
        ("EU-DE", ("[\"DE\"]", "[\"DE\", \"MX\"]"), Incomparable),
        ("EU-BE", ("[\"BE\"]", "[\"BE\", \"AT-9\"]"), Loosening),
        ("US-NE", ("[22, 6]", "[22, 5]"), Loosening),
        ("US-NY.2027", ("\"estimated\"", "\"verified\""), Tightening),
    ] {
        let newer = edit_pack(id, &[("version = ", "version = 9"), change]);
        let new = PackSet::compile(old.packs().cloned().chain([newer])).unwrap();
        assert_eq!(compare_sets(&old, &new, from), expected, "{change:?}");
        let back = match expected {
            Tightening => Loosening,
            Loosening => Tightening,
            other => other,
        };
        assert_eq!(compare_sets(&new, &old, from), back, "{change:?}");
    }
}

#[test]
fn a_suspension_holds_in_its_scope() {
    let packs = default_packs();
    let place = |code: &str| SuspensionScope::Place(code.parse().unwrap());
    for (scope, inside, outside) in [
        (place("EU"), &["NO NO", "at at", "US de-by"][..], "UK UK"),
        (place("DE"), &["EU-DE FR"], "FR AT"),
        (place("US-TX"), &["US us-tx-1"], "US US-NY"),
        (SuspensionScope::Domain("us".parse().unwrap()), &["PR DE"], "CA CA"),
    ] {
        let suspended =
            packs.with_suspensions(&[Suspension { scope, target: SuspensionTarget::Profiling }]);
        assert_eq!(compare_sets(&suspended, &packs, "2040-01-01".parse().unwrap()), Loosening);
        let both = PackSet::for_rollout(&suspended, &packs);
        let ask = |places: &str, toggle| {
            let decision = decide(
                &both,
                &inputs(&format!("2026-11-22 {places} general 18+ granted {toggle} 0 na 1")),
            );
            (decision.variant.as_str(), decision.reasons.contains(ReasonCode::Suspended))
        };
        for places in inside {
            assert_eq!(
                [ask(places, "on"), ask(places, "off")],
                [("contextual", true), ("contextual", false)],
                "{places}"
            );
        }
        assert_eq!(ask(outside, "on"), ("profile_std", false));
    }
}

#[test]
fn a_suspended_variant_gives_way_to_the_next_without_its_signals() {
    let packs = default_packs();
    for (target, left) in [
        ("profile_full", "profile_std"),
        ("profile_std", "explicit_only"),
        ("explicit_only", "following"),
        ("following", "session_only"),
        ("session_only", "explicit_only"),
        ("contextual", "popular_k"),
        ("popular_k", "editorial"),
    ] {
        let suspension = Suspension {
            scope: SuspensionScope::Domain("us".parse().unwrap()),
            target: target.parse().unwrap(),
        };
        let decision = decide(
            &packs.with_suspensions(&[suspension]),
            &inputs("2026-11-22 US US general 18+ none on 0 yes 1"),
        );
        assert_eq!(
            (decision.variant.as_str(), decision.can_use_third_party_data()),
            (left, left == "profile_std")
        );
    }
    assert!(["editorial", "silent"].iter().all(|name| name.parse::<SuspensionTarget>().is_err()));
}
