//! The bytes of a batch, and the reactions to a list.

use bailiwick_tests::catalog::item_id;
use serde_json::{Value, json};

use crate::backend::{connect, expect, expect_refusal, run_key};
use crate::cluster;

const BATCH: &str = "POST /v1/recommendations/batch";

/// A debug build encodes these megabytes slowly, so stories beside this one may lose their quorum.
#[tokio::test]
#[ignore = "slow"]
async fn a_batch_of_long_texts_is_answered_in_parts_or_refused_with_its_mend() {
    let key = run_key(&["create", "long-texts", "--scope", "recommend items:write"]).await.unwrap();
    let backend = connect("eu", &key).await;
    let items: Vec<_> = (0..20).map(|number| format!("long-text-{number}")).collect();
    let mut revision = Value::Null;
    for item in &items {
        // Only Japan may see them, so the lists of other stories stay as they are.
        let barred_in = ["EU", "US", "IN", "UK", "CA"];
        let item = json!({"item": item, "description": "x".repeat(9000), "barred_in": barred_in});
        revision = expect(&backend, "PUT /v1/items", item).await["revision"].take();
    }
    let request = json!({"candidates": items, "include": ["description"], "revision": revision});
    let ask =
        |count| json!({"requests": vec![json!({"jurisdiction": "JP", "request": request}); count]});
    let batch = expect(&backend, BATCH, ask(100)).await;
    let lengths =
        batch["answers"].as_array().unwrap().iter().map(|it| it["items"].as_array().unwrap().len());
    assert_eq!(lengths.collect::<Vec<_>>(), [20; 100]);
    expect_refusal(&backend, BATCH, ask(200), 400, "send fewer requests").await;
    for item in &items {
        expect(&backend, &format!("DELETE /v1/items/{item}"), Value::Null).await;
    }
}

#[tokio::test]
async fn a_list_of_one_item_takes_one_click() {
    let guest = cluster().await.anonymous_client("eu");
    let list = expect(&guest, "POST /v1/recommendations", json!({"limit": 1})).await;
    let click = |number| json!({"id": format!("flood-{number}"), "item": item_id("noir", number), "kind": "view", "log_id": list["decision"]["log_id"]});
    let flood =
        expect(&guest, "POST /v1/events", json!({"events": [click(0), click(1), click(2)]})).await;
    assert_eq!((&flood["accepted"], flood["errors"].as_array().unwrap().len()), (&json!(1), 2));
    assert_eq!(
        expect(&guest, "POST /v1/events", json!({"events": [click(3)]})).await["accepted"],
        0
    );
}
