use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use serde_json::json;

use crate::tests::fake_node::{Script, rig};

const EVENT: &str = r#"{"events": [{"id": "e1", "item": "318", "kind": "view"}]}"#;
const RECOMMEND: (&str, &str) = ("POST", "/v1/recommendations");
const EVENTS: (&str, &str) = ("POST", "/v1/events");

/// Nodes of release 0.1 take caller and request in one message.
#[tokio::test]
async fn an_old_node_is_asked_in_its_own_form_also_after_a_failure() {
    let rig = rig("eu", "EU-DE").await;
    for node in rig.domain("eu") {
        node.make_old();
    }
    for _ in 0..10 {
        let missing = Failure::new(ErrorKind::NotFound, "no such item");
        for node in rig.domain("eu") {
            node.set(Script::Fail(missing.clone()));
        }
        let (status, _, _) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
        assert_eq!(status, 404);
        for node in rig.domain("eu") {
            node.set(Script::Answer);
        }
        let (status, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
        assert_eq!((status, &found["served_by"]["domain"]), (200, &json!("eu")), "{found}");
    }
    let (status, _, found) = rig.send_as("EU-DE", "events", EVENTS, EVENT).await;
    assert_eq!((status, &found["stored"]), (200, &json!("linked@eu")));
    let title = "t".repeat(900);
    let item = |n: u32| format!(r#"{{"item": "{n}", "title": "{title}"}}"#);
    let items: Vec<_> = (1..=450).map(item).collect();
    let call = ("PUT", "/v1/items");
    let (status, _, found) = rig.send_as("EU-DE", "items:write", call, &items.join("\n")).await;
    assert_eq!((status, &found["upserted"]), (200, &json!(450)), "{found}");
    assert!(rig.seen("recommend").iter().all(|(_, seen)| seen.caller.token.is_some()));
    for node in rig.domain("eu") {
        assert!(node.unknown_calls() <= 1, "{} calls were in vain", node.unknown_calls());
    }
    rig.end().await;
}

#[tokio::test]
async fn a_node_that_lacks_a_method_is_passed_over_and_counts_as_up() {
    let rig = rig("eu", "EU-DE").await;
    rig.nodes["eu-1"].set(Script::LackMethods);
    for _ in 0..10 {
        let (status, _, found) = rig.send_as("EU-DE", "events", EVENTS, EVENT).await;
        assert_eq!(status, 200, "{found}");
    }
    assert!(rig.admin("/metrics").await.1.contains("bailiwick_router_nodes_up 4"));
    for node in rig.domain("eu") {
        node.set(Script::LackMethods);
    }
    let (status, _, found) = rig.send_as("EU-DE", "events", EVENTS, EVENT).await;
    assert_eq!((status, &found["error"]["kind"]), (503, &json!("unavailable")), "{found}");
    rig.end().await;
}

/// An old node would decide for a child by the guardian's age, and roll back any model.
#[tokio::test]
async fn a_restriction_goes_only_to_nodes_that_know_it() {
    let rig = rig("eu", "EU-DE").await;
    for (_, node) in rig.nodes.iter().filter(|(name, _)| *name != "eu-2") {
        node.make_old();
    }
    let token = rig.token_of("EU-DE", "recommend events guardian cluster:admin", Some("kim"));
    let bearer = format!("Bearer {token}");
    let from = json!({ "from": "ab".repeat(32) }).to_string();
    let calls = [(RECOMMEND.1, "{}"), (EVENTS.1, EVENT), ("/v1/learning/rollback", &from)];
    for expected in [200, 503] {
        for (path, body) in calls.repeat(5) {
            let headers = [("authorization", bearer.as_str())];
            let (status, _, found) = rig.send("POST", path, &headers, body.to_owned()).await;
            assert_eq!(status, expected, "{path}: {found}");
        }
        rig.nodes["eu-2"].make_old();
    }
    let calls_seen: Vec<_> = rig.nodes.values().map(|node| node.seen().len()).collect();
    assert_eq!(calls_seen, [0, 15, 0, 0]);
    rig.end().await;
}

/// An old node would rank advertising as a feed, and forget that an item is sensitive.
#[tokio::test]
async fn no_old_node_gets_a_purpose_or_a_sensitive_item() {
    let rig = rig("eu", "EU-DE").await;
    for node in rig.nodes.values() {
        node.make_old();
    }
    for (call, body, expected) in [
        (RECOMMEND, r#"{"purpose": "feed"}"#, 200),
        (RECOMMEND, r#"{"purpose": "advertising"}"#, 503),
        (("PUT", "/v1/items"), r#"{"item": "a", "sensitive": ["health"]}"#, 503),
    ] {
        assert_eq!(
            rig.send_as("EU-DE", "recommend items:write", call, body).await.0,
            expected,
            "{body}"
        );
    }
    rig.end().await;
}
