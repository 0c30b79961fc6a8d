//! A place gets a pack of its own, and takes its codes from an ancestor.

use super::*;
use crate::ids::Jurisdiction;

const RULE: &str = "[[rules]]\nbelow = 16\nat_most = 'contextual'\ncite = 'law'\nstatus = 'firm'";

fn find_pack(packs: &PackSet, code: &str) -> String {
    let rules = packs.resolve_place(&code.parse().unwrap(), TODAY);
    rules.resolution.as_pack().unwrap().pack().to_string()
}

#[test]
fn a_first_rule_of_a_part_is_a_tightening_under_all_its_codes() {
    let old = default_packs();
    for (id, parent, spellings) in [
        ("EU-AT", "EU", "AT aut AT-9"),
        ("AT", "EU", "AT EU-AT"),
        ("EU-FI", "EU", "FI AX"),
        ("EU-GR", "EU", "GR EL"),
        ("EU-DE-BY", "EU-DE", "de-by"),
        ("US-PR", "US", "PR"),
    ] {
        let codes = Jurisdiction::new(id).unwrap().list_other_codes();
        let codes: Vec<_> = codes.iter().map(Jurisdiction::as_str).collect();
        let new = add_pack(&old, write_child(id, parent, &format!("codes = {codes:?}\n{RULE}")));
        assert_eq!(compare_sets(&old, &new, TODAY), StrictnessChange::Tightening, "{id}");
        assert_eq!(describe_gaps(&old, &new, TODAY), [""; 0]);
        for packs in [&PackSet::for_rollout(&old, &new), &new] {
            assert!(spellings.split(' ').all(|code| find_pack(packs, code) == id), "{id}");
            assert_eq!(find_pack(packs, "ES"), "EU");
        }
    }
}

#[test]
fn the_last_descendant_has_a_code_and_siblings_can_t_share_one() {
    let austria = add_pack(&default_packs(), write_child("EU-AT", "EU", "codes = ['AT']"));
    assert_eq!(austria.list_shared_codes().into_iter().collect::<Vec<_>>(), ["AT"]);
    assert_eq!(
        find_pack(&add_pack(&austria, write_child("AA", "EU-AT", "codes = ['AT']")), "AT"),
        "AA"
    );
    let sibling = write_child("EU-IT", "EU", "codes = ['AT']");
    let fault =
        PackSet::compile(austria.packs().cloned().chain([sibling])).unwrap_err().to_string();
    assert!(
        fault.starts_with("EU-IT version 1: the code AT is claimed by EU-AT and EU-IT"),
        "{fault}"
    );
}

#[test]
fn a_change_names_the_places_that_it_leaves_strict_or_misses() {
    let old = default_packs();
    let edit_union =
        |change| add_pack(&old, edit_pack("EU", &[("version = 2", "version = 3"), change]));
    let without_code = edit_union(("\"AT\", ", ""));
    let add_austria = |packs, more| add_pack(packs, write_child("EU-AT", "EU", more));
    let withdrawn = old.packs().filter(|file| file.pack().as_str() != "EU-DE").cloned();
    for (before, after, message) in [
        (&old, without_code.clone(), "Austria (AT) would be STRICT from 2027-01-01"),
        (&without_code, add_austria(&without_code, ""), "Austria (AT) would be STRICT"),
        (&old, add_austria(&old, ""), "would not hold for apps that write \"AT\""),
        (&old, add_austria(&old, "review_by = 2028-01-01"), "STRICT from 2028-04-01: the review"),
        (&old, PackSet::compile(withdrawn).unwrap(), "Germany (DE) would be STRICT"),
        (&old, edit_union(("domain = \"eu\"", "domain = \"ch\"")), "STRICT until all nodes"),
    ] {
        let warnings = describe_gaps(before, &after, TODAY).join("\n");
        assert!(warnings.contains(message), "{message}: {warnings}");
    }
}
