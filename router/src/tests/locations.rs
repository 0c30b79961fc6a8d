//! A visit has one location, whichever routers its requests reach.

use crate::tests::fake_node::{Rig, Script, rig, rig_with};

const EVENT: &str = r#"{"events": [{"id": "e1", "item": "318", "kind": "view", "log_id": "a"}]}"#;
const HEADER: &str = "x-visit-location";

async fn fetch_statement(rig: &Rig) -> String {
    let (_, _, listed) = rig.send("GET", "/v1/edges", &[], "").await;
    listed["visit_location"].as_str().unwrap().to_owned()
}

/// Returns the location that a node gets with a request for recommendations, and then the other locations.
async fn locate(rig: &Rig, home: Option<&str>, stated: &[(&str, &str)]) -> String {
    let bearer = home.map(|home| format!("Bearer {}", rig.token(home, "recommend")));
    let mut headers = stated.to_vec();
    headers.extend(bearer.as_deref().map(|bearer| ("authorization", bearer)));
    let (status, answered, found) = rig.send("POST", "/v1/recommendations", &headers, "{}").await;
    assert_eq!(status, 200, "{found}");

    let mut callers = rig.seen("recommend").into_iter().map(|(_, seen)| seen.caller);
    let caller = callers.find(|caller| answered["x-request-id"] == caller.request_id).unwrap();
    [vec![caller.location], caller.other_locations].concat().join(" ")
}

#[tokio::test]
async fn a_signed_location_replaces_a_later_router_s_default() {
    let [eu, us] = [rig("eu", "EU-DE").await, rig("us", "US-NY").await];
    let [germany, new_york] = [fetch_statement(&eu).await, fetch_statement(&us).await];
    for home in [Some("US-CA"), None] {
        assert_eq!(locate(&us, home, &[(HEADER, &germany)]).await, "EU-DE");
        assert_eq!(locate(&eu, home, &[(HEADER, &new_york)]).await, "US-NY");
    }

    // A router signs only what it has found itself.
    let (_, _, listed) = us.send("GET", "/v1/edges", &[(HEADER, &germany)], "").await;
    assert!(listed["visit_location"].as_str().unwrap().starts_with("US-NY."), "{listed}");
    eu.end().await;
    us.end().await;
}

#[tokio::test]
async fn a_signed_location_only_adds_rules_to_a_known_one() {
    let us = rig("us", "US-NY").await;
    let proxied = rig_with("us", "US-NY", |routing| {
        routing.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    })
    .await;
    let replayed = fetch_statement(&us).await;
    let headers = [(HEADER, replayed.as_str()), ("x-client-jurisdiction", "EU-FR")];
    assert_eq!(locate(&proxied, Some("US-CA"), &headers).await, "EU-FR US-NY");
    us.end().await;
    proxied.end().await;
}

#[tokio::test]
async fn an_unsigned_location_only_adds_rules() {
    let [eu, us] = [rig("eu", "EU-DE").await, rig("us", "US-NY").await];
    let forged = fetch_statement(&eu).await.replace("EU-DE", "US-TX");
    // One user states another location with each request.
    for (rig, stated, expected) in [
        (&eu, "US-TX", "EU-DE US-TX"),
        (&eu, &forged, "EU-DE US-TX"),
        (&eu, "DE", "EU-DE"),
        (&eu, "XX", "STRICT XX EU-DE"),
        (&eu, "no place", "STRICT STRICT EU-DE"),
        (&eu, "CN", "STRICT CN EU-DE"),
        (&us, "EU-DE", "EU-DE US-NY"),
        (&us, "eu", "EU US-NY"),
        (&us, "US-TX", "US-NY US-TX"),
    ] {
        for header in [HEADER, "x-client-jurisdiction"] {
            assert_eq!(locate(rig, Some("US-CA"), &[(header, stated)]).await, expected, "{stated}");
        }
    }
    assert_eq!(locate(&eu, None, &[(HEADER, "US")]).await, "EU-DE US");
    assert_eq!(locate(&us, None, &[(HEADER, "EU")]).await, "EU US-NY");
    eu.end().await;
    us.end().await;
}

#[tokio::test]
async fn no_stated_location_keeps_a_choice_from_home() {
    let us = rig("us", "US-NY").await;
    let bearer = format!("Bearer {}", us.token("US-CA", "person"));
    for stated in ["XX", "EU-DE"] {
        let headers = [("authorization", bearer.as_str()), (HEADER, stated)];
        let refusal = r#"{"consent": "withdrawn"}"#;
        assert_eq!(us.send("PUT", "/v1/me/consent", &headers, refusal).await.0, 200);
    }
    us.end().await;
}

#[tokio::test]
async fn a_traveler_s_events_go_back_to_where_they_were_made_or_wait() {
    let [eu, us] = [rig("eu", "EU-DE").await, rig("us", "US-NY").await];
    let (_, _, list) = eu.send_as("US-CA", "recommend", ("POST", "/v1/recommendations"), "").await;
    assert_eq!(list["event_edge"], "http://eu.example:8080");

    let germany = fetch_statement(&eu).await;
    let bearer = format!("Bearer {}", us.token("US-CA", "events"));
    let headers = [("authorization", bearer.as_str()), (HEADER, &germany)];
    let (status, answered, _) = us.send("POST", "/v1/events", &headers, EVENT).await;
    assert_eq!(status, 307);
    let expected = format!("http://eu.example:8080/v1/events?_=redirected.{germany}");
    assert_eq!(answered["location"], expected);

    for node in us.domain("eu") {
        node.set(Script::Hang);
    }
    us.until_up("eu", false).await;
    assert_eq!(us.send("POST", "/v1/events", &headers, EVENT).await.0, 503);
    assert!(us.seen("record_events").is_empty());
    eu.end().await;
    us.end().await;
}

#[tokio::test]
async fn a_redirect_keeps_the_location_and_fails_without_the_token() {
    let [eu, us] = [rig("eu", "EU-DE").await, rig("us", "US-NY").await];
    let (_, answered, _) = us.send_as("EU-DE", "events", ("POST", "/v1/events"), EVENT).await;
    let to = answered["location"].to_str().unwrap().strip_prefix("http://eu.example:8080").unwrap();

    let (status, _, found) = eu.send("POST", to, &[], EVENT).await;
    assert_eq!((status, found["home_edge"].as_str()), (401, Some("http://eu.example:8080")));
    assert!(eu.seen("record_events").is_empty());

    assert_eq!(eu.send_as("EU-DE", "events", ("POST", to), EVENT).await.0, 200);
    assert_eq!(eu.seen("record_events").pop().unwrap().1.caller.location, "US-NY");
    eu.end().await;
    us.end().await;
}
