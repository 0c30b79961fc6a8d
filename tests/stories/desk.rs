//! Staff answer people's requests, and people contest a list or start afresh.

use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_core::time::DAY;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{connect, expect, expect_refusal};
use crate::erasure::{erase, held_in, move_home, settle, stored_abroad};
use crate::merge::{create_users, merge};
use crate::{BINARY, cluster};

const FIND: &str = "POST /v1/users/find";

async fn run_user(arguments: &[&str]) -> Value {
    let mut command = Command::new(BINARY);
    let output = command
        .arg("user")
        .args(arguments)
        .args(["--json", "--dir"])
        .arg(cluster().await.state_dir())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

pub async fn connect_officer(at: &str, home: &str) -> ApiClient {
    let args = cluster().await.token_args("olga", home);
    connect(
        at,
        &cluster().await.mint_token(&TokenArgs { scope: "privacy:requests".into(), ..args }),
    )
    .await
}

#[tokio::test]
async fn staff_find_export_and_erase_a_person_and_each_step_is_recorded() {
    let id = "=CMD() <b>dora";
    let dora = TestUser::new(cluster().await, id, "US-CA");
    settle(&dora, json!({"consent": "granted"})).await;
    let found = run_user(&["find", id, "--home", "US-CA"]).await;
    assert_eq!(
        [&found["found"], &found["events"], &found["domain"]],
        [&json!(true), &json!(2), &json!("us")]
    );
    assert_eq!(
        run_user(&["find", id, "--home", "Germany"]).await["found"],
        false,
        "the wrong home"
    );

    let mut exports = [
        run_user(&["export", id, "--home", "US-CA", "--received", "2020-01-01"]).await,
        expect(&dora.client_at("us"), "GET /v1/me/export", Value::Null).await,
    ];
    for export in &mut exports {
        export["consent"] = export["consent"]["consent"].take();
    }
    assert_eq!(exports[0], exports[1]);

    let receipt = run_user(&["erase", id, "--home", "US-CA"]).await;
    assert_eq!(
        (&receipt["found"], dora.export().await.unwrap().found),
        (&json!(true), Some(false))
    );
    assert_eq!(run_user(&["erase", id, "--home", "US-CA"]).await["found"], false);
    let found = run_user(&["find", id, "--home", "US-CA"]).await;
    assert_eq!(
        [&found["erasure"]["id"], &found["erasure"]["found"]],
        [&receipt["id"], &json!(true)]
    );
    let case = |kind: &str| {
        found["cases"].as_array().unwrap().iter().find(|it| it["kind"] == kind).unwrap()
    };
    assert_eq!(
        [&case("access")["due_at"], &case("erasure")["by"]],
        ["2020-01-31T00:00:00Z", "dan"]
    );
    assert_eq!(erase(&dora).await.found, Some(false));
    let found = run_user(&["find", id, "--home", "US-CA"]).await;
    assert_eq!(found["erasure"]["found"], true, "the app's own erasure keeps the certificate");
}

#[tokio::test]
async fn a_request_stays_open_until_its_person_is_found_and_has_one_deadline() {
    let nora = TestUser::new(cluster().await, "nora-mail", "EU-DE");
    settle(&nora, json!({"consent": "granted"})).await;
    let officer = connect_officer("eu", "EU-DE").await;
    let received = (SystemTime::now() - 10 * DAY).duration_since(UNIX_EPOCH).unwrap().as_secs();
    let mut intake = json!({"kind": "erasure", "home": "DE", "reference": "T-17 ", "received": received.to_string()});
    let opened = expect(&officer, "POST /v1/requests", intake.clone()).await;
    intake["note"] = "<b>nora@example.org".into();
    intake["received"] = Value::Null;
    expect(&officer, "POST /v1/requests", intake.clone()).await;
    expect_refusal(
        &connect_officer("us", "US").await,
        "POST /v1/requests",
        intake,
        403,
        "in domain eu",
    )
    .await;
    let list_cases = async |state: &str| {
        let all = expect(&officer, "GET /v1/requests", Value::Null).await;
        let own = all[state].as_array().unwrap().iter().filter(|it| it["reference"] == "T-17");
        own.map(|it| json!([it["id"], it["due_at"], it["note"]])).collect::<Value>()
    };
    let about = |id: &str| json!({"user": id, "home": "DE", "reference": "T-17"});

    expect(&officer, "POST /v1/users/erase", about("nora@example.org")).await;
    let miss = expect(&officer, FIND, about("nora@example.org")).await["cases"].to_string();
    assert!(miss.contains("tombstone") && !miss.contains("erasure"), "{miss}");
    assert_eq!(
        list_cases("open").await,
        json!([[opened["id"], opened["due_at"], "<b>nora@example.org"]])
    );

    let receipt =
        run_user(&["erase", "\u{a0}nora-mail ", "--home", "DE", "--reference", "T-17"]).await;
    assert_eq!(receipt["found"], true);
    assert_eq!(list_cases("open").await, json!([]));
    assert_eq!(list_cases("answered").await, json!([[opened["id"], opened["due_at"], null]]));
    assert_eq!(
        expect(&officer, FIND, about("nora-mail")).await["erasure"]["due_at"],
        opened["due_at"]
    );
}

#[tokio::test]
async fn a_request_that_staff_close_keeps_its_reason_and_frees_its_reference() {
    let officer = connect_officer("eu", "EU-DE").await;
    let intake = json!({"kind": "access", "home": "DE", "reference": "T-18", "note": "By mail"});
    for _ in 0..2 {
        let id = expect(&officer, "POST /v1/requests", intake.clone()).await["id"].take();
        let cases = expect(&officer, "GET /v1/requests", Value::Null).await;
        assert!(cases["open"].as_array().unwrap().iter().any(|case| case["id"] == id));
        let route = format!("POST /v1/requests/{}/answer", id.as_str().unwrap());
        let closed = expect(&officer, &route, json!({"answer": "No customer"})).await;
        assert_eq!(json!([closed["found"], closed["note"]]), json!([false, "No customer"]));
    }
}

#[tokio::test]
async fn an_id_that_really_ends_in_a_blank_erases_no_other_user() {
    let cluster = cluster().await;
    let [plain, padded] = ["padded", "padded "].map(|id| TestUser::new(cluster, id, "EU-DE"));
    for user in [&plain, &padded] {
        user.set_consent(json!({"consent": "granted"})).await;
    }
    let officer = connect_officer("eu", "EU-DE").await;
    for is_found in [true, false] {
        let about = json!({"user": "padded ", "home": "DE"});
        assert_eq!(expect(&officer, "POST /v1/users/erase", about).await["found"], is_found);
    }
    assert_eq!(plain.export().await.unwrap().found, Some(true));
}

#[tokio::test]
async fn no_such_person_is_an_answer_and_a_logged_decision_makes_one() {
    let cluster = cluster().await;
    let [nobody, reader] =
        ["nobody@example.org", "only-reads"].map(|id| TestUser::new(cluster, id, "EU-DE"));
    reader.recommend("eu", &recommend_request(3)).await;
    for (user, found) in [(nobody, false), (reader, true)] {
        assert_eq!(user.export().await.unwrap().found, Some(found));
        let receipt = erase(&user).await;
        let report =
            expect(&user.client_at("eu"), &format!("GET /v1/erasures/{}", receipt.id), Value::Null)
                .await;
        assert_eq!((receipt.found, &report["found"]), (Some(found), &json!(found)));
    }
}

#[tokio::test]
async fn the_desk_is_closed_to_other_domains_and_its_erasure_reaches_them() {
    let about = json!({"user": "indra", "home": "IN"});
    let officer = connect_officer("in", "IN").await;
    let indra = TestUser::new(cluster().await, "indra", "IN");
    expect_refusal(
        &connect_officer("in", "EU-DE").await,
        FIND,
        about.clone(),
        403,
        "staff of in need a home in it",
    )
    .await;
    expect_refusal(&connect_officer("eu", "EU-DE").await, FIND, about.clone(), 403, "in domain in")
        .await;
    expect_refusal(&indra.client_at("in"), FIND, about.clone(), 403, "privacy:requests").await;
    expect_refusal(&officer, FIND, json!({"user": "indra", "home": "XX"}), 403, "no pack").await;
    expect_refusal(
        &officer,
        FIND,
        json!({"user": "indra", "home": "IN", "issuer": "x"}),
        400,
        "issuer",
    )
    .await;

    indra.set_consent(json!({"consent": "granted"})).await;
    stored_abroad(&indra, &json!([{"id": "1", "kind": "like", "item": "a"}])).await;
    assert_eq!(expect(&officer, FIND, about.clone()).await["visitor_slices"], json!(["eu"]));
    let european = connect_officer("eu", "EU-DE").await;
    let as_german = json!({"user": "indra", "home": "DE"});
    assert_eq!(expect(&european, FIND, as_german).await["found"], false);
    let slice = expect(&european, "POST /v1/users/export", about.clone()).await;
    assert_eq!([&slice["events"][0]["item"], &slice["consent"]["consent"]], ["a", "none"]);
    expect_refusal(&european, "POST /v1/users/erase", about.clone(), 403, "in domain in").await;
    expect(&officer, "POST /v1/users/erase", about.clone()).await;
    let is_confirmed = || async {
        let slices = &expect(&officer, FIND, about.clone()).await["erasure"]["slices"];
        (slices[0]["done"] == true).ok_or(slices.to_string())
    };
    eventually("Europe has erased its slice", Duration::from_secs(60), is_confirmed).await;
    let abroad = expect(&indra.client_at("eu"), "GET /v1/me/export/local", Value::Null).await;
    assert_eq!(abroad["found"], false);
}

#[tokio::test]
async fn staff_can_tell_neither_a_foreign_customer_nor_an_erased_one_from_an_unknown_id() {
    let cluster = cluster().await;
    let [customer, erased] =
        ["barred", "barred-gone"].map(|id| TestUser::new(cluster, id, "EU-DE"));
    for user in [&customer, &erased] {
        settle(user, json!({"consent": "granted"})).await;
    }
    erase(&erased).await;
    let officer = connect_officer("us", "US").await;
    for id in ["barred", "barred-gone", "barred-never"] {
        let about = json!({"user": id, "home": "US-TX"});
        expect(&officer, "POST /v1/users/erase", about.clone()).await;
        let is_unknown = || async {
            let found = expect(&officer, FIND, about.clone()).await;
            let told = json!([
                found["former_homes"],
                found["erasure"]["found"],
                found["erasure"]["slices"]
            ]);
            (told == json!([[], false, []])).ok_or(told.to_string())
        };
        eventually("the answer of an unknown id", Duration::from_secs(60), is_unknown).await;
    }
    assert_eq!(held_in(&customer, "eu").await, "granted a b noir");
}

#[tokio::test]
async fn a_complaint_gets_one_answer_and_its_words_go_with_the_person() {
    let carl = TestUser::new(cluster().await, "carl", "EU-AT");
    let officer = connect_officer("eu", "EU-FR").await;
    let client = carl.client_at("eu");
    let complaint = json!({"text": "=CMD() <b>Why?", "item": "a"});
    expect_refusal(&client, "POST /v1/me/complaints", json!({"text": " "}), 400, "text must have")
        .await;
    let id = expect(&client, "POST /v1/me/complaints", complaint.clone()).await["id"].take();
    assert_eq!(expect(&client, "POST /v1/me/complaints", complaint.clone()).await["id"], id);
    let find_case = async |list: &str| {
        let cases = expect(&officer, "GET /v1/requests", Value::Null).await;
        assert!(!cases.to_string().contains("carl"));
        cases[list].as_array().unwrap().iter().find(|case| case["id"] == id).unwrap().clone()
    };
    assert_eq!(find_case("open").await["complaint"]["text"], complaint["text"]);

    let route = format!("POST /v1/requests/{}/answer", id.as_str().unwrap());
    expect_refusal(
        &connect_officer("us", "US").await,
        &route,
        json!({"answer": "No."}),
        404,
        "no such case",
    )
    .await;
    expect(&officer, &route, json!({"answer": "You viewed b."})).await;
    expect_refusal(&officer, &route, json!({"answer": "Or not."}), 409, "already").await;
    assert_eq!(carl.export().await.unwrap().complaints[0].answer(), "You viewed b.");
    let unanswered = expect(&client, "POST /v1/me/complaints", json!({"text": "And this?"})).await;
    erase(&carl).await;
    let open = expect(&officer, "GET /v1/requests", Value::Null).await["open"].to_string();
    assert!(!open.contains(unanswered["id"].as_str().unwrap()), "nobody could read an answer");
    let case = find_case("answered").await;
    assert_eq!([&case["by"], &case["place"]], ["olga", "EU-AT"]);
    assert_eq!(case["complaint"], Value::Null);
}

async fn complain(user: &TestUser<'_>) -> String {
    let client = user.client_at(&user.home_domain());
    let id = expect(&client, "POST /v1/me/complaints", json!({"text": "Why?"})).await["id"].take();
    format!("POST /v1/requests/{}/answer", id.as_str().unwrap())
}

#[tokio::test]
async fn a_guest_and_its_complaint_are_found_under_the_account() {
    let [account, guest] = create_users("desk", "US-TX").await;
    let officer = connect_officer("us", "US").await;
    let about = |id| json!({"user": id, "home": "US-TX"});
    guest.send_event("1", "like", "a").await;
    let route = complain(&guest).await;
    merge(&account, &guest).await;
    guest.send_event("2", "view", "b").await;
    expect(&officer, &route, json!({"answer": "It is popular."})).await;
    assert_eq!(account.export().await.unwrap().complaints[0].answer(), "It is popular.");
    let found = expect(&officer, FIND, about("desk-account")).await;
    assert_eq!([&found["guests"], &found["events"]], [1, 2], "with the guest's later view");
    let found = expect(&officer, FIND, about("desk-guest")).await;
    assert_eq!(found["events"], 1, "its later view is its own");
    assert!(
        found["is_guest"] == true && !found["cases"].to_string().contains("complaint"),
        "{found}"
    );
}

#[tokio::test]
async fn a_former_home_is_found_and_keeps_a_complaint_until_its_answer() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, "maya", home));
    let officer = connect_officer("in", "IN").await;
    let about = json!({"user": "maya", "home": "IN"});
    let look = async || {
        let mut found = expect(&officer, FIND, about.clone()).await;
        (found["found"].take(), found["former_homes"].take())
    };
    settle(&old, json!({"consent": "granted"})).await;
    let route = complain(&old).await;
    // With the wrong home, staff learn where to ask, and can erase nothing there.
    assert_eq!(look().await, (json!(false), json!([{"domain": "us", "is_erasable": false}])));

    new.set_consent(json!({"consent": "granted"})).await;
    let moved = move_home(&new, json!({})).await;
    assert!(moved.former_homes[0].left_behind[0].contains("a complaint waits"), "{moved:?}");
    expect(&connect_officer("us", "US").await, &route, json!({"answer": "So."})).await;
    let left = expect(&new.client_at("us"), "GET /v1/me/export/local", Value::Null).await;
    assert_eq!(left["complaints"][0]["answer"], "So.");
    assert_eq!(look().await, (json!(true), json!([{"domain": "us", "is_erasable": true}])));
    expect(&officer, "POST /v1/users/erase", about.clone()).await;
    let is_gone = || async {
        Some(held_in(&new, "us").await).filter(|it| it == "none").ok_or("rows".to_owned())
    };
    eventually("the former home has erased", Duration::from_secs(60), is_gone).await;
}

