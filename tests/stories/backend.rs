//! A shop's backend with one server key: it names users, mints their tokens, and asks for many lists at once.

use std::process::Command;
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use http::Method;
use serde_json::{Value, json};

use crate::erasure::{erase, settle};
use crate::last_choice::staff_client;
use crate::{BINARY, cluster};

/// Runs `bailiwick key`. Returns the last line that it prints, or its complaint.
pub async fn run_key(arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(BINARY);
    let output = command
        .arg("key")
        .args(arguments)
        .arg("--dir")
        .arg(cluster().await.state_dir())
        .output()
        .unwrap();
    let last_line =
        |text| String::from_utf8(text).unwrap().lines().last().unwrap_or_default().to_owned();
    if output.status.success() {
        Ok(last_line(output.stdout))
    } else {
        Err(last_line(output.stderr))
    }
}

pub async fn connect(at: &str, bearer: &str) -> ApiClient {
    cluster().await.anonymous_client(at).with_token(bearer).unwrap()
}

pub fn with_headers(client: &ApiClient, headers: &[(&'static str, &str)]) -> ApiClient {
    let add = |client: ApiClient, (name, value): &(&str, &str)| {
        client.with_header(name.parse().unwrap(), value.parse().unwrap())
    };
    headers.iter().fold(client.clone(), add)
}

pub fn name_adult(backend: &ApiClient, user: &str, home: &str) -> ApiClient {
    with_headers(backend, &[("x-user", user), ("x-user-home", home), ("x-user-age-band", "18+")])
}

/// Sends a call such as `POST /v1/events`. Returns the status and the answer.
pub async fn call(client: &ApiClient, route: &str, body: Value) -> (u16, Value) {
    let (method, path) = route.split_once(' ').unwrap();
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let raw = client.send(method.parse::<Method>().unwrap(), path, body.into()).await.unwrap();
    (raw.status.as_u16(), serde_json::from_slice(&raw.body).unwrap())
}

pub async fn expect(client: &ApiClient, route: &str, body: Value) -> Value {
    let (status, answer) = call(client, route, body).await;
    assert!((200..300).contains(&status), "{route}: {status} {answer}");
    answer
}

pub async fn expect_refusal(
    client: &ApiClient,
    route: &str,
    body: Value,
    status: u16,
    expected: &str,
) -> Value {
    let (found, answer) = call(client, route, body).await;
    let message = answer["error"]["message"].as_str().unwrap_or_default();
    assert!(found == status && message.contains(expected), "{route}: {found} {answer}");
    answer
}

const RECOMMEND: &str = "POST /v1/recommendations";

#[tokio::test]
async fn a_key_names_the_same_user_as_a_token_until_it_is_revoked() {
    let key = create_known_key("webshop", "eu").await;
    let backend = connect("eu", &key).await;
    let jorg = name_adult(&backend, "j%C3%B6rg%20k", "DE");
    expect(&jorg, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
    let like = json!({"events": [{"id": "1", "item": item_id("noir", 1), "kind": "like"}]});
    assert_eq!(expect(&jorg, "POST /v1/events", like).await["stored"], "linked@eu");
    let by_login = TestUser::new(cluster().await, "jörg k", "EU-DE");
    assert_eq!(by_login.export().await.unwrap().events.len(), 1);
    by_login.await_replicas().await;

    // The key stays at home, wherever its user is.
    let abroad =
        expect(&with_headers(&jorg, &[("x-client-jurisdiction", "US-CA")]), RECOMMEND, json!({}))
            .await;
    assert!(abroad["decision"]["reason_codes"].to_string().contains("SCORED_AT_HOME"), "{abroad}");
    let guest = expect(
        &with_headers(&backend, &[("x-client-jurisdiction", "US-CA")]),
        RECOMMEND,
        json!({}),
    )
    .await;
    assert_eq!(
        [&guest["served_by"]["domain"], &guest["decision"]["packs"][0]["pack"]],
        ["eu", "US-CA"]
    );

    let minted = expect(&jorg, "POST /v1/tokens", json!({"scope": "recommend"})).await;
    assert_eq!(minted["home_edge"], cluster().await.router_url("eu"));
    let browser = connect("us", minted["token"].as_str().unwrap()).await;
    assert_eq!(expect(&browser, RECOMMEND, json!({})).await["decision"]["variant"], "profile_std");
    expect_refusal(&browser, "GET /v1/me/export/local", Value::Null, 403, "scope").await;
    let browser = connect("eu", minted["token"].as_str().unwrap()).await;
    expect_refusal(&browser, "POST /v1/tokens", json!({}), 403, "needs an API key").await;

    assert!(run_key(&["create", "webshop"]).await.unwrap_err().contains("has a key webshop"));
    run_key(&["revoke", "webshop"]).await.unwrap();
    run_key(&["create", "webshop"]).await.unwrap();
    for client in [jorg, browser] {
        expect_refusal(&client, RECOMMEND, json!({}), 401, "revoked").await;
    }
}

/// Creates a key of `eu`, and waits until `us` has heard of it.
pub async fn create_known_key(name: &str, domain: &str) -> String {
    let key = run_key(&["create", name, "--domain", domain]).await.unwrap();
    let abroad = connect(if domain == "eu" { "us" } else { "eu" }, &key).await;
    let look = || async {
        let (status, answer) = call(&abroad, RECOMMEND, json!({})).await;
        if status == 401 { Err(answer.to_string()) } else { Ok(()) }
    };
    eventually("the key is known abroad", Duration::from_secs(60), look).await;
    key
}

#[tokio::test]
async fn a_key_is_refused_in_browsers_abroad_and_for_foreign_users() {
    let key = create_known_key("careful", "eu").await;
    let backend = connect("eu", &key).await;
    let eu = cluster().await.router_url("eu");
    let login = TestUser::new(cluster().await, "karl", "EU-DE").client_at("eu");
    for (client, status, message) in [
        (with_headers(&backend, &[("origin", "https://shop.example")]), 403, "browser"),
        (connect("us", &key).await, 403, eu.as_str()),
        (connect("eu", "bwk_eu_invented").await, 401, "not known"),
        (name_adult(&backend, "sam", "US-CA"), 403, "use a key of us"),
        (with_headers(&backend, &[("x-user", "karl")]), 400, "x-user-home is missing"),
        (name_adult(&backend, "", "DE"), 400, "x-user is malformed"),
        (name_adult(&login, "karla", "DE"), 403, "need an API key"),
        (name_adult(&cluster().await.anonymous_client("eu"), "karl", "DE"), 401, "need an API key"),
    ] {
        expect_refusal(&client, RECOMMEND, json!({}), status, message).await;
    }
    for route in ["GET /v1/me/consent", "DELETE /v1/me", "POST /v1/tokens"] {
        expect_refusal(&backend, route, Value::Null, 400, "x-user is missing").await;
    }
    expect_refusal(&backend, "DELETE /v1/items/a", Value::Null, 403, "items:write").await;
}

#[tokio::test]
async fn a_key_does_not_reach_a_foreign_user_by_naming_another_home() {
    let american = TestUser::new(cluster().await, "hank", "US-TX");
    settle(&american, json!({"consent": "granted"})).await;
    let backend = connect("eu", &create_known_key("nosy", "eu").await).await;
    let before = american.export().await.unwrap().events;
    let probe = async |id| {
        let user = name_adult(&backend, id, "DE");
        let token = expect(&user, "POST /v1/tokens", json!({})).await;
        let abroad = connect("us", token["token"].as_str().unwrap()).await;
        let mut export = expect(&abroad, "GET /v1/me/export/local", Value::Null).await;
        let mut moved = expect(&user, "POST /v1/me/move", json!({"from": "US"})).await;
        for answer in [&mut export, &mut moved] {
            answer["consent"] = answer["consent"]["consent"].take();
        }
        [export, moved, expect(&user, "DELETE /v1/me", Value::Null).await["found"].take()]
    };
    assert_eq!(probe("hank").await, probe("no-hank").await);
    assert!(!before.is_empty() && american.export().await.unwrap().events == before);
}

#[tokio::test]
async fn each_list_of_a_batch_has_its_own_decision() {
    let cluster = cluster().await;
    let key =
        run_key(&["create", "mail", "--domain", "us", "--client", "demo-social"]).await.unwrap();
    let gone = TestUser::new(cluster, "mail-gone", "US-TX");
    settle(&gone, json!({"consent": "granted"})).await;
    let revision = erase(&gone).await.revision.unwrap();
    cluster.await_revision(&cluster.node_names_in("us"), &revision).await;
    let entry = |user: &str, home: &str, age: &str, hour: u32| {
        let request = json!({"limit": 2, "purpose": "notification", "local_hour": hour});
        json!({"user": user, "home": home, "age_band": age, "jurisdiction": home, "request": request})
    };
    let mut requests = vec![
        entry("mail-kim", "US-NE", "15", 2),
        entry("mail-gone", "US-TX", "18+", 2),
        entry("mail-anna", "DE", "18+", 9),
        entry("mail-old", "US-TX", "ancient", 9),
    ];
    requests.extend((0..150).map(|number| entry(&format!("mail-{number}"), "US-TX", "18+", 2)));
    let backend = connect("us", &key).await;
    let batch =
        expect(&backend, "POST /v1/recommendations/batch", json!({"requests": requests})).await;
    let answers = batch["answers"].as_array().unwrap();
    assert_eq!(answers[0]["decision"]["variant"], "silent");
    assert_eq!(answers[1]["notices"][0]["key"], "erased_user");
    assert_eq!(
        [&answers[2]["error"]["kind"], &answers[3]["error"]["field"]],
        ["refused", "age_band"]
    );
    assert_eq!(
        answers.iter().filter(|answer| answer["items"].as_array().unwrap().len() == 2).count(),
        151
    );
    let too_many = json!({"requests": vec![json!({}); 1001]});
    expect_refusal(&backend, "POST /v1/recommendations/batch", too_many, 400, "1000").await;
}

#[tokio::test]
async fn a_traveler_is_told_the_way_home() {
    let cluster = cluster().await;
    let edges = expect(&cluster.anonymous_client("us"), "GET /v1/edges", Value::Null).await;
    assert_eq!(
        [&edges["edges"][0]["url"], &edges["location"]],
        [cluster.router_url("us").as_str(), "US-CA"]
    );
    assert_eq!(edges["edges"].as_array().unwrap().len(), 3);
    // A browser follows the redirect without its token.
    let like = json!({"events": [{"id": "1", "item": "a", "kind": "like"}]});
    for (route, body) in [("POST /v1/events", like), ("GET /v1/me/consent", Value::Null)] {
        let answer =
            expect_refusal(&cluster.anonymous_client("eu"), route, body, 401, "home_edge").await;
        assert_eq!(answer["home_edge"], cluster.router_url("eu"));
    }
}

#[tokio::test]
async fn an_admin_makes_and_revokes_a_key_of_her_own_domain() {
    let admin = staff_client("EU-DE", "cluster:admin", "eu").await;
    let foreigner = staff_client("US", "cluster:admin", "eu").await;
    let wanted = json!({"name": "by-admin", "scope": "recommend cluster:admin"});
    assert_eq!(call(&foreigner, "POST /v1/keys", wanted.clone()).await.0, 403);
    for (scope, status) in [("privacy:requests", 403), ("guardian", 400), ("", 400)] {
        let other = json!({"name": "by-admin", "scope": scope});
        assert_eq!(call(&admin, "POST /v1/keys", other).await.0, status, "{scope}");
    }
    let made = expect(&admin, "POST /v1/keys", wanted.clone()).await;
    assert_eq!(call(&admin, "POST /v1/keys", wanted).await.0, 409);
    let backend = connect("eu", made["secret"].as_str().unwrap()).await;
    let wait_for_status = async |route: &str, status: u16| {
        let look = || async {
            let (found, answer) = call(&backend, route, Value::Null).await;
            if found == status { Ok(()) } else { Err(answer.to_string()) }
        };
        eventually(route, Duration::from_secs(60), look).await;
    };
    wait_for_status("GET /v1/keys", 200).await;
    wait_for_status("DELETE /v1/keys/by-admin", 403).await;
    let revoked = expect(&admin, "DELETE /v1/keys/by-admin", Value::Null).await;
    assert!(revoked["secret"].is_null());
    wait_for_status("GET /v1/keys", 401).await;
}
