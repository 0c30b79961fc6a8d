//! The lists that users get in normal use.

use std::collections::BTreeSet;
use std::process::Command;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::{self, item_id};
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::{GpcHeader, TestUser, decision_to_line, item_ids, recommend_request};
use bytes::Bytes;
use http::Method;
use serde_json::json;

use crate::{BINARY, cluster};

const CASES: &str = include_str!("../../deploy/policies/cases.csv");

/// Creates a request that sees at least the state after `consent`.
fn since(consent: &v1::Consent, limit: u32) -> v1::RecommendRequest {
    v1::RecommendRequest { revision: consent.revision.clone(), ..recommend_request(limit) }
}

/// Sends a request over both protocols. Both answers must have the expected decision.
async fn check(
    user: &TestUser<'_>,
    at: &str,
    request: &v1::RecommendRequest,
    expected: &str,
) -> v1::RecommendResponse {
    let json = user.recommend(at, request).await;
    let grpc = user.recommend_grpc(at, request).await;
    assert_eq!(decision_to_line(&json), expected, "over HTTP at {at}");
    assert_eq!(decision_to_line(&grpc), expected, "over gRPC at {at}");
    assert!(!json.items.is_empty() && !grpc.items.is_empty(), "{expected} shows something");
    json
}

#[tokio::test]
async fn the_variant_follows_consent_and_switch() {
    let cluster = cluster().await;
    let anna = TestUser::new(cluster, "anna", "EU-DE");
    let missing = "contextual,no,aggregate,no,CONSENT_MISSING";
    check(&anna, "eu", &recommend_request(5), missing).await;
    let steps = [
        (json!({"consent": "granted"}), "profile_std,edge,linked@eu,no,BASIS_CONSENT"),
        (json!({"toggle": "off"}), "contextual,no,aggregate,no,BASIS_CONSENT;USER_OFF"),
        (json!({"toggle": "on"}), "profile_std,edge,linked@eu,no,BASIS_CONSENT"),
        (json!({"consent": "refused"}), "contextual,no,aggregate,no,CONSENT_REFUSED"),
        (json!({"consent": "granted"}), "profile_std,edge,linked@eu,no,BASIS_CONSENT"),
        (json!({"consent": "withdrawn"}), "contextual,no,aggregate,no,CONSENT_WITHDRAWN"),
    ];
    for (change, expected) in steps {
        let consent = anna.set_consent(change).await;
        check(&anna, "eu", &since(&consent, 5), expected).await;
    }
}

#[tokio::test]
async fn sensitive_data_are_used_only_with_their_own_consent() {
    let cluster = cluster().await;
    let ines = TestUser::new(cluster, "ines", "EU-DE");
    let yes = ines.set_consent(json!({"consent": "granted", "sensitive": "yes"})).await;
    check(&ines, "eu", &since(&yes, 5), "profile_full,edge,linked@eu,no,BASIS_CONSENT").await;
    let no = ines.set_consent(json!({"sensitive": "no"})).await;
    let expected = "profile_std,edge,linked@eu,no,BASIS_CONSENT;SENSITIVE_EXCLUDED";
    check(&ines, "eu", &since(&no, 5), expected).await;
}

#[tokio::test]
async fn a_minor_needs_a_parent() {
    let cluster = cluster().await;
    let kim = TestUser::new(cluster, "kim", "EU-DE").with_age("15".parse().unwrap());
    let own = kim.set_consent(json!({"consent": "granted"})).await;
    let expected = "contextual,no,aggregate,no,MINOR_RULE;PARENTAL_REQUIRED";
    check(&kim, "eu", &since(&own, 5), expected).await;
    let parental = kim.set_guardian_consent(json!({"consent": "parental"})).await;
    let expected = "explicit_only,edge,aggregate,no,BASIS_PARENTAL;MINOR_RULE";
    check(&kim, "eu", &since(&parental, 5), expected).await;
    // A year later, the user may consent alone.
    let older = kim.clone().with_age(AgeBand::Adult);
    let granted = older.set_consent(json!({"consent": "granted"})).await;
    let expected = "profile_std,edge,linked@eu,no,BASIS_CONSENT";
    check(&older, "eu", &since(&granted, 5), expected).await;
}