#[tokio::test]
async fn an_erasure_finds_a_person_whom_only_a_former_home_has() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, "ravi-left", home));
    settle(&old, json!({"consent": "granted"})).await;
    assert_eq!(erase(&new).await.found, Some(true));
}

#[tokio::test]
async fn only_an_admin_starts_a_search_and_only_for_what_a_node_has_drawn() {
    let cluster = cluster().await;
    let reader = TokenArgs { scope: "audit:read".into(), ..cluster.token_args("audrey", "EU-DE") };
    let reader = connect("eu", &cluster.mint_token(&reader)).await;
    for route in ["POST /v1/audit/probes", "POST /v1/audit/residency"] {
        expect_refusal(&reader, route, json!({}), 403, "cluster:admin").await;
    }
    let mut made_up =
        expect(&cluster.operator_client("us"), "POST /v1/audit/probes", json!({})).await;
    let mut forged = made_up["probe"].take().as_str().unwrap().to_owned();
    forged.replace_range(16..17, if forged[16..].starts_with('A') { "B" } else { "A" });
    for probe in [forged.as_str(), "anna@example.org"] {
        let admin = cluster.operator_client("eu");
        let request = json!({"probes": [probe]});
        expect_refusal(&admin, "POST /v1/audit/residency", request, 400, "probes must come").await;
    }
}

