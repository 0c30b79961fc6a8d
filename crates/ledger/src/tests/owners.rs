//! Each domain speaks only for itself.

use std::assert_matches;

use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::{PutDomain, RegisterNode};

use super::*;

fn node_one(domain: &str, raft_id: u64) -> Content {
    let [peer_address, edge_address] = ["10.0.0.1:1", "10.0.0.1:2"].map(String::from);
    let name = "node-1".into();
    let region = "west".into();
    Content::Node(RegisterNode {
        name,
        domain: domain.into(),
        region,
        raft_id,
        peer_address,
        edge_address,
    })
}

#[test]
fn no_file_of_another_domain_touches_a_place_in_any_spelling() {
    let mut cluster = TestCluster::new();
    for place in ["EU", "EU-DE", "EU-DE-BY", "EU-IT", "DE", "DE-BY", "DEU", "IT"] {
        let file = lax_pack(&format!("pack = '{place}'\ndomain = 'us'"));
        assert_refused(cluster.supply("us", &file), "belongs to domain eu");
    }
    for head in [
        "pack = 'US-XX'\ninherits = 'US'\ncodes = ['DE-BY']",
        "pack = 'US-XX'\ninherits = 'EU'",
        "pack = 'MX'\ndomain = 'eu'",
        "pack = 'EU-DE'\ndomain = 'nowhere'",
    ] {
        assert_refused(cluster.supply("us", &lax_pack(head)), "belongs to domain eu");
    }
    assert_eq!(cluster.answer_in("DE-BY"), "profile_std@eu");
}

#[test]
fn files_count_until_a_domain_has_keys() {
    let mut cluster = TestCluster::empty();
    cluster.join("eu", &[EU, EU_DE, &germany(3, "contextual")]);
    assert_refused(cluster.draft_pack(&germany(4, "all")), "no policy key yet");
    cluster.appoint_staff();
    assert_refused(cluster.supply("eu", &germany(4, "all")), "has policy keys");
    let others =
        DomainOwners { keys: vec![grant("mallory", &StaffRole::ALL)], ..Default::default() };
    assert_eq!(
        cluster.state("eu", Content::FirstStaff(others.to_statement())),
        Err(LedgerRefusal::AlreadyStated)
    );
    assert_eq!(cluster.answer_in("DE"), "contextual@eu");
}

#[test]
fn a_domain_that_starts_first_can_t_take_the_places_of_a_later_one() {
    for home in ["us", "eu", "nowhere"] {
        for place in ["EU", "EU-DE", "DE-BY"] {
            let mut cluster = TestCluster::empty();
            cluster.join("us", &[&lax_pack(&format!("pack = '{place}'\ndomain = '{home}'"))]);
            cluster.join("eu", &[EU, &germany(3, "contextual")]);
            assert_eq!(cluster.answer_in("DE-BY"), "contextual@eu", "{place} in {home}");
        }
    }
}

#[test]
fn a_place_that_nobody_owns_is_claimed_first() {
    let mut cluster = TestCluster::new();
    let mexico = lax_pack("pack = 'MX'\ndomain = 'eu'");
    assert_refused(cluster.draft_pack(&mexico), "no domain owns MX");
    let claim = |place: &str| DraftChange::Claim { place: place.parse().unwrap() };
    assert_refused(cluster.draft(claim("PR"), None), "belongs to domain us");
    let id = cluster.draft(claim("MX"), None).unwrap();
    cluster.loosen(&id);
    assert_refused(
        cluster.supply("us", &lax_pack("pack = 'MX'\ndomain = 'us'")),
        "belongs to domain eu",
    );
    let id = cluster.draft_pack(&mexico).unwrap();
    cluster.loosen(&id);
    assert_eq!(cluster.answer_in("MX"), "profile_std@eu");
}

#[test]
fn an_unsigned_takeover_holds_until_the_true_owner_withdraws_it() {
    let mut cluster = TestCluster::empty();
    for (key, source) in (0..).zip([EU, EU_DE, &lax_pack("pack = 'EU-DE'\ndomain = 'us'")]) {
        cluster.ledger.record_unsigned(&[key], &Row::Pack(PutPack { source: source.into() }));
    }
    cluster.join("us", &[]);
    cluster.join("eu", &[]);
    cluster.appoint_staff();
    assert_eq!(cluster.answer_in("EU-DE"), "profile_std@us");
    assert!(cluster.ledger.list_warnings(cluster.now)[0].contains("2 packs are unsigned"));
    let id = cluster
        .draft(DraftChange::Withdraw { pack: "EU-DE".parse().unwrap(), version: 99 }, None)
        .unwrap();
    cluster.loosen(&id);
    assert_eq!(cluster.answer_in("EU-DE"), "profile_std@eu");
}

#[test]
fn two_domains_may_share_a_name_but_no_raft_id() {
    let mut cluster = TestCluster::new();
    for (domain, raft_id) in [("eu", 1), ("us", 2), ("eu", 3)] {
        cluster.state(domain, node_one(domain, raft_id)).unwrap();
    }
    assert_refused(cluster.state("us", node_one("eu", 4)), "belongs to domain eu");
    assert_refused(cluster.state("us", node_one("us", 1)), "that of eu/node-1");
    let forged =
        DomainSigner::new(eu(), key_of("us")).sign_statement(node_one("eu", 4), cluster.now);
    assert_eq!(cluster.ledger.judge(&forged), Err(LedgerRefusal::WrongSignature));
    assert_eq!(
        cluster.ledger.nodes().values().map(|node| node.raft_id).collect::<Vec<_>>(),
        [3, 2]
    );
    for earlier in
        cluster.ledger.entries.iter().filter_map(|chained| chained.entry.statement.as_ref())
    {
        assert_eq!(cluster.ledger.judge(earlier), Err(LedgerRefusal::AlreadyStated));
    }
}

