//! Tests of several packs in one set: parents, dates, roll-outs and unreadable packs.

use std::sync::Arc;

use super::*;

const RULE: &str = r#"
[[age_rules]]
id = "all"
from = 0
basis = "free"
without = ["agg", "ctx"]
with = ["agg", "ctx", "ses", "exp", "beh"]
events_without = "aggregate"
events_with = "linked"
[[legal_basis]]
rule = "all"
cite = "law"
status = "firm"
"#;

/// Returns a root pack. `more` is inserted before its tables.
fn root(id: &str, version: u32, more: &str, tables: &str) -> PackFile {
    let domain = id.to_ascii_lowercase();
    let text = format!(
        "schema = 1\npack = \"{id}\"\nversion = {version}\ntitle = \"t\"\ndomain = \"{domain}\"\napplies = [\"resident\", \"present\"]\neffective_from = 2020-01-01\n{more}\n{tables}{RULE}"
    );
    PackFile::parse(&text).unwrap_or_else(|e| panic!("{e}\n{text}"))
}

fn child(id: &str, parent: &str, more: &str, tables: &str) -> PackFile {
    let text = format!(
        "schema = 1\npack = \"{id}\"\nversion = 1\ntitle = \"t\"\ninherits = \"{parent}\"\napplies = [\"resident\", \"present\"]\neffective_from = 2020-01-01\n{more}\n{tables}"
    );
    PackFile::parse(&text).unwrap_or_else(|e| panic!("{e}\n{text}"))
}

const SET_14: &str = "set = { digital_consent_age = 14 }";
const CITED: &str =
    "[[legal_basis]]\nrule = \"digital_consent_age\"\ncite = \"law\"\nstatus = \"firm\"\n";
const DELEGATES: &str =
    "[delegated.digital_consent_age]\ndefault = 16\nmin = 13\nmax = 16\ncite = \"law\"\n";

fn refused(files: Vec<PackFile>, expected: &str) {
    let found = PackSet::compile(files).unwrap_err().to_string();
    assert_eq!(found, expected);
}

#[test]
fn faults_between_files_are_named() {
    refused(
        vec![child("A-B", "A", "", "")],
        "A-B version 1: inherits A, which has no sound pack: add that pack, or mend `inherits`",
    );
    refused(
        vec![root("A", 1, "", ""), root("A", 1, "", "")],
        "A version 1: the version is taken by another file: give this one a higher number",
    );
    refused(
        vec![child("A", "B", "", ""), child("B", "A", "", "")],
        "A version 1: inherits B, which has no sound pack: add that pack, or mend `inherits`\nB version 1: inherits itself by way of A: make one of them a root",
    );
    refused(
        vec![root("A", 1, "", ""), child("A-B", "A", SET_14, CITED)],
        "A-B version 1: A-B sets consent_age, but no ancestor gives `lowest`: add it there, or remove consent_age",
    );
    refused(
        vec![
            root("A", 1, "", DELEGATES),
            child("A-B", "A", "set = { digital_consent_age = 12 }", CITED),
        ],
        "A-B version 1: A-B sets consent_age to 12, but A allows 13 to 16: change one of them",
    );
    let share = |id: &str, share: &str| {
        root(id, 1, "", &format!("[ranking]\nlocal_share = {{ {id} = {share} }}\n"))
    };
    refused(
        vec![share("A", "0.6"), share("B", "0.5")],
        "B version 1: shares of local items that exclude each other sum to 1.1 in A and B: lower a local_share",
    );
    let copies = child("A-B", "A", "", "[residency]\nstore_in = [\"b\"]\n");
    let parent = root("A", 1, "", "[residency]\nprimary_copy = [\"a\"]\n");
    refused(
        vec![parent, copies],
        "A-B version 1: with its parents, primary_copy or store_in does not fit the domain a: name that domain there",
    );
}

