//! Staff answer people's requests, and people contest a list or start afresh.

use std::process::Command;
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{connect, expect, expect_refusal};
use crate::erasure::{erase, settle, stored_abroad};
use crate::{BINARY, cluster};

const FIND: &str = "POST /v1/users/find";

async fn run_user(words: &[&str]) -> Value {
    let mut command = Command::new(BINARY);
    let output = command
        .arg("user")
        .args(words)
        .args(["--json", "--dir"])
        .arg(cluster().await.state_dir())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

async fn connect_officer(at: &str, home: &str) -> ApiClient {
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
    exports.iter_mut().for_each(|export| export["consent"] = export["consent"]["consent"].take());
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
    let (about, officer) =
        (json!({"user": "indra", "home": "IN"}), connect_officer("in", "IN").await);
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
    let (european, as_german) =
        (connect_officer("eu", "EU-DE").await, json!({"user": "indra", "home": "DE"}));
    expect_refusal(&european, FIND, as_german, 403, "lives in domain in").await;
    expect(&officer, "POST /v1/users/erase", about.clone()).await;
    let is_confirmed = || async {
        let slices = &expect(&officer, FIND, about.clone()).await["erasure"]["slices"];
        (slices[0]["done"] == true).then_some(()).ok_or(slices.to_string())
    };
    eventually("Europe has erased its slice", Duration::from_secs(60), is_confirmed).await;
    let abroad = expect(&indra.client_at("eu"), "GET /v1/me/export/local", Value::Null).await;
    assert_eq!(abroad["found"], false);
}

#[tokio::test]
async fn a_complaint_gets_one_answer_and_its_words_go_with_the_person() {
    let (carl, officer) =
        (TestUser::new(cluster().await, "carl", "EU-AT"), connect_officer("eu", "EU-FR").await);
    let (client, words) = (carl.client_at("eu"), json!({"text": "=CMD() <b>Why?", "item": "a"}));
    expect_refusal(&client, "POST /v1/me/complaints", json!({"text": " "}), 400, "text must have")
        .await;
    let id = expect(&client, "POST /v1/me/complaints", words.clone()).await["id"].take();
    assert_eq!(expect(&client, "POST /v1/me/complaints", words.clone()).await["id"], id);
    let find_case = async |list: &str| {
        let cases = expect(&officer, "GET /v1/requests", Value::Null).await;
        assert!(!cases.to_string().contains("carl"));
        cases[list].as_array().unwrap().iter().find(|case| case["id"] == id).unwrap().clone()
    };
    assert_eq!(find_case("open").await["complaint"]["text"], words["text"]);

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
    erase(&carl).await;
    let case = find_case("answered").await;
    assert_eq!([&case["by"], &case["place"]], ["olga", "EU-AT"]);
    assert_eq!(case["complaint"], Value::Null);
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
