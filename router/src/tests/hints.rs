//! A router asks a holder first.

use std::time::Duration;

use bailiwick_core::policy::HomeStatus;
use bailiwick_core::routing::RouteTarget;
use bailiwick_proto::holder_hint::HolderHint;
use bailiwick_proto::routes::CallEffect;

use crate::tests::fake_node::{Rig, now, rig};
use crate::upstream::calls::pick_nodes;

fn build_hint(names: &[&str]) -> HolderHint {
    HolderHint::from_names(&names.iter().map(|name| name.parse().unwrap()).collect::<Vec<_>>())
}

fn move_group(rig: &Rig, holder: &str) {
    for node in rig.nodes.values() {
        *node.hint.lock() = Some(build_hint(&[holder]));
    }
}

/// Asks for a list with a new token, and returns the node that has answered.
async fn ask_for_list(rig: &Rig) -> String {
    let route = ("POST", "/v1/recommendations");
    let (status, headers, list) = rig.send_as("EU-DE", "recommend", route, "{}").await;
    assert_eq!(status, 200, "{list}");
    assert!(!format!("{headers:?} {list}").contains("holders"));
    list["served_by"]["node"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_users_calls_follow_the_group_after_one_answer() {
    let rig = rig("eu", "EU-DE").await;
    for holder in ["eu-2", "eu-1"] {
        move_group(&rig, holder);
        ask_for_list(&rig).await;
        for _ in 0..5 {
            assert_eq!(ask_for_list(&rig).await, holder);
            rig.send_as("EU-DE", "person", ("GET", "/v1/me/consent"), "").await;
        }
    }
    assert_eq!(rig.nodes["eu-1"].seen().len() + rig.nodes["eu-2"].seen().len(), 22);
    assert!(rig.domain("eu").all(|node| node.seen().len() >= 10));
    for stranger in ["us-1", "removed"] {
        move_group(&rig, stranger);
        ask_for_list(&rig).await;
        assert!(ask_for_list(&rig).await.starts_with("eu-"));
    }
    rig.end().await;
}

#[tokio::test]
async fn a_router_keeps_no_hint_of_another_domain() {
    let rig = rig("us", "US-NY").await;
    move_group(&rig, "eu-2");
    assert!(ask_for_list(&rig).await.starts_with("eu-"));
    let state = &rig.router.state;
    let token = state.tokens.verify(&rig.token("EU-DE", "recommend"), now()).unwrap();
    assert!(state.hints.find_hint(state.hints.hash_user(&token)).is_none());
    rig.end().await;
}

#[tokio::test]
async fn a_leader_in_trouble_is_asked_last_and_a_far_one_gets_only_writes() {
    let rig = rig("eu", "EU-DE").await;
    let view = rig.router.state.cluster_view.current();
    let target = RouteTarget { domain: "eu".parse().unwrap(), home_status: HomeStatus::Reachable };
    let hint = build_hint(&["eu-2", "eu-1"]);
    let pick_for_read_and_write = || {
        [CallEffect::Read, CallEffect::Write].map(|effect| {
            pick_nodes(&view, &target, 2, Some(&hint), effect)[0].endpoint.site.name.to_string()
        })
    };
    let set_latency = |at: usize, ms| {
        for _ in 0..100 {
            let _ = view.nodes[at].health.record_answer(Duration::from_millis(ms));
        }
    };
    let leader = &view.nodes[1].health;
    set_latency(0, 1);
    set_latency(1, 20);
    assert_eq!(pick_for_read_and_write(), ["eu-1", "eu-2"], "far");
    set_latency(1, 4);
    assert_eq!(pick_for_read_and_write(), ["eu-2", "eu-2"]);
    let in_flight = leader.track_request();
    assert_eq!(pick_for_read_and_write(), ["eu-1", "eu-2"], "busy");
    drop(in_flight);
    leader.set_draining(true);
    assert_eq!(pick_for_read_and_write(), ["eu-1", "eu-1"], "draining or lagging");
    leader.set_draining(false);
    leader.set_lacks_lease(true);
    assert_eq!(pick_for_read_and_write(), ["eu-1", "eu-1"], "without a lease");
    leader.set_lacks_lease(false);
    leader.record_failure();
    assert_eq!(pick_for_read_and_write(), ["eu-1", "eu-1"], "silent");
    rig.end().await;
}
