//! Does it pay? Lists and the reactions to them, and an experiment.

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{call, connect, expect, expect_refusal, name_adult, run_key};
use crate::cluster;

const EVENTS: &str = "POST /v1/events";

pub async fn open_shop(row: &str, definition: Value) -> ApiClient {
    let scopes = "recommend events person items:write reports:read";
    let backend = connect("eu", &run_key(&["create", row, "--scope", scopes]).await.unwrap()).await;
    expect(&backend, &format!("PUT /v1/rows/{row}"), definition).await;
    backend
}

async fn ask(client: &ApiClient, row: &str) -> Value {
    expect(client, "POST /v1/recommendations", json!({"row": row, "limit": 2})).await
}

/// Returns events of some kinds about a list's first item.
pub fn react(list: &Value, id: &str, kinds: &[&str]) -> Value {
    let item = &list["items"][0]["item"];
    let log_id = &list["decision"]["log_id"];
    let events = kinds.iter().map(
        |kind| json!({"id": format!("{id}-{kind}"), "item": item, "kind": kind, "log_id": log_id}),
    );
    json!({"events": events.collect::<Vec<_>>()})
}

/// Waits until all nodes have handed in their lists.
pub async fn fetch_report(backend: &ApiClient, row: &str, pointer: &str, expected: Value) -> Value {
    let look = || async {
        let (_, report) =
            call(backend, &format!("GET /v1/report?days=2&row={row}"), Value::Null).await;
        if report.pointer(pointer) == Some(&expected) {
            Ok(report)
        } else {
            Err(report.to_string())
        }
    };
    eventually("the report has all lists", Duration::from_secs(60), look).await.0
}

#[tokio::test]
async fn guests_and_users_who_refuse_count_once_and_stay_unlinked() {
    let backend = open_shop("window", json!({"kind": "new"})).await;
    let guest = cluster().await.anonymous_client("eu");
    let refusing = TestUser::new(cluster().await, "rolf", "EU-DE");
    refusing.set_consent(json!({"consent": "refused"})).await;
    let list = ask(&refusing.client_at("eu"), "window").await;
    for id in ["first", "second"] {
        expect(
            &refusing.client_at("eu"),
            EVENTS,
            react(&list, id, &["impression", "view", "purchase"]),
        )
        .await;
    }
    let export = refusing.export().await.unwrap();
    assert!(export.events.is_empty());
    assert!(export.decisions.iter().any(|decision| list["decision"]["log_id"] == decision.log_id));
    assert_eq!(
        expect(&backend, "GET /v1/report?row=window", Value::Null).await["cells"],
        json!([]),
        "one person"
    );

    for _ in 0..29 {
        ask(&guest, "window").await;
    }
    let mut list = ask(&guest, "window").await;
    for (id, expected) in [("first", [2, 0]), ("second", [0, 2])] {
        let answer = expect(&guest, EVENTS, react(&list, id, &["impression", "view"])).await;
        assert_eq!([&answer["accepted"], &answer["duplicates"]], expected);
    }
    expect_refusal(&guest, EVENTS, react(&list, "third", &["view", "purchase"]), 401, "token")
        .await;
    list["decision"]["log_id"] = "A".repeat(54).into();
    expect_refusal(&guest, EVENTS, react(&list, "fourth", &["view"]), 400, "events[0].log_id")
        .await;
    let cell = json!({"row": "window", "variant": "contextual", "place": "EU-DE", "lists": 31, "impressions": 2, "clicks": 2, "purchases": 1, "plays": 0, "finished": 0, "dislikes": 0, "revenue": {}});
    fetch_report(&backend, "window", "/cells", json!([cell])).await;
}

#[tokio::test]
async fn a_play_is_a_click_and_counts_once_however_often_it_is_reported() {
    let row = json!({"kind": "new", "experiment": {"kind": "new", "objectives": {"small_creators": 0.5}}});
    let backend = open_shop("player", row).await;
    let guest = cluster().await.anonymous_client("eu");
    for number in 0..90 {
        let list = ask(&guest, "player").await;
        if number >= 3 {
            continue;
        }
        let mut events = Vec::new();
        for progress in &[0.05, 0.5, 0.95][..=number] {
            let mut play = react(&list, &progress.to_string(), &["play"])["events"][0].take();
            play["progress"] = json!(progress);
            events.push(play);
        }
        let answer = expect(&guest, EVENTS, json!({"events": events})).await;
        assert_eq!([&answer["accepted"], &answer["duplicates"]], [1, number]);
    }
    let report = fetch_report(&backend, "player", "/rows/0/lists", json!(90)).await;
    let sums = &report["rows"][0];
    assert_eq!([&sums["clicks"], &sums["plays"], &sums["finished"]], [3, 3, 1]);
    let arms = &report["experiments"][0]["result"];
    for arm in [&arms["main"], &arms["control"]] {
        assert!(arm["diversity"].is_number() && arm["small_creators"].is_number(), "{report}");
    }
}

