//! Tests learning with the real program: users in three domains, the command `learn`, and the slates afterwards.

use std::process::Command;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::{self, item_id};
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::{TestUser, decision_to_line, item_ids, recommend_request};
use http::Method;
use serde_json::{Value, json};

use crate::BINARY;

const HOMES: [&str; 3] = ["EU-DE", "US-CA", "IN"];

/// Returns the items that a user likes. Half of the users like drama and opera, which are far apart in the vectors of
/// the test catalog. The others like comedy and western.
fn taken(user: usize) -> Vec<String> {
    let [one, other] =
        if user.is_multiple_of(2) { ["drama", "opera"] } else { ["comedy", "western"] };
    let at = |n: usize| (user / 2 + n) % 10;
    (0..8).flat_map(|n| [item_id(one, at(n)), item_id(other, at(n + 1))]).collect()
}

/// Returns the revision with which any replica knows the events.
async fn takes(user: &TestUser<'_>, items: &[String]) -> Option<String> {
    let consent = user.set_consent(json!({"consent": "granted"})).await;
    // Any replica may take the events, and the receipt proves the consent to it.
    let user = user.clone().with_receipt(consent.receipt.as_ref());
    let like = |item: &String| json!({"id": format!("e-{item}"), "kind": "like", "item": item});
    let events: Value = items.iter().map(like).collect();
    let raw = user.store_events(&events).await;
    assert_eq!(raw.status, 200);
    bailiwick_cli_client::parse_response::<v1::RecordEventsResponse>(&raw).unwrap().revision
}

/// Runs `bailiwick learn` against a domain's router, and returns its JSON.
fn learn(cluster: &Cluster, arguments: &[&str]) -> Value {
    let file = cluster.state_dir().join("operator.token");
    let args = bailiwick_cli_client::dev::TokenArgs {
        scope: "cluster:admin".into(),
        ..cluster.token_args("operator", "US-CA")
    };
    std::fs::write(&file, cluster.mint_token(&args)).unwrap();
    let mut command = Command::new(BINARY);
    command.arg("learn").args(arguments).arg("--json");
    command.args(["--router", &cluster.router_url("us"), "--token-file"]).arg(&file);
    let done = command.output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    serde_json::from_slice(&done.stdout).unwrap()
}

fn connect_operator(cluster: &Cluster) -> bailiwick_cli_client::ApiClient {
    let args = bailiwick_cli_client::dev::TokenArgs {
        scope: "cluster:admin".into(),
        ..cluster.token_args("operator", "EU-DE")
    };
    cluster.anonymous_client("eu").with_token(&cluster.mint_token(&args)).unwrap()
}

/// Sends a request that must fail, as an operator. Returns the status and the field at fault.
async fn refused(cluster: &Cluster, path: &str, body: Value) -> (u16, Value) {
    let raw =
        connect_operator(cluster).send(Method::POST, path, body.to_string().into()).await.unwrap();
    let answer: Value = serde_json::from_slice(&raw.body).unwrap();
    (raw.status.as_u16(), answer["error"]["field"].clone())
}

async fn refusals(cluster: &Cluster) {
    let none = Value::Null;
    for (body, expected) in [
        (json!({"dimensions": 0}), (400, json!("dimensions"))),
        (json!({"dimensions": 1_000_000_000}), (400, json!("dimensions"))),
        (json!({"rounds": 0}), (400, json!("rounds"))),
        (json!({"rounds": "many"}), (400, json!("rounds"))),
        (json!({"circles": "eu+us"}), (400, json!("circles"))),
        (json!({"circles": "eu,eu"}), (400, json!("circles"))),
        (json!({"turns": 3}), (400, json!("turns"))),
    ] {
        assert_eq!(refused(cluster, "/v1/learning", body.clone()).await, expected, "{body}");
    }
    assert_eq!(refused(cluster, "/v1/learning/rollback", json!({})).await, (404, none));
}

#[tokio::test]
async fn each_node_serves_what_its_own_circle_has_learned() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    catalog::load(&cluster).await;
    for home in HOMES {
        for number in 0..30 {
            let user = TestUser::new(&cluster, &format!("{home}-{number}"), home);
            takes(&user, &taken(number)).await;
        }
    }
    // Children's events must not be used for learning, even if they are stored.
    let child = TestUser::new(&cluster, "child", "US-CA").with_age(AgeBand::UpTo11);
    child
        .send_events("us", &json!([{"id": "c", "kind": "like", "item": item_id("noir", 1)}]))
        .await
        .unwrap();

    assert_eq!(learn(&cluster, &["status"])["active"], Value::Null);
    let status = learn(&cluster, &["--rounds", "60", "--dimensions", "16"]);
    assert_eq!(status["run"]["phase"], "done", "{status}");
    assert_eq!(status["run"]["domains"], json!(["in", "us"]));
    assert_eq!(status["active"]["people"], 60, "adults who consented, each once");
    let nodes = status["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 6);
    let eu = &status["domains"][0];
    assert_eq!((&eu["circle"], &eu["active"]["people"]), (&json!(["eu"]), &json!(30)));
    assert!(
        eu["nodes"].as_array().unwrap().iter().all(|node| node["sha256"] == eu["active"]["sha256"]),
        "{eu}"
    );
    assert!(nodes.iter().all(|node| node["sha256"] == status["active"]["sha256"]), "{status}");

    // Two dramas must bring opera. Only the users' tastes connect the two.
    let fresh = TestUser::new(&cluster, "fresh", "EU-DE");
    let revision = takes(&fresh, &[item_id("drama", 0), item_id("drama", 1)]).await;
    let answer =
        fresh.recommend("eu", &v1::RecommendRequest { revision, ..recommend_request(10) }).await;
    assert!(decision_to_line(&answer).starts_with("profile_std"), "{}", decision_to_line(&answer));
    let shown = item_ids(&answer);
    let fitting = shown.iter().filter(|i| i.starts_with("drama") || i.starts_with("opera"));
    assert!(fitting.count() >= 6, "{shown:?}");
    assert!(shown.iter().any(|item| item.starts_with("opera")), "{shown:?}");
    // The random row key picks the hidden items. If the lists find those as well, the domain ranks without the model.
    let learned: v1::LearningStatus = connect_operator(&cluster).get("/v1/learning").await.unwrap();
    let weights = learned.weights.iter().find(|it| it.occasion == "profile").unwrap();
    let names_model = answer.main_parameters.iter().any(|p| p.name == "similarity to your history");
    assert_eq!(
        names_model,
        weights.parts["model"] > 0.0,
        "{weights:?} {:?}",
        answer.main_parameters
    );

    // A user without the operator's scope must not be able to start learning.
    let refused =
        fresh.client_at("eu").post("/v1/learning", &v1::StartLearningRequest::default()).await;
    let refused: Result<v1::LearningStatus, _> = refused;
    assert_eq!(refused.unwrap_err().kind(), bailiwick_core::error_kind::ErrorKind::Refused);

    refusals(&cluster).await;

    let second = learn(&cluster, &["--rounds", "61", "--dimensions", "16"]);
    assert_eq!(second["before"], status["active"]);
    let back = learn(&cluster, &["rollback"]);
    assert_eq!(back["active"], status["active"]);
    assert_eq!(
        back["domains"][0]["active"], second["domains"][0]["active"],
        "eu keeps its own model"
    );
    assert!(
        back["nodes"].as_array().unwrap().iter().all(|n| n["sha256"] == back["active"]["sha256"])
    );
}
