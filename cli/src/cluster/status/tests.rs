//! The words of `status` in a domain of three nodes.

use bailiwick_proto::edge::{ClusterReport, Issuer, KnownNode};
use serde_json::{Value, json};

use super::*;

/// Node `c` leads all groups, and has the issuing key.
fn describe_nodes(nodes: [Value; 3]) -> String {
    let members = ["a", "b", "c"]
        .map(|it| json!({"node": it, "domain": "eu", "role": "voter", "leads": it == "c"}));
    let names = (0..12).map(|number| format!("users-eu-{number}")).chain(["control".to_owned()]);
    let groups: Vec<_> =
        names.map(|it| json!({"group": it, "leader": "c", "members": members})).collect();
    let status = json!({"domains": [{"domain": "eu", "nodes": nodes}], "groups": groups});
    let issuer = Issuer { address: "c:7100".into(), key: Vec::new() };
    let holder = KnownNode {
        name: "c".into(),
        domain: "eu".into(),
        edge_address: issuer.address.clone(),
        ..Default::default()
    };
    let survey = ClusterSurvey {
        source: "a:7100".parse().unwrap(),
        status: serde_json::from_value(status).unwrap(),
        report: ClusterReport { nodes: vec![holder], issuer: Some(issuer), ..Default::default() },
    };
    describe_cluster(&survey, &list_faults(&survey, "eu", &StartFailures::new())).join("\n")
}

fn new_troubled_node(name: &str) -> Value {
    json!({
        "node": name, "reachable": true, "certificate_seconds_left": 3 * DAY_SECONDS + 5,
        "pending": ["no lease"], "symptoms": ["no lease"], "warnings": ["a low disk"],
        "makes_backup": true,
    })
}

#[test]
fn a_lost_quorum_is_told_once_with_the_way_back_and_hides_only_its_symptoms() {
    let text = describe_nodes([new_troubled_node("a"), json!({"node": "b"}), json!({"node": "c"})]);
    assert!(text.lines().nth(3).unwrap().ends_with("cluster recover --lost b,c`"), "{text}");
    for message in [
        "0 of 3 nodes",
        "certificate 3 days left",
        "a: a low disk",
        "No quorum: control, 12 users groups of eu",
    ] {
        assert!(text.contains(message), "{text}");
    }
    for message in ["replace", "no lease", "led by"] {
        assert!(!text.contains(message), "{text}");
    }
}

#[test]
fn with_a_quorum_the_silent_node_comes_first_and_equal_problems_share_a_line() {
    let text =
        describe_nodes([new_troubled_node("a"), new_troubled_node("b"), json!({"node": "c"})]);
    let lines: Vec<_> = text.lines().collect();
    assert!(lines[3].contains("cluster replace c`; it has the issuing key"), "{text}");
    assert_eq!(lines[4..6], ["  a, b: a low disk", "  a, b: no lease"]);
    assert!(text.contains("has yet to finish a backup") && !text.contains("led by"), "{text}");
}