#[tokio::test]
async fn a_user_keeps_an_arm_guests_draw_anew_and_the_better_arm_is_found() {
    let pinned = |item: &str| json!([{"item": item}]);
    let mut row =
        json!({"kind": "new", "pins": pinned("noir-1"), "experiment": {"pins": pinned("opera-1")}});
    let backend = open_shop("trial", row.clone()).await;
    let user = name_adult(&backend, "trial-user", "DE");
    let consent = expect(&user, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
    // A node that can't read the consent draws the arm by chance.
    let ask_with_consent = || async {
        let request = json!({"row": "trial", "limit": 2, "revision": consent["revision"]});
        let list = expect(&user, "POST /v1/recommendations", request).await;
        let codes = list["decision"]["reason_codes"].to_string();
        if codes.contains("HOME_UNREACHABLE") { Err(codes) } else { Ok(list["arm"].to_string()) }
    };
    let mut arms = BTreeSet::new();
    for _ in 0..12 {
        arms.insert(
            eventually("home is in reach", Duration::from_secs(60), ask_with_consent).await.0,
        );
    }
    assert_eq!(arms.len(), 1);

    // Guests click every list of the main arm, and every fourth of the control.
    let requests = vec![json!({"request": {"row": "trial", "limit": 2}}); 600];
    let batch =
        expect(&backend, "POST /v1/recommendations/batch", json!({"requests": requests})).await;
    let mut clicks = Vec::new();
    for (number, list) in batch["answers"].as_array().unwrap().iter().enumerate() {
        let is_main = list["arm"] == "main";
        assert_eq!(list["items"][0]["item"], if is_main { "noir-1" } else { "opera-1" });
        if is_main || number % 4 == 0 {
            clicks.push(react(list, &number.to_string(), &["view"])["events"][0].take());
        }
    }
    expect(&backend, EVENTS, json!({"events": clicks})).await;
    let report =
        fetch_report(&backend, "trial", "/experiments/0/result/clicks/verdict", "better".into())
            .await;
    assert_eq!(report["experiments"][0]["places"][0]["group"], "EU-DE");
    assert_eq!(
        report["experiments"][0]["age_bands"].as_array().unwrap().len(),
        1,
        "one adult is no group"
    );

    let first_row = row.clone();
    expect(&backend, "PUT /v1/rows/trial", row.clone()).await;
    row["experiment"]["share"] = 0.into();
    let refusal = expect_refusal(&backend, "PUT /v1/rows/trial", row, 400, "above 0").await;
    assert_eq!(refusal["error"]["field"], "experiment.share");
    expect(&backend, "PUT /v1/rows/trial", json!({"kind": "new"})).await;
    fetch_report(&backend, "trial", "/experiments/0/is_running", false.into()).await;
    let put = expect(&backend, "PUT /v1/rows/trial", first_row).await;
    // A node that lacks the last two changes still reports the first experiment as running.
    let nodes = cluster().await.node_names_in("eu");
    cluster().await.await_revision(&nodes, put["revision"].as_str().unwrap()).await;
    let report = fetch_report(&backend, "trial", "/experiments/0/is_running", true.into()).await;
    assert!(report["experiments"][0]["result"].is_null(), "the same row begins anew: {report}");
    assert_eq!(report["experiments"].as_array().unwrap().len(), 2, "a repeated PUT began none");
}

#[tokio::test]
async fn a_guest_keeps_its_arm_at_the_login_and_its_clicks_stay_with_the_key() {
    let backend = open_shop("login", json!({"kind": "new", "experiment": {}})).await;
    let ask_with_profile = async |user: &ApiClient| {
        let consent = expect(user, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
        let request = json!({"row": "login", "limit": 1, "revision": consent["revision"]});
        let look = || async {
            let list = expect(user, "POST /v1/recommendations", request.clone()).await;
            let variant = list["decision"]["variant"].to_string();
            if variant.contains("profile") { Ok(list) } else { Err(variant) }
        };
        eventually("home is in reach", Duration::from_secs(60), look).await.0
    };
    for number in 0..10 {
        let [guest, account] = ["guest", "account"]
            .map(|role| name_adult(&backend, &format!("arm-{role}-{number}"), "DE"));
        let before = ask_with_profile(&guest).await;
        let token = expect(&guest, "POST /v1/tokens", json!({"guest": true})).await["token"].take();
        expect(&account, "POST /v1/me/merge", json!({"token": token})).await;
        assert_eq!(ask_with_profile(&account).await["arm"], before["arm"]);
    }
    let abroad = backend.with_header("x-user-home".parse().unwrap(), "US-CA".parse().unwrap());
    assert_eq!(ask(&abroad, "login").await["home_edge"], ask(&backend, "login").await["home_edge"]);
}
