//! Domains have several addresses, and routers die.

use bailiwick_proto::edge::EdgeReport;
use bailiwick_proto::v1;

use super::fake_node::{FakeNode, Rig, Script, rig, rig_with};

const EU: &str = "http://eu.example:8080";
const US: &str = "http://us.example:8081";
const OSLO: &str = "http://oslo.example";
const PARIS: &str = "http://paris.example";
const LYON: &str = "http://lyon.example";
const DENVER: &str = "http://denver.example";

/// Lets a node name all addresses, and call some of them dead. The router under test is the one in Lyon.
fn report_dead(node: &FakeNode, dead: &[&str]) {
    let mut report =
        EdgeReport { caller_url: LYON.into(), caller_region: "fr".into(), ..Default::default() };
    for (domain, region, url) in [
        ("eu", "eu", EU),
        ("eu", "no", OSLO),
        ("eu", "fr", PARIS),
        ("eu", "fr", LYON),
        ("us", "us", US),
        ("us", "west", DENVER),
    ] {
        report.edges.push(v1::Edge {
            domain: domain.into(),
            region: region.into(),
            url: url.into(),
            is_down: dead.contains(&url),
        });
    }
    *node.edges.lock() = Some(report);
}

async fn start_in_lyon() -> Rig {
    let rig = rig_with("eu", "EU-FR", |config| config.own_edge_url = Some(LYON.into())).await;
    for node in rig.nodes.values() {
        report_dead(node, &[]);
    }
    until_living(&rig, &[LYON, PARIS, EU, OSLO, US, DENVER]).await;
    rig
}

async fn until_living(rig: &Rig, expected: &[&str]) {
    let state = &rig.router.state;
    rig.until(|_| {
        let edges = state.order_edges(&state.cluster_view.current(), None);
        edges.iter().take_while(|it| !it.is_down).map(|it| &it.url).eq(expected)
    })
    .await;
}

/// Returns the address to which an American's change of consent is redirected.
async fn find_redirect(rig: &Rig) -> String {
    let (status, _, found) = rig.send_as("US-NY", "person", ("PUT", "/v1/me/consent"), "{}").await;
    assert_eq!(status, 307, "{found}");
    found["home_edge"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn users_are_sent_to_the_domain_s_address_while_it_lives() {
    let rig = start_in_lyon().await;
    assert_eq!(find_redirect(&rig).await, US);

    for node in rig.domain("us") {
        report_dead(node, &[US]);
    }
    until_living(&rig, &[LYON, PARIS, EU, OSLO, DENVER]).await;
    assert_eq!(find_redirect(&rig).await, DENVER);
    assert_eq!(rig.router.state.replace_dead_edge(US.into()), DENVER);
    let (_, _, list) =
        rig.send_as("US-NY", "recommend", ("POST", "/v1/recommendations"), "{}").await;
    assert_eq!(list["home_edge"], DENVER);
    let (_, _, found) = rig.send("GET", "/v1/edges", &[], "").await;
    assert_eq!(found["edges"][5]["url"], US);
    assert_eq!(found["edges"][5]["is_down"], true);

    // One node that hears a router is enough.
    report_dead(&rig.nodes["us-2"], &[DENVER]);
    until_living(&rig, &[LYON, PARIS, EU, OSLO, US, DENVER]).await;
    assert_eq!(find_redirect(&rig).await, US);

    for node in rig.domain("us") {
        report_dead(node, &[US, DENVER]);
    }
    until_living(&rig, &[LYON, PARIS, EU, OSLO]).await;
    assert_eq!(find_redirect(&rig).await, US);

    // A node of an earlier release may hear routers that the others do not.
    *rig.nodes["us-2"].edges.lock() = None;
    until_living(&rig, &[LYON, PARIS, EU, OSLO, US, DENVER]).await;
    rig.end().await;
}

#[tokio::test]
async fn a_foreign_node_adds_no_address_and_calls_none_of_this_domain_dead() {
    let rig = start_in_lyon().await;
    for node in rig.domain("us") {
        report_dead(node, &[EU, PARIS, US]);
        let mut report = node.edges.lock();
        let report = report.as_mut().unwrap();
        report.position = 99;
        let url = "http://elsewhere.example".into();
        report.edges.push(v1::Edge { domain: "us".into(), url, ..Default::default() });
    }
    until_living(&rig, &[LYON, PARIS, EU, OSLO, DENVER]).await;
    rig.end().await;
}

#[tokio::test]
async fn a_router_that_reaches_no_node_fails_both_health_checks() {
    let rig = start_in_lyon().await;
    for node in rig.domain("eu") {
        node.set(Script::Hang);
    }
    until_living(&rig, &[US, DENVER]).await;
    let (_, _, found) = rig.send("GET", "/v1/edges", &[], "").await;
    assert_eq!(found["edges"][5]["url"], LYON, "apps try the domain's other routers before it");

    for node in rig.domain("us") {
        node.set(Script::Hang);
    }
    rig.until_up("us", false).await;
    let (status, text) = rig.admin("/readyz").await;
    assert!(status == 503 && text.contains("no node answers"), "{text}");
    assert_eq!(rig.send("GET", "/v1/edges", &[], "").await.0, 503);
    rig.end().await;
}

#[tokio::test]
async fn a_router_warns_until_the_ledger_has_its_address() {
    let rig = rig_with("eu", "EU-FR", |config| config.own_edge_url = Some(PARIS.into())).await;
    rig.until(|rig| rig.router.state.list_warnings().concat().contains("upgraded")).await;
    until_living(&rig, &[EU, US]).await;
    for node in rig.domain("eu") {
        report_dead(node, &[]);
    }
    until_stated(&rig, PARIS).await;
    rig.until(|rig| rig.router.state.list_warnings().is_empty()).await;
    rig.end().await;
}

#[tokio::test]
async fn a_router_drops_the_address_that_its_settings_no_longer_have() {
    let rig = rig("eu", "EU-FR").await;
    for node in rig.domain("eu") {
        report_dead(node, &[]);
    }
    until_stated(&rig, "").await;
    rig.end().await;
}

async fn until_stated(rig: &Rig, url: &str) {
    rig.until(|rig| {
        rig.domain("eu").any(|node| node.edges.lock().as_ref().unwrap().caller_url == url)
    })
    .await;
}
