//! A router under load. The clock stands still once the rig has started.
#![expect(
    clippy::disallowed_methods,
    reason = "the clock stops only after real sockets are connected"
)]

use std::time::Duration;

use bailiwick_core::policy::HomeStatus;
use bailiwick_core::routing::RouteTarget;
use bailiwick_proto::routes::CallEffect;

use crate::admission::fairness::ClientStanding;
use crate::http::early_refusal::EarlyRefusal;
use crate::tests::fake_node::rig;
use crate::upstream::calls::pick_nodes;

#[tokio::test]
async fn a_request_gets_the_next_free_place_unless_its_client_dominates() {
    let rig = rig("eu", "EU-DE").await;
    let state = &rig.router.state;
    let early = EarlyRefusal::new(rig.router.state.clone());
    let request = http::Request::post("/v1/recommendations").header("content-length", 2);
    let (parts, ()) = request.body(()).unwrap().into_parts();
    tokio::time::pause();
    for (standing, is_refused) in [(ClientStanding::Equal, false), (ClientStanding::Dominant, true)]
    {
        let acquire = || state.list_limiter.try_acquire(ClientStanding::Equal);
        let mut permits: Vec<_> = std::iter::from_fn(acquire).collect();
        let end_one = async { drop(permits.pop()) };
        let (refusal, ()) = tokio::join!(biased; early.refuse_excess(&parts, standing), end_one);
        assert_eq!(refusal.is_some(), is_refused, "{standing:?}");
    }
    tokio::time::resume();
    rig.end().await;
}

#[tokio::test]
async fn a_node_that_is_awake_is_called_before_a_faster_one() {
    let rig = rig("eu", "EU-DE").await;
    let view = rig.router.state.cluster_view.current();
    let target = RouteTarget { domain: "eu".parse().unwrap(), home_status: HomeStatus::Reachable };
    let nodes: Vec<_> = view.nodes.iter().filter(|node| *node.domain() == target.domain).collect();
    tokio::time::pause();
    for (node, latency_ms) in nodes.iter().zip([2, 1, 1]) {
        for _ in 0..100 {
            let _ = node.health.record_answer(Duration::from_millis(latency_ms));
        }
    }
    drop(nodes[0].health.track_request());
    for _ in 0..20 {
        let picked = pick_nodes(&view, &target, 2, None, CallEffect::Read);
        assert_eq!((picked.len(), &picked[0].endpoint), (2, &nodes[0].endpoint));
    }
    tokio::time::resume();
    rig.end().await;
}