#[test]
fn all_nodes_of_a_domain_look_for_a_user_in_one_place() {
    let mut cluster = TestCluster::new();
    let settings = |users_groups, check| {
        Content::Settings(PutDomain {
            domain: "eu".into(),
            users_groups,
            row_key_check: vec![check],
            ..PutDomain::default()
        })
    };
    cluster.state("eu", settings(2, 7)).unwrap();
    assert_refused(cluster.state("eu", settings(3, 7)), "set it to 2");
    assert_refused(cluster.state("eu", settings(2, 8)), "row.key");
    assert_refused(cluster.state("us", settings(2, 7)), "belongs to domain eu");
}

#[test]
fn only_a_division_changes_the_number_of_users_groups() {
    let mut cluster = TestCluster::new();
    let settings = |users_groups, is_divided| {
        let domain = "eu".into();
        Content::Settings(PutDomain { domain, users_groups, is_divided, ..PutDomain::default() })
    };
    cluster.state("eu", settings(2, false)).unwrap();
    assert_refused(cluster.state("eu", settings(12, false)), "set it to 2");
    assert_refused(cluster.state("eu", settings(5, true)), "set it to 2");
    cluster.state("eu", settings(12, true)).unwrap();
    cluster.state("eu", settings(12, false)).unwrap();
    assert_refused(cluster.state("eu", settings(2, true)), "set it to 12");
    let former = cluster.ledger.list_former_groups(&eu()).iter().map(|former| former.count);
    assert_eq!(former.collect::<Vec<_>>(), [2]);
}

#[test]
fn an_owners_file_is_read_as_windows_saves_it_and_names_its_faults() {
    let key = key_of("ada").public_key().to_string();
    let text = format!(
        "\u{feff}[[domains.eu.keys]]\r\nperson = 'ada'\r\nkey = '{key}'\r\nroles = ['keys']\r\n"
    );
    assert_eq!(
        OwnersFile::parse(&text).unwrap().domains[&eu()].keys,
        [grant("ada", &[StaffRole::Keys])]
    );
    assert_refused(OwnersFile::parse(&text.replace("'keys'", "'author'")), "give one key the role");
    assert_refused(OwnersFile::parse(&text.replace(&key, "AAAA")), "line 3");
}

#[test]
fn a_parent_that_nobody_owns_does_not_reach_into_a_claimed_child() {
    let mut cluster = TestCluster::new();
    cluster.supply("us", &lax_pack("pack = 'CA'\ndomain = 'ca'").replace("99", "1")).unwrap();
    cluster.supply("us", &lax_pack("pack = 'GL'\ninherits = 'CA'")).unwrap();
    let id = cluster.draft(DraftChange::Claim { place: "GL".parse().unwrap() }, None).unwrap();
    cluster.loosen(&id);
    assert_refused(
        cluster.supply("us", &lax_pack("pack = 'CA'\ndomain = 'us'")),
        "GL belongs to domain eu",
    );
}

#[test]
fn a_domain_owns_the_country_of_its_name_and_no_state() {
    let mut cluster = TestCluster::new();
    cluster.join("de", &[]);
    let owner = |place: &str| cluster.ledger.find_owner(&place.parse().unwrap()).map(String::from);
    assert_eq!(["DE-BY", "FR", "US-DE"].map(|place| owner(place).unwrap()), ["de", "eu", "us"]);
    assert_eq!(cluster.answer_in("DE"), "profile_std@eu", "joining alone moves nobody");
}

#[test]
fn a_domain_hosts_places_before_it_has_staff_and_gets_its_first_keys_later() {
    const UK: &str = include_str!("../../../../deploy/policies/UK.toml");
    const CH: &str = include_str!("../../../../deploy/policies/CH.toml");
    let read = |place: &str| {
        let file = OwnersFile::parse(&format!("[domains.eu]\nhosts = ['{place}']")).unwrap();
        file.domains[&eu()].clone()
    };
    let host = |place: &str| Content::FirstStaff(read(place).to_statement());
    let mut cluster = TestCluster::empty();
    cluster.join("eu", &[EU, EU_DE, UK, CH]);
    cluster.join("us", &[US]);
    assert_refused(cluster.state("eu", host("US")), "belongs to domain us");
    cluster.state("eu", host("UK")).unwrap();
    assert!(cluster.answer_in("GB").ends_with("@eu") && !cluster.ledger.has_staff(&eu()));
    assert_matches!(cluster.state("eu", host("UK")), Err(LedgerRefusal::AlreadyStated));

    cluster.join("uk", &[]);
    let with_keys = DomainOwners { keys: vec![grant("ada", &StaffRole::ALL)], ..read("UK") };
    cluster.state("eu", Content::FirstStaff(with_keys.to_statement())).unwrap();
    assert!(cluster.answer_in("GB").ends_with("@eu") && cluster.ledger.has_staff(&eu()));
    assert!(cluster.state("eu", host("CH")).is_err(), "now only the staff may host");
}