#[tokio::test]
async fn a_fresh_start_keeps_only_choices_and_blocks() {
    let rita = TestUser::new(cluster().await, "rita-afresh", "EU-DE");
    settle(&rita, json!({"consent": "granted"})).await;
    assert_eq!(expect(&rita.client_at("eu"), "POST /v1/me/reset", json!({})).await["events"], 2);
    let export = rita.export().await.unwrap();
    assert!(export.events.is_empty() && export.profile.is_empty());
    assert!(export.interests.unwrap().categories.is_empty());
    assert_eq!(
        (export.consent.unwrap().consent.as_str(), export.blocked),
        ("granted", vec!["b".to_owned()])
    );
}

#[tokio::test]
async fn staff_record_refusals_as_cases_and_can_permit_nothing() {
    const CHANGE: &str = "POST /v1/users/change";
    let wanda = TestUser::new(cluster().await, "wanda-desk", "EU-DE");
    settle(&wanda, json!({"consent": "granted"})).await;
    let officer = connect_officer("eu", "DE").await;
    let change = |kind: &str, user: &str| json!({"kind": kind, "user": user, "home": "DE", "reference": "T-99"});
    let intake = json!({"kind": "withdrawal", "home": "DE", "reference": "T-99"});
    let opened = expect(&officer, "POST /v1/requests", intake).await;

    let miss = expect(&officer, CHANGE, change("withdrawal", "wanda-typo")).await;
    assert!(miss["found"] == false && miss["id"] != opened["id"], "{miss}");
    let case = expect(&officer, CHANGE, change("withdrawal", "wanda-desk")).await;
    assert!(case["id"] == opened["id"] && case["answered_at"].is_string(), "{case}");
    let found = expect(&officer, FIND, json!({"user": "wanda-desk", "home": "DE"})).await;
    assert_eq!(found["consent"]["consent"], "withdrawn");

    expect_refusal(&officer, CHANGE, change("granted", "wanda-desk"), 400, "objection").await;
    expect_refusal(&officer, CHANGE, change("correction", "wanda-desk"), 400, "interests").await;
    let mut correction = change("correction", "wanda-unknown");
    correction["interests"] = json!({});
    expect_refusal(&officer, CHANGE, correction, 404, "no such person").await;
}
