//! A Californian who has consented, and travels. India may send his events home, and Germany must keep them.
//!
//! In India his list is ranked at home. In Germany his likes are linked there, once his home has told his consent.

use std::time::Duration;

use bailiwick_proto::v1;
use http::{Method, StatusCode};
use serde_json::json;
use tokio::time::sleep;

use super::SimError;
use super::client::SimClient;
use super::cluster::SimCluster;
use super::observe::PromiseViolation;

const PROMISE: &str = "distance is no fault";
const ONE_LOCATION: &str = "a visit has one location";
const HOME: &str = "US-CA";
/// The number of lists, and of events.
const TRIPS: usize = 4;
/// A packet may be lost several times in a row, so one list may miss home, and one event may be refused.
const MISSES_MAX: usize = 1;
const ATTEMPTS_MAX: usize = 20;
/// After this time every replica at home has the consent.
const CONSENT_DELAY: Duration = Duration::from_millis(1200);

/// Lets the traveler ask in a healthy cluster, and returns the broken promises.
pub(super) async fn check_traveler(
    cluster: &SimCluster,
) -> Result<Vec<PromiseViolation>, SimError> {
    let token = cluster.tokens.mint("travis", HOME, "recommend events person")?;
    let [Some(at_home), Some(in_india), Some(in_germany)] = ["us", "in", "eu"]
        .map(|domain| cluster.routers.get(domain).map(|router| SimClient::new(router, &token)))
    else {
        return Ok(Vec::new());
    };
    give_consent(&at_home).await?;
    let mut faults = check_lists(&in_india).await;
    faults.extend(check_events(&in_germany).await);
    let mut violations: Vec<_> = faults.into_iter().map(|fault| (PROMISE, fault)).collect();
    violations.extend(check_failover(&in_germany, &at_home).await);
    Ok(violations)
}

/// Sends a like from Germany to the router at home, which must not take it.
async fn check_failover(in_germany: &SimClient, at_home: &SimClient) -> Option<PromiseViolation> {
    let listed: v1::ListEdgesResponse = in_germany.get("/v1/edges").await.parse_body()?;
    let app = at_home.with_visit_location(listed.visit_location);
    let like = json!({"events": [{"id": "failover", "item": "shelf-1", "kind": "like"}]});
    let answer = app.send(Method::POST, "/v1/events", &like).await;

    let is_sent_back = answer.status == StatusCode::TEMPORARY_REDIRECT || answer.has_no_effect();
    let fault = format!("home answers a like from Germany with {}", answer.summarize());
    (!is_sent_back).then_some((ONE_LOCATION, fault))
}

async fn give_consent(app: &SimClient) -> Result<(), SimError> {
    for _ in 0..ATTEMPTS_MAX {
        let answer = app.send(Method::PUT, "/v1/me/consent", &json!({"consent": "granted"})).await;
        sleep(CONSENT_DELAY).await;
        if answer.status.is_success() {
            return Ok(());
        }
    }
    Err(SimError::from_error("the traveler's home takes no consent"))
}

async fn check_lists(app: &SimClient) -> Vec<String> {
    let mut faults = Vec::new();
    let mut misses = Vec::new();
    for _ in 0..TRIPS {
        let answer = app.send(Method::POST, "/v1/recommendations", &json!({"limit": 5})).await;
        let Some(list) = answer.parse_body::<v1::RecommendResponse>() else {
            misses.push(answer.summarize());
            continue;
        };
        let decision = list.decision.unwrap_or_default();
        let outline = format!("{} from {}", decision.variant, decision.profile_source);
        if list.notices.iter().any(|notice| notice.key == "home_unreachable") {
            misses.push(outline);
        } else if decision.profile_source != "home" {
            faults.push(format!("a list in India is {outline}, and has no notice"));
        }
    }
    if misses.len() > MISSES_MAX {
        faults.push(format!("lists in India miss a living home: {misses:?}"));
    }
    faults
}

async fn check_events(app: &SimClient) -> Vec<String> {
    let mut faults = Vec::new();
    let mut refusals = Vec::new();
    for trip in 0..TRIPS {
        let like =
            json!({"events": [{"id": format!("trip-{trip}"), "item": "shelf-1", "kind": "like"}]});
        let answer = app.send(Method::POST, "/v1/events", &like).await;
        match answer.parse_body::<v1::RecordEventsResponse>() {
            Some(receipt) if receipt.stored == "linked@eu" => {}
            Some(receipt) => faults.push(format!("a like in Germany is {}", receipt.stored)),
            None => refusals.push(answer.summarize()),
        }
    }
    if refusals.len() > MISSES_MAX {
        faults.push(format!("likes in Germany are refused beside a living home: {refusals:?}"));
    }
    faults
}