#[tokio::test]
async fn parental_consent_is_refused_from_the_child() {
    let cluster = cluster().await;
    let child = TestUser::new(cluster, "noa", "EU-DE").with_age("15".parse().unwrap());
    let body = Bytes::from(r#"{"consent": "parental"}"#);
    let raw = child.client_at("eu").send(Method::PUT, "/v1/me/consent", body).await.unwrap();
    assert_eq!(raw.status.as_u16(), 403, "{:?}", raw.body);
}

#[tokio::test]
async fn abroad_a_german_is_scored_at_home_and_nothing_tells_their_history() {
    let cluster = cluster().await;
    let max = TestUser::new(cluster, "max", "EU-DE");
    max.set_consent(json!({"consent": "granted"})).await;
    let liked = max.send_event("like-1", "like", &item_id("noir", 0)).await;
    assert_eq!(liked.stored, "linked@eu");
    let request = v1::RecommendRequest { revision: liked.revision, ..recommend_request(10) };
    let home = "profile_std,edge,linked@eu,no,BASIS_CONSENT";
    let at_home = check(&max, "eu", &request, home).await;
    let from = |answer: &v1::RecommendResponse| -> BTreeSet<String> {
        answer.items.iter().flat_map(|i| &i.why).filter_map(|why| why.from.clone()).collect()
    };
    assert!(from(&at_home).contains(&item_id("noir", 0)), "at home the reason is named");
    let expected = "profile_std,home,linked@eu,no,BASIS_CONSENT;JUR_STRICTEST;SCORED_AT_HOME";
    let abroad = check(&max, "us", &request, expected).await;
    assert_eq!(abroad.served_by.as_ref().unwrap().domain, "eu");
    assert!(abroad.items.iter().any(|item| item.item.starts_with("noir")), "as good as at home");
    assert_eq!(from(&abroad), BTreeSet::new());
    let text = serde_json::to_string(&abroad.items).unwrap();
    assert!(!text.contains(&item_id("noir", 0)) && !text.contains("noir number 0"), "{text}");
    assert_eq!(abroad.home_edge, Some(cluster.router_url("eu")));
}

#[tokio::test]
async fn a_californian_may_send_the_privacy_control() {
    let cluster = cluster().await;
    let joe = TestUser::new(cluster, "joe", "US-CA");
    let plain = decision_to_line(&joe.recommend("us", &recommend_request(5)).await);
    assert!(plain.starts_with("profile_std,edge,linked@us,yes,BASIS_FREE"), "{plain}");
    let controlled = joe.clone().with_gpc(GpcHeader::Sent);
    let expected = "profile_std,edge,linked@us,no,BASIS_FREE;GPC_HONOURED";
    check(&controlled, "us", &recommend_request(5), expected).await;
}

#[tokio::test]
async fn who_is_unknown_gets_what_needs_no_knowledge() {
    let cluster = cluster().await;
    let request = recommend_request(5);
    let anyone = cluster.anonymous_client("eu");
    let answer: v1::RecommendResponse = anyone.post("/v1/recommendations", &request).await.unwrap();
    assert_eq!(decision_to_line(&answer), "contextual,no,aggregate,no,CONSENT_MISSING");
    assert!(!answer.items.is_empty() && answer.receipt.is_none());
    let stranger = TestUser::new(cluster, "stranger", "ZZ");
    let strict = "editorial,no,none,no,CONSENT_NO_EFFECT;JUR_STRICTEST;JUR_UNKNOWN";
    for at in ["eu", "us", "in"] {
        check(&stranger, at, &recommend_request(5), strict).await;
    }
}

#[tokio::test]
async fn an_acknowledged_event_is_in_the_next_answer() {
    let cluster = cluster().await;
    let eva = TestUser::new(cluster, "eva", "EU-DE");
    eva.set_consent(json!({"consent": "granted"})).await;
    for (at, genre) in catalog::GENRES.into_iter().rev().enumerate() {
        let event = format!("like-{at}");
        let liked = item_id(genre, 4);
        let answer = eva.send_event(&event, "like", &liked).await;
        assert_eq!((answer.accepted, answer.duplicates), (1, 0));
        let request = v1::RecommendRequest { revision: answer.revision, ..recommend_request(1000) };
        let list = eva.recommend("eu", &request).await;
        let shown = item_ids(&list);
        assert!(!shown.contains(&liked.as_str()), "{liked} was liked, so it is seen: {shown:?}");
        let named = list.items.iter().flat_map(|item| &item.why);
        let mut named = named.filter_map(|why| why.from.as_deref());
        assert!(named.any(|from| from == liked), "{liked} brings something at once");
        if at == 0 {
            assert!(shown[0].starts_with(genre), "a neighbour comes first: {shown:?}");
        }
    }
    let again = eva.send_event("like-0", "like", &item_id(catalog::GENRES[5], 4)).await;
    assert_eq!((again.accepted, again.duplicates), (0, 1), "an id counts once");
    let kept = eva.export().await.unwrap();
    assert_eq!(kept.events.len(), catalog::GENRES.len());
}

#[tokio::test]
async fn a_blocked_item_is_never_shown_again() {
    let cluster = cluster().await;
    let ben = TestUser::new(cluster, "ben", "EU-DE");
    let granted = ben.set_consent(json!({"consent": "granted"})).await;
    let all = v1::RecommendRequest { revision: granted.revision, ..recommend_request(1000) };
    let bad = item_id("comedy", 1);
    assert!(
        item_ids(&ben.recommend("eu", &all).await).contains(&bad.as_str()),
        "before, it is shown"
    );
    let blocked = ben.send_event("block-1", "block", &bad).await;
    let all = v1::RecommendRequest { revision: blocked.revision, ..all };
    for at in ["eu", "us"] {
        assert!(!item_ids(&ben.recommend(at, &all).await).contains(&bad.as_str()), "at {at}");
    }
    // Blocks still hold when no other data of the user may be used.
    let off = ben.set_consent(json!({"toggle": "off"})).await;
    let list = ben.recommend("eu", &since(&off, 1000)).await;
    assert_eq!(decision_to_line(&list), "contextual,no,aggregate,no,BASIS_CONSENT;USER_OFF");
    assert!(!item_ids(&list).contains(&bad.as_str()), "with the switch off");
    assert_eq!(ben.export().await.unwrap().blocked, [bad]);
}

#[tokio::test]
async fn a_change_of_the_catalogue_is_in_the_next_answer() {
    let cluster = cluster().await;
    let ida = TestUser::new(cluster, "ida", "EU-DE");
    ida.set_consent(json!({"consent": "granted"})).await;
    ida.send_event("like-1", "like", &item_id("opera", 1)).await;
    let fresh = v1::Item {
        item: "opera-new".into(),
        title: "New".into(),
        vector: catalog::item_vector(4, 1),
        ..v1::Item::default()
    };
    let operator = cluster.operator_client("eu");
    let put = operator.put_items(&[fresh]).await.unwrap();
    assert_eq!((put.upserted, put.errors), (1, vec![]));
    let request = v1::RecommendRequest { revision: put.revision, ..recommend_request(1000) };
    let list = ida.recommend("eu", &request).await;
    assert!(item_ids(&list).contains(&"opera-new"), "{:?}", item_ids(&list));
    let raw = operator.send(Method::DELETE, "/v1/items/opera-new", Bytes::new()).await.unwrap();
    let gone: v1::DeleteItemResponse = bailiwick_cli_client::parse_response(&raw).unwrap();
    let request = v1::RecommendRequest { revision: Some(gone.revision), ..recommend_request(1000) };
    assert!(!item_ids(&ida.recommend("eu", &request).await).contains(&"opera-new"));
    let raw = operator.send(Method::DELETE, "/v1/items/opera-new", Bytes::new()).await.unwrap();
    assert_eq!(raw.status.as_u16(), 404);
}

#[tokio::test]
async fn filters_hold_in_every_variant() {
    let cluster = cluster().await;
    let granted = TestUser::new(cluster, "gus", "EU-DE");
    granted.set_consent(json!({"consent": "granted"})).await;
    let refused = TestUser::new(cluster, "rex", "EU-DE");
    refused.set_consent(json!({"consent": "refused"})).await;
    let child = TestUser::new(cluster, "lea", "EU-DE").with_age("15".parse().unwrap());
    child.set_guardian_consent(json!({"consent": "parental"})).await;
    child.await_replicas().await;
    let californian = TestUser::new(cluster, "cal", "US-CA");
    let stranger = TestUser::new(cluster, "zoe", "ZZ");
    let everybody = [&granted, &refused, &child, &californian, &stranger];
    let mut variants = BTreeSet::new();
    for (user, at) in everybody.into_iter().flat_map(|p| ["eu", "us"].map(|at| (p, at))) {
        let list = user.recommend(at, &recommend_request(1000)).await;
        let shown = item_ids(&list);
        let decision = list.decision.clone().unwrap();
        let here = match at {
            "eu" => catalog::BARRED_IN_GERMANY,
            _ => catalog::BARRED_IN_US,
        };
        for never in [here, catalog::UNAVAILABLE, catalog::EXPIRED] {
            assert!(!shown.contains(&never), "{never} in {} at {at}", decision.variant);
        }
        variants.insert(decision.variant);
    }
    assert!(variants.len() >= 4, "{variants:?}");
    for user in [&granted, &child, &stranger] {
        let list = user.recommend("eu", &recommend_request(1000)).await;
        let adult = std::ptr::eq(user, &raw const granted) || user.home_domain() == "zz";
        let shown = item_ids(&list).contains(&catalog::FOR_ADULTS);
        assert_eq!(shown, adult, "{}", decision_to_line(&list));
        // An item that is barred in one place is shown in another. This proves that the test can fail.
        assert!(item_ids(&list).contains(&catalog::BARRED_IN_US));
    }
}

#[tokio::test]
async fn what_the_request_rules_out_is_not_shown() {
    let cluster = cluster().await;
    let granted = TestUser::new(cluster, "ole", "EU-DE");
    granted.set_consent(json!({"consent": "granted"})).await;
    let refused = TestUser::new(cluster, "ulf", "EU-DE");
    refused.set_consent(json!({"consent": "refused"})).await;
    for user in [&granted, &refused] {
        let plain = user.recommend("eu", &recommend_request(10)).await;
        let exclude: Vec<String> = item_ids(&plain).into_iter().map(str::to_owned).collect();
        assert!(!exclude.is_empty());
        let request = v1::RecommendRequest { exclude: exclude.clone(), ..recommend_request(1000) };
        let list = user.recommend("eu", &request).await;
        assert!(!list.items.is_empty());
        assert!(item_ids(&list).iter().all(|shown| !exclude.iter().any(|no| no == shown)));
        let filter = v1::Filter { category: vec!["western".into()], ..v1::Filter::default() };
        let request = v1::RecommendRequest { filter: Some(filter), ..recommend_request(1000) };
        let list = user.recommend("eu", &request).await;
        assert!(!list.items.is_empty(), "{}", decision_to_line(&list));
        assert!(
            item_ids(&list).iter().all(|id| id.starts_with("western")),
            "{:?}",
            item_ids(&list)
        );
    }
}

#[tokio::test]
async fn events_and_controls_abroad_are_sent_home() {
    let cluster = cluster().await;
    let tim = TestUser::new(cluster, "tim", "EU-DE");
    let event = r#"{"events": [{"id": "1", "item": "drama-1", "kind": "view"}]}"#;
    for (method, path, body) in [
        (Method::POST, "/v1/events", event),
        (Method::PUT, "/v1/me/consent", r#"{"consent": "granted"}"#),
        (Method::GET, "/v1/me/consent", ""),
        (Method::GET, "/v1/me/interests", ""),
        (Method::GET, "/v1/me/export", ""),
        (Method::DELETE, "/v1/me", ""),
        // The router must not read the body.
        (Method::POST, "/v1/events", "{"),
    ] {
        let sent = tim.client_at("us").send(method.clone(), path, Bytes::from(body)).await.unwrap();
        assert_eq!(sent.status.as_u16(), 307, "{method} {path}");
        let to = sent.headers["location"].to_str().unwrap();
        let (to, location) = to.split_once("?_=redirected.").unwrap_or((to, ""));
        assert_eq!(to, format!("{}{path}", cluster.router_url("eu")));
        assert_eq!(location.starts_with("US-CA."), path == "/v1/events", "{path}");
    }
    assert_eq!(tim.export().await.unwrap().events, []);
}

/// Returns whether this cluster can reproduce a row of the case table today. Its location must have a router here.
/// Its home must have nodes here or be unknown, and must be reachable.
fn eligible(case: &[String]) -> bool {
    let home = case[2].as_str();
    let location = case[3].as_str();
    let reachable = case[13].as_str();
    let here = ["EU-DE", "US-CA", "IN"].contains(&location);
    let near = ["EU-", "US-", "IN", "unknown"].iter().any(|prefix| home.starts_with(prefix));
    here && near && reachable == "1"
}

/// Splits a line of the table. Commas within quotes do not count.
fn fields(line: &str) -> Vec<String> {
    let mut quoted = false;
    let cut = |letter: char| {
        quoted ^= letter == '"';
        letter == ',' && !quoted
    };
    line.split(cut).map(str::to_owned).collect()
}

/// Runs `bailiwick policy decide` on the table, with all rows dated `day`. Returns the last columns of each case.
fn decided(cluster: &Cluster, day: &str) -> Vec<(String, String)> {
    let file = cluster.state_dir().join(format!("cases-{day}.csv"));
    let rows = CASES.lines().enumerate().map(|(at, line)| {
        let mut fields: Vec<&str> = line.splitn(3, ',').collect();
        if at > 0 {
            fields[1] = day;
        }
        fields.join(",")
    });
    std::fs::write(&file, rows.collect::<Vec<_>>().join("\n")).unwrap();
    let mut command = Command::new(BINARY);
    command.args(["policy", "decide", "--packs"]).arg(cluster.layout().policies_dir());
    let out = command.arg("--cases").arg(&file).output().unwrap();
    let text = String::from_utf8(out.stdout).unwrap();
    let cut = |line: &str| line.split_once(',').map(|(id, rest)| (id.to_owned(), rest.to_owned()));
    text.lines().skip(1).filter_map(cut).collect()
}

#[tokio::test]
async fn cases_hold_in_the_running_cluster() {
    let cluster = cluster().await;
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let today = bailiwick_core::ids::UnixMillis(i64::try_from(now.as_millis()).unwrap());
    let today = today.utc_date().unwrap().to_string();
    let decisions = decided(cluster, &today);
    let mut ran = Vec::new();
    let mut left = Vec::new();
    for case in CASES.lines().skip(1).map(fields).filter(|case| eligible(case)) {
        let expected = case[14..19].join(",");
        // Packs have dates. The cluster uses today's packs, but a row of the table may hold on another day.
        if !decisions.contains(&(case[0].clone(), expected.clone())) {
            left.push(case[0].clone());
            continue;
        }
        run_case(cluster, &case, &expected).await;
        ran.push(case[0].clone());
    }
    println!("{} cases hold end to end: {}", ran.len(), ran.join(" "));
    println!("as of another day, so left to the command line: {}", left.join(" "));
    assert!(ran.len() + left.len() >= 12 && ran.len() >= 8, "{ran:?}");
}

async fn run_case(cluster: &Cluster, case: &[String], expected: &str) {
    let [
        id,
        _,
        home,
        location,
        service,
        purpose,
        hour,
        age,
        assurance,
        consent,
        toggle,
        gpc,
        sensitive,
        ..,
    ] = case
    else {
        panic!("a row of {} fields", case.len());
    };
    let at = location.split('-').next().unwrap_or_default().to_lowercase();
    let app = match service.as_str() {
        "social" => "demo-social",
        "vlop" => "demo-vlop",
        _ => "demo",
    };
    let gpc = if gpc == "1" { GpcHeader::Sent } else { GpcHeader::Absent };
    let user = TestUser::new(cluster, &format!("case-{id}"), home);
    let user = user.with_age(age.parse().unwrap()).with_app(app).with_gpc(gpc);
    let user = user.with_assurance(assurance.parse().unwrap());
    let mut request = v1::RecommendRequest {
        purpose: Some(purpose.clone()),
        local_hour: hour.parse().ok(),
        ..recommend_request(5)
    };
    let mut change = serde_json::Map::new();
    if consent != "none" && consent != "parental" {
        change.insert("consent".into(), consent.as_str().into());
    }
    if toggle != "unset" {
        change.insert("toggle".into(), toggle.as_str().into());
    }
    if sensitive != "na" {
        change.insert("sensitive".into(), sensitive.as_str().into());
    }
    // Nothing is stored about a user whose home is unknown. The case must hold all the same.
    if !change.is_empty() && home != "unknown" {
        request.revision = user.set_consent(change.into()).await.revision;
    }
    if consent == "parental" {
        request.revision = user.set_guardian_consent(json!({"consent": "parental"})).await.revision;
    }
    let answer = user.recommend(&at, &request).await;
    assert_eq!(decision_to_line(&answer), expected, "case {id} over HTTP");
    assert_eq!(
        decision_to_line(&user.recommend_grpc(&at, &request).await),
        expected,
        "case {id} over gRPC"
    );
    if user.home_domain() == at && purpose == "feed" {
        // Events carry no revision, so their replica may lack a refusal.
        if let Some(revision) = &request.revision {
            cluster.await_revision(&cluster.node_names_in(&at), revision).await;
        }
        let event = user.send_event("e", "view", &catalog::item_id("drama", 5)).await;
        assert_eq!(
            event.stored,
            answer.decision.unwrap().event_store,
            "case {id}: where events go"
        );
    }
}