#[test]
fn a_grandchild_may_set_what_its_grandparent_delegates() {
    let files = vec![
        root("A", 1, "", DELEGATES),
        child("A-B", "A", "", ""),
        child("A-B-C", "A-B", SET_14, CITED),
    ];
    assert!(PackSet::compile(files).is_ok());
}

#[test]
fn an_unreadable_pack_is_strict_for_itself_and_its_children_and_the_rest_stands() {
    let files = default_files().into_iter().filter(|file| file.pack().as_str() != "EU");
    let read = files.map(|file| PackSource::Read(Arc::new(file)));
    let broken = PackSource::Unreadable("EU".parse().unwrap());
    let (packs, errors) = PackSet::compile_lenient(read.chain([broken]));
    assert_eq!(errors.len(), 7, "each child says that its parent has no pack: {errors:?}");
    let strict = "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN";
    check_all(
        &packs,
        &[
            ("2026-11-22 EU EU general 18+ granted unset 0 na 1", strict),
            // EU-DE has a pack of its own, but the parent is unreadable. So no prefix is used instead.
            ("2026-11-22 EU-DE EU-DE general 18+ granted unset 0 na 1", strict),
            (
                "2026-11-22 JP JP general 18+ none unset 0 na 1",
                "profile_std edge linked@jp no BASIS_FREE",
            ),
        ],
    );
}

#[test]
fn a_sound_version_outweighs_an_unreadable_one() {
    let read = default_files().into_iter().map(|file| PackSource::Read(Arc::new(file)));
    let broken = PackSource::Unreadable("EU-DE".parse().unwrap());
    let (packs, errors) = PackSet::compile_lenient(read.chain([broken]));
    assert!(errors.is_empty());
    check_all(
        &packs,
        &[
            (
                "2026-11-22 EU-DE EU-DE general 18+ granted unset 0 na 1",
                "profile_std edge linked@eu no BASIS_CONSENT",
            ),
            (
                "2026-11-22 EU-FR EU-FR general 18+ granted unset 0 na 1",
                "profile_std edge linked@eu no BASIS_CONSENT",
            ),
        ],
    );
}

#[test]
fn no_packs_is_strict_for_everyone() {
    check_all(
        &PackSet::empty(),
        &[(
            "2026-11-22 EU-DE EU-DE general 18+ granted unset 0 na 1",
            "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN",
        )],
    );
}

#[test]
fn a_pack_of_schema_1_expires_ninety_days_after_its_review() {
    let packs = PackSet::compile([root("A", 1, "review_by = 2026-01-01", "")]).unwrap();
    let open = "profile_std edge linked@a no BASIS_FREE";
    let strict = "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN";
    check_all(
        &packs,
        &[
            ("2026-03-31 A A general 18+ none unset 0 na 1", open),
            ("2026-04-01 A A general 18+ none unset 0 na 1", strict),
        ],
    );
    let warnings = |day: &str| {
        let day = day.parse().unwrap();
        packs.warnings_on(day).iter().map(PackWarning::to_string).collect::<Vec<_>>()
    };
    assert!(warnings("2025-12-31").is_empty());
    assert_eq!(
        warnings("2026-01-02"),
        ["A version 1: was due for review by 2025-12-31; from 2026-04-01 on it counts as STRICT"]
    );
    assert_eq!(warnings("2026-04-01"), ["A version 1: expired on 2026-04-01 and counts as STRICT"]);
}

#[test]
fn the_latest_effective_from_wins_then_the_highest_version() {
    let dated = |version, from: &str, k: u32| {
        let file = root("A", version, "", &format!("[ranking]\nk_min = {k}\n"));
        PackFile::parse(&file.text().replace("2020-01-01", from)).unwrap()
    };
    let packs = PackSet::compile([
        dated(3, "2020-01-01", 30),
        dated(1, "2025-01-01", 22),
        dated(2, "2025-01-01", 21),
    ])
    .unwrap();
    let k_min = |on: &str| {
        let case = format!("{on} A A general 18+ none unset 0 na 1");
        decide(&packs, &inputs(&case)).k_min()
    };
    assert_eq!((k_min("2024-12-31"), k_min("2025-01-01")), (30, 21));
}

