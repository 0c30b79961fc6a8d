//! A domain's data go into a file, and from there into an empty cluster.

use std::process::Command;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::BINARY;
use crate::import::import;

const RESIDENTS: [&str; 5] = ["anna", "0017.0", "kim", "nora", "=erased"];

/// Returns the exported lines, or the error.
fn export(cluster: &Cluster, args: &[&str]) -> Result<String, String> {
    let mut command = Command::new(BINARY);
    command.arg("export").args(args).arg("--dir").arg(cluster.state_dir());
    let output = command.args(["--router", &cluster.router_url("eu")]).output().unwrap();
    let text = if output.status.success() { output.stdout } else { output.stderr };
    let text = String::from_utf8(text).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn log_in<'a>(cluster: &'a Cluster, name: &str) -> TestUser<'a> {
    let user = TestUser::new(cluster, name, "EU-DE");
    if name == "kim" { user.with_age("13".parse::<AgeBand>().unwrap()) } else { user }
}

async fn fill_cluster(cluster: &Cluster) {
    let items = json!([
        {"item": "007", "title": "=HYPERLINK(\"x\") &amp; <b>", "vector": [0.5, 0.25], "origin": "US-CA", "editorial_rank": 2,
         "min_age": 12, "barred_in": ["IN"], "skus": ["s-1"], "sku_details": {"s-1": {"attributes": {"size": "S"}}},
         "attributes": {"price": 3.5, "tags": ["a, b"]}, "former_ids": ["old"], "category": ["Men > Shoes"]},
        {"item": "gel", "sensitive": ["health"], "series": "Gels", "episode": 2, "published_at": "2020-01-02T03:04:05Z",
         "hidden": true, "attributes": {"margin": 2, "scent": "Mint"}},
        {"item": "old", "title": "Old", "available": false},
    ]);
    let items: Vec<v1::Item> = serde_json::from_value(items).unwrap();
    let private = json!({"name": "Velo", "private_attributes": ["margin", "tags"]});
    let _: Value = cluster.operator_client("eu").put("/v1/shop", &private).await.unwrap();
    assert_eq!(cluster.operator_client("eu").put_items(&items).await.unwrap().errors, []);

    let [anna, long, kim, nora, erased] = RESIDENTS.map(|name| log_in(cluster, name));
    let purposes = json!({"advertising": "off", "notification": "on"});
    anna.set_consent(json!({"consent": "granted", "sensitive": "yes", "purposes": purposes})).await;
    anna.store_events(&json!([
        {"id": "1", "item": "007", "kind": "purchase", "order": "A", "price": 3.5, "quantity": 2, "currency": "EUR"},
        {"id": "2", "item": "gel", "kind": "rate", "value": 0.5},
        {"id": "3", "item": "gel", "kind": "play", "progress": 0.25},
        {"id": "4", "item": "007", "kind": "impression", "position": 3, "reason": "popular"},
        {"id": "5", "item": "007", "kind": "like"},
        {"id": "6", "item": "spam", "kind": "block"},
    ]))
    .await;
    anna.store_events(&json!([{"id": "7", "item": "007", "kind": "undo", "of": "like"}])).await;
    anna.store_events(&json!([{"id": "8", "item": "007", "kind": "like"}])).await;

    // These events need several pages.
    long.set_consent(json!({"consent": "granted"})).await;
    for batch in 0..10 {
        let view = |id| json!({"id": format!("{batch}-{id:0100}"), "item": "007", "kind": "view"});
        long.store_events(&(0..1000).map(view).collect()).await;
    }
    kim.send_event("1", "block", "007").await;
    nora.set_consent(json!({"consent": "refused", "sensitive": "no", "toggle": "off"})).await;
    erased.set_consent(json!({"consent": "granted", "purposes": {"notification": "off"}})).await;
    erased.send_event("1", "view", "007").await;
    let erasure =
        erased.client_at("eu").send(http::Method::DELETE, "/v1/me", Default::default()).await;
    assert!(erasure.unwrap().status.is_success());

    let traveler = TestUser::new(cluster, "tex", "US-TX");
    traveler.send_events("eu", &json!([{"id": "1", "item": "007", "kind": "view"}])).await.unwrap();
}

/// Returns the parts of a user's own export that must survive.
async fn describe_user(cluster: &Cluster, name: &str) -> Value {
    let mut export = TestUser::new(cluster, name, "EU-DE").export().await.unwrap();
    export.events.retain(|event| event.kind != "undo");
    let export = json!(export);
    let choices = ["consent", "sensitive", "toggle", "purposes"].map(|it| &export["consent"][it]);
    json!([choices, export["facts"]["age_band"] == "13", export["blocked"], export["events"]])
}

#[tokio::test]
async fn an_export_fills_an_empty_cluster_with_equal_items_events_and_choices() {
    let source = Cluster::start(BINARY, ClusterMode::SingleProcess);
    fill_cluster(&source).await;
    let users = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&users, format!("{}\r\ntex\r\nstranger\r\nanna\r\n", RESIDENTS.join("\r\n")))
        .unwrap();
    let export_events =
        |cluster| export(cluster, &["events", "--users", users.path().to_str().unwrap()]);
    let items = export(&source, &["items"]).unwrap();
    let events = export_events(&source).unwrap();

    let lines: Vec<Value> = events.lines().map(|line| line.parse().unwrap()).collect();
    let people = lines.iter().filter(|line| line["kind"].is_null()).map(|line| &line["person"]);
    assert_eq!(people.collect::<Vec<_>>(), RESIDENTS);
    let last = lines.last().unwrap();
    assert_eq!(json!([last["consent"], last["purposes"]["notification"]]), json!(["none", "off"]));
    let decisions = log_in(&source, "anna").export().await.unwrap().decisions;
    assert!(decisions.iter().any(|decision| decision.operation == "export"));
    assert!(export(&source, &["items", "items.csv"]).unwrap_err().contains(".jsonl"));
    let token = log_in(&source, "anna").mint_token();
    assert!(export(&source, &["items", "--token", &token]).unwrap_err().contains("`export`"));

    let target = Cluster::start(BINARY, ClusterMode::SingleProcess);
    assert_eq!(import(&target, &items, &["items"]).unwrap()["upserted"], 3);
    assert_eq!(export(&target, &["items"]).unwrap(), items);
    for _ in 0..2 {
        let summary = import(&target, &events, &["events"]).unwrap();
        assert_eq!(json!([summary["choices"], summary["reported"]]), json!([5, []]), "{summary}");
        for name in RESIDENTS {
            assert_eq!(
                describe_user(&target, name).await,
                describe_user(&source, name).await,
                "{name}"
            );
        }
    }
    assert!(export_events(&target).unwrap() == events);

    let orders =
        "user,item,country,consent,toggle,personalized advertising\nida,007,DE,granted,off,no\n";
    import(&target, orders, &["events", "--age", "18+"]).unwrap();
    let ida = describe_user(&target, "ida").await;
    assert_eq!(json!([ida[0][2], ida[0][3]["advertising"], ida[3]]), json!(["off", "off", []]));
}
