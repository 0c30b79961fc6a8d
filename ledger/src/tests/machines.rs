//! Nodes leave, invitations are used, and certificates are revoked.

use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{MachineChange, NamedKey, RegisterNode};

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
    let (key, invitation) = (vec![key; 32], vec![invitation; 32]);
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
    assert_eq!(Vec::from_iter(story.ledger.retired_ids(&a)), [1, 2]);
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
