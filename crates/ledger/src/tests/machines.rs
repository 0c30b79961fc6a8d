//! Nodes leave, invitations are used, and certificates are revoked.

use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{MachineChange, NamedKey, PutDomain, RegisterNode, VouchedKey};

use super::*;

fn node(name: &str, raft_id: u64) -> Content {
    let [name, domain, region, peer_address, edge_address] =
        [name, "eu", "west", "a.example:1", "a.example:2"].map(String::from);
    Content::Node(RegisterNode { name, domain, region, raft_id, peer_address, edge_address })
}

fn machine(change: Change) -> Content {
    Content::Machine(MachineChange { change: Some(change) })
}

fn admit(invitation: u8, key: u8) -> Content {
    let key = vec![key; 32];
    let invitation = vec![invitation; 32];
    machine(Change::Admit(NamedKey { name: "a".into(), key, invitation }))
}

#[test]
fn a_removed_node_returns_only_with_an_empty_disk() {
    let mut story = TestCluster::new();
    for (name, raft_id) in [("a", 1), ("a", 2), ("b", 3)] {
        story.state("eu", node(name, raft_id)).unwrap();
    }
    assert_refused(story.state("us", machine(Change::Remove("a".into()))), "has no node a");
    story.state("eu", machine(Change::Drain("a".into()))).unwrap();
    story.state("eu", machine(Change::Remove("a".into()))).unwrap();
    assert_refused(story.state("eu", machine(Change::Remove("b".into()))), "the last copy");
    for raft_id in [1, 2] {
        assert_refused(story.state("eu", node("a", raft_id)), "was removed");
    }
    story.state("eu", node("a", 4)).unwrap();
    let a = "eu/a".parse().unwrap();
    assert_eq!(story.ledger.retired_ids(&a).collect::<Vec<_>>(), [1, 2]);
    assert!(!story.ledger.is_draining(&a));
}

#[test]
fn an_invitation_admits_one_key_and_a_revoked_key_never_returns() {
    let mut story = TestCluster::new();
    story.state("eu", admit(1, 7)).unwrap();
    assert_refused(story.state("eu", admit(1, 8)), "has used this invitation");
    story.state("us", machine(Change::RevokeName("a".into()))).unwrap();
    let name = "a".parse().unwrap();
    assert_eq!(story.ledger.admitted_key(&eu(), &name), Some([7; 32].as_slice()));
    story.state("eu", machine(Change::RevokeName("a".into()))).unwrap();
    assert_eq!(story.ledger.admitted_key(&eu(), &name), None);
    assert_refused(story.state("eu", admit(2, 7)), "revoked");
    story.state("eu", admit(2, 8)).unwrap();
}

#[test]
fn a_replaced_key_states_nothing_more_and_mints_no_token() {
    let mut story = TestCluster::new();
    let shop =
        v1::ServerKey { name: "shop".into(), hash: vec![1; 32], quota: 1, ..Default::default() };
    story.state("eu", machine(Change::AddServerKey(shop))).unwrap();
    let audience = story.ledger.audience(&eu());
    let signer = signer_of("eu").with_key_number(|| 2);
    let head_signature = signer.sign_for_audit(&[b"a head"]);
    let replace = |number, name| {
        let key = key_of(name).public_key().0.into();
        machine(Change::ReplaceKey(VouchedKey { number, key, root_signature: Vec::new() }))
    };
    story.state("eu", replace(2, "second")).unwrap();

    assert_eq!(story.state("eu", node("a", 1)), Err(LedgerRefusal::OtherKey));
    let mut forged = signer_of("eu").sign_statement(node("a", 1), story.now);
    forged.key_number = 2;
    assert_eq!(story.ledger.judge(&forged), Err(LedgerRefusal::WrongSignature));

    signer.add_key(2, key_of("second"), Vec::new());
    let judge = |content| story.ledger.judge(&signer.sign_statement(content, story.now.plus_ms(1)));
    judge(node("a", 1)).unwrap();
    assert_eq!(judge(replace(2, "second")), Err(LedgerRefusal::AlreadyStated));
    assert_refused(judge(replace(1, "older")), "has key 2");

    let minters = story.ledger.list_minters().filter(|key| key.domain == "eu");
    assert_eq!(
        minters.map(|key| key.signer).collect::<Vec<_>>(),
        [key_of("second").public_key().0; 2]
    );
    assert_eq!(story.ledger.audience(&eu()), audience, "staff sign as before");
    assert!(story.ledger.has_signed(&eu(), &[b"a head"], &head_signature));
}

#[test]
fn a_closed_domain_leaves_its_places_and_keys_and_states_nothing_more() {
    let mut story = TestCluster::new();
    for domain in ["eu", "us"] {
        let settings = PutDomain { domain: domain.into(), users_groups: 1, ..Default::default() };
        story.state(domain, Content::Settings(settings)).unwrap();
    }
    story.state("eu", node("a", 1)).unwrap();
    let shop =
        v1::ServerKey { name: "shop".into(), hash: vec![1; 32], quota: 1, ..Default::default() };
    story.state("us", machine(Change::AddServerKey(shop.clone()))).unwrap();
    assert_refused(story.state("eu", machine(Change::Close(true))), "the only domain");
    let california = "US-CA".parse().unwrap();
    assert!(story.ledger.find_owner(&california).is_some());

    story.state("us", machine(Change::Close(true))).unwrap();
    assert_eq!(story.ledger.find_owner(&california), None);
    assert_eq!(story.ledger.domains().keys().collect::<Vec<_>>(), [&eu()]);
    assert!(story.ledger.list_minters().all(|key| key.domain != "us" || key.is_revoked));
    let later = v1::ServerKey { hash: vec![2; 32], ..shop };
    assert_refused(story.state("us", machine(Change::AddServerKey(later))), "is closed");
}
