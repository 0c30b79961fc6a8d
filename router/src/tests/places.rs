use std::time::{Duration, Instant};

use serde_json::json;

use crate::NodesFile;
use crate::tests::fake_node::{Script, WAIT_TIMEOUT, rig, rig_with};

const EVENT: &str = r#"{"events": [{"id": "e1", "item": "318", "kind": "view"}]}"#;
const RECOMMEND: (&str, &str) = ("POST", "/v1/recommendations");
const EVENTS: (&str, &str) = ("POST", "/v1/events");

#[tokio::test]
async fn a_request_goes_where_it_may_be_answered() {
    let rig = rig("us", "US-NY").await;
    let check = async |home: &str, call: (&str, &str), body: &str, expected: &str| {
        let (status, headers, found) =
            rig.send_as(home, "recommend events person", call, body).await;
        let shown = match (status, headers.get("location")) {
            (307, Some(to)) => {
                let to = to.to_str().unwrap();
                // The signature of the location changes with the time.
                format!(
                    "-> {}",
                    to.split_once("US-NY.")
                        .map_or(to.to_owned(), |(start, _)| format!("{start}US-NY"))
                )
            }
            (200, _) => found["served_by"]["domain"]
                .as_str()
                .or(found["stored"].as_str())
                .unwrap_or("ok")
                .to_owned(),
            _ => format!("{status} {found}"),
        };
        assert_eq!(shown, expected, "{home} {call:?}");
    };
    // The profile of a German user may be read at home only. The profile of a New Yorker may be read here.
    check("EU-DE", RECOMMEND, "{}", "eu").await;
    check("US-NY", RECOMMEND, "{}", "us").await;
    check("XX", RECOMMEND, "{}", "us").await;
    check("EU-DE", EVENTS, EVENT, "-> http://eu.example:8080/v1/events?_=redirected.US-NY").await;
    check("US-NY", EVENTS, EVENT, "linked@us").await;
    let consent = ("GET", "/v1/me/consent?revision=users-eu-0%3A7");
    let home = "-> http://eu.example:8080/v1/me/consent?revision=users-eu-0%3A7";
    check("EU-DE", consent, "", home).await;
    check("US-NY", consent, "", "ok").await;
    // The home domain takes erasures, and reports their progress.
    check("EU-DE", ("DELETE", "/v1/me"), "", "-> http://eu.example:8080/v1/me").await;
    let id = "0123456789abcdef0123456789abcdef";
    let place = format!("/v1/erasures/{id}");
    let home = "-> http://eu.example:8080/v1/erasures/";
    check("EU-DE", ("GET", &place), "", &format!("{home}{id}")).await;
    assert!(rig.seen("record_events").iter().all(|(node, _)| node.starts_with("us")));
    rig.end().await;
}

/// The packs of the EU keep data where it is collected. The event of a US user in Germany stays there.
#[tokio::test]
async fn an_event_that_must_stay_is_stored_at_its_location() {
    let rig = rig("eu", "EU-DE").await;
    let (status, _, found) = rig.send_as("US-NY", "events", EVENTS, EVENT).await;
    assert_eq!((status, &found["stored"]), (200, &json!("linked@eu")));
    rig.end().await;
}

/// Japan may read a German's profile. But her events go home, so only `eu` has it.
#[tokio::test]
async fn a_list_is_ranked_where_the_linked_events_go() {
    for (router, location, home, expected) in
        [("us", "JP", "EU-DE", "eu"), ("eu", "EU-DE", "US-NY", "eu")]
    {
        let rig = rig(router, location).await;
        let (_, _, found) = rig.send_as(home, "recommend", RECOMMEND, "{}").await;
        assert_eq!(found["served_by"]["domain"], expected, "{home} in {location}: {found}");
        rig.end().await;
    }
}

