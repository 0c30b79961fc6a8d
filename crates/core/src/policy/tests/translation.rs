//! Tests of the translation of schema 1, with the packs and answers of the first release.

use super::first_schema::GOOD;
use super::*;

fn old_files() -> Vec<PackFile> {
    read_files("tests/first_release/packs")
}

#[test]
fn no_answer_is_laxer_than_in_the_first_release() {
    let packs = PackSet::compile(old_files()).unwrap();
    let rank =
        |store: &str| ["none", "aggregate"].iter().position(|name| *name == store).unwrap_or(2);
    for line in include_str!("../../../tests/first_release/answers.txt").lines() {
        let (case, old) = line.split_once(" => ").unwrap();
        let old: Vec<_> = old.split(' ').collect();
        let new = decide(&packs, &inputs(case));
        assert!(
            new.variant >= old[0].parse().unwrap() && new.profile_read >= old[1].parse().unwrap(),
            "{line}"
        );
        assert!(!new.can_use_third_party_data() || old[3] == "yes", "{line}");
        let follow = new.place_event(SignalSet::from_iter([Signal::Follows]));
        assert!(rank(&follow.to_string()) <= rank(old[2]), "{line}");
    }
}

#[test]
fn rules_that_schema_2_can_say_stay_the_same() {
    check_all(
        &PackSet::compile(old_files()).unwrap(),
        &[
            (
                "2026-11-22 DE DE vod 18+ granted unset 0 yes 1",
                "profile_full edge linked@eu no BASIS_CONSENT",
            ),
            (
                "2026-11-22 US-CA US-CA general 18+ none unset 0 na 1",
                "profile_std edge linked@us yes BASIS_FREE",
            ),
            (
                "2026-11-22 KR KR general 14 granted unset 0 na 1",
                "profile_std edge linked@kr no BASIS_CONSENT;MINOR_RULE",
            ),
            (
                "2027-05-11 IN IN general 18+ none unset 0 na 1",
                "profile_std edge linked@in no BASIS_OPT_OUT",
            ),
        ],
    );
}

#[test]
fn spellings_find_old_packs_new_packs_and_both_together() {
    let find = |packs: &PackSet, code: &str| {
        packs
            .resolve_place(&code.parse().unwrap(), "2026-11-22".parse().unwrap())
            .resolution
            .files()[0]
            .pack()
            .to_string()
    };
    for files in [old_files(), default_files(), [old_files(), default_files()].concat()] {
        let packs = PackSet::compile(files).unwrap();
        for (code, pack) in [
            ("de-by", "EU-DE"),
            ("deu", "EU-DE"),
            ("GBR", "UK"),
            ("EL", "EU"),
            ("RE", "EU-FR"),
            ("usa-ca", "US-CA"),
            ("PR", "US"),
        ] {
            assert_eq!(find(&packs, code), pack);
        }
    }
    let austria = PackFile::parse(
        &include_str!("../../../tests/first_release/packs/EU-DE.toml").replace("EU-DE", "EU-AT"),
    )
    .unwrap();
    assert_eq!(find(&PackSet::compile([edit_pack("EU", &[]), austria]).unwrap(), "AT"), "EU-AT");
}

#[test]
fn a_copy_abroad_is_refused_but_known_to_the_first_release() {
    let text = format!("{GOOD}[residency]\nprimary_copy = [\"b\"]\n");
    assert!(PackFile::parse(&text).unwrap_err().to_string().contains("another domain"));
    assert_eq!(PackFile::id_in_first_release(&text), Some(("A".parse().unwrap(), 1)));
}

#[test]
fn a_stricter_line_is_named() {
    let file = PackFile::parse(&format!("{GOOD}[signals]\ngpc = [\"ses\"]\n")).unwrap();
    assert_eq!(file.translation_notes().iter().map(|note| note.line).collect::<Vec<_>>(), [9, 32]);
    let decision = decide(
        &PackSet::compile([file]).unwrap(),
        &inputs("2026-11-22 A A general 18+ none unset 0 na 1"),
    );
    assert_eq!(decision.variant, AlgorithmVariant::Contextual);
}
