//! Checks that every router lists the addresses of all domains and routers, and calls each of them alive.

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_proto::v1;
use http::Request;
use tokio::time::{Instant, sleep};

use super::recovers::RECOVERY_TIME_MAX;
use crate::sim::SimError;
use crate::sim::cluster::{ROUTERS, SimCluster, domain_edge_url, own_edge_url};
use crate::sim::router::EmbeddedRouter;
use crate::sim::scenario::Scenario;

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Waits until each router knows all addresses.
///
/// # Errors
/// The addresses that a router lists instead, at the time limit.
pub async fn check(cluster: &SimCluster, scenario: Scenario) -> Result<(), String> {
    let mut expected = BTreeSet::new();
    for (router, domain, _) in ROUTERS {
        if cluster.routers.contains_key(domain) {
            expected.insert(domain_edge_url(domain));
            expected.extend(own_edge_url(router, scenario));
        }
    }
    let deadline = Instant::now() + RECOVERY_TIME_MAX;
    for (domain, router) in &cluster.routers {
        loop {
            let living = list_living(router).await.map_err(|error| error.to_string())?;
            if living == expected {
                break;
            }
            if Instant::now() > deadline {
                return Err(format!("the router of {domain} lists only {living:?} as alive"));
            }
            sleep(LOOK_EVERY).await;
        }
    }
    Ok(())
}

async fn list_living(router: &EmbeddedRouter) -> Result<BTreeSet<String>, SimError> {
    let request = Request::get("/v1/edges").body(String::new()).map_err(SimError::from_error)?;
    let listed = router.send(request).await.parse_body::<v1::ListEdgesResponse>();
    let edges = listed.unwrap_or_default().edges.into_iter();
    Ok(edges.filter(|edge| !edge.is_down).map(|edge| edge.url).collect())
}