#[tokio::test]
async fn a_far_home_gets_more_time_than_the_whole_timeout() {
    let way = Duration::from_millis(300);
    let rig = rig_with("us", "US-NY", |routing| routing.limits.request_timeout = way / 2).await;
    for node in rig.domain("eu") {
        node.set(Script::Slow(way));
    }
    // The probes measure the way.
    let began = Instant::now();
    loop {
        let (_, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
        if found["served_by"]["domain"] == "eu" {
            break;
        }
        assert!(began.elapsed() < WAIT_TIMEOUT, "{found}");
    }
    let deadlines: Vec<_> = rig.seen("recommend").iter().map(|it| it.1.caller.timeout_ms).collect();
    assert!(deadlines.iter().any(|ms| *ms >= Some(300)), "{deadlines:?}");
    rig.end().await;
}

#[tokio::test]
async fn a_silent_home_costs_half_the_deadline_until_it_is_known_and_nothing_after() {
    let rig = rig("us", "US-NY").await;
    for node in rig.domain("eu") {
        node.set(Script::Hang);
    }
    let bearer = format!("Bearer {}", rig.token("EU-DE", "recommend"));
    let headers = [("authorization", bearer.as_str()), ("x-request-timeout-ms", "3000")];
    let began = Instant::now();
    let (status, _, found) = rig.send("POST", RECOMMEND.1, &headers, "{}").await;
    let took = began.elapsed();
    assert_eq!((status, &found["served_by"]["domain"]), (200, &json!("us")), "{found}");
    assert!((1490..2600).contains(&took.as_millis()), "{took:?}");
    let call = rig.seen("recommend").pop().unwrap();
    assert!(call.0.starts_with("us") && call.1.caller.home_unreachable, "{call:?}");

    rig.until_up("eu", false).await;
    let count_calls_home = || rig.domain("eu").map(|node| node.seen().len()).sum::<usize>();
    let calls_home = count_calls_home();
    let mut times = Vec::new();
    for _ in 0..50 {
        let began = Instant::now();
        let (status, _, _) = rig.send("POST", RECOMMEND.1, &headers, "{}").await;
        times.push(began.elapsed());
        assert_eq!(status, 200);
    }
    times.sort();
    // No request calls a domain that is known to be down, or waits for it.
    assert_eq!(count_calls_home(), calls_home);
    assert!(times[25] < Duration::from_millis(50), "{:?}", times[25]);

    // No data of that user is stored elsewhere. The app learns when to retry.
    let (status, headers, found) = rig.send_as("EU-DE", "events", EVENTS, EVENT).await;
    assert_eq!((status, &found["error"]["kind"]), (503, &json!("unavailable")));
    assert!(headers.contains_key("retry-after"));
    assert!(rig.seen("record_events").is_empty());

    for node in rig.domain("eu") {
        node.set(Script::Answer);
    }
    rig.until_up("eu", true).await;
    let (_, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
    assert_eq!(found["served_by"]["domain"], "eu");
    rig.end().await;
}

#[tokio::test]
async fn one_lost_node_is_replaced_by_another_of_its_domain() {
    let rig = rig("eu", "EU-DE").await;
    let failure = bailiwick_proto::failure::Failure::new(
        bailiwick_core::error_kind::ErrorKind::Unavailable,
        "no quorum here",
    );
    rig.nodes["eu-1"].set(Script::Fail(failure));
    for _ in 0..10 {
        let (status, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
        assert_eq!((status, &found["served_by"]["node"]), (200, &json!("eu-2")), "{found}");
        let (status, _, _) = rig.send_as("EU-DE", "events", EVENTS, EVENT).await;
        assert_eq!(status, 200, "an event is sent again where the first node did nothing");
    }
    let calls = rig.seen("recommend");
    assert!(calls.iter().all(|(_, seen)| !seen.caller.home_unreachable));
    rig.end().await;
}

#[tokio::test]
async fn a_node_that_knows_a_newer_policy_is_asked_to_rank_without_home() {
    let rig = rig("us", "US-NY").await;
    let failure = bailiwick_proto::failure::Failure::new(
        bailiwick_core::error_kind::ErrorKind::Stale,
        "this profile can only be read in another domain",
    );
    for node in rig.nodes.values() {
        node.set(Script::Fail(failure.clone()));
    }
    let (status, _, _) = rig.send_as("US-CA", "recommend", RECOMMEND, "{}").await;
    assert_eq!(status, 409, "it asks only once more");
    let calls = rig.seen("recommend");
    let mut flags: Vec<_> = calls.iter().map(|(_, seen)| seen.caller.home_unreachable).collect();
    flags.sort_unstable();
    assert_eq!(flags, [false, true]);
    rig.end().await;
}

#[tokio::test]
async fn a_write_is_never_sent_twice_while_its_outcome_is_unknown() {
    let rig = rig("eu", "EU-DE").await;
    let hold = rig.hold_answers().await;
    let bearer = format!("Bearer {}", rig.token("EU-DE", "events"));
    let headers = [("authorization", bearer.as_str()), ("x-request-timeout-ms", "1500")];
    let (status, _, found) = rig.send("POST", EVENTS.1, &headers, EVENT).await;
    assert_eq!((status, &found["error"]["kind"]), (504, &json!("uncertain")), "{found}");
    assert_eq!(rig.seen("record_events").len(), 1);
    drop(hold);
    rig.end().await;
}

#[tokio::test]
async fn without_a_lease_everything_is_strict_and_only_the_events_of_residents_pass() {
    let rig = rig("us", "US-NY").await;
    for node in rig.nodes.values() {
        node.set(Script::NoLease);
    }
    rig.until(|rig| rig.router.state.list_warnings().concat().contains("lease")).await;
    assert_eq!(rig.admin("/readyz").await.0, 200);
    let (status, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
    assert_eq!((status, &found["served_by"]["domain"]), (200, &json!("us")), "{found}");
    for (home, expected) in [("US-NY", 200), ("EU-DE", 503), ("XX", 503)] {
        assert_eq!(rig.send_as(home, "events", EVENTS, EVENT).await.0, expected, "{home}");
    }
    assert_eq!(rig.seen("record_events").len(), 1);
    assert_eq!(rig.send_as("US-NY", "person", ("GET", "/v1/me/consent"), "").await.0, 503);
    let (status, _, _) = rig.send_as("US-NY", "policy:read", ("GET", "/v1/policies"), "").await;
    assert_eq!(status, 503);
    rig.end().await;
}

#[tokio::test]
async fn a_node_without_a_lease_does_not_keep_others_from_granting_one() {
    let rig = rig("eu", "EU-DE").await;
    for node in rig.domain("eu") {
        node.set(Script::NoLease);
    }
    let began = tokio::time::Instant::now();
    crate::upstream::lease::renew_lease(&rig.router.state).await;
    let view = rig.router.state.cluster_view.current();
    let left = view.lease_left(began).unwrap();
    assert!(left >= Duration::from_secs(3), "the lease is not a new one: {left:?}");
    rig.end().await;
}

#[tokio::test]
async fn a_node_without_a_lease_gets_no_request_while_another_has_one() {
    let rig = rig("eu", "EU-DE").await;
    rig.nodes["eu-1"].set(Script::NoLease);
    let view = rig.router.state.cluster_view.current();
    rig.until(|_| view.nodes.iter().any(|node| node.health.lacks_lease())).await;
    for _ in 0..10 {
        let (_, _, found) = rig.send_as("EU-DE", "recommend", RECOMMEND, "{}").await;
        assert_eq!(found["served_by"]["node"], "eu-2");
    }
    rig.nodes["eu-1"].set(Script::Answer);
    rig.until(|_| view.nodes.iter().all(|node| !node.health.lacks_lease())).await;
    rig.end().await;
}

#[tokio::test]
async fn a_router_starts_by_one_remembered_node_and_remembers_its_whole_domain() {
    let folder = tempfile::tempdir().unwrap();
    let file = NodesFile::from_identity_dir(&folder.path().join("identity"));
    let rig = rig_with("eu", "EU-DE", |routing| {
        file.write_nodes(&routing.seeds[..1]).unwrap();
        routing.seeds.clear();
        routing.nodes_file = Some(file.clone());
    })
    .await;
    let own: Vec<_> = rig.domain("eu").map(|node| node.at.clone()).collect();
    rig.until(|_| file.read_nodes() == own).await;
    rig.end().await;
}

/// A backend gives up at a 401, but its key may have been created a moment ago.
#[tokio::test]
async fn a_key_is_called_unknown_only_after_the_domain_has_answered() {
    let rig = rig("eu", "EU-DE").await;
    let headers = [("authorization", "Bearer bwk_eu_new")];
    assert_eq!(rig.send("POST", RECOMMEND.1, &headers, "{}").await.0, 401);
    for node in rig.domain("eu") {
        node.set(Script::NoLease);
    }
    assert_eq!(rig.send("POST", RECOMMEND.1, &headers, "{}").await.0, 503);
    rig.end().await;
}

#[tokio::test]
async fn only_a_trusted_proxy_says_where_a_request_is_made() {
    let strict = rig("us", "US-NY").await;
    let trusting = rig_with("us", "US-NY", |routing| {
        routing.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    })
    .await;
    let headers = [("x-client-jurisdiction", "US-CA"), ("sec-gpc", "1")];
    for (rig, expected) in [(&strict, "US-NY"), (&trusting, "US-CA")] {
        let (status, _, _) = rig.send("POST", RECOMMEND.1, &headers, "").await;
        assert_eq!(status, 200);
        let (_, seen) = rig.seen("recommend").pop().unwrap();
        assert_eq!(seen.caller.location, expected);
        assert!(seen.caller.gpc && seen.caller.token.is_none());
    }
    let bad = [("x-client-jurisdiction", "U S")];
    let (status, _, found) = trusting.send("POST", RECOMMEND.1, &bad, "").await;
    assert_eq!((status, &found["error"]["field"]), (400, &json!("x-client-jurisdiction")));
    assert_eq!(strict.send("POST", RECOMMEND.1, &bad, "").await.0, 200);
    // A proxy that adds its header to the client's would let clients choose their jurisdiction.
    let twice = [("x-client-jurisdiction", "US-CA"), ("x-client-jurisdiction", "US-NY")];
    let (status, _, found) = trusting.send("POST", RECOMMEND.1, &twice, "").await;
    assert_eq!((status, &found["error"]["field"]), (400, &json!("x-client-jurisdiction")));
    strict.end().await;
    trusting.end().await;
}