#[test]
fn a_transfer_mechanism_that_has_ended_takes_its_domain_along() {
    let tables = "[residency]\nprocess_in = [\"a\", \"b\"]\n[[transfer_mechanisms]]\nto = [\"b\"]\nmechanism = \"adequacy\"\ncite = \"law\"\nvalid_until = 2026-06-30\n";
    let packs = PackSet::compile([root("A", 1, "", tables), root("B", 1, "", "")]).unwrap();
    check_all(
        &packs,
        &[
            (
                "2026-06-30 A B general 18+ none unset 0 na 1",
                "profile_std edge linked@a no BASIS_FREE;JUR_STRICTEST",
            ),
            (
                "2026-07-01 A B general 18+ none unset 0 na 1",
                "profile_std home linked@a no BASIS_FREE;JUR_STRICTEST;SCORED_AT_HOME",
            ),
        ],
    );
}

#[test]
fn a_roll_out_enforces_both_versions() {
    let files = default_files;
    let old = PackSet::compile(files()).unwrap();
    let tighter = files().into_iter().map(|file| match file.pack().as_str() {
        "JP" => PackFile::parse(
            &file
                .text()
                .replace("\"free\"", "\"opt_in\"")
                .replace("\"session_only\"", "\"profile_std\""),
        )
        .unwrap(),
        _ => file,
    });
    let new = PackSet::compile(tighter).unwrap();
    let case = "2026-11-22 JP JP general 18+ none unset 0 na 1";
    let both = PackSet::for_rollout(&old, &new);
    let decision = decide(&both, &inputs(case));
    assert_eq!(outputs(&decision), "session_only no aggregate no CONSENT_MISSING");
    assert_eq!(decision.packs.len(), 2, "both versions are named");
    assert!(both.is_rolling_out() && !PackSet::for_rollout(&old, &old).is_rolling_out());
}

#[test]
fn a_home_that_moves_to_another_domain_is_strict_until_it_has_moved() {
    let moved = root("A", 1, "", "").text().replace("domain = \"a\"", "domain = \"b\"");
    let old = PackSet::compile([root("A", 1, "", "")]).unwrap();
    let new = PackSet::compile([PackFile::parse(&moved).unwrap()]).unwrap();
    check_all(
        &PackSet::for_rollout(&old, &new),
        &[(
            "2026-11-22 A A general 18+ none unset 0 na 1",
            "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN",
        )],
    );
}

#[test]
fn packs_are_listed_with_their_text_and_a_stable_hash() {
    let packs = default_packs();
    assert_eq!(packs.packs().count(), 42);
    let ca = packs.find_pack(&"US-CA".parse().unwrap(), None).unwrap();
    assert_eq!(ca.version(), 4, "the highest version");
    assert!(ca.text().contains("AB 1709"));
    let again = PackFile::parse(&format!("# a comment\n\n{}", ca.text())).unwrap();
    assert_eq!(again.hash(), ca.hash(), "comments and layout don't count");
    let other = PackFile::parse(&ca.text().replace("version = 4", "version = 5")).unwrap();
    assert_ne!(other.hash(), ca.hash(), "every value does");
}

#[test]
fn changes_are_classified_field_by_field() {
    let old = root("A", 1, "", "[ranking]\nk_min = 10\n[rights]\nerasure_days = 20\n");
    let compare = |more: &str, tables: &str| {
        let new = root("A", 2, more, tables);
        let changes = diff_packs(&old, &PackSet::empty(), &new, &PackSet::empty()).unwrap();
        let whole =
            changes.iter().fold(StrictnessChange::Same, |whole, one| whole.combine(one.change));
        let changed = changes.iter().filter(|one| one.change != StrictnessChange::Same);
        let named: Vec<_> = changed.map(|c| format!("{} {}", c.change, c.field)).collect();
        format!("{whole}: {}", named.join(", "))
    };
    let tables =
        |k: u32, days: u32| format!("[ranking]\nk_min = {k}\n[rights]\nerasure_days = {days}\n");
    assert_eq!(compare("", &tables(10, 20)), "same: ");
    assert_eq!(compare("", &tables(25, 20)), "tightening: tightening k_min");
    assert_eq!(compare("", &tables(10, 45)), "loosening: loosening erasure_days");
    assert_eq!(
        compare("", &tables(25, 45)),
        "incomparable: loosening erasure_days, tightening k_min"
    );
    assert_eq!(
        compare("review_by = 2030-01-01", &tables(10, 20)),
        "tightening: tightening review_by"
    );
}

