//! The words of `status` in a domain of three nodes, and in three domains.

use bailiwick_proto::edge::{ClusterReport, Issuer, KnownNode};
use serde_json::{Value, json};

use super::*;
use crate::cluster::survey::ClusterSurvey;

fn describe_overview(overview: &ClusterOverview) -> String {
    describe_cluster(overview, &list_faults(overview), false).join("\n")
}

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
    describe_overview(&ClusterOverview::new("eu", survey))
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
        "No quorum: control, 12 user shards of eu",
    ] {
        assert!(text.contains(message), "{text}");
    }
    for message in ["replace", "no lease", "led by"] {
        assert!(!text.contains(message), "{text}");
    }
}

#[test]
fn with_a_quorum_the_silent_node_comes_first_and_equal_problems_share_a_line() {
    let text = describe_nodes([
        new_troubled_node("a"),
        new_troubled_node("b"),
        json!({"node": "c", "silent_seconds": 200}),
    ]);
    let lines: Vec<_> = text.lines().collect();
    assert!(lines[3].contains("cluster replace c`; it has the issuing key"), "{text}");
    assert_eq!(
        lines[4],
        "    The users of eu are still served, with fewer replicas. It began 3 min ago."
    );
    assert_eq!(lines[5..7], ["  a, b: a low disk", "  a, b: no lease"]);
    assert!(text.contains("has yet to finish a backup") && !text.contains("led by"), "{text}");
}

/// Returns the answer of a node that reaches these of three domains. Each has one node, which is named like it.
fn survey_domains(reached: &[&str]) -> ClusterSurvey {
    let names = ["eu", "jp", "us"];
    let members = names.map(|it| json!({"node": it, "domain": it, "role": "voter"}));
    let mut groups = vec![json!({"group": "control", "members": members})];
    let mut domains = Vec::new();
    let mut report = ClusterReport::default();
    for (name, member) in names.into_iter().zip(&members) {
        let is_up = reached.contains(&name);
        let node = json!({
            "node": name, "region": "west", "reachable": is_up, "ready": is_up,
            "round_trips_ms": {"jp/west": 250},
        });
        domains.push(json!({"domain": name, "edge": "https://shop.test", "nodes": [node]}));
        groups.extend(
            is_up.then(|| json!({"group": format!("users-{name}-0"), "members": [member]})),
        );
        report.nodes.push(KnownNode {
            name: name.into(),
            domain: name.into(),
            edge_address: format!("{name}:7100"),
            ..Default::default()
        });
    }
    let status = serde_json::from_value(json!({"domains": domains, "groups": groups})).unwrap();
    ClusterSurvey { source: "a:7100".parse().unwrap(), status, report }
}

#[test]
fn three_regions_show_their_round_trips_and_the_cost_of_their_loss() {
    let text = describe_overview(&ClusterOverview::new("eu", survey_domains(&["eu", "jp", "us"])));
    assert!(text.contains("is well: 3 of 3"), "{text}");
    let lines: Vec<_> = text.lines().skip_while(|line| *line != "Regions").collect();
    assert_eq!(lines[1], "  eu/west            its loss would stop the users of eu");
    assert_eq!(lines[2], "                     round trips: jp/west 250 ms");
}

#[test]
fn a_domain_that_is_only_cut_off_is_not_given_up() {
    let mut overview = ClusterOverview::new("eu", survey_domains(&["eu", "us"]));
    assert!(describe_overview(&overview).contains("cluster close --domain jp --through eu"));
    overview.add_survey("jp", survey_domains(&["jp"]));
    let text = describe_overview(&overview);
    assert!(text.contains("domain jp runs, but eu does not reach it"), "{text}");
    assert!(text.contains("users-jp-0") && !text.contains("cluster close"), "{text}");
}

#[test]
fn a_full_disk_in_another_domain_is_named_and_no_restore_is_offered() {
    let mut overview = ClusterOverview::new("eu", survey_domains(&["eu", "jp"]));
    overview.add_start_failures("us", &[("us:7100".into(), "make room".into())].into());
    let faults: Vec<_> = list_faults(&overview).into_iter().map(|fault| fault.text).collect();
    assert_eq!(faults, ["us: it can't start: make room"]);
}
