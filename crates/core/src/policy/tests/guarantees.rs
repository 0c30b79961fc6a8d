//! Guarantees under the default packs, and under laxer ones.

use jiff::civil::Date;

use super::*;

fn list_ended_ids(old: &PackSet, new: &PackSet) -> String {
    let ended = list_ended_guarantees(old, new, TODAY);
    ended.iter().map(|(guarantee, _)| guarantee.format_id()).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_default_packs_keep_every_guarantee() {
    let packs = default_packs();
    let future = TODAY..=Date::MAX;
    for guarantee in list_guarantees(&packs) {
        assert!(packs.find_pack(&guarantee.place, None).is_some(), "{guarantee:?}");
        assert_eq!(guarantee.find_counterexample(&[(&packs, &future)]), None, "{guarantee:?}");
    }
}

#[test]
fn each_laxer_rule_ends_its_own_guarantees() {
    let old = default_packs();
    for (id, from, to, ended) in [
        ("EU-DE", "years = 16", "years = 15", "EU-DE/parent"),
        ("EU", "\"opt_in\"", "\"opt_out\"", "EU/consent"),
        (
            "EU",
            "\"parental_opt_in\"",
            "\"opt_in\"",
            "EU/parent EU-DE/parent EU-FR/parent EU-NL/parent",
        ),
        ("EU", "\"explicit_only\"", "\"all\"", "EU/minor-behavior"),
        (
            "EU",
            "at_most = \"contextual\"",
            "hours = [4, 3]\nat_most = \"contextual\"",
            "EU/minor-advertising",
        ),
        ("EU", "\"profile_std\"", "\"all\"", "EU/sensitive-advertising"),
        ("US", "\"explicit_only\"", "\"profile_std\"", "US/refusal"),
        ("EU-DE", "title = \"Germany\"", "title = \"Deutschland\"", ""),
        ("US", "\"cn\", ", "", ""),
    ] {
        let new = add_pack(&old, edit_pack(id, &[("version = 2", "version = 3"), (from, to)]));
        assert_eq!(list_ended_ids(&old, &new), ended, "{to}");
    }
}

#[test]
fn each_part_of_a_place_can_end_its_guarantee_once() {
    let age = "consent_age = { years = 14, cite = 'law', status = 'firm' }";
    let old = default_packs();
    let bavaria = add_pack(&old, write_child("EU-DE-BY", "EU-DE", age));
    let saxony = add_pack(&bavaria, write_child("EU-DE-SN", "EU-DE", age));
    assert_eq!(list_ended_ids(&old, &bavaria), "EU-DE/parent");
    assert!(list_ended_guarantees(&bavaria, &saxony, TODAY)[0].1.contains("home EU-DE-SN"));
    let unrelated =
        edit_pack("EU", &[("version = 2", "version = 3"), ("\"br\"", "\"br\", \"us\"")]);
    assert_eq!(list_ended_ids(&bavaria, &add_pack(&bavaria, unrelated)), "");
}