#[test]
fn california_tightens_in_2027_and_france_is_laxer_than_germany() {
    let packs = default_packs();
    let get = |id: &str, version| packs.find_pack(&id.parse().unwrap(), version).unwrap();
    let whole = |old: &PackFile, new: &PackFile| {
        let changes = diff_packs(old, &packs, new, &packs).unwrap();
        changes.iter().fold(StrictnessChange::Same, |whole, one| whole.combine(one.change))
    };
    assert_eq!(whole(get("US-CA", Some(3)), get("US-CA", Some(4))), StrictnessChange::Tightening);
    assert_eq!(whole(get("EU-DE", None), get("EU-FR", None)), StrictnessChange::Loosening);
    assert_eq!(whole(get("EU-DE", None), get("EU-NL", None)), StrictnessChange::Same);
}

#[test]
fn limits_of_the_other_place_hold_beside_strict() {
    let packs = PackSet::compile([root("A", 1, "", "[ranking]\nk_min = 5000\n")]).unwrap();
    let case = "2026-11-22 A nowhere general 18+ none unset 0 na 1";
    assert_eq!(decide(&packs, &inputs(case)).k_min(), 5000);
    let defaults = default_packs();
    assert_eq!(decide(&defaults, &inputs(&case.replace(" A ", " JP "))).k_min(), 20);
}

#[test]
fn the_version_that_brings_a_fault_is_put_aside() {
    let newer = ("version = 2", "version = 99");
    for (id, change, fault) in [
        ("EU", ("domain = \"eu\"", "inherits = \"EU-DE\""), "inherits itself"),
        ("EU", ("lowest = 13", "lowest = 14"), "allows 14 to 16"),
        ("EU", ("consent_age = {", "# {"), "consent_age"),
        ("EU-DE", ("years = 16", "years = 12"), "allows 13 to 16"),
        ("EU-DE", ("inherits = \"EU\"", "inherits = \"XX\""), "no sound pack"),
        ("US", ("\"AS\"", "\"DE\""), "the code DE"),
        ("US", ("\"AS\"", "\"NO\""), "the code NO"),
        ("JP", ("duties", "local_share = { JP = 0.8 }\nduties"), "sum to 1.1"),
    ] {
        let files = [edit_pack(id, &[newer, change])].into_iter().chain(default_files());
        let (packs, errors) = PackSet::compile_lenient(files.map(Arc::new).map(PackSource::Read));
        let [error] = &errors[..] else { panic!("{errors:?}") };
        assert_eq!((error.pack.as_str(), error.version), (id, 99));
        assert!(error.to_string().contains(fault) && error.line > 1, "{error:?}");
        assert!(packs == default_packs());
    }
}

#[test]
fn a_place_is_strict_from_day_91_after_the_review_of_an_ancestor() {
    let eu = edit_pack("EU", &[("codes", "review_by = 2026-01-01\ncodes")]);
    let packs = PackSet::compile([eu, edit_pack("EU-DE", &[])]).unwrap();
    check_all(
        &packs,
        &[
            (
                "2026-04-01 DE DE general 18+ none unset 0 na 1",
                "contextual no aggregate no CONSENT_MISSING",
            ),
            (
                "2026-04-02 DE DE general 18+ none unset 0 na 1",
                "editorial no none no CONSENT_NO_EFFECT;JUR_UNKNOWN",
            ),
        ],
    );
}
